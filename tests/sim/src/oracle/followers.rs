//! The promises to owners: a member gets no strike that it does not deserve, and is paid while it answers.

use kernel::model::members::{OwnerChange, QueueState};
use kernel::model::rounds::Presence;
use kernel::{ClusterEvent, Command, NodeId, Outcome, RoundRecord, RowWrite, Standing};

use super::rounds::MemberInRound;
use crate::follower::Goodbye;
use crate::supers::START_MS;
use crate::world::World;
use crate::{MS, Micros, S, Scenario, Script};

/// Number of round intervals after which a follower has recovered from any fault, including the longest reconnection
/// delay.
const FOLLOWER_RECOVERY: u64 = 8;
/// Time in which a restarted follower attaches, even if the addresses of some supers drop packets.
const RESTART_US: Micros = 2 * S;
/// Number of round intervals after which supers have noticed that one of them has failed.
const FAILURE_NOTICED: u64 = 4;

impl World {
    /// Whether a member had recovered from all its faults at this time, and has had none since.
    pub(crate) fn is_healthy(&self, at: usize, at_us: Micros) -> bool {
        let since_us = self.own_faults[at].healthy_since_us;
        since_us.is_some_and(|since_us| since_us + FOLLOWER_RECOVERY * self.interval_us < at_us)
    }

    /// Whether the run's only super loses packets. It cannot notice every loss, so it may strike, but must not ban.
    pub(super) fn has_only_a_lossy_link(&self) -> bool {
        self.options.scenario == Scenario::Scripted(Script::LossyLink) && self.plan.supers == 1
    }

    /// Whether a member's follower had been dead for a whole interval at this time.
    pub(super) fn is_dead(&self, at: usize, at_us: Micros) -> bool {
        let dead_us = self.followers.get(at).and_then(|follower| follower.dead_since_us);
        dead_us.is_some_and(|dead_us| dead_us + self.interval_us < at_us)
    }

    /// Records the goodbyes and maintenance windows that the cluster has accepted.
    pub(super) fn record_promises(&mut self, command: &Command, outcome: &Outcome) {
        // A repeated goodbye writes no profile.
        if let Command::Leave(leave) = command
            && outcome.writes.iter().any(|write| matches!(write, RowWrite::Profile(..)))
        {
            self.oracle.goodbyes.insert(leave.node, self.oracle.applied);
        }
        if let Command::Leave(leave) = command
            && let Some(member) = self.oracle.state.members.get(&leave.node)
            && member.hot.queue_state == QueueState::Leaving
            && let Some(goodbye @ Goodbye::Sent) = &mut self.followers[self.oracle.members[&leave.node]].goodbye
        {
            *goodbye = Goodbye::Binding;
            self.count("goodbyes accepted");
        }
        for event in &outcome.events {
            if let ClusterEvent::Owner { node, change: OwnerChange::MaintenanceDeclared(window), .. } = event {
                self.plan_maintenance(self.oracle.members[node], *window);
            }
        }
    }

