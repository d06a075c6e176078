//! The health of the network, presence by day, and badges.

use api::payload::{KeyReplacementPayload, MaintenancePayload, OwnerPayload, RetirementPayload};
use axum::body::Body;
use axum::http::{Request, StatusCode};
use kernel::model::settings::page::PageChange;
use kernel::observe::rounds::guard;
use kernel::{Command, Leave, Operation};
use serde_json::{Value, json};
use supernode::group::Disks;

use super::rig::{Rig, RigOptions, column, id, key};

const DAY_MS: u64 = 86_400_000;

/// The rounds up, down, out and unknown of a day, counted back from today.
fn sums(answer: &Value, days_ago: usize) -> Value {
    let day = &answer["days"][89 - days_ago];
    json!([day["up"], day["down"], day["out"], day["unknown"]])
}

#[tokio::test]
async fn days_count_bans_and_goodbyes_and_outlast_their_rounds() {
    let options = RigOptions { history_bytes: 4_000, ..RigOptions::default() };
    let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(5).await;
    let tomorrow = rig.group.now_ms().next_multiple_of(DAY_MS);
    rig.decide(Operation::Ban { node: key(2).id(), rounds: 100 }).await;
    rig.propose(Command::Leave(Leave { node: key(3).id(), now_ms: rig.group.now_ms() })).await;
    rig.send::<RetirementPayload>(&[4], json!({ "sequence": 1 })).await.ok();
    rig.settle(&[]).await;
    for down in [&[][..], &[], &[1], &[]] {
        rig.settle_at(down, tomorrow).await;
    }
    rig.join(6, None).await.unwrap();
    for _ in 0..10 {
        rig.settle_at(&[], tomorrow + 2 * DAY_MS).await;
    }
    assert!(rig.read("/v1/rounds").await["since"]["round"].as_u64() > Some(6), "the rounds of tomorrow are deleted");

    let network = rig.read("/v1/days").await;
    // The banned node and the one that left count for the network until a day after they last served.
    assert_eq!(json!([sums(&network, 2), sums(&network, 0)]), json!([[7, 1, 8, 0], [29, 0, 0, 0]]));
    assert_eq!(json!([network["days"][87]["up_percent"], network["days"][88]["up_percent"]]), json!([43.75, null]));
    let pause_ms = network["days"][87]["longest_pause_ms"].as_u64().unwrap();
    assert!(pause_ms > DAY_MS - 60_000, "the supers missed almost the whole day");
    for (node, first, last) in [
        (1, [3, 1, 0, 0], [10, 0, 0, 0]),
        (2, [0, 0, 4, 0], [0, 0, 10, 0]),
        (3, [0, 0, 4, 0], [0, 0, 10, 0]),
        (4, [0; 4], [0; 4]),
        (6, [0; 4], [9, 0, 0, 0]),
    ] {
        let days = rig.read(&format!("/v1/nodes/follower-{node}/days")).await;
        assert_eq!(json!([sums(&days, 2), sums(&days, 0)]), json!([first, last]), "follower-{node}");
    }
    let bucket = rig.read("/v1/rounds/series?limit=1").await["buckets"][0].take();
    assert_eq!(json!([bucket["up"], bucket["banned"], bucket["left"]]), json!([3, 1, 1]));
    let health = rig.read("/v1/followers/summary").await["health"].take();
    let text = "The network is healthy: 3 of 3 nodes are up, and 2 others have not served in the last 24 hours.";
    assert_eq!(health["text"], text);
    assert_eq!(json!([health["nodes"], health["inactive"]]), json!([5, 2]));
}

