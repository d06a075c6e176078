//! The outcome of `apply`: a reply for the proposer, rows for the store, and events for watchers.
//!
//! Invariant: `writes` contain every changed row. The latest rows of all outcomes, loaded into an empty state, give the
//! current state. A test checks this for many random commands.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::access::{AnsweredRequest, Attachment};
use super::checks::CheckedRound;
use super::members::{Hot, OutageRow, OwnerChange, PastBlock, PastOwner, Profile, SyncSummary, Window};
use super::points::{Payout, PayoutRow, Share, Wallet};
use super::policies::{MemoryPlace, PolicyRow, Slot, SlotRow};
use super::records::{Batch, BatchContents, OrderResult, Usage, UsageKey, Validators};
use super::rounds::Presence;
use super::standing::BanRecord;
use crate::{Amount, Digest, LogIndex, MemberNumber, Meta, NodeId, Points, RoundId, Standing, Term};

mod change;
mod history;
mod rejection;

pub use change::{ChangeLogEntry, ChangeSubject, PolicyStep};
pub use history::{LedgerLine, LineKind, Move, MoveCause, RoundRecord, SlotRecord};
pub use rejection::{Cure, Rejection};

/// All effects of one command.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The reply to the proposer.
    pub reply: Result<Reply, Rejection>,
    /// Changed rows, in order. They must be stored in one transaction.
    pub writes: Vec<RowWrite>,
    /// Events for watchers; losing one is harmless.
    pub events: Vec<ClusterEvent>,
}

/// The reply to a command that was accepted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Reply {
    /// Done, without further data.
    #[n(0)]
    Done,
    /// The member is in the queue, or enters it at the next settlement.
    #[n(1)]
    Joined {
        /// Whether it is a new member.
        #[n(0)]
        new: bool,
    },
    /// The round is settled.
    #[n(2)]
    Settled {
        #[n(0)]
        round: RoundId,
    },
    /// The claim was paid.
    #[n(3)]
    Claimed(#[n(0)] Claimed),
    /// The change applies from this round on.
    #[n(4)]
    From {
        #[n(0)]
        round: RoundId,
        /// Number of members whose policy memory does not carry over from the active policy; 0 = no memory is lost.
        #[n(1)]
        memory_empty: u64,
        /// Number of members whose strikes do not carry over from the active policy: they start at 0, or saved strikes
        /// are restored.
        #[n(2)]
        #[cbor(default)]
        strikes_reset: u64,
    },
    /// A scheduled activation does not happen, and the active policy stays.
    #[n(12)]
    Cancelled {
        /// The policy that was scheduled; `None` = the slot would have become neutral.
        #[n(0)]
        policy: Option<Digest>,
        /// The round after the last settled one.
        #[n(1)]
        next: RoundId,
    },
    /// Members or lines were changed.
    #[n(5)]
    Changed {
        /// Number of changed members or lines; for an accepted round, the number of members that were up.
        #[n(0)]
        count: u64,
    },
    /// An operator's maintenance window, and the number of members that did not have it already.
    #[n(170)]
    Maintenance {
        #[n(0)]
        count: u64,
        #[n(1)]
        window: Window,
    },
    /// A piece of a component was stored. The next piece must begin at offset `bytes`.
    #[n(6)]
    Received {
        /// Bytes received so far.
        #[n(0)]
        bytes: u32,
    },
    /// The candidate is staged.
    #[n(7)]
    Staged {
        #[n(0)]
        policy: Digest,
        /// Like `memory_empty` of [`Reply::From`], if the candidate were activated.
        #[n(1)]
        memory_empty: u64,
        /// Like `strikes_reset` of [`Reply::From`], if the candidate were activated.
        #[n(2)]
        #[cbor(default)]
        strikes_reset: u64,
        /// The oldest candidate, if it was removed because the slot had too many.
        #[n(3)]
        removed: Option<Removed>,
    },
    /// The result for each record, in order.
    #[n(8)]
    Ordered(#[n(0)] Vec<OrderResult>),
    /// The transfer was done.
    #[n(9)]
    Transferred(#[n(0)] Transferred),
    /// The payout is closed, or rows of it are returned.
    #[n(10)]
    Payout {
        #[n(0)]
        payout: Box<Payout>,
        /// `false` if an earlier command has done that, and this one has moved nothing.
        #[n(1)]
        is_new: bool,
        /// The rows that this command has returned; `None` for a close, and below feature level 8.
        #[n(2)]
        returned: Option<Share>,
    },
    /// The list equals the rows of the sync.
    #[n(11)]
    Synced(#[n(0)] SyncSummary),
}

/// A candidate that a newer one replaced.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Removed {
    #[n(0)]
    pub policy: Digest,
    /// Its name, from its description.
    #[n(1)]
    pub name: String,
}

/// A transfer that was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Transferred {
    /// Points that left the wallet.
    #[n(0)]
    pub amount: Points,
    /// Points that the other wallet got: `amount` less the fee for a new wallet.
    #[n(1)]
    pub credited: Points,
    /// Balance of the paying wallet afterwards.
    #[n(2)]
    pub wallet: Points,
}

/// A paid claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Claimed {
    /// The requested amount.
    #[n(0)]
    pub amount: Amount,
    /// Points that the wallet got.
    #[n(1)]
    pub paid: Points,
    /// Earned points left.
    #[n(2)]
    pub earned: Points,
    /// The wallet's balance after the claim.
    #[n(3)]
    pub wallet: Points,
}

