//! Checks what each feature of level 14 has left in the data of format 15.

use serde_json::{Value, json};

use crate::kit::get;

pub(super) fn check_features(api: &str) {
    check_tenures(api);
    check_planned_work(api);
    check_released_url(api);
    check_last_ban(api);
    check_earlier_build(api);
}

/// That release had another compiler, but the same source of its signing policy.
fn check_earlier_build(api: &str) {
    assert_eq!(get(api, "/v1/policies")["slots"]["signing"]["active"]["builtin"], true);
}

/// Each of three sets has sealed one record. An admin withdrew the first two, and undid that for the first.
fn check_tenures(api: &str) {
    let validators = get(api, "/v1/validators/keys")["validators"].take();
    let records: Vec<_> = validators["tenures"].as_array().unwrap().iter().map(|it| &it["tenure"]["records"]).collect();
    assert_eq!(records, [&json!({ "first": 1, "last": 1 }), &json!({ "first": 2, "last": 2 })]);

    let sets = &validators["sets"];
    assert!(sets[0]["reinstated_ms"].is_u64() && sets[1]["withdrawn_ms"].is_u64(), "{sets}");
    assert_eq!([0, 1, 2].map(|at| sets[at]["keys"].as_array().unwrap().len()), [1, 0, 1]);
}

/// The mirror restarted four times in a window, just before the end. An earlier level would let it wait for 45 rounds.
fn check_planned_work(api: &str) {
    assert_eq!(get(api, "/v1/nodes/rebooting/explain")["now"]["pool_return_round"], Value::Null);
}

/// An earlier level refuses a new id for the URL of a node with an owner.
fn check_released_url(api: &str) {
    let [old, new] = ["lost-key", "new-key"].map(|name| get(api, &format!("/v1/nodes/{name}")));
    assert_eq!((&old["state"], &old["url"]), (&json!("dropped"), &new["url"]));
    assert!(old["owner"].is_string() && new["owner"].is_string() && old["owner"] != new["owner"]);
}

/// The node was banned twice. The policy knows of the first ban only from the columns, which the audit derives again.
fn check_last_ban(api: &str) {
    let reason = get(api, "/v1/nodes/repeater/explain")["now"]["reason"].take();
    assert!(reason.as_str().unwrap().contains("for longer because of a ban"), "{reason}");
}
