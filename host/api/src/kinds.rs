//! The values of fields that name a kind or a state, where the kernel has no enum for them.

use kernel::model::records::Verdict;
use kernel::model::rounds::{Condition, Observation, RoundFacts};
use kernel::named_enum;

use crate::members::CauseKind;

/// The event that tells a reader of a stream that it has missed others.
pub const LAGGED: &str = "lagged";

named_enum! {
    /// The `status` of a maintenance window.
    pub enum WindowStatus {
        Planned = "planned",
        Active = "active",
        Over = "over",
    }
}

named_enum! {
    /// The `kind` of a change that a sync makes to the values of a label.
    #[derive(PartialOrd, Ord)]
    pub enum LabelEffect {
        Removed = "removed",
        Replaced = "replaced",
    }
}

named_enum! {
    /// The `state` of a record.
    pub enum RecordState {
        Ordered = "ordered",
        Signed = "signed",
        Refused = "refused",
    }
}

impl RecordState {
    /// The state of a sealed record.
    pub const fn of(verdict: &Verdict) -> Self {
        match verdict {
            Verdict::Signed => Self::Signed,
            Verdict::Refused(_) => Self::Refused,
        }
    }
}

named_enum! {
    /// A member's `place` in the queue.
    pub enum Place {
        Out = "out",
        Entering = "entering",
        Queued = "queued",
        Leaving = "leaving",
        Outdated = "outdated",
    }
}

named_enum! {
    /// A policy's `state` in its slot.
    pub enum PolicyState {
        Active = "active",
        Previous = "previous",
        Scheduled = "scheduled",
        Shadow = "shadow",
        Staged = "staged",
    }
}

named_enum! {
    /// A policy's `state` on a super or validator.
    pub enum Readiness {
        Ready = "ready",
        Waiting = "waiting",
        Failed = "failed",
    }
}

named_enum! {
    /// The `kind` of a concern about a candidate policy.
    pub enum ConcernKind {
        Faults = "faults",
        PaysNobody = "pays_nobody",
        ExcludesMost = "excludes_most",
        FailsEveryNode = "fails_every_node",
        RefusesMost = "refuses_most",
        PaysAgain = "pays_again",
        RolledBack = "rolled_back",
        /// An automatic rollback from before feature level 16 has replaced the policy.
        ReplacedAfterFaults = "replaced_after_faults",
        /// The super could not try the policy, which is no pass.
        NoResult = "no_result",
        /// The file of `policy apply` has another value for a cluster setting. No super reports this.
        SettingDiffers = "setting_differs",
        ReplacesScheduled = "replaces_scheduled",
        /// Such as abandoned memory or another fee.
        Other = "other",
    }
}

named_enum! {
    /// Who changed a standing, if it was no operator.
    pub enum AutomaticMove {
        Policy = "policy",
        Host = "host",
    }
}

named_enum! {
    /// `what` happened in an event of the kind `record`.
    pub enum RecordEventKind {
        Sealed = "sealed",
        Stuck = "stuck",
        Validators = "validators",
    }
}

named_enum! {
    /// `what` happened in an event of the kind `owner`.
    pub enum OwnerEventKind {
        Maintenance = "maintenance",
        MaintenanceEnded = "maintenance_ended",
        Retired = "retired",
        Objection = "objection",
        Accepted = "accepted",
        Rejected = "rejected",
        OwnerSet = "owner_set",
        PayoutAddress = "payout_address",
        KeyAnnounced = "key_announced",
        KeyReplaced = "key_replaced",
    }
}

named_enum! {
    /// The `code` of a warning about closing or returning a payout.
    pub enum PayoutWarningCode {
        Empty = "empty",
        SimilarName = "similar_name",
        NoCutOff = "no_cut_off",
        NoAfter = "no_after",
        RoundedToZero = "rounded_to_zero",
        PriceNotKept = "price_not_kept",
        SameAddress = "same_address",
        OtherOwner = "other_owner",
        Requested = "requested",
        ChangedRows = "changed_rows",
    }
}

named_enum! {
    /// How a member was seen in one of the rounds up to the explained one.
    pub enum RecentRound {
        Up = "up",
        Down = "down",
        FailedCheck = "failed",
        Doubtful = "suspect",
        Maintenance = "maintenance",
        Unknown = "unknown",
        /// Not in the queue.
        Out = "out",
    }
}

impl RecentRound {
    /// The mark of a round in which the member was in the queue.
    pub fn of(facts: RoundFacts) -> Self {
        match facts.condition {
            Condition::Up => Self::Up,
            Condition::Down if facts.observation == Observation::FailedCheck => Self::FailedCheck,
            Condition::Down => Self::Down,
            Condition::Doubtful => Self::Doubtful,
            Condition::Maintenance => Self::Maintenance,
            Condition::Unobserved => Self::Unknown,
            Condition::Out => Self::Out,
        }
    }
}

named_enum! {
    /// The `cause` of a piece of advice.
    pub enum AdviceCause {
        NoConnection = "no_connection",
        NoAnswer = "no_answer",
        LateAnswer = "late_answer",
        InvalidMessages = "invalid_messages",
        FailedCheck = "failed_check",
        Silent = "silent",
        Stopped = "stopped",
        Banned = "banned",
        Outdated = "outdated",
        RunsAgain = "runs_again",
        Unknown = "unknown",
        Unjudged = "unjudged",
        Unchecked = "unchecked",
        Left = "left",
        Refused = "refused",
        Policy = "policy",
        Operator = "operator",
        OutOfTurn = "out_of_turn",
        Recovering = "recovering",
        Probation = "probation",
        Expelled = "expelled",
        Retired = "retired",
        Maintenance = "maintenance",
        Objection = "objection",
        Object = "object",
        Incident = "incident",
        EarlierBan = "earlier_ban",
        PayoutAddress = "payout_address",
        Dropped = "dropped",
        ChecksOff = "checks_off",
        Unclaimed = "unclaimed",
        Verify = "verify",
    }
}

impl From<CauseKind> for AdviceCause {
    fn from(kind: CauseKind) -> Self {
        match kind {
            CauseKind::NoConnection => Self::NoConnection,
            CauseKind::NoAnswer => Self::NoAnswer,
            CauseKind::LateAnswer => Self::LateAnswer,
            CauseKind::InvalidMessages => Self::InvalidMessages,
            CauseKind::FailedCheck => Self::FailedCheck,
            CauseKind::Silent => Self::Silent,
            CauseKind::Stopped => Self::Stopped,
            CauseKind::Banned => Self::Banned,
            CauseKind::Outdated => Self::Outdated,
            CauseKind::RunsAgain => Self::RunsAgain,
            CauseKind::Unknown => Self::Unknown,
        }
    }
}
