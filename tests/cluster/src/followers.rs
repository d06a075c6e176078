//! Runs many real followers in this process, each with its own key, connections and declared port.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use api::events::Events;
use config::PeerAddress;
use follower::metrics::FollowerMetrics;
use follower::role::{FollowerFaults, FollowerSettings, FollowerView, discover_supers, run};
use net::dial::Dialer;
use net::directory_cache::DirectoryCache;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Running followers.
#[derive(Debug)]
pub struct Followers {
    pub keys: Vec<NodeKey>,
    stop: CancellationToken,
    tasks: JoinSet<Result<()>>,
}

impl Followers {
    /// Starts `count` followers that know these supers, and find others automatically. If `from` is not empty, they
    /// connect from these addresses in turn, because a super limits the connections per address.
    ///
    /// # Errors
    /// The system does not allow this process to open enough files.
    pub fn start(count: usize, cluster: &str, supers: &[PeerAddress], from: &[IpAddr]) -> Result<Self> {
        let descriptors = net::listen::raise_descriptor_limit();
        let wanted = count as u64 * 2 + 200;
        ensure!(descriptors >= wanted, "too few file descriptors ({descriptors}): run `ulimit -n {wanted}`");
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        // All followers share one event buffer, which is never read. Each buffer has capacity for thousands of events,
        // so one for each follower would need much memory.
        let events = Events::new(0);
        let keys = (0..count).map(|_| NodeKey::generate()).collect::<Result<Vec<_>, _>>()?;
        for (number, key) in keys.iter().enumerate() {
            let dialer =
                Dialer { key: key.clone(), known: KnownPeers::in_memory(), network_faults: NetworkFaults::default() };
            let settings = FollowerSettings {
                key: key.clone(),
                known: dialer.known.clone(),
                cluster: cluster.into(),
                name: format!("follower-{}", number + 1),
                supers: supers.to_vec(),
                connect_port: 0,
                connect_from: from.get(number % from.len().max(1)).copied(),
                address: String::new(),
                rest: None,
                service: None,
                health: None,
                token_file: None,
                stop_at_first_failure: false,
                network_faults: dialer.network_faults.clone(),
                platform: net::platform::system(),
                faults: Arc::new(FollowerFaults::default()),
                events: events.clone(),
                metrics: FollowerMetrics::default(),
            };
            let (view, stop) = (watch::Sender::new(FollowerView::default()), stop.clone());
            let discovery =
                discover_supers(view.subscribe(), DirectoryCache::open(dialer, cluster, None), supers.to_vec());
            tasks.spawn(async move {
                tokio::select! {
                    ended = run(settings, view, stop) => ended.context("a follower failed"),
                    () = discovery => Ok(()),
                }
            });
        }
        Ok(Self { keys, stop, tasks })
    }

    /// Shuts down all followers regularly.
    ///
    /// # Errors
    /// A follower had failed before.
    pub async fn stop(mut self) -> Result<()> {
        self.stop.cancel();
        while let Some(ended) = self.tasks.join_next().await {
            ended??;
        }
        Ok(())
    }
}