#[tokio::test]
async fn every_uptime_weighs_a_round_by_its_length() {
    let mut rig = Rig::new().await.with_followers(5).await;
    let start_ms = rig.group.now_ms().next_multiple_of(DAY_MS);
    let set_interval = |ms: u64| json!({ "settings": { "round.interval_ms": ms }, "reason": "test" });

    // A minute up in six rounds. A new length applies from the round after the next.
    for round in 1..=5 {
        rig.settle_at(&[], start_ms + round * 10_000).await;
    }
    assert_eq!(rig.operate("PUT", "/v1/settings", &set_interval(120_000)).await.status, StatusCode::ACCEPTED);
    rig.settle_at(&[], start_ms + 60_000).await;

    // Three minutes down in two rounds, because shorter rounds end the second one early.
    rig.settle_at(&[1], start_ms + 180_000).await;
    assert_eq!(rig.operate("PUT", "/v1/settings", &set_interval(10_000)).await.status, StatusCode::ACCEPTED);
    rig.settle_at(&[1], start_ms + 240_000).await;

    let days = rig.read("/v1/nodes/follower-1/days").await;
    let today = &days["days"][89];
    assert_eq!(sums(&days, 0), json!([6, 2, 0, 0]));
    assert_eq!(json!([today["weights"]["up"], today["weights"]["down"]]), json!([60_000, 180_000]));

    let node = rig.read("/v1/nodes/follower-1").await;
    let listed = &rig.read("/v1/page/uptimes").await["uptimes"][id(1)];
    let figures = [&today["up_percent"], &days["total"]["percent"], listed, &node["uptime_day_percent"]];
    assert_eq!(figures, [25.0; 4]);
    assert!(rig.get("/v1/nodes/follower-1/badge.svg").await.text.contains("uptime 25 %, 1 day<"));
    let explanation = rig.read("/v1/nodes/follower-1/explain").await.to_string();
    assert!(explanation.contains("25 % (up in 6 of 8 rounds of different lengths on 1 day)"), "{explanation}");

    let network = rig.read("/v1/days").await["days"][89].take();
    let bucket = rig.read("/v1/rounds/series?step=100&limit=1").await["buckets"][0].take();
    assert_eq!(network["up_percent"], 85.0);
    assert_eq!(bucket["weights"]["down"], network["weights"]["down"]);
}

