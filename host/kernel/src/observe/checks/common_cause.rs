//! Whether a failed check has a cause that is common to the services. See `protocol.md#common-causes`.
//!
//! A common cause is a change in most services at once. A super's checks show one if most of the other services that
//! were working:
//! - fail in the same way; or
//! - come close to the time that failed. An origin that stops, a clock that is slightly wrong or a slow uplink pushes
//!   members over the limit one by one, so the first ones fail alone.
//!
//! No mirror is fresher than its origin. So an origin has stopped only if the freshest mirrors are old too.
//!
//! A service that does not reply is left out when replies are compared. So is a failure in a window of maintenance. A pass
//! there still counts, or an owner could excuse broken mirrors by a window for the healthy ones.
//!
//! Mirrors follow the deletion of a [file](super::files) one by one, so for that cause the early ones count too, although
//! their failures have become their own.

use std::collections::{BTreeMap, BTreeSet};

use super::files::{self, FileCounts};
use crate::model::checks::failure::{MAX_EXCUSE_MS, Symptom};
use crate::model::checks::{CheckColumns, CheckOutcome, CheckReport, CheckResult, Failure, HostReason, UsualTimes};
use crate::model::members::Member;
use crate::{Feature, Seat, State};

pub(crate) mod legacy;

/// A time is unusual if it exceeds the usual one by more than that divided by this.
const UNUSUAL_DIVISOR: u64 = 4;
/// A mirror is old above this share of the age that failed. Half would be too little: just before an update reaches them,
/// healthy mirrors are a little more than half as old as one that has missed the previous update.
const OLD_PERCENT: u64 = 60;
/// A mirror is fresh up to this share of the age that failed. Those behind a stopped origin are at least half as old.
const FRESH_PERCENT: u64 = 40;
/// An origin works if one in this many mirrors is fresh, and at least [`MIN_FRESH`].
const FRESH_DIVISOR: usize = 10;
/// A single fresh mirror may write its own timestamp, or be an origin that the others cannot reach.
const MIN_FRESH: usize = 2;
/// The unit of the values that are ages, µs. Other times, such as offsets, have no origin.
const AGE_UNIT_US: u64 = 1_000_000;

/// What a time measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Measure {
    Duration,
    /// The value of a reason.
    Value(u16),
}

/// One super's results for the services that were working. Each list has times in µs, ascending.
#[derive(Default)]
struct View {
    services: usize,
    measured: BTreeMap<Measure, Vec<i64>>,
    /// Has a 0 for each failure whose value is no time.
    failed: BTreeMap<Symptom, Vec<i64>>,
}

/// How many other services a failure was compared with, and how many of them resemble it.
#[derive(Clone, Copy, Default)]
struct Resemblance {
    others: usize,
    failing: usize,
    changed: usize,
    /// 0 unless an age has failed.
    fresh: usize,
}

/// What the other services show about a failure, in ascending order of what it excuses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Comparison {
    Lone,
    /// Most mirrors are old, but the freshest show that the origin works.
    Lagging,
    Shared,
}

impl Resemblance {
    /// `None` without other services.
    const fn comparison(self) -> Option<Comparison> {
        if self.others == 0 {
            return None;
        }
        if 2 * self.failing <= self.others && 2 * self.changed <= self.others {
            return Some(Comparison::Lone);
        }
        if self.fresh >= MIN_FRESH && FRESH_DIVISOR * self.fresh >= self.others {
            return Some(Comparison::Lagging);
        }
        Some(Comparison::Shared)
    }
}

/// The checks of the round after the last settled one, prepared for comparisons.
pub(crate) struct Evidence<'a> {
    state: &'a State,
    checks: &'a CheckReport,
    /// The texts of the component.
    reasons: &'a [String],
    /// Whether any service in the queue has ever passed. Only then can the others be told from working ones.
    knows_passes: bool,
    /// This and the next four fields are filled only if a check has failed.
    views: BTreeMap<Seat, View>,
    file_counts: BTreeMap<Seat, FileCounts<'a>>,
    /// The supers at which any service has passed.
    seats_with_pass: BTreeSet<Seat>,
    /// Number of services in the queue that were working.
    working: usize,
    /// Number of those that failed without a reply at any super.
    unanswered: usize,
}

