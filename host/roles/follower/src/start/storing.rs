//! A follower's records: it forwards new ones, and stores the sealed ones once the cluster has validators.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::members::NodeState;
use api::problem::Problem;
use kernel::model::members::HelloRejection;
use kernel::model::policies::Slot;
use kernel::{ClusterId, Genesis, LogIndex, NodeId};
use local::tasks::{infallible, run_until};
use net::dial::Dialer;
use net::directory_cache::{DirectoryCache, REFRESH_INTERVAL};
use records::budget::{BudgetSource, disk_use};
use records::feed::SealedFeed;
use records::record_keys::RecordKeys;
use records::retention::{self, Retention};
use records::stores::{self, RecordStores};
use records::submit::Ingress;
use records::sync::{RecordSync, SyncMode};
use records::{RecordsPart, recovery};
use server::{Base, watch_supers};
use store::{Disk, StoreError};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::role::FollowerView;
use crate::role::messages::explain_rejection;

/// Wait between two attempts to open the stored records.
const OPEN_RETRY_DELAY: Duration = Duration::from_secs(60);
/// If opening the stored records takes longer, the node reports that it cannot serve them yet.
const SLOW_OPEN: Duration = Duration::from_secs(2);
/// Time between two checks whether a full disk has stopped the stores.
const FULL_DISK_INTERVAL: Duration = Duration::from_secs(1);
const DISK_IS_FULL: &str = "the disk is full";

/// Starts the tasks for records. The node opens its stores once a super has reported that there are or were validators, or at
/// once if it has stored records before.
pub(super) fn start_records(
    base: &Base,
    given_disk: Option<Disk>,
    dialer: Dialer,
    directory_cache: &DirectoryCache,
    folder: Option<&Path>,
    follower_view: watch::Receiver<FollowerView>,
) -> RecordsPart {
    let config = &base.config;
    let tasks = &base.tasks;
    let draining = tasks.draining();
    let supers = watch_supers(directory_cache.known(), Some(follower_view.clone()), tasks);

    let (ingress, forwarding) = Ingress::paced(dialer.clone(), supers.clone(), draining.clone());
    tasks.spawn("forwarding records", infallible(forwarding));
    let following = follow_fee(follower_view.clone(), directory_cache.clone(), dialer.key.id(), draining.clone());
    tasks.spawn("following the fee", infallible(following));

    // Without validators there are no records. Only a banned node then needs the directory, to learn of new supers.
    let (is_needed_tx, is_needed) = watch::channel(false);
    let refreshing =
        directory_cache.clone().run(supers, config.bootstrap.clone(), REFRESH_INTERVAL, is_needed, draining.clone());
    tasks.spawn("the directory", infallible(refreshing));

    let (exclusion_tx, exclusion) = watch::channel(None);
    let following = follow_exclusion(follower_view.clone(), exclusion_tx, is_needed_tx.clone());
    tasks.spawn_connection("following a ban", run_until(draining.clone(), following));

    let (no_validators_tx, has_no_validators) = watch::channel(false);
    let following =
        follow_validators(follower_view.clone(), directory_cache.clone(), no_validators_tx, draining.clone());
    tasks.spawn("the set of validators", infallible(following));

    let (cluster_tx, cluster) = watch::channel(None);
    let (sync_tx, sync) = watch::channel(None);
    let (open_failure_tx, open_failure) = watch::channel(None);
    let feed = SealedFeed::default();
    let budget = BudgetSource::of_follower(&config.records, folder);
    let part = RecordsPart {
        cluster,
        ingress,
        sync,
        open_failure,
        budget: budget.clone(),
        feed: feed.clone(),
        accepts_raw: config.records.raw_open,
        directory: directory_cache.directory(),
        has_no_validators,
        exclusion,
        keys: Arc::new(RecordKeys::in_folder(folder.map(Path::to_path_buf))),
        accepted: Arc::default(),
    };

    // Its records may be the last copy, so they must be readable without a super, and after a restore.
    let stored_for = dialer.known.cluster().filter(|_| folder.is_some_and(stores::has_files));
    let folder = folder.map(Path::to_path_buf);
    let restart = base.options.restart.clone();
    let stores_all = config.records.keep;
    let retention = Retention::new(budget, config.records.keep_days, directory_cache.directory());
    let directory = (directory_cache.directory(), directory_cache.stale());
    let stop = draining.clone();

    let storing = async move {
        if !stores_all && let Some(folder) = &folder {
            delete_records(folder, "records.keep is none").await;
        }

        let cluster_id = match stored_for {
            Some(cluster_id) => Some(cluster_id),
            None => wait_for_validators(follower_view, &draining).await,
        };
        let Some(cluster_id) = cluster_id else { return };
        is_needed_tx.send_replace(true);
        let (mode, given) =
            if stores_all { (SyncMode::Follower, given_disk) } else { (SyncMode::OnRequest, Some(Disk::memory())) };
        let folder = folder.as_deref();

        loop {
            let (stores, complete_to) =
                open_records(given.clone(), folder, cluster_id.genesis, retention.clone(), &open_failure_tx).await;
            feed.start_at(complete_to);
            let sync =
                RecordSync::new(mode, dialer.clone(), cluster_id.clone(), directory.clone(), stores, feed.clone());
            sync_tx.send_replace(Some(sync.clone()));
            cluster_tx.send_replace(Some(cluster_id.clone()));
            open_failure_tx.send_replace(None);

            if !stores_all {
                // The channels must stay open as long as the node runs.
                return draining.cancelled().await;
            }
            let Some(full) = store_until_full(sync, folder, restart.clone(), &draining).await else { return };

            // Deleting single records needs a write, so only deleting the files gives the owner space again.
            open_failure_tx.send_replace(Some(DISK_IS_FULL.into()));
            sync_tx.send_replace(None);
            delete_records(full, DISK_IS_FULL).await;
        }
    };

    tasks.spawn("storing records", infallible(run_until(stop, Box::pin(storing))));
    part
}

