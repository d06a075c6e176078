//! The life cycle of a policy: it is uploaded through the log in pieces, staged, acknowledged by the supers, and
//! activated from a round on. Only an operator can roll it back. See `protocol.md#policy-changes`.
//!
//! A cluster has one *slot* for each kind of decision: reward, ban, check and signing. A slot has at most one active
//! policy, and is *neutral* without one. A *staged* policy is known to the cluster, but decides nothing yet. A *fault*
//! is a call that fails or returns an invalid answer.
//!
//! All supers must switch at the same point, so an activation names a round instead of a time. The next round is too
//! early for a replacement, because its settlement may already be in flight. Here, B replaces A and turns out to be
//! broken:
//!
//! ```text
//! last settled   what happens                                  active   scheduled
//! 40             B is staged, and the supers report ready      A
//! 40             an operator activates B                       A        B from 42
//! 41             the settlement switches the slot              B
//! 42 to 44       B traps, and decides nothing                  B
//! 44             an operator rolls back                        B        A from 46
//! 45             the settlement switches the slot back         A
//! ```
//!
//! A policy can store a few bytes for each member between rounds: its [`Memory`]. The [`memory::handover`] decides
//! which memory a new policy gets.
//!
//! Invariant: the log alone determines which policy decides a round. A settlement by another policy is rejected.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::base::limits::NOTICE_ROUNDS;
use crate::legacy::one_saved_memory::OnlySavedRow;
use crate::policies::change::PolicyChangeKind;
use crate::policies::interface::{Description, Slot};
use crate::settlement::deductions::LargeDeductions;
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, ClusterEvent, Digest, Effects, Feature, LogIndex, NodeId,
    PolicyEventKind, PolicyStep, Rejection, Reply, RoundId, RowWrite, Seat, State,
};

pub mod approval;
pub mod calls;
pub mod change;
pub mod columns;
mod failure;
mod fault_count;
mod fuel;
pub mod interface;
mod joint;
pub mod memory;
mod rollback;
pub mod stage;
mod switch;
pub mod upload;

pub use failure::{FaultSeries, PolicyFailure};
pub use fuel::{FuelUse, HIGH_FUEL_PERCENT};
pub use memory::handover::{IncomingMemory, Switch};
pub use memory::memories::MemoryPlace;
pub(crate) use memory::move_memory::STRIKES_BYTES;
pub use memory::{Memory, encode_delta, inflate_delta};
pub(crate) use memory::{deflate_delta, xor};
pub use rollback::LastRollback;

/// Marks an activation without a notice period in the change log and in events.
pub(crate) const EMERGENCY: &str = "emergency: without the notice that the settings ask for";

/// Stands for an empty slot where the change log expects the digest of a policy.
pub const NEUTRAL: &str = "neutral";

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
    pub present: Option<memory::memories::PresentRow>,
    /// Describes [`SlotState::saved`]; the one that was saved last comes first. `None` if there are none.
    #[n(20)]
    pub saved: Option<Vec<memory::memories::SavedRow>>,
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

/// An operator's request to activate a policy.
#[derive(Clone, Copy)]
pub(crate) struct Activation {
    pub(crate) slot: Slot,
    pub(crate) policy: Digest,
    /// The first round that it decides; `None` = the earliest.
    pub(crate) round: Option<RoundId>,
    /// Whether it skips the notice period of the settings.
    pub(crate) emergency: bool,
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

impl State {
    /// The policy that decides the round after the last settled one.
    pub fn active(&self, slot: Slot) -> Option<(Digest, &PolicyRow)> {
        let digest = self.slot(slot).row.active?;
        self.policies.get(&digest).map(|row| (digest, row))
    }

