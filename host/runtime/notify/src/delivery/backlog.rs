//! The notifications that one hook has not accepted yet, and the count of those that it will never get.

use std::collections::{BTreeSet, VecDeque};
use std::mem::take;
use std::sync::Arc;

use config::Audience;
use serde::{Deserialize, Serialize};

use super::message::Dropped;
use super::text::Paragraphs;
use super::{AlertStatus, Message};
use crate::notification::Stored;
use crate::{Kind, Notification};

/// Most notifications with a text that wait for a hook, and most without one. If there are more, the oldest one is dropped.
pub const CAPACITY: usize = 20_000;
/// Most notifications in the file, which must stay readable.
pub const STORED: usize = 8_000;
/// Most notifications in a message without a text. A hook for people keeps no more symptoms than this.
pub const BATCH: usize = 100;

#[derive(Default)]
pub struct Backlog {
    /// The message that is being delivered; empty between two messages.
    in_flight: Arc<Message>,
    /// Both have the position of each notification in their common order.
    news: VecDeque<(u64, Notification)>,
    symptoms: VecDeque<(u64, Notification)>,
    pushed: u64,
    /// Alerts of the last process run. They wait until the sender knows whether their problems still exist.
    paused_alerts: Vec<Notification>,
    /// The losses that no message reports yet.
    dropped: Dropped,
    pub is_closed: bool,
}

/// The content of a hook's file. The first notification carries the count of losses.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub enum StoredBacklog {
    List(Vec<Entry>),
    OnlyLosses(Dropped),
}

#[derive(Serialize, Deserialize)]
pub struct Entry {
    #[serde(flatten)]
    stored: Stored,
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped: Option<Dropped>,
}

impl Default for StoredBacklog {
    fn default() -> Self {
        Self::List(Vec::new())
    }
}

impl Backlog {
    pub fn from_stored(stored: StoredBacklog, audience: Audience) -> Self {
        let entries = match stored {
            StoredBacklog::List(entries) => entries,
            StoredBacklog::OnlyLosses(dropped) => return Self { dropped, ..Self::default() },
        };
        let dropped = entries.first().and_then(|entry| entry.dropped).unwrap_or_default();

        // The last run may have ended between a delivery and the next write of the file.
        let notifications: Vec<Notification> =
            entries.into_iter().map(|it| Notification { may_have_arrived: true, ..it.stored.into() }).collect();
        let outdated = outdated_ids(notifications.iter());

        let mut backlog = Self { dropped, ..Self::default() };
        for notification in notifications {
            if outdated.contains(&notification.id) {
                backlog.dropped.details += 1;
            } else if notification.kind == Kind::Alert && notification.alert.is_some() {
                backlog.paused_alerts.push(notification);
            } else {
                backlog.push(notification, audience);
            }
        }
        backlog
    }

    /// If not all notifications fit, alerts and their ends come first, then the others with a text.
    pub fn to_stored(&self) -> StoredBacklog {
        let mut queued: Vec<_> = self.news.iter().chain(&self.symptoms).collect();
        queued.sort_by_key(|(position, _)| *position);
        let older = self.in_flight.notifications.iter();
        let all = older.chain(queued.into_iter().map(|(_, it)| it)).chain(&self.paused_alerts);

        let mut all: Vec<_> = all.enumerate().collect();
        all.sort_by_key(|(_, it)| (!matches!(it.kind, Kind::Alert | Kind::Resolved), it.is_symptom));
        let mut dropped = self.dropped;
        dropped += self.in_flight.dropped;
        for (_, notification) in all.drain(STORED.min(all.len())..) {
            dropped.count(notification);
        }

        all.sort_by_key(|(position, _)| *position);
        let mut entries: Vec<_> =
            all.into_iter().map(|(_, it)| Entry { stored: it.clone().into(), dropped: None }).collect();
        if dropped != Dropped::default() {
            let Some(first) = entries.first_mut() else { return StoredBacklog::OnlyLosses(dropped) };
            first.dropped = Some(dropped);
        }
        StoredBacklog::List(entries)
    }

    pub fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    pub fn has_symptoms(&self) -> bool {
        !self.symptoms.is_empty()
    }

    pub fn in_flight(&self) -> Arc<Message> {
        Arc::clone(&self.in_flight)
    }

    pub fn paused_alerts(&self) -> impl Iterator<Item = &str> {
        self.paused_alerts.iter().filter_map(|alert| alert.alert.as_deref())
    }

    pub fn push(&mut self, notification: Notification, audience: Audience) {
        let is_optional = notification.is_symptom && audience == Audience::People;
        let queue = if notification.is_symptom { &mut self.symptoms } else { &mut self.news };

        if queue.len() >= if is_optional { BATCH } else { CAPACITY } {
            let oldest = queue.iter().take(BATCH).position(|(_, it)| it.kind != Kind::Resolved).unwrap_or(0);
            if let Some((_, lost)) = queue.remove(oldest)
                && !is_optional
            {
                self.dropped.count(&lost);
            }
        }

        queue.push_back((self.pushed, notification));
        self.pushed += 1;
    }

