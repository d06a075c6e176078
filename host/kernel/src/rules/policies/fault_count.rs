//! Counts the faults of a slot's active policy. The policy stays active, and its faulty rounds decide nothing.
//!
//! A deterministic fault counts for [`FAULT_WINDOW_ROUNDS`] rounds. Timeouts are counted separately and only in a row,
//! because the leader may be slow rather than the policy.

use crate::base::limits::{DEADLINE_FAULTS, DEADLINE_FAULTS_ALONE, FAULT_WINDOW_ROUNDS};
use crate::model::policies::{DeadlineLeaders, Fault, FaultKind, Slot, SlotRow};
use crate::{ClusterEvent, Effects, Feature, NodeId, PolicyEventKind, RoundId, State};

impl State {
    /// Counts the slot's fault in `round`, if any.
    pub(crate) fn count_fault(&mut self, slot: Slot, round: RoundId, fault: Option<&Fault>, effects: &mut Effects) {
        let leader = self.group.leader.filter(|_| self.has(Feature::DeadlineLeaders));
        let limit = fault.and_then(|fault| self.lowered_limit(slot, fault.kind));
        let continues_series = fault.is_some() && self.has(Feature::FaultSeries);

        let row = self.policies.row_mut(slot);
        row.faults_in_a_row = continues_series.then(|| row.faults_in_a_row.unwrap_or(0).saturating_add(1));
        row.limiting_setting = limit.map(String::from);
        row.faults.retain(|at| round.since(*at) < FAULT_WINDOW_ROUNDS);

        let Some(fault) = fault else {
            row.note_memory_update();
            row.deadline_faults = 0;
            row.deadline_leaders = None;
            return;
        };

        row.faults_total = row.faults_total.saturating_add(1);
        if fault.kind.is_deterministic() {
            // The policy is not to blame for a fault that a lowered limit causes.
            if limit.is_none() {
                row.faults.push(round);
            }
            row.deadline_faults = 0;
            row.deadline_leaders = None;
        } else if fault.kind == FaultKind::Deadline {
            row.deadline_faults = row.deadline_faults.saturating_add(1);
            if let Some(leader) = leader {
                let leaders = row.deadline_leaders.get_or_insert(DeadlineLeaders { first: leader, others: false });
                leaders.others |= leaders.first != leader;
            }
        }

        let policy = row.active;
        let mut detail = self.describe_fault(slot, fault);
        let rolls_back = self.legacy_begin_rollback(slot, round, &mut detail);
        self.note_failure(slot, Some(fault.kind), rolls_back);

        let kind = PolicyEventKind::Fault;
        effects.events.push(ClusterEvent::Policy { slot, policy, kind, round, detail: detail.clone() });
        if rolls_back {
            self.legacy_schedule_rollback(slot, round, detail, effects);
        }
    }

    /// The text of a fault that has just been counted.
    fn describe_fault(&self, slot: Slot, fault: &Fault) -> String {
        let row = &self.slot(slot).row;
        let mut detail = fault.to_string();
        if let Some(limit) = &row.limiting_setting {
            let prevents_rollback = fault.kind.is_deterministic() && !self.has(Feature::GuardedPolicies);
            let effect = if prevents_rollback { "the policy stays active, because " } else { "" };
            detail = format!("{detail}; {effect}{limit} was lowered");
        }
        if fault.kind == FaultKind::Deadline && row.deadline_faults >= DEADLINE_FAULTS {
            detail = format!("{} times in a row: {detail}", row.deadline_faults);
        }
        detail
    }

    /// Notes that the active policy has decided a round with members, and without a fault.
    pub(crate) fn note_decided_round(&mut self, slot: Slot) {
        let row = &self.slot(slot).row;
        if !self.has(Feature::SafeDefaults) || row.has_decided.is_some() || row.is_at_last_resort() {
            return;
        }

        let row = self.policies.row_mut(slot);
        row.has_decided = Some(true);
    }
}

impl SlotRow {
    /// Whether the active policy has enough faults to end a simulation.
    pub(crate) fn has_failed_too_often(&self, max_faults: u64) -> bool {
        self.faults.len() as u64 >= max_faults || self.is_too_slow()
    }

    /// Whether the policy keeps exceeding its time limit. If only one leader saw these faults, more of them are needed,
    /// because that machine may be slow.
    fn is_too_slow(&self) -> bool {
        self.deadline_leaders.is_some_and(|leaders| {
            let max_faults = if leaders.others { DEADLINE_FAULTS } else { DEADLINE_FAULTS_ALONE };
            self.deadline_faults >= max_faults
        })
    }

    /// Whether a leader should transfer leadership, because the policy may be fast enough on another machine. Only the
    /// leader that saw all faults does so. The next leader must first run the policy itself.
    pub fn wants_other_leader(&self, leader: &NodeId) -> bool {
        let saw_all = |leaders: DeadlineLeaders| leaders.first == *leader && !leaders.others;
        self.deadline_leaders.is_some_and(saw_all) && self.deadline_faults >= DEADLINE_FAULTS
    }
}
