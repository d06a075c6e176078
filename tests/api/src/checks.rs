//! Checks of services in the API: approved endpoints, and the results in nodes, rounds and explanations.

use std::net::{IpAddr, Ipv6Addr};

use axum::body::Body;
use axum::http::{Request, StatusCode};
use kernel::model::checks::{
    CheckColumns, CheckMode, CheckOutcome, CheckReport, CheckResult, Host, HostReason, Service, Transport, Verdict,
};
use kernel::model::policies::{Description, Slot};
use kernel::model::rounds::{Bits, Excuse, ExcuseKind, Indexed, Presence, fact};
use kernel::observe::rounds::guard;
use kernel::{Command, Join, RoundId, Seat};
use serde_json::{Value, json};
use supernode::group::Disks;

use super::explain::{assert_says, causes, path, sentences};
use super::idempotency::send;
use super::rig::{Answer, Rig, RigOptions, key};

pub(super) const NOT_FOUND: Verdict = Verdict { outcome: CheckOutcome::Failed, reason: 1, value: 404 };
pub(super) const STALE: Verdict = Verdict { outcome: CheckOutcome::Failed, reason: 2, value: 3 * 86_400 };
/// The address at which every DNS name passes.
const NAMED_HOST: IpAddr = IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1));

impl Rig {
    /// Six followers that serve on port 80 of their own addresses, and have passed.
    pub(super) async fn with_services(mode: &str, options: RigOptions) -> Self {
        let mut rig = Self::with_options(&Disks::memory(), options).await.with_followers(6).await;
        let joins = (1..=6).map(|n| key(n).id()).map(|node| {
            let join = rig.group.read(|state| state.members[&node].join(node, 0));
            Command::Join(Join { service: Service::new(80, "/debian", "").ok(), ..join })
        });
        rig.propose_all(joins.collect()).await;
        rig.install_check("6 h").await;
        rig.set_mode(mode).await;
        rig.settle_checks(&[]).await;
        rig
    }

    async fn install_check(&self, limit: &str) {
        let reasons = vec!["answered {number}".into(), format!("{{seconds}} behind, limit {limit}")];
        let (name, version, transport) = ("fresh".into(), "1".into(), Some(Transport::Http));
        let description = Description { name, version, reasons, transport, ..Description::default() };
        self.install(Slot::Check, &json!({ "max_age": limit }).to_string(), description).await;
    }

    pub(super) async fn set_mode(&mut self, mode: &str) {
        let answer = self.operate("PUT", "/v1/settings", &json!({ "settings": { "checks.mode": mode } })).await;
        assert_eq!(answer.status, StatusCode::ACCEPTED, "{}", answer.text);
        self.settle_checks(&[]).await;
    }

    /// Settles a round in which all followers answer, and pass unless they have another verdict.
    pub(super) async fn settle_checks(&mut self, verdicts: &[(u8, Verdict)]) -> RoundId {
        self.settle_excusing(verdicts, None).await
    }

    /// Like [`Rig::settle_checks`], with an excuse for all failures.
    async fn settle_excusing(&mut self, verdicts: &[(u8, Verdict)], excuse: Option<Excuse>) -> RoundId {
        self.settle_with(&[], self.group.now_ms(), |report, state| {
            let (mode, len) = (state.check_mode(), state.members.queue.len());
            if mode == CheckMode::Off {
                return;
            }
            let (mut columns, mut confirmed, mut excuses) =
                (CheckColumns::unchecked(len), Bits::zeros(len), Vec::new());
            for (at, node) in state.members.queue.iter().enumerate() {
                let passed = Verdict { outcome: CheckOutcome::Passed, ..Verdict::default() };
                let verdict =
                    verdicts.iter().find(|(n, _)| key(*n).id() == *node).map_or(passed, |(_, verdict)| *verdict);
                columns.set(at, CheckResult { verdict, duration_us: 2_000 });
                let endpoint = state.members[node].profile.approved_endpoint();
                if endpoint.is_some_and(|endpoint| matches!(endpoint.host, Host::Name(_))) {
                    columns
                        .addresses
                        .get_or_insert_default()
                        .push(Indexed { index: at as u32, value: NAMED_HOST.into() });
                }
                match (verdict.outcome, mode) {
                    (CheckOutcome::Passed, _) => confirmed.set(at),
                    (_, CheckMode::Off | CheckMode::Observe) => {}
                    (CheckOutcome::Failed, _) => {
                        report.presence[at] = if excuse.is_some() { Presence::Unknown } else { Presence::Down }.code();
                        report.facts[at] = fact::FAILED_CHECK;
                        excuses.extend(excuse.map(|excuse| (at, excuse)));
                    }
                    (CheckOutcome::Unknown, _) => {
                        report.presence[at] = Presence::Unknown.code();
                        excuses.push((at, Excuse { kind: ExcuseKind::NoResult, until: None }));
                    }
                }
            }
            report.checks = Some(Box::new(CheckReport {
                mode,
                policy: state.slot(Slot::Check).row.active,
                base: state.rounds.settled,
                seats: vec![(Seat(0), columns)],
                confirmed,
                fault: None,
                excused: Bits::zeros(len),
                doubted: None,
                level: state.settings.level,
            }));
            for (at, excuse) in excuses {
                report.set_excuse(at, excuse);
            }
            report.guard_result = guard::evaluate(report, state);
        })
        .await
    }

