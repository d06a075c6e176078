//! Starts a super: first its group, then the gRPC server, then its policies, and last its rounds.

mod capacity;
mod cluster_events;
mod finish;
mod network;
mod replica;
mod reserve;

use std::sync::Arc;

use cluster_events::publish_cluster_events;
use finish::Startup;
use local::tasks::{infallible, run_until};
use net::announce::{self, AnnouncedNodes};
use net::listen::Gate;
use policy::Compiler;
use replica::Replica;
use rest::Context;
use rest::bus::Events;
use server::{Base, Node, Starting, bind};
use tokio::sync::watch;
use wire::records::NodeInfo;

use crate::alerts::{AlertSources, Alerts};
use crate::checks::{self, Checker, CheckerContext};
use crate::connected_followers::ConnectedFollowers;
use crate::early_warnings::{self, EarlyWarnings};
use crate::group::Disks;
use crate::joining::ListedNodes;
use crate::policy_manager::PolicyManager;
use crate::records::hub::Hub;
use crate::records::relay::Relay;
use crate::rounds::main_loop::{PingOrder, Supernode, SupernodeContext};
use crate::rounds::peers::Peers;
use crate::shadow::Shadows;
use crate::{SuperPart, handover, notify};

/// Options of a super, besides its config.
#[derive(Clone, Default)]
pub struct SuperOptions {
    /// Storage, instead of the configured one. The demo's disks outlive their nodes.
    pub disk: Option<Disks>,
    pub compiler: Compiler,
}

/// Creates the REST API of a super. The crate `routes` has it, and depends on this one.
pub type CreateApi = Box<dyn FnOnce(Arc<SuperPart>) -> Arc<dyn rest::RoleApi> + Send>;

/// Starts the role of a super.
pub fn start(base: Base, options: SuperOptions, create_api: CreateApi) -> Starting {
    Box::pin(start_super(base, options, create_api))
}

async fn start_super(base: Base, options: SuperOptions, create_api: CreateApi) -> anyhow::Result<Node> {
    let listener = bind(base.config.grpc, "listen.grpc").await?;
    let grpc = listener.local_addr()?;
    let replica = Replica::open(&base, options.disk, grpc).await?;

    let info = announce::own_info(base.config.role, &base.config.name, base.rest_address);
    let (part, Senders { order, warnings }) = create_part(&base, &replica, options.compiler, info.clone())?;
    let events = Events::starting_at(net::cluster_time::system_time_ms());
    let context = base.context(events.clone(), create_api(Arc::clone(&part)));
    watch_cluster(&base, &context, &part, warnings);

    let capacity = capacity::determine(base.config.max_followers, base.descriptors);
    let gate = Gate::new(capacity.limits, base.metrics.connections_refused.clone());
    // The gRPC server starts before anything waits for the group: the group makes no progress until the other supers
    // can reach this one.
    let inbox = network::serve(&base, &part, &replica.connector, listener, Arc::clone(&gate))?;
    network::learn_keys(&base, &replica)?;
    let waits_for_operator = !network::ask_to_join(&base, &replica);
    network::announce_to_supers(&base, part.group.clone(), info);

    let peers = Peers::new(part.group.clone(), Arc::new(replica.connector.clone()));
    let sharing = peers.clone().share_bulletins(part.node, part.hub.bulletins().clone());
    base.tasks.spawn_connection("sharing bulletins", run_until(base.tasks.draining(), sharing));

    let rounds = Box::new(Supernode::new(SupernodeContext {
        key: Arc::clone(&part.key),
        group: part.group.clone(),
        peers,
        policies: part.policies.clone(),
        checker: part.checks.clone(),
        streams: part.streams.clone(),
        refused_members: part.alerts.refused_members().clone(),
        hub: part.hub.clone(),
        link_watch: part.alerts.link_watch().clone(),
        load_watch: part.alerts.load_watch().clone(),
        order,
        warnings: part.warnings.clone(),
        metrics: Arc::clone(&part.metrics),
        events,
        gate,
        max_followers: capacity.followers,
        mailbox: inbox.followers,
        super_messages: inbox.supers,
        public_url: part.public_url.clone(),
        advertises_loopback: part.advertises_loopback,
        tasks: base.tasks.clone(),
    }));
    let startup = Startup { part, replica, grpc, rest: base.rest_address, waits_for_operator };
    startup.finish(base, &context, rounds).await
}

