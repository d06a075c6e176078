//! A node of the demo.

use std::path::PathBuf;
use std::sync::Arc;

use config::{Config, PeerAddress, Role, Storage};
use follower::role::FollowerFaults;
use net::keys::NodeKey;
use net::network_faults::NetworkFaults;
use node::{LocalValidators, StartOptions};
use policy::Compiler;
use rest::Context;
use server::Node;
use store::Disk;
use supernode::SuperPart;
use supernode::group::{Disks, Leadership};

use crate::demo::Options;
use crate::failure::Failure;

const CLUSTER: &str = "demo";

/// A node with everything that a restart needs, and the running node if there is one.
pub(super) struct DemoNode {
    pub(super) key: NodeKey,
    pub(super) config: Config,
    pub(super) disk: Option<Disks>,
    /// The in-memory disk for sealed records. `None` for supers, and with a data folder.
    pub(super) records: Option<Disk>,
    pub(super) faults: Arc<FollowerFaults>,
    pub(super) compiler: Compiler,
    pub(super) network_faults: NetworkFaults,
    /// Supers and validators share this list, so that the console of a super can verify records.
    pub(super) local_validators: LocalValidators,
    pub(super) node: Option<Node>,
    /// State of the running node. `None` while it is killed.
    pub(super) context: Option<Arc<Context>>,
}

impl DemoNode {
    pub(super) fn new(
        role: Role,
        name: &str,
        options: &Options,
        network_faults: &NetworkFaults,
    ) -> Result<Self, Failure> {
        let dir = options.data_dir.as_ref().map_or_else(PathBuf::new, |dir| dir.join(name));
        let mut config = Config::in_memory(role, name, &dir);
        config.cluster_id = CLUSTER.into();

        let key = if options.data_dir.is_some() {
            config.storage = Storage::Disk;
            NodeKey::load_or_create(&config.key_file).map_err(anyhow::Error::new)?.0
        } else {
            NodeKey::generate().map_err(anyhow::Error::new)?
        };

        let disk = options.data_dir.is_none().then(Disks::memory);
        let stores_records = matches!(role, Role::Validator | Role::Follower) && options.data_dir.is_none();
        let records = stores_records.then(Disk::memory);
        config.records.raw_open = true;
        let compiler = options.compiler.clone();

        Ok(Self {
            key,
            config,
            disk,
            records,
            faults: Arc::default(),
            compiler,
            network_faults: network_faults.clone(),
            local_validators: LocalValidators::default(),
            node: None,
            context: None,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.config.name
    }

    pub(super) fn address(&self) -> PeerAddress {
        let grpc = self.config.grpc;
        PeerAddress { key: Some(self.key.id()), host: grpc.ip().to_string(), port: grpc.port() }
    }

    pub(super) fn super_part(&self) -> Option<&SuperPart> {
        self.context.as_ref().and_then(|context| context.part::<SuperPart>())
    }

    /// This super's view of the leadership. `ready` means that it is the leader and may open rounds. `None` if the node
    /// is not running.
    pub(super) fn leadership(&self) -> Option<Leadership> {
        let now = *self.super_part()?.group.leadership().borrow();
        Some(Leadership { ready: now.ready && now.leader == Some(self.key.id()), ..now })
    }

    pub(super) async fn start(&mut self) -> Result<(), Failure> {
        let options = StartOptions {
            disk: self.disk.clone(),
            records: self.records.clone(),
            key: Some(self.key.clone()),
            follower_faults: Arc::clone(&self.faults),
            compiler: self.compiler.clone(),
            network_faults: self.network_faults.clone(),
            admin_token: super::ADMIN_TOKEN.clone(),
            local_validators: self.local_validators.clone(),
            ..StartOptions::default()
        };

        let node = node::start(self.config.clone(), options).await.map_err(|error| {
            Failure::new(
                format!("{} cannot start: {error:#}", self.name()),
                "fix the cause and start the demo again; `pingward demo --help` lists the options",
            )
        })?;

        if self.config.role == Role::Validator {
            self.local_validators.add(&node.context());
        }
        self.context = Some(node.context());
        self.node = Some(node);
        Ok(())
    }
}
