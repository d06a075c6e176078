//! A running node: how it starts, drains and stops.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use config::Config;
use futures_util::future::BoxFuture;
use local::tasks::Tasks;
use rest::Context;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::access::Access;
use crate::{Base, Options};

/// How long a failed start waits for the root cause, such as a disk that refused a write.
const CAUSE_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a draining node waits for work in progress.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// A node that is starting.
pub type Starting = BoxFuture<'static, anyhow::Result<Node>>;
/// Starts the role of a node. A process calls it again when its node restarts.
pub type StartRole = Arc<dyn Fn(Base) -> Starting + Send + Sync>;

/// The error of a node that must not be started again. Its process exits with a code that tells a service manager so.
#[derive(Debug)]
pub struct PermanentFailure(pub String);

impl std::fmt::Display for PermanentFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for PermanentFailure {}

/// What the process must know of a role that has a replica of the cluster's state, which is a super.
pub trait Replica: Send + Sync {
    /// Cancelled when the replica no longer uses its disk.
    fn stopped(&self) -> CancellationToken;

    /// Blocks while the state is locked.
    fn wait_for_state(&self);

    /// Applies a config that was read again, and logs the result.
    fn reload<'a>(&'a self, config: &'a Config) -> BoxFuture<'a, ()>;

    /// Raises or ends the alert about the last reload.
    fn set_not_loaded(&self, not_loaded: Option<NotLoaded>);
}

/// What a reload has left out, with the node's keys that the file changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotLoaded {
    /// The whole file, because a start would refuse it.
    Invalid(Vec<&'static str>),
    NeedsRestart(Vec<&'static str>),
}

/// A running node. Dropping it does not stop the node: call [`Node::stop`] or [`Node::kill`].
pub struct Node {
    pub(crate) tasks: Tasks,
    pub(crate) context: Arc<Context>,
    pub(crate) grpc: Option<SocketAddr>,
    pub(crate) rest: SocketAddr,
    pub(crate) access: Access,
    pub(crate) replica: Option<Arc<dyn Replica>>,
}

impl Node {
    /// Starts a node, and returns when its API is available. A super may still wait to be added to a cluster.
    pub fn start(config: Config, options: Options, start_role: StartRole) -> Starting {
        Box::pin(Self::start_role(config, options, start_role))
    }

    async fn start_role(config: Config, options: Options, start_role: StartRole) -> anyhow::Result<Self> {
        let (base, rest) = Base::open(config, options).await?;
        let tasks = base.tasks.clone();
        // If the start fails or is cancelled, everything that has begun is stopped.
        let kill_guard = tasks.killed().drop_guard();

        base.start_rest_listener(rest)?;
        match start_role(base).await {
            Ok(node) => {
                kill_guard.disarm();
                Ok(node)
            }
            // The failure of a task is more useful than the error that it caused here.
            Err(error) => match timeout(CAUSE_TIMEOUT, tasks.wait_until_failed()).await {
                Ok(why) => bail!(why),
                Err(_) => Err(error),
            },
        }
    }

    /// Attaches the replica of a super.
    #[must_use]
    pub fn with_replica(self, replica: Arc<dyn Replica>) -> Self {
        Self { replica: Some(replica), ..self }
    }

    /// The data that the node's API shows.
    pub fn context(&self) -> Arc<Context> {
        Arc::clone(&self.context)
    }

    /// The address at which other nodes reach this node; `None` on a follower, which accepts no connections from nodes.
    pub const fn grpc_address(&self) -> Option<SocketAddr> {
        self.grpc
    }

    /// The background work of the node. A task that fails stops the node.
    pub const fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    /// The address of the REST API.
    pub const fn rest_address(&self) -> SocketAddr {
        self.rest
    }

    /// Reads the admin token and the TLS certificate again, and logs the result.
    pub async fn reload_access(&self, config: &Config) {
        let access = self.access.clone();
        let config = config.clone();
        if let Err(error) = tokio::task::spawn_blocking(move || access.reload(&config)).await {
            tracing::error!(%error, "cannot reload the admin token and the TLS certificate");
        }
    }

    /// Waits until the node cannot continue, and returns the reason.
    pub async fn wait_until_failed(&self) -> String {
        self.tasks.wait_until_failed().await
    }

    /// Drains the node: says goodbye to its peers, finishes work in progress, stores everything, and stops.
    ///
    /// # Errors
    /// When a task failed while the node drained, such as the last commit, or did not end in time. The node has stopped
    /// in any case.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.stop_within(DRAIN_TIMEOUT).await
    }

    pub async fn stop_within(self, within: Duration) -> anyhow::Result<()> {
        self.context.events.close();
        let mut in_time = self.tasks.drain(within).await;
        if let Some(replica) = &self.replica {
            in_time &= timeout(within, replica.stopped().cancelled()).await.is_ok();
        }

        self.tasks.kill();
        self.tasks.wait_until_ended().await;

        if let Some(why) = self.tasks.failure() {
            bail!("the node failed while it drained: {why}");
        }
        if !in_time {
            bail!(
                "not everything ended within {} s, and the rest was stopped: acknowledged changes are stored, others \
                 may be lost",
                within.as_secs()
            );
        }
        Ok(())
    }

    /// Stops everything at once, as `kill -9` does: no goodbye, no flush. Returns when the node no longer uses its
    /// disk.
    pub async fn kill(self) {
        self.tasks.kill();
        if let Some(replica) = &self.replica {
            replica.stopped().cancelled().await;
        }
        self.tasks.wait_until_ended().await;
    }
}
