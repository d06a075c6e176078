//! The data of a running node that the REST API, the demo and tests use.

use std::sync::Arc;
use std::time::Instant;

use api::directory::Directory;
use api::events::Events;
use config::Role;
use kernel::base::id::{ClusterId, LogIndex, NodeId};
use net::announce::AnnouncedNodes;
use net::keys::NodeKey;
use store::{Records, Store};
use tokio::sync::watch;

use crate::alerts::Alerts;
use crate::connected_followers::ConnectedFollowers;
use crate::early_warnings::LatestWarnings;
use crate::group::Group;
use crate::joining::service::ListedNodes;
use crate::metrics::Metrics;
use crate::policy_manager::PolicyManager;
use crate::records::archive::Archive;
use crate::records::hub::Hub;
use crate::records::signer::Signer;
use crate::records::submit::Ingress;
use crate::records::super_streams::ValidatorView;
use crate::records::sync::RecordSync;
use crate::roles::follower::FollowerView;
use crate::roles::supernode::PingOrder;
use crate::shadow::Shadows;
use crate::statements::AuditReports;

/// A running node, shared by reference. It owns no tasks.
pub struct Context {
    /// The node's key.
    pub node: NodeId,
    /// Its display name.
    pub name: String,
    /// Its role.
    pub role: Role,
    /// When this process or, in the demo, this node started.
    pub started: Instant,
    /// The node's metrics.
    pub metrics: Arc<Metrics>,
    /// The node's public events.
    pub events: Events,
    /// Whether anonymous readers see addresses.
    pub public_addresses: bool,
    /// The parts that only nodes of its role have.
    pub part: Part,
}

/// The parts of a node that depend on its role.
pub enum Part {
    /// A super.
    Super(SuperPart),
    /// A follower.
    Follower(FollowerPart),
    /// A validator.
    Validator(ValidatorPart),
    /// A bootstrap node.
    Bootstrap(BootstrapPart),
}

/// The parts of a super.
pub struct SuperPart {
    /// The nodes that this super admits without a token.
    pub listed: ListedNodes,
    /// The cluster's replicated state, to read and to change.
    pub group: Group,
    /// The stored history.
    pub store: Arc<Store>,
    /// The followers that are connected here.
    pub streams: ConnectedFollowers,
    /// The nodes of other roles that announced themselves here.
    pub announced: AnnouncedNodes,
    /// The order in which this super pinged the members of the last settled round.
    pub order: watch::Receiver<PingOrder>,
    /// Compiles policies, and proposes new ones to the group.
    pub policies: PolicyManager,
    /// The results of shadow policies.
    pub shadows: Shadows,
    /// The early warnings of the last settled round.
    pub warnings: LatestWarnings,
    /// Whether anonymous readers get the inputs and components of policies.
    pub public_inputs: bool,
    /// The validators that are attached here.
    pub hub: Hub,
    /// How far the validators have checked the rounds. They report only to the leader.
    pub audit_reports: AuditReports,
    /// Problems that need an operator.
    pub alerts: Alerts,
    /// The key that signs the directory.
    pub key: Arc<NodeKey>,
    /// Whether all state is lost at a restart. Acknowledged changes are then not durable.
    pub in_memory: bool,
}

/// The parts of a follower.
pub struct FollowerPart {
    /// The follower's connections and standing, as its supers report them.
    pub view: watch::Receiver<FollowerView>,
    /// The parts that accept and store records.
    pub records: RecordsPart,
}

/// The parts of a validator.
pub struct ValidatorPart {
    /// The validator's connections to supers.
    pub view: watch::Receiver<ValidatorView>,
    /// Signs batches of records.
    pub signer: Signer,
    /// The parts that accept and store records.
    pub records: RecordsPart,
}

/// The parts of a bootstrap node.
pub struct BootstrapPart {
    /// The directory that it serves.
    pub directory: watch::Receiver<Option<Arc<Directory>>>,
    /// The same directory in its signed form.
    pub envelope: watch::Receiver<Vec<u8>>,
}

/// The parts of a node that accepts records and stores sealed ones. Parts that need the cluster's genesis are `None`
/// until it is known.
#[derive(Clone)]
pub struct RecordsPart {
    /// The cluster, once known.
    pub cluster: watch::Receiver<Option<ClusterId>>,
    /// Submits records to the supers.
    pub ingress: Ingress,
    /// Fetches single records from validators.
    pub sync: watch::Receiver<Option<RecordSync>>,
    /// The stored records.
    pub store: watch::Receiver<Option<Arc<Records>>>,
    /// The stored records of earlier cluster incarnations.
    pub archive: Archive,
    /// The log index up to which sealed batches are stored.
    pub sealed_index: watch::Receiver<LogIndex>,
    /// Whether anybody may submit raw bodies, which this node then signs and pays for.
    pub accepts_raw: bool,
    /// The addresses of supers and validators.
    pub directory: watch::Receiver<Option<Arc<Directory>>>,
}

impl Context {
    /// The super's part; `None` on a node of another role.
    #[must_use]
    pub const fn as_super(&self) -> Option<&SuperPart> {
        match &self.part {
            Part::Super(part) => Some(part),
            Part::Follower(_) | Part::Validator(_) | Part::Bootstrap(_) => None,
        }
    }

    /// The node's records; `None` on a node that accepts none.
    #[must_use]
    pub const fn records(&self) -> Option<&RecordsPart> {
        match &self.part {
            Part::Follower(part) => Some(&part.records),
            Part::Validator(part) => Some(&part.records),
            Part::Super(_) | Part::Bootstrap(_) => None,
        }
    }

    /// The validator's part; `None` on a node of another role.
    #[must_use]
    pub const fn as_validator(&self) -> Option<&ValidatorPart> {
        match &self.part {
            Part::Validator(part) => Some(part),
            Part::Super(_) | Part::Follower(_) | Part::Bootstrap(_) => None,
        }
    }

    /// The follower's part; `None` on a node of another role.
    #[must_use]
    pub const fn as_follower(&self) -> Option<&FollowerPart> {
        match &self.part {
            Part::Follower(part) => Some(part),
            Part::Super(_) | Part::Validator(_) | Part::Bootstrap(_) => None,
        }
    }

    /// How long the node has been running, ms.
    #[must_use]
    pub fn uptime_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
