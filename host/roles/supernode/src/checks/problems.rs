//! Alerts and series about the checks of the whole cluster.
//!
//! They follow from the settled results, so every super has them, and the leader reports the trouble of any super.

use std::collections::BTreeMap;

use api::view::{Alert, AlertCode, OldPoolView};
use kernel::base::format::pluralize;
use kernel::checks::CheckMode;
use kernel::checks::files::changed_file;
use kernel::checks::pool::PASS_ROUNDS;
use kernel::checks::report::{CheckColumns, CheckReport, CheckedRound};
use kernel::checks::result::{CheckOutcome, HostReason, Verdict};
use kernel::members::Member;
use kernel::policies::interface::Slot;
use kernel::round::blame::ExcuseKind;
use kernel::{LogIndex, RoundId, Seat, State};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::{Label, Series};

use super::changed_files::ChangedFiles;
use super::super_name;
use crate::findings::{Findings, LASTING_ROUNDS};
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

/// The reasons for a void check that have nothing to do with the node's address.
const OWN_TROUBLES: [HostReason; 6] = [
    HostReason::Busy,
    HostReason::WrongClock,
    HostReason::Inconclusive,
    HostReason::TimeJumped,
    HostReason::NoAuthorities,
    HostReason::NoSecret,
];

/// Members by the merged outcome of their checks in a round.
#[derive(Clone, Copy, Debug)]
struct OutcomeCounts {
    passed: usize,
    failed: usize,
    unknown: usize,
}

impl OutcomeCounts {
    fn of(merged: &[CheckOutcome]) -> Self {
        Self {
            passed: merged.iter().filter(|outcome| **outcome == CheckOutcome::Passed).count(),
            failed: merged.iter().filter(|outcome| **outcome == CheckOutcome::Failed).count(),
            unknown: merged.iter().filter(|outcome| **outcome == CheckOutcome::Unknown).count(),
        }
    }
}

/// A problem of the last round.
#[derive(Debug)]
struct CheckProblem {
    alert: Alert,
    /// For how many rounds it has lasted.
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
    pub alerts: Vec<Alert>,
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
    problems: Vec<CheckProblem>,
    /// The problems of the last round that the alerts about other problems replace.
    hidden: Vec<Alert>,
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
        if mode != CheckMode::Off && self.spot_checked != state.meta.spot_checked {
            self.note_spot_check(state);
        }

        let row = &state.slot(Slot::Check).row;
        let has_component = row.active.is_some() || row.scheduled.is_some_and(|next| next.policy.is_some());
        let mut alerts = Vec::from_iter(missing_checks(state, mode, has_component));
        let lasting = self.problems.iter().filter(|problem| problem.rounds >= LASTING_ROUNDS);
        alerts.extend(lasting.map(|problem| problem.alert.clone()));

