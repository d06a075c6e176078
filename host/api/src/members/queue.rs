//! The queue of members as JSON.

use kernel::model::members::Member;
use kernel::{NodeId, Standing};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json::non_empty;
use crate::paging::PageLinks;
use crate::typed::Typed;

/// A member's position in the queue, as of the last settled round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QueueEntry {
    /// Position from 1, in the ping order of the last settled round. The order of the current round is secret.
    pub position: u64,
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// Address that the member reports in its pongs; null if the client may not see addresses.
    pub address: Option<String>,
    /// `good`, `warned`, `suspended`, `banned` or `probation`.
    #[schema(value_type = String)]
    pub standing: Typed<Standing>,
}

impl QueueEntry {
    /// Reads a member's entry from the state.
    pub fn of(position: u64, node: &NodeId, member: &Member, shows_addresses: bool) -> Self {
        Self {
            position,
            node: node.into(),
            name: non_empty(&member.profile.name),
            address: member.profile.address.clone().filter(|_| shows_addresses),
            standing: member.hot.standing.into(),
        }
    }
}

/// The queue after the last settled round.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Queue {
    /// The last settled round, 0 before the first.
    pub round: u64,
    /// The members in the ping order of the last settled round, followed by members that joined since. Later pages use
    /// the order of the first page.
    pub queue: Vec<QueueEntry>,
    /// The members that are excluded because of their protocol version; null if there are none, or if the queue is not
    /// empty.
    pub outdated: Option<Outdated>,
    /// Number of members on all pages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// Members that are excluded because of their protocol version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Outdated {
    /// Number of members.
    pub members: u64,
    /// The accepted range of protocol versions.
    pub accept_versions: String,
}
