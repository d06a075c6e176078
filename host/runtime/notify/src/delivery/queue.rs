//! The queue of one hook: when its [`Backlog`] is stored, sent and retried.
//!
//! Symptoms have no text. They wait for a message that has one. A hook for programs gets them after a short time in a
//! message of their own, whose failure must never delay a text.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use config::Audience;
use local::json_file::JsonFile;
use local::retry::RetryDelay;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::backlog::{BATCH, Backlog, StoredBacklog};
use super::{AlertStatus, DeliveryError, FailureKind, HookState, Message};
use crate::{Kind, Notification};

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
/// From this attempt on, the size of a large message is a suspected cause of its failures.
const SIZE_SUSPECTED_FROM: u32 = 4;
/// A hook counts as failing after this many failed attempts in a row, which outlast the restart of a receiver.
const FAILING_FROM: u32 = 4;
/// The end of an alert is repeated in this number of messages, which take about a day. Without a limit, an end that
/// makes the hook fail would block it for ever.
pub const END_REPEATS: u32 = 24;

/// Whether this is the content of a file in which a queue has stored its notifications.
pub fn is_queue_file(content: &[u8]) -> bool {
    serde_json::from_slice::<StoredBacklog>(content).is_ok()
}

/// The notifications that wait for one hook.
pub struct Queue {
    backlog: watch::Sender<Backlog>,
    audience: Audience,
    file: Mutex<JsonFile>,
    is_unsaved: AtomicBool,
    /// Failed attempts since the last delivery.
    failures: AtomicU32,
}

impl Queue {
    /// Continues with the notifications in the file.
    pub fn open(path: Option<PathBuf>, audience: Audience) -> Self {
        let (file, stored) = JsonFile::open(path);
        let backlog = Backlog::from_stored(stored, audience);
        // What the last run has left may show a failing hook.
        let failures = u32::from(backlog.has_news() || backlog.paused_alerts().next().is_some()).into();

        Self { backlog: watch::Sender::new(backlog), audience, file: file.into(), is_unsaved: true.into(), failures }
    }

    pub fn state(&self) -> HookState {
        match self.failures.load(Ordering::Relaxed) {
            0 => HookState::Working,
            FAILING_FROM.. => HookState::Failing,
            _ => HookState::Unknown,
        }
    }

    pub fn note_attempt(&self, has_failed: bool) {
        let failures = if has_failed { self.failures.load(Ordering::Relaxed).saturating_add(1) } else { 0 };
        self.failures.store(failures, Ordering::Relaxed);
    }

    /// Adds a notification without waiting.
    pub fn push(&self, notification: Notification) {
        self.change(|backlog| backlog.push(notification, self.audience));
    }

    pub fn paused_alerts(&self) -> Vec<String> {
        self.backlog.borrow().paused_alerts().map(String::from).collect()
    }

    pub fn review_paused_alerts(&self, status: impl Fn(&str) -> AlertStatus) {
        if !self.paused_alerts().is_empty() {
            self.change(|backlog| backlog.review_paused_alerts(status, self.audience));
        }
    }

    /// Writes the undelivered notifications to the file.
    pub async fn store(&self) {
        let mut file = self.file.lock().await;
        if !self.is_unsaved.swap(false, Ordering::Relaxed) {
            return;
        }

        let stored = self.backlog.borrow().to_stored();
        file.store(&stored).await;
    }

    fn change(&self, change: impl FnOnce(&mut Backlog)) {
        self.backlog.send_modify(change);
        self.is_unsaved.store(true, Ordering::Relaxed);
    }

    fn in_flight(&self) -> Arc<Message> {
        self.backlog.borrow().in_flight()
    }

    /// Lets [`Self::deliver_all`] end when the queue is empty.
    pub fn close(&self) {
        self.change(|backlog| backlog.is_closed = true);
    }

    /// Delivers the notifications in their order. `hook` is the name for the log.
    pub async fn deliver_all<F>(&self, hook: &str, attempt: impl Fn(Arc<Message>) -> F)
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let mut earliest = Instant::now();
        let mut symptom_delay = SYMPTOM_DELAY;
        let sends_symptoms = self.audience == Audience::Programs;

