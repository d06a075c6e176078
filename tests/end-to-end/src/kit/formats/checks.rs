//! What must hold after this version has taken over the data of an earlier release.

use kernel::FeatureLevel;
use serde_json::Value;

use crate::kit::{Site, find_leader, get, request, try_get, until};

/// Whether `now` has all fields of `then`, with the same values. It may have more fields.
pub(super) fn contains_fields(now: &Value, then: &Value) -> bool {
    match (now, then) {
        (Value::Object(now), Value::Object(then)) => {
            then.iter().all(|(key, then)| now.get(key).is_some_and(|now| contains_fields(now, then)))
        }
        (Value::Array(now), Value::Array(then)) => {
            now.len() == then.len() && now.iter().zip(then).all(|(now, then)| contains_fields(now, then))
        }
        (now, then) => now == then,
    }
}

/// Waits until a super's state has this feature level. The super may still be starting.
#[track_caller]
pub fn wait_for_level(api: &str, level: FeatureLevel) {
    until(&format!("feature level {level} at {api}"), || {
        try_get(api, "/v1/status").filter(|status| status["feature_level"] == level.0)
    });
}

/// Asserts that a super has each round of an earlier response of `/v1/rounds`.
#[track_caller]
pub fn assert_rounds_kept(api: &str, was: &Value) {
    let rounds = get(api, "/v1/rounds?after=0&limit=1000");
    for then in was["rounds"].as_array().unwrap() {
        let now = rounds["rounds"].as_array().unwrap().iter().find(|now| now["round"] == then["round"]);
        assert!(now.is_some_and(|now| contains_fields(now, then)), "{then}, now {now:?}");
    }
}

/// Asserts that a super has the points of an earlier response of `/v1/rewards`. Members may have earned more since.
#[track_caller]
pub fn assert_points_kept(api: &str, was: &Value) {
    let rewards = get(api, "/v1/rewards");
    for then in was["rewards"].as_array().unwrap() {
        let now = rewards["rewards"].as_array().unwrap().iter().find(|now| now["node"] == then["node"]).unwrap();
        assert_eq!((&now["claimed"], &now["penalties"]), (&then["claimed"], &then["penalties"]));
        assert!(now["earned"].as_i64() >= then["earned"].as_i64(), "{now}, was {then}");
    }
}

/// Asserts that an audit derives the whole history again, and finds no difference.
#[track_caller]
pub fn assert_audit_confirms(site: &Site) {
    let audit = site.run_ok(&["audit"]);
    assert!(audit.contains("the creation of the cluster") && audit.contains("confirmed: no"), "{audit}");
}

/// Asserts that these supers have the same state, and that their group excludes none of them.
#[track_caller]
pub fn assert_supers_agree(supers: &[Site]) {
    let states = until("all supers to report their state at the same log index", || {
        let states: Vec<Value> = supers.iter().map(read_state).collect::<Option<_>>()?;
        states.iter().all(|state| state["applied"] == states[0]["applied"]).then_some(states)
    });
    assert!(states.iter().all(|state| state["digest"] == states[0]["digest"]), "{states:?}");

    // An exclusion lasts, but another problem can still be listed shortly after its end.
    until("the leader to know only voters without a problem", || {
        let members = group_members(supers);
        let works = |member: &Value| member["state"] == "voter" && member["problem"].is_null();
        (members.len() == supers.len() && members.iter().all(works)).then_some(())
    });
}

/// The rows of `cluster members` on the leader among these supers. Only the leader talks to all others.
#[track_caller]
pub fn group_members(supers: &[Site]) -> Vec<Value> {
    let site = &supers[find_leader(supers)];
    let group: Value = serde_json::from_str(&site.run_ok(&["cluster", "members", "--output", "json"])).unwrap();
    group["members"].as_array().unwrap().clone()
}

/// `None` if the super does not answer. An excluded super never does, because the read is not local.
fn read_state(site: &Site) -> Option<Value> {
    let token = std::fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let bearer = format!("Bearer {}", token.trim());
    let answer = request(&site.api, "GET", "/v1/cluster/state", &[("authorization", &bearer)], b"").ok()?;
    (answer.status == 200).then_some(answer.json)
}
