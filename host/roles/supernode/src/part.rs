//! The data of a running super, which its routes read.

use std::sync::Arc;

use kernel::NodeId;
use net::announce::AnnouncedNodes;
use net::keys::NodeKey;
use store::Store;
use tokio::sync::watch;

use crate::alerts::Alerts;
use crate::audit_reports::AuditReports;
use crate::checks::Checker;
use crate::connected_followers::ConnectedFollowers;
use crate::early_warnings::LatestWarnings;
use crate::group::Group;
use crate::joining::ListedNodes;
use crate::metrics::SuperMetrics;
use crate::policy_manager::PolicyManager;
use crate::records::hub::Hub;
use crate::records::relay::Relay;
use crate::rounds::main_loop::PingOrder;
use crate::shadow::Shadows;

/// Handles to the parts of a super.
pub struct SuperPart {
    pub node: NodeId,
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
    /// Checks the members' services, and has the latest results.
    pub checks: Checker,
    /// The results of shadow policies.
    pub shadows: Shadows,
    /// The early warnings of the last settled round.
    pub warnings: LatestWarnings,
    /// Whether anonymous readers get the inputs and components of policies.
    pub public_inputs: bool,
    /// The URL that this super announces to the owners of nodes.
    pub public_url: Option<String>,
    /// Whether the address that this super gives to other nodes is a loopback address.
    pub advertises_loopback: bool,
    /// The validators that are attached here.
    pub hub: Hub,
    /// Fetches sealed records from the validators, for backups.
    pub relay: Relay,
    /// How far the validators have checked the rounds. They report only to the leader.
    pub audit_reports: AuditReports,
    /// Problems that need an operator.
    pub alerts: Alerts,
    /// The key that signs the directory.
    pub key: Arc<NodeKey>,
    /// Whether all state is lost at a restart. Acknowledged changes are then not durable.
    pub in_memory: bool,
    pub metrics: Arc<SuperMetrics>,
}

impl SuperPart {
    /// The supers without a report in the last round, and this one while it compiles an active policy.
    pub fn seats_outside_rounds(&self, state: &kernel::State) -> Vec<kernel::Seat> {
        let is_compiling = self.policies.is_compiling_active(state);
        let outside =
            state.group.seats.iter().filter(|row| !row.reported || is_compiling && row.holder.node == self.node);
        outside.map(|row| row.seat).collect()
    }
}
