//! Tests which metrics each role exports, and that both text formats are valid.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::directory::{Directory, ValidatorSet};
use axum::Router;
use axum::body::Body;
use axum::http::Request;
use bootstrap::BootstrapPart;
use config::Role;
use follower::FollowerPart;
use follower::metrics::FollowerMetrics;
use follower::role::FollowerView;
use kernel::model::checks::{CheckColumns, HostReason};
use kernel::model::policies::{FaultKind, LimitSettings, Slot};
use kernel::model::records::{Validator, Validators};
use kernel::model::rounds::{Presence, cause};
use kernel::{ClusterId, Genesis, MemberStatus, Points, RoundId, Standing};
use net::dial::Dialer;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use records::RecordsPart;
use records::feed::SealedFeed;
use records::stores::RecordStores;
use records::sync::{RecordSync, SyncMode};
use rest::metrics::Metrics;
use store::Disk;
use supernode::metrics::PingOutcome;
use tokio::sync::{Notify, watch};
use validator::ValidatorPart;
use validator::connections::ValidatorConnections;
use validator::signer::Signer;
use validator::super_streams::ValidatorView;
use wire::message::FollowerStatus;
use wire::records::SigningSetup;

use super::rig::{Rig, ask, key, no_records, node};

/// The metrics of all roles.
const ALL_ROLES: [&str; 13] = [
    "process_cpu_seconds_total",
    "process_max_fds",
    "process_open_fds",
    "process_resident_memory_bytes",
    "process_start_time_seconds",
    "pingward_build_info",
    "pingward_certificate_expired",
    "pingward_certificate_expiring",
    "pingward_connections_refused_total",
    "pingward_events_lagged_total",
    "pingward_identity",
    "pingward_request_seconds",
    "pingward_requests_total",
];
const SUPER: [&str; 72] = [
    "pingward_check_seconds",
    "pingward_checks_in_flight",
    "pingward_checks_mode",
    "pingward_checks_total",
    "pingward_claims_total",
    "pingward_clock_offset_seconds",
    "pingward_commit_commands",
    "pingward_commit_seconds",
    "pingward_config_not_applied",
    "pingward_config_not_loaded",
    "pingward_consecutive_suspect_rounds",
    "pingward_decisions_limited_total",
    "pingward_diverged_supers",
    "pingward_forged_commands",
    "pingward_group_answers",
    "pingward_group_lag_entries",
    "pingward_group_members",
    "pingward_group_too_distant",
    "pingward_group_voters",
    "pingward_group_voters_answering",
    "pingward_has_backup",
    "pingward_has_leader",
    "pingward_history_bytes",
    "pingward_history_max_bytes",
    "pingward_issued_points",
    "pingward_large_outages",
    "pingward_leader_term",
    "pingward_leading",
    "pingward_link_doubted_paths",
    "pingward_loop_lag_seconds",
    "pingward_members",
    "pingward_members_refused",
    "pingward_members_with_strikes",
    "pingward_moves_held",
    "pingward_network_health",
    "pingward_nodes",
    "pingward_open",
    "pingward_overloaded",
    "pingward_pay_stopped",
    "pingward_pings_total",
    "pingward_policy_calls_total",
    "pingward_policy_failing",
    "pingward_policy_faults_total",
    "pingward_policy_fuel_total",
    "pingward_policy_prepared",
    "pingward_policy_unapproved",
    "pingward_policy_ready",
    "pingward_policy_seconds",
    "pingward_pongs_total",
    "pingward_queue",
    "pingward_records_lost",
    "pingward_records_pending_batches",
    "pingward_records_scarce",
    "pingward_records_stuck_batches",
    "pingward_refusals_total",
    "pingward_restore_unconfirmed",
    "pingward_other_cluster",
    "pingward_round_interval_seconds",
    "pingward_round_members",
    "pingward_rounds_total",
    "pingward_settle_seconds",
    "pingward_settled_age_seconds",
    "pingward_settled_round",
    "pingward_shadow_differences_total",
    "pingward_shadow_faults_total",
    "pingward_shadow_rounds_total",
    "pingward_standing_changes_total",
    "pingward_statement_problems",
    "pingward_streams",
    "pingward_suspect_rounds_total",
    "pingward_validators",
    "pingward_validators_connected",
];
/// Metrics of a super that has measured its history.
const HISTORY: [&str; 3] = ["pingward_history_needed_rounds", "pingward_history_rounds", "pingward_history_short"];
/// Metrics of a super in a cluster with validators.
const WITH_VALIDATORS: [&str; 3] =
    ["pingward_statement_age_rounds", "pingward_statement_interval_rounds", "pingward_validators_quorum"];
