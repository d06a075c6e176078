//! Starts the role from a config and a data folder. The program and the simulation both start it here.

use std::path::Path;
use std::sync::Arc;

use anyhow::bail;
use config::{Config, PeerAddress};
use futures_util::future::BoxFuture;
use net::dial::Dialer;
use net::directory_cache::DirectoryCache;
use net::platform::Platform;
use rest::bus::Events;
use server::PermanentFailure;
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
}

impl PreparedFollower {
    /// Reads the files in `folder`. A follower that knows no super waits for a bootstrap node.
    ///
    /// # Errors
    /// When the node is retired, or `stop` is cancelled before a bootstrap node has answered.
    pub fn open<'a>(
        config: &'a Config,
        folder: Option<&'a Path>,
        dialer: Dialer,
        platform: Arc<dyn Platform>,
        stop: &'a CancellationToken,
    ) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(async move {
            if dialer.known.is_retired(dialer.key.id()) {
                bail!(PermanentFailure(FollowerError::Retired.to_string()));
            }

            dialer.known.set_configured(&config.supers);
            let directory_cache =
                DirectoryCache::open_on(Arc::clone(&platform), dialer.clone(), &config.cluster_id, folder);
            if dialer.known.supers().is_empty() && !config.bootstrap.is_empty() {
                ask_bootstrap_nodes(&config.bootstrap, &directory_cache, stop).await?;
            }

            let settings = FollowerSettings {
                key: dialer.key,
                known: dialer.known,
                cluster: config.cluster_id.clone(),
                name: config.name.clone(),
                supers: config.supers.clone(),
                connect_port: config.connect_port,
                connect_from: config.connect_from,
                address: config.address.clone(),
                rest: None,
                service: config.service.clone(),
                token_file: None,
                health: None,
                stop_at_first_failure: false,
                network_faults: dialer.network_faults,
                events: Events::starting_at(platform.time_ms()),
                platform,
                metrics: FollowerMetrics::default(),
                faults: Arc::default(),
            };

            let sources = [&config.supers[..], &config.bootstrap].concat();
            Ok(Self { settings, directory_cache, sources })
        })
    }

    /// Runs the follower and its search for supers until `stop` is cancelled: see [`super::run`].
    pub fn run(
        self,
        view: watch::Sender<FollowerView>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, Result<(), FollowerError>> {
        Box::pin(async move {
            let discovery = discover_supers(view.subscribe(), self.directory_cache, self.sources);
            let mut running = Box::pin(super::run(self.settings, view, stop));
            tokio::select! {
                biased;
                ended = &mut running => ended,
                () = discovery => running.await,
            }
        })
    }
}

/// Gets the first addresses of supers, for a new node whose config names only bootstrap nodes.
async fn ask_bootstrap_nodes(
    bootstrap: &[PeerAddress],
    directory_cache: &DirectoryCache,
    stop: &CancellationToken,
) -> anyhow::Result<()> {
    let Some(directory) = stop.run_until_cancelled(directory_cache.fetch_first(bootstrap)).await else {
        bail!("stopped before a bootstrap node answered");
    };
    tracing::info!(
        supers = directory.supers.len(),
        cluster = directory.cluster,
        "received the addresses of the supers"
    );
    Ok(())
}
