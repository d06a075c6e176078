//! Runs a node as a process of its own: signals, reloads and restarts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use config::{self, Config};
use futures_util::future::BoxFuture;
use local::separate_runtime::SeparateRuntime;
use sd_notify::NotifyState;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::config_watch::ConfigWatch;
use super::{Node, systemd};
use crate::{NotLoaded, Options, PermanentFailure, StartRole, check_start};

/// How long a node that restarts at once waits for work in progress.
const RESTART_DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// A signal so soon after the first one is a copy of it: `timeout` signals its child, and then its process group.
const SAME_SIGNAL_WITHIN: Duration = Duration::from_millis(250);

/// Runs one node as its own process, until a signal or a failure stops it. `SIGTERM` and `SIGINT` drain, a second one
/// stops at once, `SIGHUP` reloads the config file.
///
/// # Errors
/// When the node cannot start, or stops without a signal. The message contains the reason.
pub fn run(config: Config, options: Options, start_role: StartRole) -> BoxFuture<'static, anyhow::Result<()>> {
    Box::pin(run_until_signal(config, options, start_role))
}

async fn run_until_signal(mut config: Config, options: Options, start_role: StartRole) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hang_up = signal(SignalKind::hangup())?;
    let mut config_watch = options.watches_config.then(|| ConfigWatch::new(&config));
    crate::gitignore::follow_config(&config);

    // Commands need every core. Slow reads have limits of their own, which leave time for the pings.
    let requests = SeparateRuntime::start("requests", 1, None).context("cannot start the threads of the REST API")?;
    let options = Options { request_runtime: Some(requests.handle().clone()), ..options };

    let running = watch::Sender::new(None);
    let _watchdog = AbortOnDropHandle::new(tokio::spawn(systemd::feed_watchdog(running.subscribe())));
    let mut restart = CancellationToken::new();
    let start = |config: &Config, restart: &CancellationToken| {
        let options = Options { restart: Some(restart.clone()), ..options.clone() };
        Node::start(config.clone(), options, Arc::clone(&start_role))
    };

    // An earlier run may be about to end, so the start is still tried. If it fails, that run is the cause to report.
    let earlier_run = rest::admin_socket::check_unused(&config.data_dir).err();
    // In a separate task, so that a hanging disk does not block signals.
    let mut starting = tokio::spawn(start(&config, &restart));
    let mut node = tokio::select! {
        node = &mut starting => match (node.context("the start panicked")?, earlier_run) {
            (Err(_), Some(in_use)) => return Err(in_use.into()),
            (node, _) => node?,
        },
        _ = terminate.recv() => return abort_start(&starting),
        _ = interrupt.recv() => return abort_start(&starting),
    };

    loop {
        running.send_replace(node.replica.clone());
        systemd::notify(&[NotifyState::Ready]);
        tokio::select! {
            () = restart.cancelled() => {
                // The node must start again to join a restored cluster, or to replace a damaged file of records.
                running.send_replace(None);
                if let Err(error) = node.stop_within(RESTART_DRAIN_TIMEOUT).await {
                    tracing::debug!(%error, "not everything ended in time before the restart");
                }
                restart = CancellationToken::new();
                node = start(&config, &restart).await?;
            }
            _ = terminate.recv() => break,
            _ = interrupt.recv() => break,
            why = node.wait_until_failed() => {
                let is_permanent = node.tasks().has_failed_permanently();
                node.kill().await;
                if is_permanent {
                    bail!(PermanentFailure(why));
                }
                bail!("the node stopped: {why}");
            }
            // Compiling the policies of the file may take a minute; stopping a node must not wait for that.
            () = wait_for_reload(&mut hang_up, config_watch.as_mut()) => tokio::select! {
                () = reload_config(&node, &mut config, config_watch.as_mut()) => {}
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
        () = wait_for_second_signal(&mut terminate, &mut interrupt) => bail!("stopped before everything was finished"),
    }
}

async fn wait_for_second_signal(terminate: &mut Signal, interrupt: &mut Signal) {
    let first = Instant::now();
    loop {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        if first.elapsed() >= SAME_SIGNAL_WITHIN {
            return;
        }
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
async fn reload_config(node: &Node, running: &mut Config, config_watch: Option<&mut ConfigWatch>) {
    if let Ok(now) = NotifyState::monotonic_usec_now() {
        systemd::notify(&[NotifyState::Reloading, now]);
    }
    if running.file.as_os_str().is_empty() {
        tracing::warn!("no config file to reload");
        return node.reload_access(running).await;
    }

    let loaded = config::load(&running.file, &config::environment());
    let mut keys = Vec::new();
    if let Ok(config) = &loaded {
        crate::gitignore::follow_config(config);
        // A restart within this process must not switch the admin token on again.
        running.adopt_access(config);
        keys = running.keys_needing_restart(config);
        if let Some(watch) = config_watch {
            watch.follow(config);
        }
    }

    // A mistake in the config file must not hold back a renewed certificate or keep a replaced token valid.
    node.reload_access(running).await;

    // Nobody must be advised to restart with a file that the start refuses.
    let checked = match loaded {
        Ok(config) if !keys.is_empty() => check_start(&config).await.map(|()| config),
        loaded => loaded.map_err(anyhow::Error::new),
    };

    let not_loaded = match &checked {
        Ok(_) if keys.is_empty() => None,
        Ok(_) => {
            tracing::warn!(keys = keys.join(", "), "config file changed; restart the node to apply these changes");
            Some(NotLoaded::NeedsRestart(keys))
        }
        Err(error) => {
            tracing::error!(%error, "invalid config file; nothing changes");
            Some(NotLoaded::Invalid(keys))
        }
    };

    let Some(replica) = &node.replica else {
        let role = running.role;
        tracing::info!("besides its admin token and its TLS certificate, a {role} has nothing to reload");
        return;
    };
    replica.set_not_loaded(not_loaded);

    // The file of another role or cluster must not change this cluster.
    if let Ok(config) = checked
        && (config.role, &config.cluster_id) == (running.role, &running.cluster_id)
    {
        replica.reload(&config).await;
    }
}
