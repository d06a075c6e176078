//! A whole node: opens its storage, binds its listeners, starts its role, and shuts all of it down.
//!
//! A process may run many nodes, as the demo does. Nodes share only the TLS provider and the process's limit of open
//! files.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use api::events::Events;
use config::{Config, PolicySource, Role, Storage};
use kernel::machine::command::AuthMethod;
use kernel::policies::decide::Slot;
use net::keys;
use net::keys::NodeKey;
use net::listen::http::serve_http;
use net::listen::{Gate, Limits};
use net::network_faults::NetworkFaults;
use net::tasks::Tasks;
use policy::Compiler;
use store::Disk;
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::context::{Context, Part, SuperPart};
use crate::group::Disks;
use crate::metrics::Metrics;
use crate::notify::Sink;
use crate::policy_manager::{PolicyError, ProposalResult, ReloadResult};
use crate::records::signer::ValidatorFaults;
use crate::rest;
use crate::rest::access::AdminAuth;
use crate::rest::startup::StartupRouter;
use crate::roles::follower::FollowerFaults;

mod addresses;
mod bootstrap;
mod cluster_events;
mod config_watch;
mod follower;
mod process;
mod supernode;
mod systemd;
mod validator;

#[cfg(test)]
mod tests;

pub use addresses::{is_own_address, only_ip};
pub use process::run;

/// How long a failed start waits for the root cause, such as a disk that refused a write.
const CAUSE_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a draining node waits for work in progress.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// Options for starting a node, besides its config.
#[derive(Default)]
pub struct StartOptions {
    /// Storage of a super, instead of the configured one. The demo's disks outlive their nodes.
    pub disk: Option<Disks>,
    /// The node's key, instead of the key file.
    pub key: Option<NodeKey>,
    /// Storage for sealed records on a follower or validator, instead of the configured one.
    pub records: Option<Disk>,
    /// Deliberate faults of a validator.
    pub validator_faults: Arc<ValidatorFaults>,
    /// Deliberate faults of a follower.
    pub follower_faults: Arc<FollowerFaults>,
    /// Whether a follower stops at the first refusal or failure.
    pub stop_at_first_failure: bool,
    /// The network, with or without deliberate faults.
    pub network_faults: NetworkFaults,
    /// Cancelled when the node must restart, because its cluster was restored from a backup. Without this token, the
    /// node continues without a restart.
    pub restart: Option<CancellationToken>,
    /// How the node compiles policy components that are not built in. The default compiles them in this process. It is
    /// only for tests, whose program cannot start itself as the compiler process.
    pub compiler: Compiler,
    /// Receives the notifications of a super or follower.
    pub notifications: Option<Sink>,
    /// Whether [`run`] reloads the config file when it changes, and applies its edits also in a group of supers.
    pub watches_config: bool,
    /// The admin token of a node without a data folder.
    pub admin_token: Option<String>,
}

/// A running node. Dropping it does not stop the node: call [`Node::stop`] or [`Node::kill`].
pub struct Node {
    tasks: Tasks,
    context: Arc<Context>,
    grpc: Option<SocketAddr>,
    rest: SocketAddr,
}

/// The parts that a node of every role needs to start.
struct Base {
    config: Config,
    key: NodeKey,
    tasks: Tasks,
    metrics: Arc<Metrics>,
    /// Answers REST requests while the node starts, and passes them to the API's routes once these are set.
    startup_router: StartupRouter,
    rest_address: SocketAddr,
    started: Instant,
    /// Whether the node has its own data folder, which contains its admin token and socket.
    has_folder: bool,
    /// The admin token if it has no such folder.
    admin: AdminAuth,
    /// Maximum number of files that the process may open.
    descriptors: u64,
}

