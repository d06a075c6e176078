//! Why a command was refused.

use minicbor::{Decode, Encode};

use crate::model::access::{OperatorError, PermitError};
use crate::model::approvals::ApprovalError;
use crate::model::members::{AdmissionError, KeyError, MaintenanceError, ObjectionError};
use crate::model::points::PayoutError;
use crate::{Digest, NodeId, Points, RoundId, Seat, Term};

/// Why a command was refused. Every replica gives the same refusal. An over-claim is refused, but still costs its
/// penalty.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Rejection {
    /// The cluster exists already.
    #[n(0)]
    AlreadyFounded,
    /// The cluster does not exist yet.
    #[n(1)]
    ClusterNotCreated,
    /// The term is not above the last one.
    #[n(2)]
    StaleTerm {
        /// The current term.
        #[n(0)]
        term: Term,
    },
    /// The settlement is not for the next round, does not fit the queue, or was made with policies or settings that are
    /// not active.
    #[n(3)]
    StaleSettlement {
        /// The last settled round.
        #[n(0)]
        settled: RoundId,
        /// What does not match.
        #[n(1)]
        why: String,
    },
    /// No such member.
    #[n(4)]
    UnknownNode,
    /// The node already has another role in the cluster.
    #[n(5)]
    WrongRole,
    /// The member is banned.
    #[n(6)]
    Banned {
        /// Last round of the ban.
        #[n(0)]
        until: RoundId,
        /// Reason of the ban.
        #[n(1)]
        reason: String,
    },
    /// The protocol version is not accepted.
    #[n(7)]
    OutdatedVersion {
        /// The accepted versions.
        #[n(0)]
        accept: String,
    },
    /// The queue, the table of members, the network group or the set of validators is full.
    #[n(8)]
    Full {
        /// What is full, and its limit.
        #[n(0)]
        what: String,
    },
    /// Too many joins in this round, or too many hellos, goodbyes or claims of one key. Retry later.
    #[n(9)]
    SlowDown,
    /// A value is invalid: for example, a name is too long or has characters that are not allowed.
    #[n(10)]
    Malformed {
        /// What is malformed, and how to correct it unless a command does that.
        #[n(0)]
        what: String,
        #[n(1)]
        cure: Option<Cure>,
    },
    /// More was claimed than was earned. Nothing is paid.
    #[n(11)]
    Overclaim {
        /// The penalty that was taken.
        #[n(0)]
        penalty: Points,
        /// Earned points left.
        #[n(1)]
        earned: Points,
    },
    /// The sequence is not above the last one used.
    #[n(12)]
    StaleSequence {
        /// The lowest sequence that can be used.
        #[n(0)]
        next: u64,
    },
    /// The signed payload has expired.
    #[n(13)]
    Expired {
        /// The cluster's time, ms since 1970.
        #[n(0)]
        now_ms: u64,
    },
    /// The signed payload expires too far ahead.
    #[n(14)]
    ExpiresTooLate {
        /// The latest expiry that is accepted now, ms since 1970.
        #[n(0)]
        latest_ms: u64,
    },
    /// Nothing is earned, or the amount does not cover the fee of a new wallet.
    #[n(15)]
    NothingToPay {
        /// The least amount that can be paid.
        #[n(0)]
        least: Points,
        #[n(1)]
        earned: Points,
    },
    /// A setting is invalid. None of the changes were applied.
    #[n(16)]
    Setting {
        /// The setting.
        #[n(0)]
        key: String,
        /// Why it is invalid.
        #[n(1)]
        error: crate::SettingError,
    },
    /// No such policy in the slot, or the component of a policy to stage was not uploaded.
    #[n(17)]
    UnknownPolicy,
    /// The slot has neither a previous policy nor a scheduled one.
    #[n(18)]
    NothingToRollBack,
    /// Too few supers have acknowledged the policy: a majority is needed.
    #[n(20)]
    NotReady {
        /// Seats of the supers that have not acknowledged it.
        #[n(0)]
        missing: Vec<Seat>,
    },
    /// The policy cannot become active in this round, because it is too early.
    #[n(21)]
    TooEarly {
        /// The earliest round in which it can become active.
        #[n(0)]
        earliest: RoundId,
    },
    /// A piece is invalid: out of order, too big, or the complete component has another digest.
    #[n(22)]
    BadChunk {
        /// Bytes received so far; send from there.
        #[n(0)]
        received: u32,
        /// What does not match.
        #[n(1)]
        why: String,
    },
    /// No round is settled yet.
    #[n(23)]
    NothingSettled,
    /// A duration or amount is out of its bounds.
    #[n(24)]
    OutOfBounds {
        /// The value that is out of bounds.
        #[n(0)]
        what: String,
        /// Smallest valid value.
        #[n(1)]
        min: u64,
        /// Largest valid value.
        #[n(2)]
        max: u64,
    },
    /// The subject of the decision has changed since it was read. Nothing was done.
    #[n(25)]
    Changed {
        /// The current tag.
        #[n(0)]
        tag: Digest,
    },
    /// The slot `signing` has no policy, so that records cannot be evaluated.
    #[n(26)]
    NoPolicy,
    /// There are no validators, so that records cannot be signed.
    #[n(27)]
    NoValidators,
    /// Too many records wait for signatures, or have not expired yet.
    #[n(28)]
    RecordsFull {
        /// What is full.
        #[n(0)]
        what: String,
    },
    /// The wallet has too few points.
    #[n(29)]
    Insufficient {
        #[n(0)]
        needed: Points,
        /// Points in the wallet.
        #[n(1)]
        balance: Points,
    },
    /// No such batch, or it is sealed.
    #[n(30)]
    UnknownBatch,
    /// A newer attempt at the batch has started.
    #[n(31)]
    StaleAttempt {
        /// The current attempt.
        #[n(0)]
        attempt: u32,
    },
    /// The set of validators has changed.
    #[n(32)]
    StaleSet {
        /// The current version of the set.
        #[n(0)]
        version: u64,
    },
    /// The signatures are not a valid proof.
    #[n(33)]
    Unsigned {
        /// What is wrong with them.
        #[n(0)]
        why: String,
    },
    /// No such validator in the set.
    #[n(34)]
    UnknownValidator,
    /// Too few validators have acknowledged the policy.
    #[n(35)]
    ValidatorsNotReady {
        /// Validators that have acknowledged it.
        #[n(0)]
        ready: u32,
        /// Validators that must acknowledge it.
        #[n(1)]
        needed: u32,
    },
    /// The sequence was used for another claim or transfer of the same key. Nothing was done.
    #[n(36)]
    SequenceUsed {
        /// The lowest sequence that is free.
        #[n(0)]
        next: u64,
        /// Points that the earlier request moved; 0 = it was an over-claim, and nothing was paid.
        #[n(1)]
        points: Points,
        /// The wallet that the earlier request named.
        #[n(2)]
        to: NodeId,
    },
    /// A compensation with the same key was paid already. Nothing was done.
    #[n(37)]
    PaidBefore {
        /// The last settled round when it was paid.
        #[n(0)]
        round: RoundId,
        /// When it was paid, ms since 1970.
        #[n(1)]
        now_ms: u64,
    },
    /// The compensation is so old that its key may have been dropped. Nothing was done. From feature level 10 on.
    #[n(210)]
    PossiblyPaid {
        /// The last round whose compensations the cluster may have forgotten.
        #[n(0)]
        through: RoundId,
    },
    /// A member got these points for this round in an earlier compensation. Nothing was done. From feature level 11 on.
    #[n(220)]
    LinePaid {
        #[n(0)]
        node: NodeId,
        #[n(1)]
        round: RoundId,
        #[n(2)]
        points: Points,
    },
    /// The supers with these display names have not rejoined after a restore. From feature level 11 on.
    #[n(221)]
    SupersAwaited(#[n(0)] Vec<String>),
    /// The cluster has lost history, and must be restored. From feature level 12 on.
    #[n(229)]
    LostHistory,
    /// A payout cannot be closed or returned. From feature level 6 on.
    #[n(200)]
    Payout(#[n(0)] PayoutError),
    /// The member cannot be removed. Nothing was done. From feature level 2 on.
    #[n(39)]
    NotRemovable {
        /// Why, and what to do first.
        #[n(0)]
        why: String,
    },
    /// The idempotency key was used for another request. Nothing was done.
    #[n(38)]
    KeyUsed {
        /// When the other request was applied, ms since 1970.
        #[n(0)]
        now_ms: u64,
    },
    /// A transfer with this idempotency key was applied, but its answer is no longer stored. From feature level 10 on.
    #[n(211)]
    AnswerDropped {
        /// When it was applied, ms since 1970.
        #[n(0)]
        now_ms: u64,
    },
    /// The key's sequence was restarted, and the signed payload could be from before the restart.
    #[n(84)]
    ExpiresTooEarly {
        /// The earliest expiry that is accepted, ms since 1970.
        #[n(0)]
        earliest_ms: u64,
    },
    /// The owner has retired the member.
    #[n(80)]
    Retired,
    /// A maintenance window cannot be declared or ended.
    #[n(81)]
    Maintenance(#[n(0)] MaintenanceError),
    /// An objection cannot be made or answered.
    #[n(82)]
    Objection(#[n(0)] ObjectionError),
    /// A node may not become a super or a validator.
    #[n(83)]
    Permit(#[n(0)] PermitError),
    /// The same address and port are approved for another member.
    #[n(85)]
    EndpointTaken {
        /// That member.
        #[n(0)]
        node: NodeId,
    },
    /// The command is not what its author signed. Only a dishonest or faulty super proposes one.
    #[n(86)]
    Forged,
    /// The key may not be a member.
    #[n(87)]
    Admission(#[n(0)] AdmissionError),
    /// The wrong key has signed, or a key cannot be replaced.
    #[n(88)]
    Key(#[n(0)] KeyError),
    /// The operator may not do this, or an operator cannot be added or revoked.
    #[n(89)]
    Operator(#[n(0)] OperatorError),
    /// Approvals are missing or invalid.
    #[n(90)]
    Approval(#[n(0)] ApprovalError),
}

impl Rejection {
    pub fn malformed(what: impl Into<String>) -> Self {
        Self::Malformed { what: what.into(), cure: None }
    }
}

/// What to do about a malformed request, if that takes a command. The API has the words, because it knows the commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Cure {
    /// Import the keys of a set of validators.
    #[n(0)]
    ImportKeys,
    /// Import keys from before the withdrawal of a set.
    #[n(1)]
    ImportEarlierKeys,
    /// Try a signing policy on records.
    #[n(2)]
    TestPolicy,
    /// Try a check on a URL, or only observe its results.
    #[n(3)]
    TryCheck,
    /// Delete a repeated line of a compensation, or pay it on purpose.
    #[n(4)]
    PayAgain,
    /// Rename a column of labels, or keep the labels of other members.
    #[n(5)]
    KeepOtherLabels,
    /// The present owner names the next one.
    #[n(6)]
    PassOwnerOn,
    /// The follower's own key names an owner.
    #[n(7)]
    SetOwner,
    /// Admit a key without an owner, and let its former owner name one.
    #[n(8)]
    AdmitWithoutOwner,
    /// Change the member instead of its admission.
    #[n(9)]
    SetNode,
}

impl Cure {
    pub(crate) fn of(self, what: impl Into<String>) -> Rejection {
        Rejection::Malformed { what: what.into(), cure: Some(self) }
    }
}
