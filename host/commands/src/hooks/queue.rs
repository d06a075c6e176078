//! The queue of one hook, and the retries of its deliveries.
//!
//! A chat refuses a message without a text, and a script would send an empty mail. So symptoms, which have no text, wait
//! for the next message.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::notify::Notification;
use net::retry::RetryDelay;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::text::Paragraphs;
use super::{DeliveryError, Message};

/// Most notifications with a text that wait for a hook, and most without one. If there are more, the oldest one is dropped.
pub const CAPACITY: usize = 20_000;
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
        while self.wait_for_notification().await {
            sleep_until(earliest.max(Instant::now() + GATHER_DELAY)).await;
            let message = Arc::new(self.take_message());
            if let Err(error) = with_retries(hook, || attempt(Arc::clone(&message))).await {
                let count = message.notifications.len();
                tracing::error!(hook, count, error = error.message, "cannot deliver notifications; dropping them");
                self.0.send_modify(|waiting| waiting.dropped += count + message.dropped);
            }
            earliest = Instant::now() + PAUSE;
        }
    }

    /// Returns `false` if the queue is closed and empty.
    async fn wait_for_notification(&self) -> bool {
        let mut changes = self.0.subscribe();
        let waiting = changes.wait_for(|waiting| waiting.is_closed || !waiting.news.is_empty()).await;
        waiting.is_ok_and(|waiting| !waiting.news.is_empty())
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

async fn with_retries<F>(hook: &str, attempt: impl Fn() -> F) -> Result<(), DeliveryError>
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
