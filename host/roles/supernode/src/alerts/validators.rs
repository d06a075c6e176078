//! What the validators have reported to this process, and the alerts that follow from it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::status::AlertCode;
use kernel::model::records::Validator;
use kernel::rules::records::copies::Copies;
use kernel::rules::time::clock::OwnClock;
use kernel::{NodeId, State, Term};

use super::copies::CopiesHealth;
use super::{Attention, Health};
use crate::audit_reports::AuditReports;
use crate::findings::{Answer, Answers};
use crate::records::hub::SelfChecks;

/// Within this time after a validator has connected, it has reported its self-checks, and the others have tried it again.
const CHECKED_WITHIN: Duration = Duration::from_secs(20);
/// Within this time, a validator has connected again after its restart, or after that of this super.
pub(super) const RETURNS_WITHIN: Duration = Duration::from_secs(60);

pub(super) struct ValidatorReadings<'a> {
    /// The validators that are connected, with their self-checks.
    pub connected: BTreeMap<NodeId, SelfChecks>,
    /// Those whose key two machines seem to use.
    pub twins: BTreeSet<NodeId>,
    /// Those that this super refuses for their release.
    pub too_old: BTreeSet<NodeId>,
    /// Lacks the validators for which that is unknown.
    pub is_disk_low: BTreeMap<NodeId, bool>,
    pub copies: Copies,
    pub audit_reports: &'a AuditReports,
    /// The current term, if this super leads.
    pub own_term: Option<Term>,
}

impl Health {
    pub(super) fn with_validators(self, state: &State, readings: &ValidatorReadings<'_>) -> Self {
        let ValidatorReadings { connected, twins, too_old, is_disk_low, copies, audit_reports, own_term } = readings;
        let set = state.records.validators.set.iter();
        let low_disks = set.clone().filter(|row| is_disk_low.get(&row.node) == Some(&true));

        let checking = set.clone().filter(|_| state.statement_rounds().is_some());
        // Validators report only to the leader, so the reports on another super, or of another term, are outdated.
        let report = |node: &NodeId| audit_reports.of_term(node, (*own_term)?);
        let reports = checking.clone().filter_map(|row| Some((row.display_name(), report(&row.node)?)));
        let unreported = checking.filter(|row| report(&row.node).is_none());

        Self {
            twin_validators: set.clone().filter(|row| twins.contains(&row.node)).map(Validator::display_name).collect(),
            old_validators: set
                .clone()
                .filter(|row| too_old.contains(&row.node))
                .map(Validator::display_name)
                .collect(),
            low_disks: low_disks.map(Validator::display_name).collect(),
            has_unknown_disk: set.clone().any(|row| !is_disk_low.contains_key(&row.node)),
            self_checks: set.clone().map(|row| (row.clone(), connected.get(&row.node).cloned())).collect(),
            validators: set.map(|row| (row.display_name(), connected.contains_key(&row.node))).collect(),
            copies: CopiesHealth::of(state, copies),
            audit_reports: reports.collect(),
            unreported_validators: unreported.map(Validator::display_name).collect(),
            ..self
        }
    }
}

pub(super) struct MissingValidators<'a> {
    /// Those without a connection.
    pub names: Vec<&'a str>,
    pub cause: Absence<'a>,
    /// Those that are connected, but cannot write their records.
    pub unwritable: Vec<String>,
    pub signing: usize,
    pub quorum: usize,
    pub has_stuck_batch: bool,
}

/// What this super knows about why validators are missing.
pub(super) enum Absence<'a> {
    /// Two machines seem to use the key of this one.
    Twin(&'a str),
    /// The supers refuse these for their release.
    TooOld(&'a [String]),
    Unexplained,
}

pub(super) fn missing(health: &Health) -> Answer<MissingValidators<'_>> {
    let twins = &health.twin_validators;
    let missing = health.validators.iter().filter(|(name, is_connected)| !is_connected || twins.contains(name));
    let names: Vec<&str> = missing.map(|(name, _)| name.as_str()).collect();
    let unwritable = health.unwritable_validators().map(Validator::display_name);
    let unwritable: Vec<String> = unwritable.filter(|name| !twins.contains(name)).collect();
    if names.is_empty() && unwritable.is_empty() {
        return Answer::Absent;
    }
    // Validators connect to all supers, but only the leader needs them.
    if !health.leads {
        return Answer::Unknown;
    }

    let cause = match twins.first() {
        Some(twin) => Absence::Twin(twin),
        None if health.old_validators.is_empty() => Absence::Unexplained,
        None => Absence::TooOld(&health.old_validators),
    };
    Answer::Present(MissingValidators {
        signing: health.validators.len() - names.len() - unwritable.len(),
        names,
        cause,
        unwritable,
        quorum: health.quorum,
        has_stuck_batch: !health.stuck_batches.is_empty(),
    })
}