    pub(super) async fn pool_lines(&self, query: &str) -> Vec<String> {
        let text = self.get(&format!("/v1/pool?format=lines{query}")).await.text;
        assert!(text.is_empty() || text.ends_with('\n'), "{text}");
        let mut lines: Vec<String> = text.lines().map(Into::into).collect();
        lines.sort();
        lines
    }

    pub(super) async fn get_unless(&self, path: &str, known: &Answer) -> Answer {
        self.ask(Request::get(path).header("if-none-match", &known.headers["etag"]).body(Body::empty()).unwrap()).await
    }
}

fn node_path(follower: u8, more: &str) -> String {
    format!("/v1/nodes/{}{more}", key(follower).id())
}

fn row_of(rows: &Value, follower: u8) -> Value {
    rows.as_array().unwrap().iter().find(|row| row["node"] == key(follower).id().to_string()).unwrap().clone()
}

#[tokio::test]
async fn an_operator_approves_and_withdraws_an_endpoint() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    let (first, second) = (node_path(1, "/endpoint"), node_path(2, "/endpoint"));
    let body = json!({ "endpoint": "Mirror.example.org:443/pub/", "reason": "behind a proxy" });
    for _ in 0..2 {
        let approved = send(&rig.router, "one", ("PUT", &first), &body).await.json();
        assert_eq!(
            json!([approved["endpoint"], approved["server_name"]]),
            json!(["mirror.example.org:443/pub/", "mirror.example.org"])
        );
    }
    let changes = rig.read("/v1/changes").await;
    let logged = changes["changes"].as_array().unwrap().iter().filter(|change| change["reason"] == "behind a proxy");
    assert_eq!(logged.count(), 1);
    assert_eq!(rig.pool_lines("").await.len(), 5, "the new endpoint has not passed yet");

    let before = rig.fingerprint();
    for (path, body, code, detail) in [
        (&second, json!({ "endpoint": "example.org" }), "bad_endpoint", "endpoint: write HOST:PORT"),
        (&second, json!({ "endpoint": "example.org:80", "server_name": "a;b" }), "bad_endpoint", "server_name: "),
        (&node_path(9, "/endpoint"), body.clone(), "unknown_node", "no node has the key"),
    ] {
        let answer = rig.operate("PUT", path, &body).await;
        assert!(answer.code() == code && answer.text.contains(detail), "{}", answer.text);
    }
    assert_eq!(rig.fingerprint(), before);
    assert_eq!(rig.operate("PUT", &second, &body).await.code(), "endpoint_taken");

    for _ in 0..2 {
        rig.settle_checks(&[]).await;
    }
    assert!(rig.pool_lines("").await.contains(&"mirror.example.org:443".into()));
    assert_eq!(rig.read(&node_path(1, "")).await["endpoint_approved"], true);
    assert_eq!(rig.operate("DELETE", &first, &json!({})).await.json()["endpoint"], Value::Null);
    assert_eq!(rig.operate("GET", &node_path(1, ""), &json!({})).await.json()["endpoint"], "127.0.0.1:80/debian");
}