impl Node {
    /// Starts a node, and returns when its API is available. A super may still wait to be added to a cluster.
    ///
    /// # Errors
    /// An error whose message says what is missing or wrong, where, and how to fix it.
    pub async fn start(config: Config, options: StartOptions) -> anyhow::Result<Self> {
        net::tls::install_provider();
        let started = Instant::now();
        let has_folder = options.key.is_none() || config.storage == Storage::Disk && options.disk.is_none();
        if has_folder {
            keys::create_data_dir(&config.data_dir)?;
        }
        let key = match &options.key {
            Some(key) => key.clone(),
            None => {
                let (key, is_new) = NodeKey::load_or_create_for(&config.key_file, &config.data_dir)?;
                if is_new {
                    tracing::info!(file = %config.key_file.display(), node = %key.id(), "created a new key");
                }
                key
            }
        };
        let rest = bind(config.rest, "listen.rest").await?;
        let rest_address = rest.local_addr()?;
        let metrics = Arc::new(Metrics::with_data_dir(has_folder.then(|| config.data_dir.clone())));
        let base = Base {
            config,
            key,
            tasks: Tasks::new(),
            metrics,
            startup_router: StartupRouter::default(),
            rest_address,
            started,
            has_folder,
            admin: options.admin_token.as_deref().map_or(AdminAuth::none(), AdminAuth::with_token),
            descriptors: net::listen::raise_descriptor_limit(),
        };
        let tasks = base.tasks.clone();
        // If the start fails or is cancelled, everything that has begun is stopped.
        let kill_guard = tasks.killed().drop_guard();
        base.start_rest_listener(rest);
        let node = match base.config.role {
            Role::Super => Box::pin(supernode::start(base, options)).await,
            Role::Follower => Box::pin(follower::start(base, options)).await,
            Role::Validator => Box::pin(validator::start(base, options)).await,
            Role::Bootstrap => Box::pin(bootstrap::start(base, options)).await,
        };
        match node {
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

    /// The data that the node's API shows.
    #[must_use]
    pub fn context(&self) -> Arc<Context> {
        Arc::clone(&self.context)
    }

    /// The address at which other nodes reach this node; `None` on a follower, which accepts no connections from nodes.
    #[must_use]
    pub const fn grpc_address(&self) -> Option<SocketAddr> {
        self.grpc
    }

    /// The address of the REST API.
    #[must_use]
    pub const fn rest_address(&self) -> SocketAddr {
        self.rest
    }

    /// Waits until the node cannot continue, and returns the reason.
    pub async fn wait_until_failed(&self) -> String {
        self.tasks.wait_until_failed().await
    }

    /// Applies changed policies and settings of a config, and retries policies that could not be prepared. Does nothing
    /// on a node that is not a super.
    ///
    /// # Errors
    /// [`PolicyError`]; the active policies stay.
    pub async fn reload(&self, config: &Config) -> Result<ReloadResult, PolicyError> {
        match self.context.as_super() {
            Some(part) => {
                part.policies.retry_failed().await?;
                part.policies.apply_file(config).await
            }
            None => Ok(ReloadResult { slots: Vec::new(), settings: Vec::new(), settings_refused: None }),
        }
    }

    /// Proposes one policy for its slot.
    ///
    /// # Errors
    /// [`PolicyError`]; the result is `None` on a node without slots, such as a follower.
    pub async fn swap(&self, slot: Slot, source: &PolicySource) -> Option<Result<ProposalResult, PolicyError>> {
        let part = self.context.as_super()?;
        Some(part.policies.swap(slot, source, AuthMethod::Console).await)
    }

    /// Drains the node: says goodbye to its peers, finishes work in progress, stores everything, and stops.
    ///
    /// # Errors
    /// When a task failed while the node drained, such as the last commit, or did not end in time. The node has stopped
    /// in any case.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.stop_within(DRAIN_TIMEOUT).await
    }

    async fn stop_within(self, within: Duration) -> anyhow::Result<()> {
        self.context.events.close();
        let mut in_time = self.tasks.drain(within).await;
        if let Some(part) = self.context.as_super() {
            let stopped = part.group.stopped();
            in_time &= timeout(within, stopped.cancelled()).await.is_ok();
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
        if let Some(part) = self.context.as_super() {
            part.group.stopped().cancelled().await;
        }
        self.tasks.wait_until_ended().await;
    }
}

impl Base {
    /// Creates the data that the node's API shows.
    fn context(&self, events: Events, part: Part) -> Arc<Context> {
        Arc::new(Context {
            node: self.key.id(),
            name: self.config.name.clone(),
            role: self.config.role,
            started: self.started,
            metrics: Arc::clone(&self.metrics),
            events,
            public_addresses: self.config.public_addresses,
            part,
        })
    }

    /// The limits of the gRPC listener. They leave enough open files for REST.
    fn grpc_limits(&self) -> Limits {
        Limits::GRPC.capped_to(self.descriptors, Limits::HTTP.connections.min(self.descriptors as usize / 8))
    }

    /// Starts the REST listener.
    fn start_rest_listener(&self, rest: TcpListener) {
        let limits = Limits::HTTP.capped_to(self.descriptors / 8, 0);
        let proxies = self.config.trusted_proxies.clone().into();
        let gate = Gate::behind(proxies, limits, self.metrics.connections_refused.clone());
        let served =
            serve_http(rest, gate, self.startup_router.tcp(), self.startup_router.grpc(), self.tasks.draining());
        self.tasks.spawn("REST", infallible(served));
    }

    /// Opens the REST routes. If the node has a data folder, this also creates its admin token and its admin socket.
    fn open_rest_routes(self, context: &Arc<Context>) -> anyhow::Result<()> {
        let folder = Some(&self.config.data_dir).filter(|_| self.has_folder);
        let admin = folder.map_or(Ok(self.admin), |folder| AdminAuth::load_or_create(folder))?;
        let routes = rest::create_routers(Arc::clone(context), admin).allow_origins(&self.config.allowed_origins);
        let socket = folder.map(|folder| rest::admin_socket::bind_socket(folder)).transpose()?;
        if let Some(socket) = socket {
            let served = socket.serve(routes.socket.clone(), self.tasks.draining());
            self.tasks.spawn("the admin socket", infallible(served));
        }
        self.startup_router.set_routes(routes);
        Ok(())
    }
}

/// Wraps work that ends only with the node and cannot fail.
async fn infallible(work: impl Future<Output = ()>) -> Result<(), std::convert::Infallible> {
    work.await;
    Ok(())
}

async fn run_until(stop: CancellationToken, work: impl Future<Output = ()>) {
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}

/// Opens a listener. `key` is the config key that contains the address.
async fn bind(address: SocketAddr, key: &str) -> anyhow::Result<TcpListener> {
    TcpListener::bind(address).await.with_context(|| {
        format!("{key} = \"{address}\" cannot be bound; is another process using it? choose another address or port")
    })
}

/// The super's part of a context.
fn super_part(context: &Context) -> anyhow::Result<&SuperPart> {
    context.as_super().context("this node is not a super")
}