    /// Whether the slot refers to a policy. A signing policy is also in use while an open batch refers to it.
    pub(crate) fn uses_policy(&self, slot: Slot, policy: &Digest) -> bool {
        let row = &self.slot(slot).row;
        let has_open_batch = || {
            slot == Slot::Signing
                && self.record_index.pending.iter().any(|batch| self.is_policy_of_batch(*batch, policy))
        };
        row.policies().any(|used| used == *policy) || self.is_last_resort(slot, policy) || has_open_batch()
    }

    /// Whether the policy evaluates a batch.
    fn is_policy_of_batch(&self, batch: u64, policy: &Digest) -> bool {
        self.batches.get(&batch).is_some_and(|batch| batch.policy == *policy)
    }

    /// The schema of a stored policy's memory.
    pub(crate) fn schema_of(&self, policy: Option<Digest>) -> Option<memory::schema::MemorySchema> {
        self.policies.get(&policy?).map(PolicyRow::schema)
    }

    /// Whether a new cluster still lacks the policy with which this slot decides its first round.
    pub fn lacks_first_policy(&self, slot: Slot) -> bool {
        self.meta.settled == RoundId(0) && self.slot(slot).row.active.is_none()
    }

    /// A copy for the rehearsal of a policy that need not be staged. It has only the policy's own slot, and the limits
    /// that will apply when the policy decides.
    pub fn with_candidate(&self, policy: Digest, row: &PolicyRow) -> Self {
        let mut copy = self.copy_for(row.slot);
        copy.meta.settings.copy_limits(&self.latest_settings());
        copy.policies.entry(policy).or_insert_with(|| row.clone());
        copy
    }

    /// The earliest round from which an activation can apply.
    fn earliest_activation(&self, slot: Slot, emergency: bool) -> Result<RoundId, Rejection> {
        let settings = &self.meta.settings;
        if emergency && settings.notice_always == 1 {
            let what =
                "emergency: the setting guardrails.notice_always allows none; leave it out, or change the setting";
            return Err(Rejection::Malformed { what: what.into() });
        }

        // The founder's policies must decide the first round. They need no notice, because no settlement with another
        // policy can be in flight before the first round is settled.
        if self.lacks_first_policy(slot) {
            return Ok(self.meta.settled.next());
        }

        // An empty slot needs no notice period: no active policy is replaced.
        let notice = if emergency || self.slot(slot).row.active.is_none() { 0 } else { settings.notice_rounds };
        Ok(self.meta.settled.plus(notice.max(NOTICE_ROUNDS)))
    }

    /// Checks that a policy is staged and approved, and that enough supers and validators have compiled it.
    pub fn check_ready(&self, slot: Slot, policy: Digest) -> Result<(), Rejection> {
        let row = self.policies.get(&policy).filter(|row| row.slot == slot).ok_or(Rejection::UnknownPolicy)?;
        self.check_approved(&policy)?;

        // A majority is enough, so that a super that is down cannot block a change.
        let seats = &self.meta.seats;
        let missing: Vec<Seat> = seats.iter().map(|s| s.seat).filter(|seat| !row.ready_seats.contains(seat)).collect();
        if (seats.len() - missing.len()) * 2 <= seats.len() {
            return Err(Rejection::NotReady { missing });
        }

        let ready_validators = row.ready_validators.iter().filter(|node| self.validators.get(node).is_some()).count();
        if slot == Slot::Signing && ready_validators < self.quorum() {
            return Err(Rejection::ValidatorsNotReady { ready: ready_validators as u32, needed: self.quorum() as u32 });
        }
        Ok(())
    }

