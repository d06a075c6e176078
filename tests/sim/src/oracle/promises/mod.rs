//! What the manual promises to a user, checked in [`Scenario::Shipped`](crate::Scenario::Shipped).
//!
//! The other parts of the oracle know the kernel's rules. This part must not: it compares what really happened with what
//! a user reads, and its numbers are those of the manual. A rule can then be wrong although its formula is implemented
//! correctly.
//!
//! A broken promise does not end the run, so one run reports all of them.

mod guardrails;
mod maintenance;
mod owners;
mod pool;
mod views;

use std::collections::BTreeMap;

use kernel::{Command, Outcome, RoundRecord};

use super::rounds::MembersBefore;
use crate::world::World;
use crate::{Micros, S};

/// Time after a fault of a super or of the origin in which nodes may have no result.
const DISTURBANCE_US: Micros = 150 * S;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Promise {
    FewExclusionsBeforeHold,
    HoldStopsPolicy,
    HoldIsShown,
    ApprovalApplies,
    NoNeedlessApproval,
    GoodMirrorsGetTraffic,
    BadMirrorsGetNoTraffic,
    OriginKeepsPool,
    OutageIsShown,
    HealthCountsOutages,
    WorkingNodeGetsNoStrike,
    WorkingNodeIsPaid,
    RepairedNodeReturns,
    FailingNodeIsExcluded,
    CheaterIsBanned,
    BrokenMirrorLeavesPool,
    FailingNodeEarnsNothing,
    StrikesDecideStanding,
    HoldEndsByRecovery,
    PlannedWorkIsNoFailure,
}

#[derive(Debug, Default)]
pub(super) struct Promises {
    /// The first violation of each promise.
    broken: BTreeMap<Promise, String>,
    guardrails: guardrails::GuardrailHistory,
    nodes: BTreeMap<usize, owners::NodeHistory>,
    pool: pool::PoolTimes,
    /// The nodes without a fault that were in the pool after the last calm round.
    pooled: Vec<usize>,
    window: Option<maintenance::Window>,
}

impl World {
    /// Users can read the state after any command, not only after a settlement.
    pub(super) fn check_promises_after_command(&mut self, command: &Command, outcome: &Outcome) {
        if let Some(operation) = command.operation() {
            self.follow_decision(operation, outcome);
            self.follow_window(operation, outcome);
        }
        self.check_views();
    }

    pub(super) fn check_promises_after_round(
        &mut self,
        record: &RoundRecord,
        before: &MembersBefore,
        opened_us: Micros,
    ) {
        let oracle = &self.oracle;
        let is_calm = oracle.active_faults == 0 && oracle.last_fault_us + DISTURBANCE_US < opened_us;
        let round = SettledRound { record, before, opened_us, is_calm, is_mistaken: self.was_mistaken_policy() };

        self.check_guardrails(&round);
        self.check_owners(&round);
        self.check_window();
        self.check_broken_mirrors(&round);
        self.measure_pool(&round);
        self.check_pool_behind_origin(&round);
    }

    /// Ends a run, and reports the broken promises as its violation.
    pub(crate) fn report_broken_promises(&mut self) {
        if self.oracle.violation.is_none() {
            self.check_pool_times();
        }

        let broken = std::mem::take(&mut self.oracle.promises.broken);
        let violations: Vec<String> = self.oracle.violation.take().into_iter().chain(broken.into_values()).collect();
        self.oracle.violation = (!violations.is_empty()).then(|| violations.join("\n  "));
    }

    fn break_promise(&mut self, promise: Promise, text: &str) {
        if self.oracle.promises.broken.contains_key(&promise) {
            return;
        }

        let violation = format!("{promise:?}, round {}: {text}", self.oracle.state.rounds.settled);
        self.log_event(|_| format!("broken promise: {violation}"));
        self.oracle.promises.broken.insert(promise, violation);
    }
}

struct SettledRound<'a> {
    record: &'a RoundRecord,
    before: &'a MembersBefore,
    opened_us: Micros,
    /// Whether neither a super nor the origin has had a fault lately. A change of the round's length is no fault.
    is_calm: bool,
    /// Whether the mistaken ban policy has judged it.
    is_mistaken: bool,
}
