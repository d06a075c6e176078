//! Delivers notifications to hooks. The program supplies the function that makes one attempt.
//!
//! Each hook has its own queue and task, so a hook that hangs delays neither the node nor the other hook.
//!
//! Invariant: a notification stays in its queue's file until the hook has accepted it, or it is counted as dropped.

mod backlog;
mod message;
mod queue;
#[cfg(test)]
mod tests;
mod text;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use config::NotifyConfig;
pub use message::{Dropped, MAIL_BYTES, Message, TEXT_BYTES};
use queue::Queue;
pub use queue::is_queue_file;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::Notification;

/// How long a process that stops waits for the delivery of its last notifications.
const FINISH_TIMEOUT: Duration = Duration::from_secs(3);

/// Why an attempt failed.
#[derive(Debug)]
pub struct DeliveryError {
    pub kind: FailureKind,
    /// What happened, and what to do.
    pub message: String,
    /// The shortest wait before a retry.
    pub retry_after: Duration,
}

/// What a failed attempt says about its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The hook has certainly not received it.
    Unreachable,
    /// The hook may accept the same message later.
    Temporary,
    /// A server has failed without a reason. Some do that if a body is too large.
    Unexplained,
    /// The same message would fail again.
    Refused,
}

impl FailureKind {
    pub fn error(self, message: impl Into<String>) -> DeliveryError {
        DeliveryError { kind: self, message: message.into(), retry_after: Duration::ZERO }
    }
}

/// What a sender knows of the problem behind an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlertStatus {
    Firing,
    Ended,
    /// The process has not run long enough to tell.
    Unknown,
}

/// How the deliveries to a hook go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookState {
    /// Nothing has failed since the start or the last delivery.
    Working,
    /// Several attempts in a row have failed, or a message was dropped.
    Failing,
    /// Too few have failed to tell.
    Unknown,
}

/// The notification as the hooks of a config get it; `None` if they do not want it.
pub fn select(config: &NotifyConfig, mut notification: Notification) -> Option<Notification> {
    // A receiver that names a kind wants to read it, and may not get the texts about outages.
    notification.is_symptom &= config.kinds.is_empty();
    config.wants(notification.kind).then_some(notification)
}

/// Receives the notifications of a sender.
#[derive(Clone)]
pub struct Sink {
    receive: Arc<dyn Fn(Notification) + Send + Sync>,
    /// With the kind of each hook.
    queues: Vec<(&'static str, Arc<Queue>)>,
}

impl Sink {
    /// A sink that passes each notification to a function, which must not block.
    pub fn new(receive: impl Fn(Notification) + Send + Sync + 'static) -> Self {
        Self { receive: Arc::new(receive), queues: Vec::new() }
    }

    pub fn send(&self, notification: Notification) {
        (self.receive)(notification);
    }

    /// Stores what waits for the hooks. Call it before storing what was reported, so that a crash loses nothing.
    pub async fn store(&self) {
        for (_, queue) in &self.queues {
            queue.store().await;
        }
    }

    /// The kind of each hook, and how its deliveries go.
    pub fn hook_states(&self) -> impl Iterator<Item = (&'static str, HookState)> {
        self.queues.iter().map(|(kind, queue)| (*kind, queue.state()))
    }

    /// A test has reached all hooks. A node that sends little would otherwise not learn of their repair.
    pub fn note_passed_test(&self) {
        self.queues.iter().for_each(|(_, queue)| queue.note_attempt(false));
    }

    /// The keys of the alerts that the last run could not deliver to some hook. They may have ended since, so they wait
    /// for [`Self::review_paused_alerts`].
    pub fn paused_alerts(&self) -> Vec<String> {
        self.queues.iter().flat_map(|(_, queue)| queue.paused_alerts()).collect()
    }

    /// Sends each paused alert that still fires to the hooks that lack it, and drops those that have ended.
    pub fn review_paused_alerts(&self, status: impl Fn(&str) -> AlertStatus) {
        for (_, queue) in &self.queues {
            queue.review_paused_alerts(&status);
        }
    }
}

impl fmt::Debug for Sink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sink").finish_non_exhaustive()
    }
}

/// The running hooks of a process.
pub struct Notifier {
    /// With the kind of each hook.
    queues: Vec<(&'static str, Arc<Queue>)>,
    config: NotifyConfig,
    tasks: JoinSet<()>,
}

impl Notifier {
    pub fn new(config: &NotifyConfig) -> Self {
        Self { queues: Vec::new(), config: config.clone(), tasks: JoinSet::new() }
    }

    /// Starts the task of a hook, beginning with what its `file` has left from the last run. `kind` is its key in the config,
    /// which is public. `name` is for the log.
    pub fn add_hook<F>(
        &mut self,
        kind: &'static str,
        name: String,
        file: Option<PathBuf>,
        attempt: impl Fn(Arc<Message>) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<(), DeliveryError>> + Send,
    {
        tracing::info!(hook = %name, "sending notifications");
        let queue = Arc::new(Queue::open(file, self.config.audience));
        self.queues.push((kind, Arc::clone(&queue)));
        self.tasks.spawn(async move { queue.deliver_all(&name, attempt).await });
    }

    /// Queues notifications for all hooks; `None` if there is no hook.
    pub fn sink(&self) -> Option<Sink> {
        if self.queues.is_empty() {
            return None;
        }

        let queues = self.queues.clone();
        let config = self.config.clone();
        let sink = Sink::new(move |notification| {
            if let Some(notification) = select(&config, notification) {
                queues.iter().for_each(|(_, queue)| queue.push(notification.clone()));
            }
        });
        Some(Sink { queues: self.queues.clone(), ..sink })
    }

    /// Delivers the queued notifications within a short time limit, and stores the rest.
    pub async fn finish(mut self) {
        self.queues.iter().for_each(|(_, queue)| queue.close());
        if timeout(FINISH_TIMEOUT, async { while self.tasks.join_next().await.is_some() {} }).await.is_err() {
            tracing::warn!("stopping before all notifications were delivered");
            self.tasks.shutdown().await;
        }
        for (_, queue) in &self.queues {
            queue.store().await;
        }
    }
}
