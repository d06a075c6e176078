//! The stored rows of policies and slots, and the [`interface`] by which policies are called.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use self::memory::legacy::OnlySavedRow;
use super::rounds::LargeDeductions;
use crate::{Digest, LogIndex, NodeId, Reply, RoundId, Seat};

pub mod columns;
pub mod failure;
pub mod interface;
pub mod memory;

pub use columns::extra::{CheckField, Extra, Observed};
pub use columns::labels::{Groups, LabelColumn};
pub use failure::{FaultSeries, FuelUse, PolicyFailure};
pub use interface::call::{Call, RoundInput};
pub use interface::columns::{Column, Members};
pub use interface::fault::{Fault, FaultKind};
pub use interface::{
    Description, Evaluation, Judgement, LimitSettings, LogLine, Policy, PolicyLimits, Reward, Slot, Tariff,
    UnknownSlot, WasiAnswers,
};
pub use memory::Memory;
pub use memory::layout::Layout;
pub use memory::memories::{LastUpdate, MemoryPlace, PresentRow, SavedRow};
pub use memory::schema::MemorySchema;

/// Marks an activation without a notice period in the change log and in events.
pub(crate) const EMERGENCY: &str = "emergency: without the notice that the settings ask for";

/// A policy that is staged or in use.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PolicyRow {
    #[n(0)]
    pub slot: Slot,
    /// Digest of its component's bytes.
    #[n(1)]
    pub component: Digest,
    /// Its config, canonical JSON.
    #[n(2)]
    pub config: String,
    /// SHA-256 of the config.
    #[n(3)]
    pub config_digest: Digest,
    /// Its description of itself.
    #[n(4)]
    pub description: Description,
    /// Seats of the supers that have compiled and self-tested it.
    #[n(5)]
    pub ready_seats: Vec<Seat>,
    /// The last settled round when it was staged.
    #[n(6)]
    pub staged: RoundId,
    /// The last settled round when it was staged, or when a slot last stopped using it. A policy that no slot uses for
    /// [`CANDIDATE_ROUNDS`](crate::base::limits::CANDIDATE_ROUNDS) is dropped.
    #[n(7)]
    #[cbor(default)]
    pub unused_since: RoundId,
    /// Seats of the supers that cannot run it, each with the reason, in order of seat.
    #[n(8)]
    #[cbor(default)]
    pub unready_seats: Vec<(Seat, String)>,
    /// Validators that have compiled and self-tested it, in order of key. Empty unless it is a signing policy.
    #[n(9)]
    #[cbor(default)]
    pub ready_validators: Vec<NodeId>,
    /// Validators that cannot run it, each with the reason, in order of key.
    #[n(10)]
    #[cbor(default)]
    pub unready_validators: Vec<(NodeId, String)>,
    /// The keys that have approved it; `None` if none has.
    #[n(11)]
    pub approvals: Option<Vec<NodeId>>,
}

impl PolicyRow {
    /// Whether any super or validator has reported that it can or cannot run the policy.
    pub(crate) const fn is_acknowledged(&self) -> bool {
        !(self.ready_seats.is_empty()
            && self.unready_seats.is_empty()
            && self.ready_validators.is_empty()
            && self.unready_validators.is_empty())
    }
}