/// Publishes why the supers refuse this node, if a decision about it is the reason. Ends with the view.
async fn follow_exclusion(
    mut view: watch::Receiver<FollowerView>,
    exclusion: watch::Sender<Option<Problem>>,
    needs_directory: watch::Sender<bool>,
) {
    loop {
        let refusal = view.borrow_and_update().refused.as_ref().map(|refused| refused.refusal.clone());
        if matches!(refusal, Some(HelloRejection::Banned { .. })) {
            needs_directory.send_replace(true);
        }
        exclusion.send_replace(refusal.as_ref().and_then(exclusion_problem));

        if view.changed().await.is_err() {
            return;
        }
    }
}

fn exclusion_problem(refusal: &HelloRejection) -> Option<Problem> {
    let state = NodeState::of_refusal(refusal)?;
    let problem = Problem::from(refusal);
    let detail = format!(
        "this follower is {state}, so the supers accept no records from it ({})",
        explain_rejection(refusal).what
    );
    Some(Problem { detail, ..problem }.hint("submit the record at another follower, or at a validator. If this request repeats an earlier one, first look there \
         whether that record is sealed"))
}

/// Copies and prunes records. Returns the folder once a write has failed on its full disk, or `None` if the node drains.
async fn store_until_full<'a>(
    sync: RecordSync,
    folder: Option<&'a Path>,
    restart: Option<CancellationToken>,
    draining: &CancellationToken,
) -> Option<&'a Path> {
    let stores = sync.stores().clone();
    let filling = async {
        loop {
            sleep(FULL_DISK_INTERVAL).await;
            if stores.failure().is_some() && folder.is_some_and(is_full) {
                return folder;
            }
        }
    };

    tokio::select! {
        full = filling => full,
        () = recovery::keep_open(stores.clone(), folder.map(Path::to_path_buf), restart, draining.clone()) => None,
        () = retention::run(stores.clone(), draining.clone()) => None,
        () = sync.run(draining.clone()) => None,
    }
}

fn is_full(folder: &Path) -> bool {
    matches!(disk_use(folder, None), Ok(Some(disk)) if disk.is_full())
}

async fn delete_records(folder: &Path, why: &'static str) {
    let path = folder.to_owned();
    match tokio::task::spawn_blocking(move || stores::files::delete_all(&path)).await {
        Ok(Ok(0)) => {}
        Ok(Ok(freed_bytes)) => tracing::warn!(freed_bytes, why, "deleted all stored records"),
        Ok(Err(error)) => tracing::warn!(folder = %folder.display(), %error, "cannot delete the stored records"),
        Err(error) => tracing::error!(%error, "deleting the stored records panicked"),
    }
}

