//! The promises to the people who read uptimes and bars, which are sums of conditions:
//!
//! - A member is up only in rounds in which it served.
//! - Working supers do not show a dead or broken member as unobserved for long.
//! - A healthy member is not down without an excuse beside it.
//! - The network's counts are the sum over the members that have served lately, without dropped rows.

use std::collections::{BTreeMap, BTreeSet};

use kernel::model::rounds::{Condition, ConditionCounts, RoundFacts};
use kernel::{MemberNumber, RoundRecord};

use super::Exchange;
use super::outages::Truth;
use crate::Micros;
use crate::world::World;

/// Most rounds in a row in which working supers may show a dead or broken member as unobserved.
const UNOBSERVED_ROUNDS: u32 = 2;
/// The network counts a member for this time after it last served, ms.
const LATELY_MS: u64 = 24 * 3_600_000;

#[derive(Debug, Default)]
pub(super) struct ConditionHistory {
    /// When the last round was settled in which a member served, in the cluster's time.
    served_ms: BTreeMap<MemberNumber, u64>,
    /// For each member, the number of rounds in a row in which its fault was shown as unobserved.
    unobserved_rounds: BTreeMap<usize, u32>,
}

impl World {
    pub(super) fn check_conditions(
        &mut self,
        record: &RoundRecord,
        exchanges: &[Exchange],
        opened_us: Micros,
        is_undisturbed: bool,
    ) {
        let Some(recorded) = &record.facts else { return };
        let round = record.round;
        let others: BTreeMap<MemberNumber, RoundFacts> = recorded.others.iter().copied().collect();
        let queued: BTreeSet<MemberNumber> = record.members.iter().copied().collect();
        let mut network = ConditionCounts::default();
        for at in 0..self.member_count() {
            let Some(member) = self.oracle.state.members.get(&self.node_of(at)) else { continue };
            let number = member.profile.number;
            let out = RoundFacts { condition: Condition::Out, ..RoundFacts::default() };
            let usual = if queued.contains(&number) { RoundFacts::SERVED } else { out };
            let RoundFacts { condition, excuse, .. } = others.get(&number).copied().unwrap_or(usual);

            let is_dead = self.is_dead(at, opened_us);
            let is_broken = self
                .services
                .fault_of(at)
                .is_some_and(|(since_us, fault)| since_us < opened_us && fault.shows_in(round));
            let lacks_pass = self.options.scenario.has_services()
                && !exchanges.iter().any(|exchange| exchange.member == at && exchange.has_passed());
            let is_healthy = self.is_healthy(at, opened_us)
                && !self.has_only_a_lossy_link()
                && !self.options.scenario.has_bad_paths();
            // A member whose row was dropped during this round has still served in it.
            let belongs = !self.is_dropped(at) || condition == Condition::Up;

            let history = &mut self.oracle.conditions;
            let is_hidden = is_undisturbed && (is_dead || is_broken) && condition == Condition::Unobserved;
            let unobserved_rounds = history.unobserved_rounds.entry(at).or_default();
            *unobserved_rounds = if is_hidden { *unobserved_rounds + 1 } else { 0 };
            let problem = if condition == Condition::Up && (is_dead || is_broken || lacks_pass) {
                Some("did not serve")
            } else if *unobserved_rounds > UNOBSERVED_ROUNDS {
                Some("has been dead or broken for several rounds")
            } else if condition == Condition::Down && is_healthy && excuse.is_none() {
                Some("is healthy and has no excuse")
            } else {
                None
            };
            if condition == Condition::Up {
                history.served_ms.insert(number, record.now_ms);
            }
            let served_ms = history.served_ms.get(&number);
            if belongs && served_ms.is_some_and(|at_ms| record.now_ms.saturating_sub(*at_ms) < LATELY_MS) {
                network.add(condition, 1);
            }
            if let Some(problem) = problem {
                let name = self.name_of(at);
                self.oracle.report_violation(format!("{name} {problem}, but is shown as {condition} in round {round}"));
            }
            let truth = Truth { has_fault: is_dead || is_broken, is_healthy, condition, is_excused: excuse.is_some() };
            self.check_outage(at, round, truth);
        }
        if network != recorded.network {
            let shown = recorded.network;
            self.oracle
                .report_violation(format!("round {round} shows the network as {shown:?} instead of {network:?}"));
        }
    }
}
