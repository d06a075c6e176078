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
//! A policy can store a few bytes for each member between rounds: its [`Memory`](crate::model::policies::Memory). The [`memory::handover`] decides
//! which memory a new policy gets.
//!
//! Invariant: the log alone determines which policy decides a round. A settlement by another policy is rejected.

use crate::base::limits::NOTICE_ROUNDS;
use crate::model::policies::{
    EMERGENCY, MemorySchema, PolicyChangeKind, PolicyRow, ScheduledActivation, Slot, SlotRow,
};
use crate::{
    AuthMethod, ChangeLogEntry, ChangeSubject, ClusterEvent, Digest, Effects, Feature, PolicyEventKind, PolicyStep,
    Rejection, Reply, RoundId, Seat, State,
};

pub mod change;
pub mod columns;
pub mod decisions;
pub mod deductions;
mod failure;
mod fault_count;
mod fuel;
mod joint;
pub mod limits;
pub mod memory;
pub mod pay_flow;
mod rollback;
pub mod stage;
mod switch;
pub mod upload;

pub use fuel::HIGH_FUEL_PERCENT;
pub use memory::handover::{IncomingMemory, Switch};
pub(crate) use memory::move_memory::STRIKES_BYTES;

/// Stands for an empty slot where the change log expects the digest of a policy.
pub const NEUTRAL: &str = "neutral";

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

impl State {
    /// Whether the slot refers to a policy. A signing policy is also in use while an open batch refers to it.
    pub(crate) fn uses_policy(&self, slot: Slot, policy: &Digest) -> bool {
        let row = &self.slot(slot).row;
        let has_open_batch = || {
            slot == Slot::Signing
                && self.records.index.pending.iter().any(|batch| self.is_policy_of_batch(*batch, policy))
        };
        row.policies().any(|used| used == *policy) || self.is_last_resort(slot, policy) || has_open_batch()
    }

    /// Whether the policy evaluates a batch.
    fn is_policy_of_batch(&self, batch: u64, policy: &Digest) -> bool {
        self.records.batches.get(&batch).is_some_and(|batch| batch.policy == *policy)
    }

    /// The schema of a stored policy's memory.
    pub(crate) fn schema_of(&self, policy: Option<Digest>) -> Option<MemorySchema> {
        self.policies.get(&policy?).map(PolicyRow::schema)
    }

    /// Whether a new cluster still lacks the policy with which this slot decides its first round.
    pub fn lacks_first_policy(&self, slot: Slot) -> bool {
        self.rounds.settled == RoundId(0) && self.slot(slot).row.active.is_none()
    }

    /// The earliest round from which an activation can apply.
    fn earliest_activation(&self, slot: Slot, emergency: bool) -> Result<RoundId, Rejection> {
        let settings = &self.settings.active;
        if emergency && settings.notice_always == 1 {
            let what =
                "emergency: the setting guardrails.notice_always allows none; leave it out, or change the setting";
            return Err(Rejection::malformed(what));
        }

        // The founder's policies must decide the first round. They need no notice, because no settlement with another
        // policy can be in flight before the first round is settled.
        if self.lacks_first_policy(slot) {
            return Ok(self.rounds.settled.next());
        }

        // An empty slot needs no notice period: no active policy is replaced.
        let notice = if emergency || self.slot(slot).row.active.is_none() { 0 } else { settings.notice_rounds };
        Ok(self.rounds.settled.plus(notice.max(NOTICE_ROUNDS)))
    }

    /// Checks that a policy is staged and approved, and that enough supers and validators have compiled it.
    pub fn check_ready(&self, slot: Slot, policy: Digest) -> Result<(), Rejection> {
        let row = self.policies.get(&policy).filter(|row| row.slot == slot).ok_or(Rejection::UnknownPolicy)?;
        self.check_approved(&policy)?;

        // A majority is enough, so that a super that is down cannot block a change.
        let seats = &self.group.seats;
        let missing: Vec<Seat> = seats.iter().map(|s| s.seat).filter(|seat| !row.ready_seats.contains(seat)).collect();
        if (seats.len() - missing.len()) * 2 <= seats.len() {
            return Err(Rejection::NotReady { missing });
        }

        let ready_validators =
            row.ready_validators.iter().filter(|node| self.records.validators.get(node).is_some()).count();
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

        self.policies.row_mut(slot).forget_rollback_of(policy);
        self.schedule(
            slot,
            ScheduledActivation { emergency, ..ScheduledActivation::activation(round, policy) },
            Some(by),
            effects,
        );
        if self.lacks_first_policy(slot) {
            // This does nothing if the operator asked for a later round.
            self.activate_scheduled(slot, self.rounds.settled.next(), effects);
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
        let row = self.policies.row_mut(slot);
        let cancelled = row.scheduled.replace(scheduled);
        if forgets_replaced_rollback {
            row.last_rollback = row.completed_rollback().cloned();
        }

        if let Some(cancelled) = cancelled.filter(|cancelled| *cancelled != scheduled) {
            effects.add_change(ChangeLogEntry { by, ..self.cancellation(slot, cancelled, scheduled.policy) });
            self.note_unused(slot, &SlotRow { scheduled: Some(cancelled), ..SlotRow::default() });
            if scheduled.is_rollback {
                self.settings.reopen_file_edit(slot, cancelled.policy);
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

pub(crate) fn name_of(policy: Option<Digest>) -> String {
    policy.map_or_else(|| NEUTRAL.to_string(), |digest| digest.to_string())
}
