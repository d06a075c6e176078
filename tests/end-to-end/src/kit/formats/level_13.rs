//! Checks what each feature of level 13 has left in the data of format 14.
//!
//! The folder has six listed mirrors, which are named after their part. Their addresses are on loopback, so the test's
//! super does not dial them. No assertion depends on today's date.

use std::ops::RangeInclusive;

use serde_json::{Value, json};

use crate::kit::get;

pub(super) fn check_features(api: &str) {
    check_lasting_hold(api);
    check_combined_checks(api);
    check_round_length_grace(api);
    check_operator_maintenance(api);
    check_shared_memory(api);
    check_certificate_warning(api);
}

fn node(api: &str, name: &str) -> Value {
    get(api, &format!("/v1/nodes/{name}"))
}

/// Asserts that a field has this value in each of these rounds of a node.
#[track_caller]
fn assert_rounds(api: &str, name: &str, rounds: RangeInclusive<u64>, field: &str, wanted: &Value) {
    let count = rounds.clone().count();
    let page = get(api, &format!("/v1/nodes/{name}/rounds?after={}&limit={count}", rounds.start() - 1));

    let rows = page["rounds"].as_array().unwrap().iter();
    let found: Vec<Value> = rows.map(|row| json!([row["round"], row[field]])).collect();
    let expected: Vec<Value> = rounds.map(|round| json!([round, wanted])).collect();
    assert_eq!(found, expected, "`{field}` of {name}");
}

/// The limit is one exclusion in ten rounds, and round 87 used it. An earlier level would suspend `held` in round 97.
fn check_lasting_hold(api: &str) {
    let rounds = get(api, "/v1/rounds?after=87&limit=16");
    let held: Vec<_> = rounds["rounds"].as_array().unwrap().iter().map(|round| round["held"].as_u64()).collect();
    assert_eq!(held, [Some(1); 16]);

    assert_eq!(get(api, "/v1/policies")["slots"]["ban"]["held"], true);
    assert_eq!(node(api, "suspended")["standing"], "suspended");
    assert_eq!(node(api, "held")["standing"], "warned");
}

/// An earlier level refuses the path. The mirror and three others also lacked the checked file for five excused rounds.
fn check_combined_checks(api: &str) {
    assert_eq!(node(api, "escaped")["url"], "http://127.0.0.1:7002/c++/a%20b/");

    assert_rounds(api, "escaped", 63..=67, "check_outcome", &json!("failed"));
    assert_rounds(api, "escaped", 63..=67, "presence", &Value::Null);
}

/// The follower died in round 34, as rounds went from 2 s to 500 ms. Its grace lasted three old rounds, not three new ones.
fn check_round_length_grace(api: &str) {
    assert_rounds(api, "follower-2", 34..=46, "presence", &Value::Null);
    assert_rounds(api, "follower-2", 47..=47, "presence", &json!("down"));
}

/// The operator declared a window in which the mirror failed, ended it early, and planned another.
fn check_operator_maintenance(api: &str) {
    assert_rounds(api, "rebooting", 74..=80, "condition", &json!("maintenance"));

    let changes = get(api, "/v1/changes?after=0&limit=1000");
    let of_windows = changes["changes"].as_array().unwrap().iter().filter(|change| change["kind"] == "maintenance");
    let reasons: Vec<_> = of_windows.map(|change| &change["reason"]).collect();
    assert_eq!(reasons, ["new disks", "done early", "power work"]);
}

/// The ban slot had the schemas `other`, `v1` and `v2 adds to v1`, a rollback, and then a policy without memory.
fn check_shared_memory(api: &str) {
    let memory = get(api, "/v1/policies")["slots"]["ban"]["memory"].take();

    let shared_by: Vec<_> = memory["saved"]["shared_by"].as_array().unwrap().iter().map(|it| &it["name"]).collect();
    assert_eq!(shared_by, ["v1", "v2 adds to v1"]);
    assert_eq!(memory["earlier"][0]["schema"]["name"], "other");
}

/// The mirror's certificate had five of its 90 days left.
fn check_certificate_warning(api: &str) {
    assert_eq!(node(api, "expiring")["certificate_until_ms"], 1_799_500_854_000_u64);
}
