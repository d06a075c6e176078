use kernel::model::rounds::{cause, fact};
use kernel::{Command, Leave, Operation, RoundId};
use serde_json::{Value, json};
use supernode::group::Disks;

use super::rig::{Rig, RigOptions, key};

pub fn path(follower: u8, query: &str) -> String {
    format!("/v1/nodes/{}/explain{query}", key(follower).id())
}

pub fn sentences(explanation: &Value) -> Vec<&str> {
    let all = explanation["text"].as_array().unwrap().iter().flat_map(|p| p["sentences"].as_array().unwrap());
    all.map(|sentence| sentence.as_str().unwrap()).collect()
}

pub fn assert_says(explanation: &Value, expected: &[&str]) {
    let all = sentences(explanation);
    for sentence in expected {
        assert!(all.iter().any(|text| text.contains(sentence)), "{sentence}: {all:#?}");
    }
}

pub fn causes(explanation: &Value) -> Vec<&str> {
    explanation["advice"].as_array().unwrap().iter().map(|advice| advice["cause"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn the_advice_follows_what_the_supers_saw_last() {
    for (facts, was_pinged, cause) in [
        (fact::ABSENT, false, "no_connection"),
        (fact::MISSED, true, "no_answer"),
        (fact::MISSED | fact::LATE, true, "late_answer"),
        (fact::MISSED | fact::FLOOD, true, "invalid_messages"),
    ] {
        let mut rig = Rig::new().await.with_followers(4).await;
        rig.settle(&[]).await;
        rig.settle_with(&[1], rig.group.now_ms(), |report, state| {
            let at = state.members.queue.binary_search(&key(1).id()).unwrap();
            (report.facts[at], report.pinged[at]) = (facts, u8::from(was_pinged));
        })
        .await;
        for query in ["", "?round=2"] {
            let warned = rig.read(&path(1, query)).await;
            assert_eq!((&warned["now"]["standing"], causes(&warned)[0]), (&json!("warned"), cause), "{query}");
            assert_eq!(warned["advice"][0]["command"], "pingward doctor --config node.toml");
        }
        assert!(causes(&rig.read(&path(2, "")).await).is_empty());
    }
}

#[tokio::test]
async fn the_first_line_says_what_happened_with_or_without_a_strike() {
    let mut rig = Rig::new().await.with_followers(8).await;
    rig.settle(&[]).await;
    rig.propose(Command::Leave(Leave { node: key(8).id(), now_ms: 0 })).await;
    let round = rig.settle(&[1, 2, 3, 4, 5, 6, 8]).await;
    rig.settle_with(&[1, 2, 3, 4, 5, 6], rig.group.now_ms(), |report, _| report.guard_result.causes = cause::MISSING)
        .await;
    for (follower, opening, condition) in [
        (1, "follower-1 was connected, but did not answer. It was last up at", "doubtful"),
        (7, &format!("follower-7 served in round {}.", round.next()), "up"),
        (8, "follower-8 was not connected. It was last up at", "out"),
    ] {
        let explanation = rig.read(&path(follower, "")).await;
        assert!(sentences(&explanation)[0].starts_with(opening), "{explanation:#}");
        assert_eq!(explanation["now"]["condition"], condition);
    }
    assert_says(&rig.read(&path(1, "")).await, &["is excused (suspect_round)", "ends with the next trusted round"]);
}

#[tokio::test]
async fn a_warning_stays_visible_after_the_recovery() {
    let mut rig = Rig::new().await.with_followers(4).await;
    let start_ms = rig.group.now_ms();
    for (down, after_ms) in [(&[][..], 0), (&[1], 10_000), (&[], 20_000), (&[], 30_000)] {
        rig.settle_at(down, start_ms + after_ms).await;
    }
    let recovered = rig.read(&path(1, "")).await;
    let moves = rig.read(&format!("/v1/nodes/{}/moves", key(1).id())).await;
    let time_of =
        |to: &str| &moves["moves"].as_array().unwrap().iter().find(|moved| moved["to"] == to).unwrap()["time_ms"];
    let expected = json!({
        "standing": "warned", "reason": "missed", "round": 3, "time_ms": time_of("warned"), "by_operator": false,
        "began_ms": time_of("warned"), "ended_ms": time_of("good"),
    });
    assert_eq!((&recovered["round"], &recovered["last_incident"]), (&json!(5), &expected));
    assert_eq!((causes(&recovered), &recovered["advice"][0]["round"]), (vec!["incident"], &json!(3)));
    assert_says(&recovered, &["It had 1 outage in the last 7 days", " for 10 s, it ", "Its state is up, since"]);
    let section = &recovered["sections"][1];
    assert_eq!((&section["kind"], &section["sentences"][1][1]["time_ms"]), (&json!("outages"), &json!(start_ms)));
    assert_eq!(rig.read(&path(2, "")).await["last_incident"], Value::Null);
}

#[tokio::test]
async fn a_ban_is_explained_after_history_has_deleted_its_round() {
    let options = RigOptions { history_bytes: 9_000, ..RigOptions::default() };
    let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(6).await;
    for down in [&[][..], &[1], &[1, 2], &[]] {
        rig.settle(down).await;
    }
    let fresh = rig.read(&path(1, "")).await;
    assert_eq!((&fresh["round"], &fresh["recent"]), (&json!(4), &json!(["unknown", "up", "down", "down"])));
    assert_eq!(fresh["verdict"], json!({ "standing": "banned", "strikes": 2, "rounds": 5 }));
    let day = &fresh["reliability"]["uptime"][1];
    assert_eq!(json!([day["rounds_up"], day["rounds_down"], day["median_percent"]]), json!([1, 2, 100.0]));
    assert_says(&fresh, &["Its uptime is 25 % (up in 1 of 4 rounds on "]);
    let days = rig.read(&format!("/v1/nodes/{}/days", key(1).id())).await;
    assert_eq!(fresh["reliability"]["with_bans"], days["total"]);
    let lasting = [
        "follower-1 was connected, but did not answer.",
        " banned: \"missed\".",
        "super-1 sent a ping and got no answer in time.",
        "Its last answer was in round 2, 2 rounds earlier.",
        "with the config {\"level\":3}.",
        "The standing changed automatically from warned to banned through round 9.",
    ];
    assert_says(&fresh, &lasting);
    assert_says(
        &fresh,
        &["follower-1 is banned", "1 warned (follower-2).", "The ban ends after round 9", "pingward object"],
    );

    for _ in 0..20 {
        rig.settle(&[3]).await;
        rig.settle(&[]).await;
    }
    assert_eq!(rig.read(&format!("/v1/nodes/{}/moves", key(1).id())).await["moves"], json!([]));
    assert_eq!(rig.get(&path(1, "?round=3")).await.code(), "unknown_round");
    let old = rig.read(&path(1, "")).await;
    assert_eq!(old["summary"], Value::Null);
    for field in ["round", "seen", "verdict", "ban_policy", "moves", "ban_rounds"] {
        assert_eq!(old[field], fresh[field], "{field}");
    }
    assert_says(&old, &lasting);
    assert_eq!((&old["last_incident"]["round"], causes(&old)), (&json!(4), vec!["no_answer", "banned", "left"]));
    assert_says(&old, &["Other nodes in this round: 1 warned.", "follower-1 was banned", "The ban is over."]);
}

#[tokio::test]
async fn each_member_gets_its_own_part_of_a_round_even_if_others_were_removed() {
    let mut rig = Rig::new().await.with_followers(8).await;
    let mut by_key: Vec<u8> = (1..=8).collect();
    by_key.sort_by_key(|n| key(*n).id());
    let (removed, down) = (by_key[0], [by_key[0], by_key[2], by_key[5]]);
    rig.propose(Command::Leave(Leave { node: key(removed).id(), now_ms: 0 })).await;
    assert_eq!(rig.settle(&down).await, RoundId(2));
    for _ in 0..=kernel::base::limits::STORED_QUEUES {
        rig.settle(&[]).await;
    }
    rig.decide(Operation::RemoveMember(key(removed).id())).await;
    assert_eq!(rig.get(&path(removed, "")).await.code(), "unknown_node");
    for follower in &by_key[1..] {
        let got = rig.read(&path(*follower, "?round=2")).await;
        let expected = if down.contains(follower) {
            json!(["missed", "warned", 0, 1])
        } else {
            json!(["answered", "good", 10, 2])
        };
        let parts = json!([
            got["seen"]["supers"][0]["result"],
            got["verdict"]["standing"],
            got["points"],
            got["others"]["warned"]
        ]);
        assert_eq!(parts, expected);
    }
    let rig = rig.with_followers(8).await;
    let returned = rig.read(&path(removed, "?round=2")).await;
    assert_eq!(returned["seen"]["supers"][0]["result"], "missed", "the key had another number in that round");
}

#[tokio::test]
async fn a_ban_by_an_operator_is_not_blamed_on_the_policy() {
    let mut rig = Rig::new().await.with_followers(1).await;
    rig.settle(&[]).await;
    rig.decide(Operation::Ban { node: key(1).id(), rounds: 3 }).await;
    rig.settle(&[]).await;
    let banned =
        ["Its verdict was good", "an operator changed the standing from good to banned through round 5: \"test\"."];
    let explanation = rig.read(&path(1, "")).await;
    assert_says(&explanation, &banned);
    assert_eq!(causes(&explanation), ["operator", "banned", "object"]);
    assert_says(
        &rig.read(&path(1, "?round=1")).await,
        &["was absent or had not joined yet", "The node was banned in round 2."],
    );
    assert_eq!(rig.get(&path(1, "?round=18446744073709551615")).await.code(), "unknown_round");
}

#[tokio::test]
async fn the_inputs_of_policies_are_public_only_if_the_config_says_so() {
    for public_inputs in [false, true] {
        let options = RigOptions { public_inputs, ..RigOptions::default() };
        let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(3).await;
        rig.settle(&[]).await;
        let inputs = rig.get("/v1/rounds/2/inputs?slot=ban&skip=1").await;
        let component = rig.get("/v1/rounds/2/component?slot=ban").await;
        if public_inputs {
            assert_eq!((inputs.json()["members"].as_array().unwrap().len(), component.text.as_str()), (2, "ban"));
        } else {
            assert_eq!([inputs.code(), component.code()], ["no_token", "no_token"]);
        }
    }
}

#[tokio::test]
async fn an_absent_node_names_the_one_with_its_name_that_is_up_at_its_address() {
    let mut rig = Rig::new().await.with_followers(4).await;
    let old = rig.join_of(1);
    rig.propose(Command::Join(kernel::Join { name: "follower-2".into(), ..rig.join_of(8) })).await;
    rig.propose(Command::Join(kernel::Join { name: old.name, ip: old.ip, ..rig.join_of(9) })).await;
    rig.settle(&[]).await;

    let is_named = async |rig: &Rig, node: u8, other: u8| {
        rig.read(&path(node, "")).await["text"].to_string().contains(&key(other).id().to_string())
    };
    let settle_absent = async |rig: &mut Rig, node: u8| {
        rig.settle_with(&[node], rig.group.now_ms(), |report, state| {
            let at = state.members.queue.binary_search(&key(node).id()).unwrap();
            (report.facts[at], report.pinged[at]) = (fact::ABSENT, 0);
        })
        .await;
    };

    rig.settle(&[1]).await;
    assert!(!is_named(&rig, 1, 9).await, "a node that is connected has its key");
    rig.settle(&[]).await;

    // The advice is the same for a miss and for the ban that follows.
    for _ in 0..2 {
        settle_absent(&mut rig, 1).await;
        assert!(is_named(&rig, 1, 9).await);
        assert!(!rig.read(&path(1, "")).await["text"].to_string().contains("Start the node"));
    }

    settle_absent(&mut rig, 2).await;
    assert!(!is_named(&rig, 2, 8).await, "it has another address");
}
