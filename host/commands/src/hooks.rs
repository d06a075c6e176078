//! Delivers notifications to a webhook and a command. See `docs/notifications.md`.
//!
//! Each hook has its own queue and task, so a hook that hangs delays neither the node nor the other hook.
//!
//! Invariants: the targets come only from this machine's config or command line. No message contains the path or query
//! of a webhook, or the arguments of a command.

mod command;
mod message;
mod queue;
mod text;
pub(crate) mod trial;
mod webhook;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use api::notify::{Notification, Sink};
use command::CommandHook;
use config::NotifyConfig;
pub use message::Message;
use queue::Queue;
use tokio::task::JoinSet;
use tokio::time::timeout;
use webhook::Webhook;

/// Time limit of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a process that stops waits for the delivery of its last notifications.
const FINISH_TIMEOUT: Duration = Duration::from_secs(3);

/// A receiver of notifications.
pub enum Hook {
    /// An HTTP server.
    Webhook(Webhook),
    /// A program on this machine.
    Command(CommandHook),
}

/// Why an attempt failed.
#[derive(Debug)]
pub struct DeliveryError {
    /// What happened, and what to do.
    pub message: String,
    /// The shortest wait before a retry; `None` if a retry would fail in the same way.
    retry_after: Option<Duration>,
}

impl DeliveryError {
    fn temporary(message: impl Into<String>) -> Self {
        Self { message: message.into(), retry_after: Some(Duration::ZERO) }
    }
}

impl Hook {
    /// The hooks of a config.
    pub fn all(config: &NotifyConfig) -> Vec<Self> {
        let webhook = config.webhook.clone().map(Webhook::new).map(Self::Webhook);
        webhook.into_iter().chain(CommandHook::new(&config.command, &config.folder).map(Self::Command)).collect()
    }

    /// Makes one attempt to deliver a message.
    pub async fn deliver(&self, message: &Message) -> Result<(), DeliveryError> {
        let attempt = match self {
            Self::Webhook(webhook) => timeout(ATTEMPT_TIMEOUT, Box::pin(webhook.post(message))).await,
            Self::Command(command) => timeout(ATTEMPT_TIMEOUT, command.run(message)).await,
        };
        attempt.map_err(|_| DeliveryError::temporary(format!("no result within {} s", ATTEMPT_TIMEOUT.as_secs())))?
    }
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Webhook(webhook) => write!(f, "webhook {}", webhook.url),
            Self::Command(command) => write!(f, "command {}", command.0),
        }
    }
}

/// The notification as the hooks of a config get it; `None` if they do not want it.
pub fn select(config: &NotifyConfig, mut notification: Notification) -> Option<Notification> {
    // A receiver that names a kind wants to read it, and may not get the texts about outages.
    notification.is_symptom &= config.kinds.is_empty();
    config.wants(notification.kind).then_some(notification)
}

/// The running hooks of a process.
pub struct Notifier {
    queues: Vec<Arc<Queue>>,
    config: NotifyConfig,
    tasks: JoinSet<()>,
}

impl Notifier {
    /// Starts a task for each hook of the config.
    pub fn start(config: &NotifyConfig) -> Self {
        let (mut queues, mut tasks) = (Vec::new(), JoinSet::new());
        for hook in Hook::all(config) {
            tracing::info!(%hook, "sending notifications");
            let queue = Arc::new(Queue::default());
            queues.push(Arc::clone(&queue));
            tasks.spawn(async move {
                let hook = &hook;
                queue.deliver_all(&hook.to_string(), |message| async move { hook.deliver(&message).await }).await;
            });
        }
        Self { queues, config: config.clone(), tasks }
    }

    /// The function that queues a notification for all hooks; `None` if there is no hook.
    pub fn sink(&self) -> Option<Sink> {
        let (queues, config) = (self.queues.clone(), self.config.clone());
        let sink: Sink = Arc::new(move |notification: Notification| {
            if let Some(notification) = select(&config, notification) {
                queues.iter().for_each(|queue| queue.push(notification.clone()));
            }
        });
        (!self.queues.is_empty()).then_some(sink)
    }

    /// Delivers the queued notifications, within a short time limit.
    pub async fn finish(mut self) {
        self.queues.iter().for_each(|queue| queue.close());
        if timeout(FINISH_TIMEOUT, async { while self.tasks.join_next().await.is_some() {} }).await.is_err() {
            tracing::warn!("stopping before all notifications were delivered");
            self.tasks.shutdown().await;
        }
    }
}

#[cfg(test)]
mod tests;
