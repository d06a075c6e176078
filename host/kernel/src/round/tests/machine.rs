//! The machine of a simulated super, as its observer sees it.

use alloc::sync::Arc;

use super::*;
use crate::Ip;
use crate::checks::report::PartialChecks;
use crate::round::link::Doubts;
use crate::round::observer::{Machine, RoundChecks};

/// The time between a validator's heartbeats, µs.
const HEARTBEAT_US: u64 = 5_000_000;

/// The members of these clusters have no services.
pub(super) enum NoChecks {}

impl RoundChecks for NoChecks {
    fn deadline_us(&self) -> u64 {
        match *self {}
    }

    fn set_deadline_us(&mut self, _: u64) {}

    fn is_complete(&self, _: u64) -> bool {
        match *self {}
    }
}

pub(super) struct SimulatedMachine<'a> {
    pub sim: &'a mut Sim,
    pub seat: usize,
}

impl Machine for SimulatedMachine<'_> {
    type Checks = NoChecks;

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

    fn start_checks(&mut self, _: &OpenRound, _: &Arc<[NodeId]>, _: [u8; 16]) -> Option<NoChecks> {
        None
    }

    fn finish_checks(&self, checks: NoChecks) -> (PartialChecks, Doubts) {
        match checks {}
    }
}