/// A validator runs and reaches this super, but others cannot reach it, or it reaches none of them.
pub(super) struct UnreachableValidator<'a> {
    pub validator: &'a Validator,
    /// The display names of those that cannot reach it; empty if only its own calls fail.
    pub callers: Vec<String>,
}

pub(super) fn unreachable(health: &Health) -> Answers<UnreachableValidator<'_>> {
    let running = health.self_checks.iter().filter(|(_, checks)| has_run_for(checks.as_ref(), CHECKED_WITHIN)).count();
    let has_all_reports = !awaits_report(health);

    let mut all = Answers::default();
    for (validator, own) in &health.self_checks {
        // The failed calls of a validator that reaches nobody do not count against the others, which may be healthy.
        let is_isolated = reaches_nobody(health, validator, own.as_ref());
        let callers = health.self_checks.iter().filter(|(caller, checks)| {
            caller.node != validator.node
                && fails_to_reach(checks.as_ref(), validator)
                && (is_isolated || !reaches_nobody(health, caller, checks.as_ref()))
        });
        let callers: Vec<String> = callers.map(|(caller, _)| caller.display_name()).collect();

        // Calls also fail if a validator is down, or has just returned. Another alert names that one.
        let has_cause = !callers.is_empty() || (is_isolated && running > 1);
        let answer = if has_cause && has_run_for(own.as_ref(), CHECKED_WITHIN) {
            Answer::Present(UnreachableValidator { validator, callers })
        } else {
            Answer::absent_if(has_all_reports && callers.is_empty() && !is_isolated)
        };
        all.add_node(validator.node, validator.display_name(), answer);
    }
    all
}

fn has_run_for(checks: Option<&SelfChecks>, time: Duration) -> bool {
    checks.is_some_and(|checks| checks.connected_for >= time)
}

fn fails_to_reach(checks: Option<&SelfChecks>, peer: &Validator) -> bool {
    checks.and_then(|checks| checks.unreachable.as_ref()).is_some_and(|peers| peers.contains(&peer.node))
}

/// With only one other validator, nothing shows which of the two is at fault.
fn reaches_nobody(health: &Health, caller: &Validator, checks: Option<&SelfChecks>) -> bool {
    let mut others = health.self_checks.iter().filter(|(peer, _)| peer.node != caller.node);
    health.self_checks.len() > 2 && others.all(|(peer, _)| fails_to_reach(checks, peer))
}

/// Whether a validator is about to report whom it reaches. One that stays away must not keep the alerts of others open.
fn awaits_report(health: &Health) -> bool {
    let has_waited = health.self_checks.iter().any(|(_, checks)| has_run_for(checks.as_ref(), RETURNS_WITHIN));
    health.self_checks.iter().any(|(validator, checks)| match checks {
        Some(checks) => checks.unreachable.is_none() && checks.connected_for < CHECKED_WITHIN,
        None => !has_waited || health.recent_validators.contains(&validator.node),
    })
}

/// The file of records of this validator was deleted or replaced.
pub(super) struct GoneRecords<'a> {
    pub validator: &'a Validator,
    /// Writes to the open files succeed until one needs a file that is not open.
    pub cannot_write: bool,
}

pub(super) fn file_gone(health: &Health) -> Answers<GoneRecords<'_>> {
    let mut all = Answers::default();
    for (validator, checks) in &health.self_checks {
        let answer = match checks {
            Some(SelfChecks { is_file_gone: Some(is_gone), cannot_write, .. }) => {
                Answer::of(is_gone.then_some(GoneRecords { validator, cannot_write: *cannot_write }))
            }
            Some(SelfChecks { connected_for, .. }) => Answer::absent_if(*connected_for >= CHECKED_WITHIN),
            None => Answer::Unknown,
        };
        all.add_node(validator.node, validator.display_name(), answer);
    }
    all
}