    /// The first round that a policy would decide after this activation, or why the activation is rejected.
    fn first_round(&self, Activation { slot, policy, round, emergency }: Activation) -> Result<RoundId, Rejection> {
        self.check_ready(slot, policy)?;
        let earliest = self.earliest_activation(slot, emergency)?;

        // A repeated request must not start the notice period again.
        let has_round = |first: &RoundId| round.map_or(*first <= earliest, |round| round == *first);
        if let Some(first) = self.announced_round(slot, policy).filter(has_round) {
            return Ok(first);
        }

        let round = round.unwrap_or(earliest);
        if round < earliest {
            return Err(Rejection::TooEarly { earliest });
        }
        // If this activation replaced an earlier automatic rollback, the failed policy would stay active until `round`.
        if let Some(back) = self.slot(slot).row.scheduled.filter(|s| s.is_rollback && s.round < round) {
            let what = format!("round: the automatic rollback to {} takes effect earlier", name_of(back.policy));
            return Err(Rejection::OutOfBounds { what, min: earliest.0, max: back.round.0 });
        }
        Ok(round)
    }

    /// The round for which an earlier request has scheduled the policy; `None` also where a repeat counts as new.
    fn announced_round(&self, slot: Slot, policy: Digest) -> Option<RoundId> {
        let scheduled = self.slot(slot).row.scheduled.filter(|s| s.policy == Some(policy) && !s.is_rollback);
        scheduled.filter(|_| self.has(Feature::IdempotentOperations)).map(|scheduled| scheduled.round)
    }

    pub(crate) fn activate(
        &mut self,
        activation: Activation,
        by: AuthMethod,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let Activation { slot, policy, emergency, .. } = activation;
        let round = self.first_round(activation)?;
        let memory_empty = self.memory_empty(slot, policy, Switch::Activation);
        let strikes_reset = self.strikes_reset(slot, policy, Switch::Activation);
        let reply = Reply::From { round, memory_empty, strikes_reset };
        if self.announced_round(slot, policy) == Some(round) {
            return Ok(reply);
        }

        self.slot_mut(slot).row.forget_rollback_of(policy);
        self.schedule(
            slot,
            ScheduledActivation { emergency, ..ScheduledActivation::activation(round, policy) },
            Some(by),
            effects,
        );
        if self.lacks_first_policy(slot) {
            // This does nothing if the operator asked for a later round.
            self.activate_scheduled(slot, self.meta.settled.next(), effects);
        }
        Ok(reply)
    }

    /// The line of the change log for a scheduled activation that is cancelled. `to` decides instead.
    fn cancellation(&self, slot: Slot, cancelled: ScheduledActivation, to: Option<Digest>) -> ChangeLogEntry {
        let subject = ChangeSubject::Policy(slot, PolicyStep::Cancelled(cancelled.round));
        self.policy_change(subject, PolicyChangeKind::Cancellation, cancelled.policy, to)
    }

    pub(crate) fn schedule(
        &mut self,
        slot: Slot,
        scheduled: ScheduledActivation,
        by: Option<AuthMethod>,
        effects: &mut Effects,
    ) {
        let forgets_replaced_rollback = self.has(Feature::OneStepRollback);
        let row = &mut self.slot_mut(slot).row;
        let cancelled = row.scheduled.replace(scheduled);
        if forgets_replaced_rollback {
            row.last_rollback = row.completed_rollback().cloned();
        }
        effects.writes.push(RowWrite::Slot(slot, Box::new(row.clone())));

        if let Some(cancelled) = cancelled.filter(|cancelled| *cancelled != scheduled) {
            effects.add_change(ChangeLogEntry { by, ..self.cancellation(slot, cancelled, scheduled.policy) });
            self.note_unused(slot, &SlotRow { scheduled: Some(cancelled), ..SlotRow::default() }, effects);
            if scheduled.is_rollback {
                self.reopen_file_edit(slot, cancelled.policy);
            }
        }

        effects.events.push(ClusterEvent::Policy {
            slot,
            policy: scheduled.policy,
            kind: if scheduled.is_rollback { PolicyEventKind::Returned } else { PolicyEventKind::Scheduled },
            round: scheduled.round,
            detail: if scheduled.emergency { EMERGENCY.into() } else { String::new() },
        });
    }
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

pub(crate) fn name_of(policy: Option<Digest>) -> String {
    policy.map_or_else(|| NEUTRAL.to_string(), |digest| digest.to_string())
}
