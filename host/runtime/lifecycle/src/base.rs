//! What a node of every role has before its role starts: its key, its tasks and its REST listener.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use config::{Config, Role, Storage};
use local::data_dir::{self, DataDirError};
use local::files::is_unwritable;
use local::tasks::{Tasks, infallible, run_until};
use net::connect::limit_segments;
use net::keys::NodeKey;
use net::listen::Limits;
use net::listen::capacity::{peer_descriptors, raise_hint, rest_descriptors, rest_limits};
use net::listen::certificate::ServedCertificate;
use net::listen::hosts::ServedHosts;
use net::listen::http::serve_https;
use net::listen::http_gate::HttpGate;
use net::network_faults::NetworkFaults;
use notify::Sink;
use rest::admin_socket::{SocketError, bind_socket, check_length};
use rest::bus::Events;
use rest::capacity::Capacity;
use rest::hook_test::{self, HookTest};
use rest::metrics::Metrics;
use rest::startup::StartupRouter;
use rest::{App, Context, RoleApi};
use tokio::net::{TcpListener, TcpSocket};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::Node;
use crate::access::{Access, log_expiry};
use crate::start_check::check_role;

/// Connections that may wait to be accepted, unless the system allows fewer. After a restart, thousands of followers
/// connect to a super each second. One that finds the queue full waits for a second.
const BACKLOG: u32 = 4_096;
/// With fewer open files, a node's own files leave none for its peers and the clients of its API.
const MIN_DESCRIPTORS: u64 = 64;

/// Options for starting a node of any role, besides its config.
#[derive(Clone, Default)]
pub struct Options {
    /// The node's key, instead of the key file.
    pub key: Option<NodeKey>,
    /// Whether the caller gives the role its storage, instead of the configured one.
    pub has_own_disks: bool,
    /// Whether a follower stops at the first refusal or failure.
    pub stop_at_first_failure: bool,
    /// The network, with or without deliberate faults.
    pub network_faults: NetworkFaults,
    /// Cancelled when the node must restart, because its cluster was restored from a backup or its records are damaged.
    /// Without this token, the node continues without a restart.
    pub restart: Option<CancellationToken>,
    /// Receives the notifications of a super, follower or validator.
    pub notifications: Option<Sink>,
    /// Tests the hooks that receive these notifications.
    pub hook_test: Option<HookTest>,
    /// Whether [`run`](crate::run) reloads the config file when it changes.
    pub watches_config: bool,
    /// The admin token of a node without a data folder.
    pub admin_token: Option<String>,
    /// The threads that serve the REST API, which [`run`](crate::run) starts. Without them, it uses the caller's.
    pub request_runtime: Option<Handle>,
}

/// The parts that a node of every role needs to start.
pub struct Base {
    pub config: Config,
    pub key: NodeKey,
    pub tasks: Tasks,
    pub metrics: Arc<Metrics>,
    /// Answers REST requests while the node starts, and passes them to the API's routes once these are set.
    pub startup_router: StartupRouter,
    pub rest_address: SocketAddr,
    pub started: Instant,
    /// Whether the node has its own data folder, which contains its admin token and socket.
    pub has_folder: bool,
    pub options: Options,
    /// Maximum number of files that the process may open.
    pub descriptors: u64,
    access: Access,
}