        let expects_results = mode != CheckMode::Off && has_component && !state.queue.is_empty();
        let lacks_results = expects_results && latest.is_none_or(|checked| checked.checks.seats.is_empty());
        let unknown = latest.filter(|_| expects_results).map_or_else(Vec::new, |checked| self.unknown(state, checked));
        CheckHealth {
            mode,
            members: self.members,
            pool_members: self.pool_members,
            expiring_certificates: self.expiring_certificates,
            alerts,
            lacks_results,
            unknown,
        }
    }

    fn unknown(&self, state: &State, checked: &CheckedRound) -> Vec<UnknownProblem> {
        let mut unknown = Vec::new();
        let recent = self.problems.iter().filter(|problem| problem.rounds < LASTING_ROUNDS);
        for alert in recent.map(|problem| &problem.alert).chain(&self.hidden) {
            if let Some(code) = AlertCode::parse(&alert.code) {
                unknown.push(UnknownProblem { code, about: alert.about.clone() });
            }
        }

        for about in self.changed_files.unknown() {
            unknown.push(UnknownProblem { code: AlertCode::ChecksExcused, about: about.to_owned() });
        }

        // A super that restarts has no results, so nothing shows whether its checks work again.
        for row in state.meta.seats.iter().filter(|row| !has_results(&checked.checks, row.seat)) {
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
        self.spot_checked = state.meta.spot_checked;
        self.pool_members = Some(pool_members);
        self.problems.retain(|problem| pool_members == 0 || problem.alert.code != AlertCode::PoolEmpty.name());
    }

    fn evaluate(&mut self, state: &State, checked: &CheckedRound) {
        let checks = &checked.checks;
        let pool_members = state.pool().len();
        let merged: Vec<CheckOutcome> = (0..checked.queue.len()).map(|at| checks.outcome(at)).collect();
        let members = OutcomeCounts::of(&merged);

        let mut problems = Vec::new();
        for (seat, columns) in &checks.seats {
            problems.extend(many_void(state, checks, *seat, columns));
            problems.extend(disagreement(state, checked, *seat, columns));
        }

        // If every super has many void checks, their alerts say enough.
        let mut hidden = Vec::new();
        let void_supers = problems.iter().filter(|alert| alert.code == AlertCode::ChecksVoid.name()).count();
        let list = if void_supers < checks.seats.len() { &mut problems } else { &mut hidden };
        list.extend(ungraded(state, checked, &merged));

        // The alerts about a common cause and an old pool would come and go with the file that a round asks for.
        let has_changed_file = self.changed_files.update(state, checked);
        problems.extend(self.changed_files.alerts());
        let mut refused = self.changed_files.refused_supers(state);
        refused.retain(|alert| !problems.iter().any(|other| other.is_same_problem(alert)));
        problems.extend(refused);
        let list = if has_changed_file { &mut hidden } else { &mut problems };
        list.extend(common_cause(state, checked));
        list.extend(OldPoolView::of(state).map(|old| old_pool(&old)));

        problems.extend(faults(checks));
        if pool_members == 0 && checks.policy.is_some() && !merged.is_empty() {
            problems.push(empty_pool(members));
        }

        self.problems = problems.into_iter().map(|alert| self.count_rounds(alert)).collect();
        self.hidden = hidden;

        self.round = checked.round;
        self.spot_checked = state.meta.spot_checked;
        self.members = Some(members);
        let expiring = state.queued().filter_map(|(node, member)| state.certificate_expiry(node, member));
        self.expiring_certificates = Some(expiring.count());
        self.pool_members = Some(pool_members);
    }

    /// Counts the rounds of a problem, including the round that is being evaluated.
    fn count_rounds(&self, alert: Alert) -> CheckProblem {
        let before = self.problems.iter().find(|problem| problem.alert.is_same_problem(&alert));
        let rounds = before.map_or(1, |problem| problem.rounds.saturating_add(1));
        CheckProblem { alert, rounds }
    }
}

fn has_results(checks: &CheckReport, seat: Seat) -> bool {
    checks.seats.iter().any(|(other, _)| *other == seat)
}

/// The alert for a cluster that needs checks and makes none.
fn missing_checks(state: &State, mode: CheckMode, has_component: bool) -> Option<Alert> {
    if mode == CheckMode::Off {
        let listed = state.queued().filter(|(_, member)| member.is_listed()).count();
        return (listed > 0).then(|| checks_off(listed, has_component));
    }

    // A new cluster compiles the component of its config file before its first round.
    let has_begun = state.meta.settled > RoundId(0);
    (!has_component && has_begun).then(|| no_component(mode))
}

/// Listed members get no pings, so nothing observes them while checks are off.
fn checks_off(listed: usize, has_component: bool) -> Alert {
    let first = if has_component {
        ""
    } else {
        "choose a check, as with `pingward policy stage check builtin:check-http --activate`, and "
    };
    AlertCode::CheckMissing.alert(
        format!("checks.mode is off, so nothing checks the {} from lists", pluralize(&listed, "node", "nodes")),
        format!("{first}run `pingward cluster set checks.mode observe`"),
    )
}

