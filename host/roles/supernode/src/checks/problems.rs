//! Alerts and series about the checks of the whole cluster.
//!
//! They follow from the settled results, so every super has them, and the leader reports the trouble of any super.

use std::collections::BTreeMap;

use api::status::AlertCode;
use kernel::model::checks::{CheckColumns, CheckMode, CheckOutcome, CheckReport, CheckedRound, HostReason, Verdict};
use kernel::model::members::Member;
use kernel::model::policies::Slot;
use kernel::model::rounds::ExcuseKind;
use kernel::observe::checks::files::changed_file;
use kernel::{LogIndex, RoundId, Seat, State};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::{Label, Series};

use super::changed_files::ChangedFiles;
use super::facts::{CheckProblem, OutcomeCounts, Reason};
use super::super_name;
use crate::findings::{Answer, Answers, LASTING_ROUNDS};
use crate::metrics::gauge_value;

/// A super has many void checks if they are at least its checks divided by this.
const VOID_DIVISOR: usize = 4;
/// Most nodes that one alert names.
const NAMED_NODES: usize = 5;

/// The alerts that a super can raise only after it has seen [`LASTING_ROUNDS`] rounds.
const ROUND_ALERTS: [AlertCode; 6] = [
    AlertCode::ChecksVoid,
    AlertCode::ChecksDisagree,
    AlertCode::ChecksExcused,
    AlertCode::CheckFaults,
    AlertCode::PoolEmpty,
    AlertCode::PoolOld,
];

/// A problem of the last round, and for how many rounds it has lasted.
#[derive(Debug)]
struct CountedProblem {
    problem: CheckProblem,
    rounds: u32,
}

/// A problem that the rounds so far neither confirm nor rule out.
#[derive(Clone, Debug)]
struct UnknownProblem {
    code: AlertCode,
    /// What its alert would be about.
    about: String,
}

/// The condition of the cluster's checks.
#[derive(Clone, Debug, Default)]
pub struct CheckHealth {
    mode: CheckMode,
    members: Option<OutcomeCounts>,
    pool_members: Option<usize>,
    expiring_certificates: Option<usize>,
    problems: Vec<CheckProblem>,
    /// Whether there is something to check, but the last round has no results.
    lacks_results: bool,
    unknown: Vec<UnknownProblem>,
}

/// Evaluates each checked round once, and counts for how many rounds each problem has lasted.
#[derive(Debug, Default)]
pub struct CheckWatch {
    round: RoundId,
    /// The last check outside of rounds that `pool_members` includes.
    spot_checked: Option<LogIndex>,
    members: Option<OutcomeCounts>,
    pool_members: Option<usize>,
    expiring_certificates: Option<usize>,
    problems: Vec<CountedProblem>,
    /// The problems of the last round that the alerts about other problems replace.
    hidden: Vec<CheckProblem>,
    changed_files: ChangedFiles,
}

impl CheckWatch {
    pub fn update(&mut self, state: &State, latest: Option<&CheckedRound>) -> CheckHealth {
        let mode = state.check_mode();
        match latest.filter(|_| mode != CheckMode::Off) {
            Some(checked) if checked.round != self.round => self.evaluate(state, checked),
            Some(_) => {}
            None => *self = Self::default(),
        }
        if mode != CheckMode::Off && self.spot_checked != state.checks.spot_checked {
            self.note_spot_check(state);
        }

        let row = &state.slot(Slot::Check).row;
        let has_component = row.active.is_some() || row.scheduled.is_some_and(|next| next.policy.is_some());
        let mut problems = Vec::from_iter(missing_checks(state, mode, has_component));
        let lasting = self.problems.iter().filter(|counted| counted.rounds >= LASTING_ROUNDS);
        problems.extend(lasting.map(|counted| counted.problem.clone()));

        let expects_results = mode != CheckMode::Off && has_component && !state.members.queue.is_empty();
        let lacks_results = expects_results && latest.is_none_or(|checked| checked.checks.seats.is_empty());
        let unknown = latest.filter(|_| expects_results).map_or_else(Vec::new, |checked| self.unknown(state, checked));
        CheckHealth {
            mode,
            members: self.members,
            pool_members: self.pool_members,
            expiring_certificates: self.expiring_certificates,
            problems,
            lacks_results,
            unknown,
        }
    }

