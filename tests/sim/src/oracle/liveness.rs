//! Liveness: checks that the cluster has recovered after faults stopped.

use kernel::model::rounds::Presence;

use crate::supers::ProcessState;
use crate::world::World;

impl World {
    /// Checks that rounds continue, replicas have caught up, live followers are paid and know it, and dead ones are excluded.
    /// All listed members are back on the list, up, and in a standing that is paid.
    pub(crate) fn check_recovery(&mut self) {
        let interval_us = self.interval_us;
        let since_us = self.now_us - 20 * interval_us;
        let rounds = self.oracle.settled_us.iter().filter(|at_us| **at_us >= since_us).count();
        if rounds < 17 {
            return self.oracle.report_violation(format!("after the faults, only {rounds} of 20 rounds were settled"));
        }
        let Some(leader) = self.leader() else {
            return self.oracle.report_violation("after the faults, there is no leader".into());
        };
        let voters = self.voters_of(leader);
        let settled = self.oracle.state.rounds.settled;
        for id in voters {
            let sup = &self.supers[usize::from(id)];
            match &sup.process_state {
                ProcessState::Up(process) if settled.since(process.state.rounds.settled) <= 1 => {}
                ProcessState::Up(process) => {
                    let at = process.state.rounds.settled;
                    return self
                        .oracle
                        .report_violation(format!("after the faults, super {id} is at round {at} of {settled}"));
                }
                ProcessState::Paused(..) | ProcessState::Down { .. } | ProcessState::Retired => {
                    return self.oracle.report_violation(format!("after the faults, super {id} does not run"));
                }
            }
        }
        if self.options.scenario.has_bad_paths() {
            return;
        }
        for (at, follower) in self.followers.iter().enumerate() {
            let member = self.oracle.state.members.get(&follower.node);
            let is_dead = follower.dead_since_us.is_some();
            let is_expected = match member {
                Some(member) if is_dead => member.hot.standing.is_excluded() || member.hot.queue_state.is_out(),
                Some(member) => {
                    let shown = follower.view().and_then(|view| Some(view.status.as_ref()?.status.clone()));
                    let is_shown =
                        shown.is_some_and(|shown| settled.since(shown.round) <= 1 && shown.standing.is_paid());
                    is_shown && member.hot.presence == Presence::Up && member.hot.standing.is_paid()
                }
                None => is_dead,
            };
            if !is_expected {
                let hot = member.map(|m| (m.hot.queue_state, m.hot.standing, m.hot.presence, m.hot.until));
                return self
                    .oracle
                    .report_violation(format!("after the faults, follower {at} (dead: {is_dead}) is {hot:?}"));
            }
        }
        for at in self.followers.len()..self.member_count() {
            let member = self.oracle.state.members.get(&self.node_of(at));
            let seen = member.map(|member| (member.hot.presence, member.hot.standing));
            if !seen.is_some_and(|(presence, standing)| presence == Presence::Up && standing.is_paid()) {
                return self.oracle.report_violation(format!("after the faults, listed member {at} is {seen:?}"));
            }
        }
    }
}
