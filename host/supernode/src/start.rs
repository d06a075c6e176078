//! Starts a super: first its group, then the gRPC server, then its policies, and last its rounds.

mod addresses;
mod capacity;
mod cluster_events;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use api::events::Events;
use cluster_events::publish_cluster_events;
use config::{Config, ConfigError, PeerAddress, Storage, parse_address};
use kernel::base::id::{ClusterId, Genesis, NodeId};
use kernel::machine::command::{CreateCluster, Super};
use kernel::machine::state::State;
use kernel::policies::decide::Slot;
use kernel::supers::permits::TrustedRole;
use net::announce::AnnouncedNodes;
use net::dial::Dialer;
use net::grpc::NodeServices;
use net::joining::applicant::{Application, Candidacy};
use net::known_peers::KnownPeers;
use net::listen::Gate;
use net::tasks::{infallible, run_until};
use net::{announce, disk_space, tls};
use policy::Compiler;
use raft::Roster as _;
use server::{Base, Node, Starting, bind};
use store::{StatementLimits, Store, StoreError};
use tokio::sync::{mpsc, watch};

use crate::alerts::{AlertSources, Alerts};
use crate::checks::trial::Trials;
use crate::checks::{self, Checker, CheckerParts};
use crate::connected_followers::ConnectedFollowers;
use crate::group::{self, Disks, Group, GroupSetup, StartError, SuperConnector};
use crate::grpc::stream::AttachService;
use crate::grpc::{Services, SuperServices, rounds};
use crate::joining::ListedNodes;
use crate::mailbox::RoundMessage;
use crate::metrics::SuperMetrics;
use crate::policy_manager::{PolicyManager, ProposalResult, ReloadResult};
use crate::records::hub::Hub;
use crate::records::ordering::RecordOrderer;
use crate::rounds::main_loop::{PingOrder, Supernode, SupernodeParts};
use crate::rounds::peers::Peers;
use crate::shadow::{self, Shadows};
use crate::start::addresses::{ClusterMarker, SuperAddresses};
use crate::{SuperPart, early_warnings, grpc, joining as setup, notify, statements};

/// Maximum number of followers' messages that wait for the super's loop. If there are more, the streams wait.
const MAILBOX_CAPACITY: usize = 8_192;
/// Maximum number of messages from other supers that wait for the super's loop.
const SUPER_MESSAGE_CAPACITY: usize = 256;
/// Number of retries if the store is locked, because a process that has just stopped may still lock it.
const STORE_TRIES: u32 = 20;
const STORE_WAIT: Duration = Duration::from_millis(100);

/// Options of a super, besides its config.
#[derive(Clone, Default)]
pub struct SuperOptions {
    /// Storage, instead of the configured one. The demo's disks outlive their nodes.
    pub disk: Option<Disks>,
    pub compiler: Compiler,
}

/// Creates the REST API of a super. The crate `routes` has it, and depends on this one.
pub type CreateApi = fn(Arc<SuperPart>) -> Arc<dyn rest::Part>;

/// Starts the role of a super.
pub fn start(base: Base, options: SuperOptions, create_api: CreateApi) -> Starting {
    Box::pin(start_super(base, options, create_api))
}

