//! The common causes of failed checks at feature level 6.
//!
//! The [guard](crate::observe::rounds::guard) notices many failures in one round. But an origin that stops, or a super's clock that
//! is slightly wrong, pushes members over the limit one by one, and each loss would become the guard's new baseline. So
//! a failure counts only if it sets the member apart from the others. It does not if:
//!
//! - it measures a time, and most other services at the same super show a good part of that time;
//! - it measures nothing, and several members that used to be up have failed in exactly the same way;
//! - a certificate seems expired while the cluster's time is in doubt.
//!
//! An excused member is unknown, so it stays in the guard's baseline, and rounds become suspect if the cause spreads.
//! It is neither paid nor in the pool, so owners gain nothing but time if they fail together on purpose.

use std::collections::BTreeMap;

use crate::model::checks::failure::legacy::{CauseSeen, Failure};
use crate::model::checks::{CheckColumns, CheckMode, CheckOutcome, CheckReport, CheckResult, HostReason, Verdict};
use crate::model::members::Member;
use crate::model::rounds::{Presence, Report, fact};
use crate::{Feature, RoundId, Seat, State};

/// Another service shows the same cause if its time is at least the failed one divided by this.
const SIMILAR_DIVISOR: i64 = 4;
/// Fewest members whose equal failures show a common cause.
const MIN_EQUAL: usize = 3;
/// They must also be at least the queue divided by this.
const EQUAL_DIVISOR: usize = 10;
/// Longest time in which a member may catch up after the cause has ended, ms.
const MAX_CATCH_UP_MS: u64 = 24 * 3_600_000;
/// Longest time after a member's first failure in which it is excused, or excuses others, ms.
pub(crate) const MAX_EXCUSE_MS: u64 = 7 * MAX_CATCH_UP_MS;

impl Failure {
    fn is_open(&self, state: &State, round: RoundId) -> bool {
        !self.is_accepted && round.since(self.since).saturating_mul(state.settings.active.interval_ms) < MAX_EXCUSE_MS
    }

    fn is_excused(&self, state: &State, round: RoundId) -> bool {
        self.is_open(state, round) && self.cause.excuses(round)
    }
}

/// How a kind of failure is compared with other services.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    /// The value is a time with this unit in µs, such as an age or the offset of a clock.
    Value(u64),
    /// The exchange took too long.
    Duration,
    /// The verdict is the same or not, such as a missing file.
    Equality,
    /// The verdict depends on the date.
    Date,
}

impl Comparison {
    /// Whether two failures are of one kind.
    fn are_alike(self, one: Verdict, other: Verdict) -> bool {
        one.reason == other.reason && (self != Self::Equality || one.value == other.value)
    }
}

/// What a round shows about one member.
pub(crate) struct Assessment {
    /// Its failures after the round; `None` if it passes, or has had none that can have a common cause.
    pub(crate) failure: Option<Failure>,
    /// Whether the round's own failure is excused.
    is_excused: bool,
}

impl Assessment {
    const fn unexcused(failure: Option<Failure>) -> Self {
        Self { failure, is_excused: false }
    }
}

/// The checks of the round after the last settled one, prepared for comparisons.
pub(crate) struct Evidence<'a> {
    state: &'a State,
    checks: &'a CheckReport,
    round: RoundId,
    /// The texts of the component.
    reasons: &'a [String],
    times: BTreeMap<Seat, Times>,
    /// The number of members with each reason and value.
    equal: BTreeMap<(u16, i64), usize>,
}

/// The times that one super measured, each list ascending.
#[derive(Default)]
struct Times {
    /// The durations of the checks that passed, µs.
    passed: Vec<i64>,
    /// For each reason that measures a time.
    by_reason: BTreeMap<u16, Measured>,
}

#[derive(Default)]
struct Measured {
    values: Vec<i64>,
    /// How many of them failed.
    failed: usize,
}

