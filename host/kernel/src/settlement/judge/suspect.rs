//! Ends suspensions in suspect rounds. See `protocol.md#guard`.
//!
//! A suspect round casts doubt on silence, but not on an answer. Rounds can stay suspect until an operator acts, and a
//! suspended member that answers must not stay unpaid for that long. The ban policy decides whether the answer ends the
//! suspension, because many policies need more than one answer.
//!
//! Invariant: in a suspect round no member gets a strike or a worse standing.

use alloc::collections::BTreeSet;

use crate::members::Member;
use crate::policies::decide::Slot;
use crate::round::{Presence, Report};
use crate::settlement::guardrails::{self, Ruling};
use crate::settlement::settle::{Settlement, apply_memory_change};
use crate::{Effects, FeatureLevel, Standing, State};

impl State {
    /// Whether the ban policy is called for the report of the next round. In a suspect round it is called only if a
    /// suspended member has answered.
    pub(crate) fn calls_ban_policy(&self, report: &Report) -> bool {
        if !report.guard_result.is_suspect() {
            return true;
        }
        if !self.has_level(FeatureLevel::FIVE) {
            return false;
        }
        let mut members = self.queued().map(|(_, member)| member).enumerate();
        members.any(|(at, member)| is_suspended_and_up(member, report.presence(at)))
    }
}

impl Settlement<'_> {
    /// Applies the ban policy's decisions about suspended members that answered, except for bans and new strikes.
    pub(super) fn judge_suspended(&mut self, fx: &mut Effects) {
        if self.meta.level < FeatureLevel::FIVE {
            return;
        }
        let answer = match self.check_answer(self.ban.row.active, &self.settle.ban.answer, guardrails::check_ban) {
            Ok(Some(answer)) => answer,
            Ok(None) => return,
            Err(fault) => return self.set_fault(Slot::Ban, fault),
        };
        let mut judged = BTreeSet::new();
        let requests = self.requested_standings(answer.columns);
        for (at, (request, strikes)) in requests.into_iter().zip(&answer.columns.strikes).enumerate() {
            let Some((_, member)) = self.rows.get(at) else { continue };
            let number = member.profile.summary().number;
            let is_penalty = request.standing == Some(Standing::Banned) || *strikes > member.hot.strikes;
            if is_suspended_and_up(member, member.hot.presence)
                && !is_penalty
                && let Some(decision) = self.decide_standing(at, request, &answer, Ruling::Allowed)
            {
                self.apply_decision(at, &decision, fx);
                judged.insert(number);
            } else if let Some((_, member)) = self.rows.get(at) {
                if is_suspended_and_up(member, member.hot.presence) && !is_penalty {
                    self.record.note_unjudged(member);
                } else {
                    self.record.note_ignored(member, request.standing, request.pending, *strikes);
                }
            }
        }
        let Self { rows, ban, .. } = self;
        let was_judged = |member: &Member| judged.contains(&member.profile.summary().number);
        apply_memory_change(Slot::Ban, &mut ban.memory, &answer.memory_change, rows, was_judged, fx);
    }
}

fn is_suspended_and_up(member: &Member, presence: Presence) -> bool {
    member.hot.standing == Standing::Suspended && presence == Presence::Up
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policies::columns::DecisionInputs;
    use crate::policies::decide::presence;
    use crate::round::cause;
    use crate::scripts::world::{SimulatedRound, World, node};
    use crate::{Command, Settings};

    #[test]
    fn the_ban_policy_sees_only_the_answers_of_a_suspect_round_and_only_if_a_suspended_member_answered() {
        let [older, world] = [FeatureLevel::FOUR, FeatureLevel::NEWEST].map(|level| {
            let mut world = World::at_level(level, Settings::default(), &["strikes"]);
            for name in ["A", "B"] {
                world.apply(Command::Join(world.join(name))).reply.unwrap();
            }
            for _ in 0..3 {
                world.settle(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
            }
            world
        });
        let inputs = |world: &World, down: &str| {
            let round =
                SimulatedRound { down: [node(down)].into(), causes: cause::MISSING, ..SimulatedRound::default() };
            let gathered = DecisionInputs::gather(&world.state, world.settlement(&round).report, Vec::new(), 0);
            gathered.inputs(Slot::Ban).map(|inputs| (inputs.round.suspect, inputs.members.presence))
        };
        assert_eq!(inputs(&older, "B"), None, "below feature level 5");
        assert_eq!(inputs(&world, "A"), None);
        assert_eq!(inputs(&world, "B"), Some((false, vec![presence::UP, presence::UNKNOWN])));
    }
}
