//! Starts the role from a config and a data folder. The program and the simulation both start it here.

use std::path::Path;
use std::sync::Arc;

use anyhow::bail;
use api::events::Events;
use config::{Config, PeerAddress};
use futures_util::future::BoxFuture;
use net::dial::Dialer;
use net::directory_cache::DirectoryCache;
use net::platform::Platform;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{FollowerError, FollowerSettings, FollowerView, discover_supers};
use crate::metrics::FollowerMetrics;

/// A follower that has read its files and knows which supers to dial first.
pub struct PreparedFollower {
    /// The caller may still change them.
    pub settings: FollowerSettings,
    pub directory_cache: DirectoryCache,
    /// The nodes to ask for a newer directory.
    sources: Vec<PeerAddress>,
    directory_supers: watch::Sender<Vec<PeerAddress>>,
}

impl PreparedFollower {
    /// Reads the files in `folder`. A follower that knows no super waits for a bootstrap node.
    ///
    /// # Errors
    /// When `stop` is cancelled before a bootstrap node has answered.
    pub fn open<'a>(
        config: &'a Config,
        folder: Option<&'a Path>,
        dialer: Dialer,
        platform: Arc<dyn Platform>,
        stop: &'a CancellationToken,
    ) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(async move {
            let directory_cache =
                DirectoryCache::open_on(Arc::clone(&platform), dialer.clone(), &config.cluster_id, folder);
            let supers = initial_supers(&config.supers, &config.bootstrap, &directory_cache, stop).await?;
            let (directory_supers_tx, directory_supers) = watch::channel(Vec::new());
            let settings = FollowerSettings {
                key: dialer.key,
                known: dialer.known,
                cluster: config.cluster_id.clone(),
                name: config.name.clone(),
                supers,
                directory_supers,
                connect_port: config.connect_port,
                connect_from: None,
                address: config.address.clone(),
                rest: None,
                stop_at_first_failure: false,
                network_faults: dialer.network_faults,
                events: Events::new(platform.time_ms()),
                platform,
                metrics: FollowerMetrics::default(),
                faults: Arc::default(),
            };
            let sources = [&config.supers[..], &config.bootstrap].concat();
            Ok(Self { settings, directory_cache, sources, directory_supers: directory_supers_tx })
        })
    }

    /// Runs the follower and its search for supers until `stop` is cancelled: see [`super::run`].
    pub fn run(
        self,
        view: watch::Sender<FollowerView>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, Result<(), FollowerError>> {
        Box::pin(async move {
            let discovery =
                discover_supers(view.subscribe(), self.directory_cache, self.sources, self.directory_supers);
            let mut running = Box::pin(super::run(self.settings, view, stop));
            tokio::select! {
                biased;
                ended = &mut running => ended,
                () = discovery => running.await,
            }
        })
    }
}

/// The first supers to dial: those of the config, or of a stored directory. A new node without either gets a directory
/// from a bootstrap node.
async fn initial_supers(
    supers: &[PeerAddress],
    bootstrap: &[PeerAddress],
    directory_cache: &DirectoryCache,
    stop: &CancellationToken,
) -> anyhow::Result<Vec<PeerAddress>> {
    if !supers.is_empty() {
        return Ok(supers.to_vec());
    }
    if !directory_cache.hints().is_empty() {
        return Ok(directory_cache.hints().to_vec());
    }
    let Some(directory) = stop.run_until_cancelled(directory_cache.fetch_first(bootstrap)).await else {
        bail!("stopped before a bootstrap node answered");
    };
    tracing::info!(
        supers = directory.supers.len(),
        cluster = directory.cluster,
        "received the addresses of the supers"
    );
    Ok(directory.super_addresses())
}
