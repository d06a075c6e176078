//! Checks what each feature of level 15 has left in the data of format 16.

use serde_json::{Value, json};

use crate::kit::get;

pub(super) fn check_features(api: &str) {
    check_safe_defaults(api);
    let joint = check_joint_activation(api);
    check_readings(api, &joint["to"]);
    check_incarnation_end(api);
}

/// No file or command has named these settings.
fn check_safe_defaults(api: &str) {
    let settings = get(api, "/v1/settings")["settings"].take();
    assert_eq!((&settings["cluster.admission"], &settings["payouts.hide_addresses"]), (&json!("local"), &json!(true)));
}

/// One entry of the log has activated `reward-readings` and a ban policy. Returns the change of the reward slot.
fn check_joint_activation(api: &str) -> Value {
    let changes = get(api, "/v1/changes?kind=activation")["changes"].take();
    let mut entries = changes.as_array().unwrap().chunk_by(|one, other| one["index"] == other["index"]);
    let Some([reward, ban]) = entries.find(|changes| changes.len() > 1) else { panic!("no joint one in {changes}") };

    assert_eq!((&reward["slot"], &ban["slot"]), (&json!("reward"), &json!("ban")));
    assert_eq!(reward["round"], ban["round"]);
    reward.clone()
}

/// The policy paid 7 points to each of two followers, except while one reported 85 degrees. The audit derives that again
/// from the stored readings.
fn check_readings(api: &str, policy: &Value) {
    let rounds = get(api, "/v1/rounds?after=0&limit=1000")["rounds"].take();
    let decided = rounds.as_array().unwrap().iter().filter(|round| round["policies"]["reward"] == *policy);
    let mut issued: Vec<_> =
        decided.filter(|round| round["up"] == 2).map(|it| it["issued"].as_u64().unwrap()).collect();
    issued.dedup();
    assert_eq!(issued, [14, 7, 14]);
}

/// The cluster was restored after its third set of validators, and an admin has then reopened the first.
fn check_incarnation_end(api: &str) {
    let earlier = get(api, "/v1/validators/keys")["validators"]["earlier"][0].take();
    let [end_ms, decided_ms] = ["time_ms", "decided_ms"].map(|field| earlier["end"][field].as_u64().unwrap());
    assert_eq!(end_ms - decided_ms, 86_400_000);
    assert_eq!(earlier["reopened"], json!([1]));
}
