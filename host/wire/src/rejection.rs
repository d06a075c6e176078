//! The reasons for which records, or the stream of a validator, are rejected.

use std::fmt;

use crate::codes::codes;

codes! {
    /// A reason to reject records or a validator.
    RejectionCode:
    /// A queue is full.
    Busy "busy",
    /// The node is stopping.
    Stopping "stopping",
    /// No answer arrived in time: the records may have been ordered or not.
    OutcomeUnknown "outcome_unknown",
    /// The group has no leader.
    NoLeader "no_leader",
    /// No super can be reached.
    NoSuper "no_super",
    /// The forwarding node is neither a member of the queue nor a validator.
    NotANode "not_a_node",
    /// A signature or a header is invalid.
    Forged "forged",
    /// The forwarding node's signed message has expired.
    Expired "expired",
    /// The cluster's state rejected the whole batch.
    Refused "refused",
    /// A bug, on this node or on the other one.
    Internal "internal",
    /// The validator belongs to another cluster.
    WrongCluster "wrong_cluster",
    /// The cluster orders no records until it is restored.
    LostHistory "lost_history",
    /// The validator is not in the set.
    NotAValidator "not_a_validator",
    /// The message cannot be read.
    Malformed "malformed",
}

impl RejectionCode {
    /// Whether the node that forwarded the records should retry them with another super.
    pub const fn can_retry(&self) -> bool {
        matches!(
            self,
            Self::NoLeader | Self::NoSuper | Self::OutcomeUnknown | Self::Stopping | Self::NotANode | Self::Refused
        )
    }
}

/// A rejection, with its reason in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRejection {
    /// The reason.
    pub code: RejectionCode,
    /// What happened, in one sentence.
    pub detail: String,
}

impl RecordRejection {
    pub fn new(code: RejectionCode, detail: impl Into<String>) -> Self {
        Self { code, detail: detail.into() }
    }
}

impl fmt::Display for RecordRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.name(), self.detail)
    }
}
