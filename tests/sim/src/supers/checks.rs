//! A super's checks of the members' services.

use std::sync::Arc;

use kernel::model::rounds::OpenRound;
use kernel::observe::checks::target::Targets;
use kernel::observe::checks::walk::{CheckPlan, CheckWalk};
use kernel::observe::rounds::link::AttemptId;
use kernel::observe::rounds::observer::RoundChecks;
use kernel::{NodeId, State};

use crate::Micros;
use crate::oracle::Exchange;
use crate::raft::Id;
use crate::world::World;

/// The checks of one round.
#[derive(Debug)]
pub(super) struct ActiveChecks {
    pub(super) walk: CheckWalk,
    open: OpenRound,
    deadline_us: Micros,
    /// The open exchanges: when each ends, the member's position, and the result.
    exchanges: Vec<(Micros, u32, Exchange)>,
    /// The open controls: when each ends, and whether with an answer.
    controls: Vec<(Micros, AttemptId, bool)>,
    queue: Arc<[NodeId]>,
}

impl ActiveChecks {
    pub(super) fn start(
        state: &State,
        plan: CheckPlan,
        open: &OpenRound,
        queue: &Arc<[NodeId]>,
        secret: [u8; 16],
        now_us: Micros,
    ) -> Self {
        let walk = CheckWalk::new(plan, open, queue.clone(), Targets::of(state, queue), secret, now_us);
        let deadline_us = walk.end_us();
        Self { walk, open: *open, deadline_us, exchanges: Vec::new(), controls: Vec::new(), queue: queue.clone() }
    }

    pub(super) fn due_us(&self) -> Micros {
        let controls = self.controls.iter().map(|(end_us, ..)| *end_us);
        self.exchanges.iter().map(|(end_us, ..)| *end_us).chain(controls).fold(self.walk.next_due_us(), Micros::min)
    }
}

impl RoundChecks for ActiveChecks {
    fn deadline_us(&self) -> u64 {
        self.deadline_us
    }

    fn is_complete(&self, now_us: u64) -> bool {
        self.walk.is_over(now_us)
    }
}

impl World {
    /// Ends the exchanges that are over, and begins those that are due.
    pub(super) fn advance_checks(&mut self, id: Id) {
        let now_us = self.now_us;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let resumed_us = process.drains_until_us;
        let mut observer = process.observer.take().expect("no call of the observer is in progress");
        for checks in observer.checks().filter(|checks| checks.due_us() <= now_us) {
            for (end_us, position, exchange) in checks.exchanges.extract_if(.., |(end_us, ..)| *end_us <= now_us) {
                checks.walk.record(position, exchange.result);
                let was_paused = end_us - Micros::from(exchange.result.duration_us) < resumed_us;
                self.oracle.pool.record(Exchange { was_paused, ..exchange });
            }
            for (end_us, control, is_answered) in checks.controls.extract_if(.., |(end_us, ..)| *end_us <= now_us) {
                checks.walk.end_control(control, is_answered.then_some(end_us));
            }
            for check in checks.walk.tick(now_us) {
                let process = self.supers[usize::from(id)].process_ref().expect("it runs");
                let source = process.attached.get(&check.node).map(|(from, _)| self.source(*from, id).into());
                if let Some(target) = checks.walk.begin(check.position, source) {
                    let member = self.oracle.members[&check.node];
                    if self.is_row(member) {
                        checks.walk.note_address(check.position, self.address_of(member));
                    }
                    let (host, plan) = (target.endpoint.host, checks.walk.plan());
                    let result = self.check_service(id, member, &host, plan, checks.open.round, check.seed);
                    let exchange = Exchange {
                        open: checks.open,
                        policy: plan.policy,
                        by: id,
                        member,
                        host,
                        result,
                        was_paused: false,
                    };
                    checks.exchanges.push((now_us + Micros::from(result.duration_us), check.position, exchange));
                }
            }
            for control in checks.walk.take_controls() {
                let member = self.oracle.members[&checks.queue[control.position as usize]];
                let delay_us = self.reach_service(id, member, control.id.path(), checks.walk.plan());
                let answered_us = delay_us.map(|us| now_us + us).filter(|at_us| *at_us <= control.deadline_us);
                checks.controls.push((answered_us.unwrap_or(control.deadline_us), control.id, answered_us.is_some()));
            }
        }
        self.process_of(id).observer = Some(observer);
    }
}