impl<'a> Evidence<'a> {
    pub(crate) fn gather(state: &'a State, checks: &'a CheckReport) -> Self {
        let row = checks.policy.and_then(|policy| state.policies.get(&policy));
        let reasons = row.map_or(&[][..], |row| &row.description.reasons);
        let round = state.rounds.settled.next();
        let mut evidence = Self { state, checks, round, reasons, times: BTreeMap::new(), equal: BTreeMap::new() };

        if checks.counts().failed > 0 {
            evidence.times = checks.seats.iter().map(|(seat, columns)| (*seat, evidence.times_of(columns))).collect();
            evidence.equal = evidence.count_equal();
        }
        evidence
    }

    /// `None` if only the member can cause this failure.
    fn comparison(&self, verdict: Verdict) -> Option<Comparison> {
        match HostReason::from_code(verdict.reason) {
            None => Some(verdict.time_unit_us(self.reasons).map_or(Comparison::Equality, Comparison::Value)),
            Some(HostReason::Timeout) => Some(Comparison::Duration),
            Some(HostReason::CertificateUntrusted) => Some(Comparison::Equality),
            Some(HostReason::CertificateExpired) => Some(Comparison::Date),
            Some(_) => None,
        }
    }

    fn times_of(&self, columns: &CheckColumns) -> Times {
        let mut times = Times::default();
        for CheckResult { verdict, duration_us } in columns.results() {
            match verdict.outcome {
                CheckOutcome::Passed => times.passed.push(duration_us.into()),
                CheckOutcome::Failed => {}
                CheckOutcome::Unknown => continue,
            }
            if matches!(self.comparison(verdict), Some(Comparison::Value(_))) {
                let Measured { values, failed } = times.by_reason.entry(verdict.reason).or_default();
                values.push(verdict.value);
                *failed += usize::from(verdict.outcome == CheckOutcome::Failed);
            }
        }

        times.passed.sort_unstable();
        times.by_reason.values_mut().for_each(|measured| measured.values.sort_unstable());
        times
    }

    /// Members that have left the queue count too: the first ones that a slow cause hits are banned before it shows.
    fn count_equal(&self) -> BTreeMap<(u16, i64), usize> {
        let queued = self.state.queued().enumerate().map(|(at, (_, member))| (member, self.checks.result(at)));
        let others = self.state.members.values().filter(|member| !member.hot.queue_state.is_queued());

        let mut equal = BTreeMap::new();
        for (member, result) in queued.chain(others.map(|member| (member, None))) {
            let stored = Failure::of(member);
            let latest = result.map(|result| result.verdict).filter(|it| it.outcome != CheckOutcome::Unknown);
            let Some(verdict) = latest.or(stored.map(|failure| failure.verdict)) else { continue };

            let has_worked = member.hot.last_up > RoundId(0);
            let may_excuse_others = stored.is_none_or(|failure| failure.is_open(self.state, self.round));
            if verdict.outcome == CheckOutcome::Failed && has_worked && may_excuse_others {
                *equal.entry((verdict.reason, verdict.value)).or_default() += 1;
            }
        }
        equal
    }

    /// Whether other services show the cause of a failure at the super on a seat.
    fn is_common(&self, seat: Seat, CheckResult { verdict, duration_us }: CheckResult) -> bool {
        let Some(comparison) = self.comparison(verdict) else { return false };
        let Some(times) = self.times.get(&seat) else { return false };
        match comparison {
            // Both numbers include the failure itself.
            Comparison::Value(_) => times.by_reason.get(&verdict.reason).is_some_and(|Measured { values, failed }| {
                2 * count_similar(values, verdict.value) > times.passed.len() + failed + 1
            }),
            Comparison::Duration => 2 * count_similar(&times.passed, duration_us.into()) > times.passed.len(),
            Comparison::Equality => {
                let needed = MIN_EQUAL.max(self.state.members.queue.len().div_ceil(EQUAL_DIVISOR));
                self.equal.get(&(verdict.reason, verdict.value)).is_some_and(|members| *members >= needed)
            }
            Comparison::Date => self.state.suspected_offset_ms().is_some(),
        }
    }

