//! Checks from a follower's hello to the pool. `tests/sim` runs them under faults.

use core::net::IpAddr;

use super::target::Targets;
use super::walk::CheckWalk;
use crate::model::checks::{
    CheckColumns, CheckOutcome, CheckResult, Endpoint, HostReason, OldCause, PartialChecks, Reply, Request, Seed,
    Service, Transport, Verdict,
};
use crate::model::policies::{Call, Description, Evaluation, Fault, FaultKind, Judgement, Policy, Reward, Slot};
use crate::model::rounds::{Indexed, OpenRound, PartialReport, Presence, Report};
use crate::observe::rounds::fixture::{self, partial_from, presence_letters};
use crate::observe::rounds::merge;
use crate::rules::rounds::calls::DecisionInputs;
use crate::transcripts::world::{SimulatedRound, World, name, node, policy};
use crate::{
    Command, FeatureLevel, Ip, Join, Leave, Operation, Outcome, Rejection, RoundId, RowWrite, Seat, SettingChange,
    Settings, Standing,
};

mod calls;
mod damping;
mod files;
mod merging;
mod planned;
mod pool;
mod rounds;
mod timing;

pub(crate) const PASSED: Verdict = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };
pub(crate) const NOT_FOUND: Verdict = Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 404 };
const LOOPBACK: IpAddr = IpAddr::V4(core::net::Ipv4Addr::LOCALHOST);
pub(crate) const V4: Ip = Ip::V4([127, 0, 0, 1]);
pub(crate) const V6: Ip = Ip::V6([1; 16]);
/// The largest value that passes with one of the next two reasons.
const LIMIT: i64 = 30;
pub(crate) const AGE: u16 = 2;
pub(crate) const OFFSET: u16 = 3;

pub(crate) fn measured(reason: u16, value: i64) -> CheckResult {
    let outcome = if value.abs() <= LIMIT { CheckOutcome::Passed } else { CheckOutcome::Failed };
    Verdict { outcome, reason, value }.into()
}