/// Metrics of a node with a data folder.
const DISK: [&str; 3] = ["pingward_data_bytes", "pingward_disk_free_bytes", "pingward_disk_size_bytes"];
const FOLLOWER: [&str; 9] = [
    "pingward_follower_attached",
    "pingward_follower_ban_end_timestamp_seconds",
    "pingward_follower_earned_points",
    "pingward_follower_pings_answered_total",
    "pingward_follower_refusals_total",
    "pingward_follower_rounds_missed_total",
    "pingward_follower_rounds_since_ping",
    "pingward_follower_standing",
    "pingward_follower_wallet_points",
];
const RECORDS: [&str; 4] = [
    "pingward_records_missing",
    "pingward_records_stored_batches",
    "pingward_records_stored_bytes",
    "pingward_records_writable",
];
/// Metrics that need a connected validator: of a follower that stores all records, and of a super.
const WITH_REPORTS: [&str; 3] =
    ["pingward_records_behind_seconds", "pingward_validators_records_missing", "pingward_validators_records_stored"];
const VALIDATOR: [&str; 8] = [
    "pingward_validator_checked_round",
    "pingward_validator_statement_problem",
    "pingward_validator_failed_policies",
    "pingward_validator_in_set",
    "pingward_validator_pending_batches",
    "pingward_validator_signatures_refused_total",
    "pingward_validator_signatures_total",
    "pingward_validator_supers_connected",
];
const BOOTSTRAP: [&str; 2] =
    ["pingward_bootstrap_directory_age_seconds", "pingward_bootstrap_directory_requests_total"];

/// Reads a text as Prometheus does, and returns the type of each metric.
fn read(text: &str, is_open_metrics: bool) -> BTreeMap<String, String> {
    let (mut metrics, mut help, mut current) = (BTreeMap::new(), "", ("", ""));
    assert_eq!(text.ends_with("\n# EOF\n"), is_open_metrics, "{text}");
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, sentence) = rest.split_once(' ').unwrap();
            assert!(sentence.len() > 5, "{line}");
            help = name;
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            current = rest.split_once(' ').unwrap();
            assert_eq!(current.0, help, "help and type are about one metric");
            assert_eq!(metrics.insert(current.0.into(), current.1.into()), None, "{line}: it is there twice");
        } else if line.starts_with("# ") {
            assert!(is_open_metrics && (line.starts_with("# UNIT ") || line == "# EOF"), "{line}");
        } else {
            let (sample, value) = line.rsplit_once(' ').unwrap();
            assert!(value.parse::<f64>().is_ok(), "{line}");
            let suffix = sample.split('{').next().unwrap().strip_prefix(current.0);
            let suffix = suffix.unwrap_or_else(|| panic!("{line} is below {}", current.0));
            let suffixes: &[&str] = match current.1 {
                "counter" if is_open_metrics => &["_total"],
                "info" if is_open_metrics => &["_info"],
                "counter" | "gauge" => &[""],
                "histogram" => &["_sum", "_count", "_bucket"],
                kind => panic!("{kind} is no type of this format"),
            };
            assert!(suffixes.contains(&suffix), "{line} is a {}", current.1);
        }
    }
    metrics
}

