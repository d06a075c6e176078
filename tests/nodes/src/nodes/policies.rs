//! Tests how a follower learns of active, scheduled and cancelled policies.

use follower::FollowerPart;
use rest::bus::Subscription;
use serde_json::Value;

use super::*;

/// Stages the reward policy with another config. It is ready, but not active.
async fn stage(node: &Node) -> Digest {
    let upload = group(node).read(|state| {
        let (_, row) = state.active(Slot::Reward).unwrap();
        PolicyUpload::new(Slot::Reward, &state.policies.components[&row.component], row.description.clone())
    });
    let upload = PolicyUpload { config: r#"{"points_per_round":25}"#.into(), ..upload };
    propose(&group(node), upload.stage(group(node).now_ms())).await.unwrap();

    let policy = upload.digest();
    until(node, "ready", |state| (!state.policies.get(&policy)?.ready_seats.is_empty()).then_some(())).await;
    policy
}

async fn activate(node: &Node, policy: Digest, in_rounds: u64) -> u64 {
    let round = group(node).read(|state| state.rounds.settled.plus(in_rounds));
    operate(node, Operation::Activate { slot: Slot::Reward, policy, round: Some(round) }).await;
    round.0
}

/// The next event about a policy.
async fn next(events: &mut Subscription) -> Value {
    let update = timeout(HANG, events.next()).await.unwrap();
    let Some(Update::Event(event)) = update else { panic!("no event: {update:?}") };
    serde_json::from_str(event.data()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_learns_of_a_scheduled_a_cancelled_and_an_active_policy() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let follower = lab.follower(0, &super_1).await;
    let context = follower.context();
    let mut view = context.part::<FollowerPart>().unwrap().view.clone();
    timeout(HANG, view.wait_for(|view| view.policies.is_some() && view.status.is_some())).await.unwrap().unwrap();

    let mut events = context.events.subscribe(Start::Now, &[EventKind::Policy], Audience::Operators).unwrap();
    let reward = async || http::get(&follower, "/v1/status").await["rules"]["reward"].clone();
    let before = group(&super_1).read(|state| state.active(Slot::Reward).unwrap().0.to_string());

    let policy = stage(&super_1).await;
    let digest = policy.to_string();
    let rules = reward().await;
    assert_eq!((&rules["active"]["digest"], &rules["scheduled"]), (&before.clone().into(), &Value::Null));

    // The round is so far in the future that it never begins during the test.
    let round = activate(&super_1, policy, 1_000).await;
    let event = next(&mut events).await;
    assert_eq!(
        (&event["slot"], &event["what"], &event["policy"]),
        (&"reward".into(), &"scheduled".into(), &digest.clone().into())
    );
    assert_eq!((&event["round"], &event["name"]), (&round.into(), &"reward-flat".into()));
    let notice = event["notice_rounds"].as_u64().unwrap();
    assert!((1..=1_000).contains(&notice) && event["notice_ms"] == notice * lab.settings.interval_ms, "{event}");

    let rules = reward().await;
    assert_eq!(rules["active"]["digest"], before.clone(), "the new policy is not active yet");
    let scheduled = &rules["scheduled"];
    assert_eq!((&scheduled["digest"], &scheduled["round"]), (&digest.clone().into(), &round.into()));
    assert_eq!((&scheduled["notice_rounds"], &scheduled["kind"]), (&notice.into(), &"scheduled".into()));

    operate(&super_1, Operation::Rollback(Slot::Reward)).await;
    let event = next(&mut events).await;
    assert_eq!(
        (&event["what"], &event["policy"], &event["round"]),
        (&"cancelled".into(), &digest.clone().into(), &round.into())
    );
    assert_eq!(reward().await["scheduled"], Value::Null);

    let round = activate(&super_1, policy, 6).await;
    let mut event = next(&mut events).await;
    // A follower that reconnects during this short notice learns only of the activation.
    if event["what"] == "scheduled" {
        assert_eq!(event["round"], round);
        event = next(&mut events).await;
    }
    assert_eq!(
        (&event["what"], &event["policy"], &event["round"]),
        (&"active".into(), &digest.clone().into(), &round.into())
    );
    let rules = reward().await;
    assert_eq!((&rules["active"]["digest"], &rules["scheduled"]), (&digest.into(), &Value::Null));
    end(vec![follower]).await;
    super_1.stop().await.unwrap();
}