#[tokio::test]
async fn the_mode_is_a_word_and_its_preview_counts_the_members_that_it_would_hit() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    let harmless =
        rig.operate("POST", "/v1/settings/preview", &json!({ "settings": { "checks.mode": "enforce" } })).await;
    assert!(harmless.json()["note"].as_str().unwrap().starts_with("0 of 6 nodes"), "{}", harmless.text);
    rig.settle_checks(&[(1, NOT_FOUND), (2, STALE)]).await;
    assert_eq!(rig.read("/v1/settings").await["settings"]["checks.mode"], "observe");
    let keys = rig.read("/v1/settings/keys").await;
    let mode = keys["settings"].as_array().unwrap().iter().find(|key| key["name"] == "checks.mode").unwrap();
    assert_eq!(mode["words"], json!(["off", "observe", "enforce"]));
    let preview = async |mode: &str| {
        rig.operate("POST", "/v1/settings/preview", &json!({ "settings": { "checks.mode": mode } })).await
    };
    assert_eq!(preview("enforce").await.json()["warnings"][0]["members"], 2);
    let refused = preview("on").await;
    assert!(refused.code() == "bad_setting" && refused.text.contains("observe"), "{}", refused.text);
}

#[tokio::test]
async fn nodes_rounds_and_inputs_show_the_same_check() {
    let mut rig = Rig::with_services("enforce", RigOptions { public_inputs: true, ..RigOptions::default() }).await;
    let round = rig.settle_checks(&[(2, STALE), (3, HostReason::NoRoute.into())]).await;
    let node = rig.read(&node_path(2, "")).await;
    let duration_us = node["check"]["duration_us"].as_u64().unwrap();
    assert!((1_900..2_100).contains(&duration_us), "{duration_us}");
    let check = json!({
        "observer": "super-1", "seat": 0, "outcome": "failed", "reason_code": 2, "reason": null,
        "text": "3 days behind, limit 6 h", "value": 259_200, "duration_us": duration_us,
    });
    let checks = json!({
        "round": round.0, "spot_ms": null, "mode": "enforce", "outcome": "failed", "excused": false, "supers": [check],
    });
    assert_eq!(node["checks"], checks);
    // This rig stores no signed reports, from which history has the keys of the supers.
    let mut stored = checks.clone();
    stored["supers"][0]["observer"] = "seat 0".into();
    assert_eq!(row_of(&rig.read(&format!("/v1/rounds/{round}/members")).await["members"], 2)["checks"], stored);
    let input = row_of(&rig.read(&format!("/v1/rounds/{round}/inputs?slot=ban")).await["members"], 2);
    assert_eq!((&input["checks"], &input["facts"]), (&checks, &json!(fact::FAILED_CHECK)));
    assert_eq!(rig.read(&node_path(2, "/rounds?limit=1")).await["rounds"][0]["failed_check"], true);

    // Only the pool makes an endpoint public.
    let nodes = rig.read("/v1/nodes").await["nodes"].clone();
    let parts = |n| ["presence", "answered", "in_pool", "endpoint"].map(|field| row_of(&nodes, n)[field].clone());
    assert_eq!(
        json!([parts(1), parts(2)]),
        json!([["up", true, true, "127.0.0.1:80/debian"], ["down", true, false, null]])
    );
    assert_eq!((&node["service"], &row_of(&nodes, 3)["check"]["reason"]), (&Value::Null, &json!("no_route")));

    let counts = json!({ "mode": "enforce", "passed": 4, "failed": 1, "unknown": 1 });
    assert_eq!(rig.read("/v1/rounds?limit=1").await["rounds"][0]["checks"], counts);
    let status = json!({ "mode": "enforce", "policy_name": "fresh", "last": counts, "pool": 5 });
    assert_eq!(rig.read("/v1/status").await["service_checks"], status);
}

