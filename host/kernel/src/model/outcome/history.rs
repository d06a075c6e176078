//! Rows of history. `apply` writes them and never reads them.

use minicbor::{Decode, Encode};

use crate::model::checks::CheckCounts;
use crate::model::members::RecordedFacts;
use crate::model::points::Account;
use crate::model::policies::{Fault, Slot};
use crate::model::rounds::{Exception, GuardResult};
use crate::{AuthMethod, Digest, LogIndex, MemberNumber, NodeId, Points, RoundId, Standing, Term};

/// A settled round as stored in history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RoundRecord {
    #[n(0)]
    pub round: RoundId,
    /// The term in which it was observed.
    #[n(1)]
    pub term: Term,
    /// Cluster time of the settlement, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
    /// Log index of the entry that caused it.
    #[n(3)]
    pub index: LogIndex,
    /// SHA-256 of the settlement's command: the seed of the next round.
    #[n(4)]
    pub digest: Digest,
    /// Whether the guard trusts the round, and if not, why.
    #[n(5)]
    pub guard_result: GuardResult,
    /// Number of members that were up, down and unknown.
    #[n(6)]
    pub counts: (u32, u32, u32),
    /// Each slot's part, in order of slot.
    #[n(7)]
    pub slots: Vec<SlotRecord>,
    /// Version of the settings that applied.
    #[n(8)]
    pub settings_version: u64,
    #[n(9)]
    pub issued: Points,
    /// Moves to a worse or better standing.
    #[n(10)]
    pub moves: u32,
    /// New bans that were deferred by the cap per round.
    #[n(11)]
    pub deferred: u32,
    /// Moves that the cap over time paused until an operator approves them.
    #[n(12)]
    pub held: u32,
    /// Decisions that did not apply in full: ban lengths, points and tariffs over a limit, and points for members that
    /// are not paid.
    #[n(13)]
    pub clamped: u32,
    /// Numbers of the members in the round's queue, ascending.
    #[n(14)]
    pub members: Vec<MemberNumber>,
    /// [`Presence`](crate::model::rounds::Presence) codes, in the order of `members`.
    #[cbor(n(15), with = "minicbor::bytes")]
    pub presence: Vec<u8>,
    /// Points that each member got or lost, in the order of `members`.
    #[n(16)]
    pub points: Vec<i64>,
    /// Reason codes of the reward policy, in the order of `members`; empty when there was no decision.
    #[n(17)]
    pub reasons: Vec<u16>,
    /// The members to which an answer of a policy did not apply as it was. A member can have several entries. `None` if
    /// there are none, and always before [`Feature::RoundExceptions`](crate::Feature::RoundExceptions).
    #[n(18)]
    pub exceptions: Option<Vec<(MemberNumber, Exception)>>,
    /// `None` if checks were off.
    #[n(19)]
    pub checks: Option<CheckCounts>,
    /// The members that answered and failed an enforced check, ascending; `None` if there are none.
    #[n(20)]
    pub failed_checks: Option<Vec<MemberNumber>>,
    /// Number of banned members that were not in the round's queue, without retired and expelled ones. `None` if there are
    /// none, and below feature level 5.
    #[n(21)]
    pub banned: Option<u32>,
    /// Like `banned`, for the members that had left the queue without a ban, and from feature level 6.
    #[n(22)]
    pub left: Option<u32>,
    /// `None` below feature level 7. Read it with [`RoundRecord::facts_of`] and [`RoundRecord::network_conditions`].
    #[n(23)]
    pub facts: Option<RecordedFacts>,
}

/// A slot's part in a settled round.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SlotRecord {
    #[n(0)]
    pub slot: Slot,
    /// The active policy; `None` if the slot had none.
    #[n(1)]
    pub policy: Option<Digest>,
    /// SHA-256 of its input; `None` if it was not called.
    #[n(2)]
    pub input: Option<Digest>,
    /// Its fault, if it failed.
    #[n(3)]
    pub fault: Option<Fault>,
    /// Whether it was called.
    #[n(4)]
    pub called: bool,
    /// Fuel that it used.
    #[n(5)]
    pub fuel: u64,
}

/// The cause of a change of standing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MoveCause {
    /// The ban policy with this digest.
    #[n(0)]
    Policy(#[n(0)] Digest),
    /// The host: a ban or a probation ended.
    #[n(1)]
    Host,
    #[n(2)]
    Operator(#[n(0)] AuthMethod),
}

/// A change of standing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Move {
    /// Log index. Index and node together identify the move.
    #[n(0)]
    pub index: LogIndex,
    /// The member.
    #[n(1)]
    pub node: NodeId,
    /// The round whose settlement caused the move. If another command caused it, the last settled round.
    #[n(2)]
    pub round: RoundId,
    /// Cluster time, ms since 1970.
    #[n(3)]
    pub now_ms: u64,
    /// Standing before.
    #[n(4)]
    pub from: Standing,
    /// Standing after.
    #[n(5)]
    pub to: Standing,
    /// Strikes after the move.
    #[n(6)]
    pub strikes: u16,
    /// Last round of a ban, or earliest return from a suspension; `None` if there is neither.
    #[n(7)]
    pub until: Option<RoundId>,
    /// Reason as text.
    #[n(8)]
    pub reason: String,
    /// The cause of the change.
    #[n(9)]
    pub by: MoveCause,
    /// The length of the rounds up to `until`, ms. `None` without `until`, and below feature level 16.
    #[n(10)]
    pub interval_ms: Option<u64>,
}

crate::named_enum! {
    /// The purpose of a ledger line.
    #[derive(Encode, Decode)]
    #[cbor(index_only)]
    pub enum LineKind {
        /// Points that a member earned in a round. They are stored only in the round's record. This line is computed from
        /// it when somebody reads the account.
        #[n(0)]
        Reward = "reward",
        /// Points that the reward policy took from a member. Stored and computed like [`LineKind::Reward`].
        #[n(1)]
        Deduction = "deduction",
        #[n(2)]
        Claim = "claim",
        /// An over-claim's penalty.
        #[n(3)]
        Penalty = "penalty",
        #[n(4)]
        Compensation = "compensation",
        /// The fee of a new wallet.
        #[n(5)]
        WalletFee = "wallet_fee",
        /// A transfer between wallets.
        #[n(6)]
        Transfer = "transfer",
        #[n(7)]
        RecordFee = "record_fee",
        /// Earned points that a payout took. The reason is its name.
        #[n(8)]
        Payout = "payout",
        /// Points that went back from a payout to the earned points. The reason is the name of the payout.
        #[n(200)]
        PayoutReturn = "payout_return",
    }
}

/// One movement of points.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LedgerLine {
    /// Log index of the entry that caused it.
    #[n(0)]
    pub index: LogIndex,
    /// Number of the line within that entry, from 0; `u32::MAX` for a line that is computed from a round's record.
    #[n(1)]
    pub part: u32,
    /// The last settled round, or the round that a compensation is for.
    #[n(2)]
    pub round: RoundId,
    /// Purpose of the line.
    #[n(3)]
    pub kind: LineKind,
    /// The account that pays.
    #[n(4)]
    pub from: Account,
    /// The account that is credited.
    #[n(5)]
    pub to: Account,
    /// Amount, above zero.
    #[n(6)]
    pub points: Points,
    /// The policy that decided it, if any.
    #[n(7)]
    pub policy: Option<Digest>,
    /// Reason; may be empty.
    #[n(8)]
    pub reason: String,
    /// Cluster time, ms since 1970.
    #[n(9)]
    pub now_ms: u64,
}
