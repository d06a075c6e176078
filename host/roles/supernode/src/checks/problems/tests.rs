use api::status::Alert;
use kernel::model::checks::{CommonCause, Failure};
use kernel::model::members::facts::LastSeen;
use kernel::model::rounds::{Excuse, Indexed, RoundFacts};
use kernel::rules::members::list::rows::{InputRow, prepare};
use kernel::{Digest, Operation, Settings};

use super::*;
use crate::alerts::Wording as _;
use crate::test_cluster::TestCluster;

impl CheckHealth {
    fn alerts(&self) -> Vec<Alert> {
        self.problems.iter().map(|problem| problem.alert().about(problem.identity().1)).collect()
    }

    fn answer(&self, code: AlertCode, about: &str) -> Answer<()> {
        self.answers(code).answer(about, |_| true)
    }
}

const PASSED: Verdict = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };

/// A cluster of four members whose slot has a component.
fn state(mode: &str) -> State {
    let mut state = TestCluster::new(Settings::default(), 4).state;
    state.settings.for_test().active.set("checks.mode", mode).unwrap();
    let [.., check] = &mut state.policies.for_test().slots;
    check.row.active = Some(Digest::of(b"check"));
    state
}

/// A round with the verdicts of each seat.
fn round(state: &State, number: u64, seats: &[[Verdict; 4]]) -> CheckedRound {
    let columns = |verdicts: &[Verdict; 4]| {
        let mut columns = CheckColumns::unchecked(4);
        verdicts.iter().enumerate().for_each(|(at, verdict)| columns.set(at, (*verdict).into()));
        columns
    };
    let seats = (0..).map(Seat).zip(seats.iter().map(columns)).collect();
    let checks = CheckReport { policy: state.slot(Slot::Check).row.active, seats, ..CheckReport::default() };
    CheckedRound { round: RoundId(number), queue: state.members.queue.clone(), is_suspect: false, checks }
}

/// The alerts after two such rounds, without that about the pool, which is always empty here.
fn alerts(seats: &[[Verdict; 4]]) -> Vec<Alert> {
    let state = state("observe");
    let mut watch = CheckWatch::default();
    watch.update(&state, Some(&round(&state, 1, seats)));
    let mut alerts = watch.update(&state, Some(&round(&state, 2, seats))).alerts();
    assert_eq!(alerts.pop().unwrap().code, "pool_empty");
    alerts
}

#[test]
fn a_problem_is_an_alert_from_its_second_round_until_checks_are_off() {
    let state = state("enforce");
    let mut watch = CheckWatch::default();
    let [first, second] = [1, 2].map(|number| round(&state, number, &[[HostReason::Refused.with(80); 4]]));
    assert_eq!(watch.update(&state, Some(&first)).alerts(), []);
    assert_eq!(watch.update(&state, Some(&first)).alerts(), [], "the same round counts once");

    let health = watch.update(&state, Some(&second));
    assert_eq!(health.alerts()[0].summary, "the pool is empty; nodes in the last round: 0 passed, 4 failed, 0 unknown");
    assert_eq!(watch.update(&self::state("off"), Some(&second)).alerts(), []);
}