#[tokio::test]
async fn filters_and_groups_treat_labels_that_look_equal_as_equal() {
    let mut rig = Rig::new().await.with_followers(4).await;
    rig.settle(&[]).await;
    for (node, city, tier) in
        [(1, "São Paulo", "1"), (2, "Sa\u{303}o Paulo", "1.0"), (3, "São\u{a0}Paulo", "1.1"), (4, "Sao Paulo", "1.10")]
    {
        let labels = json!({ "city": city, "tier": tier });
        rig.operate("PUT", &format!("/v1/nodes/{}/labels", id(node)), &json!({ "labels": labels })).await.ok();
        assert_eq!(rig.read(&format!("/v1/nodes/{}", id(node))).await["labels"], labels, "stored as written");
    }

    for (filter, count) in [("city=S%C3%A3o%20Paulo", 3), ("tier=1", 2), ("tier=1.0", 2), ("tier=1.1", 1)] {
        let found = rig.read(&format!("/v1/nodes?label={filter}")).await;
        assert_eq!(found["nodes"].as_array().unwrap().len(), count, "{filter}");
    }

    let page = PageChange { group_by: Some("city".into()), ..PageChange::default() };
    rig.decide(Operation::SetPage(Box::new(page))).await;
    assert_eq!(rig.read("/v1/page/nodes").await["groups"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn the_page_names_the_latest_failures_and_counts_all_nodes_by_a_label() {
    let mut rig = Rig::new().await.with_followers(25).await;
    rig.settle(&[]).await;
    assert_eq!(rig.read("/v1/page/nodes").await["groups"], json!([]));
    for (node, country) in [(1, "DE"), (2, "CH, de, De"), (24, "AT"), (25, "AT")] {
        rig.decide(Operation::SetLabels { node: key(node).id(), labels: vec![("country".into(), country.into())] })
            .await;
    }
    rig.decide(Operation::SetPage(Box::new(PageChange { group_by: Some("country".into()), ..PageChange::default() })))
        .await;
    rig.send::<RetirementPayload>(&[25], json!({ "sequence": 1 })).await.ok();
    let (down, now_ms): (Vec<u8>, _) = ((2..=23).collect(), rig.group.now_ms());
    rig.settle_at(&down[1..], now_ms + 1_000).await;
    rig.settle_at(&down, now_ms + 2_000).await;

    let page = rig.read("/v1/page/nodes").await;
    assert_eq!(json!([page["not_up"].as_array().unwrap().len(), page["not_up_total"]]), json!([20, 22]));
    let first = &page["not_up"][0];
    assert_eq!(json!([first["name"], first["group"], first["banned"]]), json!(["follower-2", "CH, de, De", false]));
    assert!(first["cause"].is_string() && first["last_served_ms"].is_u64(), "{first}");
    let counts = |group: &Value| {
        let all: u64 = group["conditions"].as_object().unwrap().values().filter_map(Value::as_u64).sum();
        json!([group["value"].as_str().map(str::to_uppercase), group["conditions"]["up"], all])
    };
    let groups: Vec<_> = page["groups"].as_array().unwrap().iter().map(counts).collect();
    assert_eq!(json!(groups), json!([["AT", 1, 1], ["CH", 0, 1], ["DE", 1, 2], [null, 0, 21]]));
    assert_eq!(column(&page["groups"], "health"), json!(["healthy", "down", "degraded", "down"]));
    assert_eq!(page["troubled_groups"], json!([]), "one failing node makes no troubled group");

    for (node, country) in [(3, "FR"), (4, "FR"), (5, "IT"), (6, "IT"), (7, "IT")] {
        rig.decide(Operation::SetLabels { node: key(node).id(), labels: vec![("country".into(), country.into())] })
            .await;
    }
    let page = rig.read("/v1/page/nodes").await;
    assert_eq!(column(&page["troubled_groups"], "value"), json!(["IT", "FR"]));
    assert!(page["troubled_groups"][0]["since_ms"].is_u64(), "{page}");
}

#[tokio::test]
async fn a_small_network_has_a_strip_for_each_node() {
    let mut rig = Rig::new().await.with_followers(3).await;
    rig.decide(Operation::Ban { node: key(2).id(), rounds: 100 }).await;
    for _ in 0..52 {
        rig.settle(&[]).await;
    }
    rig.join(4, None).await.unwrap();
    rig.settle(&[1]).await;
    rig.settle(&[]).await;

    let nodes = rig.read("/v1/page/nodes").await;
    assert_eq!(column(&nodes["others"], "name"), json!(["follower-1", "follower-3", "follower-4"]));

    let page = rig.read("/v1/page/rounds").await;
    let strip = |node: u8| page["nodes"][id(node)].clone();
    assert_eq!(page["rounds"].as_array().unwrap().len(), 50);
    assert_eq!(json!(strip(1)["conditions"].as_array().unwrap()[47..]), json!(["up", "down", "up"]));
    assert_eq!(strip(2)["conditions"], json!(vec!["out"; 50]));
    assert_eq!(column(&strip(2)["moves"], "to"), json!(["banned"]), "the ban began before the first round");
    assert_eq!(strip(4)["conditions"], json!(["unobserved", "up"]));
}

#[tokio::test]
async fn a_large_network_has_strips_only_for_troubled_nodes() {
    let mut rig = Rig::new().await.with_followers(21).await;
    rig.settle(&[]).await;
    assert_eq!(rig.read("/v1/page/nodes").await["others"], Value::Null);
    assert_eq!(rig.read("/v1/page/rounds").await, json!({ "rounds": [], "nodes": {} }));

    rig.settle(&[7]).await;
    let page = rig.read("/v1/page/rounds").await;
    let nodes: Vec<_> = page["nodes"].as_object().unwrap().keys().collect();
    assert_eq!(json!(nodes), json!([id(7)]));
}

#[tokio::test]
async fn a_suspect_round_is_doubtful_for_the_network_the_node_and_its_badge() {
    let mut rig = Rig::new().await.with_followers(12).await;
    rig.settle(&[]).await;
    let (down, now_ms) = ([1, 2, 3, 4, 5, 6, 7, 8, 9], rig.group.now_ms());
    rig.settle_with(&down, now_ms, |report, state| report.guard_result = guard::evaluate(report, state)).await;
    let health = rig.read("/v1/followers/summary").await["health"].take();
    assert_eq!(health["text"], "The network seems to be mostly down: 3 of 12 nodes are up, and 9 are doubtful.");
    for (path, percent, doubtful) in [("", 62.5, 9), ("/nodes/follower-1", 50.0, 1), ("/nodes/follower-12", 100.0, 0)] {
        let days = rig.read(&format!("/v1{path}/days")).await;
        let found = json!([days["total"]["percent"], days["total"]["suspect"], days["days"][89]["down"]]);
        assert_eq!(found, json!([percent, doubtful, 0]), "{path}");
    }
    let node = rig.read("/v1/nodes/follower-1").await;
    assert_eq!(json!([node["condition"], node["excuse"]["kind"]]), json!(["doubtful", "suspect_round"]));
    assert!(node["last_served_ms"].is_u64(), "{node}");
    assert_eq!(rig.read("/v1/nodes/follower-1/rounds?limit=1").await["rounds"][0]["condition"], "doubtful");
    assert_eq!(rig.read("/v1/rounds/series?limit=1").await["buckets"][0]["conditions"]["doubtful"], 9);
    let badge = rig.get("/v1/nodes/follower-1/badge.svg").await.text;
    assert!(badge.contains("; doubtful; uptime 50 %, 1 day, 1 round doubtful<"), "{badge}");
}

#[tokio::test]
async fn maintenance_is_named_and_lowers_neither_health_nor_uptime() {
    let mut rig = Rig::new().await.with_followers(4).await;
    rig.settle(&[]).await;
    let start_ms = rig.group.now_ms() + 60_000;
    let window = json!({ "sequence": 1, "start_ms": start_ms, "duration_ms": 600_000 });
    rig.send::<MaintenancePayload>(&[1], window).await.ok();
    rig.settle_at(&[1], start_ms + 30_000).await;
    // The node stays in maintenance after its goodbye.
    rig.propose(Command::Leave(Leave { node: key(1).id(), now_ms: start_ms + 31_000 })).await;
    for after_ms in [40_000, 50_000] {
        rig.settle_at(&[1], start_ms + after_ms).await;
    }
    let health = rig.read("/v1/followers/summary").await["health"].take();
    assert_eq!(health["text"], "The network is healthy: 3 of 3 nodes are up, and 1 other is in maintenance.");
    for path in ["/v1/days", "/v1/nodes/follower-1/days"] {
        let total = rig.read(path).await["total"].take();
        assert_eq!(json!([total["percent"], total["maintenance"]]), json!([100.0, 3]), "{path}");
    }
    let badge = rig.get("/v1/nodes/follower-1/badge.svg").await.text;
    assert!(badge.contains("; maintenance; uptime 100 %") && badge.contains("3 rounds in maintenance"), "{badge}");
}

#[tokio::test]
async fn a_node_that_stays_away_after_its_ban_is_absent_everywhere() {
    let mut rig = Rig::new().await.with_followers(3).await;
    rig.settle(&[]).await;
    rig.decide(Operation::Ban { node: key(1).id(), rounds: 2 }).await;
    assert_eq!(rig.read("/v1/nodes/follower-1").await["ban_ended"], false);
    for _ in 0..4 {
        rig.settle(&[]).await;
    }
    let node = rig.read("/v1/nodes/follower-1").await;
    assert_eq!(json!([node["standing"], node["ban_ended"], node["condition"]]), json!(["banned", true, "out"]));
    let badge = rig.get("/v1/nodes/follower-1/badge.svg").await.text;
    assert!(badge.contains("follower-1; absent; "), "{badge}");
}

#[tokio::test]
async fn a_badge_follows_its_node_and_can_be_cached() {
    let mut rig = Rig::new().await.with_followers(3).await;
    let path = format!("/v1/nodes/{}/badge.svg", id(1));
    rig.settle(&[]).await;
    let first = rig.get(&path).await;
    assert!(first.text.contains("<title>follower-1; up; uptime 100 %, 1 day</title>"), "{}", first.text);
    assert_eq!([&first.headers["content-type"], &first.headers["cache-control"]], ["image/svg+xml", "max-age=60"]);
    let again = Request::get(&path).header("if-none-match", &first.headers["etag"]).body(Body::empty()).unwrap();
    assert_eq!(rig.ask(again).await.status, StatusCode::NOT_MODIFIED);

    rig.send::<OwnerPayload>(&[1, 50], json!({ "sequence": 1, "node": id(1), "owner": id(50) })).await.ok();
    rig.send::<KeyReplacementPayload>(&[50, 9], json!({ "sequence": 2, "node": id(1), "new_key": id(9) })).await.ok();
    rig.settle(&[]).await;
    rig.decide(Operation::Ban { node: key(9).id(), rounds: 100 }).await;
    for _ in 0..3 {
        rig.settle(&[]).await;
    }
    let banned = rig.get(&path).await.text;
    assert!(banned.contains("follower-1; banned; uptime ") && !banned.contains("100 %"), "{banned}");
    assert_eq!(rig.get("/v1/nodes/%3Cscript%3E/badge.svg").await.code(), "bad_path");
}