/// One row for the store. The kinds from [`RowWrite::Round`] on are not part of the state.
#[derive(Clone, Debug, PartialEq)]
pub enum RowWrite {
    /// The single row of cluster-wide values.
    Meta(Box<Meta>),
    /// The part of a member that does not change in every round; `None` = the member was forgotten.
    Profile(NodeId, Option<Box<Profile>>),
    /// The part of members that changes each round, in blocks of 256 member numbers: the block (number / 256), then its
    /// members in order of number. Empty = the block has no members.
    Hot(u32, Vec<(MemberNumber, Hot)>),
    /// The uptime and failures of a block of members in the last month; `None` = the block has no members.
    Pasts(u32, Option<Arc<PastBlock>>),
    /// A wallet; `None` = dropped.
    Wallet(NodeId, Option<Wallet>),
    Slot(Slot, Box<SlotRow>),
    /// A policy that is staged or in use; `None` = dropped.
    Policy(Digest, Option<Box<PolicyRow>>),
    /// A complete component; `None` = dropped.
    Component(Digest, Option<Arc<[u8]>>),
    /// The part of an incomplete upload at an offset, with the size of the component; `None` = complete or abandoned.
    Upload(Digest, u32, Option<(u32, Vec<u8>)>),
    /// Policy memory of one block of members.
    Memory {
        /// Slot of the policy.
        slot: Slot,
        place: MemoryPlace,
        /// Member number / 256.
        block: u32,
        /// One row of the same size for each of 256 member numbers; `None` = all zero.
        bytes: Option<Vec<u8>>,
    },
    /// The set of validators.
    Validators(Box<Validators>),
    /// A batch of records; `None` = it is no longer needed.
    Batch(u64, Option<Arc<Batch>>),
    /// The records of an unsealed batch; `None` = the batch is sealed.
    Contents(u64, Option<Arc<BatchContents>>),
    /// An author's records in a day; `None` = dropped.
    Usage(UsageKey, Option<Usage>),
    /// An operator's request with an idempotency key, by its log index; `None` = dropped.
    Answered(LogIndex, Option<AnsweredRequest>),
    /// The summary of a payout, by its number. It is never dropped, and only a return changes it.
    Payout(Box<Payout>),
    /// `None` = dropped.
    Attachment(LogIndex, Option<Arc<Attachment>>),

