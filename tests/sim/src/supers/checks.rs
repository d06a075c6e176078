//! A super's checks of the followers' services.

use std::sync::Arc;

use kernel::checks::result::CheckResult;
use kernel::checks::target::Targets;
use kernel::checks::walk::CheckWalk;
use kernel::round::OpenRound;
use kernel::{NodeId, State};

use super::hello::source;
use crate::Micros;
use crate::raft::Id;
use crate::world::World;

/// The checks of one round.
#[derive(Debug)]
pub(super) struct ActiveChecks {
    pub(super) walk: CheckWalk,
    /// The open exchanges: when each ends, the member's position, and the result.
    exchanges: Vec<(Micros, u32, CheckResult)>,
}

impl ActiveChecks {
    pub(super) fn start(
        state: &State,
        open: &OpenRound,
        queue: &Arc<[NodeId]>,
        secret: [u8; 16],
        now_us: Micros,
    ) -> Option<Self> {
        let plan = state.check_plan(open.round)?;
        let walk = CheckWalk::new(plan, open, queue.clone(), Targets::of(state, queue), secret, now_us);
        Some(Self { walk, exchanges: Vec::new() })
    }

    pub(super) fn due_us(&self) -> Micros {
        self.exchanges.iter().map(|(end_us, ..)| *end_us).fold(self.walk.next_due_us(), Micros::min)
    }
}

impl World {
    /// Ends the exchanges that are over, and begins those that are due.
    pub(super) fn advance_checks(&mut self, id: Id) {
        let now_us = self.now_us;
        let process = self.supers[usize::from(id)].process_mut().expect("it runs");
        let mut walks = std::mem::take(&mut process.walks);
        for checks in walks.iter_mut().filter_map(|active| active.checks.as_mut()).filter(|c| c.due_us() <= now_us) {
            for (_, position, result) in checks.exchanges.extract_if(.., |(end_us, ..)| *end_us <= now_us) {
                checks.walk.record(position, result);
            }
            for check in checks.walk.tick(now_us) {
                let process = self.supers[usize::from(id)].process_ref().expect("it runs");
                let Some((follower, _)) = process.attached.get(&check.node).copied() else {
                    checks.walk.skip(check.position);
                    continue;
                };
                if checks.walk.begin(check.position, source(follower).into()).is_some() {
                    let result = self.check_service(id, follower, checks.walk.plan());
                    checks.exchanges.push((now_us + Micros::from(result.duration_us), check.position, result));
                }
            }
        }
        self.supers[usize::from(id)].process_mut().expect("it runs").walks = walks;
    }
}