/// The stored row of a slot.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct SlotRow {
    /// The policy that decides the round after the last settled one. `None` = the slot is neutral.
    #[n(0)]
    pub active: Option<Digest>,
    /// The policy that was active before; a rollback reactivates it.
    #[n(1)]
    pub previous: Option<Digest>,
    /// Below feature level 15, the target of an automatic rollback if there is no previous policy.
    #[n(2)]
    pub builtin: Option<Digest>,
    /// The next policy, with its first round.
    #[n(3)]
    pub scheduled: Option<ScheduledActivation>,
    /// Rounds with a deterministic fault, within the last [`FAULT_WINDOW_ROUNDS`](crate::base::limits::FAULT_WINDOW_ROUNDS).
    #[n(4)]
    pub faults: Vec<RoundId>,
    /// Number of consecutive faults because the policy exceeded its time limit.
    #[n(5)]
    pub deadline_faults: u32,
    /// Whether the guardrails hold moves of this slot until an operator accepts them.
    #[n(6)]
    pub has_held_moves: bool,
    /// The policy that the config file last named below feature level 8.
    #[n(7)]
    pub file_policy: Option<Digest>,
    /// All faults since the cluster was created.
    #[n(8)]
    pub faults_total: u64,
    /// Moves up to this round do not count towards the cap over time: an operator accepted them.
    #[n(9)]
    pub moves_accepted: RoundId,
    /// A policy that runs beside the active one, without effect.
    #[n(10)]
    #[cbor(default)]
    pub shadow: Option<ShadowRun>,
    /// The leaders during the faults that `deadline_faults` counts. `None` without such faults, and always below
    /// feature level 1.
    #[n(11)]
    pub deadline_leaders: Option<DeadlineLeaders>,
    /// The highest value of each limit since the policy became active. Contains only limits that were above their
    /// defaults.
    #[n(13)]
    pub raised_limits: Option<Vec<(String, u64)>>,
    /// The limit that made the policy's last call fail because an operator had lowered it; `None` if the call succeeded
    /// or failed for another reason.
    #[n(14)]
    pub limiting_setting: Option<String>,
    /// An operator's last rollback. Always `None` below feature level 5.
    #[n(15)]
    pub last_rollback: Option<LastRollback>,
    /// Number of the active policy's latest calls that all failed; `None` if the last one succeeded, and below feature
    /// level 5.
    #[n(16)]
    pub faults_in_a_row: Option<u32>,
    /// See [`SlotRow::failures`]. `None` if there are none, and below feature level 7.
    #[n(17)]
    pub failures: Option<Vec<PolicyFailure>>,
    /// Describes a memory that was saved at feature level 12, until the next change of the policy.
    #[n(18)]
    pub only_saved: Option<OnlySavedRow>,
    /// Describes [`SlotState::memory`]. `None` until a policy becomes active at feature level 13.
    #[n(19)]
    pub present: Option<PresentRow>,
    /// Describes [`SlotState::saved`]; the one that was saved last comes first. `None` if there are none.
    #[n(20)]
    pub saved: Option<Vec<SavedRow>>,
    /// `Some(true)` once the active policy has decided a round with members since its activation. Rounds below feature
    /// level 15 do not count.
    #[n(21)]
    pub has_decided: Option<bool>,
    /// What `has_decided` was when the previous policy was replaced. A restore that replaces the memories clears it. Only
    /// automatic rollbacks read it.
    #[n(22)]
    pub previous_has_decided: Option<bool>,
    /// The policies that an operator has rolled back and nobody has activated since, oldest first. `None` if there are
    /// none, and below feature level 16.
    #[n(23)]
    pub rolled_back: Option<Vec<Digest>>,
    /// Of each reward policy that had any since an operator last accepted them, oldest first. `None` if there are none, and
    /// below feature level 16.
    #[n(24)]
    pub large_deductions: Option<Vec<LargeDeductions>>,
}

impl SlotRow {
    /// The policy that is scheduled, or else active.
    pub fn target(&self) -> Option<Digest> {
        self.scheduled.map_or(self.active, |scheduled| scheduled.policy)
    }

    /// All policies that the slot refers to. The same policy may occur twice.
    pub(crate) fn policies(&self) -> impl Iterator<Item = Digest> {
        let scheduled = self.scheduled.and_then(|s| s.policy);
        let shadow = self.shadow.map(|s| s.policy);
        [self.active, self.previous, scheduled, shadow].into_iter().flatten()
    }
}

/// The leaders during a series of consecutive faults of the time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeadlineLeaders {
    /// The leader at the first of these faults.
    #[n(0)]
    pub first: NodeId,
    /// Whether another super was the leader at one of these faults. If so, the policy is slow, and not only one
    /// machine.
    #[n(1)]
    pub others: bool,
}

/// A policy that runs beside the active one. Its results are not part of the state: each super computes them locally,
/// see [`shadow`](crate::replay::shadow).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ShadowRun {
    #[n(0)]
    pub policy: Digest,
    /// The log entry that started it.
    #[n(1)]
    pub since: LogIndex,
    /// The last settled round when it started.
    #[n(2)]
    pub round: RoundId,
}

/// A policy that will become active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ScheduledActivation {
    /// The policy; `None` = the slot becomes neutral, which happens only below feature level 15.
    #[n(0)]
    pub policy: Option<Digest>,
    /// The first round that it decides.
    #[n(1)]
    pub round: RoundId,
    /// Whether it is an automatic rollback, which is scheduled only below feature level 16. The failed policy then does
    /// not become the previous one.
    #[n(2)]
    pub is_rollback: bool,
    /// Whether it was activated without the notice period of the settings.
    #[n(3)]
    #[cbor(default)]
    pub emergency: bool,
}

impl ScheduledActivation {
    /// An operator's activation from `round` on.
    pub const fn activation(round: RoundId, policy: Digest) -> Self {
        Self { policy: Some(policy), round, is_rollback: false, emergency: false }
    }
}

/// The state of a slot: its row, and the memory of its policies.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct SlotState {
    /// Its stored row.
    pub row: SlotRow,
    /// Memory of the active policy. A row can end with fields that wait for a later version.
    pub memory: Memory,
    /// The memories of earlier schemas, without empty ones. In the ban slot, a row can end with the member's strikes.
    pub saved: BTreeMap<MemoryPlace, Memory>,
}

/// How a slot gets another policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PolicyChangeKind {
    #[n(0)]
    Activation,
    /// An operator has returned to the previous policy.
    #[n(1)]
    Rollback,
    /// The active policy has failed too often.
    #[n(2)]
    AutomaticRollback,
    /// A scheduled policy does not become active, and another one decides instead.
    #[n(3)]
    Cancellation,
}

/// An operator's rollback, stored until another policy becomes active.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LastRollback {
    /// The policy that was rolled back.
    #[n(0)]
    pub from: Option<Digest>,
    /// The policy that returns.
    #[n(1)]
    pub to: Digest,
    /// The answer, for a repeated request.
    #[n(2)]
    pub reply: Reply,
}
