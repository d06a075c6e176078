//! The [facts](crate::model::rounds::facts) of each member's last round, and their part in the record of a round.
//!
//! Invariant: no decision depends on this data, and policies do not see it.

use self::legacy::{network_of_record, of_member, of_record, served_ms};
use super::outages::MemberRound;
use crate::model::members::facts::LastSeen;
use crate::model::members::outages::Outages;
use crate::model::members::{Member, OutageKind, QueueState, RecordedFacts};
use crate::model::rounds::{Condition, ConditionCounts, Excuse, ExcuseKind, Observation, Report, RoundFacts};
use crate::observe::rounds::blame::is_leaving;
use crate::{Effects, Feature, MemberNumber, NodeId, RoundId, RoundRecord, State};

mod legacy;

/// The health of the network counts the members that have served within this time, ms.
pub const LATELY_MS: u64 = 24 * 3_600_000;

impl RoundRecord {
    /// The facts of a member in this round; `None` if it was simply [out](Condition::Out), or no member. The columns
    /// must be sorted, as in history.
    pub fn facts_of(&self, member: MemberNumber) -> Option<RoundFacts> {
        let Some(recorded) = &self.facts else { return of_record(self, member) };
        if let Ok(at) = recorded.others.binary_search_by_key(&member, |(number, _)| *number) {
            return recorded.others.get(at).map(|(_, facts)| *facts);
        }
        self.members.binary_search(&member).ok().map(|_| RoundFacts::SERVED)
    }

    /// See [`RecordedFacts::length_ms`].
    pub fn length_ms(&self) -> Option<u32> {
        self.facts.as_ref()?.length_ms
    }

    /// The members of the network by their condition in this round.
    pub fn network_conditions(&self) -> ConditionCounts {
        self.facts.as_ref().map_or_else(|| network_of_record(self), |recorded| recorded.network)
    }
}

impl State {
    /// The facts of a member in the last settled round, unless a later spot check saw something else. Only a result ends
    /// an outage, so a member without one keeps the condition of its outage.
    pub fn facts_of(&self, member: &Member) -> RoundFacts {
        let settled = self.settled_facts_of(member);
        let facts = self.spot_facts(member).filter(|spot| spot.observation != settled.observation).unwrap_or(settled);
        if facts.condition != Condition::Unobserved {
            return facts;
        }

        let condition = match member.lasting_outage().map(|outage| outage.kind) {
            None => Condition::Unobserved,
            Some(_) if self.is_in_maintenance(member, self.rounds.settled_ms) => Condition::Maintenance,
            Some(OutageKind::Down) => Condition::Down,
            Some(OutageKind::Doubtful | OutageKind::Maintenance) => Condition::Doubtful,
        };
        RoundFacts { condition, ..facts }
    }

    /// A member outside of the queue has no excuse, and was not seen.
    fn settled_facts_of(&self, member: &Member) -> RoundFacts {
        if member.hot.queue_state.is_queued() {
            return member.hot.last_seen.map_or_else(|| of_member(self, member), |seen| seen.facts);
        }
        self.facts_outside_queue(member, self.rounds.settled_ms)
    }

    fn facts_in_queue(&self, report: &Report, at: usize, member: &Member, now_ms: u64) -> RoundFacts {
        let mut facts = RoundFacts::of(report, at, self.is_in_maintenance(member, now_ms));
        // A goodbye can be committed between the merge and the settlement, which then does not judge the member.
        if facts.observation != Observation::Served && facts.excuse.is_none() && is_leaving(member, self.rounds.settled)
        {
            facts.excuse = Some(Excuse { kind: ExcuseKind::Leaving, until: None });
        }
        if facts.condition == Condition::Doubtful && member.profile.open_outages().is_some_and(Outages::is_surely_down)
        {
            facts.condition = Condition::Down;
        }
        facts
    }

