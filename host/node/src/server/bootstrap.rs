//! Starts a bootstrap node. It stores the newest directory that supers signed, and sends it to any node that requests
//! it. A cluster works without bootstrap nodes, but then each new node must know the address of a super.

use std::time::Duration;

use anyhow::bail;
use api::events::Events;
use config::Storage;
use net::cluster_time::system_time_ms;
use net::dial::Dialer;
use net::directory_cache::DirectoryCache;
use net::known_peers::KnownPeers;
use net::listen::Gate;
use net::{announce, tls};
use tokio::sync::watch;

use super::{Base, Node, StartOptions, bind, infallible};
use crate::context::{BootstrapPart, Part};
use crate::grpc;
use crate::grpc::NodeServices;

pub(super) async fn start(base: Base, options: StartOptions) -> anyhow::Result<Node> {
    let config = &base.config;
    for note in &config.warnings {
        tracing::warn!(note, "config warning");
    }
    if config.supers.is_empty() {
        bail!("cluster.supers is empty: a bootstrap node needs the address of a super, such as [\"10.0.0.1:7001\"]");
    }
    let listener = bind(config.grpc, "listen.grpc").await?;
    let grpc_address = listener.local_addr()?;
    let is_persistent = config.storage == Storage::Disk;
    let known = if is_persistent { KnownPeers::open(&config.data_dir)? } else { KnownPeers::in_memory() };
    let dialer = Dialer { key: base.key.clone(), known, network_faults: options.network_faults };
    let announcing_dialer = dialer.clone();
    let directory_cache =
        DirectoryCache::open(dialer, &config.cluster_id, is_persistent.then_some(config.data_dir.as_path()));
    let (tasks, draining) = (base.tasks.clone(), base.tasks.draining());
    let supers = super::follower::watch_supers(&config.supers, directory_cache.directory(), None, &tasks);
    let info = announce::own_info(config.role, &config.name, base.rest_address);
    let announced_to = supers.clone();
    let announcing = announce::run(
        announcing_dialer,
        config.cluster_id.clone(),
        move || announced_to.borrow().clone(),
        info,
        draining.clone(),
    );
    tasks.spawn("announcing this node", infallible(announcing));
    let (_, is_needed) = watch::channel(true);
    let refreshing = directory_cache.clone().run(supers, Vec::new(), REFRESH_INTERVAL, is_needed, draining.clone());
    tasks.spawn("the directory", infallible(refreshing));

    let limits = base.grpc_limits();
    let gate = Gate::new(limits, base.metrics.connections_refused.clone());
    let requests = base.metrics.directory_requests.clone();
    let directory = grpc::directory::server(config.cluster_id.clone(), directory_cache.envelope(), requests);
    let services = NodeServices::of_bootstrap(directory);
    tasks.spawn(
        "gRPC",
        infallible(grpc::serve(listener, gate, tls::server_config(&base.key)?, services, None, draining)),
    );

    let (node, rest) = (base.key.id(), base.rest_address);
    let context = base.context(
        Events::new(system_time_ms()),
        Part::Bootstrap(BootstrapPart { directory: directory_cache.directory(), envelope: directory_cache.envelope() }),
    );
    tracing::info!(
        %node, name = config.name, cluster = config.cluster_id, grpc = %grpc_address, %rest,
        "starting bootstrap node"
    );
    base.open_rest_routes(&context)?;
    Ok(Node { tasks, context, grpc: Some(grpc_address), rest })
}

/// Interval between refreshes of the directory. It is short, because new nodes get the addresses of the supers from
/// here.
const REFRESH_INTERVAL: Duration = Duration::from_secs(15);
