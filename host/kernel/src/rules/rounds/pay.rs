//! Applies the reward policy's answer: the points of each member, and the tariff.
//!
//! The policy's points are a request. A member gets them if it is *eligible* in this round, and its new standing is
//! one that is paid. Negative points are taken from an eligible member of any standing.

use super::answers::apply_memory_change;
use super::settle::Settlement;
use crate::model::members::{Hot, Member, QueueState};
use crate::model::policies::{Slot, Tariff};
use crate::model::rounds::Presence;
use crate::rules::policies::limits::tariff_fits;
use crate::rules::standing::guardrails;
use crate::state::Part;
use crate::state::points::Ledger;
use crate::{Digest, Feature, FeatureLevel, Points, RewardColumns, RoundId};

impl Settlement<'_> {
    /// Pays the reward policy's points, and applies its tariff and the change of its memory.
    pub(super) fn pay(&mut self) {
        // There is no fair way to repair a wrong answer. Without a valid one nobody is paid, but the round goes on.
        let members_for_points = self.members_for_points;
        let checked = self.check_answer(
            self.policies.slot(Slot::Reward).row.active,
            &self.settle.reward.answer,
            |columns, queued, description, settings, mode| {
                guardrails::check_reward(columns, queued, members_for_points, description, settings, mode)
            },
        );
        let answer = match checked {
            Ok(Some(answer)) => answer,
            Ok(None) => return self.pay_nobody(),
            Err(fault) => {
                self.pay_nobody();
                return self.set_fault(Slot::Reward, fault);
            }
        };

        let eligibility = Eligibility {
            is_suspect: self.settle.report.guard_result.is_suspect(),
            level: self.level,
            settled: self.settled,
        };
        self.pay_members(answer.columns, eligibility);
        self.apply_tariff(answer.columns.tariff, answer.policy);

        // The policy must not remember a payment to a member to which its answer did not apply.
        let Self { rows, policies, .. } = self;
        let applies_to = |member: &Member| eligibility.includes(member);
        apply_memory_change(Slot::Reward, policies, &answer, rows, applies_to);
    }

    fn pay_nobody(&mut self) {
        self.record.points.resize(self.rows.len(), 0);
    }

    fn pay_members(&mut self, columns: &RewardColumns, eligibility: Eligibility) {
        for (at, (_, member)) in self.rows.iter_mut().enumerate() {
            // `check_reward` has checked the lengths of the columns.
            let Some(points) = columns.points.get(at) else { break };
            let Some(reason) = columns.reasons.get(at) else { break };

            let is_eligible = eligibility.includes(member);
            let requested = Points(if is_eligible { *points } else { 0 });
            let granted = grant(self.ledger, &mut member.hot, requested, self.level);

            // `explain` must tell an owner why the points differ from the policy's answer.
            if eligibility.is_away(member) {
                self.record.note_away(member);
            }
            self.record.note_payment(member, is_eligible, requested, granted);
            self.record.clamped += u32::from(granted != requested);
            self.record.issued = self.record.issued.plus(granted.max(Points::ZERO));
            self.record.points.push(granted.0);
            self.record.reasons.push(if is_eligible { *reason } else { 0 });
        }
    }

    /// A tariff beyond the limits is no fault: the points are paid, and the previous tariff stays.
    fn apply_tariff(&mut self, tariff: Tariff, policy: Digest) {
        if tariff_fits(&tariff, self.settings) {
            self.policies.set_tariff(tariff, Some(policy));
        } else {
            self.record.clamped += 1;
        }
    }
}

/// Moves points between the treasury and a member. Returns the change of the member's earned points.
fn grant(ledger: &mut Part<Ledger>, hot: &mut Hot, requested: Points, level: FeatureLevel) -> Points {
    match requested {
        Points(0) => Points::ZERO,
        // The policy saw the standing before this round, so it may pay a member that has just been excluded.
        Points(1..) if !hot.standing.is_paid() => Points::ZERO,
        Points(1..) => ledger.issue(hot, requested, level),
        // No balance goes below zero, so a deduction takes at most the earned points.
        Points(..0) => {
            let taken = ledger.take(hot, Points::ZERO.minus(requested));
            if level.has(Feature::GuardedPolicies) {
                hot.deductions = hot.deductions.plus(taken);
            }
            Points::ZERO.minus(taken)
        }
    }
}

/// Decides to which members the reward policy's answer applies in one round.
#[derive(Clone, Copy)]
struct Eligibility {
    is_suspect: bool,
    level: FeatureLevel,
    /// The previous round.
    settled: RoundId,
}

impl Eligibility {
    fn includes(self, member: &Member) -> bool {
        // These members are in the queue only because it changes at the end of the settlement.
        let is_outdated = member.hot.queue_state == QueueState::Outdated;
        let is_retired = member.retirement().is_some();
        if is_outdated || is_retired {
            return false;
        }

        // A policy may pay for `unknown`, which normally is the fault of the supers. A goodbye is the member's choice.
        if self.is_away(member) {
            return false;
        }

        // A listed member has no key of its own, so only an owner can use its points. And until its service has passed
        // once, its failures are excused, so it would be `unknown` for ever.
        if member.is_listed() {
            let has_owner = member.owner_key().is_some();
            let has_ever_passed = member.hot.last_up > RoundId(0);
            if !has_owner || !has_ever_passed {
                return false;
            }
        }

        // Missing members get no strike in a suspect round. If they were paid too, causing such rounds would pay.
        let is_up = member.hot.presence == Presence::Up;
        is_up || !self.is_suspect
    }

    /// Whether the member has said goodbye, and did not answer.
    fn is_away(self, member: &Member) -> bool {
        self.level.has(Feature::UnpaidGoodbye) && member.is_excused_by_goodbye(self.settled)
    }
}
