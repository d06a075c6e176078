//! The helper with which tests rule out strikes must see a single one, and must not pass without evidence.

use serde_json::Value;
use test_support::strikes::{assert_no_strike, first_strike};

use super::rig::{Rig, id};

/// Follower 1 misses one round after `quiet` rounds, and answers in the next one. Returns the round that it missed.
async fn rig_with_one_strike(quiet: usize) -> (Rig, u64) {
    let mut rig = Rig::new().await.with_followers(3).await;
    for _ in 0..quiet {
        rig.settle(&[]).await;
    }
    let missed = rig.settle(&[1]).await.0;
    rig.settle(&[]).await;
    (rig, missed)
}

fn reader(rig: &Rig) -> impl AsyncFn(&str) -> Value {
    async move |path: &str| rig.get(path).await.json()
}

#[tokio::test]
async fn a_cleared_strike_is_found_on_a_later_page() {
    let (rig, missed) = rig_with_one_strike(100).await;
    let member = rig.read(&format!("/v1/nodes/{}", id(1))).await;
    assert!(member["standing"] == "good" && member["strikes"] == 0, "{member}");

    assert_eq!(first_strike(reader(&rig), &id(1), ..).await, Some(missed));
    assert_eq!(first_strike(reader(&rig), &id(1), missed..=missed).await, Some(missed));
    assert_no_strike(reader(&rig), &id(1), missed - 2..missed).await;
    assert_no_strike(reader(&rig), &id(1), missed + 1..).await;
    assert_no_strike(reader(&rig), &id(2), missed - 2..).await;
}

#[tokio::test]
async fn a_warning_is_found_in_a_round_that_shows_no_verdict() {
    let (rig, missed) = rig_with_one_strike(1).await;
    let as_suspect = async |path: &str| {
        let mut answer = rig.read(path).await;
        for round in answer["rounds"].as_array_mut().into_iter().flatten() {
            round["suspect"] = true.into();
        }
        answer["verdict"].take();
        answer
    };
    assert_eq!(first_strike(as_suspect, &id(1), ..).await, Some(missed));
}

#[tokio::test]
#[should_panic(expected = "had a strike in round 3")]
async fn the_failure_names_the_round() {
    let (rig, _) = rig_with_one_strike(1).await;
    assert_no_strike(reader(&rig), &id(1), ..).await;
}

#[tokio::test]
#[should_panic(expected = "has no history")]
async fn an_unknown_member_does_not_pass() {
    let (rig, _) = rig_with_one_strike(0).await;
    assert_no_strike(reader(&rig), &id(9), ..).await;
}

#[tokio::test]
#[should_panic(expected = "in the queue in none of 0 rounds")]
async fn a_span_without_rounds_does_not_pass() {
    let (rig, missed) = rig_with_one_strike(0).await;
    assert_no_strike(reader(&rig), &id(2), missed + 2..).await;
}

#[tokio::test]
#[should_panic(expected = "round 4 is not settled yet")]
async fn a_span_that_has_not_ended_does_not_pass() {
    let (rig, _) = rig_with_one_strike(0).await;
    assert_no_strike(reader(&rig), &id(2), 1..=4).await;
}

#[tokio::test]
#[should_panic(expected = "round 1 is not stored")]
async fn deleted_rounds_do_not_pass() {
    let (rig, missed) = rig_with_one_strike(0).await;
    // History deletes its oldest rounds, so the first page then begins later.
    let pruned = async |path: &str| rig.read(&path.replace("after=0", &format!("after={missed}"))).await;
    assert_no_strike(pruned, &id(1), ..).await;
}
