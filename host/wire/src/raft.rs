//! The limits of the messages between the supers of a group, and an operator's request to change that group. The crate
//! `raft` converts these messages itself, because most of them carry types of openraft.

use kernel::{Digest, NodeId};

use crate::codes::codes;

/// Maximum size of a command in the log, in bytes. The settlement of the largest cluster fits, with checks and with
/// policies that change as much memory as they may by default. A settlement that does not fit would stop all rounds.
pub const COMMAND_BYTES: usize = 128 << 20;
/// Maximum size of a log entry, in bytes: a command and its position.
pub const ENTRY_BYTES: usize = COMMAND_BYTES + (1 << 10);
/// Usual maximum size of the entries in one append, in bytes. Only the last entry may exceed it.
pub const APPEND_BYTES: usize = 1 << 20;
/// Maximum number of entries in one append: as many as openraft passes at once.
pub const APPEND_ENTRIES: usize = 1_024;
/// Maximum number of commands in one forward request.
pub const FORWARD_COMMANDS: usize = 256;
/// Usual maximum size of the commands in one forward request, in bytes. Only the last command may exceed it.
pub const FORWARD_BYTES: usize = 1 << 20;
/// Maximum size of a piece of a snapshot, in bytes. Pieces are small so that they do not delay other messages on the
/// connection.
pub const PIECE_BYTES: usize = 256 << 10;
/// Maximum size of the last applied entry in a snapshot's head, in bytes. Most of these bytes are the members of the
/// group and their addresses.
pub const LAST_APPLIED_BYTES: usize = 64 << 10;
/// Maximum size of a message, in bytes. The largest message is an append that is almost full, plus one entry of maximum
/// size.
pub const MESSAGE_BYTES: usize = ENTRY_BYTES + APPEND_BYTES + (64 << 10);
/// Maximum length of `host:port`, in bytes: the longest domain name, and a port.
pub const ADDRESS_BYTES: usize = 253 + 6;
/// Maximum length of a super's display name, in bytes.
pub const NAME_BYTES: usize = 64;
/// Maximum number of replicas in an introduction: those of a full group, and some that were removed.
pub const REPLICAS: usize = 64;

/// An operator's membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a super as a learner.
    Add {
        key: NodeId,
        /// `host:port` of its gRPC server, at most [`ADDRESS_BYTES`] printable characters.
        address: String,
    },
    /// Makes a learner a voter.
    Promote(NodeId),
    /// Removes a super.
    Remove(NodeId),
}

/// An operator's membership change, with its condition and reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeRequest {
    pub change: MembershipChange,
    /// Reject the change unless the last membership change has this log index; `None` = no condition.
    pub expected_index: Option<u64>,
    /// The operator's reason; may be empty.
    pub reason: String,
    /// The replica that the first attempt found to promote or remove, or the lowest id that an added replica can have.
    /// If the change has been made for it, the answer is that of the first attempt. `None` = this is the first attempt.
    pub target: Option<u64>,
    /// The name of a named operator, and the digest of the token.
    pub operator: Option<(String, Digest)>,
}

impl From<MembershipChange> for ChangeRequest {
    /// A request without a condition or a reason.
    fn from(change: MembershipChange) -> Self {
        Self { change, expected_index: None, reason: String::new(), target: None, operator: None }
    }
}

codes! {
    /// Why a membership change or a transfer of leadership was refused.
    RefusalCode:
    /// The super is a member already, or a voter already.
    AlreadyMember "already_member",
    /// No member, or no suitable voter, has the key.
    UnknownMember "unknown_member",
    /// The group has no free replica or seat.
    Full "full",
    /// A super that is needed does not answer.
    Unreachable "unreachable",
    /// The learner lacks too many entries.
    NotCaughtUp "not_caught_up",
    /// No majority would answer, before or after the change.
    Quorum "quorum",
    /// Another change is under way.
    Busy "busy",
    /// The super declined to become a replica.
    OfferDeclined "invitation",
    /// Two processes run as the same replica.
    DuplicateReplica "twice",
    /// The group has changed since the expected log index.
    Changed "changed",
    /// The operator's token is not valid, or openraft rejected the change.
    Refused "refused",
    /// This super has no leadership to transfer.
    NotLeader "not_leader",
    /// No other voter could take over leadership.
    OnlyVoter "alone",
}