async fn start_super(base: Base, options: SuperOptions, create_api: CreateApi) -> anyhow::Result<Node> {
    let config = &base.config;
    let grpc = bind(config.grpc, "listen.grpc").await?;
    let grpc_address = grpc.local_addr()?;
    let in_memory = config.storage == Storage::Memory && options.disk.is_none();
    let disks = match (options.disk, config.storage) {
        (Some(disks), _) => disks,
        (None, Storage::Disk) => Disks::folder(&config.data_dir),
        (None, Storage::Memory) => Disks::memory(),
    };
    base.startup_router.set_waiting_for("the super is verifying its state and history");
    let (state_disks, limits) = (disks.clone(), (config.history_max_bytes, config.statement_limits));
    let opened = tokio::task::spawn_blocking(move || open_and_shrink(&state_disks, limits)).await?;
    let store = Arc::new(opened.map_err(|error| disk_space::explain(error, &config.data_dir))?);
    let node = base.key.id();
    let is_empty = store.cluster()?.id.is_empty();
    let addresses = SuperAddresses::of(config, node, grpc_address).await;
    base.startup_router.set_waiting_for("the super waits until all supers in cluster.supers answer");
    let creates_cluster = is_empty && addresses.may_create_cluster(config, &base.key).await;
    base.startup_router.set_waiting_for("the super is opening its log");
    if creates_cluster && !config.missing_components.is_empty() {
        return Err(ConfigError::new(config.missing_components.clone()).into());
    }
    let has_marker = base.has_folder && !in_memory;
    let marker = has_marker.then(|| ClusterMarker::beside(&config.key_file));
    if let Some(marker) = marker.as_ref().filter(|_| creates_cluster) {
        marker.check_unused(&config.data_dir)?;
    }
    let metrics = Arc::new(SuperMetrics::new());
    let connector = SuperConnector::new(base.key.clone(), &config.supers, base.options.network_faults.clone());
    let group_setup = GroupSetup {
        disks,
        store: Arc::clone(&store),
        is_empty,
        create_cluster: new_cluster(config, node, &addresses.address)?,
        may_create_cluster: creates_cluster,
        connector: connector.clone(),
        heartbeat: Duration::from_millis(config.heartbeat_ms),
        metrics: Arc::clone(&metrics),
    };
    let opened = group::open(group_setup, &base.tasks).await;
    let (group, created) = opened.map_err(|error| {
        let may_be_full = matches!(error, StartError::Core(_));
        let error = anyhow::Error::new(error);
        if may_be_full { error.context(disk_space::describe(&config.data_dir)) } else { error }
    })?;

    let cache = base.has_folder.then(|| compiler::cache(&config.data_dir, &base.key));
    let policies = PolicyManager::new(group.clone(), node, compiler::engine(options.compiler, cache)?);
    let streams = ConnectedFollowers::default();
    let checker = Checker::new(CheckerParts {
        group: group.clone(),
        policies: policies.clone(),
        streams: streams.clone(),
        engine: checks::Engine::new(metrics.checks.in_flight.clone()),
        descriptors: base.peer_descriptors(),
    });
    checker.configure(config);
    let info = announce::own_info(config.role, &config.name, base.rest_address);
    let announced = AnnouncedNodes::of_super(node, info.clone());
    let (order_sender, order) = watch::channel(PingOrder::default());
    let events = Events::new(net::cluster_time::system_time_ms());
    let shadows = Shadows::default();
    let (warnings_sender, warnings) = watch::channel(Arc::default());
    let hub = Hub::new(group.clone(), node);
    let audit_reports = statements::AuditReports::default();
    let alerts = Alerts::new(AlertSources {
        node,
        group: group.clone(),
        store: Arc::clone(&store),
        hub: hub.clone(),
        audit_reports: audit_reports.clone(),
        checker: checker.clone(),
        policies: policies.clone(),
        diverged: metrics.diverged.clone(),
    });
    let statements =
        statements::service::server(group.clone(), Arc::clone(&store), audit_reports.clone(), base.tasks.draining());
    let shadow_runner = Box::new(shadow::ShadowRunner {
        group: group.clone(),
        store: Arc::clone(&store),
        policies: policies.clone(),
        events: events.clone(),
        metrics: Arc::clone(&metrics),
        shadows: shadows.clone(),
    });
    let public_url = config.announced_url(base.rest_address, &addresses.address);
    let part = Arc::new(SuperPart {
        group: group.clone(),
        store,
        streams: streams.clone(),
        announced: announced.clone(),
        order,
        policies: policies.clone(),
        checks: checker.clone(),
        shadows,
        warnings: warnings.clone(),
        public_inputs: config.public_inputs,
        public_url: public_url.clone(),
        hub: hub.clone(),
        audit_reports,
        alerts: alerts.clone(),
        key: Arc::new(base.key.clone()),
        listed: ListedNodes::default(),
        in_memory,
        node,
        metrics: Arc::clone(&metrics),
    });
    let context = base.context(events.clone(), create_api(Arc::clone(&part)));

    let draining = base.tasks.draining();
    if let Some(sink) = base.options.notifications.clone() {
        let file = has_marker.then(|| config.data_dir.join(net::files::NOTIFIED_FILE));
        notify::start(&context, &part, file, sink, &base.tasks);
    }
    let publishing = publish_cluster_events(group.clone(), events.clone(), Arc::clone(&metrics), draining.clone());
    base.tasks.spawn("events", infallible(publishing));
    let warning =
        early_warnings::run(group.clone(), policies.clone(), events.clone(), warnings_sender, draining.clone());
    base.tasks.spawn("early warnings", warning);
    base.tasks.spawn("alerts", infallible(alerts.run(draining.clone())));
    let (mailbox_tx, mailbox) = mpsc::channel(MAILBOX_CAPACITY);
    let (super_messages_tx, super_messages) = mpsc::channel(SUPER_MESSAGE_CAPACITY);
    let capacity = capacity::determine(config.max_followers, base.descriptors);
    let gate = Gate::new(capacity.limits, base.metrics.connections_refused.clone());
    // The gRPC server starts before anything waits for the group: the group makes no progress until the other supers
    // can reach this one.
    let (learned_tx, learned) = watch::channel(());
    let super_services = super_services(&group, &connector, super_messages_tx, learned);
    let (record_orderer, ordering) = RecordOrderer::new(group.clone(), draining.clone());
    base.tasks.spawn("ordering records", infallible(ordering));
    let validators = hub.clone().run(events.clone(), Arc::clone(&metrics), draining.clone());
    base.tasks.spawn("validators", validators);
    let records = grpc::records::server(record_orderer, hub, group.clone(), Arc::new(base.key.clone()), announced);
    let clock = group.clone();
    let setup = setup::server(&part, connector.clone(), Trials::new(checker.clone(), config.name.clone()));
    let services = Services {
        followers: AttachService::new(mailbox_tx),
        nodes: NodeServices::default().with(records).with(statements).with(setup).with_time(move || clock.now_ms()),
        supers: Some(super_services),
    };
    let served = grpc::serve(grpc, Arc::clone(&gate), tls::super_config(&base.key)?, services, draining.clone());
    base.tasks.spawn_dependency("gRPC", infallible(served));
    let without_key: Vec<PeerAddress> = addresses.others.iter().filter(|other| other.key.is_none()).cloned().collect();
    if !without_key.is_empty() {
        let known = if base.has_folder { KnownPeers::open(&config.data_dir)? } else { KnownPeers::in_memory() };
        base.tasks.spawn_connection(
            "learning keys",
            run_until(draining.clone(), connector.clone().learn_keys(Arc::new(known), without_key)),
        );
    }
    let learning = group::learn_new_supers(group.clone(), connector.clone(), base.key.clone(), learned_tx);
    base.tasks.spawn_connection("learning of new supers", run_until(draining.clone(), learning));
    let application = Application::of(config, &base.key, TrustedRole::Super, addresses.address.clone());
    let waits_for_operator = application.is_none();
    if let Some(application) = application {
        let applying = application.run(
            KnownPeers::read_only(&config.data_dir),
            addresses.others.clone(),
            Some(Box::new(Candidate { group: group.clone(), connector: connector.clone() })),
        );
        base.tasks.spawn_connection("asking to join", run_until(draining.clone(), applying));
    }

    let dialer = Dialer {
        key: base.key.clone(),
        known: KnownPeers::in_memory(),
        network_faults: base.options.network_faults.clone(),
    };
    let announcing_group = group.clone();
    let announced_to = Box::new(move || announcing_group.read(|state| other_supers(state, node)));
    let announcing = announce::run(dialer, config.cluster_id.clone(), announced_to, info, draining.clone());
    base.tasks.spawn("announcing this node", infallible(announcing));

    let supernode = Supernode::new(SupernodeParts {
        key: Arc::new(base.key.clone()),
        group: group.clone(),
        peers: Peers::new(group.clone(), Arc::new(connector)),
        policies: policies.clone(),
        checker,
        streams,
        order: order_sender,
        warnings,
        metrics: Arc::clone(&metrics),
        events,
        gate,
        max_followers: capacity.followers,
        mailbox,
        super_messages,
        public_url,
        tasks: base.tasks.clone(),
    });
    let tasks = base.tasks.clone();
    let rest_address = base.rest_address;
    let startup = Startup {
        marker,
        group,
        policies,
        part: Arc::clone(&part),
        grpc: grpc_address,
        rest: rest_address,
        address: addresses.address.clone(),
        is_alone: addresses.is_alone(),
    };
    base.startup_router.set_waiting_for("the super is preparing its policies");
    // A super that still waits to be added to a cluster has no state. It finishes its start in a task, once it has
    // joined.
    let has_state = startup.group.read(State::is_created);
    let participates = startup.group.exclusion().is_none();
    let prepared = if has_state && participates { startup.finish(config, created).await } else { Ok(()) };
    // A super that is excluded from its group serves only its own API, which shows the reason. This is checked again,
    // because the super may learn of its exclusion while it prepares its policies.
    if let Some(why) = startup.group.exclusion() {
        tracing::error!("this super does not participate in its group: {why}");
        return Ok(base.finish(&context, Some(grpc_address))?.with_replica(part));
    }
    prepared?;
    let config = config.clone();
    let running = base.finish(&context, Some(grpc_address))?.with_replica(part);
    if has_state {
        tasks.spawn("shadows", shadow::run(shadow_runner, draining.clone()));
        tasks.spawn("preparing policies", startup.policies.run(draining));
        tasks.spawn("the super's loop", Box::pin(supernode.run()));
    } else {
        if waits_for_operator {
            addresses.log_waiting(&config, node);
        }
        let joining_tasks = tasks.clone();
        tasks.spawn("joining", async move {
            tokio::select! {
                () = draining.cancelled() => return anyhow::Ok(()),
                joined = startup.group.wait_until_joined() => joined?,
            }
            startup.finish(&config, false).await?;
            joining_tasks.spawn("shadows", shadow::run(shadow_runner, draining.clone()));
            joining_tasks.spawn("preparing policies", startup.policies.run(draining));
            supernode.run().await
        });
    }
    Ok(running)
}

