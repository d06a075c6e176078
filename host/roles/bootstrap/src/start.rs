//! Starts a bootstrap node.

use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use config::Storage;
use local::tasks::infallible;
use net::cluster_time::system_time_ms;
use net::dial::Dialer;
use net::directory_cache::DirectoryCache;
use net::grpc::NodeServices;
use net::known_peers::KnownPeers;
use net::listen::Gate;
use net::{announce, tls};
use prometheus_client::metrics::counter::Counter;
use rest::bus::Events;
use server::{Base, Node, Starting, bind};
use tokio::sync::watch;

use crate::{BootstrapPart, grpc};

/// Starts the role of a bootstrap node.
pub fn start(base: Base) -> Starting {
    Box::pin(start_bootstrap(base))
}

async fn start_bootstrap(base: Base) -> anyhow::Result<Node> {
    let config = &base.config;
    if config.supers.is_empty() {
        bail!("cluster.supers is empty: a bootstrap node needs the address of a super, such as [\"10.0.0.1:7001\"]");
    }

    let listener = bind(config.grpc, "listen.grpc").await?;
    let grpc_address = listener.local_addr()?;

    let is_persistent = config.storage == Storage::Disk;
    let known = if is_persistent {
        KnownPeers::open(&config.data_dir)?
    } else {
        KnownPeers::in_memory_with_token_supers(&config.data_dir)
    };
    known.set_configured(&config.supers);

    let dialer = Dialer { key: base.key.clone(), known, network_faults: base.options.network_faults.clone() };
    let announcing_dialer = dialer.clone();
    let directory_cache =
        DirectoryCache::open(dialer, &config.cluster_id, is_persistent.then_some(config.data_dir.as_path()));

    let tasks = base.tasks.clone();
    let draining = base.tasks.draining();
    let supers = server::watch_supers::<()>(directory_cache.known(), None, &tasks);
    let info = announce::own_info(config.role, &config.name, base.rest_address);
    let announced_to = supers.clone();
    let announcing = announce::run(
        announcing_dialer,
        config.cluster_id.clone(),
        Box::new(move || announced_to.borrow().clone()),
        info,
        draining.clone(),
    );
    tasks.spawn("announcing this node", infallible(announcing));

    let (_, is_needed) = watch::channel(true);
    let refreshing = directory_cache.clone().run(supers, Vec::new(), REFRESH_INTERVAL, is_needed, draining.clone());
    tasks.spawn("the directory", infallible(refreshing));

    let limits = base.grpc_limits();
    let gate = Gate::new(limits, base.metrics.connections_refused.clone());
    let requests = Counter::default();
    let directory = grpc::server(config.cluster_id.clone(), directory_cache.envelope(), requests.clone());
    let services = NodeServices::default().with(directory);
    tasks.spawn("gRPC", infallible(services.serve(listener, gate, tls::server_config(&base.key)?, draining)));

    let node = base.key.id();
    let rest = base.rest_address;
    let context = base.context(
        Events::starting_at(system_time_ms()),
        Arc::new(BootstrapPart {
            directory: directory_cache.directory(),
            envelope: directory_cache.envelope(),
            requests,
        }),
    );

    tracing::info!(
        %node, name = config.name, cluster = config.cluster_id, grpc = %grpc_address, %rest,
        "starting bootstrap node"
    );
    base.finish(&context, Some(grpc_address))
}

/// Interval between refreshes of the directory. It is short, because new nodes get the addresses of the supers from
/// here.
const REFRESH_INTERVAL: Duration = Duration::from_secs(15);
