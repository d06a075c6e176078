//! Messages between the supers of a group about their log, as plain types. [`convert`] converts them from and to
//! protobuf, and checks the limits below.

use kernel::base::id::{ClusterId, Digest, NodeId};

pub mod convert;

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
/// Maximum size of a whole snapshot, in bytes: the state of a million members with memory of 4 KiB each.
pub const SNAPSHOT_BYTES: u64 = 8 << 30;
/// Maximum size of [`SnapshotHead::last_applied`], in bytes. Most of these bytes are the members of the group and their
/// addresses.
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

/// The position of an entry in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogPosition {
    /// The term of the leader that wrote it.
    pub term: u64,
    /// Its log index; the first entry has 0.
    pub index: u64,
}

/// A replica's vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    pub term: u64,
    /// The candidate or leader that got the vote.
    pub replica: u64,
    /// Whether a majority voted for it, so that it leads.
    pub committed: bool,
}

/// The sending and the receiving replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Route {
    /// Id of the sender.
    pub from: u64,
    /// Id of the receiver.
    pub to: u64,
}

/// Entries for a replica. A request without entries is a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppendRequest {
    /// Sender and receiver.
    pub route: Route,
    /// The leader's vote.
    pub vote: Vote,
    /// The entry before the first of `entries`; `None` at the beginning of the log.
    pub previous: Option<LogPosition>,
    /// The last committed entry.
    pub committed: Option<LogPosition>,
    /// At most [`APPEND_ENTRIES`] entries in their stored encoding, with at most [`ENTRY_BYTES`] each.
    pub entries: Vec<Vec<u8>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendAnswer {
    /// The log matches the leader's up to and including this entry; `None` = no entry matches yet.
    Matching(Option<LogPosition>),
    /// The log has another entry, or none, at this position.
    Conflict(LogPosition),
    /// This replica has a higher vote: the caller no longer leads.
    HigherVote(Vote),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteRequest {
    /// Sender and receiver.
    pub route: Route,
    /// The vote that the candidate requests.
    pub vote: Vote,
    /// The last entry of the candidate.
    pub last: Option<LogPosition>,
    /// Whether the candidate is the target of a leadership transfer.
    pub is_leadership_transfer: bool,
}

/// The answer to a request for a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteAnswer {
    /// The replica's own vote.
    pub vote: Vote,
    /// Whether the candidate gets the vote.
    pub granted: bool,
    /// The replica's last entry.
    pub last: Option<LogPosition>,
}

/// The leader's request that another replica become the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeadershipTransfer {
    /// Sender and receiver.
    pub route: Route,
    /// The leader's vote.
    pub vote: Vote,
    pub target: u64,
    /// The last entry that the target must have.
    pub last: Option<LogPosition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeadershipTransferAnswer {
    /// The transfer has begun.
    Started,
    /// The vote has changed: another replica leads already.
    VoteChanged {
        /// The caller's vote.
        expected: Vote,
        /// The replica's vote.
        actual: Vote,
    },
    /// The replica lacks entries.
    NotFlushed {
        /// The last entry that the target must have.
        expected: Option<LogPosition>,
        /// The last entry that it has.
        actual: Option<LogPosition>,
    },
}

/// A part of a snapshot's transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotPart {
    /// The first part, sent once.
    Head(SnapshotHead),
    /// The bytes, in order; at most [`PIECE_BYTES`].
    Piece(Vec<u8>),
}

/// The head of a snapshot's transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotHead {
    /// Sender and receiver.
    pub route: Route,
    /// The leader's vote.
    pub vote: Vote,
    /// The position of the last applied entry and the members at that point, in their stored encoding; at most
    /// [`LAST_APPLIED_BYTES`].
    pub last_applied: Vec<u8>,
}

/// Commands that are forwarded to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardRequest {
    /// Sender and receiver.
    pub route: Route,
    /// At most [`FORWARD_COMMANDS`] commands in their stored encoding, with at most [`COMMAND_BYTES`] each.
    pub commands: Vec<Vec<u8>>,
}

/// The result of a forwarded command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandResult {
    /// The reply of `apply`, encoded as stored.
    Accepted(Vec<u8>),
    /// The rejection, encoded as stored.
    Refused(Vec<u8>),
    /// It is not known whether the command was or will be applied.
    Unknown,
}

/// The answer to a request that only a leader can handle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderAnswer<T> {
    Answer(T),
    /// The called replica is not the leader. Contains the id of the leader, if the replica knows it.
    NotLeader(Option<u64>),
}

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

/// The result of a membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeResult {
    /// Done: the id of the replica that was changed.
    Done(u64),
    /// The change was rejected.
    Refused {
        /// An error code.
        code: String,
        /// The reason and the remedy.
        detail: String,
    },
    /// It is not known whether the change was or will be made.
    Unknown,
}

/// The answer of a super that accepts an invitation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptedInvitation {
    /// Its display name, at most [`NAME_BYTES`] printable characters.
    pub name: String,
    /// A random number of the process run. If two answers have different numbers, two processes use the same key.
    pub run: u64,
}

/// Invites an empty super to be a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invitation {
    /// The cluster that the super joins.
    pub cluster: ClusterId,
    /// The id of the replica.
    pub replica: u64,
    /// If `true`, the super only checks whether it already is that replica, and changes nothing.
    pub check_only: bool,
}

/// Information that two replicas exchange in their first messages.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Introduction {
    /// `host:port` of the sender's gRPC server, at most [`ADDRESS_BYTES`] printable characters.
    pub address: String,
    /// Index of the last entry of the sender's log that changed the members.
    pub membership_index: u64,
    /// How far the replicas, including the sender, have stored the log; at most [`REPLICAS`] entries.
    pub progress: Vec<Progress>,
    /// Log index of the entry that removed the recipient from the group; `None` if it was not removed.
    pub removed_at: Option<u64>,
    /// The leader's view of the members; at most [`REPLICAS`] entries. Empty if the sender is not the leader.
    pub health: Vec<MemberHealth>,
}

/// The leader's view of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberHealth {
    /// The replica's id.
    pub replica: u64,
    /// Whether it answered within an election timeout.
    pub reachable: bool,
    /// Number of log entries that the replica lacks.
    pub lag: u64,
    /// Time since its last answer, ms; `None` before the first one in this term.
    pub since_answer_ms: Option<u64>,
    /// Whether it has reported that it is excluded, because its state differs from that of the majority.
    pub diverged: bool,
}

/// How far a replica has stored the log on its disk. Both positions consist of the term of its vote and the index of
/// its last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The replica's id.
    pub replica: u64,
    /// How often the replica has started; 0 = unknown.
    pub starts: u64,
    /// A random number that the replica chose at its latest start.
    pub run: u64,
    /// Its position at the latest start.
    pub at_start: LogPosition,
    /// The last position that the replica has acknowledged since that start.
    pub last: LogPosition,
}

/// Notifies a replica that an operator removed it from the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removal {
    /// Index of the entry that removed it.
    pub index: u64,
    /// The operator's reason; may be empty.
    pub reason: String,
}