/// Checks that a node exports exactly these metrics, in both formats.
async fn assert_metrics(router: &Router, lists: &[&[&str]]) -> String {
    // The first request is counted, so that the second one shows it.
    ask(router, Request::get("/livez").body(Body::empty()).unwrap()).await;
    let get = |accept: &str| Request::get("/metrics").header("accept", accept).body(Body::empty()).unwrap();
    let classic = ask(router, get("text/plain;version=0.0.4")).await;
    assert_eq!(classic.headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
    let metrics = read(&classic.text, false);
    let expected: BTreeSet<&str> = ALL_ROLES.iter().chain(lists.iter().copied().flatten()).copied().collect();
    assert_eq!(metrics.keys().map(String::as_str).collect::<BTreeSet<_>>(), expected);
    for (name, kind) in &metrics {
        assert_eq!(kind == "counter", name.ends_with("_total"), "{name} is a {kind}");
    }

    let open_metrics = ask(router, get("application/openmetrics-text;version=1.0.0,text/plain;q=0.5")).await;
    assert_eq!(open_metrics.headers["content-type"], "application/openmetrics-text; version=1.0.0; charset=utf-8");
    let names = read(&open_metrics.text, true).into_iter().map(|(name, kind)| match kind.as_str() {
        "counter" => format!("{name}_total"),
        "info" => format!("{name}_info"),
        _ => name,
    });
    assert_eq!(names.collect::<BTreeSet<_>>(), metrics.into_keys().collect::<BTreeSet<_>>(), "both formats agree");
    classic.text
}

fn dialer() -> Dialer {
    Dialer { key: key(1), known: KnownPeers::in_memory(), network_faults: NetworkFaults::default() }
}

fn cluster() -> ClusterId {
    ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) }
}

fn records(mode: SyncMode) -> RecordsPart {
    let stores = RecordStores::on_disk(&Disk::memory(), cluster().genesis).unwrap();
    let directory = (watch::channel(None).1, Arc::new(Notify::new()));
    let sync = RecordSync::new(mode, dialer(), cluster(), directory, stores, SealedFeed::default());
    RecordsPart { sync: watch::channel(Some(sync)).1, ..no_records() }
}

#[tokio::test]
async fn a_super_exports_its_own_metrics() {
    let rig = Rig::new().await.with_followers(2).await;
    let metrics = &rig.part.metrics;
    metrics.count_ping(PingOutcome::Kept);
    metrics.count_rejection("banned");
    metrics.count_round(cause::LAG);
    metrics.record_presence(2, 0, 0);
    metrics.count_standing_change(Standing::Banned);
    metrics.count_policy_fault(Slot::Ban, FaultKind::Fuel);
    metrics.count_policy_call(Slot::Ban, 7);
    metrics.observe_policy_call(Slot::Ban, 0.001);
    metrics.count_limited_decisions("held", 2);
    metrics.count_shadow_round(Slot::Reward, 4, 0, true);
    metrics.count_claim("paid");
    let mut checks = CheckColumns::unchecked(1);
    checks.set(0, HostReason::Refused.with(80).into());
    metrics.checks.count(&checks);
    rig.part.alerts.measure_history();
    let text = assert_metrics(&rig.router, &[&SUPER, &HISTORY]).await;
    assert!(text.contains("\npingward_history_max_bytes 67108864\n"), "{text}");
    assert!(WITH_VALIDATORS.iter().all(|name| !text.contains(name)), "there are no validators: {text}");
}

#[tokio::test]
async fn a_follower_exports_its_own_metrics_and_no_unknown_values() {
    let part = FollowerPart {
        view: watch::channel(FollowerView::default()).1,
        records: no_records(),
        metrics: Default::default(),
    };
    let new = node(Role::Follower, Metrics::new(), part);
    let known = ["attached", "pings_answered_total", "refusals_total", "rounds_missed_total"]
        .map(|name| format!("pingward_follower_{name}"));
    let text = assert_metrics(&new, &[&known.each_ref().map(String::as_str)]).await;
    assert!(text.contains("\npingward_follower_attached 0\n"), "{text}");

    let status = MemberStatus {
        node: key(1).id(),
        round: RoundId(9),
        presence: Presence::Up,
        standing: Standing::Suspended,
        reason: "missed".into(),
        earned: Points(12),
        wallet: Points(3),
        until: Some(RoundId(20)),
    };
    let status = Some(FollowerStatus {
        status,
        until_ms: Some(5_000),
        warning: None,
        checks: None,
        maintenance: None,
        state: None,
    });
    let metrics = FollowerMetrics::default();
    metrics.count_refusal("busy");
    metrics.record_ping(Instant::now(), Duration::from_secs(3_600));
    let records = records(SyncMode::Follower);
    let view = watch::channel(FollowerView { status, ..FollowerView::default() }).1;
    let attached = node(Role::Follower, Metrics::new(), FollowerPart { view, records, metrics });
    let text = assert_metrics(&attached, &[&FOLLOWER, &RECORDS]).await;
    for line in [
        "pingward_follower_standing{standing=\"suspended\"} 1",
        "pingward_follower_standing{standing=\"good\"} 0",
        "pingward_follower_ban_end_timestamp_seconds 5.0",
        "pingward_follower_rounds_since_ping 0",
        "pingward_follower_earned_points 12",
        "pingward_follower_wallet_points 3",
        "pingward_records_stored_batches 0",
        "pingward_records_writable 1",
    ] {
        assert!(text.lines().any(|found| found == line), "{line} is not in {text}");
    }
}