impl<'a> Evidence<'a> {
    pub(crate) fn gather(state: &'a State, checks: &'a CheckReport) -> Self {
        let row = checks.policy.and_then(|policy| state.policies.get(&policy));
        let reasons = row.map_or(&[][..], |row| &row.description.reasons);
        let knows_passes = state.queued().any(|(_, member)| has_passed_before(member));
        let mut evidence = Self {
            state,
            checks,
            reasons,
            knows_passes,
            views: BTreeMap::new(),
            file_counts: BTreeMap::new(),
            seats_with_pass: BTreeSet::new(),
            working: 0,
            unanswered: 0,
        };

        if checks.seats.iter().any(|(_, columns)| columns.outcomes.contains(&CheckOutcome::Failed.code())) {
            evidence.compare_services();
        }
        evidence
    }

    fn compare_services(&mut self) {
        let Self { state, checks, .. } = *self;
        let members: Vec<(usize, &Member)> = state.queued().map(|(_, member)| member).enumerate().collect();

        let working: Vec<_> = members.iter().filter(|(at, member)| self.was_working(*at, member)).collect();
        let failed = working.iter().filter(|(at, _)| checks.outcome(*at) == CheckOutcome::Failed);
        self.unanswered = failed.filter(|(at, _)| !self.has_reply(*at)).count();
        self.working = working.len();

        let proven: Vec<_> =
            members.iter().filter(|(_, member)| has_passed_before(member) || !self.knows_passes).collect();
        for (seat, columns) in &checks.seats {
            let view = self.view_of(working.iter().filter_map(|(at, member)| self.unplanned(member, columns.get(*at))));
            self.views.insert(*seat, view);

            let results = proven.iter().filter_map(|(at, member)| self.unplanned(member, columns.get(*at)));
            let counts = FileCounts::of(results.map(|result| result.verdict), self.reasons);
            self.file_counts.insert(*seat, counts);

            if columns.outcomes.contains(&CheckOutcome::Passed.code()) {
                self.seats_with_pass.insert(*seat);
            }
        }
    }

    /// A member's result, unless it is a failure in a window.
    fn unplanned(&self, member: &Member, result: Option<CheckResult>) -> Option<CheckResult> {
        result.filter(|result| result.verdict.outcome == CheckOutcome::Passed || !self.state.expects_failure(member))
    }

    /// The failures of the member at a position, including this round's; `None` if it has passed since the last one.
    pub(crate) fn failure(&self, at: usize, member: &Member) -> Option<Failure> {
        let stored = member.profile.service.as_deref()?.failure;
        match self.checks.outcome(at) {
            CheckOutcome::Passed => return None,
            CheckOutcome::Unknown => return stored,
            CheckOutcome::Failed => {}
        }

        let round = self.state.rounds.settled.next();
        let mut failure = stored.unwrap_or(Failure::new(round));
        let settings = &self.state.settings.active;
        let value_us = self.deciding_failures(at, member).next().and_then(|(_, result)| self.value_us(result));
        let measured_ms = value_us.unwrap_or(0).unsigned_abs() / 1_000;

        match self.comparison(at, member) {
            Comparison::Shared => failure.add_shared(round, measured_ms, self.has_reply(at)),
            // The origin may have returned just before this first failure, so the member gets the time to catch up.
            Comparison::Lagging if stored.is_none() => {
                failure.add_shared(round, measured_ms, self.has_reply(at));
                failure.add_lone(round, settings);
            }
            // A failure that the super's link may have caused must not become the member's own.
            Comparison::Lone if self.checks.is_doubted(at) => {}
            Comparison::Lagging | Comparison::Lone => failure.add_lone(round, settings),
        }

        let is_sure = failure.is_own && !self.checks.is_doubted(at);
        if is_sure && self.witnesses(at, member).next().is_some() && self.state.has(Feature::CombinedChecks) {
            failure.is_witnessed = true;
        }
        Some(failure)
    }