    fn facts_outside_queue(&self, member: &Member, now_ms: u64) -> RoundFacts {
        let is_new_on_list = member.is_on_list() && member.hot.age == 0 && !member.hot.standing.is_excluded();
        if member.hot.queue_state == QueueState::Entering || is_new_on_list {
            return RoundFacts::default();
        }
        let has_maintenance = !member.hot.standing.is_excluded() && self.is_in_maintenance(member, now_ms);
        let condition = if has_maintenance { Condition::Maintenance } else { Condition::Out };
        RoundFacts { observation: Observation::NotSeen, condition, excuse: None }
    }

    /// When the last round in which a member served was settled, ms since 1970; `None` if it never served.
    pub fn last_served_ms(&self, member: &Member) -> Option<u64> {
        if member.hot.last_up == RoundId(0) {
            return None;
        }
        Some(member.hot.last_seen.map_or_else(|| served_ms(self, member), |seen| seen.served_ms))
    }

    /// Whether the health of the network counts a member that has this condition at a time, ms since 1970. Keys cost
    /// nothing, so everybody who once tried a node would otherwise lower it for a month.
    pub fn is_active(&self, node: &NodeId, member: &Member, condition: Condition, now_ms: u64) -> bool {
        if condition == Condition::Up {
            return true;
        }
        let Some(served_ms) = self.last_served_ms(member) else { return false };
        now_ms.saturating_sub(served_ms) < LATELY_MS && self.may_return(node, member)
    }

    /// Stores the facts of a round, and the outages that follow from them. Call this before the settlement changes any member.
    pub(crate) fn note_facts(&mut self, report: &Report, record: &mut RoundRecord, effects: &mut Effects) {
        if !self.has(Feature::RoundFacts) {
            return;
        }

        let mut recorded = RecordedFacts::default();
        let records_outages = self.has(Feature::Outages);
        let mut outages = Vec::new();
        let mut all = ConditionCounts::default();
        let mut inactive = ConditionCounts::default();
        let mut queued = Vec::with_capacity(self.members.queue.len());

        for (node, member) in self.members.iter() {
            let facts = if member.hot.queue_state.is_queued() {
                self.facts_in_queue(report, queued.len(), member, record.now_ms)
            } else {
                self.facts_outside_queue(member, record.now_ms)
            };
            let is_up = facts.condition == Condition::Up;
            if is_up || self.may_return(node, member) {
                all.add(facts.condition, 1);
            }

            if records_outages && (!is_up || member.profile.open_outages().is_some()) {
                let round = MemberRound { node, member, facts, report, at: queued.len(), now_ms: record.now_ms };
                outages.extend(self.next_outages(round, effects).map(|next| (*node, next)));
            }

            let mut served_ms = record.now_ms;
            if !is_up {
                served_ms = self.last_served_ms(member).unwrap_or(0);
            }

            if self.is_active(node, member, facts.condition, record.now_ms) {
                recorded.network.add(facts.condition, 1);
            } else if member.hot.last_up > RoundId(0) && self.may_return(node, member) {
                inactive.add(facts.condition, 1);
            }
            if !matches!(facts.condition, Condition::Up | Condition::Out) {
                recorded.others.push((member.profile.summary().number, facts));
            }
            if member.hot.queue_state.is_queued() {
                queued.push(LastSeen { facts, served_ms });
            }
        }

        for (member, seen) in self.members.queued_mut().zip(queued) {
            member.hot.last_seen = Some(seen);
        }

        if records_outages {
            self.store_outages(outages);
            recorded.all = Some(all);
        }

        if recorded.network.total() == 0 {
            recorded.network = inactive;
        }
        if self.has(Feature::SafeDefaults) {
            recorded.length_ms = Some(self.round_length_ms(record.now_ms));
        }
        recorded.others.sort_unstable_by_key(|(number, _)| *number);
        record.facts = Some(recorded);
    }

    /// The length of the round that is settled at this time. It is the interval, because a pause of the supers shows nothing
    /// about members. Only the last round before shorter ones ends early.
    fn round_length_ms(&self, now_ms: u64) -> u32 {
        let passed_ms = now_ms.saturating_sub(self.rounds.settled_ms);
        let length_ms = passed_ms.max(self.shortest_settings().interval_ms).min(self.settings.active.interval_ms);
        u32::try_from(length_ms).unwrap_or(u32::MAX)
    }
}
