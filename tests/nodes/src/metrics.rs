//! Tests the values of series. The tests of the route `/metrics` check which series each role has.

use std::time::{Duration, Instant};

use config::Role;
use follower::metrics::FollowerMetrics;
use follower::role::messages::explain_rejection;
use follower::role::{FollowerView, RejectionInfo};
use kernel::model::members::HelloRejection;
use kernel::model::policies::{FaultKind, Slot};
use kernel::model::rounds::cause;
use kernel::rules::time::clock::OwnClock;
use kernel::{RoundId, Standing};
use raft::Member;
use rest::metrics::{Format, Metrics, Series};
use supernode::alerts::Health;
use supernode::metrics::{PingOutcome, StateFigures, SuperMetrics};
use validator::metrics::{SignerFigures, SignerMetrics};
use wire::statements::AuditReport;

fn series() -> Series {
    Series::default()
}

#[track_caller]
fn assert_lines(series: &Series, lines: &[&str]) {
    let text = series.text(Format::OpenMetrics);
    for line in lines {
        assert!(text.lines().any(|found| found == *line), "{line} is not in\n{text}");
    }
    assert!(text.ends_with("# EOF\n"), "{text}");
}

#[test]
fn counted_values_are_in_the_text() {
    let node = Metrics::new();
    let metrics = SuperMetrics::new();
    metrics.pings.inc_by(3);
    metrics.count_ping(PingOutcome::Kept);
    metrics.count_rejection("banned");
    metrics.count_round(cause::LAG | cause::LEADER);
    metrics.count_round(0);
    metrics.record_presence(5, 2, 1);
    metrics.count_standing_change(Standing::Banned);
    metrics.count_policy_fault(Slot::Ban, FaultKind::Fuel);
    metrics.observe_policy_call(Slot::Reward, 0.001);
    metrics.count_claim("overclaim");
    metrics.count_policy_call(Slot::Ban, 7);
    metrics.count_limited_decisions("held", 2);
    metrics.count_shadow_round(Slot::Reward, 4, 0, true);
    metrics.loop_lag_ms.set(1_500);
    node.count_request("GET", "/v1/nodes/{node}", 404);

    let mut series = node.common_series(Role::Super);
    metrics.add_counts(&mut series);
    let policies = vec![(Slot::Ban, "active", 3, true), (Slot::Ban, "scheduled", 2, false)];
    let figures = StateFigures {
        members: [5, 0, 0, 2, 0],
        policies,
        settled_round: 400,
        statement_round: Some(360),
        ..StateFigures::default()
    };
    figures.add_to(&mut series);

    assert_lines(
        &series,
        &[
            "pingward_pings_total 3",
            "pingward_pongs_total{outcome=\"kept\"} 1",
            "pingward_refusals_total{code=\"banned\"} 1",
            "pingward_rounds_total 2",
            "pingward_round_members{presence=\"down\"} 2",
            "pingward_statement_age_rounds 40",
            "pingward_suspect_rounds_total{cause=\"lag\"} 1",
            "pingward_suspect_rounds_total{cause=\"leader_change\"} 1",
            "pingward_standing_changes_total{to=\"banned\"} 1",
            "pingward_policy_faults_total{slot=\"ban\",kind=\"fuel\"} 1",
            "pingward_policy_seconds_count{slot=\"reward\"} 1",
            "pingward_policy_calls_total{slot=\"ban\"} 1",
            "pingward_policy_fuel_total{slot=\"ban\"} 7",
            "pingward_decisions_limited_total{kind=\"held\"} 2",
            "pingward_policy_ready{slot=\"ban\",place=\"active\"} 3",
            "pingward_policy_prepared{slot=\"ban\",place=\"active\"} 1",
            "pingward_policy_prepared{slot=\"ban\",place=\"scheduled\"} 0",
            "pingward_shadow_rounds_total{slot=\"reward\"} 1",
            "pingward_shadow_differences_total{slot=\"reward\",kind=\"paid\"} 4",
            "pingward_shadow_faults_total{slot=\"reward\"} 1",
            "pingward_claims_total{outcome=\"overclaim\"} 1",
            "pingward_requests_total{method=\"GET\",route=\"/v1/nodes/{node}\",status=\"404\"} 1",
            "pingward_members{standing=\"good\"} 5",
            "pingward_members{standing=\"banned\"} 2",
            "pingward_loop_lag_seconds 1.5",
        ],
    );
}

#[test]
fn counters_with_labels_begin_at_zero() {
    let mut series = series();
    SuperMetrics::new().add_counts(&mut series);
    FollowerMetrics::default().add_to(&mut series, &FollowerView::default(), Instant::now());
    assert_lines(
        &series,
        &[
            "pingward_checks_total{outcome=\"failed\",reason=\"timeout\"} 0",
            "pingward_checks_total{outcome=\"passed\",reason=\"component\"} 0",
            "pingward_claims_total{outcome=\"paid\"} 0",
            "pingward_claims_total{outcome=\"overclaim\"} 0",
            "pingward_decisions_limited_total{kind=\"held\"} 0",
            "pingward_follower_refusals_total{code=\"banned\"} 0",
            "pingward_pongs_total{outcome=\"out_of_turn\"} 0",
            "pingward_refusals_total{code=\"expelled\"} 0",
            "pingward_shadow_differences_total{slot=\"ban\",kind=\"placed\"} 0",
            "pingward_shadow_faults_total{slot=\"reward\"} 0",
            "pingward_policy_calls_total{slot=\"reward\"} 0",
            "pingward_policy_seconds_count{slot=\"ban\"} 0",
            "pingward_policy_faults_total{slot=\"ban\",kind=\"trap\"} 0",
            "pingward_standing_changes_total{to=\"banned\"} 0",
            "pingward_suspect_rounds_total{cause=\"many_missing\"} 0",
        ],
    );
}

