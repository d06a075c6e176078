//! Starts a validator. It first learns its cluster, then opens its stored records, and then connects to the supers and
//! serves requests.

use std::sync::Arc;

use anyhow::{Context as _, bail};
use api::events::Events;
use config::{PeerAddress, Storage};
use kernel::base::id::{ClusterId, RoundId};
use kernel::supers::permits::TrustedRole;
use net::cluster_time::system_time_ms;
use net::dial::Dialer;
use net::directory_cache::{DirectoryCache, REFRESH_INTERVAL};
use net::grpc::NodeServices;
use net::joining::applicant::Application;
use net::known_peers::KnownPeers;
use net::listen::Gate;
use net::tasks::{infallible, run_until};
use net::{announce, disk_space, tls};
use policy::Compiler;
use records::archive::Archive;
use records::feed::SealedFeed;
use records::retention::RetentionLimits;
use records::submit::Ingress;
use records::sync::RecordSync;
use records::{RecordsPart, archive, recovery};
use server::{Base, Node, Starting, bind};
use store::{Disk, Records};
use tokio::sync::{Notify, watch};

use crate::signer::{Signer, ValidatorFaults};
use crate::statements::{CHECKPOINT_FILE, StatementSigner};
use crate::super_streams::{SuperStreams, ValidatorConnections, ValidatorView};
use crate::{ValidatorPart, record_server};

/// Maximum number of concurrent calls on a node's connection to a validator. Other validators request signatures for
/// all batches in progress at once, and nodes fetch records.
const KEEPER_CALLS: u32 = 128;

/// Options of a validator, besides its config.
#[derive(Clone, Default)]
pub struct ValidatorOptions {
    /// Storage for sealed records, instead of the configured one.
    pub records: Option<Disk>,
    pub compiler: Compiler,
    pub faults: Arc<ValidatorFaults>,
}

/// Starts the role of a validator.
pub fn start(base: Base, options: ValidatorOptions) -> Starting {
    Box::pin(start_validator(base, options))
}