#[tokio::test]
async fn a_validator_exports_its_own_metrics() {
    let records = records(SyncMode::Validator);
    let (signer, _) = Signer::new(
        key(1),
        cluster(),
        Arc::clone(records.stores().unwrap().current()),
        policy::Engine::new().unwrap(),
        ValidatorConnections::new(dialer()),
        Arc::default(),
        SealedFeed::default(),
    );
    let own = Validator { node: key(1).id(), name: "a".into(), address: "a:1".into(), has_connected: true };
    signer.apply_setup(SigningSetup {
        active_policy: None,
        keys_changed_at: kernel::LogIndex(0),
        validators: Validators { version: 1, set: vec![own], ..Validators::default() },
        quorum: 1,
        collect_timeout_ms: 1_000,
        limits: LimitSettings::default(),
        policies: BTreeSet::new(),
    });
    let view = ValidatorView { supers: vec!["a:1".into(), "b:1".into()], ..ValidatorView::default() };
    let part = ValidatorPart {
        progress: watch::channel(Default::default()).1,
        view: watch::channel(view).1,
        reach: watch::channel(None).1,
        signer,
        records,
    };
    let router = node(Role::Validator, Metrics::new(), part);
    let text = assert_metrics(&router, &[&VALIDATOR, &RECORDS]).await;
    for line in ["pingward_validator_in_set 1", "pingward_validator_supers_connected 2"] {
        assert!(text.lines().any(|found| found == line), "{line} is not in {text}");
    }
}

#[tokio::test]
async fn a_bootstrap_node_exports_its_own_metrics() {
    let bootstrap = |directory| {
        let part = BootstrapPart {
            directory: watch::channel(directory).1,
            envelope: watch::channel(Vec::new()).1,
            requests: Default::default(),
        };
        node(Role::Bootstrap, Metrics::new(), part)
    };
    assert_metrics(&bootstrap(None), &[&BOOTSTRAP[1..]]).await;
    let directory = Directory {
        cluster: "lab".into(),
        version: 1,
        time_ms: 1,
        supers: Vec::new(),
        validators: ValidatorSet::default(),
        ancestors: Vec::new(),
        closed: false,
    };
    assert_metrics(&bootstrap(Some(Arc::new(directory))), &[&BOOTSTRAP]).await;
}

#[tokio::test]
async fn disk_space_is_exported_while_the_data_folder_exists() {
    let folder = tempfile::tempdir().unwrap();
    let part = BootstrapPart {
        directory: watch::channel(None).1,
        envelope: watch::channel(Vec::new()).1,
        requests: Default::default(),
    };
    let router = node(Role::Bootstrap, Metrics::with_data_dir(Some(folder.path().into())), part);
    assert_metrics(&router, &[&BOOTSTRAP[1..], &DISK]).await;
    folder.close().unwrap();
    assert_metrics(&router, &[&BOOTSTRAP[1..]]).await;
}

#[test]
fn no_metric_belongs_to_two_roles() {
    let lists: [&[&str]; 9] =
        [&ALL_ROLES, &DISK, &SUPER, &WITH_VALIDATORS, &FOLLOWER, &RECORDS, &WITH_REPORTS, &VALIDATOR, &BOOTSTRAP];
    let all: BTreeSet<&str> = lists.into_iter().flatten().copied().collect();
    assert_eq!(all.len(), lists.iter().map(|list| list.len()).sum::<usize>());
}
