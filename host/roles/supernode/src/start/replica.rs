//! Opens a super's storage and its replica of the group, and creates the cluster if the super may.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use config::{Config, ConfigError, Storage};
use kernel::{ClusterId, CreateCluster, Genesis, NodeId, Super};
use local::disk_space;
use local::files::STATE_FILE;
use server::{Base, ClusterMarker};
use store::{StatementLimits, StoppedSuper, Store, StoreError};

use super::reserve::with_reserved_space;
use crate::addresses::SuperAddresses;
use crate::group::{self, Disks, Group, GroupSetup, StartError, SuperConnector};
use crate::metrics::SuperMetrics;

/// Number of retries if the store is locked, because a process that has just stopped may still lock it.
const STORE_TRIES: u32 = 20;
const STORE_WAIT: Duration = Duration::from_millis(100);

pub(super) struct Replica {
    pub store: Arc<Store>,
    pub group: Group,
    pub connector: SuperConnector,
    pub metrics: Arc<SuperMetrics>,
    pub addresses: SuperAddresses,
    /// The file outside of the data folder that names the cluster.
    pub marker: Option<ClusterMarker>,
    pub in_memory: bool,
    /// Whether this start has created the cluster.
    pub created: bool,
    /// Whether this super has started without data, to join a cluster.
    pub joins: bool,
}

impl Replica {
    /// `disks` replace the configured storage.
    pub async fn open(base: &Base, disks: Option<Disks>, grpc: SocketAddr) -> anyhow::Result<Self> {
        let config = &base.config;
        let in_memory = config.storage == Storage::Memory && disks.is_none();
        let disks = disks.unwrap_or_else(|| match config.storage {
            Storage::Disk => Disks::folder(&config.data_dir),
            Storage::Memory => Disks::memory(),
        });

        let opened = Self::open_disks(base, disks.clone(), in_memory, grpc).await;
        // After the background verification has found damage, every operation fails without naming the cause.
        opened.map_err(|error| disks.damage().map_or(error, |damage| StoreError::from(damage).into()))
    }

    async fn open_disks(base: &Base, disks: Disks, in_memory: bool, grpc: SocketAddr) -> anyhow::Result<Self> {
        let config = &base.config;
        let node = base.key.id();

        base.startup_router.set_waiting_for("the super is verifying its state and history");
        let store = open_store(disks.clone(), config).await?;
        let is_empty = store.cluster()?.id.is_empty();
        if let Some(folder) = disks.data_folder() {
            crate::restore::unmark_rejected(folder)?;
        }

        let addresses = SuperAddresses::of(config, node, grpc).await;
        base.startup_router.set_waiting_for("the super waits until all supers in cluster.supers answer");
        let creates_cluster = is_empty && addresses.may_create_cluster(config, &base.key).await;

        base.startup_router.set_waiting_for("the super is opening its log");
        if creates_cluster && !config.missing_components.is_empty() {
            return Err(ConfigError::new(config.missing_components.clone()).into());
        }

        let marker = (base.has_folder && !in_memory).then(|| ClusterMarker::beside(&config.key_file));
        if creates_cluster && let Some(Err(refusal)) = marker.as_ref().map(|it| it.check_unused(&config.data_dir)) {
            // `doctor` and `config check` would take the new file for the cluster's state.
            drop(store);
            let _best_effort = StoppedSuper::remove_if_empty(&config.data_dir.join(STATE_FILE));
            return Err(refusal);
        }

        let metrics = Arc::new(SuperMetrics::new());
        let connector = SuperConnector::new(base.key.clone(), &config.supers, base.options.network_faults.clone());
        let setup = GroupSetup {
            disks,
            store: Arc::clone(&store),
            is_empty,
            create_cluster: new_cluster(config, node, &addresses.address)?,
            may_create_cluster: creates_cluster,
            connector: connector.clone(),
            heartbeat: Duration::from_millis(config.heartbeat_ms),
            metrics: Arc::clone(&metrics),
        };

        let (group, created) = group::open(setup, &base.tasks).await.map_err(|error| {
            let may_be_full = matches!(error, StartError::Core(_));
            let error = anyhow::Error::new(error);
            if may_be_full { error.context(disk_space::describe(&config.data_dir)) } else { error }
        })?;

        Ok(Self {
            store,
            group,
            connector,
            metrics,
            addresses,
            marker,
            in_memory,
            created,
            joins: is_empty && !creates_cluster,
        })
    }
}

async fn open_store(disks: Disks, config: &Config) -> anyhow::Result<Arc<Store>> {
    let limits =
        (config.history_max_bytes, StatementLimits { days: config.statement_days, max_bytes: config.statement_bytes });
    let opened = tokio::task::spawn_blocking(move || {
        let open = || open_and_shrink(&disks, limits);
        match disks.data_folder() {
            Some(folder) => with_reserved_space(folder, open),
            None => open(),
        }
    });

    let opened = opened.await?;
    Ok(Arc::new(opened.map_err(|error| disk_space::explain(error, &config.data_dir))?))
}

/// Opens the state, and returns the disk space of history beyond the limits.
fn open_and_shrink(disks: &Disks, limits: (u64, StatementLimits)) -> Result<Store, StoreError> {
    let mut store = open(disks, limits)?;
    match store.shrink() {
        Ok(0) => {}
        Ok(freed_bytes) => tracing::info!(freed_bytes, "compacted the file of the state"),
        Err(error) => {
            tracing::warn!(%error, "cannot compact the file of the state");
            drop(store);
            store = open(disks, limits)?;
        }
    }

    store.verify_in_background()?;
    Ok(store)
}

fn open(disks: &Disks, (history_max_bytes, statement_limits): (u64, StatementLimits)) -> Result<Store, StoreError> {
    let mut tries = 0;
    loop {
        match disks.open(history_max_bytes) {
            Ok(store) => return Ok(store.with_statement_limits(statement_limits)),
            Err(StoreError::InUse { .. }) if tries < STORE_TRIES => {
                tries += 1;
                std::thread::sleep(STORE_WAIT);
            }
            Err(error) => return Err(error),
        }
    }
}

fn new_cluster(config: &Config, node: NodeId, address: &str) -> anyhow::Result<CreateCluster> {
    let mut genesis = [0; 16];
    getrandom::fill(&mut genesis)
        .map_err(|error| anyhow::anyhow!("cannot get random bytes from the system: {error}"))?;

    Ok(CreateCluster {
        cluster: ClusterId { id: config.cluster_id.clone(), genesis: Genesis(genesis) },
        founder: Super { node, name: config.name.clone(), address: address.to_owned() },
        settings: config.settings.clone(),
        now_ms: 0,
    })
}
