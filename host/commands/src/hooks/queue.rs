//! The queue of one hook, and the retries of its deliveries.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::notify::Notification;
use net::retry::RetryDelay;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::{DeliveryError, Message};

/// Most notifications that wait for a hook. If there are more, the oldest one is dropped.
pub const CAPACITY: usize = 10_000;
/// Most notifications in one message.
const BATCH: usize = 100;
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
    notifications: VecDeque<Notification>,
    /// Lost notifications that the receiver does not know of yet.
    dropped: usize,
    is_closed: bool,
}

impl Queue {
    /// Adds a notification without waiting.
    pub fn push(&self, notification: Notification) {
        self.0.send_modify(|waiting| {
            if waiting.notifications.len() >= CAPACITY {
                waiting.notifications.pop_front();
                waiting.dropped += 1;
            }
            waiting.notifications.push_back(notification);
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
        let waiting = changes.wait_for(|waiting| waiting.is_closed || !waiting.notifications.is_empty()).await;
        waiting.is_ok_and(|waiting| !waiting.notifications.is_empty())
    }

    fn take_message(&self) -> Message {
        let mut message = Message::default();
        self.0.send_modify(|waiting| {
            message.notifications.extend(waiting.notifications.drain(..waiting.notifications.len().min(BATCH)));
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