    /// Checks the reasons, other than its health, for which a member must get no strike.
    pub(super) fn check_strike(&mut self, at: usize, row: &MemberInRound, record: &RoundRecord, opened_us: Micros) {
        if row.presence != Presence::Down || !row.trusted {
            return;
        }
        let round = record.round;
        let hot = &self.oracle.state.members[&row.node].hot;
        let has_strike = hot.strikes > row.strikes;
        let Some(follower) = self.followers.get(at) else {
            if has_strike && self.is_dropped(at) {
                self.oracle
                    .report_violation(format!("listed member {at} was dropped, and got a strike in round {round}"));
            }
            return;
        };
        // A member that is leaving gets no strike, but the guard would count it as down. Only a goodbye that was
        // committed after the merge cannot be in the report, and then the facts must name it.
        let is_late_and_named =
            row.has_left_since_merge && hot.last_seen.is_some_and(|seen| seen.facts.excuse.is_some());
        if follower.goodbye == Some(Goodbye::Binding) && (has_strike || record.facts.is_some() && !is_late_and_named) {
            self.oracle.report_violation(format!("follower {at} said goodbye, and counts as down in round {round}"));
        }
        let is_stable = |restarted_us| {
            self.oracle.last_fault_us + FAILURE_NOTICED * self.interval_us < restarted_us && !self.has_slow_supers()
        };
        if let Some(restarted_us) = follower.restarted_us.filter(|at_us| is_stable(*at_us))
            && restarted_us + RESTART_US < opened_us
        {
            let ms = (opened_us - restarted_us) / MS;
            let violation = format!("follower {at} is down in round {round}, which began {ms} ms after its restart");
            self.oracle.report_violation(violation);
        }
        // A follower that was only paused has kept its streams, so it needs no time to recover.
        let has_resumed = self.own_faults[at].healthy_since_us.is_some_and(|since_us| since_us < opened_us);
        if self.options.scenario == Scenario::Scripted(Script::CutSuper) && has_resumed && has_strike {
            self.oracle.report_violation(format!("follower {at} had resumed, and got a strike in round {round}"));
        }
        let (opened_ms, now_ms) = (START_MS + opened_us / MS, self.true_ms());
        if follower.window.is_some_and(|window| window.start_ms <= opened_ms && now_ms < window.end_ms) {
            self.count("down in maintenance");
            if has_strike && self.has_right_clocks() {
                let off_ms = record.now_ms as i64 - now_ms as i64;
                self.oracle.report_violation(format!(
                    "follower {at} got a strike in round {round}, inside its maintenance window; the cluster's time is \
                     off by {off_ms} ms"
                ));
            }
        }
    }

    /// Checks that an answer ends a suspension, as the ban policy decides. A member that has left is not judged.
    pub(super) fn check_suspension(&mut self, at: usize, row: &MemberInRound, record: &RoundRecord) {
        let hot = &self.oracle.state.members[&row.node].hot;
        let (has_left, is_paid) = (hot.queue_state.is_out(), hot.standing.is_paid());
        if row.presence != Presence::Up || row.standing != Standing::Suspended || has_left {
            return;
        }
        if let Some(end) = row.ban_end {
            let (name, round, standing) = (self.name_of(at), record.round, hot.standing);
            if standing != if round < end { Standing::Suspended } else { Standing::Probation } {
                self.oracle
                    .report_violation(format!("{name} is {standing} after round {round}; its ban ends with {end}"));
            }
            return;
        }
        self.count(if row.trusted { "suspended and up" } else { "suspended and up in a suspect round" });
        if !is_paid || row.earns && row.points == 0 {
            let (name, round) = (self.name_of(at), record.round);
            self.oracle.report_violation(format!("{name} answered in round {round}, but stays suspended"));
        }
    }

    /// Checks that each healthy member is in the queue, unless it was banned a short time ago. It cannot be paid
    /// otherwise.
    pub(super) fn check_queue(&mut self, record: &RoundRecord, opened_us: Micros, is_undisturbed: bool) {
        let (state, round) = (&self.oracle.state, record.round);
        let is_banned = |node: &NodeId| {
            state.members.get(node).is_some_and(|member| member.ban(round).is_some_and(|ban| ban.until >= round))
        };
        let mut missing = None;
        for at in 0..self.member_count() {
            let node = self.node_of(at);
            if is_banned(&node) {
                self.oracle.banned.insert(at, round);
            }
            let may_be_out = self.oracle.banned.get(&at).is_some_and(|last| round.since(*last) <= FOLLOWER_RECOVERY);
            let is_expected = is_undisturbed && !may_be_out && self.is_healthy(at, opened_us);
            if is_expected && !self.oracle.queued.contains_key(&node) {
                missing = Some(at);
            }
        }
        if let Some(at) = missing {
            let name = self.name_of(at);
            self.oracle.report_violation(format!("{name} is healthy, but not in the queue after round {round}"));
        }
    }
}