    fn unknown(&self, state: &State, checked: &CheckedRound) -> Vec<UnknownProblem> {
        let mut unknown = Vec::new();
        let recent = self.problems.iter().filter(|counted| counted.rounds < LASTING_ROUNDS);
        for problem in recent.map(|counted| &counted.problem).chain(&self.hidden) {
            let (code, about) = problem.identity();
            unknown.push(UnknownProblem { code, about: about.to_owned() });
        }

        for about in self.changed_files.unknown() {
            unknown.push(UnknownProblem { code: AlertCode::ChecksExcused, about: about.to_owned() });
        }

        // A super that restarts has no results, so nothing shows whether its checks work again.
        for row in state.group.seats.iter().filter(|row| !has_results(&checked.checks, row.seat)) {
            for code in [AlertCode::ChecksVoid, AlertCode::ChecksDisagree] {
                unknown.push(UnknownProblem { code, about: super_name(state, row.seat) });
            }
        }

        for seat in self.changed_files.failing_supers() {
            unknown.push(UnknownProblem { code: AlertCode::ChecksDisagree, about: super_name(state, seat) });
        }
        unknown
    }

    fn note_spot_check(&mut self, state: &State) {
        let pool_members = state.pool().len();
        self.spot_checked = state.checks.spot_checked;
        self.pool_members = Some(pool_members);
        self.problems.retain(|counted| pool_members == 0 || !matches!(counted.problem, CheckProblem::EmptyPool(_)));
    }

    fn evaluate(&mut self, state: &State, checked: &CheckedRound) {
        let checks = &checked.checks;
        let pool_members = state.pool().len();
        let merged: Vec<CheckOutcome> = (0..checked.queue.len()).map(|at| checks.outcome(at)).collect();
        let members = OutcomeCounts::of(&merged);

        let mut problems: Vec<CheckProblem> = Vec::new();
        for (seat, columns) in &checks.seats {
            problems.extend(many_void(state, checks, *seat, columns));
            problems.extend(disagreement(state, checked, *seat, columns));
        }

        // If every super has many void checks, their alerts say enough.
        let mut hidden = Vec::new();
        let void_supers = problems.iter().filter(|problem| matches!(problem, CheckProblem::ManyVoid { .. })).count();
        let list = if void_supers < checks.seats.len() { &mut problems } else { &mut hidden };
        list.extend(ungraded(state, checked, &merged));

        // The alerts about a common cause and an old pool would come and go with the file that a round asks for.
        let has_changed_file = self.changed_files.update(state, checked);
        problems.extend(self.changed_files.problems());
        let mut refused = self.changed_files.refused_supers(state);
        refused.retain(|problem| problems.iter().all(|other| other.identity() != problem.identity()));
        problems.extend(refused);
        let list = if has_changed_file { &mut hidden } else { &mut problems };
        list.extend(common_cause(state, checked));
        list.extend(views::old_pool_view(state).map(CheckProblem::OldPool));

        problems.extend(faults(checks));
        if pool_members == 0 && checks.policy.is_some() && !merged.is_empty() {
            problems.push(CheckProblem::EmptyPool(members));
        }

        self.problems = problems.into_iter().map(|problem| self.count_rounds(problem)).collect();
        self.hidden = hidden;

        self.round = checked.round;
        self.spot_checked = state.checks.spot_checked;
        self.members = Some(members);
        let expiring = state.queued().filter_map(|(node, member)| state.certificate_expiry(node, member));
        self.expiring_certificates = Some(expiring.count());
        self.pool_members = Some(pool_members);
    }

    /// Counts the rounds of a problem, including the round that is being evaluated.
    fn count_rounds(&self, problem: CheckProblem) -> CountedProblem {
        let before = self.problems.iter().find(|counted| counted.problem.identity() == problem.identity());
        let rounds = before.map_or(1, |counted| counted.rounds.saturating_add(1));
        CountedProblem { problem, rounds }
    }
}

fn has_results(checks: &CheckReport, seat: Seat) -> bool {
    checks.seats.iter().any(|(other, _)| *other == seat)
}

/// A cluster that needs checks and makes none.
fn missing_checks(state: &State, mode: CheckMode, has_component: bool) -> Option<CheckProblem> {
    if mode == CheckMode::Off {
        let listed = state.queued().filter(|(_, member)| member.is_listed()).count();
        return (listed > 0).then_some(CheckProblem::ChecksOff { listed, has_component });
    }

    // A new cluster compiles the component of its config file before its first round.
    let has_begun = state.rounds.settled > RoundId(0);
    (!has_component && has_begun).then_some(CheckProblem::NoComponent(mode))
}

/// Whether a check does not count. Faults have their own alert, and a replacement is no trouble.
fn is_void(verdict: &Verdict) -> bool {
    let reason = HostReason::from_code(verdict.reason);
    verdict.outcome == CheckOutcome::Unknown && !matches!(reason, Some(HostReason::Fault | HostReason::Replaced))
}