    /// See [`Sink::review_paused_alerts`](super::Sink::review_paused_alerts).
    pub fn review_paused_alerts(&mut self, status: impl Fn(&str) -> AlertStatus, audience: Audience) {
        for alert in take(&mut self.paused_alerts) {
            match alert.alert.as_deref().map(&status) {
                Some(AlertStatus::Firing) | None => self.push(alert, audience),
                Some(AlertStatus::Unknown) => self.paused_alerts.push(alert),
                Some(AlertStatus::Ended) => self.dropped.details += 1,
            }
        }
    }

    /// Begins a message with the news that fit into one text, and with the symptoms between them.
    pub fn begin_news(&mut self) {
        let count = Paragraphs::of(self.news.iter().map(|(_, notification)| notification)).taken();
        let mut taken: Vec<_> = self.news.drain(..count).collect();

        let end = self.news.front().map_or(self.pushed, |(position, _)| *position);
        let count = self.symptoms.partition_point(|(position, _)| *position < end);
        taken.extend(self.symptoms.drain(..count));
        taken.sort_by_key(|(position, _)| *position);

        let notifications = taken.into_iter().map(|(_, notification)| notification).collect();
        self.in_flight = Arc::new(Message { notifications, dropped: take(&mut self.dropped), is_text_alone: false });
    }

    /// Begins a message without a text.
    pub fn begin_symptoms(&mut self) {
        let count = self.symptoms.len().min(BATCH);
        let notifications = self.symptoms.drain(..count).map(|(_, notification)| notification).collect();
        let dropped = Dropped { news: 0, details: take(&mut self.dropped.details) };

        self.in_flight = Arc::new(Message { notifications, dropped, is_text_alone: false });
    }

    /// Notes that the hook may have acted on the message, although the attempt failed.
    pub fn note_possible_arrival(&mut self) {
        for notification in &mut Arc::make_mut(&mut self.in_flight).notifications {
            notification.may_have_arrived = true;
        }
    }

    /// Drops each undelivered alert that has ended meanwhile, because its advice could now do harm.
    pub fn drop_outdated_alerts(&mut self) {
        let message = Arc::make_mut(&mut self.in_flight);
        let outdated = outdated_ids(message.notifications.iter().chain(self.news.iter().map(|(_, it)| it)));

        message.notifications.retain(|notification| !outdated.contains(&notification.id));
        self.news.retain(|(_, notification)| !outdated.contains(&notification.id));
        message.dropped.details += outdated.len();
    }

    /// Ends a message that the hook has accepted.
    pub fn end_delivered(&mut self) {
        self.in_flight = Arc::default();
    }

    /// Ends a message of which the hook has accepted the text. Its notifications follow in messages without a text.
    pub fn end_text_delivered(&mut self) {
        let message = Arc::make_mut(&mut self.in_flight);
        message.dropped = Dropped::default();
        for notification in &mut message.notifications {
            notification.is_symptom = true;
        }

        self.end_undelivered(|_| true);
    }

    /// Ends a message that the hook has not accepted. Each of its notifications is queued again before all others, or
    /// counted as dropped.
    pub fn end_undelivered(&mut self, is_repeated: impl Fn(&Notification) -> bool) {
        let message = Arc::unwrap_or_clone(take(&mut self.in_flight));
        self.dropped += message.dropped;

        for notification in message.notifications.into_iter().rev() {
            let queue = if notification.is_symptom { &mut self.symptoms } else { &mut self.news };
            let has_room = queue.len() < CAPACITY || notification.kind == Kind::Resolved;
            if has_room && is_repeated(&notification) {
                let repeats = notification.repeats.saturating_add(1);
                queue.push_front((0, Notification { repeats, ..notification }));
            } else {
                self.dropped.count(&notification);
            }
        }
    }
}

/// The ids of the alerts whose ends follow them. An end is outdated too if the hook has certainly not got its alert.
fn outdated_ids<'a>(notifications: impl Iterator<Item = &'a Notification>) -> BTreeSet<String> {
    let mut open = Vec::<&Notification>::new();
    let mut outdated = BTreeSet::new();

    for notification in notifications {
        if notification.kind == Kind::Alert {
            open.push(notification);
        } else if let Some(at) = open.iter().position(|alert| notification.resolves(alert)) {
            let alert = open.swap_remove(at);
            outdated.insert(alert.id.clone());
            if !alert.may_have_arrived {
                outdated.insert(notification.id.clone());
            }
        }
    }
    outdated
}