#[tokio::test]
async fn a_ban_for_failed_checks_is_explained_with_the_limit_of_that_time() {
    let mut rig = Rig::with_services("enforce", RigOptions { history_bytes: 12_000, ..RigOptions::default() }).await;
    rig.settle_checks(&[(1, NOT_FOUND)]).await;
    let round = rig.settle_checks(&[(1, STALE)]).await;
    let lasting = [
        "follower-1 failed its check: 3 days behind, limit 6 h.",
        "The node was down: it answered, but its service failed the check.",
        "super-1's check failed after 2.0 ms: 3 days behind, limit 6 h.",
        "with the config {\"max_age\":\"6 h\"}.",
        "It was last up in round",
        "In the node's folder on its machine, run `pingward doctor --config node.toml`",
    ];
    let fresh = rig.read(&path(1, "")).await;
    assert_says(&fresh, &lasting);
    assert_says(&fresh, &["++cc (+ up, x down, c failed check, . not observed)", "5 passed, 1 failed, 0 unknown."]);
    assert_says(&fresh, &["The node got 0 points, because it passed no check."]);
    assert_eq!(causes(&fresh), ["failed_check", "banned", "object"]);
    for wrong in ["no answer", "no connection", "last answer", "Start"] {
        assert!(!sentences(&fresh).join(" ").contains(wrong), "{wrong}: {fresh:#}");
    }
    assert!(sentences(&fresh)[0].starts_with(lasting[0]), "{fresh:#}");
    assert_eq!(fresh["text"][1]["title"], "What you can do");
    // The next round has no check of the node.
    rig.settle_checks(&[]).await;
    assert_eq!(rig.read(&node_path(1, "")).await["cause"], fresh["cause"]);
    assert_eq!(rig.read("/v1/bans").await["bans"][0]["cause"], fresh["cause"]);
    let moves = rig.read(&node_path(1, "/moves")).await["moves"].clone();
    assert_eq!([&moves[0]["cause"]["kind"], &moves[1]["cause"]], [&json!("failed_check"), &fresh["cause"]]);

    rig.install_check("1 h").await;
    while rig.get(&format!("/v1/rounds/{round}")).await.status == StatusCode::OK {
        rig.settle_checks(&[]).await;
    }
    let old = rig.read(&path(1, "")).await;
    assert_eq!((&old["seen"], &old["check_policy"]), (&fresh["seen"], &fresh["check_policy"]));
    // The first line has the present cause, and the node may be overdue by now.
    assert_says(&old, &lasting[1..]);
}

#[tokio::test]
async fn a_failure_without_a_strike_is_explained() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    let observed = rig.settle_checks(&[(1, NOT_FOUND)]).await;
    let first = ["The node was up.", "failed after 2.0 ms: answered 404.", "did not make the node down"];
    assert_says(&rig.read(&path(1, "")).await, &first);
    rig.set_mode("enforce").await;

    let until = rig.group.read(|state| state.rounds.settled.plus(2));
    let patience = Excuse { kind: ExcuseKind::Patience, until: Some(until) };
    let unjudged = Verdict { outcome: CheckOutcome::Unknown, ..NOT_FOUND };
    rig.settle_excusing(&[(1, STALE), (2, HostReason::Busy.into()), (3, unjudged)], Some(patience)).await;
    let excused = rig.read(&path(1, "")).await;
    let lines = sentences(&excused);
    assert!(
        lines[0].starts_with("follower-1 failed its check: 3 days behind, limit 6 h. It was last up at"),
        "{lines:#?}"
    );
    assert!(lines[1].contains("is excused (patience)") && lines[2].contains(&format!("until round {until}, at")));
    assert_says(&excused, &["not in the pool, because it failed its last check", "Repair the node's service"]);
    assert!(!lines.join(" ").contains("it would be"), "{lines:#?}");
    assert_eq!(lines.iter().filter(|line| line.contains("is excused")).count(), 1, "{lines:#?}");
    assert_says(&excused, &["Meanwhile, follower-1 stays in good standing.", "told that the node was not observed"]);
    for part in [&excused, &excused["now"]] {
        assert_eq!(
            json!([part["observation"], part["condition"], part["excuse"]["kind"], part["excuse"]["until_round"]]),
            json!(["failed_check", "down", "patience", until.0])
        );
    }
    assert_eq!(rig.read(&node_path(1, "")).await["cause"], excused["cause"]);

    let void = rig.read(&path(2, "")).await;
    assert!(sentences(&void)[0].starts_with("No super could judge the service of follower-2: the checking machine"));
    assert_says(&void, &["is excused (no_result)", "Its service is in the pool.", "is 127.0.0.2:80/debian."]);
    assert_eq!([causes(&void), causes(&rig.read(&path(3, "")).await)], [["unchecked"], ["unjudged"]]);
    let earlier = rig.read(&path(1, &format!("?round={observed}"))).await;
    assert_says(&earlier, &first);
    assert_says(&earlier, &["Its latest failed check was that of ", " in round 6: 3 days behind"]);

    rig.settle_checks(&[(1, STALE)]).await;
    assert_says(&rig.read(&path(1, "")).await, &["1 of them was excused (patience), because a service's first two"]);
}

