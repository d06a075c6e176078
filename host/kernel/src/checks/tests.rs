//! Checks from a follower's hello to the pool. `tests/sim` runs them under faults.

use core::net::IpAddr;

use super::exchange::{self, Reply, Request, Seed, Transport};
use super::report::{CheckColumns, PartialChecks};
use super::result::{CheckOutcome, CheckResult, HostReason, Verdict};
use super::service::{Endpoint, Service};
use super::target::Targets;
use super::walk::CheckWalk;
use crate::policies::columns::DecisionInputs;
use crate::policies::decide::{Call, Description, Evaluation, Fault, FaultKind, Judgement, Policy, Reward, Slot};
use crate::round::fixture::{self, partial_from, presence_letters};
use crate::round::{OpenRound, PartialReport, Presence, Report, cause, fact, merge};
use crate::scripts::world::{SimulatedRound, World, name, node, policy};
use crate::{
    Command, FeatureLevel, Ip, Join, Leave, Operation, Outcome, Rejection, RoundId, RowWrite, Seat, SettingChange,
    Settings, Standing,
};

mod calls;
mod common_causes;
mod merging;
mod pool;
mod rounds;
mod timing;

const PASSED: Verdict = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };
const NOT_FOUND: Verdict = Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 404 };
const LOOPBACK: IpAddr = IpAddr::V4(core::net::Ipv4Addr::LOCALHOST);

/// A partial report from one letter per member. The member answered its ping, and its check `p`assed, `f`ailed, failed
/// `u`nconfirmed, is `v`oid,
/// ended in a faul`t`, or did not run (`s`). Or it `m`issed the ping and passed, or had no stream (`-`).
fn checked(seat: u8, letters: &str) -> PartialReport {
    let pings: String = letters.chars().map(|letter| if "pfuvt".contains(letter) { 's' } else { letter }).collect();
    let mut columns = CheckColumns::unchecked(letters.len());
    for (at, letter) in letters.chars().enumerate() {
        match letter {
            'p' | 'm' => columns.set(at, PASSED.into()),
            'f' | 'u' => columns.set(at, NOT_FOUND.into()),
            'v' => columns.set(at, Verdict::from(HostReason::NoRoute).into()),
            't' => columns.set(at, Verdict::from(HostReason::Fault).into()),
            _ => {}
        }
    }
    let fault = letters.contains('t').then(|| Fault::new(FaultKind::Trap, "unreachable"));
    let unconfirmed = letters.chars().zip(0..).filter(|(letter, _)| *letter == 'u').map(|(_, at)| at).collect();
    let checks = PartialChecks { policy: policy("check"), columns, unpublished: Vec::new(), fault, unconfirmed };
    PartialReport { checks: Some(checks), ..partial_from(seat, &pings) }
}

fn service(port: u16) -> Option<Service> {
    Some(Service { port, ..Service::default() })
}

impl World {
    /// A cluster of one super with a check, whose members are `A`, `B` and so on, with services on the ports 8000, 8001 and
    /// so on.
    fn with_checks(mode: &str, members: &str) -> Self {
        let mut settings = Settings::default();
        settings.set("checks.mode", mode).unwrap();
        let mut world = Self::create(settings, &["flat", "strikes"]);
        world.raise_level(FeatureLevel::FIVE);
        world.activate_check("check");
        for (member, port) in members.chars().zip(8_000..) {
            world.declare(&member.to_string(), service(port)).reply.unwrap();
        }
        world.settle(&SimulatedRound::default());
        world
    }

    fn activate_check(&mut self, check: &str) {
        self.stage(check, true).reply.unwrap();
        self.operate("", Operation::Activate { slot: Slot::Check, policy: policy(check), round: None }).reply.unwrap();
    }

    fn declare(&mut self, member: &str, service: Option<Service>) -> Outcome {
        self.apply(Command::Join(Join { service, ..self.join(member) }))
    }

    fn next_round(&self) -> OpenRound {
        OpenRound { round: self.state.meta.settled.next(), term: self.term, base: self.state.meta.settled }
    }

    /// Settles a round in which the super reports these [letters](checked).
    fn check_round(&mut self, letters: &str) -> Outcome {
        let mut partial = checked(0, letters);
        partial.checks.as_mut().unwrap().policy = self.state.slot(Slot::Check).row.active.unwrap();
        self.settle_partial(partial)
    }

    fn settle_partial(&mut self, partial: PartialReport) -> Outcome {
        self.settle_partials(&[partial])
    }

    fn settle_partials(&mut self, partials: &[PartialReport]) -> Outcome {
        let report = merge::merge(&self.state, &self.next_round(), &self.state.queue, partials);
        let having = |presence| {
            let members = self.state.queue.iter().enumerate();
            members.filter(|(at, _)| report.presence(*at) == presence).map(|(_, node)| *node).collect()
        };
        let (down, unknown, causes) = (having(Presence::Down), having(Presence::Unknown), report.guard_result.causes);
        self.now_ms += self.state.meta.settings.interval_ms;
        let mut settle = self.settlement(&SimulatedRound { down, unknown, causes, ..SimulatedRound::default() });
        settle.report = report;
        let outcome = self.apply(Command::Settle(Box::new(settle)));
        assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        outcome
    }

    /// The names of the members in the pool.
    fn pooled(&self) -> String {
        self.state.pool().iter().map(|entry| name(*entry.node)).collect()
    }
}
