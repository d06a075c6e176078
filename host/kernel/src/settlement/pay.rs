//! Applies the reward policy's decisions.

use crate::members::{Member, QueueState};
use crate::policies::decide::Slot;
use crate::round::Presence;
use crate::settlement::guardrails;
use crate::settlement::settle::{Settlement, apply_memory_change};
use crate::{Effects, Feature, Points, RoundId};

impl Settlement<'_> {
    /// Pays the reward policy's points and applies its tariff. Outdated and retired members get nothing, nor
    /// does a listed one before it has an owner and has passed. In a suspect round and after a goodbye, only members that are up are paid.
    pub(super) fn pay(&mut self, members_for_points: usize, fx: &mut Effects) {
        let suspect = self.settle.report.guard_result.is_suspect();
        let level = self.meta.level;
        let settled = self.meta.settled;

        // A policy may pay for `unknown`, which normally is the fault of the supers.
        let is_away = move |member: &Member| level.has(Feature::UnpaidGoodbye) && member.is_excused_by_goodbye(settled);
        let is_included = move |member: &Member| {
            member.hot.queue_state != QueueState::Outdated
                && member.retirement().is_none()
                && !is_away(member)
                && (!member.is_listed() || member.owner_key().is_some() && member.hot.last_up > RoundId(0))
                && (!suspect || member.hot.presence == Presence::Up)
        };

        let checked = self.check_answer(
            self.reward.row.active,
            &self.settle.reward.answer,
            |columns, queued, description, settings, mode| {
                guardrails::check_reward(columns, queued, members_for_points, description, settings, mode)
            },
        );
        let answer = match checked {
            Ok(Some(answer)) => answer,
            Ok(None) => return self.record.points.resize(self.rows.len(), 0),
            Err(fault) => {
                self.record.points.resize(self.rows.len(), 0);
                return self.set_fault(Slot::Reward, fault);
            }
        };

        let columns = answer.columns;
        for (at, (_, member)) in self.rows.iter_mut().enumerate() {
            // `check_reward` has checked the lengths of the columns.
            let Some(points) = columns.points.get(at) else { break };
            let Some(reason) = columns.reasons.get(at) else { break };

            let is_included = is_included(member);
            let requested = Points(if is_included { *points } else { 0 });
            let granted = match requested {
                Points(0) => Points::ZERO,
                Points(1..) if !member.hot.standing.is_paid() => Points::ZERO,
                Points(1..) => self.meta.issue(&mut member.hot, requested),
                Points(..0) => Points::ZERO.minus(self.meta.take(&mut member.hot, Points::ZERO.minus(requested))),
            };

            if is_away(member) {
                self.record.note_away(member);
            }
            self.record.note_payment(member, is_included, requested, granted);
            self.record.clamped += u32::from(granted != requested);
            self.record.issued = self.record.issued.plus(granted.max(Points::ZERO));
            self.record.points.push(granted.0);
            self.record.reasons.push(if is_included { *reason } else { 0 });
        }

        if guardrails::tariff_fits(&columns.tariff, &self.meta.settings) {
            self.meta.tariff = columns.tariff;
            self.meta.tariff_policy = Some(answer.policy);
        } else {
            self.record.clamped += 1;
        }

        let Self { rows, reward, .. } = self;
        apply_memory_change(Slot::Reward, &mut reward.memory, &answer.memory_change, rows, is_included, fx);
    }
}
