//! Ends suspensions and series of misses in suspect rounds. See `protocol.md#guard`.
//!
//! A suspect round casts doubt on silence, but not on an answer. Rounds can stay suspect until an operator acts, and a
//! suspended member that answers must not stay unpaid for that long. Nor are misses "in a row" if the member answered
//! between them. The ban policy decides what the answer ends, because many policies need more than one answer.
//!
//! Invariant: in a suspect round no member gets a strike or a worse standing.

use std::collections::BTreeSet;

use crate::model::members::Member;
use crate::model::policies::Slot;
use crate::model::rounds::{Presence, Report};
use crate::rules::rounds::answers::apply_memory_change;
use crate::rules::rounds::settle::Settlement;
use crate::rules::standing::guardrails::Ruling;
use crate::{Effects, Feature, FeatureLevel, Standing, State};

impl State {
    /// Whether the ban policy is called for the report of the next round. In a suspect round it is called only if a
    /// member that is suspended or has strikes has answered.
    pub(crate) fn calls_ban_policy(&self, report: &Report) -> bool {
        if !report.guard_result.is_suspect() {
            return true;
        }
        if !self.has(Feature::RecoveryInSuspectRounds) {
            return false;
        }
        let mut members = self.queued().map(|(_, member)| member).enumerate();
        members.any(|(at, member)| can_recover(member, report.presence(at), self.settings.level))
    }
}

impl Settlement<'_> {
    /// Applies the ban policy's decisions about members that [can recover](can_recover), except for penalties.
    pub(super) fn apply_recoveries(&mut self, effects: &mut Effects) {
        if !self.level.has(Feature::RecoveryInSuspectRounds) {
            return;
        }
        if self.level.has(Feature::AnswerClearsStrikes) {
            self.drop_answered_strikes();
        }
        let Some(answer) = self.checked_judgement() else { return };

        let mut judged = BTreeSet::new();
        let requests = self.requested_standings(answer.columns);
        for (at, (request, strikes)) in requests.into_iter().zip(&answer.columns.strikes).enumerate() {
            let Some((_, member)) = self.rows.get(at) else { continue };
            let number = member.profile.summary().number;

            // The policy is not told that the round is suspect, so the host drops what such a round must not do.
            let is_penalty = is_worse(request.standing, member.hot.standing) || *strikes > member.hot.strikes;
            let is_recovery = can_recover(member, member.hot.presence, self.level) && !is_penalty;
            if !is_recovery {
                self.record.note_ignored(member, request.standing, request.is_pending, *strikes);
                continue;
            }

            // A recovery excludes nobody, so it needs no ruling of the guardrails.
            if let Some(decision) = self.decide_standing(at, request, &answer, Ruling::Allowed) {
                self.apply_decision(at, &decision, effects);
                judged.insert(number);
            } else if let Some((_, member)) = self.rows.get(at) {
                self.record.note_unjudged(member);
            }
        }

        // For all other members, the policy must not remember that this round took place.
        let Self { rows, policies, .. } = self;
        let was_judged = |member: &Member| judged.contains(&member.profile.summary().number);
        apply_memory_change(Slot::Ban, policies, &answer, rows, was_judged);
    }
}

/// Whether a member has answered, and has something that an answer can end.
fn can_recover(member: &Member, presence: Presence, level: FeatureLevel) -> bool {
    let hot = &member.hot;
    let is_suspended = hot.standing == Standing::Suspended;
    let has_misses = hot.strikes > 0 || hot.standing == Standing::Warned;
    let can_clear_misses = has_misses && level.has(Feature::AnswerClearsStrikes);
    presence == Presence::Up && (is_suspended || can_clear_misses)
}

fn is_worse(requested: Option<Standing>, current: Standing) -> bool {
    match requested {
        Some(Standing::Banned) => true,
        Some(Standing::Suspended) => current != Standing::Suspended,
        Some(Standing::Warned) => current == Standing::Good,
        Some(Standing::Good | Standing::Probation) | None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::policies::interface::presence;
    use crate::model::rounds::cause;
    use crate::rules::rounds::calls::DecisionInputs;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Settings};

    #[test]
    fn an_answer_in_a_suspect_round_ends_a_series_of_misses() {
        for (level, strikes) in [(FeatureLevel::SEVEN, [2, 2]), (FeatureLevel::NEWEST, [1, 2])] {
            let mut world = World::at_level(level, Settings::default(), &["strikes"]);
            for name in ["A", "B"] {
                world.apply(Command::Join(world.join(name))).reply.unwrap();
            }
            world.settle(&SimulatedRound::default());

            let both_miss = SimulatedRound { down: [node("A"), node("B")].into(), ..SimulatedRound::default() };
            world.settle(&both_miss);
            world.settle(&SimulatedRound { down: [node("B")].into(), causes: cause::LAG, ..SimulatedRound::default() });
            world.settle(&both_miss);
            assert_eq!(["A", "B"].map(|name| world.state.members[&node(name)].hot.strikes), strikes);
        }
    }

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