    /// Whether other services are compared with a member's. One that has never passed shows no change.
    fn was_working(&self, at: usize, member: &Member) -> bool {
        let Some(data) = member.profile.service.as_deref() else { return false };
        if self.state.expects_failure(member) && self.checks.outcome(at) != CheckOutcome::Passed {
            return false;
        }
        data.failure.is_none_or(|failure| !failure.is_own) && (has_passed_before(member) || !self.knows_passes)
    }

    /// Whether the member at a position, which has failed, sent any super a reply that the component could grade.
    pub(crate) fn has_reply(&self, at: usize) -> bool {
        self.checks.failures(at).any(|(_, result)| result.verdict.is_by_component())
    }

    /// The failed checks of a member at the supers at which it passed last. Another super may reach it by another
    /// address family or route, on which it never served.
    pub(crate) fn witnesses(&self, at: usize, member: &Member) -> impl Iterator<Item = (Seat, CheckResult)> {
        let passed_by = member.hot.passed_by;
        self.checks.failures(at).filter(move |(seat, _)| passed_by == 0 || seat.is_in(passed_by))
    }

    /// The failed checks that are compared with those of other services: the witnesses, or all if there is none.
    pub(crate) fn deciding_failures(&self, at: usize, member: &Member) -> impl Iterator<Item = (Seat, CheckResult)> {
        let seats = if self.witnesses(at, member).next().is_some() { member.hot.passed_by } else { 0 };
        self.checks.failures(at).filter(move |(seat, _)| seats == 0 || seat.is_in(seats))
    }

    /// A cause is common only if every deciding super that can compare the member with others shows it.
    fn comparison(&self, at: usize, member: &Member) -> Comparison {
        let at_seat = |(seat, result)| self.compare_at(seat, at, member, result).comparison();
        if let Some(comparison) = self.deciding_failures(at, member).filter_map(at_seat).min() {
            return comparison;
        }

        // No origin explains a silence, and the link to the only member has a test of its own.
        let is_silent_alone = self.working == 1 && self.was_working(at, member) && !self.has_reply(at);
        if is_silent_alone && member.is_listed() && self.state.is_only_working_member(at) {
            return Comparison::Lone;
        }

        let Some((_, result)) = self.deciding_failures(at, member).next() else { return Comparison::Lone };
        let mut all = Resemblance::default();
        for seat in self.views.keys() {
            let one = self.compare_at(*seat, at, member, result);
            all.others += one.others;
            all.failing += one.failing;
            all.changed += one.changed;
            // Several supers may have checked the same mirror.
            all.fresh = all.fresh.max(one.fresh);
        }

        // If the only service that was working fails, then all do. So do all that reply, if the only one is behind.
        let left_out = if matches!(self.symptom(result), Symptom::Behind(_)) { self.unanswered } else { 0 };
        let is_only_one = self.working - left_out == 1 && self.was_working(at, member) && has_passed_before(member);
        all.comparison().unwrap_or(if is_only_one { Comparison::Shared } else { Comparison::Lone })
    }

    /// Whether the checks of one super show a common cause of a failure; `None` if it checked no other working service.
    pub(crate) fn is_common_at(&self, seat: Seat, at: usize, member: &Member, failed: CheckResult) -> Option<bool> {
        self.compare_at(seat, at, member, failed).comparison().map(|comparison| comparison != Comparison::Lone)
    }

    /// Whether a super got other content in a file with which another service has passed. A super asks all services for
    /// the same file, so neither the super nor the hash in the check's config is at fault.
    pub(crate) fn is_wrong_content(&self, seat: Seat, failed: CheckResult) -> bool {
        self.state.has(Feature::SafeDefaults)
            && files::is_replaced(failed.verdict, self.reasons)
            && self.seats_with_pass.contains(&seat)
    }

