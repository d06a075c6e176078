//! The queue of one hook, and the retries of its deliveries.
//!
//! Symptoms have no text. They wait for a message that has one. A hook for programs gets them after a short time in a
//! message of their own, whose failure must never delay a text.

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use config::Audience;
use net::json_file::JsonFile;
use net::retry::RetryDelay;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::text::Paragraphs;
use super::{DeliveryError, Message};
use crate::notification::Stored;
use crate::{Kind, Notification};

/// Most notifications with a text that wait for a hook, and most without one. If there are more, the oldest one is dropped.
pub const CAPACITY: usize = 20_000;
/// Most notifications in the file, which must stay readable.
const STORED: usize = 8_000;
/// Most notifications in a message without a text. A hook for people keeps no more symptoms than this.
const BATCH: usize = 100;
/// How long symptoms wait for a message with a text.
const SYMPTOM_DELAY: Duration = Duration::from_secs(3);
/// Wait for the other notifications of the same round, so that they share a message.
const GATHER_DELAY: Duration = Duration::from_millis(200);
/// Shortest time between two messages, because chats limit their rate.
const PAUSE: Duration = Duration::from_secs(1);
/// Longest wait between two attempts.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
/// Attempts for one message. They take about an hour.
pub const ATTEMPTS: u32 = 20;

/// The notifications that wait for one hook.
pub struct Queue {
    waiting: watch::Sender<Waiting>,
    audience: Audience,
    file: Mutex<JsonFile>,
    is_unsaved: AtomicBool,
    /// See [`Sink::undelivered_alerts`](super::Sink::undelivered_alerts).
    pub undelivered_alerts: Vec<String>,
}

#[derive(Default)]
struct Waiting {
    /// The message that is being delivered.
    in_flight: Option<Arc<Message>>,
    /// Both have the position of each notification in their common order.
    news: VecDeque<(u64, Notification)>,
    symptoms: VecDeque<(u64, Notification)>,
    pushed: u64,
    /// Lost notifications that the receiver does not know of yet.
    dropped: usize,
    is_closed: bool,
}

impl Queue {
    /// Continues with the notifications in the file.
    pub fn open(path: Option<PathBuf>, audience: Audience) -> Self {
        let (file, stored) = JsonFile::open::<Vec<Stored>>(path);
        let mut stored: Vec<Notification> = stored.into_iter().map(Into::into).collect();
        let ended = ended_alerts(stored.iter());
        stored.retain(|notification| !ended.contains(&notification.id));
        let (alerts, others): (Vec<_>, Vec<_>) =
            stored.into_iter().partition(|it| it.kind == Kind::Alert && it.alert.is_some());
        let undelivered_alerts = alerts.into_iter().filter_map(|alert| alert.alert).collect();
        let queue = Self {
            waiting: watch::Sender::default(),
            audience,
            file: file.into(),
            is_unsaved: true.into(),
            undelivered_alerts,
        };
        others.into_iter().for_each(|notification| queue.push(notification));
        queue
    }

    /// Adds a notification without waiting.
    pub fn push(&self, notification: Notification) {
        let is_optional = notification.is_symptom && self.audience == Audience::People;
        self.change(|waiting| {
            let queue = if notification.is_symptom { &mut waiting.symptoms } else { &mut waiting.news };
            if queue.len() >= if is_optional { BATCH } else { CAPACITY } {
                queue.pop_front();
                waiting.dropped += usize::from(!is_optional);
            }
            queue.push_back((waiting.pushed, notification));
            waiting.pushed += 1;
        });
    }

    /// Writes the undelivered notifications to the file. Those with a text come first if they do not all fit.
    pub async fn store(&self) {
        let mut file = self.file.lock().await;
        if !self.is_unsaved.swap(false, Ordering::Relaxed) {
            return;
        }
        let stored: Vec<Stored> = {
            let waiting = self.waiting.borrow();
            let news = waiting.news.iter().take(STORED);
            let mut queued: Vec<_> = news.chain(&waiting.symptoms).take(STORED).collect();
            queued.sort_by_key(|(position, _)| *position);
            let in_flight = waiting.in_flight.iter().flat_map(|message| &message.notifications);
            in_flight.chain(queued.into_iter().map(|(_, it)| it)).take(STORED).cloned().map(Into::into).collect()
        };
        file.store(&stored).await;
    }

    fn change(&self, change: impl FnOnce(&mut Waiting)) {
        self.waiting.send_modify(change);
        self.is_unsaved.store(true, Ordering::Relaxed);
    }

    /// Lets [`Self::deliver_all`] end when the queue is empty.
    pub fn close(&self) {
        self.change(|waiting| waiting.is_closed = true);
    }

