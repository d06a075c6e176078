//! Starts a validator. It first learns its cluster, then opens its stored records, and then connects to the supers and
//! serves requests.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use config::{PeerAddress, Storage};
use kernel::model::access::TrustedRole;
use kernel::{ClusterId, RoundId};
use local::disk_space;
use local::files::NOTIFIED_FILE;
use local::tasks::{infallible, run_until};
use net::cluster_time::system_time_ms;
use net::dial::Dialer;
use net::directory_cache::{DirectoryCache, REFRESH_INTERVAL};
use net::grpc::NodeServices;
use net::joining::applicant::Application;
use net::known_peers::KnownPeers;
use net::listen::Gate;
use net::{announce, tls};
use policy::{Compiler, Engine};
use records::budget::BudgetSource;
use records::feed::SealedFeed;
use records::record_keys::RecordKeys;
use records::retention::{self, Retention};
use records::stores::RecordStores;
use records::submit::Ingress;
use records::sync::{RecordSync, SyncMode};
use records::{RecordsPart, recovery};
use rest::bus::Events;
use server::{Base, Node, Starting, bind};
use store::Disk;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::connections::ValidatorConnections;
use crate::self_checks::{self, LatestReach};
use crate::signer::{Signer, ValidatorFaults};
use crate::statements::{Progress, StatementSigner};
use crate::super_streams::{SuperStreams, ValidatorView};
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

    let listener = bind(config.grpc, "listen.grpc").await?;
    let grpc = listener.local_addr()?;
    let folder = (options.records.is_none() && config.storage == Storage::Disk).then_some(config.data_dir.as_path());
    let dialer = open_dialer(&base, folder)?;
    let directory_cache = DirectoryCache::open(dialer.clone(), &config.cluster_id, folder);
    let cluster = learn_cluster(&base, &dialer.known, &directory_cache).await?;

    let budget = BudgetSource::of_validator(&config.records);
    let retention = Retention::new(budget, config.records.keep_days, directory_cache.directory());
    let stores = open_records(&base, options.records, folder, &cluster, retention).await?;
    let feed = SealedFeed::default();
    feed.publish([], stores.current().complete_to()?);

    let cache = base.cache_folder().map(|folder| compiler::cache(folder, &base.key));
    let engine = compiler::engine(options.compiler, cache)?;
    let connections = ValidatorConnections::new(dialer.clone());
    let (signer, persisting) = Signer::new(
        base.key.clone(),
        cluster.clone(),
        Arc::clone(stores.current()),
        engine.clone(),
        connections.clone(),
        options.faults,
        feed.clone(),
    );
    base.tasks.spawn_dependency("persisting batches", infallible(persisting));

    let (latest_reach, reach) = watch::channel(None);
    let probing = self_checks::watch_peers(signer.clone(), connections, latest_reach);
    base.tasks.spawn("probing the other validators", infallible(run_until(base.tasks.draining(), probing)));

    let view = watch::Sender::new(ValidatorView::default());
    let supers = server::watch_supers(&dialer.known, Some(view.subscribe()), &base.tasks);
    let directory = (directory_cache.directory(), directory_cache.stale());
    let sync = RecordSync::new(SyncMode::Validator, dialer.clone(), cluster.clone(), directory, stores, feed.clone());
    let startup = Startup { base: &base, folder, dialer, directory_cache, cluster, sync, signer, view, supers };

    let records = startup.start_records(feed);
    let progress = startup.start_statements(engine);
    startup.connect_to_supers(reach.clone());
    startup.serve(listener)?;
    startup.ask_to_join(grpc);

    let Startup { cluster, signer, view, .. } = startup;
    let events = Events::starting_at(system_time_ms());
    records.publish_events(events.clone(), &base.tasks);
    let part = Arc::new(ValidatorPart { view: view.subscribe(), signer, records, progress, reach });
    if let Some(sink) = base.options.notifications.clone() {
        let file = folder.map(|folder| folder.join(NOTIFIED_FILE));
        let notifying = crate::notify::run(config.name.clone(), Arc::clone(&part), file, sink);
        base.tasks.spawn_connection("notifications", run_until(base.tasks.draining(), notifying));
    }
    let context = base.context(events, part);

    let node = base.key.id();
    let rest = base.rest_address;
    tracing::info!(%node, name = config.name, %cluster, %grpc, %rest, "starting validator");
    base.finish(&context, Some(grpc))
}