    fn compare_at(&self, seat: Seat, at: usize, member: &Member, failed: CheckResult) -> Resemblance {
        if let Some(path) = self.changed_file(failed) {
            // The member counts too, so that three of five mirrors are most. But one reply alone shows nothing.
            let Some(counts) = self.file_counts.get(&seat).filter(|counts| counts.replies > 1) else {
                return Resemblance::default();
            };
            return Resemblance { others: counts.replies, failing: counts.lacking(path), ..Resemblance::default() };
        }

        let Some(view) = self.views.get(&seat) else { return Resemblance::default() };
        let usual = self.state.checks.usual_times.iter().flatten().find(|usual| usual.seat == seat);
        let all = self.compare(view, usual, failed);
        let own_result =
            self.unplanned(member, self.checks.result_of(seat, at)).filter(|_| self.was_working(at, member));
        let own = self.compare(&self.view_of(own_result), usual, failed);

        Resemblance {
            others: all.others - own.others,
            failing: all.failing - own.failing,
            changed: all.changed - own.changed,
            fresh: all.fresh - own.fresh,
        }
    }

    fn compare(&self, view: &View, usual: Option<&UsualTimes>, failed: CheckResult) -> Resemblance {
        let alike = view.failed.get(&self.symptom(failed)).map_or(&[][..], Vec::as_slice);
        let mut resemblance = Resemblance { others: view.services, failing: alike.len(), changed: 0, fresh: 0 };
        if failed.verdict.is_by_component() {
            resemblance.others -= view.failed.get(&Symptom::NoReply).map_or(0, Vec::len);
        }

        let measured = |measure| view.measured.get(&measure).map_or(&[][..], Vec::as_slice);
        if let Some(value_us) = self.value_us(failed) {
            let values = measured(Measure::Value(failed.verdict.reason));
            let size_us = value_us.unsigned_abs();
            // A mirror that is far behind other stale ones has a cause of its own.
            resemblance.failing = count_beyond(alike, value_us, size_us / 2);
            if !self.state.has(Feature::ValuesAgainstPeers) {
                resemblance.changed = count_unusual(values, value_us, usual.map_or(0, |usual| usual.value_us));
            } else if failed.verdict.time_unit_us(self.reasons) == Some(AGE_UNIT_US) {
                resemblance.changed = count_beyond(values, value_us, size_us / 100 * OLD_PERCENT);
                resemblance.fresh = values.len() - count_beyond(values, value_us, size_us / 100 * FRESH_PERCENT);
            } else {
                resemblance.changed = count_beyond(values, value_us, size_us / 2);
            }
        } else if failed.verdict.reason == HostReason::Timeout.code() {
            let usual_us = usual.map_or(0, |usual| usual.duration_us);
            resemblance.changed = count_unusual(measured(Measure::Duration), failed.duration_us.into(), usual_us);
        }
        resemblance
    }

    fn view_of(&self, results: impl IntoIterator<Item = CheckResult>) -> View {
        let mut view = View::default();
        for result in results.into_iter().filter(|result| result.verdict.outcome != CheckOutcome::Unknown) {
            let value_us = self.value_us(result);
            view.services += 1;
            view.measured.entry(Measure::Duration).or_default().push(result.duration_us.into());
            if let Some(value_us) = value_us {
                view.measured.entry(Measure::Value(result.verdict.reason)).or_default().push(value_us);
            }
            if result.verdict.outcome == CheckOutcome::Failed {
                view.failed.entry(self.symptom(result)).or_default().push(value_us.unwrap_or(0));
            }
        }

        for times in view.measured.values_mut().chain(view.failed.values_mut()) {
            times.sort_unstable();
        }
        view
    }

