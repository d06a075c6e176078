//! A node that works gets no strike and is paid, whatever happens to supers, to other nodes and to the length of rounds.
//! A node that fails or cheats earns nothing and is excluded, and it returns on probation after its repair.

use api::members::NodeState;
use kernel::Standing;

use super::{Promise, SettledRound};
use crate::policies::POINTS;
use crate::services::ServiceFault;
use crate::world::World;

/// Five strikes give a ban. A node may get as many rounds again without a strike.
const EXCLUSION_ROUNDS: u32 = 10;
/// A ban lasts 60 rounds. A node that was repaired at its beginning gets some more to connect.
const RETURN_ROUNDS: u32 = 70;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NodeHistory {
    /// Whether it has served in good standing since its last fault or mistaken ban.
    is_working: bool,
    /// Number of rounds in which it had no fault, and has not returned.
    returning_rounds: u32,
    /// Number of rounds in a row in which it failed or cheated, and was not excluded.
    unpunished_rounds: u32,
}

impl World {
    pub(super) fn check_owners(&mut self, round: &SettledRound<'_>) {
        for at in 0..self.member_count() {
            let node = self.node_of(at);
            let Some(member) = self.oracle.state.members.get(&node) else { continue };
            let (state, standing) = (views::node_state(&node, member, &self.oracle.state), member.hot.standing);
            let has_fault = self.own_faults[at].healthy_since_us.is_none_or(|since_us| since_us >= round.opened_us);

            let mut history = self.oracle.promises.nodes.get(&at).copied().unwrap_or_default();
            if has_fault || round.is_mistaken && standing.is_excluded() {
                (history.is_working, history.returning_rounds) = (false, 0);
            } else if history.is_working {
                self.check_working_node(at, round);
            } else {
                history.is_working = matches!(state, NodeState::Up | NodeState::NoTraffic);
                history.returning_rounds += 1;
            }
            if !history.is_working && history.returning_rounds > RETURN_ROUNDS {
                let text =
                    format!("{} has had no fault for {RETURN_ROUNDS} rounds, but reads {state}", self.name_of(at));
                self.break_promise(Promise::RepairedNodeReturns, &text);
            }

            self.check_offender(at, standing, &mut history, round);
            self.check_standing(at, round);
            self.check_unpaid(at, round);
            self.oracle.promises.nodes.insert(at, history);
        }
    }

    fn check_working_node(&mut self, at: usize, round: &SettledRound<'_>) {
        let (record, state) = (round.record, &self.oracle.state);
        let member = &state.members[&self.node_of(at)];
        let (number, standing, strikes) = (member.profile.number, member.hot.standing, member.hot.strikes);
        let (_, _, strikes_before, _) = round.before[&number];
        let points = record.members.iter().position(|other| *other == number).map_or(0, |row| record.points[row]);
        let (observation, interval_ms) = (state.facts_of(member).observation, state.settings.active.interval_ms);
        let describe = |world: &Self, loss: &str| {
            format!("{} works, but {loss}: {observation} with rounds of {interval_ms} ms", world.name_of(at))
        };

        if !round.is_mistaken && (strikes > strikes_before || standing.is_excluded()) {
            let text = describe(self, &format!("is {standing} with {strikes} strikes"));
            self.break_promise(Promise::WorkingNodeGetsNoStrike, &text);
        }

        if round.is_calm && !self.is_row(at) {
            self.count("rounds of working followers");
            if points != POINTS {
                self.break_promise(Promise::WorkingNodeIsPaid, &describe(self, &format!("earns {points} points")));
            }
        }
    }

    /// Two strikes give a warning, three a suspension, and five a ban. A ban ends in probation.
    fn check_standing(&mut self, at: usize, round: &SettledRound<'_>) {
        let member = &self.oracle.state.members[&self.node_of(at)];
        let (standing, strikes) = (member.hot.standing, member.hot.strikes);
        let Some(&(_, before, ..)) = round.before.get(&member.profile.number) else { return };
        if round.is_mistaken || before == standing || self.is_row(at) || self.is_hold_tolerated() {
            return;
        }

        let is_right = match (before, standing) {
            (Standing::Banned, _) => standing == Standing::Probation,
            (Standing::Probation, _) | (_, Standing::Good | Standing::Probation) => true,
            (_, Standing::Warned) => strikes == 2,
            (_, Standing::Suspended) => strikes == 3,
            (_, Standing::Banned) => strikes == 5,
        };
        self.count("changes of standing by strikes");
        if !is_right {
            let text = format!("{} goes from {before} to {standing} with {strikes} strikes", self.name_of(at));
            self.break_promise(Promise::StrikesDecideStanding, &text);
        }
    }

    /// A node earns nothing in a round through which it fails, or which it begins suspended.
    fn check_unpaid(&mut self, at: usize, round: &SettledRound<'_>) {
        use ServiceFault::{Hangs, Refuses, RepliesWrongly};
        let number = self.oracle.state.members[&self.node_of(at)].profile.number;
        let Some(row) = round.record.members.iter().position(|other| *other == number) else { return };

        let dead_since_us = self.followers.get(at).and_then(|follower| follower.dead_since_us);
        let broken = self.services.fault_of(at).filter(|(_, fault)| matches!(fault, Hangs | Refuses | RepliesWrongly));
        let has_failed = dead_since_us.or(broken.map(|(since_us, _)| since_us)).is_some_and(|us| us < round.opened_us);

        let points = round.record.points[row];
        if points > 0 && (has_failed || round.before[&number].1.is_excluded()) {
            let text = format!("{} fails or is suspended, but earns {points} points", self.name_of(at));
            self.break_promise(Promise::FailingNodeEarnsNothing, &text);
        }
    }

    fn check_offender(&mut self, at: usize, standing: Standing, history: &mut NodeHistory, round: &SettledRound<'_>) {
        use ServiceFault::{Hangs, Refuses, RepliesWrongly};
        let follower = self.followers.get(at);
        let cheats = follower.is_some_and(|follower| follower.cheating.is_some());
        let fails = follower.is_some_and(|follower| follower.dead_since_us.is_some())
            || matches!(self.services.fault_of(at), Some((_, Hangs | Refuses | RepliesWrongly)));

        let is_punished = if cheats { standing == Standing::Banned } else { standing.is_excluded() };
        if is_punished && history.unpunished_rounds > 0 {
            self.count(if cheats { "cheaters banned" } else { "failing nodes excluded" });
        }
        if is_punished || !cheats && !fails || self.is_hold_tolerated() {
            history.unpunished_rounds = 0;
        } else if round.is_calm && !round.record.guard_result.is_suspect() {
            history.unpunished_rounds += 1;
        }

        if history.unpunished_rounds > EXCLUSION_ROUNDS {
            let (promise, offence) =
                if cheats { (Promise::CheaterIsBanned, "cheated") } else { (Promise::FailingNodeIsExcluded, "failed") };
            let text = format!("{} has {offence} for {EXCLUSION_ROUNDS} rounds, but is {standing}", self.name_of(at));
            self.break_promise(promise, &text);
        }
    }
}
