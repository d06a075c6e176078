//! The values of fields that name a kind or a state, where the kernel has no enum for them.

use kernel::named_enum;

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
        ReplacesScheduled = "replaces_scheduled",
        ReplacedAfterFaults = "replaced_after_faults",
        /// The super could not try the policy, which is no pass.
        NoResult = "no_result",
        /// Such as abandoned memory, refused records or another fee.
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
