//! Runs a node as a process of its own: signals, reloads and restarts.

use std::time::Duration;

use anyhow::{Context as _, bail};
use config::{self, Config};
use sd_notify::NotifyState;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::config_watch::ConfigWatch;
use super::{Node, StartOptions, systemd};
use crate::group::GroupError;
use crate::policy_manager::{PolicyError, ProposalResult};

/// How long a node that restarts at once waits for work in progress.
const RESTART_DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs one node as its own process, until a signal or a failure stops it. `SIGTERM` and `SIGINT` drain, a second one
/// stops at once, `SIGHUP` reloads the config file.
///
/// # Errors
/// When the node cannot start, or stops without a signal. The message contains the reason.
pub async fn run(config: Config, options: StartOptions) -> anyhow::Result<()> {
    let initial_config = config.clone();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hang_up = signal(SignalKind::hangup())?;
    let (stop_at_first_failure, compiler) = (options.stop_at_first_failure, options.compiler.clone());
    let notifications = options.notifications.clone();
    let mut config_watch = options.watches_config.then(|| ConfigWatch::new(&config));
    let running = watch::Sender::new(None);
    let _watchdog = AbortOnDropHandle::new(tokio::spawn(systemd::feed_watchdog(running.subscribe())));
    let mut restart = CancellationToken::new();
    let options = StartOptions { restart: Some(restart.clone()), ..options };
    // In a separate task, so that a hanging disk does not block signals.
    let mut starting = tokio::spawn(Node::start(config, options));
    let mut node = tokio::select! {
        node = &mut starting => node.context("the start panicked")??,
        _ = terminate.recv() => return abort_start(&starting),
        _ = interrupt.recv() => return abort_start(&starting),
    };
    loop {
        running.send_replace(Some(node.context()));
        systemd::notify(&[NotifyState::Ready]);
        tokio::select! {
            () = restart.cancelled() => {
                // The cluster was restored from a backup. This node must start again to join the restored incarnation.
                running.send_replace(None);
                if let Err(error) = node.stop_within(RESTART_DRAIN_TIMEOUT).await {
                    tracing::debug!(%error, "not everything ended in time before the restart");
                }
                restart = CancellationToken::new();
                let options = StartOptions {
                    stop_at_first_failure,
                    compiler: compiler.clone(),
                    notifications: notifications.clone(),
                    restart: Some(restart.clone()),
                    ..StartOptions::default()
                };
                node = Node::start(initial_config.clone(), options).await?;
            }
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            why = node.wait_until_failed() => {
                node.kill().await;
                bail!("the node stopped: {why}");
            }
            // Compiling the policies of the file may take a minute; stopping a node must not wait for that.
            () = wait_for_reload(&mut hang_up, config_watch.as_mut()) => tokio::select! {
                () = reload_config(&node, &initial_config, config_watch.as_mut()) => {}
                _ = terminate.recv() => break,
                _ = interrupt.recv() => break,
            },
        }
    }
    running.send_replace(None);
    systemd::notify(&[NotifyState::Stopping]);
    tracing::info!("draining; a second signal stops the node at once");
    tokio::select! {
        ended = node.stop() => {
            ended?;
            tracing::info!("stopped");
            Ok(())
        }
        _ = terminate.recv() => bail!("stopped before everything was finished"),
        _ = interrupt.recv() => bail!("stopped before everything was finished"),
    }
}

/// Stops a start that has not finished. Everything that was acknowledged is on disk.
fn abort_start(starting: &JoinHandle<anyhow::Result<Node>>) -> anyhow::Result<()> {
    starting.abort();
    tracing::info!("stopped before the node had started");
    Ok(())
}

async fn wait_for_reload(hang_up: &mut Signal, config_watch: Option<&mut ConfigWatch>) {
    let changed = async {
        config_watch?.changed().await;
        Some(())
    };
    tokio::select! {
        _ = hang_up.recv() => {}
        Some(()) = changed => {}
    }
}

/// Reloads the config file. Logs which changes apply and which need a restart.
async fn reload_config(node: &Node, initial_config: &Config, mut config_watch: Option<&mut ConfigWatch>) {
    if let Ok(now) = NotifyState::monotonic_usec_now() {
        systemd::notify(&[NotifyState::Reloading, now]);
    }
    let file = &initial_config.file;
    if file.as_os_str().is_empty() {
        tracing::warn!("no config file to reload");
        return;
    }
    let config = match config::load(file, &config::environment()) {
        Ok(config) => config,
        Err(error) => {
            tracing::error!(%error, "invalid config file; nothing changes");
            return;
        }
    };
    let is_watched = config_watch.as_mut().map(|watch| watch.follow(&config)).is_some();
    let changed_keys = initial_config.changed_node_settings(&config);
    if !changed_keys.is_empty() {
        let keys = changed_keys.join(", ");
        tracing::warn!(keys, "config file changed; restart the node to apply these changes");
    }
    let Some(part) = node.context.as_super() else {
        let role = initial_config.role;
        tracing::info!("a {role} reads its config file only at the start; nothing to reload");
        return;
    };
    part.listed.set(&config);
    let is_in_group = part.group.members().is_ok_and(|members| members.len() > 1);
    let reloaded = if is_watched && is_in_group {
        part.policies.apply_file_edits(&config).await
    } else {
        node.reload(&config).await
    };
    if let (Err(PolicyError::Group(GroupError::NoLeader | GroupError::Unknown)), Some(watch)) =
        (&reloaded, config_watch)
    {
        watch.repeat();
    }
    match reloaded {
        Ok(reload) => {
            for change in &reload.settings {
                tracing::info!(change, "cluster setting changed; it applies from the round after the next one");
            }
            let slots_with = |matches: fn(&ProposalResult) -> bool| {
                let slots = reload.slots.iter().filter(|(_, outcome)| matches(outcome)).map(|(slot, _)| slot.name());
                slots.collect::<Vec<_>>().join(", ")
            };
            let scheduled = slots_with(|outcome| matches!(outcome, ProposalResult::Scheduled(_)));
            let refused = slots_with(|outcome| matches!(outcome, ProposalResult::Refused { .. }));
            let (settings, settings_refused) = (reload.settings.len(), reload.settings_refused.is_some());
            tracing::info!(scheduled, refused, settings, settings_refused, "config file reloaded");
        }
        Err(error) => tracing::error!(%error, "cannot apply the config file"),
    }
}