fn no_component(mode: CheckMode) -> Alert {
    let effect = if mode == CheckMode::Enforce { "no node counts as up" } else { "nothing is checked" };
    AlertCode::CheckMissing.alert(
        format!("checks.mode is {mode}, but the slot `check` has no component, so {effect}"),
        "choose one, as with `pingward policy stage check builtin:check-http --activate`, or run `pingward cluster set \
         checks.mode off`",
    )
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
) -> Option<Alert> {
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

    let verdict = commonest(&verdicts)?;
    let cure = if OWN_TROUBLES.iter().any(|reason| reason.code() == verdict.reason) {
        format!("the cause lies with the super that checked it: {}", cure_of_super(verdict))
    } else {
        "correct its address, or let a super reach it".to_owned()
    };

    let reason = reason_clause(state, checks, verdict);
    let more = if verdicts.len() > names.len() {
        format!(" and {} more", verdicts.len() - names.len())
    } else {
        String::new()
    };
    let alert = AlertCode::ChecksVoid.alert(
        format!("no super can judge the service of {}{more}{reason}", names.join(", ")),
        format!("such a node gets neither traffic nor strikes. `pingward explain NODE` shows its checks; {cure}"),
    );
    Some(alert.about("single nodes"))
}

fn many_void(state: &State, checks: &CheckReport, seat: Seat, columns: &CheckColumns) -> Option<Alert> {
    let void: Vec<Verdict> = columns.results().map(|result| result.verdict).filter(is_void).collect();
    let all = columns.results().count();
    // Without its secret a super checks nobody, even if few members have a service.
    let no_secret = void.iter().copied().find(|verdict| verdict.reason == HostReason::NoSecret.code());
    let verdict = match no_secret {
        Some(verdict) => verdict,
        None if void.len() * VOID_DIVISOR >= all => commonest(&void)?,
        None => return None,
    };
    let name = super_name(state, seat);

    let cure = cure_of_super(verdict);
    let summary =
        format!("{} of {all} checks by {name} do not count{}", void.len(), reason_clause(state, checks, verdict));
    let hint = format!(
        "{cure}. The results of other supers still count. A node without any result does not pass, gets no strike, and \
         leaves the pool after {PASS_ROUNDS} rounds if others work"
    );
    Some(AlertCode::ChecksVoid.alert(summary, hint).about(name))
}

/// What helps a super whose checks end with this verdict.
fn cure_of_super(verdict: Verdict) -> &'static str {
    let cures = [
        (
            HostReason::AddressNotAllowed,
            "if the nodes are in a private network, add it to `checks.allow_networks` in that super's config, and \
             reload it",
        ),
        (HostReason::NoRoute, "give that super a route to the nodes' addresses, also for IPv6"),
        (HostReason::Unresolved, "check that super's resolver, and the names of the approved endpoints"),
        (
            HostReason::Busy,
            "give that super more CPU time and open files, or run `pingward cluster set` for a longer \
             round.interval_ms or a shorter checks.timeout_ms",
        ),
        (HostReason::WrongClock, "`pingward status` on that super shows which time is wrong"),
        (HostReason::Inconclusive, "check the load of that super's uplink, and its clock"),
        (HostReason::TimeJumped, "set the supers' clocks, or confirm the time as the alert `time_jumped` describes"),
        (HostReason::NoAuthorities, "install `ca-certificates` on that super, or correct its SSL_CERT_FILE"),
        (
            HostReason::NoSecret,
            "set `checks.secret_file` on that super, and reload it; `pingward doctor` there tests the file",
        ),
    ];
    match cures.into_iter().find(|(reason, _)| reason.code() == verdict.reason) {
        Some((_, cure)) => cure,
        None if verdict.is_by_component() => {
            "the replies permit no judgement: check that super's clock and the load of its uplink, and the clock of the \
             services' origin"
        }
        None => "see the log of that super",
    }
}