#[test]
fn only_the_leader_reports_stuck_batches_and_unknown_supers_have_no_series() {
    let member = Member {
        replica: 1,
        key: kernel::NodeId([1; 32]),
        name: "super-1".into(),
        address: "10.0.0.1:7001".into(),
        seat: None,
        voter: true,
        leader: false,
        lag: None,
        reachable: None,
        since_answer: None,
        problem: None,
        diverged: false,
        copying: false,
        snapshot_failure: None,
    };
    let report = |problem: Option<&str>, is_difference| {
        let problem = problem.map(str::to_owned);
        (
            String::new(),
            AuditReport { settlement: None, checked: RoundId(1), problem, is_difference, signatures: Vec::new() },
        )
    };

    let health = Health {
        leader: Some(member.key),
        interval: Duration::from_millis(500),
        held_slots: vec![Slot::Ban],
        audit_reports: vec![report(None, false), report(Some("points differ"), true)],
        members: vec![member.clone()],
        validators: vec![("a".into(), true), ("b".into(), false)],
        quorum: 2,
        settled_ago: Duration::from_millis(2_500),
        clock: OwnClock::Off(-90_000),
        ..Health::default()
    };

    let mut follows = series();
    health.add_to(&mut follows);
    assert_lines(
        &follows,
        &[
            "pingward_group_voters 1",
            "pingward_has_leader 1",
            "pingward_round_interval_seconds 0.5",
            "pingward_moves_held{slot=\"ban\"} 1",
            "pingward_moves_held{slot=\"reward\"} 0",
            "pingward_validators 2",
            "pingward_validators_connected 1",
            "pingward_validators_quorum 2",
            "pingward_settled_age_seconds 2.5",
            "pingward_clock_offset_seconds -90.0",
        ],
    );

    let text = follows.text(Format::Classic);
    for unknown in ["voters_answering", "group_lag", "group_answers", "stuck", "diverged", "statement_problems"] {
        assert!(!text.contains(unknown), "{unknown} is unknown to this super: {text}");
    }

    let member = Member { leader: true, lag: Some(4), reachable: Some(false), ..member };
    let health = Health { members: vec![member], leads: true, stuck_batches: vec![7], diverged: 1, ..health };

    let mut leads = series();
    health.add_to(&mut leads);
    let label = format!("{{node=\"{}\",name=\"super-1\"}}", "01".repeat(32));
    assert_lines(
        &leads,
        &[
            "pingward_group_voters_answering 0",
            &format!("pingward_group_lag_entries{label} 4"),
            &format!("pingward_group_answers{label} 0"),
            "pingward_records_stuck_batches 1",
            "pingward_diverged_supers 1",
            "pingward_has_leader 0",
            "pingward_statement_problems{kind=\"refused\"} 1",
            "pingward_statement_problems{kind=\"unchecked\"} 0",
        ],
    );

    let mut waiting = series();
    Health::default().add_to(&mut waiting);
    assert_eq!(waiting.text(Format::Classic), "", "a super that waits to be added knows nothing about the cluster");
}

#[test]
fn a_refused_follower_is_banned_until_the_end_that_the_refusal_names() {
    let refusal = HelloRejection::Banned { until: RoundId(9), until_ms: 1_700_000_000_500, reason: "missed".into() };
    let explanation = explain_rejection(&refusal);
    let refused = Some(RejectionInfo { refusal, explanation, retry_ms: 0 });

    let metrics = FollowerMetrics::default();
    let mut series = series();
    metrics.count_refusal("banned");
    metrics.add_to(&mut series, &FollowerView { refused, ..FollowerView::default() }, Instant::now());
    assert_lines(
        &series,
        &[
            "pingward_follower_attached 0",
            "pingward_follower_standing{standing=\"good\"} 0",
            "pingward_follower_standing{standing=\"banned\"} 1",
            "pingward_follower_ban_end_timestamp_seconds 1700000000.5",
            "pingward_follower_refusals_total{code=\"banned\"} 1",
        ],
    );

    let text = series.text(Format::Classic);
    assert!(!text.contains("points") && !text.contains("since_ping"), "unknown values have no series: {text}");
}

#[test]
fn a_validator_reports_a_gap_only_after_a_leader_has_sent_a_seal() {
    let metrics = SignerMetrics::default();
    metrics.signatures.inc_by(3);
    let mut new = series();
    metrics.add_to(&mut new, SignerFigures::default(), 0);
    assert_lines(&new, &["pingward_validator_signatures_total 3", "pingward_validator_supers_connected 0"]);
    let text = new.text(Format::Classic);
    assert!(!text.contains("in_set") && !text.contains("missing_entries"), "no leader has sent anything: {text}");

    let figures =
        SignerFigures { is_in_set: Some(false), pending_batches: 2, failed_policies: 1, missing_entries: Some(40) };
    let mut connected = series();
    metrics.add_to(&mut connected, figures, 3);
    assert_lines(
        &connected,
        &[
            "pingward_validator_in_set 0",
            "pingward_validator_pending_batches 2",
            "pingward_validator_failed_policies 1",
            "pingward_validator_missing_entries 40",
        ],
    );
}