/// A super that asks to join its group.
struct Candidate {
    group: Group,
    connector: SuperConnector,
}

impl Candidacy for Candidate {
    fn is_decided(&self) -> bool {
        self.group.is_voter() || self.group.exclusion().is_some()
    }

    fn replica(&self) -> Option<u64> {
        self.group.replica()
    }

    fn expect_super(&self, key: NodeId, address: &PeerAddress) {
        self.connector.add_address(key, address);
    }
}

/// The addresses of the other supers.
fn other_supers(state: &State, node: NodeId) -> Vec<PeerAddress> {
    let others = state.meta.seats.iter().map(|row| &row.holder).filter(|holder| holder.node != node);
    let address = |holder: &Super| {
        let address = parse_address(&holder.address).ok()?;
        Some(PeerAddress { key: Some(holder.node), ..address })
    };
    others.filter_map(address).collect()
}

/// The data for the last steps of a start, which need the cluster's state.
struct Startup {
    group: Group,
    policies: PolicyManager,
    part: Arc<SuperPart>,
    grpc: SocketAddr,
    rest: SocketAddr,
    /// The address at which other nodes reach this super.
    address: String,
    /// Whether the config names no other super.
    is_alone: bool,
    /// The file outside of the data folder that names the cluster.
    marker: Option<ClusterMarker>,
}

