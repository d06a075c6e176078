//! Starts a node of any role, for the program `pingward`, the demo and the tests.
//!
//! Each role is a crate: [`supernode`], [`follower`], [`validator`] and [`bootstrap`]. A super's API is in [`routes`].
//! The crate [`server`] runs one role. This crate only chooses the role that a config names. Tests that need several
//! roles are in `tests/nodes`.
#![forbid(unsafe_code)]

pub mod audit;

use std::sync::Arc;

use config::{Config, Role};
use follower::role::FollowerFaults;
use follower::{FollowerOptions, FollowerPart};
use futures_util::future::BoxFuture;
use net::keys::NodeKey;
use net::network_faults::NetworkFaults;
use notify::Sink;
use policy::Compiler;
use records::RecordsPart;
use rest::Context;
pub use routes::LocalValidators;
use server::{Node, Options, StartRole, Starting};
use store::Disk;
use supernode::SuperOptions;
use supernode::group::Disks;
use tokio_util::sync::CancellationToken;
use validator::signer::ValidatorFaults;
use validator::{ValidatorOptions, ValidatorPart};

/// Options for starting a node, besides its config.
#[derive(Default)]
pub struct StartOptions {
    /// Storage of a super, instead of the configured one. The demo's disks outlive their nodes.
    pub disk: Option<Disks>,
    /// The node's key, instead of the key file.
    pub key: Option<NodeKey>,
    /// Storage for sealed records on a follower or validator, instead of the configured one.
    pub records: Option<Disk>,
    /// Deliberate faults of a validator.
    pub validator_faults: Arc<ValidatorFaults>,
    /// Deliberate faults of a follower.
    pub follower_faults: Arc<FollowerFaults>,
    /// The network, with or without deliberate faults.
    pub network_faults: NetworkFaults,
    /// Cancelled when the node must restart, because its cluster was restored from a backup. Without this token, the
    /// node continues without a restart.
    pub restart: Option<CancellationToken>,
    /// How the node compiles policy components that are not built in. The default compiles them in this process. It is
    /// only for tests, whose program cannot start itself as the compiler process.
    pub compiler: Compiler,
    /// Receives the notifications of a super, follower or validator.
    pub notifications: Option<Sink>,
    /// The admin token of a node without a data folder.
    pub admin_token: Option<String>,
    /// The validators in this process, from which a super serves the content of sealed records.
    pub local_validators: LocalValidators,
}

/// Starts a node in this process, and returns when its API is available.
pub fn start(config: Config, options: StartOptions) -> Starting {
    let StartOptions { disk, key, records, compiler, network_faults, restart, notifications, admin_token, .. } =
        options;
    let has_own_disks = disk.is_some();
    let roles = Roles {
        supernode: SuperOptions { disk, compiler: compiler.clone() },
        follower: FollowerOptions { records: records.clone(), faults: options.follower_faults },
        validator: ValidatorOptions { records, compiler, faults: options.validator_faults },
        local_validators: options.local_validators,
    };

    let common =
        Options { key, has_own_disks, network_faults, restart, notifications, admin_token, ..Options::default() };
    Node::start(config, common, roles.start())
}

/// Runs a node as its own process: see [`server::run`]. The program must support [`compiler::COMMAND`].
pub fn run(config: Config, options: Options) -> BoxFuture<'static, anyhow::Result<()>> {
    let roles = Roles {
        supernode: SuperOptions { compiler: compiler::node_compiler(), ..SuperOptions::default() },
        follower: FollowerOptions::default(),
        validator: ValidatorOptions { compiler: compiler::node_compiler(), ..ValidatorOptions::default() },
        local_validators: LocalValidators::default(),
    };
    server::run(config, options, roles.start())
}

/// The records of a follower or validator; `None` on a node of another role.
pub fn records_of(context: &Context) -> Option<&RecordsPart> {
    let of_follower = context.part::<FollowerPart>().map(|part| &part.records);
    of_follower.or_else(|| context.part::<ValidatorPart>().map(|part| &part.records))
}

/// The options of each role.
struct Roles {
    supernode: SuperOptions,
    follower: FollowerOptions,
    validator: ValidatorOptions,
    local_validators: LocalValidators,
}

impl Roles {
    fn start(self) -> StartRole {
        Arc::new(move |base| match base.config.role {
            Role::Super => {
                let validators = self.local_validators.clone();
                supernode::start(
                    base,
                    self.supernode.clone(),
                    Box::new(move |part| routes::create_api(part, validators)),
                )
            }
            Role::Follower => follower::start(base, self.follower.clone()),
            Role::Validator => validator::start(base, self.validator.clone()),
            Role::Bootstrap => bootstrap::start(base),
        })
    }
}