/// A partial report from one letter per member. The member answered its ping, and its check `p`assed, `f`ailed, is `v`oid, ended
/// in a faul`t`, or did not run (`s`); `u` is a failure that the super reports as unconfirmed, below feature level 7.
/// Or it `m`issed the ping and passed, or had no stream (`-`).
pub(crate) fn checked(seat: u8, letters: &str) -> PartialReport {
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

/// The merged report of members that were up, and have no stored service.
pub(crate) fn merged_at(level: FeatureLevel, mode: &str, partials: &[PartialReport]) -> Report {
    let mut state = fixture::state(partials.len() as u8, partials[0].rtt.len() as u8);
    state.settings.for_test().level = level;
    state.settings.for_test().active.set("checks.mode", mode).unwrap();
    state.policies.for_test().unmarked_slot(Slot::Check).row.active = Some(policy("check"));
    merge::merge(&state, &fixture::OPEN, &state.members.queue, partials)
}

pub(crate) fn service(port: u16) -> Option<Service> {
    Some(Service { port, ..Service::default() })
}

impl World {
    /// A cluster of one super with a check, whose members are `A`, `B` and so on, with services on the ports 8000, 8001 and
    /// so on.
    pub(crate) fn with_checks(mode: &str, members: &str) -> Self {
        Self::with_checks_at(FeatureLevel::NEWEST, mode, members)
    }

    pub(crate) fn with_checks_at(level: FeatureLevel, mode: &str, members: &str) -> Self {
        let mut settings = Settings::default();
        settings.set("checks.mode", mode).unwrap();
        let mut world = Self::at_level(level, settings, &["flat", "strikes"]);
        world.activate_check("check");

        for (member, port) in members.chars().zip(8_000..) {
            world.declare(&member.to_string(), service(port)).reply.unwrap();
        }
        world.settle(&SimulatedRound::default());
        world
    }

    pub(crate) fn activate_check(&mut self, check: &str) {
        self.stage(check, true).reply.unwrap();
        self.operate("", Operation::Activate { slot: Slot::Check, policy: policy(check), round: None }).reply.unwrap();
    }

    pub(crate) fn declare(&mut self, member: &str, service: Option<Service>) -> Outcome {
        self.apply(Command::Join(Join { service, ..self.join(member) }))
    }

    pub(crate) fn next_round(&self) -> OpenRound {
        OpenRound { round: self.state.rounds.settled.next(), term: self.term, base: self.state.rounds.settled }
    }

    /// Settles a round in which the super reports these [letters](checked).
    pub(crate) fn check_round(&mut self, letters: &str) -> Outcome {
        let mut partial = checked(0, letters);
        partial.checks.as_mut().unwrap().policy = self.state.slot(Slot::Check).row.active.unwrap();
        self.settle_partial(partial)
    }

    pub(crate) fn settle_partial(&mut self, partial: PartialReport) -> Outcome {
        self.settle_partials(&[partial])
    }

    pub(crate) fn settle_partials(&mut self, partials: &[PartialReport]) -> Outcome {
        let report = merge::merge(&self.state, &self.next_round(), &self.state.members.queue, partials);
        let having = |presence| {
            let members = self.state.members.queue.iter().enumerate();
            members.filter(|(at, _)| report.presence(*at) == presence).map(|(_, node)| *node).collect()
        };
        let down = having(Presence::Down);
        let unknown = having(Presence::Unknown);
        let causes = report.guard_result.causes;

        self.now_ms += self.state.settings.active.interval_ms;
        let mut settle = self.settlement(&SimulatedRound { down, unknown, causes, ..SimulatedRound::default() });
        settle.report = report;

        let outcome = self.apply(Command::Settle(Box::new(settle)));
        assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        outcome
    }

    /// Settles a round with the [letters](checked) of several supers. The second one checks the first member at `V6`.
    pub(crate) fn check_by(&mut self, seats: &[&str]) -> Outcome {
        let mut partials: Vec<_> = seats.iter().zip(0..).map(|(letters, seat)| checked(seat, letters)).collect();
        if let Some(checks) = partials.get_mut(1).and_then(|partial| partial.checks.as_mut()) {
            let is_published = self.state.members[&node("A")].profile.endpoint().unwrap().address().starts_with('[');
            if !is_published {
                checks.unpublished.push(0);
            }
            checks.columns.addresses = Some(vec![Indexed { index: 0, value: V6 }]);
        }
        self.settle_partials(&partials)
    }

    /// Settles a round with each super's verdicts on the members, who all answer their pings.
    pub(crate) fn settle_verdicts<const N: usize>(&mut self, seats: &[[Verdict; N]]) -> Outcome {
        let mut partials = Vec::new();
        for (verdicts, seat) in seats.iter().zip(0..) {
            let mut partial = checked(seat, &"p".repeat(N));
            let columns = &mut partial.checks.as_mut().unwrap().columns;
            verdicts.iter().enumerate().for_each(|(at, verdict)| columns.set(at, (*verdict).into()));
            partials.push(partial);
        }
        self.settle_partials(&partials)
    }

    pub(crate) fn change_meta(&mut self, change: impl FnOnce(&mut crate::Meta)) {
        let mut meta = self.state.meta();
        change(&mut meta);
        self.restore([RowWrite::Meta(Box::new(meta))]);
    }

    /// Makes rounds 1 s long, and gives the check the reasons [`AGE`] and [`OFFSET`].
    pub(crate) fn measure_times(&mut self) {
        self.change_meta(|meta| meta.settings.interval_ms = 1_000);
        let mut row = self.state.policies[&policy("check")].clone();
        let reasons = ["answered {number}", "{seconds} behind", "clock is {micros} off"];
        row.description.reasons = reasons.map(String::from).into();
        self.restore([RowWrite::Policy(policy("check"), Some(Box::new(row)))]);
    }

    /// Settles a round with a result for each member from `A` on, and returns those that are down in a trusted round.
    pub(crate) fn struck(&mut self, results: impl IntoIterator<Item = CheckResult>) -> String {
        let queue = self.state.members.queue.clone();
        let mut partial = checked(0, &"p".repeat(queue.len()));
        for (member, result) in ('A'..).zip(results) {
            if let Ok(at) = queue.binary_search(&node(&member.to_string())) {
                partial.checks.as_mut().unwrap().columns.set(at, result);
            }
        }
        self.settle_partial(partial);

        let is_struck =
            |node: &&_| !self.state.rounds.suspect && self.state.members[*node].hot.presence == Presence::Down;
        queue.iter().filter(is_struck).map(|node| name(*node)).collect()
    }

    pub(crate) fn struck_by_ages<const N: usize>(&mut self, ages: [i64; N]) -> String {
        self.struck(ages.map(|age| measured(AGE, age)))
    }

    /// The members with an `x` get the verdict, and the others pass.
    pub(crate) fn struck_by(&mut self, verdict: Verdict, letters: &str) -> String {
        self.struck(letters.chars().map(|letter| if letter == 'x' { verdict } else { PASSED }.into()))
    }

    pub(crate) fn pool_state(&self) -> (String, Option<OldCause>) {
        (self.pooled(), self.state.old_pool().map(|old| old.cause))
    }

    /// The names of the members in the pool.
    pub(crate) fn pooled(&self) -> String {
        self.state.pool().iter().map(|entry| name(*entry.node)).collect()
    }
}