impl Startup {
    async fn finish(&self, config: &Config, created: bool) -> anyhow::Result<()> {
        // Compile the active policies before any round opens, even if this super reported them as ready before it
        // restarted.
        self.policies.compile_missing(&mut BTreeSet::new()).await?;
        let reload = self.policies.apply_file(config).await?;
        check_founder_policies(&self.group, &reload)?;
        self.update_own_address().await;
        self.part.listed.set(config);
        if self.is_alone {
            addresses::warn_missing_supers(&self.group, self.part.node);
        }
        if let Some(marker) = &self.marker {
            marker.write(&self.group.read(|state| state.meta.cluster.to_string()));
        }
        log_start(config, &self.part, self.grpc, self.rest, created);
        Ok(())
    }

    /// Updates the address of this super in the cluster's state, and so in the directory, after the super has moved.
    /// This happens only if it is the only super. In a larger group an operator has to change the address.
    async fn update_own_address(&self) {
        let ours = self.part.node;
        let before = self.group.read(|state| match state.meta.seats.as_slice() {
            [row] if row.holder.node == ours => Some(row.holder.address.clone()),
            _ => None,
        });
        let Some(before) = before.filter(|before| *before != self.address) else { return };
        match self.group.add(ours, self.address.clone()).await {
            Ok(_) => tracing::info!(
                from = before,
                to = self.address,
                "this super's address changed; updated it in the cluster"
            ),
            Err(error) => {
                let cure = format!("run `pingward cluster add {ours}@{}`", self.address);
                tracing::warn!(
                    from = before, to = self.address, %error, cure,
                    "this super's address changed, but the cluster could not be updated"
                );
            }
        }
    }
}