async fn start_validator(base: Base, options: ValidatorOptions) -> anyhow::Result<Node> {
    let config = &base.config;
    for note in &config.warnings {
        tracing::warn!(note, "config warning");
    }
    let listener = bind(config.grpc, "listen.grpc").await?;
    let grpc_address = listener.local_addr()?;
    let is_persistent = options.records.is_none() && config.storage == Storage::Disk;
    let known = if is_persistent { KnownPeers::open(&config.data_dir)? } else { KnownPeers::in_memory() };
    let known = known.with_restart(base.options.restart.clone());
    known.set_configured(&config.supers);
    let dialer =
        Dialer { key: base.key.clone(), known: known.clone(), network_faults: base.options.network_faults.clone() };
    let directory_cache =
        DirectoryCache::open(dialer.clone(), &config.cluster_id, is_persistent.then_some(config.data_dir.as_path()));
    let tasks = base.tasks.clone();
    let draining = tasks.draining();

    // Each signature contains the cluster's id and genesis. So the validator must first get them from a super or a
    // bootstrap node.
    let sources: Vec<PeerAddress> = config.supers.iter().chain(&config.bootstrap).cloned().collect();
    if sources.is_empty() {
        bail!("cluster.supers is empty: a validator needs the address of a super, such as [\"10.0.0.1:7001\"]");
    }
    let cluster = match known.cluster() {
        Some(cluster) => cluster,
        None => {
            tracing::info!("requesting the directory");
            base.startup_router
                .set_waiting_for("no super or bootstrap node has answered yet; is one of cluster.supers running?");
            let directory = tokio::select! {
                directory = directory_cache.fetch_first(&sources) => directory,
                () = draining.cancelled() => bail!("stopped before a super or bootstrap node answered"),
            };
            let cluster: ClusterId = directory.cluster.parse().context("the directory has an invalid cluster id")?;
            known.pin_cluster(&cluster)?;
            cluster
        }
    };
    let retention = RetentionLimits::of(&config.records);
    let store = match options.records {
        Some(disk) => Arc::new(Records::open(&disk, cluster.genesis)?),
        None if is_persistent => {
            base.startup_router.set_waiting_for("the validator is verifying its records");
            let opened = archive::open(&config.data_dir, cluster.genesis, retention).await;
            Arc::new(opened.map_err(|error| disk_space::explain(error, &config.data_dir))?)
        }
        None => Arc::new(Records::open(&Disk::memory(), cluster.genesis)?),
    };
    let feed = SealedFeed::default();
    feed.publish([], store.complete_to()?);
    let cache = base.has_folder.then(|| compiler::cache(&config.data_dir, &base.key));
    let engine = compiler::engine(options.compiler, cache)?;
    let validators = ValidatorConnections::new(dialer.clone());
    let (signer, persisting) = Signer::new(
        base.key.clone(),
        cluster.clone(),
        Arc::clone(&store),
        engine.clone(),
        validators,
        options.faults,
        feed.clone(),
    );
    signer.abstain_to(store.abstain_to()?);
    tasks.spawn_dependency("persisting batches", infallible(persisting));

    let view = watch::Sender::new(ValidatorView::default());
    let supers = server::watch_supers(&known, Some(view.subscribe()), &tasks);
    let (ingress, forwarding) = Ingress::new(dialer.clone(), supers.clone(), draining.clone());
    tasks.spawn("forwarding records", infallible(forwarding));
    let sync = RecordSync {
        dialer: dialer.clone(),
        directory: directory_cache.directory(),
        stale: directory_cache.stale(),
        store: Arc::clone(&store),
        feed: feed.clone(),
        cluster: cluster.to_string(),
        streams_all: true,
        complete_until_ms: Arc::default(),
    };
    let folder = is_persistent.then(|| config.data_dir.clone());
    let recovering = recovery::keep_open(Arc::clone(&store), folder, base.options.restart.clone(), draining.clone());
    tasks.spawn("the disk of records", infallible(recovering));
    let pruning = retention.run(Arc::clone(&store), feed.complete_to(), draining.clone());
    tasks.spawn("limiting stored records", infallible(pruning));
    let missing_records = Arc::new(Notify::new());
    // Start with one notification, so that the batches that were sealed while this validator was offline are fetched at
    // once.
    missing_records.notify_one();
    tasks.spawn(
        "fetching missing batches",
        infallible(sync.clone().run(Some(Arc::clone(&missing_records)), draining.clone())),
    );
    let info = announce::own_info(config.role, &config.name, base.rest_address);
    let announced_to = supers.clone();
    let announcing = announce::run(
        dialer.clone(),
        config.cluster_id.clone(),
        Box::new(move || announced_to.borrow().clone()),
        info,
        draining.clone(),
    );
    tasks.spawn("announcing this node", infallible(announcing));
    let (_, is_needed) = watch::channel(true);
    let refreshing = directory_cache.clone().run(
        supers.clone(),
        config.bootstrap.clone(),
        REFRESH_INTERVAL,
        is_needed,
        draining.clone(),
    );
    tasks.spawn("the directory", infallible(refreshing));
    let statement_signer = StatementSigner {
        dialer: dialer.clone(),
        cluster: cluster.clone(),
        view: view.subscribe(),
        engine,
        file: is_persistent.then(|| config.data_dir.join(CHECKPOINT_FILE)),
        accepted: RoundId(config.accept_until_round),
    };
    tasks.spawn("statements", infallible(Box::pin(statement_signer.run(draining.clone()))));
    let super_streams = SuperStreams {
        dialer,
        name: config.name.clone(),
        cluster: cluster.clone(),
        signer: signer.clone(),
        store: Arc::clone(&store),
        supers,
        stale: directory_cache.stale(),
        missing_records,
        view: view.clone(),
        handshake_lock: Arc::default(),
    };
    tasks.spawn("streams to supers", infallible(super_streams.run(draining.clone())));

    let limits = base.grpc_limits();
    let gate = Gate::new(limits, base.metrics.connections_refused.clone());
    let max_streams = usize::try_from(config.records.streams).unwrap_or(usize::MAX);
    let record_service =
        record_server::server(cluster.clone(), signer.clone(), Arc::clone(&store), max_streams, draining.clone());
    let services = NodeServices::default().with(record_service).with_max_calls(KEEPER_CALLS);
    let served = services.serve(listener, gate, tls::server_config(&base.key)?, draining.clone());
    tasks.spawn("gRPC", infallible(served));
    let address = config.advertise.as_ref().map_or_else(|| grpc_address.to_string(), ToString::to_string);
    if let Some(application) = Application::of(config, &base.key, TrustedRole::Validator, address) {
        let supers = known.supers();
        tasks.spawn_connection("asking to join", run_until(draining.clone(), application.run(known, supers, None)));
    }

    let (node, rest) = (base.key.id(), base.rest_address);
    let events = Events::new(system_time_ms());
    let records = RecordsPart {
        cluster: watch::channel(Some(cluster.clone())).1,
        ingress,
        sync: watch::channel(Some(sync)).1,
        store: watch::channel(Some(store)).1,
        open_failure: watch::channel(None).1,
        archive: Archive::new(is_persistent.then_some(config.data_dir.as_path())),
        feed,
        accepts_raw: config.records.raw_open,
        directory: directory_cache.directory(),
        has_no_validators: watch::channel(false).1,
        keys: Arc::default(),
    };
    records.publish_events(events.clone(), &tasks);
    let context = base.context(events, Arc::new(ValidatorPart { view: view.subscribe(), signer, records }));
    tracing::info!(%node, name = config.name, %cluster, grpc = %grpc_address, %rest, "starting validator");
    base.finish(&context, Some(grpc_address))
}