/// The members that get no traffic because no super can grade them. They are not down, so nothing else reports them.
fn ungraded(
    state: &State,
    CheckedRound { queue, checks, .. }: &CheckedRound,
    merged: &[CheckOutcome],
) -> Option<CheckProblem> {
    let mut names = Vec::new();
    let mut verdicts = Vec::new();
    for (at, (node, outcome)) in queue.iter().zip(merged).enumerate() {
        if *outcome == CheckOutcome::Unknown
            && let Some(result) = checks.result(at).filter(|result| is_void(&result.verdict))
            && let Some(member) = state.members.get(node).filter(|member| !state.is_in_pool(member))
        {
            verdicts.push(result.verdict);
            if names.len() < NAMED_NODES {
                names.push(if member.profile.name.is_empty() { node.to_string() } else { member.profile.name.clone() });
            }
        }
    }

    let reason = reason(state, checks, commonest(&verdicts)?);
    Some(CheckProblem::Ungraded { names, count: verdicts.len(), reason })
}

fn many_void(state: &State, checks: &CheckReport, seat: Seat, columns: &CheckColumns) -> Option<CheckProblem> {
    let void: Vec<Verdict> = columns.results().map(|result| result.verdict).filter(is_void).collect();
    let all = columns.results().count();
    // Without its secret a super checks nobody, even if few members have a service.
    let no_secret = void.iter().copied().find(|verdict| verdict.reason == HostReason::NoSecret.code());
    let verdict = match no_secret {
        Some(verdict) => verdict,
        None if void.len() * VOID_DIVISOR >= all => commonest(&void)?,
        None => return None,
    };
    let reason = reason(state, checks, verdict);
    Some(CheckProblem::ManyVoid { name: super_name(state, seat), void: void.len(), all, reason })
}

/// A super that fails at least two, and more than half, of the members that other supers pass.
fn disagreement(state: &State, checked: &CheckedRound, seat: Seat, columns: &CheckColumns) -> Option<CheckProblem> {
    let checks = &checked.checks;
    let len = checked.queue.len();

    let passed_elsewhere = (0..len).filter(|at| passes_elsewhere(checks, seat, *at));
    let mut verdicts: Vec<Verdict> = passed_elsewhere.filter_map(|at| Some(columns.get(at)?.verdict)).collect();
    let shared = verdicts.len();

    // The other supers have asked for other files.
    let reasons = reasons_of(state, checks);
    verdicts.retain(|verdict| verdict.outcome == CheckOutcome::Failed && changed_file(*verdict, reasons).is_none());
    let failed = verdicts.len();
    if failed < 2 || 2 * failed <= shared {
        return None;
    }
    let reason = reason(state, checks, commonest(&verdicts)?);

    let failures = (0..len).filter(|at| has_failed(columns, *at));
    let at_other_address = failures.filter(|at| passes_at_other_address(state, checked, columns, *at)).count();
    let is_by_address = 2 * at_other_address > failed;
    Some(CheckProblem::Disagreement { name: super_name(state, seat), failed, shared, is_by_address, reason })
}

/// Whether the member at a position passes at another super than `seat`.
fn passes_elsewhere(checks: &CheckReport, seat: Seat, at: usize) -> bool {
    checks.by_seat(at).any(|(other, result)| other != seat && result.verdict.outcome == CheckOutcome::Passed)
}

fn has_failed(columns: &CheckColumns, at: usize) -> bool {
    columns.get(at).is_some_and(|result| result.verdict.outcome == CheckOutcome::Failed)
}

/// Whether the member at a position passes at another address than the one in `columns`. False for a member with an
/// approved endpoint.
fn passes_at_other_address(state: &State, checked: &CheckedRound, columns: &CheckColumns, at: usize) -> bool {
    let Some(tried) = columns.address(at) else { return false };
    let member = checked.queue.get(at).and_then(|node| state.members.get(node));
    if member.is_some_and(|member| member.profile.approved_endpoint().is_some()) {
        return false;
    }

    let checks = &checked.checks;
    let is_published = member.is_some_and(|member| member.profile.is_endpoint_at(tried));
    let mut passes = checks.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Passed);
    passes.any(|(other, _)| checks.address_of(other, at).map_or(!is_published, |passed| passed != tried))
}