/// The services for the other supers.
fn super_services(
    group: &Group,
    connector: &SuperConnector,
    super_messages_tx: mpsc::Sender<RoundMessage>,
    learned: watch::Receiver<()>,
) -> SuperServices {
    let (members, connector) = (group.clone(), connector.clone());
    SuperServices {
        raft: group.server(),
        rounds: rounds::server(super_messages_tx),
        is_super: Arc::new(move |key| connector.admits(key) || members.has_member(key)),
        stop: group.stopped(),
        learned,
    }
}

/// Opens the state, and returns the disk space of history beyond the limits. Reads the whole file.
fn open_and_shrink(disks: &Disks, limits: (u64, StatementLimits)) -> Result<Store, StoreError> {
    let mut store = open(disks, limits)?;
    match store.shrink() {
        Ok(0) => {}
        Ok(freed_bytes) => tracing::info!(freed_bytes, "compacted the file of the state"),
        Err(error) => {
            tracing::warn!(%error, "cannot compact the file of the state");
            drop(store);
            return open(disks, limits);
        }
    }
    Ok(store)
}

fn open(disks: &Disks, (history_max_bytes, statement_limits): (u64, StatementLimits)) -> Result<Store, StoreError> {
    let mut tries = 0;
    loop {
        match disks.open(history_max_bytes) {
            Ok(store) => return Ok(store.with_statement_limits(statement_limits)),
            Err(StoreError::InUse { .. }) if tries < STORE_TRIES => {
                tries += 1;
                std::thread::sleep(STORE_WAIT);
            }
            Err(error) => return Err(error),
        }
    }
}

fn new_cluster(config: &Config, node: NodeId, address: &str) -> anyhow::Result<CreateCluster> {
    let mut genesis = [0; 16];
    getrandom::fill(&mut genesis)
        .map_err(|error| anyhow::anyhow!("cannot get random bytes from the system: {error}"))?;
    Ok(CreateCluster {
        cluster: ClusterId { id: config.cluster_id.clone(), genesis: Genesis(genesis) },
        founder: Super { node, name: config.name.clone(), address: address.to_owned() },
        settings: config.settings.clone(),
        now_ms: 0,
    })
}

/// Fails if a policy of the config was rejected and its slot has no active policy for the first round. Later, a
/// rejected policy changes nothing, because the active one stays.
fn check_founder_policies(group: &Group, reload: &ReloadResult) -> anyhow::Result<()> {
    for (slot, outcome) in &reload.slots {
        let has_no_policy = group.read(|state| state.meta.settled.0 == 0 && state.slot(*slot).row.active.is_none());
        if let ProposalResult::Refused { component, findings } = outcome
            && has_no_policy
        {
            bail!("the {slot} policy {component} was rejected:\n  {}", findings.join("\n  "));
        }
    }
    Ok(())
}

/// Logs what an operator needs to know about a super that has started.
fn log_start(config: &Config, part: &SuperPart, grpc: SocketAddr, rest: SocketAddr, created: bool) {
    for note in &config.warnings {
        tracing::warn!(note, "config warning");
    }
    let (cluster, settled, members) =
        part.group.read(|state| (state.meta.cluster.to_string(), state.meta.settled.0, state.queue.len()));
    let message = if created { "created a new cluster" } else { "opened the existing cluster" };
    let public_url = part.public_url.as_deref();
    tracing::info!(cluster, node = %part.node, %grpc, %rest, public_url, settled, members, "{message}");
    for slot in Slot::ALL {
        let active = part.group.read(|state| {
            state.active(slot).map(|(digest, row)| {
                (digest, format!("{} {}", row.description.name, row.description.version), row.config.clone())
            })
        });
        match active {
            Some((policy, name, config)) => tracing::info!(slot = slot.name(), %policy, name, config, "policy active"),
            None if slot == Slot::Check => {}
            None => tracing::warn!(slot = slot.name(), "no active policy; the slot is neutral"),
        }
    }
    if part.in_memory {
        tracing::warn!(
            "storage = \"memory\": acknowledged changes are lost at a restart, and every start creates a new cluster"
        );
    }
}