/// Through these, tasks publish values that the [`SuperPart`] shows.
struct Senders {
    order: watch::Sender<PingOrder>,
    warnings: watch::Sender<Arc<EarlyWarnings>>,
}

fn create_part(
    base: &Base,
    replica: &Replica,
    compiler: Compiler,
    info: NodeInfo,
) -> anyhow::Result<(Arc<SuperPart>, Senders)> {
    let config = &base.config;
    let node = base.key.id();
    let Replica { group, store, metrics, .. } = replica;
    let cache = base.cache_folder().map(|folder| compiler::cache(folder, &base.key));
    let policies = PolicyManager::new(group.clone(), Arc::clone(store), node, compiler::engine(compiler, cache)?);

    let streams = ConnectedFollowers::default();
    let checker = Checker::new(CheckerContext {
        node,
        group: group.clone(),
        policies: policies.clone(),
        streams: streams.clone(),
        engine: checks::Engine::new(metrics.checks.in_flight.clone()),
        descriptors: base.peer_descriptors(),
    });
    checker.configure(config);

    let hub = Hub::new(group.clone(), node);
    let audit_reports = crate::audit_reports::AuditReports::default();
    let alerts = Alerts::new(AlertSources {
        node,
        group: group.clone(),
        store: Arc::clone(store),
        hub: hub.clone(),
        followers: streams.clone(),
        audit_reports: audit_reports.clone(),
        checker: checker.clone(),
        policies: policies.clone(),
        diverged: metrics.diverged.clone(),
        certificate: base.certificate(),
        hooks: base.options.notifications.clone(),
        backup_max_age_hours: base.config.backup_max_age_hours,
    });

    let senders = Senders { order: watch::Sender::default(), warnings: watch::Sender::default() };
    let part = SuperPart {
        group: group.clone(),
        store: Arc::clone(store),
        streams,
        announced: AnnouncedNodes::of_super(node, info),
        order: senders.order.subscribe(),
        policies,
        checks: checker,
        shadows: Shadows::default(),
        warnings: senders.warnings.subscribe(),
        public_inputs: config.public_inputs,
        public_url: config.announced_url(base.rest_address, &replica.addresses.address),
        advertises_loopback: replica.addresses.is_loopback(),
        hub,
        relay: Relay::new(base.key.clone(), base.options.network_faults.clone()),
        audit_reports,
        alerts,
        key: Arc::new(base.key.clone()),
        listed: ListedNodes::default(),
        in_memory: replica.in_memory,
        node,
        metrics: Arc::clone(metrics),
    };
    Ok((Arc::new(part), senders))
}

/// Starts the tasks that react to changes of the cluster.
fn watch_cluster(base: &Base, context: &Context, part: &SuperPart, warnings: watch::Sender<Arc<EarlyWarnings>>) {
    let tasks = &base.tasks;
    let events = &context.events;
    let folder = (base.has_folder && !part.in_memory).then_some(base.config.data_dir.as_path());
    if let Some(sink) = base.options.notifications.clone() {
        let file = folder.map(|folder| folder.join(local::files::NOTIFIED_FILE));
        notify::start(context, part, file, sink, tasks);
    }

    let link_watch = part.alerts.link_watch().clone();
    let publishing = publish_cluster_events(
        part.group.clone(),
        events.clone(),
        Arc::clone(&part.metrics),
        link_watch,
        tasks.draining(),
    );
    tasks.spawn("events", infallible(publishing));

    let group = part.group.clone();
    let store = Arc::clone(&part.store);
    let warning = early_warnings::run(group, store, part.policies.clone(), events.clone(), warnings, tasks.draining());
    tasks.spawn("early warnings", warning);

    let (reports, group, hub) = (part.audit_reports.clone(), part.group.clone(), part.hub.clone());
    let watching = async move {
        reports.watch_start(&group).await;
        hub.note_working_group();
    };
    tasks.spawn_connection("the start of the group", run_until(tasks.draining(), watching));

    let files = part.alerts.resume(folder);
    tasks.spawn("alerts", infallible(part.alerts.clone().run(files, tasks.draining())));
    let handing_over = handover::run(part.group.clone(), part.node, part.hub.clone());
    tasks.spawn_connection("handing over", run_until(tasks.draining(), handing_over));
    tasks.spawn("validators", part.hub.clone().run(events.clone(), Arc::clone(&part.metrics), tasks.draining()));
}