impl Base {
    /// Creates the data folder and the key, and binds the REST listener.
    pub async fn open(config: Config, options: Options) -> anyhow::Result<(Self, TcpListener)> {
        let started = Instant::now();
        for note in &config.warnings {
            tracing::warn!(note, "config warning");
        }

        let descriptors = net::listen::raise_descriptor_limit();
        anyhow::ensure!(
            descriptors >= MIN_DESCRIPTORS,
            "a node cannot run with a limit of {descriptors} open files; {}",
            raise_hint(if config.role == Role::Super { config.max_followers } else { 0 })
        );

        // The library gathers entropy for tens of milliseconds at its first use. That must not delay a handshake.
        net::tls::provider()
            .secure_random
            .fill(&mut [0])
            .map_err(|_| anyhow::anyhow!("cannot get random bytes for TLS"))?;

        let has_folder = options.key.is_none() || config.storage == Storage::Disk && !options.has_own_disks;
        if has_folder {
            check_role(&config)?;
            // The socket comes last in a start, when a super has created its cluster in the wrong folder.
            check_length(&config.data_dir)?;
            let has_key_elsewhere = options.key.is_some() || config.key_file.is_file();
            let is_unusable = |error: &std::io::Error| {
                is_unwritable(error) || error.kind() == std::io::ErrorKind::InvalidFilename && has_key_elsewhere
            };
            match data_dir::create_data_dir(&config.data_dir) {
                Err(DataDirError::Disk { source, .. }) if config.role == Role::Follower && is_unusable(&source) => {
                    tracing::warn!(folder = %config.data_dir.display(), error = %source, "running without a data folder");
                }
                created => created?,
            }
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

        let access = Access::open(&config, has_folder, options.admin_token.clone())?;
        let rest = bind(config.rest, "listen.rest").await?;
        let rest_address = rest.local_addr()?;
        let metrics = Metrics::with_data_dir(has_folder.then(|| config.data_dir.clone()));
        let metrics = Arc::new(metrics.with_certificate(access.certificate.clone()));

        let base = Self {
            config,
            key,
            tasks: Tasks::new(),
            metrics,
            startup_router: StartupRouter::default(),
            rest_address,
            started,
            has_folder,
            options,
            descriptors,
            access,
        };
        Ok((base, rest))
    }

    /// The folder under which compiled policies are cached; `None` if the node stores no data there.
    pub fn cache_folder(&self) -> Option<&Path> {
        (self.has_folder && self.config.storage == Storage::Disk).then_some(&self.config.data_dir)
    }

    /// Creates the data that the node's API shows.
    pub fn context(&self, events: Events, part: Arc<dyn RoleApi>) -> Arc<Context> {
        Arc::new(Context {
            node: self.key.id(),
            name: self.config.name.clone(),
            role: self.config.role,
            started: self.started,
            metrics: Arc::clone(&self.metrics),
            events,
            public_reads: self.config.public_reads,
            // Only a super has this key. On a follower, it would also publish what the health command prints.
            public_addresses: self.config.public_addresses && self.config.role == Role::Super,
            part,
        })
    }

    /// The certificate of the REST address; `None` without TLS.
    pub fn certificate(&self) -> Option<ServedCertificate> {
        self.access.certificate.clone()
    }

    /// The limits of the gRPC listener. They leave enough open files for REST.
    pub fn grpc_limits(&self) -> Limits {
        Limits::GRPC.capped_to(self.descriptors, rest_descriptors(self.descriptors))
    }

    /// The open files that remain for connections with nodes and their services.
    pub fn peer_descriptors(&self) -> usize {
        peer_descriptors(self.descriptors)
    }

    /// Sockets and tasks belong to the runtime in which they are created.
    fn on_request_runtime<T>(&self, create: impl FnOnce() -> T) -> T {
        let _entered = self.options.request_runtime.as_ref().map(Handle::enter);
        create()
    }

    pub(crate) fn start_rest_listener(&self, rest: TcpListener) -> anyhow::Result<()> {
        let rest = self.on_request_runtime(|| TcpListener::from_std(rest.into_std()?));
        let rest = rest.context("cannot start the REST listener")?;
        let proxies = self.config.trusted_proxies.clone().into();
        let gate = HttpGate::new(proxies, rest_limits(self.descriptors), self.metrics.connections_refused.clone());
        let hosts = ServedHosts::of_listener(self.rest_address.ip(), self.config.public_url.as_deref());

        let router = self.startup_router.clone();
        let routes = Box::new(move || router.for_connection());
        let served = serve_https(rest, gate, hosts, self.access.certificate.clone(), routes, self.tasks.draining());
        self.on_request_runtime(|| self.tasks.spawn("REST", infallible(served)));

        // A super raises an alert instead.
        if let Some(certificate) = self.certificate()
            && self.config.role != Role::Super
        {
            self.tasks.spawn("the certificate", infallible(run_until(self.tasks.draining(), log_expiry(certificate))));
        }
        Ok(())
    }

    /// Opens the REST routes, which completes the start. If the node has a data folder, this also creates its admin
    /// token and its admin socket. `grpc` is the address of the listener for other nodes.
    pub fn finish(self, context: &Arc<Context>, grpc: Option<SocketAddr>) -> anyhow::Result<Node> {
        let folder = self.has_folder.then_some(&self.config.data_dir);
        self.access.load_token(&self.config)?;
        let admin = self.access.admin.clone();
        let connections = rest_limits(self.descriptors).connections;
        let is_super = self.config.role == Role::Super;
        let capacity =
            Arc::new(if is_super { Capacity::new(connections) } else { Capacity::of_small_node(connections) });
        let app = App { capacity, ..App::new(Arc::clone(context), admin) };
        let routes = app.routers().allow_origins(&self.config.allowed_origins);

        let socket = match folder.map(|folder| self.on_request_runtime(|| bind_socket(folder))).transpose() {
            // A follower needs no disk to answer pings.
            Err(SocketError::Io { path, source }) if self.config.role == Role::Follower => {
                tracing::warn!(file = %path.display(), error = %source, "running without an admin socket; check the disk");
                None
            }
            socket => socket?,
        };
        if let Some(socket) = socket {
            let router = hook_test::add_route(routes.socket.clone(), self.options.hook_test.clone());
            let served = socket.serve(router, self.tasks.draining());
            self.on_request_runtime(|| self.tasks.spawn("the admin socket", infallible(served)));
        }

        self.startup_router.set_routes(routes);
        let Self { tasks, rest_address: rest, access, .. } = self;
        Ok(Node { tasks, context: Arc::clone(context), grpc, rest, access, replica: None })
    }
}

/// Opens a listener. `key` is the config key that contains the address.
pub async fn bind(address: SocketAddr, key: &str) -> anyhow::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    let listening = socket.and_then(|socket| {
        // The HTTP client of the commands cannot set this limit at its end.
        limit_segments(&socket);
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    });

    listening.with_context(|| {
        format!("{key} = \"{address}\" cannot be bound; is another process using it? choose another address or port")
    })
}