fn open_dialer(base: &Base, folder: Option<&Path>) -> anyhow::Result<Dialer> {
    let known = match folder {
        Some(folder) => KnownPeers::open(folder)?,
        None => KnownPeers::in_memory_with_token_supers(&base.config.data_dir),
    };
    let known = known.with_restart(base.options.restart.clone());
    known.set_configured(&base.config.supers);
    Ok(Dialer { key: base.key.clone(), known, network_faults: base.options.network_faults.clone() })
}

/// Each signature contains the cluster's id and genesis. So a new validator must first get them from a super or a
/// bootstrap node.
async fn learn_cluster(base: &Base, known: &KnownPeers, directory_cache: &DirectoryCache) -> anyhow::Result<ClusterId> {
    let sources: Vec<PeerAddress> = base.config.supers.iter().chain(&base.config.bootstrap).cloned().collect();
    if sources.is_empty() {
        bail!("cluster.supers is empty: a validator needs the address of a super, such as [\"10.0.0.1:7001\"]");
    }
    if let Some(cluster) = known.cluster() {
        return Ok(cluster);
    }

    tracing::info!("requesting the directory");
    base.startup_router
        .set_waiting_for("no super or bootstrap node has answered yet; is one of cluster.supers running?");
    let draining = base.tasks.draining();
    let directory = tokio::select! {
        directory = directory_cache.fetch_first(&sources) => directory,
        () = draining.cancelled() => bail!("stopped before a super or bootstrap node answered"),
    };

    let cluster: ClusterId = directory.cluster.parse().context("the directory has an invalid cluster id")?;
    known.pin_cluster(&cluster)?;
    Ok(cluster)
}

async fn open_records(
    base: &Base,
    disk: Option<Disk>,
    folder: Option<&Path>,
    cluster: &ClusterId,
    retention: Retention,
) -> anyhow::Result<RecordStores> {
    let Some(folder) = folder else {
        return Ok(
            RecordStores::on_disk(&disk.unwrap_or_else(Disk::memory), cluster.genesis)?.with_retention(retention)
        );
    };
    base.startup_router.set_waiting_for("the validator is verifying its records");
    let opened = RecordStores::open(folder, cluster.genesis, retention).await;
    opened.map_err(|error| disk_space::explain(error, folder))
}

/// What the tasks of a validator share.
struct Startup<'a> {
    base: &'a Base,
    /// `None` if the validator stores nothing in its data folder.
    folder: Option<&'a Path>,
    dialer: Dialer,
    directory_cache: DirectoryCache,
    cluster: ClusterId,
    sync: RecordSync,
    signer: Signer,
    view: watch::Sender<ValidatorView>,
    supers: watch::Receiver<Vec<PeerAddress>>,
}

