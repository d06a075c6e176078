//! Starts a follower: its records, its search for supers, and its connections to them.

mod storing;

use std::sync::Arc;

use anyhow::{bail, ensure};
use api::events::Events;
use config::{PeerAddress, Role, Storage};
use net::cluster_time::system_time_ms;
use net::dial::Dialer;
use net::directory_cache::DirectoryCache;
use net::known_peers::KnownPeers;
use net::tasks::{infallible, run_until};
use server::{Base, Node, Starting};
use store::Disk;
use storing::start_records;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::metrics::FollowerMetrics;
use crate::role::{FollowerFaults, FollowerView};
use crate::{FollowerPart, notify, role};

/// What the demo and tests change on a follower.
#[derive(Clone, Default)]
pub struct FollowerOptions {
    /// Storage for sealed records, instead of the configured one.
    pub records: Option<Disk>,
    pub faults: Arc<FollowerFaults>,
}

/// Starts the role of a follower.
pub fn start(base: Base, options: FollowerOptions) -> Starting {
    Box::pin(start_follower(base, options))
}

async fn start_follower(base: Base, options: FollowerOptions) -> anyhow::Result<Node> {
    let config = &base.config;
    ensure!(
        config.role == Role::Follower,
        "this is the config of a {}; run it with the program `pingward`",
        config.role
    );
    for note in &config.warnings {
        tracing::warn!(note, "config warning");
    }
    if config.supers.is_empty() && config.bootstrap.is_empty() {
        bail!("cluster.supers is empty: a follower needs the address of a super, such as [\"10.0.0.1:7001\"]");
    }
    let is_persistent = !base.options.has_own_disks && config.storage == Storage::Disk;
    let folder = (is_persistent && base.has_folder).then_some(config.data_dir.as_path());
    let known = if is_persistent { KnownPeers::open(&config.data_dir)? } else { KnownPeers::in_memory() };
    let known = known.with_restart(base.options.restart.clone());
    let (node, rest_address) = (base.key.id(), base.rest_address);
    let rest = rest_address.to_string();
    let events = Events::new(system_time_ms());
    let tasks = base.tasks.clone();
    let draining = tasks.draining();
    let dialer =
        Dialer { key: base.key.clone(), known: known.clone(), network_faults: base.options.network_faults.clone() };
    let directory_cache = DirectoryCache::open(dialer.clone(), &config.cluster_id, folder);
    base.startup_router.set_waiting_for("no bootstrap node has answered yet; is one of cluster.bootstrap running?");
    let supers = initial_supers(&config.supers, &config.bootstrap, &directory_cache, &draining).await?;
    let (directory_supers_tx, directory_supers) = watch::channel(Vec::new());
    let metrics = FollowerMetrics::default();
    let settings = role::FollowerSettings {
        key: base.key.clone(),
        known,
        cluster: config.cluster_id.clone(),
        name: config.name.clone(),
        supers,
        directory_supers,
        connect_port: config.connect_port,
        connect_from: None,
        address: if config.address.is_empty() { rest.clone() } else { config.address.clone() },
        rest: Some(rest),
        stop_at_first_failure: base.options.stop_at_first_failure,
        network_faults: base.options.network_faults.clone(),
        events: events.clone(),
        metrics: metrics.clone(),
        faults: options.faults,
    };
    let (view_tx, follower_view) = watch::channel(FollowerView::default());
    let records = start_records(&base, options.records, dialer, &directory_cache, folder, follower_view.clone());
    records.publish_events(events.clone(), &tasks);
    let context =
        base.context(events.clone(), Arc::new(FollowerPart { view: follower_view.clone(), records, metrics }));
    tracing::info!(%node, name = config.name, cluster = config.cluster_id, rest = %rest_address, "starting follower");
    let sources = [&config.supers[..], &config.bootstrap].concat();
    let notifications = base.options.notifications.clone();
    let running = base.finish(&context, None)?;
    let discovery = role::discover_supers(follower_view.clone(), directory_cache, sources, directory_supers_tx);
    tasks.spawn("looking for supers", infallible(run_until(draining.clone(), discovery)));
    if let Some(sink) = notifications {
        let notifying = notify::run(node, context.name.clone(), follower_view.clone(), sink);
        tasks.spawn("notifications", infallible(run_until(draining.clone(), notifying)));
    }
    tasks.spawn("events", infallible(publish_status_changes(follower_view, events, draining.clone())));
    tasks.spawn("the follower", Box::pin(role::run(settings, view_tx, draining)));
    Ok(running)
}

/// The first supers to dial: those of the config, or of a stored directory. A new node without either gets a directory
/// from a bootstrap node.
async fn initial_supers(
    supers: &[PeerAddress],
    bootstrap: &[PeerAddress],
    directory_cache: &DirectoryCache,
    draining: &CancellationToken,
) -> anyhow::Result<Vec<PeerAddress>> {
    if !supers.is_empty() {
        return Ok(supers.to_vec());
    }
    if !directory_cache.hints().is_empty() {
        return Ok(directory_cache.hints().to_vec());
    }
    let directory = tokio::select! {
        directory = directory_cache.fetch_first(bootstrap) => directory,
        () = draining.cancelled() => bail!("stopped before a bootstrap node answered"),
    };
    tracing::info!(
        supers = directory.supers.len(),
        cluster = directory.cluster,
        "received the addresses of the supers"
    );
    Ok(directory.super_addresses())
}

/// Publishes this node's own status as an event, once for each settled round.
async fn publish_status_changes(
    mut follower_view: watch::Receiver<FollowerView>,
    events: Events,
    draining: CancellationToken,
) {
    let mut last_round = None;
    loop {
        tokio::select! {
            () = draining.cancelled() => return,
            changed = follower_view.changed() => if changed.is_err() {
                return;
            },
        }
        let status = follower_view.borrow_and_update().status.clone();
        if let Some(report) = status.filter(|report| last_round != Some(report.status.round)) {
            last_round = Some(report.status.round);
            events.publish_status(system_time_ms(), &report.status, report.until_ms, report.warning.as_deref());
        }
    }
}
