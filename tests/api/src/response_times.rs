//! The times of pings and checks in a node's rounds.

use api::payload::{KeyReplacementPayload, OwnerPayload};
use kernel::model::rounds::Report;
use kernel::model::rounds::partial::rtt_code;
use kernel::{FeatureLevel, Operation, State};
use serde_json::{Value, json};

use super::checks::NOT_FOUND;
use super::old_history::OldHistory;
use super::rig::{Rig, RigOptions, column, id, key};

/// Lets the key `n` answer after `n` times 100 µs, unless it is down.
fn time_answers(report: &mut Report, state: &State) {
    for (code, node) in report.seats[0].rtt.iter_mut().zip(state.members.queue.iter()).filter(|(code, _)| **code != 0) {
        let n = (1..=40).find(|n| key(*n).id() == *node).unwrap();
        *code = rtt_code(100 * u32::from(n));
    }
}

async fn settle_timed(rig: &mut Rig) {
    rig.settle_with(&[], rig.group.now_ms(), time_answers).await;
}

async fn latest(rig: &Rig, node: u8, rounds: usize, field: &str) -> Value {
    column(&rig.read(&format!("/v1/nodes/{}/rounds?limit={rounds}", id(node))).await["rounds"], field)
}

#[tokio::test]
async fn each_node_has_its_own_round_trips_while_the_queue_changes() {
    // History stores a settlement in another form at each of these levels.
    for level in [FeatureLevel::FOUR, FeatureLevel(5), FeatureLevel::NEWEST] {
        let mut history = OldHistory::at_level(level).with_followers(12);
        let now_ms = history.now_ms();
        history.settle_with(&[], now_ms, time_answers);
        history.join(13);
        history.decide(Operation::Ban { node: key(3).id(), rounds: 100 });
        history.settle_with(&[2], now_ms, time_answers);
        history.settle_with(&[], now_ms, time_answers);
        let rig = history.upgrade().await;

        for n in [1, 4, 5, 6, 7, 8, 9, 10, 11, 12] {
            assert_eq!(latest(&rig, n, 3, "rtt_us").await, json!(vec![100 * u32::from(n); 3]), "{level:?}");
        }
        assert_eq!(latest(&rig, 2, 3, "rtt_us").await, json!([200, null, 200]), "a miss is not a time of 0");
        assert_eq!(latest(&rig, 3, 1, "rtt_us").await, json!([null]));
        assert_eq!(latest(&rig, 13, 3, "rtt_us").await, json!([null, null, 1_300]));
        for field in ["check_outcome", "check_duration_us"] {
            assert_eq!(latest(&rig, 1, 1, field).await, json!([null]));
        }
    }
}

#[tokio::test]
async fn a_replaced_key_moves_no_round_trip_to_another_node() {
    let mut rig = Rig::new().await.with_followers(6).await;
    rig.send::<OwnerPayload>(&[1, 50], json!({ "sequence": 1, "node": id(1), "owner": id(50) })).await.ok();
    settle_timed(&mut rig).await;

    // The new key has another place among the other keys.
    let place = |new: u8| (2..=6).filter(|n| key(*n).id() < key(new).id()).count();
    let new = (7..=40).find(|n| place(*n) != place(1)).unwrap();
    let replacement = json!({ "sequence": 9, "node": id(1), "new_key": id(new) });
    rig.send::<KeyReplacementPayload>(&[50, new], replacement).await.ok();
    settle_timed(&mut rig).await;
    settle_timed(&mut rig).await;

    assert_eq!(latest(&rig, new, 3, "rtt_us").await[0], 100);
    for n in 2..=6 {
        assert_eq!(latest(&rig, n, 3, "rtt_us").await, json!(vec![100 * u32::from(n); 3]));
    }
}

#[tokio::test]
async fn a_check_has_its_duration_and_outcome_also_if_it_is_only_observed() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    rig.settle_checks(&[(2, NOT_FOUND)]).await;

    assert_eq!(latest(&rig, 1, 2, "check_outcome").await, json!(["passed", "passed"]));
    assert_eq!(latest(&rig, 2, 2, "check_outcome").await, json!(["passed", "failed"]));
    assert_eq!(latest(&rig, 2, 2, "condition").await, json!(["up", "up"]));
    assert_eq!(latest(&rig, 2, 2, "check_duration_us").await, json!([2_000, 2_000]));
    assert_eq!(latest(&rig, 2, 2, "rtt_us").await, json!([250, 250]));
}
