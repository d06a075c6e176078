//! The deductions of a reward policy: their totals, and the lines that give them back.

use kernel::model::policies::Slot;
use kernel::{Answer, Command, FeatureLevel};
use serde_json::{Value, json};
use supernode::group::Disks;

use super::rig::{BAN_POLICY, Rig, RigOptions, column, id, settlement};

/// Settles a round in which each member loses these points.
async fn deduct(rig: &Rig, points: i64) {
    let mut command = rig.group.read(|state| settlement(state, BAN_POLICY, &[], rig.group.now_ms(), |_, _| {}));
    let Command::Settle(settle) = &mut command else { panic!("no settlement") };
    let Answer::Columns(columns) = &mut settle.reward.answer else { panic!("the policy has failed") };
    columns.points.fill(-points);
    rig.propose(command).await;
}

fn route(rig: &Rig) -> String {
    format!("/v1/deductions?policy={}", rig.group.read(|state| state.slot(Slot::Reward).row.active.unwrap()))
}

async fn search(rig: &Rig, query: &str) -> Value {
    rig.operate("GET", &format!("{}{query}", route(rig)), &Value::Null).await.ok()
}

#[tokio::test]
async fn the_totals_begin_with_the_new_level_but_earlier_deductions_are_given_back_too() {
    let mut rig = Rig::during_upgrade().await.with_followers(1).await;
    rig.settle(&[]).await;
    deduct(&rig, 3).await;
    rig.raise_level(FeatureLevel::NEWEST).await;
    deduct(&rig, 4).await;
    assert_eq!(column(&rig.read("/v1/rewards").await["rewards"], "deductions"), json!([4]));
    assert_eq!(column(&search(&rig, "&first_round=4").await["lines"], "points"), json!([4]));

    let found = search(&rig, "").await;
    assert_eq!([&found["lines"][0]["points"], &found["lines"][0]["round"]], [7, 4]);
    let lines = json!([{ "node": id(1), "points": 7, "round": 4, "reason": "back" }]);
    rig.operate("POST", "/v1/compensations", &json!({ "lines": lines, "reason": "a mistake" })).await.ok();

    let found = search(&rig, "").await;
    assert_eq!(json!([found["lines"], found["compensated_points"], found["next_round"]]), json!([[], 7, null]));
}

#[tokio::test]
async fn a_search_does_not_pass_over_rounds_that_are_no_longer_stored() {
    let options = RigOptions { history_bytes: 20_000, ..RigOptions::default() };
    let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(1).await;
    for _ in 0..80 {
        rig.settle(&[]).await;
    }
    let oldest = rig.read("/v1/rounds").await["since"]["round"].as_u64().unwrap();

    let refused = rig.operate("GET", &route(&rig), &Value::Null).await;
    assert_eq!(refused.code(), "unknown_round");
    assert!(refused.text.contains(&format!("--from {oldest}")), "{}", refused.text);
    assert_eq!(search(&rig, &format!("&first_round={oldest}")).await["first_round"], oldest);
}