    /// A settled round.
    Round(Box<RoundRecord>),
    /// A change of standing.
    Move(Box<Move>),
    /// A line of the ledger. The pay of a round is not in such lines, but in its [`RowWrite::Round`].
    Line(LedgerLine),
    /// A line of the change log.
    Change(ChangeLogEntry),
    /// A ban with its grounds, in addition to its [`RowWrite::Move`].
    Ban(Box<BanRecord>),
    /// An outage that has ended.
    Outage(Box<OutageRow>),
    /// An owner key has lost a member.
    PastOwner(Box<PastOwner>),
    /// All rows of the payout with this number. Unlike history, they are stored permanently.
    PayoutRows(u32, Arc<[PayoutRow]>),
}

/// An event for watchers. Its content can also be read from state or history.
#[derive(Clone, Debug, PartialEq)]
pub enum ClusterEvent {
    /// A round was settled.
    Round(Box<RoundRecord>),
    /// The checks of a round that is being settled. It comes before [`ClusterEvent::Round`].
    Checked(Arc<CheckedRound>),
    /// A member's standing changed.
    Moved(Box<Move>),
    /// A claim was paid or penalised.
    Claimed {
        /// The member that claimed.
        node: NodeId,
        /// The paid claim, or the penalty and the earned points left.
        answer: Result<Claimed, (Points, Points)>,
    },
    /// A policy was staged, scheduled or activated, or something else happened to it.
    Policy {
        slot: Slot,
        /// The policy; `None` = the slot is neutral.
        policy: Option<Digest>,
        kind: PolicyEventKind,
        /// The round from which it applies, or in which it happened.
        round: RoundId,
        /// Details for people; may be empty.
        detail: String,
    },
    /// Several rounds in a row were suspect. An operator should decide whether the missing members are really gone.
    AskOperator {
        round: RoundId,
        /// Number of suspect rounds in a row.
        rounds: u32,
    },
    /// An owner's request took effect, or an operator answered an objection.
    Owner {
        /// The member.
        node: NodeId,
        /// Cluster time, ms since 1970.
        now_ms: u64,
        /// The effect.
        change: OwnerChange,
    },
    /// A payout was closed.
    Payout(Box<Payout>),
    /// The leader changed.
    Leader {
        term: Term,
        /// The new leader.
        leader: NodeId,
    },
    /// Members whose streams must be closed: they were banned, have an outdated version or said goodbye.
    Disconnect(Vec<NodeId>),
    /// An operator changed something.
    Changed(ChangeLogEntry),
    /// A batch was ordered, or another attempt at it has started.
    Ordered(Arc<Batch>),
    /// A batch was sealed.
    Sealed(Arc<Batch>),
    /// The set of validators changed, or the name or address of one.
    Validators {
        /// Version of the set.
        version: u64,
    },
}

/// The status that a member receives after a settlement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    pub node: NodeId,
    /// The settled round.
    pub round: RoundId,
    /// Whether it was up in the round.
    pub presence: Presence,
    pub standing: Standing,
    /// Reason for the standing; empty if there is none.
    pub reason: String,
    pub earned: Points,
    /// Its own wallet's points.
    pub wallet: Points,
    /// Last round of its ban or suspension; `None` if there is none, or if the suspension has no fixed end.
    pub until: Option<RoundId>,
}

crate::named_enum! {
    /// What happened in a [`ClusterEvent::Policy`].
    pub enum PolicyEventKind {
        Staged = "staged",
        Approved = "approved",
        /// A super or a validator can run it.
        Ready = "ready",
        /// A super or a validator cannot run it.
        Unready = "unready",
        Scheduled = "scheduled",
        Active = "active",
        /// An automatic rollback is scheduled, which happens only below feature level 16.
        Returned = "returned",
        Fault = "fault",
        /// A guardrail holds its moves.
        Held = "held",
        /// The slot has no policy from this round on.
        Neutral = "neutral",
        Shadow = "shadow",
        ShadowEnded = "shadow_ended",
        /// Scheduled without the usual notice. Only followers report this.
        Emergency = "emergency",
        /// A scheduled policy will not be activated. Only followers report this.
        Cancelled = "cancelled",
    }
}