/// A super that fails at least two, and more than half, of the members that other supers pass.
fn disagreement(state: &State, checked: &CheckedRound, seat: Seat, columns: &CheckColumns) -> Option<Alert> {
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
    let verdict = commonest(&verdicts)?;

    let name = super_name(state, seat);
    let example = reason_clause(state, checks, verdict);
    let summary = format!("{failed} of {shared} services that pass at other supers fail at {name}{example}");

    let failures = (0..len).filter(|at| has_failed(columns, *at));
    let at_other_address = failures.filter(|at| passes_at_other_address(state, checked, columns, *at)).count();
    let hint = if 2 * at_other_address > failed {
        "the nodes connect to that super from other addresses, as with IPv4 and IPv6, and the pool lists those that \
         pass. Owners can serve at both, or set `follower.connect_from`. If they serve at both, check that super's firewall"
    } else {
        "check that super's clock, firewall, `checks.allow_ports` and `checks.secret_file`; `pingward check URL` there tries a service"
    };

    Some(AlertCode::ChecksDisagree.alert(summary, hint).about(name))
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
fn common_cause(state: &State, CheckedRound { queue, checks, .. }: &CheckedRound) -> Option<Alert> {
    if state.meta.suspect {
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

    let count = verdicts.len();
    let verdict = commonest(&verdicts)?;
    let example = reason_clause(state, checks, verdict);
    // Only a reply can show that an origin has stopped.
    let suspect = if verdict.is_by_component() { "the origin of the services" } else { "that the services run" };

    Some(AlertCode::ChecksExcused.alert(
        format!(
            "{count} of {} services fail without a strike, because most services changed in the same way{example}",
            queue.len()
        ),
        format!(
            "check {suspect}, and the supers' clocks, network and certificate authorities. If the owners are at \
             fault, run `pingward rounds accept`"
        ),
    ))
}

/// A member that only catches up after a common cause is excused too, but then the operator has nothing to repair.
fn shows_common_cause(member: &Member, state: &State) -> bool {
    let failure = member.profile.service.as_deref().and_then(|service| service.failure);
    failure.is_some_and(|failure| failure.is_shared()) && state.facts_of(member).has_excuse(ExcuseKind::CommonCause)
}

/// The end of a summary with the text of the commonest reason; empty if the verdict has none.
fn reason_clause(state: &State, checks: &CheckReport, verdict: Verdict) -> String {
    let reason = verdict.text(reasons_of(state, checks));
    if reason.is_empty() { reason } else { format!("; commonest reason: {reason}") }
}

/// The texts of the component that made these checks.
pub(super) fn reasons_of<'a>(state: &'a State, checks: &CheckReport) -> &'a [String] {
    let row = checks.policy.and_then(|policy| state.policies.get(&policy));
    row.map_or(&[], |row| &row.description.reasons)
}

/// Faults on a minority of the replies. They cause no rollback, so the members with such replies would stay unknown.
fn faults(checks: &CheckReport) -> Option<Alert> {
    let results = checks.seats.iter().flat_map(|(_, columns)| columns.results());
    let faults = results.filter(|result| result.verdict.reason == HostReason::Fault.code()).count();
    (faults > 0 && checks.fault.is_none()).then(|| {
        AlertCode::CheckFaults.alert(
            format!("the check component fails on some replies; checks that did not count in the last round: {faults}"),
            "the supers' logs have the fault; correct the component, so that it judges every reply",
        )
    })
}

fn empty_pool(OutcomeCounts { passed, failed, unknown }: OutcomeCounts) -> Alert {
    AlertCode::PoolEmpty.alert(
        format!("the pool is empty; nodes in the last round: {passed} passed, {failed} failed, {unknown} unknown"),
        "`pingward explain NODE` shows why a node is not in the pool",
    )
}

fn old_pool(old: &OldPoolView) -> Alert {
    AlertCode::PoolOld.alert(
        format!("the pool is old, from round {}: {}", old.since_round, old.text),
        "clients may be sent to stale or dead services. `pingward pool` marks the old entries, and `pingward explain NODE` \
         shows their checks",
    )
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
    pub(crate) fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        findings.extend(self.alerts.iter().cloned());
        findings.rule_out_others(AlertCode::CheckMissing, true);

        for code in ROUND_ALERTS {
            findings.rule_out_others(code, !self.lacks_results);
        }
        for UnknownProblem { code, about } in &self.unknown {
            findings.note_unknown(*code, about);
        }
        findings
    }

    pub fn add_to(&self, series: &mut Series) {
        let modes = CheckMode::NAMES.map(|name| (name, usize::from(name == self.mode.name())));
        series.add("checks_mode", "1 for the value of the setting checks.mode", gauges("mode", modes));
        if self.mode == CheckMode::Off && self.alerts.is_empty() {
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
        let problems = gauges("kind", codes.map(|code| (code.name(), self.count_alerts(code))));
        series.add("check_problems", "Problems of the checks, by the code of their alert", problems);
    }

    fn count_alerts(&self, code: AlertCode) -> usize {
        self.alerts.iter().filter(|alert| alert.code == code.name()).count()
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