#[tokio::test]
async fn a_failure_that_all_share_gets_no_advice_to_repair() {
    let common_cause = Excuse { kind: ExcuseKind::CommonCause, until: None };
    for (excuse, kind, advice) in
        [(None, "suspect_round", "The supers may be the cause"), (Some(common_cause), "common_cause", "origin")]
    {
        let mut rig = Rig::with_services("enforce", RigOptions::default()).await;
        rig.settle_excusing(&[1, 2, 3, 4, 5, 6].map(|n| (n, STALE)), excuse).await;
        let shared = rig.read(&path(3, "")).await;
        assert!(sentences(&shared)[0].starts_with("follower-3 failed its check: 3 days behind"), "{shared:#}");
        assert_says(&shared, &["down at once", "stays in the pool as an old entry", "only if the service passes"]);
        assert_eq!(json!([shared["now"]["excuse"]["kind"], shared["now"]["old_in_pool"]]), json!([kind, true]));
        assert!(shared["advice"][0]["text"].as_str().unwrap().contains(advice), "{shared:#}");
        assert!(!sentences(&shared).join(" ").contains("Repair"), "{shared:#}");
    }
}

#[tokio::test]
async fn the_cure_of_services_that_all_refuse_connections_names_no_origin() {
    let excuse = Some(Excuse { kind: ExcuseKind::CommonCause, until: None });
    let mut rig = Rig::with_services("enforce", RigOptions::default()).await;
    rig.settle_checks(&[]).await;
    for _ in 0..2 {
        rig.settle_excusing(&[1, 2, 3, 4, 5, 6].map(|n| (n, HostReason::Refused.with(80))), excuse).await;
    }

    let node = rig.read("/v1/nodes/follower-3").await;
    let cure = node["cause"]["cure"].as_str().unwrap();
    assert!(cure.ends_with("Check that the service works.") && !cure.contains("origin"), "{cure}");
    assert_says(&rig.read(&path(3, "")).await, &[cure]);

    let health = rig.read("/v1/followers/summary").await["health"].to_string();
    assert!(health.contains("fail together") && !health.contains("origin"), "{health}");
}

#[tokio::test]
async fn a_common_cause_blames_neither_the_supers_nor_afterwards_the_origin() {
    let excuse = Some(Excuse { kind: ExcuseKind::CommonCause, until: None });
    let mut rig = Rig::with_services("enforce", RigOptions::default()).await;
    rig.settle_checks(&[]).await;
    for _ in 0..2 {
        rig.settle_excusing(&[1, 2, 3, 4, 5, 6].map(|n| (n, STALE)), excuse).await;
    }

    let shared = sentences(&rig.read(&path(3, "")).await).join(" ");
    assert!(shared.contains("(doubtful: the service may not be at fault)") && shared.contains("origin"), "{shared}");
    assert!(!shared.contains("supers may be the cause") && !shared.contains("may lie with the supers"), "{shared}");

    // The others pass, so this failure may be the node's own.
    rig.settle_excusing(&[(3, STALE)], excuse).await;
    let alone = sentences(&rig.read(&path(3, "")).await).join(" ");
    assert!(alone.contains("gets time to catch up") && alone.contains("Repair the service unless"), "{alone}");
    assert!(!alone.contains("origin"), "{alone}");

    let node = rig.read(&node_path(3, "")).await;
    assert_eq!(node["excuse"]["kind"], "common_cause");
    assert!(!format!("{} {}", node["cause"], node["excuse"]).contains("origin"), "{node:#}");
}
