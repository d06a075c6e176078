//! Who sees the readings of nodes, and where.

use api::payload::OwnerPayload;
use kernel::model::members::{ReadingColumns, Readings};
use kernel::model::policies::{Description, Slot};
use serde_json::{Value, json};
use supernode::group::Disks;

use super::key_tokens::token;
use super::rig::{Rig, RigOptions, TOKEN, column, description, id, key};

const OWNER: u8 = 50;

/// Followers 1 and 2 report `temp` up to round 12. It is the round's number and a half. The first has an owner.
async fn rig(public_inputs: bool) -> Rig {
    let options = RigOptions { public_inputs, ..RigOptions::default() };
    let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(2).await;
    rig.send::<OwnerPayload>(&[1, OWNER], json!({ "sequence": 1, "node": id(1), "owner": id(OWNER) })).await.ok();
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "readings.names": "temp,wind" }, "reason": "a test" }))
        .await
        .ok();

    let extra = vec!["reading.temp".into(), "reading.rain".into()];
    rig.install(Slot::Reward, "{}", Description { extra, ..description() }).await;

    for round in 2..=12 {
        rig.settle_with(&[], rig.group.now_ms(), |report, state| {
            report.data.fill(u64::MAX);
            report.readings = ReadingColumns::missing(state.reading_names(), state.members.queue.len());
            for (at, node) in state.members.queue.iter().enumerate() {
                let wind = if *node == key(1).id() { 1_000_000 } else { 2_000_000 };
                report
                    .readings
                    .set_member(at, &Readings::from_iter([("temp", round * 1_000_000 + 500_000), ("wind", wind)]));
            }
        })
        .await;
    }
    rig
}

/// The readings and the data of a follower in the list, in its details, in its last round and in its explanation.
async fn seen_by(rig: &Rig, token: Option<&str>, n: u8) -> Vec<Value> {
    let node = id(n);
    let mut seen = Vec::new();
    for (path, pointer) in [
        (format!("/v1/nodes?keys={node}"), "/nodes/0"),
        (format!("/v1/nodes/{node}"), ""),
        (format!("/v1/nodes/{node}/rounds?limit=1"), "/rounds/0"),
        (format!("/v1/nodes/{node}/explain"), "/reported"),
    ] {
        let answer = match token {
            Some(token) => rig.with_token(token, "GET", &path, &Value::Null).await.ok(),
            None => rig.read(&path).await,
        };
        let part = answer.pointer(pointer).unwrap();
        seen.push(json!([part["readings"], part["data"]]));
    }
    seen
}

#[tokio::test]
async fn readers_of_inputs_and_the_owner_see_readings() {
    let shown = |wind: u8| {
        let all = json!([{ "temp": 12.5, "wind": wind }, "18446744073709551615"]);
        vec![all.clone(), all.clone(), all, json!([{ "temp": 12.5, "rain": null }, "18446744073709551615"])]
    };
    let hidden = vec![json!([null, null]); 4];

    let private = rig(false).await;
    let [owner, second] = [OWNER, 2].map(|n| token(&private, n));
    assert_eq!(seen_by(&private, Some(TOKEN), 2).await, shown(2));
    assert_eq!(seen_by(&private, Some(&owner), 1).await, shown(1));
    assert_eq!(seen_by(&private, Some(&second), 2).await, shown(2));
    assert_eq!(seen_by(&private, Some(&owner), 2).await, hidden);
    assert_eq!(seen_by(&private, None, 1).await, hidden);
    assert!(!private.get(&format!("/v1/nodes/{}/explain", id(1))).await.text.contains("temp 12.5"));

    let public = rig(true).await;
    assert_eq!(seen_by(&public, None, 1).await, shown(1));
    let explanation = public.get(&format!("/v1/nodes/{}/explain", id(1))).await.text;
    assert!(explanation.contains("The policies read rain missing, temp 12.5."), "{explanation}");
}

#[tokio::test]
async fn a_step_samples_the_rounds_of_a_node_in_both_directions() {
    let rig = rig(true).await;
    let path = format!("/v1/nodes/{}/rounds", id(1));
    for (query, rounds, previous, next) in [
        ("step=5", json!([5, 10]), false, false),
        ("step=3&limit=2", json!([9, 12]), true, false),
        ("step=3&limit=2&before=9", json!([3, 6]), false, true),
        ("step=3&limit=2&after=4", json!([6, 9]), true, true),
        ("step=13", json!([]), false, false),
    ] {
        let page = rig.read(&format!("{path}?{query}")).await;
        assert_eq!(column(&page["rounds"], "round"), rounds, "{query}");
        assert_eq!([!page["previous"].is_null(), !page["next"].is_null()], [previous, next], "{query}");
    }

    assert_eq!(rig.read(&format!("{path}?step=5")).await["rounds"][0]["readings"]["temp"], 5.5);
    assert_eq!(rig.get(&format!("{path}?step=0")).await.code(), "bad_query");
}