    pub(crate) fn symptom(&self, failed: CheckResult) -> Symptom {
        if !failed.verdict.is_by_component() {
            Symptom::NoReply
        } else if self.value_us(failed).is_some() {
            Symptom::Behind(failed.verdict.reason)
        } else if self.changed_file(failed).is_some() {
            Symptom::ChangedFile
        } else {
            Symptom::WrongReply(failed.verdict.reason)
        }
    }

    fn changed_file(&self, result: CheckResult) -> Option<&'a str> {
        files::changed_file(result.verdict, self.reasons).filter(|_| self.state.has(Feature::CombinedChecks))
    }

    /// `None` unless the value is a time.
    fn value_us(&self, result: CheckResult) -> Option<i64> {
        let unit_us = result.verdict.time_unit_us(self.reasons)?;
        Some(result.verdict.value.saturating_mul(unit_us.cast_signed()))
    }

    /// The usual times of the supers after this round. A super without a passed check keeps its times.
    pub(crate) fn usual_times(&self) -> Vec<UsualTimes> {
        let mut all = Vec::new();
        for seat in self.state.group.seats.iter().map(|row| row.seat) {
            let before = self.state.checks.usual_times.iter().flatten().find(|usual| usual.seat == seat).copied();
            let columns = self.checks.seats.iter().find(|(other, _)| *other == seat);
            let now = columns.and_then(|(_, columns)| self.medians(seat, columns));

            if let Some(before) = before
                && let Some(now) = now
            {
                let value_us = follow(before.value_us, now.value_us, self.state.settings.active.interval_ms);
                let duration_us = follow(before.duration_us, now.duration_us, self.state.settings.active.interval_ms);
                all.push(UsualTimes { seat, value_us, duration_us });
            } else {
                all.extend(before.or(now));
            }
        }
        all
    }

    fn medians(&self, seat: Seat, columns: &CheckColumns) -> Option<UsualTimes> {
        let mut values = Vec::new();
        let mut durations = Vec::new();
        for result in columns.results().filter(|result| result.verdict.outcome == CheckOutcome::Passed) {
            if !self.state.has(Feature::ValuesAgainstPeers) {
                values.extend(self.value_us(result));
            }
            durations.push(result.duration_us.into());
        }

        let duration_us = median(&mut durations)?.unsigned_abs();
        Some(UsualTimes { seat, value_us: median(&mut values).unwrap_or(0).unsigned_abs(), duration_us })
    }
}

fn has_passed_before(member: &Member) -> bool {
    member.profile.service.as_deref().is_some_and(|data| data.last_place().is_some())
}

/// The number of ascending `times` that have the sign of `failed`, and a size above `threshold`.
fn count_beyond(times: &[i64], failed: i64, threshold: u64) -> usize {
    let threshold = i64::try_from(threshold).unwrap_or(i64::MAX);
    if failed < 0 {
        times.partition_point(|time| *time < -threshold)
    } else {
        times.len() - times.partition_point(|time| *time <= threshold)
    }
}

/// The number of ascending `times` that are more than half of `failed`, and clearly more than usual.
fn count_unusual(times: &[i64], failed: i64, usual: u64) -> usize {
    let unusual = usual.saturating_add(usual / UNUSUAL_DIVISOR);
    count_beyond(times, failed, unusual.max(failed.unsigned_abs() / 2))
}

/// The lower median.
fn median(times: &mut [i64]) -> Option<i64> {
    let middle = times.len().checked_sub(1)? / 2;
    Some(*times.select_nth_unstable(middle).1)
}

/// A usual time falls at once, and rises over about a week. So a slow uplink does not become usual while it matters.
fn follow(usual_us: u64, now_us: u64, interval_ms: u64) -> u64 {
    if now_us <= usual_us {
        return now_us;
    }
    usual_us + (now_us - usual_us).div_ceil((MAX_EXCUSE_MS / interval_ms.max(1)).max(1))
}

#[cfg(test)]
mod tests;