    /// Delivers the notifications in their order. `hook` is the name for the log.
    pub async fn deliver_all<F>(&self, hook: &str, attempt: impl Fn(Arc<Message>) -> F)
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let mut earliest = Instant::now();
        let mut symptom_delay = SYMPTOM_DELAY;
        let sends_symptoms = self.audience == Audience::Programs;
        while self
            .wait_until(|waiting| !waiting.news.is_empty() || sends_symptoms && !waiting.symptoms.is_empty())
            .await
        {
            let _elapsed = timeout(symptom_delay, self.wait_until(|waiting| !waiting.news.is_empty())).await;
            sleep_until(earliest.max(Instant::now() + GATHER_DELAY)).await;
            let has_news = !self.waiting.borrow().news.is_empty();
            if has_news {
                self.deliver_news(hook, &attempt).await;
                symptom_delay = SYMPTOM_DELAY;
            } else if let Some(requested) = self.deliver_symptoms(hook, &attempt).await {
                symptom_delay = (symptom_delay * 2).max(requested).min(MAX_RETRY_DELAY);
            } else {
                symptom_delay = SYMPTOM_DELAY;
            }
            self.change(|waiting| waiting.in_flight = None);
            self.store().await;
            earliest = Instant::now() + PAUSE;
        }
    }

    /// Returns `false` if the queue is closed, and the condition does not hold.
    async fn wait_until(&self, condition: impl Fn(&Waiting) -> bool) -> bool {
        let mut changes = self.waiting.subscribe();
        let waiting = changes.wait_for(|waiting| waiting.is_closed || condition(waiting)).await;
        waiting.is_ok_and(|waiting| condition(&waiting))
    }

    async fn deliver_news<F>(&self, hook: &str, attempt: &impl Fn(Arc<Message>) -> F)
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let mut message = self.take_message();
        let mut delay = RetryDelay::new(PAUSE, MAX_RETRY_DELAY);
        for number in 1..=ATTEMPTS {
            let Err(error) = attempt(Arc::clone(&message)).await else { return };
            let count = message.notifications.len();
            // Servers refuse a large body with various codes, or by closing the connection. The text must arrive all the same.
            if !message.is_text_alone && (error.retry_after.is_none() || count > BATCH) {
                tracing::warn!(hook, count, error = error.message, "cannot deliver a message; sending its text alone");
                if self.audience == Audience::Programs {
                    self.put_back(&message.notifications);
                }
                Arc::make_mut(&mut message).is_text_alone = true;
            } else if error.retry_after.is_none() || number == ATTEMPTS {
                tracing::error!(hook, count, error = error.message, "cannot deliver notifications; dropping them");
                return self.change(|waiting| waiting.dropped += count + message.dropped);
            }
            let wait = delay.after_failure().max(error.retry_after.unwrap_or_default()).min(MAX_RETRY_DELAY);
            tracing::warn!(hook, error = error.message, retry_in_s = wait.as_secs(), "cannot deliver notifications");
            sleep(wait).await;
            self.drop_ended_alerts(&mut message);
            if message.notifications.iter().all(|notification| notification.is_symptom) {
                return self.put_back(if message.is_text_alone { &[] } else { &message.notifications });
            }
        }
    }

    /// Drops each undelivered alert that has ended meanwhile, together with its end. Its advice could now do harm.
    fn drop_ended_alerts(&self, message: &mut Arc<Message>) {
        self.change(|waiting| {
            let ended = ended_alerts(message.notifications.iter().chain(waiting.news.iter().map(|(_, it)| it)));
            Arc::make_mut(message).notifications.retain(|notification| !ended.contains(&notification.id));
            waiting.news.retain(|(_, notification)| !ended.contains(&notification.id));
            waiting.in_flight = Some(Arc::clone(message));
        });
    }

    /// Makes one attempt. Returns the shortest wait before a retry, if one is needed.
    async fn deliver_symptoms<F>(&self, hook: &str, attempt: &impl Fn(Arc<Message>) -> F) -> Option<Duration>
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let mut message = Arc::default();
        self.change(|waiting| {
            let count = waiting.symptoms.len().min(BATCH);
            let notifications = waiting.symptoms.drain(..count).map(|(_, notification)| notification).collect();
            message = Arc::new(Message { notifications, ..Message::default() });
            waiting.in_flight = Some(Arc::clone(&message));
        });
        let error = attempt(Arc::clone(&message)).await.err()?;
        // A lasting refusal is the normal answer of a chat.
        let requested = error.retry_after?;
        tracing::warn!(hook, error = error.message, "cannot deliver notifications without a text");
        self.put_back(&message.notifications);
        Some(requested)
    }

    /// Queues notifications again, before all others and without a text.
    fn put_back(&self, notifications: &[Notification]) {
        self.change(|waiting| {
            let count = CAPACITY.saturating_sub(waiting.symptoms.len()).min(notifications.len());
            waiting.dropped += notifications.len() - count;
            for mut notification in notifications.iter().rev().take(count).cloned() {
                notification.is_symptom = true;
                waiting.symptoms.push_front((0, notification));
            }
        });
    }

    fn take_message(&self) -> Arc<Message> {
        let mut message = Arc::default();
        self.change(|waiting| {
            let count = Paragraphs::of(waiting.news.iter().map(|(_, notification)| notification)).taken();
            let mut taken: Vec<_> = waiting.news.drain(..count).collect();
            let end = waiting.news.front().map_or(waiting.pushed, |(position, _)| *position);
            let count = waiting.symptoms.partition_point(|(position, _)| *position < end);
            taken.extend(waiting.symptoms.drain(..count));
            taken.sort_by_key(|(position, _)| *position);
            let notifications = taken.into_iter().map(|(_, notification)| notification).collect();
            message = Arc::new(Message {
                notifications,
                dropped: std::mem::take(&mut waiting.dropped),
                is_text_alone: false,
            });
            waiting.in_flight = Some(Arc::clone(&message));
        });
        message
    }
}

/// The ids of the alerts whose ends follow them, and of these ends.
fn ended_alerts<'a>(notifications: impl Iterator<Item = &'a Notification>) -> BTreeSet<String> {
    let (mut open, mut ended) = (Vec::<&Notification>::new(), BTreeSet::new());
    for notification in notifications {
        match open.iter().position(|alert| notification.resolves(alert)) {
            Some(at) => ended.extend([open.swap_remove(at).id.clone(), notification.id.clone()]),
            None => open.extend((notification.kind == Kind::Alert).then_some(notification)),
        }
    }
    ended
}