        while self.wait_until(|backlog| backlog.has_news() || sends_symptoms && backlog.has_symptoms()).await {
            let _elapsed = timeout(symptom_delay, self.wait_until(Backlog::has_news)).await;
            sleep_until(earliest.max(Instant::now() + GATHER_DELAY)).await;

            let has_news = self.backlog.borrow().has_news();
            if has_news {
                self.deliver_news(hook, &attempt).await;
                symptom_delay = SYMPTOM_DELAY;
            } else if let Some(requested) = self.deliver_symptoms(hook, &attempt).await {
                symptom_delay = (symptom_delay * 2).max(requested).min(MAX_RETRY_DELAY);
            } else {
                symptom_delay = SYMPTOM_DELAY;
            }

            self.store().await;
            earliest = Instant::now() + PAUSE;
        }
    }

    /// Returns `false` if the queue is closed, and the condition does not hold.
    async fn wait_until(&self, condition: impl Fn(&Backlog) -> bool) -> bool {
        let mut changes = self.backlog.subscribe();
        let backlog = changes.wait_for(|backlog| backlog.is_closed || condition(backlog)).await;
        backlog.is_ok_and(|backlog| condition(&backlog))
    }

    async fn deliver_news<F>(&self, hook: &str, attempt: &impl Fn(Arc<Message>) -> F)
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        self.change(Backlog::begin_news);
        let mut delay = RetryDelay::new(PAUSE, MAX_RETRY_DELAY);

        for number in 1..=ATTEMPTS {
            let result = self.attempt_news(hook, attempt, number).await;
            self.note_attempt(result.is_err());
            let Err(error) = result else { return };

            let is_refused = error.kind == FailureKind::Refused;
            if is_refused || number == ATTEMPTS {
                let message = self.in_flight();
                let count = message.notifications.len();
                tracing::error!(hook, count, error = error.message, "cannot deliver notifications; dropping them");
                self.failures.fetch_max(FAILING_FROM, Ordering::Relaxed);

                let repeated = if is_refused { BTreeSet::new() } else { repeated_ids(&message) };
                return self.change(|backlog| backlog.end_undelivered(|it| repeated.contains(it.id.as_str())));
            }

            let wait = delay.after_failure().max(error.retry_after).min(MAX_RETRY_DELAY);
            tracing::warn!(hook, error = error.message, retry_in_s = wait.as_secs(), "cannot deliver notifications");
            sleep(wait).await;

            self.change(Backlog::drop_outdated_alerts);
            if self.in_flight().notifications.iter().all(|notification| notification.is_symptom) {
                return self.change(|backlog| backlog.end_undelivered(|_| true));
            }
        }
    }

    /// Sends the whole message, and then its text alone if the whole may be too large. A success ends the message.
    async fn attempt_news<F>(
        &self,
        hook: &str,
        attempt: &impl Fn(Arc<Message>) -> F,
        number: u32,
    ) -> Result<(), DeliveryError>
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let Err(error) = attempt(self.in_flight()).await else {
            self.change(Backlog::end_delivered);
            return Ok(());
        };
        if error.kind != FailureKind::Unreachable {
            self.change(Backlog::note_possible_arrival);
        }

        let count = self.in_flight().notifications.len();
        let may_be_too_large = match error.kind {
            FailureKind::Refused => true,
            FailureKind::Unexplained => count > BATCH && number >= SIZE_SUSPECTED_FROM,
            FailureKind::Unreachable | FailureKind::Temporary => false,
        };
        if !may_be_too_large {
            return Err(error);
        }

        tracing::warn!(hook, count, error = error.message, "cannot deliver a message; sending its text alone");
        sleep(PAUSE).await;
        let mut text = Message { is_text_alone: true, ..Message::clone(&self.in_flight()) };
        let end = match self.audience {
            Audience::Programs => Backlog::end_text_delivered,
            // The notifications cannot follow, because people get no message without a text.
            Audience::People => {
                text.dropped.details += count;
                Backlog::end_delivered
            }
        };

        attempt(Arc::new(text)).await?;
        self.change(end);
        Ok(())
    }

    /// Makes one attempt. Returns the shortest wait before a retry, if one is needed.
    async fn deliver_symptoms<F>(&self, hook: &str, attempt: &impl Fn(Arc<Message>) -> F) -> Option<Duration>
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        self.change(Backlog::begin_symptoms);

        match attempt(self.in_flight()).await {
            Ok(()) => {
                self.note_attempt(false);
                self.change(Backlog::end_delivered);
            }
            // This is the normal answer of a chat, so it is counted but not logged.
            Err(error) if error.kind == FailureKind::Refused => {
                self.change(|backlog| backlog.end_undelivered(|_| false));
            }
            Err(error) => {
                tracing::warn!(hook, error = error.message, "cannot deliver notifications without a text");
                self.note_attempt(true);
                self.change(|backlog| backlog.end_undelivered(|_| true));
                return Some(error.retry_after);
            }
        }
        None
    }
}

/// The ids of the notifications that outlast the attempts of their message: the ends of alerts, and the alerts that began
/// again after those ends. An end alone would report a lasting problem as solved.
fn repeated_ids(message: &Message) -> BTreeSet<&str> {
    let mut ended = BTreeSet::new();
    let mut repeated = BTreeSet::new();

    for notification in &message.notifications {
        let subject = (notification.alert.as_deref(), notification.node.as_deref());
        if notification.kind == Kind::Resolved && notification.repeats < END_REPEATS {
            ended.insert(subject);
            repeated.insert(notification.id.as_str());
        } else if notification.kind == Kind::Alert && ended.contains(&subject) {
            repeated.insert(notification.id.as_str());
        }
    }
    repeated
}
