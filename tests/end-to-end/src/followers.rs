//! Runs many real followers in this process, each with its own key, connections and declared port.

use std::net::IpAddr;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use config::PeerAddress;
use follower::metrics::FollowerMetrics;
use follower::role::{FollowerFaults, FollowerSettings, FollowerView, discover_supers, run};
use net::dial::Dialer;
use net::directory_cache::DirectoryCache;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use rest::bus::Events;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The settings of a follower without files. Followers should share `events`, because each such buffer has capacity for
/// thousands of events.
pub fn follower_settings(key: NodeKey, cluster: &str, supers: &[PeerAddress], events: &Events) -> FollowerSettings {
    FollowerSettings {
        key,
        known: KnownPeers::in_memory(),
        token_file: None,
        cluster: cluster.into(),
        name: String::new(),
        supers: supers.to_vec(),
        connect_port: 0,
        connect_from: None,
        address: String::new(),
        service: None,
        health: None,
        rest: None,
        stop_at_first_failure: false,
        network_faults: NetworkFaults::default(),
        platform: net::platform::system(),
        events: events.clone(),
        metrics: FollowerMetrics::default(),
        faults: Arc::new(FollowerFaults::default()),
    }
}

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
    pub fn start(count: usize, cluster: &str, supers: &[PeerAddress], from: &[IpAddr]) -> Result<Self> {
        let descriptors = net::listen::raise_descriptor_limit();
        let wanted = count as u64 * 2 + 200;
        ensure!(descriptors >= wanted, "too few file descriptors ({descriptors}): run `ulimit -n {wanted}`");
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        let events = Events::new(0);
        let keys = (0..count).map(|_| NodeKey::generate()).collect::<Result<Vec<_>, _>>()?;
        for (number, key) in keys.iter().enumerate() {
            let settings = FollowerSettings {
                name: format!("follower-{}", number + 1),
                connect_from: from.get(number % from.len().max(1)).copied(),
                ..follower_settings(key.clone(), cluster, supers, &events)
            };
            let (known, network_faults) = (settings.known.clone(), settings.network_faults.clone());
            let dialer = Dialer { key: key.clone(), known, network_faults };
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
    pub async fn stop(mut self) -> Result<()> {
        self.stop.cancel();
        while let Some(ended) = self.tasks.join_next().await {
            ended??;
        }
        Ok(())
    }
}