    /// `at` is the position of the member.
    pub(crate) fn assess(&self, at: usize, member: &Member) -> Assessment {
        let round = self.round;
        let stored = Failure::of(member);
        match self.checks.outcome(at) {
            CheckOutcome::Passed => return Assessment::unexcused(None),
            CheckOutcome::Failed if self.checks.mode == CheckMode::Enforce => {}
            CheckOutcome::Failed | CheckOutcome::Unknown => return Assessment::unexcused(stored),
        }

        // As with a void check, one super that may be wrong is enough.
        let common = self.checks.by_seat(at).find(|(seat, result)| self.is_common(*seat, *result));
        let result = common.map(|(_, result)| result).or_else(|| self.checks.result(at));
        let verdict = result.unwrap_or_default().verdict;
        let Some(comparison) = self.comparison(verdict) else { return Assessment::unexcused(stored) };

        let first = Failure { verdict, since: round, cause: CauseSeen::Never, is_accepted: false };
        let mut failure = stored.unwrap_or(first);
        failure.cause = match failure.cause {
            _ if common.is_some() => CauseSeen::Showing,
            CauseSeen::Showing => CauseSeen::Ended(round.plus(self.catch_up_rounds(&failure))),
            CauseSeen::Never | CauseSeen::Ended(_) => failure.cause,
        };

        if !comparison.are_alike(failure.verdict, verdict) {
            // Another failure in between must not end the time to catch up.
            let is_catching_up = common.is_none() && failure.cause.excuses(round);
            if is_catching_up {
                return Assessment::unexcused(Some(failure));
            }
            failure.verdict = verdict;
        }
        Assessment { failure: Some(failure), is_excused: failure.is_excused(self.state, round) }
    }

    /// Members also recover one by one. The first age that failed is about the limit, within which a working mirror
    /// synchronises. Without such a measure, the member gets as long again as it has failed.
    fn catch_up_rounds(&self, failure: &Failure) -> u64 {
        let interval_ms = self.state.settings.active.interval_ms.max(1);
        let time_ms = match self.comparison(failure.verdict) {
            Some(Comparison::Value(unit_us)) => failure.verdict.value.unsigned_abs().saturating_mul(unit_us) / 1_000,
            Some(Comparison::Equality) => self.round.since(failure.since).saturating_mul(interval_ms),
            Some(Comparison::Duration | Comparison::Date) | None => 0,
        };
        time_ms.min(MAX_CATCH_UP_MS) / interval_ms
    }
}

/// The number of ascending `times` that have the sign of `failed`, and a good part of its size.
fn count_similar(times: &[i64], failed: i64) -> usize {
    let least = failed / SIMILAR_DIVISOR + (failed % SIMILAR_DIVISOR).signum();
    match failed {
        0 => 0,
        1.. => times.len() - times.partition_point(|time| *time < least),
        ..0 => times.partition_point(|time| *time <= least),
    }
}

impl Report {
    /// Excuses the failures of a trusted round that may have a common cause. Returns whether there are any.
    pub(crate) fn excuse_common_failures(&mut self, state: &State) -> bool {
        if !state.has(Feature::CommonCauses) || self.guard_result.is_suspect() {
            return false;
        }
        let Some(checks) = self.checks.as_deref_mut() else { return false };

        let evidence = Evidence::gather(state, checks);
        let mut excused = Vec::new();
        let members = state.queued().zip(self.presence.iter_mut().zip(&mut self.facts));
        for (at, ((_, member), (presence, facts))) in members.enumerate() {
            if *facts & fact::FAILED_CHECK != 0 && evidence.assess(at, member).is_excused {
                *presence = Presence::Unknown.code();
                *facts = (*facts & !fact::FAILED_CHECK) | fact::COMMON_CAUSE;
                excused.push(at);
            }
        }

        excused.iter().for_each(|at| checks.excused.set(*at));
        !excused.is_empty()
    }
}
