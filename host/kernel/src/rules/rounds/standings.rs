//! Applies the ban policy's answer, the *judgement*, within the guardrails. See `protocol.md#guardrails`.
//!
//! ```text
//! request    the standing that the policy wants for a member    request.rs
//! ruling     whether the guardrails allow, defer or hold it     request.rs, guardrails.rs, hold.rs
//! decision   the member's new standing, strikes and reason      decision.rs
//! ```
//!
//! Invariants: a suspect round can only improve standings. A member that left, or whose standing an operator changed since
//! the last settlement, is not judged. Only the host begins and ends probation.

use super::answers::{CheckedAnswer, apply_memory_change};
use super::settle::Settlement;
use crate::model::members::{Member, QueueState};
use crate::model::policies::{MemoryPlace, Slot};
use crate::model::rounds::Presence;
use crate::rules::policies::STRIKES_BYTES;
use crate::rules::standing::guardrails;
use crate::{BanColumns, ClusterEvent, Effects, PolicyEventKind, RoundId, Standing};
use decision::StandingDecision;

mod decision;
mod request;
mod suspect;

pub use decision::BAN_DEFERRED;

impl<'a> Settlement<'a> {
    /// Applies the ban policy's answer, within the guardrails.
    pub(super) fn apply_judgement(&mut self, effects: &mut Effects) {
        // The supers may be the cause of missing members, so only answers have an effect in a suspect round.
        if self.settle.report.guard_result.is_suspect() {
            return self.apply_recoveries(effects);
        }

        // These follow from the round itself, so they happen even if the policy has failed or there is none.
        self.count_probation();
        self.drop_answered_strikes();
        if self.policies.slot(Slot::Ban).row.active.is_none() {
            return self.end_probations(effects);
        }
        let Some(answer) = self.checked_judgement() else { return };

        // The guardrails limit the whole round, so they need all requests before the first one is applied.
        let requests = self.requested_standings(answer.columns);
        let rulings = self.limit_exclusions(&requests);
        for (at, (request, ruling)) in requests.into_iter().zip(rulings).enumerate() {
            if let Some(decision) = self.decide_standing(at, request, &answer, ruling) {
                self.update_pending_ban(at, request, &answer, ruling);
                self.apply_decision(at, &decision, effects);
                if let Some((_, member)) = self.rows.get(at) {
                    self.record.note_ruling(member, request.standing, request.is_pending, ruling);
                }
            } else if let Some((_, member)) = self.rows.get(at) {
                self.record.note_unjudged(member);
            }
        }

        // The policy must not remember a miss of a member that was not judged.
        let Self { rows, policies, settled, .. } = self;
        let applies_to = |member: &Member| judgement_applies(member, *settled);
        apply_memory_change(Slot::Ban, policies, &answer, rows, applies_to);
        self.note_held(effects);
    }

    /// The ban policy's answer; `None` if it was not called, or has a fault. The round's record gets that fault.
    fn checked_judgement(&mut self) -> Option<CheckedAnswer<'a, BanColumns>> {
        match self.check_answer(
            self.policies.slot(Slot::Ban).row.active,
            &self.settle.ban.answer,
            guardrails::check_ban,
        ) {
            Ok(answer) => answer,
            Err(fault) => {
                self.set_fault(Slot::Ban, fault);
                None
            }
        }
    }

    /// Clears the strikes of members that answered, in each saved memory that has nothing but strikes. Its policy may count
    /// consecutive misses, and an answer ends the series.
    fn drop_answered_strikes(&mut self) {
        let rows = self.policies.slot(Slot::Ban).saved_rows();
        let previous = self.policies.slot(Slot::Ban).row.previous.and_then(|digest| self.staged.get(&digest));
        let has_only_strikes = |place: MemoryPlace| match rows.iter().find(|row| row.place == place) {
            Some(row) => row.layout.bytes() == 0,
            // Below feature level 12, the saved memory is that of the previous policy.
            None => previous.is_some_and(|row| row.description.memory_bytes == 0),
        };
        let saved = self.policies.slot(Slot::Ban).saved.iter().filter(|(_, memory)| memory.row_bytes == STRIKES_BYTES);
        let places: Vec<MemoryPlace> =
            saved.map(|(place, _)| *place).filter(|place| has_only_strikes(*place)).collect();

        for place in places {
            for (_, member) in self.rows.iter().filter(|(_, member)| member.hot.presence == Presence::Up) {
                self.policies.clear_memory(Slot::Ban, place, member.profile.summary().number);
            }
        }
    }

    /// Counts down the rounds of probation. Every trusted round counts, even if the member is not judged.
    fn count_probation(&mut self) {
        for (_, member) in &mut self.rows {
            member.hot.probation_left = member.hot.probation_left.saturating_sub(1);
        }
    }

    /// Ends probations that are over, if the slot has no policy. Otherwise they end with a policy's decision.
    fn end_probations(&mut self, effects: &mut Effects) {
        let settled = self.settled;
        for at in 0..self.rows.len() {
            let Some((_, member)) = self.rows.get(at) else { continue };
            let is_over = member.hot.standing == Standing::Probation && member.hot.probation_left == 0;
            if !is_over || !judgement_applies(member, settled) {
                continue;
            }

            let decision = StandingDecision::end_of_probation(member.hot.strikes);
            self.apply_decision(at, &decision, effects);
        }
    }

    /// Stores whether moves are held, and sends an event when the first one is.
    fn note_held(&mut self, effects: &mut Effects) {
        let has_held_member = self.held_outside_queue > 0 || self.rows.iter().any(|(_, member)| member.hot.is_held);
        let held = self.record.held > 0 || has_held_member;
        if self.policies.slot(Slot::Ban).row.has_held_moves == held {
            return;
        }

        self.policies.set_hold(held);
        if held {
            effects.events.push(ClusterEvent::Policy {
                slot: Slot::Ban,
                policy: self.policies.slot(Slot::Ban).row.active,
                kind: PolicyEventKind::Held,
                round: self.settle.round,
                detail: format!(
                    "{} members keep their standing until an operator accepts or rolls back",
                    self.record.held
                ),
            });
        }
    }
}

/// Whether the ban policy's answer applies to a member of the round's queue.
fn judgement_applies(member: &Member, settled: RoundId) -> bool {
    let hot = &member.hot;

    // The member has said goodbye or become outdated, and leaves the queue with this settlement.
    let is_leaving = hot.queue_state != QueueState::Queued;
    if is_leaving {
        return false;
    }

    // The policy may have answered before an operator changed the standing. And no policy can shorten a ban.
    if hot.is_overridden || hot.serves_ban {
        return false;
    }

    // A goodbye and a return can be committed after the merge, which then found no excuse for the member's silence.
    let has_late_excuse = hot.presence == Presence::Down && member.is_excused_by_goodbye(settled);
    !has_late_excuse
}
