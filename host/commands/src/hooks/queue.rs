//! The queue of one hook, and the retries of its deliveries.
//!
//! Symptoms have no text. They wait briefly for a message that has one, and otherwise get a message of their own. A chat
//! refuses that, so its failure must never delay a text.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use api::notify::{Kind, Notification};
use futures_util::future::OptionFuture;
use net::retry::RetryDelay;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::text::Paragraphs;
use super::{DeliveryError, Message};

/// Most notifications with a text that wait for a hook, and most without one. If there are more, the oldest one is dropped.
pub const CAPACITY: usize = 20_000;
/// Most notifications in a message without a text, and in the JSON after a larger message has failed.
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
#[derive(Default)]
pub struct Queue(watch::Sender<Waiting>);

#[derive(Default)]
struct Waiting {
    /// Both have the position of each notification in their common order.
    news: VecDeque<(u64, Notification)>,
    symptoms: VecDeque<(u64, Notification)>,
    pushed: u64,
    /// Lost notifications that the receiver does not know of yet.
    dropped: usize,
    is_closed: bool,
}

impl Queue {
    /// Adds a notification without waiting.
    pub fn push(&self, notification: Notification) {
        self.0.send_modify(|waiting| {
            let queue = if notification.is_symptom { &mut waiting.symptoms } else { &mut waiting.news };
            if queue.len() >= CAPACITY {
                queue.pop_front();
                waiting.dropped += 1;
            }
            queue.push_back((waiting.pushed, notification));
            waiting.pushed += 1;
        });
    }

    /// Lets [`Self::deliver_all`] end when the queue is empty.
    pub fn close(&self) {
        self.0.send_modify(|waiting| waiting.is_closed = true);
    }

