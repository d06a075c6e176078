//! The promises about outages, against what each member really did:
//!
//! - A dead or broken member has a lasting outage as soon as a super could look, and none ends while it stays so.
//! - A healthy member gets no outage without a doubt or an excuse, and none lasts while a member serves.
//! - Each outage reaches history once, with its beginning, and a member's rows form one chain.

use std::collections::{BTreeMap, VecDeque};

use kernel::model::members::{OutageKind, OutageRow};
use kernel::model::rounds::Condition;
use kernel::{Feature, LogIndex, MemberNumber, Outcome, RoundId, RowWrite};

use crate::world::World;

#[derive(Debug, Default)]
pub(super) struct OutageHistory(BTreeMap<MemberNumber, MemberOutages>);

#[derive(Debug, Default)]
struct MemberOutages {
    /// The first rounds of the outages that have begun, and have no row yet.
    unstored: VecDeque<RoundId>,
    last_row: Option<LogIndex>,
    was_lasting: bool,
}

/// What a member really did in a round, and how the round was shown.
#[derive(Clone, Copy)]
pub(super) struct Truth {
    pub has_fault: bool,
    pub is_healthy: bool,
    pub condition: Condition,
    pub is_excused: bool,
}

impl World {
    pub(super) fn check_outage(&mut self, at: usize, round: RoundId, truth: Truth) {
        let (node, state) = (self.node_of(at), &self.oracle.state);
        let Some(member) = state.members.get(&node).filter(|_| state.has(Feature::Outages)) else { return };
        let known = self.oracle.outages.0.entry(member.profile.number).or_default();
        let lasting = member.lasting_outage();
        let begun = lasting.filter(|outage| outage.round == round);
        known.unstored.extend(begun.map(|outage| outage.round));
        let was_lasting = std::mem::replace(&mut known.was_lasting, lasting.is_some());
        let open: u32 = member.profile.outages.iter().flat_map(|all| all.open()).map(|outage| outage.count).sum();

        let is_unchecked =
            truth.condition == Condition::Unobserved || truth.condition == Condition::Out && member.is_listed();
        let is_due = truth.has_fault && state.may_return(&node, member) && (was_lasting || !is_unchecked);
        let is_undeserved = truth.is_healthy && !truth.is_excused && truth.condition != Condition::Out;
        let problem = if is_due && lasting.is_none() {
            "is dead or broken, but has no outage"
        } else if truth.condition == Condition::Up && lasting.is_some() {
            "serves, but has an outage"
        } else if is_undeserved && begun.is_some_and(|outage| outage.kind == OutageKind::Down) {
            "is healthy, but gets an outage"
        } else if known.unstored.len() != open as usize {
            "has lost an outage"
        } else {
            return;
        };
        let name = self.name_of(at);
        self.oracle.report_violation(format!("{name} {problem} in round {round}"));
    }

    pub(super) fn check_stored_outages(&mut self, outcome: &Outcome) {
        for write in &outcome.writes {
            let RowWrite::Outage(row) = write else { continue };
            let OutageRow { index, number, outage, previous, .. } = &**row;
            let known = self.oracle.outages.0.entry(*number).or_default();
            let began: Vec<RoundId> = (0..outage.count).filter_map(|_| known.unstored.pop_front()).collect();
            let is_chained = known.last_row.replace(*index) == *previous;
            if !is_chained || began.first() != Some(&outage.round) || outage.until_ms < Some(outage.from_ms) {
                self.oracle.report_violation(format!("outages began in the rounds {began:?}, but history got {row:?}"));
            }
            self.count("outages recorded");
        }
    }
}
