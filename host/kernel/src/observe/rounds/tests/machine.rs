//! The machine of a simulated super, as its observer sees it.

use std::sync::Arc;

use super::*;
use crate::Ip;
use crate::model::checks::PartialChecks;
use crate::observe::checks::target::Targets;
use crate::observe::checks::tests::PASSED;
use crate::observe::checks::walk::{CheckPlan, CheckWalk};
use crate::observe::rounds::link::Doubts;
use crate::observe::rounds::observer::{Machine, RoundChecks};

/// The time between a validator's heartbeats, µs.
const HEARTBEAT_US: u64 = 5_000_000;

/// The checks of services that always pass, in no time.
pub(super) struct PassingChecks(CheckWalk);

impl PassingChecks {
    pub(super) fn advance(&mut self, now_us: u64) {
        for check in self.0.tick(now_us) {
            self.0.record(check.position, PASSED.into());
        }
    }
}

impl RoundChecks for PassingChecks {
    fn deadline_us(&self) -> u64 {
        self.0.end_us()
    }

    fn is_complete(&self, now_us: u64) -> bool {
        self.0.is_over(now_us)
    }
}

pub(super) struct SimulatedMachine<'a> {
    pub sim: &'a mut Sim,
    pub seat: usize,
}

impl Machine for SimulatedMachine<'_> {
    type Checks = PassingChecks;

    fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.sim.state)
    }

    fn is_voter(&self) -> bool {
        true
    }

    fn now_us(&self) -> u64 {
        self.sim.now_us
    }

    fn now_ms(&self) -> u64 {
        self.sim.now_us / 1_000
    }

    fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.sim.supers[self.seat].streams.keys().copied()
    }

    fn source(&self, _: &NodeId) -> Option<Ip> {
        None
    }

    fn stream_lag_us(&self, _: &NodeId) -> u64 {
        0
    }

    fn spread_ms(&self) -> u64 {
        1_000
    }

    fn rejected_handshakes(&self) -> u64 {
        0
    }

    fn has_route(&self, _: Ip) -> bool {
        self.sim.cut.is_none_or(|cut| !(cut.from_us..cut.until_us).contains(&self.sim.now_us))
    }

    fn validator_messages_us(&self) -> Vec<u64> {
        let last_heartbeat_us = |until_us: &u64| self.sim.now_us.min(*until_us) / HEARTBEAT_US * HEARTBEAT_US;
        self.sim.validators_until_us.iter().map(last_heartbeat_us).collect()
    }

    fn secret(&mut self) -> Option<[u8; 16]> {
        Some(core::array::from_fn(|_| self.sim.random.below(256) as u8))
    }

    fn start_checks(
        &mut self,
        plan: CheckPlan,
        open: &OpenRound,
        queue: &Arc<[NodeId]>,
        secret: [u8; 16],
    ) -> PassingChecks {
        let targets = Targets::of(&self.sim.state, queue);
        PassingChecks(CheckWalk::new(plan, open, Arc::clone(queue), targets, secret, self.sim.now_us))
    }

    fn finish_checks(&self, checks: PassingChecks) -> (PartialChecks, Doubts) {
        checks.0.finish_with_doubts(self.sim.now_us, |node| self.sim.attached(node, self.seat))
    }
}