#[test]
fn an_empty_slot_is_an_alert_only_while_checks_are_on_and_rounds_have_begun() {
    for (mode, settled, expected) in [("off", 1, &[][..]), ("enforce", 0, &[]), ("enforce", 1, &["check_missing"])] {
        let mut state = state(mode);
        state.rounds.for_test().settled = RoundId(settled);
        let [.., check] = &mut state.policies.for_test().slots;
        check.row.active = None;
        let alerts = CheckWatch::default().update(&state, None).alerts();
        assert_eq!(alerts.iter().map(|alert| &*alert.code).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn listed_members_that_nothing_checks_are_an_alert() {
    let mut cluster = TestCluster::new(Settings::default(), 1);
    let row = InputRow { url: "http://a.example.org".into(), id: None, labels: Vec::new() };
    for part in cluster.state.plan_sync("mirrors", prepare(&[row])).unwrap().parts() {
        assert!(cluster.operate(Operation::ChangeList(part.into())));
    }
    cluster.settle(0);

    let health = CheckWatch::default().update(&cluster.state, None);
    let alerts = health.alerts();
    let [alert] = alerts.as_slice() else { panic!("{alerts:?}") };
    assert_eq!(alert.code, "check_missing");
    assert_eq!(alert.summary, "checks.mode is off, so nothing checks the 1 node from lists");
    assert!(alert.hint.contains("policy stage check") && alert.hint.contains("checks.mode observe"), "{}", alert.hint);
}

#[test]
fn void_checks_name_their_commonest_reason_and_its_cure() {
    let private = HostReason::AddressNotAllowed.into();
    let found = alerts(&[[private, HostReason::Busy.into(), private, PASSED], [PASSED; 4]]);
    assert_eq!(found.len(), 1);
    assert!(
        found[0].summary.starts_with("3 of 4 checks by super-1 do not count; commonest reason: the address is private")
    );
    assert!(found[0].hint.contains("`checks.allow_networks`"));
    assert_eq!(alerts(&[[HostReason::Replaced.into(); 4]]), []);
}

#[test]
fn a_super_is_named_only_if_it_fails_most_of_what_others_pass() {
    let refused = HostReason::Refused.with(80);
    assert_eq!(alerts(&[[refused, refused, PASSED, PASSED], [PASSED; 4]]), []);
    assert_eq!(alerts(&[[refused; 4]; 2]), []);
    let found = alerts(&[[refused; 4], [PASSED, PASSED, PASSED, refused]]);
    let summary =
        "3 of 3 services that pass at other supers fail at super-1; commonest reason: connection refused on port 80";
    assert_eq!(found.iter().map(|alert| &alert.summary).collect::<Vec<_>>(), [summary]);
}

#[test]
fn one_alert_names_a_changed_file_until_the_file_returns_or_leaves_the_config() {
    let mut state = state("enforce");
    let mut row = state.policies.values().next().unwrap().clone();
    row.description.reasons =
        ["answered {number} for /old.iso", "answered {number} for /new.iso"].map(String::from).into();
    state.policies.for_test().by_digest.insert(Digest::of(b"check"), row);

    let missing = Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 404 };
    let old_file = [missing, missing, missing, Verdict { reason: 1, ..PASSED }];
    let new_file = [Verdict { reason: 2, ..PASSED }; 4];
    let mut watch = CheckWatch::default();
    let mut number = 0;
    let mut summaries = |state: &State, seats: &[[Verdict; 4]]| {
        number += 1;
        let alerts = watch.update(state, Some(&round(state, number, seats))).alerts();
        alerts.into_iter().filter(|alert| alert.code != "pool_empty").map(|alert| alert.summary).collect::<Vec<_>>()
    };

    let alert = ["most mirrors lack or have replaced /old.iso"];
    summaries(&state, &[old_file, new_file]);
    summaries(&state, &[new_file, new_file]);
    for seats in [[old_file, new_file], [new_file, new_file], [new_file, new_file], [old_file, old_file]] {
        assert_eq!(summaries(&state, &seats), alert);
    }
    assert!(summaries(&state, &[[Verdict { reason: 1, ..PASSED }; 4]]).is_empty(), "the file is back");
    assert!(summaries(&state, &[[missing, PASSED, PASSED, PASSED]]).is_empty(), "one mirror is partial");

    summaries(&state, &[old_file]);
    assert_eq!(summaries(&state, &[new_file]), alert);
    let [.., check] = &mut state.policies.for_test().slots;
    check.row.active = Some(Digest::of(b"corrected"));
    assert!(summaries(&state, &[new_file]).is_empty());
}

#[test]
fn a_super_that_all_mirrors_refuse_is_named_and_no_file_is_blamed() {
    let mut state = state("enforce");
    let mut row = state.policies.values().next().unwrap().clone();
    row.description.reasons = (1..=8).map(|number| format!("answered {{number}} for /{number}.iso")).collect();
    state.policies.for_test().by_digest.insert(Digest::of(b"check"), row);

    // If the check also requests a page, a pass names no file.
    for names_file in [true, false] {
        let mut watch = CheckWatch::default();
        let mut codes = Vec::new();
        for number in 1..=30 {
            let refused = Verdict { outcome: CheckOutcome::Failed, reason: number % 8 + 1, value: 403 };
            let passed = Verdict { reason: if names_file { (number + 5) % 8 + 1 } else { 0 }, ..PASSED };
            let seats = [[if number <= 20 { refused } else { passed }; 4], [passed; 4]];
            let alerts = watch.update(&state, Some(&round(&state, number.into(), &seats))).alerts();
            codes.push(alerts.into_iter().filter(|it| it.code != "pool_empty").map(|it| it.code).collect::<Vec<_>>());
        }

        for number in 31..=40 {
            let refused = Verdict { outcome: CheckOutcome::Failed, reason: number % 8 + 1, value: 403 };
            let seats = [[if number <= 33 { refused } else { PASSED }; 4], [PASSED; 4]];
            let alerts = watch.update(&state, Some(&round(&state, number.into(), &seats))).alerts();
            assert!(alerts.iter().all(|alert| alert.code == "pool_empty"), "a short refusal: {alerts:?}");
        }

        assert!(codes.iter().flatten().all(|code| code == "checks_disagree"), "{codes:?}");
        assert_eq!([&codes[19], &codes[20]].map(Vec::len), [1, 0]);
    }
}

#[test]
fn each_further_changed_file_is_a_new_problem_and_ends_no_earlier_one() {
    let mut state = state("enforce");
    let mut row = state.policies.values().next().unwrap().clone();
    row.description.reasons = (1..=12).map(|number| format!("answered {{number}} for /{number}.iso")).collect();
    state.policies.for_test().by_digest.insert(Digest::of(b"check"), row);

    let mut watch = CheckWatch::default();
    let mut before: Vec<Alert> = Vec::new();
    let mut news = Vec::new();
    for number in 0..24 {
        let missing = Verdict { outcome: CheckOutcome::Failed, reason: number / 2 + 1, value: 404 };
        let mut alerts = watch.update(&state, Some(&round(&state, u64::from(number) + 1, &[[missing; 4]]))).alerts();
        alerts.retain(|alert| alert.code == "checks_excused");

        let is_among = |alert: &Alert, all: &[Alert]| all.iter().any(|other| other.is_same_problem(alert));
        assert!(before.iter().all(|alert| is_among(alert, &alerts)), "{alerts:?}");
        news.extend(alerts.iter().filter(|alert| !is_among(alert, &before)).map(|alert| alert.summary.clone()));
        before = alerts;
    }

    let files = (1..=10).map(|number| format!("/{number}.iso")).chain(["1 further file".into()]);
    assert_eq!(news, files.map(|file| format!("most mirrors lack or have replaced {file}")).collect::<Vec<_>>());
}

#[test]
fn after_a_restart_only_its_own_file_ends_the_alert_about_a_changed_file() {
    let mut state = state("enforce");
    let mut row = state.policies.values().next().unwrap().clone();
    row.description.reasons =
        ["answered {number} for /old.iso", "answered {number} for /new.iso"].map(String::from).into();
    state.policies.for_test().by_digest.insert(Digest::of(b"check"), row);

    let [old_file, new_file] = [1, 2].map(|reason| [Verdict { reason, ..PASSED }; 4]);
    let mut watch = CheckWatch::default();
    let mut answer = |number, seats: &[[Verdict; 4]]| {
        watch.update(&state, Some(&round(&state, number, seats))).answer(AlertCode::ChecksExcused, "/old.iso")
    };

    assert!((1..100).all(|number| answer(number, &[]) == Answer::Unknown), "these rounds have no results");
    assert!((100..110).all(|number| answer(number, &[new_file]) == Answer::Unknown));
    assert_eq!(answer(110, &[old_file]), Answer::Absent);
}

#[test]
fn a_super_without_results_may_still_have_void_checks_until_it_is_removed() {
    let mut state = state("observe");
    let mut checked = round(&state, 1, &[[PASSED; 4]]);
    checked.checks.seats[0].0 = Seat(1);
    let name = super_name(&state, Seat(0));
    let answer =
        |state: &State| CheckWatch::default().update(state, Some(&checked)).answer(AlertCode::ChecksVoid, &name);

    assert_eq!(answer(&state), Answer::Unknown);
    state.group.for_test().seats.clear();
    assert_eq!(answer(&state), Answer::Absent);
}

#[test]
fn failures_at_another_address_are_not_blamed_on_the_super() {
    let state = state("observe");
    let mut checked = round(&state, 1, &[[HostReason::Refused.with(80); 4], [PASSED; 4]]);
    let hint = |checked: &CheckedRound| {
        disagreement(&state, checked, Seat(0), &checked.checks.seats[0].1).unwrap().alert().hint
    };
    assert!(hint(&checked).contains("clock"));
    let tried = (0..4).map(|index| Indexed { index, value: kernel::Ip::V6([1; 16]) });
    checked.checks.seats[0].1.addresses = Some(tried.collect());
    assert!(hint(&checked).contains("`follower.connect_from`"));
}

#[test]
fn faults_on_a_few_replies_are_an_alert() {
    let found = alerts(&[[HostReason::Fault.into(), PASSED, PASSED, PASSED]]);
    assert_eq!(found.iter().map(|alert| &*alert.code).collect::<Vec<_>>(), ["check_faults"]);
}

#[test]
fn replies_that_permit_no_judgement_are_void_checks() {
    let ungraded = Verdict { outcome: CheckOutcome::Unknown, reason: 1, value: 3_600 };
    let found = alerts(&[[ungraded, ungraded, PASSED, PASSED]]);
    assert_eq!(found.len(), 1);
    assert!(found[0].summary.starts_with("2 of 4 checks by super-1 do not count"), "{found:?}");
    assert!(found[0].hint.starts_with("the replies permit no judgement"), "{found:?}");
}

#[test]
fn only_a_common_cause_that_still_shows_is_an_alert() {
    let showing = Some(CommonCause::Showing { since: RoundId(1), measured_ms: 0 });
    for (kind, cause, is_alert) in [
        (ExcuseKind::CommonCause, showing, true),
        (ExcuseKind::CommonCause, Some(CommonCause::Ended { until: RoundId(9) }), false),
        (ExcuseKind::Patience, None, false),
    ] {
        let mut state = state("enforce");
        let member = state.members.for_test().by_key.values_mut().next().unwrap();
        let facts = RoundFacts { excuse: Some(Excuse { kind, until: None }), ..RoundFacts::default() };
        member.hot.last_seen = Some(LastSeen { facts, served_ms: 0 });
        let failure = Failure {
            since: RoundId(1),
            cause,
            is_own: false,
            is_accepted: false,
            has_replied: true,
            is_witnessed: false,
        };
        member.profile.service.get_or_insert_default().failure = Some(failure);

        let checked = round(&state, 2, &[[HostReason::Refused.with(80), PASSED, PASSED, PASSED]]);
        let alert = common_cause(&state, &checked);
        assert_eq!(alert.is_some(), is_alert, "{kind} with {cause:?}");
        assert!(alert.is_none_or(|problem| problem.alert().hint.starts_with("check that the services run")));

        let stale = Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 3_600 };
        let alert = common_cause(&state, &round(&state, 2, &[[stale, PASSED, PASSED, PASSED]]));
        assert!(alert.is_none_or(|problem| problem.alert().hint.starts_with("check the origin")));
    }
}

/// The alert about one of nine nodes, whose checks are void for this reason.
fn ungraded_alert(reason: HostReason) -> Alert {
    let mut state = TestCluster::new(Settings::default(), 9).state;
    state.settings.for_test().active.set("checks.mode", "observe").unwrap();
    let mut columns = CheckColumns::unchecked(9);
    (1..9).for_each(|at| columns.set(at, PASSED.into()));
    columns.set(0, Verdict::from(reason).into());

    let mut watch = CheckWatch::default();
    let mut alerts = Vec::new();
    for number in [1, 2] {
        let mut checked = round(&state, number, &[]);
        checked.checks.seats.push((Seat(0), columns.clone()));
        alerts = watch.update(&state, Some(&checked)).alerts();
    }

    alerts.into_iter().find(|alert| alert.code == "checks_void").unwrap()
}

#[test]
fn a_single_node_that_no_super_can_judge_is_an_alert() {
    let Alert { summary, hint, .. } = ungraded_alert(HostReason::NoRoute);
    assert!(summary.starts_with("no super can judge") && summary.ends_with("no route to the address"), "{summary}");
    assert!(hint.contains("correct its address"), "{hint}");

    let hint = ungraded_alert(HostReason::Busy).hint;
    assert!(hint.contains("more CPU time") && !hint.contains("address"), "{hint}");
}
