//! Starts a follower: its records, its search for supers, and its connections to them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use api::directory::Directory;
use api::events::Events;
use config::{PeerAddress, Storage};
use kernel::base::id::{ClusterId, Genesis, LogIndex};
use kernel::records::certificate::Verdict;
use net::cluster_time::system_time_ms;
use net::dial::Dialer;
use net::directory_cache::{DirectoryCache, REFRESH_INTERVAL};
use net::known_peers::KnownPeers;
use net::tasks::Tasks;
use store::{Disk, Records, StoreError};
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::{Base, Node, StartOptions, infallible};
use crate::context::{Context, FollowerPart, Part, RecordsPart};
use crate::notify;
use crate::records::archive::{self, Archive};
use crate::records::recovery;
use crate::records::retention::RetentionLimits;
use crate::records::submit::Ingress;
use crate::records::sync::RecordSync;
use crate::roles::follower::{self, FollowerView};

/// Wait between two attempts to open the stored records.
const OPEN_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Maximum number of sealed batches that one update publishes as events.
const MAX_EVENTS: usize = 256;
/// Maximum size of these batches, bytes.
const MAX_EVENT_BYTES: usize = 4 << 20;

pub(super) async fn start(base: Base, options: StartOptions) -> anyhow::Result<Node> {
    let config = &base.config;
    for note in &config.warnings {
        tracing::warn!(note, "config warning");
    }
    if config.supers.is_empty() && config.bootstrap.is_empty() {
        bail!("cluster.supers is empty: a follower needs the address of a super, such as [\"10.0.0.1:7001\"]");
    }
    let is_persistent = options.disk.is_none() && config.storage == Storage::Disk;
    let folder = (is_persistent && base.has_folder).then_some(config.data_dir.as_path());
    let known = if is_persistent { KnownPeers::open(&config.data_dir)? } else { KnownPeers::in_memory() };
    let known = known.with_restart(options.restart);
    let (node, rest_address) = (base.key.id(), base.rest_address);
    let rest = rest_address.to_string();
    let events = Events::new(system_time_ms());
    let tasks = base.tasks.clone();
    let draining = tasks.draining();
    let dialer = Dialer { key: base.key.clone(), known: known.clone(), network_faults: options.network_faults.clone() };
    let directory_cache = DirectoryCache::open(dialer.clone(), &config.cluster_id, folder);
    base.startup_router.set_waiting_for("no bootstrap node has answered yet; is one of cluster.bootstrap running?");
    let supers = initial_supers(&config.supers, &config.bootstrap, &directory_cache, &draining).await?;
    let (directory_supers_tx, directory_supers) = watch::channel(Vec::new());
    let settings = follower::FollowerSettings {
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
        stop_at_first_failure: options.stop_at_first_failure,
        network_faults: options.network_faults,
        events: events.clone(),
        metrics: base.metrics.follower.clone(),
        faults: options.follower_faults,
    };
    let (view_tx, follower_view) = watch::channel(FollowerView::default());
    let records = start_records(&base, options.records, dialer, &directory_cache, folder, follower_view.clone());
    let context = base.context(events.clone(), Part::Follower(FollowerPart { view: follower_view.clone(), records }));
    tracing::info!(%node, name = config.name, cluster = config.cluster_id, rest = %rest_address, "starting follower");
    let sources = [&config.supers[..], &config.bootstrap].concat();
    base.open_rest_routes(&context)?;
    let sealed = context.records().map(|records| records.sealed_index.clone());
    if let Some(sealed) = sealed {
        tasks.spawn(
            "events of records",
            infallible(publish_sealed_batches(sealed, Arc::clone(&context), draining.clone())),
        );
    }
    let discovery = follower::discover_supers(follower_view.clone(), directory_cache, sources, directory_supers_tx);
    tasks.spawn("looking for supers", infallible(run_until(draining.clone(), discovery)));
    if let Some(sink) = options.notifications {
        let notifying = notify::follower::run(node, context.name.clone(), follower_view.clone(), sink);
        tasks.spawn("notifications", infallible(run_until(draining.clone(), notifying)));
    }
    tasks.spawn("events", infallible(publish_status_changes(follower_view, events, draining.clone())));
    tasks.spawn("the follower", Box::pin(follower::run(settings, view_tx, draining)));
    Ok(Node { tasks, context, grpc: None, rest: rest_address })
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

async fn run_until(stop: CancellationToken, work: impl Future<Output = ()>) {
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}

/// Maintains a list of the known supers, the leader first. They come from the directory, from the follower's
/// connections and from the config.
pub(super) fn watch_supers(
    config: &[PeerAddress],
    mut directory: watch::Receiver<Option<Arc<Directory>>>,
    view: Option<watch::Receiver<FollowerView>>,
    tasks: &Tasks,
) -> watch::Receiver<Vec<PeerAddress>> {
    let config = config.to_vec();
    let (supers_tx, supers) = watch::channel(config.clone());
    let draining = tasks.draining();
    tasks.spawn(
        "list of supers",
        infallible(async move {
            // Other roles have no follower's view, so they watch an empty one. Its sender must stay alive, because a
            // closed channel would end this task.
            let (_sender, empty_view) = watch::channel(FollowerView::default());
            let mut view = view.unwrap_or(empty_view);
            loop {
                let listed = directory.borrow_and_update().as_ref().map(|directory| directory.super_addresses());
                let current = view.borrow_and_update().clone();
                let links = current.supers.iter().filter_map(|link| {
                    let address = config::parse_address(&link.address).ok()?;
                    Some(PeerAddress { key: link.key, ..address })
                });
                let mut all: Vec<PeerAddress> = Vec::new();
                for address in listed.into_iter().flatten().chain(links).chain(config.iter().cloned()) {
                    if !all.iter().any(|known| (&known.host, known.port) == (&address.host, address.port)) {
                        all.push(address);
                    }
                }
                all.sort_by_key(|address| address.key.is_none() || address.key != current.leader);
                supers_tx.send_if_modified(|known| {
                    let has_changed = *known != all;
                    *known = all;
                    has_changed
                });
                tokio::select! {
                    () = draining.cancelled() => return,
                    changed = directory.changed() => if changed.is_err() {
                        return;
                    },
                    changed = view.changed() => if changed.is_err() {
                        return;
                    },
                }
            }
        }),
    );
    supers
}

/// Starts the tasks for records. The node stores records only after a super has reported that there are validators.
fn start_records(
    base: &Base,
    given_disk: Option<Disk>,
    dialer: Dialer,
    directory_cache: &DirectoryCache,
    folder: Option<&Path>,
    follower_view: watch::Receiver<FollowerView>,
) -> RecordsPart {
    let (config, tasks) = (&base.config, &base.tasks);
    let draining = tasks.draining();
    let supers = watch_supers(&config.supers, directory_cache.directory(), Some(follower_view.clone()), tasks);
    let (ingress, forwarding) = Ingress::new(dialer.clone(), supers.clone(), draining.clone());
    tasks.spawn("forwarding records", infallible(forwarding));
    // Without validators there are no records, and no directory is needed.
    let (is_needed_tx, is_needed) = watch::channel(false);
    let refreshing =
        directory_cache.clone().run(supers, config.bootstrap.clone(), REFRESH_INTERVAL, is_needed, draining.clone());
    tasks.spawn("the directory", infallible(refreshing));
    tasks.spawn(
        "the set of validators",
        infallible(refresh_directory(follower_view.clone(), directory_cache.clone(), draining.clone())),
    );
    let (cluster_tx, cluster) = watch::channel(None);
    let (sync_tx, sync) = watch::channel(None);
    let (store_tx, store) = watch::channel(None);
    let (sealed_tx, sealed) = watch::channel(LogIndex(0));
    let part = RecordsPart {
        cluster,
        ingress,
        sync,
        store,
        archive: Archive::new(folder),
        sealed_index: sealed.clone(),
        accepts_raw: config.records.raw_open,
        directory: directory_cache.directory(),
    };
    let folder = folder.map(Path::to_path_buf);
    let records_folder = folder.clone();
    let (stores_all, retention) = (config.records.keep, RetentionLimits::of(&config.records));
    let (directory, stale, spawner) = (directory_cache.directory(), directory_cache.stale(), tasks.clone());
    tasks.spawn("storing records", async move {
        let Some(cluster_id) = wait_for_validators(follower_view, &draining).await else { return anyhow::Ok(()) };
        is_needed_tx.send_replace(true);
        let given = if stores_all { given_disk } else { Some(Disk::memory()) };
        let opened = open_records(given, folder.as_deref(), cluster_id.genesis);
        let Some((store, complete_to)) = draining.run_until_cancelled(opened).await else { return Ok(()) };
        let store = Arc::new(store);
        sealed_tx.send_replace(complete_to);
        let record_sync = RecordSync {
            dialer,
            directory,
            stale,
            store: Arc::clone(&store),
            sealed: sealed_tx,
            cluster: cluster_id.to_string(),
            streams_all: stores_all,
            complete_until_ms: Arc::default(),
        };
        spawner.spawn(
            "the disk of records",
            infallible(recovery::keep_open(Arc::clone(&store), records_folder, draining.clone())),
        );
        let pruning = retention.run(Arc::clone(&store), sealed.clone(), draining.clone());
        spawner.spawn("limiting stored records", infallible(pruning));
        store_tx.send_replace(Some(store));
        sync_tx.send_replace(Some(record_sync.clone()));
        cluster_tx.send_replace(Some(cluster_id));
        if stores_all {
            spawner.spawn("following records", infallible(record_sync.run(None, draining.clone())));
        }
        // The channels must stay open as long as the node runs.
        draining.cancelled().await;
        Ok(())
    });
    part
}

/// Opens the stored records, and retries after an error. The node does not stop, because it can answer pings without
/// them.
async fn open_records(given_disk: Option<Disk>, folder: Option<&Path>, genesis: Genesis) -> (Records, LogIndex) {
    loop {
        let opened = match (&given_disk, folder) {
            (Some(disk), _) => recovery::open(disk, genesis, None).await,
            (None, Some(folder)) => match archive::open(folder, genesis).await {
                // The disk is probably full. `recovery::open` waits until it has free space.
                Err(StoreError::MustReopen { .. }) => {
                    recovery::open(&Disk::file(folder.join(net::files::RECORDS_FILE)), genesis, Some(folder)).await
                }
                opened => opened,
            },
            (None, None) => Records::open(&Disk::memory(), genesis),
        };
        match opened.and_then(|records| records.complete_to().map(|at| (records, at))) {
            Ok(opened) => return opened,
            Err(error) => {
                let retry_in_s = OPEN_RETRY_DELAY.as_secs();
                tracing::error!(
                    %error, retry_in_s,
                    "cannot open the records; this node answers pings, but stores no records"
                );
                sleep(OPEN_RETRY_DELAY).await;
            }
        }
    }
}

/// Requests a newer directory when a super announces a newer set of validators than the known one.
async fn refresh_directory(
    mut follower_view: watch::Receiver<FollowerView>,
    directory_cache: DirectoryCache,
    draining: CancellationToken,
) {
    loop {
        let announced = follower_view.borrow_and_update().set_version;
        let known = directory_cache.directory().borrow().as_ref().map_or(0, |directory| directory.validators.version);
        if announced > known {
            directory_cache.stale().notify_one();
        }
        tokio::select! {
            () = draining.cancelled() => return,
            changed = follower_view.changed() => if changed.is_err() {
                return;
            },
        }
    }
}

/// Waits until a super reports that there are validators. Returns the cluster's id, or `None` if the node drains first.
async fn wait_for_validators(
    mut follower_view: watch::Receiver<FollowerView>,
    draining: &CancellationToken,
) -> Option<ClusterId> {
    tokio::select! {
        () = draining.cancelled() => None,
        view = follower_view.wait_for(|view| view.set_version > 0 && view.cluster.is_some()) => {
            view.ok()?.cluster.clone()
        }
    }
}

/// Reports each sealed batch that is stored here as an event.
pub(super) async fn publish_sealed_batches(
    mut sealed: watch::Receiver<LogIndex>,
    context: Arc<Context>,
    draining: CancellationToken,
) {
    let mut published_to = *sealed.borrow_and_update();
    loop {
        tokio::select! {
            () = draining.cancelled() => return,
            changed = sealed.changed() => if changed.is_err() {
                return;
            },
        }
        let Some(store) = context.records().and_then(|part| part.store.borrow().clone()) else { continue };
        let (from, to) = (published_to, *sealed.borrow_and_update());
        let page = tokio::task::spawn_blocking(move || store.after(from, MAX_EVENT_BYTES, MAX_EVENTS)).await;
        let Ok(Ok(page)) = page else { continue };
        for batch in &page {
            let refused = batch.verdicts.iter().filter(|verdict| **verdict != Verdict::Signed).count();
            let count = batch.certificate.attestation.count;
            let position = (batch.number(), batch.first_sequence(), count);
            context.events.publish_sealed_batch(system_time_ms(), position, refused, batch.ordered_ms);
        }
        // If more batches were stored than one update may report, the rest is skipped.
        published_to = to;
    }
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