/// The clock of this validator differs from the cluster's time.
pub(super) struct WrongValidatorClock<'a> {
    pub validator: &'a Validator,
    /// Positive if the clock is ahead.
    pub off_ms: i64,
}

pub(super) fn clock_off(health: &Health) -> Answers<WrongValidatorClock<'_>> {
    let mut all = Answers::default();
    for (validator, checks) in &health.self_checks {
        let answer = match checks.as_ref().map(|checks| checks.clock) {
            Some(OwnClock::Off(off_ms)) => Answer::Present(WrongValidatorClock { validator, off_ms }),
            Some(OwnClock::Right) => Answer::Absent,
            // A validator of an earlier release never reports its clock.
            Some(OwnClock::Unknown) | None => Answer::absent_if(has_run_for(checks.as_ref(), CHECKED_WITHIN)),
        };
        all.add_node(validator.node, validator.display_name(), answer);
    }
    all
}

/// The names of the validators that need more disk space.
pub(super) struct LowDisks<'a>(pub &'a [String]);

pub(super) fn low_disks(health: &Health) -> Answer<LowDisks<'_>> {
    if health.low_disks.is_empty() {
        return Answer::absent_if(!health.has_unknown_disk);
    }
    if health.leads { Answer::Present(LowDisks(&health.low_disks)) } else { Answer::Unknown }
}

pub(super) struct StuckBatch {
    pub oldest: u64,
    pub has_lost_history: bool,
}

pub(super) fn batch_stuck(health: &Health, attention: &Attention) -> Answer<StuckBatch> {
    let Some(&oldest) = health.stuck_batches.first() else {
        // After a start, a batch is not known to be stuck until it has failed again.
        let has_tried_all = health.unsealed_batches.is_none_or(|(oldest, _)| attention.is_batch_of_this_leader(oldest));
        return Answer::absent_if(has_tried_all);
    };

    // Without a quorum, the missing validators are the problem.
    if !health.leads || health.signing_validators() < health.quorum {
        return Answer::Unknown;
    }
    Answer::Present(StuckBatch { oldest, has_lost_history: health.has_lost_history })
}

pub(super) struct UnsignedStatements<'a> {
    pub code: AlertCode,
    pub name: &'a str,
    /// In the validator's words.
    pub problem: &'a str,
    pub has_lost_history: bool,
}

