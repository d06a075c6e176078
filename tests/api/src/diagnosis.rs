//! The diagnosis follows the present cause, lasts through a ban, and is the same in every place.

use serde_json::{Value, json};

use super::checks::NOT_FOUND;
use super::explain::{assert_says, causes, path};
use super::rig::{Rig, RigOptions};

/// The last round of the rig's bans, counted from the round that gives one.
const BAN_ROUNDS: usize = 5;

async fn banned_for_its_service() -> Rig {
    let mut rig = Rig::with_services("enforce", RigOptions::default()).await;
    for _ in 0..2 {
        rig.settle_checks(&[(1, NOT_FOUND)]).await;
    }
    rig
}

/// Requires this cause in the detail, the explanation and its first advice. Returns the detail.
async fn assert_cause(rig: &Rig, kind: &str, text: &str) -> Value {
    let detail = rig.read("/v1/nodes/follower-1").await;
    let explanation = rig.read(&path(1, "")).await;

    assert_eq!(json!([detail["cause"]["kind"], causes(&explanation)[0]]), json!([kind, kind]), "{explanation:#}");
    assert_eq!(detail["cause"], explanation["cause"]);
    assert_eq!(detail["state_cure"], detail["cause"]["cure"]);
    assert!(detail["state_cause"].as_str().unwrap().starts_with(text), "{detail:#}");

    assert_eq!(detail["action"], explanation["advice"][0]["action"]);
    assert_eq!(json!([detail["action"]["kind"], detail["action"]["machine"]]), json!(["doctor", "member"]));
    detail
}

#[tokio::test]
async fn the_cause_and_its_cure_last_through_a_ban_and_until_the_next_result() {
    let mut rig = banned_for_its_service().await;
    let text = "failed its check: answered 404";
    for _ in 0..=BAN_ROUNDS {
        assert_cause(&rig, "failed_check", text).await;
        rig.settle_checks(&[]).await;
    }
    assert_eq!(assert_cause(&rig, "failed_check", text).await["ban"]["over"], true);

    // It enters the queue with the first round, and is checked in the second.
    rig.join(1, None).await.unwrap();
    for _ in 0..2 {
        assert_cause(&rig, "failed_check", text).await;
        rig.settle_checks(&[]).await;
    }

    let detail = rig.read("/v1/nodes/follower-1").await;
    assert_eq!(json!([detail["cause"], detail["state_cure"], detail["action"]]), json!([null, null, null]));
}

#[tokio::test]
async fn a_node_that_stays_away_after_a_ban_for_its_service_is_told_to_start() {
    let mut rig = banned_for_its_service().await;
    for _ in 0..2 * BAN_ROUNDS {
        rig.settle_checks(&[]).await;
    }
    assert_cause(&rig, "no_connection", "was not connected, and has not returned since its ban ended").await;
}

#[tokio::test]
async fn a_lasting_outage_names_its_first_and_its_present_cause() {
    let mut rig = Rig::with_services("enforce", RigOptions::default()).await;
    rig.ban_policy = "streak:1,8,9,5";
    rig.settle_checks(&[(1, NOT_FOUND)]).await;
    assert_eq!(rig.read("/v1/nodes/follower-1").await["outage"]["present_cause"], Value::Null);

    rig.settle(&[1]).await;
    let outage = rig.read("/v1/nodes/follower-1").await["outage"].take();
    let kinds = json!([outage["cause"]["kind"], outage["present_cause"]["kind"]]);
    assert_eq!(kinds, json!(["failed_check", "no_connection"]));
    assert_eq!(rig.read("/v1/outages").await["outages"][0]["present_cause"], outage["present_cause"]);
    assert_says(&rig.read(&path(1, "")).await, &["answered 404; most recently, it was not connected."]);

    rig.settle_checks(&[]).await;
    assert_eq!(rig.read("/v1/outages").await["outages"][0]["present_cause"], Value::Null);
}