/// Opens the stored records, and retries after an error. The node does not stop, because it can answer pings without
/// them.
async fn open_records(
    given_disk: Option<Disk>,
    folder: Option<&Path>,
    genesis: Genesis,
    retention: Retention,
    failure: &watch::Sender<Option<String>>,
) -> (RecordStores, LogIndex) {
    loop {
        let opened = match (&given_disk, folder) {
            (Some(disk), _) => RecordStores::on_disk(disk, genesis),
            (None, Some(folder)) => {
                let mut opening = std::pin::pin!(RecordStores::open(folder, genesis, retention.clone()));
                match timeout(SLOW_OPEN, &mut opening).await {
                    Ok(opened) => opened,
                    Err(_) => {
                        failure.send_replace(Some("their file is being verified".into()));
                        opening.await
                    }
                }
            }
            (None, None) => RecordStores::on_disk(&Disk::memory(), genesis),
        };

        let error = match opened.and_then(|stores| stores.current().complete_to().map(|at| (stores, at))) {
            Ok((stores, complete_to)) => return (stores.with_retention(retention), complete_to),
            Err(error) => error,
        };

        // A full disk can have free space again soon.
        let is_disk_error = matches!(error, StoreError::MustReopen { .. });
        let delay = if is_disk_error { recovery::MAX_RETRY_DELAY } else { OPEN_RETRY_DELAY };
        if failure.send_replace(Some(error.to_string())) != Some(error.to_string()) {
            tracing::error!(
                %error, disk = folder.map(local::disk_space::describe), retry_in_s = delay.as_secs(),
                "cannot open the records; this node answers pings, but stores no records"
            );
        }

        if is_disk_error
            && let Some(folder) = folder
            && is_full(folder)
        {
            delete_records(folder, DISK_IS_FULL).await;
        }
        sleep(delay).await;
    }
}

/// Requests a newer directory when another reward policy has decided a round, because the directory has the fee.
async fn follow_fee(
    mut view: watch::Receiver<FollowerView>,
    directory_cache: DirectoryCache,
    node: NodeId,
    draining: CancellationToken,
) {
    let policy = |view: &FollowerView| view.policies.as_ref()?.active_digest(Slot::Reward);
    let round = |view: &FollowerView| view.status.as_ref().map(|last| last.status.round);

    let following = async {
        let mut known = None;
        while view.wait_for(|view| policy(view) != known).await.is_ok() {
            known = policy(&view.borrow());

            // The next status can still be that of the previous policy's last round.
            for _ in 0..2 {
                let last = round(&view.borrow());
                if view.wait_for(|view| round(view) != last).await.is_err() {
                    return;
                }
            }

            // All followers learn of the change at once, so their keys spread the requests.
            let spread = Duration::from_millis(view.borrow().reconnect_spread_ms);
            sleep(spread / 256 * u32::from(node.0[0])).await;
            directory_cache.stale().notify_one();
        }
    };
    draining.run_until_cancelled(following).await;
}

/// Requests a newer directory when a super announces a newer set, tenure or withdrawal of validators, and reports
/// whether the cluster has never had any.
async fn follow_validators(
    mut follower_view: watch::Receiver<FollowerView>,
    directory_cache: DirectoryCache,
    has_no_validators: watch::Sender<bool>,
    draining: CancellationToken,
) {
    loop {
        let known = directory_cache.directory().borrow().as_ref().map_or(0, |directory| directory.validators.version);
        let is_outdated = {
            let view = follower_view.borrow_and_update();
            has_no_validators.send_replace(view.leader.is_some() && !view.may_have_records);
            directory_cache.require(view.keys_changed_at);
            view.set_version > known
        };

        if is_outdated {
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

/// Waits until a super reports that there are or were validators. Returns the cluster's id, or `None` if the node drains first.
async fn wait_for_validators(
    mut follower_view: watch::Receiver<FollowerView>,
    draining: &CancellationToken,
) -> Option<ClusterId> {
    tokio::select! {
        () = draining.cancelled() => None,
        view = follower_view.wait_for(|view| view.may_have_records && view.cluster.is_some()) => {
            view.ok()?.cluster.clone()
        }
    }
}