    /// Delivers the notifications in their order. `hook` is the name for the log.
    pub async fn deliver_all<F>(&self, hook: &str, attempt: impl Fn(Arc<Message>) -> F)
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let mut earliest = Instant::now();
        let mut symptom_delay = SYMPTOM_DELAY;
        while self.wait_until(|waiting| !waiting.news.is_empty() || !waiting.symptoms.is_empty()).await {
            let _elapsed = timeout(symptom_delay, self.wait_until(|waiting| !waiting.news.is_empty())).await;
            sleep_until(earliest.max(Instant::now() + GATHER_DELAY)).await;
            let has_news = !self.0.borrow().news.is_empty();
            if has_news {
                self.deliver_news(hook, &attempt).await;
                symptom_delay = SYMPTOM_DELAY;
            } else if let Some(requested) = self.deliver_symptoms(hook, &attempt).await {
                symptom_delay = (symptom_delay * 2).max(requested).min(MAX_RETRY_DELAY);
            } else {
                symptom_delay = SYMPTOM_DELAY;
            }
            earliest = Instant::now() + PAUSE;
        }
    }

    /// Returns `false` if the queue is closed, and the condition does not hold.
    async fn wait_until(&self, condition: fn(&Waiting) -> bool) -> bool {
        let mut changes = self.0.subscribe();
        let waiting = changes.wait_for(|waiting| waiting.is_closed || condition(waiting)).await;
        waiting.is_ok_and(|waiting| condition(&waiting))
    }

    async fn deliver_news<F>(&self, hook: &str, attempt: &impl Fn(Arc<Message>) -> F)
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let mut message = Arc::new(self.take_message());
        let count = message.notifications.len();
        // Servers refuse a large body with various codes, or by closing the connection. The text must arrive all the same.
        if count > BATCH {
            let Err(error) = attempt(Arc::clone(&message)).await else { return };
            tracing::warn!(hook, count, error = error.message, "cannot deliver a large message; splitting its JSON");
            self.put_back(message.notifications.get(BATCH..).unwrap_or_default());
            Arc::make_mut(&mut message).deferred = count - BATCH;
            sleep(error.retry_after.unwrap_or_default().clamp(PAUSE, MAX_RETRY_DELAY)).await;
        }
        let mut is_retry = false;
        let retried = with_retries(hook, || {
            if std::mem::replace(&mut is_retry, true) {
                self.drop_ended_alerts(Arc::make_mut(&mut message));
            }
            let sent = (!message.notifications.is_empty()).then(|| attempt(Arc::clone(&message)));
            async move { OptionFuture::from(sent).await.unwrap_or(Ok(())) }
        });
        if let Err(error) = retried.await {
            let count = count - message.deferred;
            tracing::error!(hook, count, error = error.message, "cannot deliver notifications; dropping them");
            self.0.send_modify(|waiting| waiting.dropped += count + message.dropped);
        }
    }

    /// Drops each undelivered alert that has ended meanwhile, together with its end. Its advice could now do harm.
    fn drop_ended_alerts(&self, message: &mut Message) {
        self.0.send_modify(|waiting| {
            let queued = waiting.news.iter().map(|(_, notification)| notification);
            let (mut open, mut ended) = (Vec::<&Notification>::new(), BTreeSet::new());
            for notification in message.notifications.iter().chain(queued) {
                match open.iter().position(|alert| notification.resolves(alert)) {
                    Some(at) => ended.extend([open.swap_remove(at).id.clone(), notification.id.clone()]),
                    None => open.extend((notification.kind == Kind::Alert).then_some(notification)),
                }
            }
            message.notifications.retain(|notification| !ended.contains(&notification.id));
            waiting.news.retain(|(_, notification)| !ended.contains(&notification.id));
        });
    }

    /// Makes one attempt. Returns the shortest wait before a retry, if one is needed.
    async fn deliver_symptoms<F>(&self, hook: &str, attempt: &impl Fn(Arc<Message>) -> F) -> Option<Duration>
    where
        F: Future<Output = Result<(), DeliveryError>>,
    {
        let mut message = Message::default();
        self.0.send_modify(|waiting| {
            let count = waiting.symptoms.len().min(BATCH);
            message.notifications.extend(waiting.symptoms.drain(..count).map(|(_, notification)| notification));
        });
        let message = Arc::new(message);
        let error = attempt(Arc::clone(&message)).await.err()?;
        // A lasting refusal is the normal answer of a chat.
        let requested = error.retry_after?;
        tracing::warn!(hook, error = error.message, "cannot deliver notifications without a text");
        self.put_back(&message.notifications);
        Some(requested)
    }

    /// Queues notifications again, before all others and without a text.
    fn put_back(&self, notifications: &[Notification]) {
        self.0.send_modify(|waiting| {
            let count = CAPACITY.saturating_sub(waiting.symptoms.len()).min(notifications.len());
            waiting.dropped += notifications.len() - count;
            for mut notification in notifications.iter().rev().take(count).cloned() {
                notification.is_symptom = true;
                waiting.symptoms.push_front((0, notification));
            }
        });
    }

    fn take_message(&self) -> Message {
        let mut message = Message::default();
        self.0.send_modify(|waiting| {
            let count = Paragraphs::of(waiting.news.iter().map(|(_, notification)| notification)).taken();
            let mut taken: Vec<_> = waiting.news.drain(..count).collect();
            let end = waiting.news.front().map_or(waiting.pushed, |(position, _)| *position);
            let count = waiting.symptoms.partition_point(|(position, _)| *position < end);
            taken.extend(waiting.symptoms.drain(..count));
            taken.sort_by_key(|(position, _)| *position);
            message.notifications = taken.into_iter().map(|(_, notification)| notification).collect();
            message.dropped = std::mem::take(&mut waiting.dropped);
        });
        message
    }
}

async fn with_retries<F>(hook: &str, mut attempt: impl FnMut() -> F) -> Result<(), DeliveryError>
where
    F: Future<Output = Result<(), DeliveryError>>,
{
    let mut delay = RetryDelay::new(PAUSE, MAX_RETRY_DELAY);
    for _ in 1..ATTEMPTS {
        let Err(error) = attempt().await else { return Ok(()) };
        let Some(requested) = error.retry_after else { return Err(error) };
        let wait = delay.after_failure().max(requested).min(MAX_RETRY_DELAY);
        tracing::warn!(hook, error = error.message, retry_in_s = wait.as_secs(), "cannot deliver notifications");
        sleep(wait).await;
    }
    attempt().await
}
