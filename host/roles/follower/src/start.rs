//! Starts a follower: its records, its search for supers, and its connections to them.

mod storing;

use std::sync::Arc;

use anyhow::{bail, ensure};
use config::{Role, Storage};
use local::tasks::{infallible, run_until};
use net::cluster_time::system_time_ms;
use net::dial::Dialer;
use net::joining::applicant::token_file;
use net::known_peers::KnownPeers;
use net::platform;
use rest::bus::Events;
use server::{Base, Node, Starting};
use store::Disk;
use storing::start_records;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::health::{self, Health};
use crate::role::{FollowerError, FollowerFaults, FollowerView, PreparedFollower};
use crate::{FollowerPart, incident, notify};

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
    if config.supers.is_empty() && config.bootstrap.is_empty() {
        bail!("cluster.supers is empty: a follower needs the address of a super, such as [\"10.0.0.1:7001\"]");
    }

    let is_persistent = !base.options.has_own_disks && config.storage == Storage::Disk;
    let folder = (is_persistent && base.has_folder).then_some(config.data_dir.as_path());
    let known = if is_persistent {
        KnownPeers::open(&config.data_dir)?
    } else {
        KnownPeers::in_memory_with_token_supers(&config.data_dir)
    };
    let known = known.with_restart(base.options.restart.clone()).without_need_to_save();

    let node = base.key.id();
    let rest_address = base.rest_address;
    let rest = rest_address.to_string();
    let tasks = base.tasks.clone();
    let draining = tasks.draining();
    let dialer =
        Dialer { key: base.key.clone(), known: known.clone(), network_faults: base.options.network_faults.clone() };

    base.startup_router.set_waiting_for("no bootstrap node has answered yet; is one of cluster.bootstrap running?");
    let mut follower = PreparedFollower::open(config, folder, dialer.clone(), platform::system(), &draining).await?;

    let settings = &mut follower.settings;
    if settings.address.is_empty() {
        settings.address.clone_from(&rest);
    }
    settings.rest = Some(rest);
    settings.token_file = base.has_folder.then(|| token_file(&config.data_dir));
    settings.stop_at_first_failure = base.options.stop_at_first_failure;
    settings.faults = options.faults;

    let events = settings.events.clone();
    let metrics = settings.metrics.clone();
    let monitoring = config.health.command.clone().map(|command| {
        let (sender, receiver) = watch::channel(Health::Pending);
        settings.health = Some(receiver);
        health::monitor(command, config.health.clone(), sender, metrics.health_failures.clone())
    });

    // The first notification may come before the role has filled the view.
    let (view_tx, follower_view) =
        watch::channel(FollowerView { super_urls: known.super_urls(), ..FollowerView::default() });
    let incident_file = folder.map(|folder| folder.join(local::files::INCIDENT_FILE));
    let reading_incidents = incident::run(dialer.clone(), incident_file, view_tx.clone());

    let records =
        start_records(&base, options.records, dialer, &follower.directory_cache, folder, follower_view.clone());
    records.publish_events(events.clone(), &tasks);
    let context =
        base.context(events.clone(), Arc::new(FollowerPart { view: follower_view.clone(), records, metrics }));

    tracing::info!(%node, name = config.name, cluster = config.cluster_id, rest = %rest_address, "starting follower");
    let notifications = base.options.notifications.clone();
    let notified = folder.map(|folder| folder.join(local::files::NOTIFIED_FILE));
    let running = base.finish(&context, None)?;

    if let Some(sink) = notifications {
        let notifying = notify::run(node, context.name.clone(), notified, follower_view.clone(), sink);
        tasks.spawn("notifications", infallible(run_until(draining.clone(), notifying)));
    }
    tasks.spawn("the last incident", infallible(run_until(draining.clone(), reading_incidents)));
    if let Some(monitoring) = monitoring {
        tasks.spawn("the health command", infallible(run_until(draining.clone(), monitoring)));
    }
    tasks.spawn("events", infallible(publish_status_changes(follower_view, events, draining.clone())));

    let following = follower.run(view_tx, draining);
    let node_tasks = tasks.clone();
    tasks.spawn("the follower", async move {
        match following.await {
            Err(retired @ FollowerError::Retired) => {
                node_tasks.fail_permanently(retired.to_string());
                Ok(())
            }
            ended => ended,
        }
    });

    Ok(running)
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
            events.publish_status(system_time_ms(), &report);
        }
    }
}