/// `code` is that of a refusal, or of a validator that cannot check rounds.
pub(super) fn unsigned_statements(health: &Health, code: AlertCode) -> Answers<UnsignedStatements<'_>> {
    let mut all: Answers<_> = health.unreported_validators.iter().map(|name| (name, Answer::Unknown)).collect();
    for (name, report) in &health.audit_reports {
        let reported = if report.is_difference { AlertCode::StatementRefused } else { AlertCode::StatementUnchecked };
        let answer = match &report.problem {
            None => Answer::Absent,
            // A validator reports only one problem, which can hide the other.
            Some(_) if reported != code => Answer::Unknown,
            Some(problem) => {
                Answer::Present(UnsignedStatements { code, name, problem, has_lost_history: health.has_lost_history })
            }
        };
        all.add_node(name, name.clone(), answer);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The validator `vN`. If it is connected, it has been so for some seconds, and cannot reach some others.
    fn validator(number: u8, stream: Option<(u64, &[u8])>) -> (Validator, Option<SelfChecks>) {
        let node = NodeId([number; 32]);
        let row =
            Validator { node, name: format!("v{number}"), address: format!("host:{number}"), has_connected: true };
        let checks = stream.map(|(seconds, peers)| SelfChecks {
            connected_for: Duration::from_secs(seconds),
            is_file_gone: Some(false),
            cannot_write: false,
            clock: OwnClock::Right,
            unreachable: Some(peers.iter().map(|peer| NodeId([*peer; 32])).collect()),
        });
        (row, checks)
    }

    #[test]
    fn every_super_names_a_validator_that_runs_but_is_out_of_reach() {
        let summaries = |third: Option<(u64, &[u8])>| {
            let self_checks = vec![validator(1, Some((60, &[3]))), validator(2, Some((60, &[3]))), validator(3, third)];
            let alerts = Health { self_checks, ..Health::default() }.alerts();
            alerts.into_iter().map(|alert| alert.summary).collect::<Vec<_>>()
        };

        assert_eq!(summaries(Some((60, &[]))), ["the validator v3 runs, but v1, v2 cannot reach it at host:3"]);
        assert_eq!(summaries(None), [""; 0], "it is down");
        assert_eq!(summaries(Some((3, &[]))), [""; 0], "it has just returned");
    }

    #[test]
    fn a_validator_that_reaches_nobody_gets_the_only_alert() {
        let summaries = |of_others: &[u8]| {
            let self_checks = vec![
                validator(1, Some((60, of_others))),
                validator(2, Some((60, of_others))),
                validator(3, Some((60, &[1, 2]))),
            ];
            let alerts = Health { self_checks, ..Health::default() }.alerts();
            alerts.into_iter().map(|alert| alert.summary).collect::<Vec<_>>()
        };

        assert_eq!(summaries(&[]), ["the validator v3 runs, but it cannot reach any other validator"]);
        assert_eq!(summaries(&[3]), ["the validator v3 runs, but v1, v2 cannot reach it at host:3"]);
    }

    #[test]
    fn a_disconnected_validator_keeps_the_alert_of_another_open_only_for_a_restart() {
        let answer = |seconds: u64, recent_validators: BTreeSet<NodeId>| {
            let self_checks =
                vec![validator(1, Some((seconds, &[3]))), validator(2, Some((seconds, &[3]))), validator(3, None)];
            let health = Health { self_checks, recent_validators, ..Health::default() };
            let answers = unreachable(&health);
            answers.answer(&NodeId([1; 32]).to_string(), |_| true)
        };

        assert_eq!(answer(60, BTreeSet::new()), Answer::Absent);
        assert_eq!(answer(60, BTreeSet::from([NodeId([3; 32])])), Answer::Unknown, "it may be restarting");
        assert_eq!(answer(30, BTreeSet::new()), Answer::Unknown, "this super has just started");
    }

    #[test]
    fn a_validator_that_reports_no_self_checks_neither_raises_nor_prolongs_an_alert() {
        let old = SelfChecks { connected_for: CHECKED_WITHIN, ..SelfChecks::default() };
        let self_checks = vec![(validator(1, None).0, Some(old)), validator(2, Some((60, &[])))];
        let health = Health { self_checks, ..Health::default() };

        assert_eq!(health.alerts(), []);
        assert_eq!(unreachable(&health).unknown().count() + file_gone(&health).unknown().count(), 0);
    }

    #[test]
    fn a_validator_that_cannot_write_does_not_count_for_the_quorum() {
        let health = |is_third_connected: bool| {
            let mut self_checks: Vec<_> = (1..=4).map(|number| validator(number, Some((60, &[])))).collect();
            self_checks[2].1.take_if(|_| !is_third_connected);
            self_checks[3].1 =
                Some(SelfChecks { is_file_gone: Some(true), cannot_write: true, ..SelfChecks::default() });
            let validators = self_checks.iter().map(|(row, checks)| (row.display_name(), checks.is_some())).collect();
            Health { validators, self_checks, quorum: 3, leads: true, ..Health::default() }
        };
        let summary = |health: Health, code: AlertCode| {
            health.alerts().into_iter().find(|alert| AlertCode::parse(&alert.code) == Some(code)).unwrap().summary
        };

        assert_eq!(
            summary(health(true), AlertCode::ValidatorsMissing),
            "validators that cannot write their records: v4; 3 can sign, and the quorum is 3: records are still signed"
        );
        assert_eq!(
            summary(health(false), AlertCode::ValidatorsMissing),
            "validators without a connection: v3; validators that cannot write their records: v4; 2 can sign, and the \
             quorum is 3: no record is signed"
        );
        assert!(summary(health(true), AlertCode::ValidatorFileGone).ends_with("so it signs no records"));

        assert_eq!(health(false).signing_validators(), 2);
        let leaders_validators = Some([1, 2, 3, 4].map(|number| NodeId([number; 32])).into());
        assert_eq!(Health { leaders_validators, leads: false, ..health(false) }.signing_validators(), 3);
    }

    #[test]
    fn a_validator_that_is_too_old_is_named_with_that_cause() {
        let validators = vec![("new".into(), true), ("old".into(), false)];
        let health = Health { validators, old_validators: vec!["old".into()], leads: true, ..Health::default() };

        let alerts = health.alerts();
        assert!(alerts[0].summary.contains("the supers refuse old for too old a release"), "{alerts:?}");
        assert!(alerts[0].hint.starts_with("replace the program"), "{alerts:?}");
    }
}