/// Failures that give no strike because other services show their cause too. In suspect rounds, another alert applies.
fn common_cause(state: &State, CheckedRound { queue, checks, .. }: &CheckedRound) -> Option<CheckProblem> {
    if state.rounds.suspect {
        return None;
    }

    let mut verdicts = Vec::new();
    for (at, node) in queue.iter().enumerate() {
        if state.members.get(node).is_some_and(|member| shows_common_cause(member, state))
            && let Some(result) = checks.result(at)
        {
            verdicts.push(result.verdict);
        }
    }

    let reason = reason(state, checks, commonest(&verdicts)?);
    Some(CheckProblem::CommonCause { count: verdicts.len(), all: queue.len(), reason })
}

/// A member that only catches up after a common cause is excused too, but then the operator has nothing to repair.
fn shows_common_cause(member: &Member, state: &State) -> bool {
    let failure = member.profile.service.as_deref().and_then(|service| service.failure);
    failure.is_some_and(|failure| failure.is_shared()) && state.facts_of(member).has_excuse(ExcuseKind::CommonCause)
}

fn reason(state: &State, checks: &CheckReport, verdict: Verdict) -> Reason {
    Reason { verdict, text: verdict.text(reasons_of(state, checks)) }
}

/// The texts of the component that made these checks.
pub(super) fn reasons_of<'a>(state: &'a State, checks: &CheckReport) -> &'a [String] {
    let row = checks.policy.and_then(|policy| state.policies.get(&policy));
    row.map_or(&[], |row| &row.description.reasons)
}

/// Faults on a minority of the replies. They cause no rollback, so the members with such replies would stay unknown.
fn faults(checks: &CheckReport) -> Option<CheckProblem> {
    let results = checks.seats.iter().flat_map(|(_, columns)| columns.results());
    let faults = results.filter(|result| result.verdict.reason == HostReason::Fault.code()).count();
    (faults > 0 && checks.fault.is_none()).then_some(CheckProblem::Faults(faults))
}

/// A verdict with the reason that most verdicts have.
fn commonest(verdicts: &[Verdict]) -> Option<Verdict> {
    let mut by_reason = BTreeMap::new();
    for verdict in verdicts {
        by_reason.entry(verdict.reason).or_insert((0_usize, *verdict)).0 += 1;
    }
    by_reason.into_values().max_by_key(|(count, _)| *count).map(|(_, verdict)| verdict)
}

impl CheckHealth {
    pub(crate) fn answers(&self, code: AlertCode) -> Answers<&CheckProblem> {
        let present = self.with_code(code).map(|problem| (problem.identity().1, Answer::Present(problem)));
        let unknown = self.unknown.iter().filter(|it| it.code == code).map(|it| (it.about.as_str(), Answer::Unknown));
        let all: Answers<_> = present.chain(unknown).collect();
        all.conclusive_if(!self.lacks_results || !ROUND_ALERTS.contains(&code))
    }

    fn with_code(&self, code: AlertCode) -> impl Iterator<Item = &CheckProblem> {
        self.problems.iter().filter(move |problem| problem.identity().0 == code)
    }

    pub fn add_to(&self, series: &mut Series) {
        let modes = CheckMode::NAMES.map(|name| (name, usize::from(name == self.mode.name())));
        series.add("checks_mode", "1 for the value of the setting checks.mode", gauges("mode", modes));
        if self.mode == CheckMode::Off && self.problems.is_empty() {
            return;
        }

        series.add_gauge("pool_members", "Members in the pool after the last round", self.pool_members);
        let help = "Members in the queue that are warned about a certificate of their service";
        series.add_gauge("check_certificates_expiring", help, self.expiring_certificates);

        if let Some(OutcomeCounts { passed, failed, unknown }) = self.members {
            let counts = [
                (CheckOutcome::Passed.name(), passed),
                (CheckOutcome::Failed.name(), failed),
                (CheckOutcome::Unknown.name(), unknown),
            ];
            let members = gauges("outcome", counts);
            series.add("check_members", "Members by the merged outcome of their checks in the last round", members);
        }

        let codes = ROUND_ALERTS.into_iter().chain([AlertCode::CheckMissing]);
        let problems = gauges("kind", codes.map(|code| (code.name(), self.with_code(code).count())));
        series.add("check_problems", "Problems of the checks, by the code of their alert", problems);
    }
}

fn gauges(label: &'static str, values: impl IntoIterator<Item = (&'static str, usize)>) -> Family<Label, Gauge> {
    let family = Family::<Label, Gauge>::default();
    for (name, value) in values {
        family.get_or_create(&[(label, name)]).set(gauge_value(value as u64));
    }
    family
}

#[cfg(test)]
mod tests;
