//! The input of a policy in a past round is rebuilt exactly, or not at all.

use api::policies::{InputsView, RowAnswer};
use axum::http::StatusCode;
use kernel::RoundId;
use serde_json::{Value, json};

use super::rig::{Rig, key};

async fn inputs(rig: &Rig, round: RoundId, more: &str) -> InputsView {
    let answer = rig.operate("GET", &format!("/v1/rounds/{round}/inputs?slot=ban{more}"), &json!({})).await;
    assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
    serde_json::from_str(&answer.text).unwrap()
}

fn recorded(round: &Value, slot: &str) -> Value {
    let slots = round["slots"].as_array().unwrap();
    slots.iter().find(|part| part["slot"] == slot).unwrap()["input"].clone()
}

#[tokio::test]
async fn inputs_and_answers_of_a_policy_are_rebuilt() {
    let mut rig = Rig::new().await.with_followers(3).await;
    let without_absence = rig.settle(&[]).await;
    let first = rig.settle(&[2]).await;
    let second = rig.settle(&[2]).await;
    // Commands in between only affect later rounds.
    let path = format!("/v1/nodes/{}/class", key(1).id());
    assert_eq!(rig.operate("PUT", &path, &json!({ "class": 9 })).await.status, StatusCode::OK);
    let third = rig.settle(&[]).await;
    for round in [without_absence, first, second, third] {
        let view = inputs(&rig, round, "").await;
        let round_view = rig.read(&format!("/v1/rounds/{round}")).await;
        assert_eq!(Value::from(view.input.as_str()), recorded(&round_view, "ban"));
        assert_eq!((view.round, view.population, view.engine.as_str()), (round.0, view.members.len(), "native"));
        assert!(view.fault.is_none() && view.config == json!({ "level": 3 }), "{view:?}");
        let answer = rig.operate("GET", &format!("/v1/rounds/{round}/inputs?slot=reward"), &json!({})).await;
        assert_eq!(answer.json()["input"].clone(), recorded(&round_view, "reward"));
    }
    let row = |view: &InputsView, n: u8| {
        let node = key(n).id().to_string();
        view.members.iter().find(|row| row.node.as_str() == node).cloned()
    };
    let view = inputs(&rig, second, "").await;
    let member = row(&view, 2).unwrap();
    assert_eq!((member.name.as_str(), member.presence, member.strikes, member.age), ("follower-2", 0, 1, 2));
    let Some(RowAnswer::Judged(judged)) = member.answer else { panic!("{member:?}") };
    assert_eq!((judged.standing, judged.strikes, judged.until, judged.reason), (3, 2, 5, 1));
    let view = inputs(&rig, third, "").await;
    assert_eq!((view.population, row(&view, 1).unwrap().class), (2, 9), "a banned member is not in the queue");
    assert_eq!(row(&inputs(&rig, second, "").await, 1).unwrap().class, 0);

    let filtered = inputs(&rig, second, &format!("&nodes={}", key(2).id())).await;
    assert_eq!((filtered.population, filtered.members.len(), filtered.members[0].node == member.node), (3, 1, true));
    let text = serde_json::to_string(&filtered).unwrap();
    assert!(!text.contains("127.0.0") && !text.contains("7102"), "no address: {text}");
}

#[tokio::test]
async fn inputs_that_cannot_be_rebuilt_give_a_reason() {
    let mut rig = Rig::new().await.with_followers(2).await;
    let round = rig.settle(&[]).await;
    let before = rig.fingerprint();
    let stranger = key(9).id();
    for (path, code, detail) in [
        (format!("/v1/rounds/{round}/inputs?slot=bann"), "unknown_slot", "reward"),
        (format!("/v1/rounds/{round}/inputs"), "bad_query", "slot"),
        ("/v1/rounds/99/inputs?slot=ban".into(), "unknown_round", "not settled yet"),
        (format!("/v1/rounds/{round}/inputs?slot=ban&nodes=abc"), "bad_query", "nodes"),
        (format!("/v1/rounds/{round}/inputs?slot=ban&nodes={stranger}"), "unknown_node", "was not in the queue"),
    ] {
        let answer = rig.operate("GET", &path, &json!({})).await;
        assert_eq!(answer.code(), code, "{path}");
        assert!(answer.text.contains(detail), "{path}: {}", answer.text);
    }
    let path = format!("/v1/rounds/{round}/inputs?slot=ban");
    assert_eq!(rig.get(&path).await.code(), "no_token", "the route needs an operator");
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn a_late_round_is_rebuilt_from_a_keyframe() {
    let mut rig = Rig::new().await.with_followers(2).await;
    let mut last = RoundId(0);
    for number in 0..store::KEYFRAME_ROUNDS + 40 {
        last = rig.settle(if number % 3 == 0 { &[1] } else { &[] }).await;
    }
    // Keyframes are written in the background.
    while rig.part.store.replay_starts().unwrap().len() < 2 {
        tokio::task::yield_now().await;
    }

    let view = rig.operate("GET", &format!("/v1/rounds/{last}/inputs?slot=ban"), &json!({})).await.json();
    assert_eq!(view["input"], recorded(&rig.read(&format!("/v1/rounds/{last}")).await, "ban"));
}