impl Startup<'_> {
    /// Starts the tasks that forward new records, fetch missing ones and delete old ones.
    fn start_records(&self, feed: SealedFeed) -> RecordsPart {
        let Base { config, tasks, options, .. } = self.base;
        let (ingress, forwarding) = Ingress::new(self.dialer.clone(), self.supers.clone(), tasks.draining());
        tasks.spawn("forwarding records", infallible(forwarding));

        let folder = self.folder.map(Path::to_path_buf);
        let stores = self.sync.stores();
        let recovering = recovery::keep_open(stores.clone(), folder, options.restart.clone(), tasks.draining());
        tasks.spawn("the disk of records", infallible(recovering));
        let pruning = retention::run(stores.clone(), tasks.draining());
        tasks.spawn("limiting stored records", infallible(pruning));
        tasks.spawn("fetching missing batches", infallible(self.sync.clone().run(tasks.draining())));

        RecordsPart {
            cluster: watch::channel(Some(self.cluster.clone())).1,
            ingress,
            sync: watch::channel(Some(self.sync.clone())).1,
            open_failure: watch::channel(None).1,
            budget: BudgetSource::of_validator(&config.records),
            feed,
            accepts_raw: config.records.raw_open,
            directory: self.directory_cache.directory(),
            has_no_validators: watch::channel(false).1,
            exclusion: watch::channel(None).1,
            keys: Arc::new(RecordKeys::in_folder(self.folder.map(Path::to_path_buf))),
            accepted: Arc::default(),
        }
    }

    fn start_statements(&self, engine: Engine) -> watch::Receiver<Progress> {
        let (progress, receiver) = watch::channel(Progress::default());
        let signer = StatementSigner {
            dialer: self.dialer.clone(),
            cluster: self.cluster.clone(),
            view: self.view.subscribe(),
            engine,
            records: Arc::downgrade(self.sync.stores().current()),
            folder: self.folder.map(Path::to_path_buf),
            progress,
            accepted: RoundId(self.base.config.accept_until_round),
        };
        self.base.tasks.spawn("statements", infallible(Box::pin(signer.run(self.base.tasks.draining()))));
        receiver
    }

    /// Announces this node to the supers, refreshes their directory, and opens the streams on which batches arrive.
    fn connect_to_supers(&self, reach: LatestReach) {
        let Base { config, tasks, rest_address, .. } = self.base;
        let info = announce::own_info(config.role, &config.name, *rest_address);
        let supers = self.supers.clone();
        let announced_to = Box::new(move || supers.borrow().clone());
        let announcing =
            announce::run(self.dialer.clone(), config.cluster_id.clone(), announced_to, info, tasks.draining());
        tasks.spawn("announcing this node", infallible(announcing));

        let (_, is_needed) = watch::channel(true);
        let refreshing = self.directory_cache.clone().run(
            self.supers.clone(),
            config.bootstrap.clone(),
            REFRESH_INTERVAL,
            is_needed,
            tasks.draining(),
        );
        tasks.spawn("the directory", infallible(refreshing));

        let streams = SuperStreams {
            dialer: self.dialer.clone(),
            name: config.name.clone(),
            cluster: self.cluster.clone(),
            signer: self.signer.clone(),
            sync: self.sync.clone(),
            folder: self.folder.map(Path::to_path_buf),
            supers: self.supers.clone(),
            directory_cache: self.directory_cache.clone(),
            view: self.view.clone(),
            reach,
            handshake_lock: Arc::default(),
        };
        tasks.spawn("streams to supers", infallible(streams.run(tasks.draining())));
    }

    /// Starts the gRPC server for other validators and followers.
    fn serve(&self, listener: TcpListener) -> anyhow::Result<()> {
        let Base { config, tasks, key, metrics, .. } = self.base;
        let gate = Gate::new(self.base.grpc_limits(), metrics.connections_refused.clone());
        let max_streams = usize::try_from(config.records.streams).unwrap_or(usize::MAX);
        let cluster = self.cluster.clone();
        let sync = self.sync.clone();
        let (readers, checking) =
            crate::readers::Readers::new(self.dialer.clone(), &cluster, self.supers.clone(), &self.directory_cache);
        tasks.spawn_connection("checking readers", run_until(tasks.draining(), checking));

        let service = record_server::server(cluster, self.signer.clone(), readers, sync, max_streams, tasks.draining());
        let services = NodeServices::default().with(service).with_max_calls(KEEPER_CALLS);
        tasks.spawn("gRPC", infallible(services.serve(listener, gate, tls::server_config(key)?, tasks.draining())));
        Ok(())
    }

    /// Asks the supers to add this validator, if its config allows that.
    fn ask_to_join(&self, grpc: SocketAddr) {
        let Base { config, tasks, key, .. } = self.base;
        let address = config.advertise.as_ref().map_or_else(|| grpc.to_string(), ToString::to_string);
        if let Some(application) = Application::of(config, key, TrustedRole::Validator, address) {
            let known = &self.dialer.known;
            let applying = application.run(known.clone(), known.supers(), None);
            tasks.spawn_connection("asking to join", run_until(tasks.draining(), applying));
        }
    }
}
