//! The console's files, and the routes that summarise data for it.

use std::path::Path;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use follower::role::FollowerView;
use serde_json::json;

use super::rig::{Rig, ask, column, follower, key};

#[tokio::test]
async fn every_file_of_the_console_is_served_with_a_tag_and_a_strict_policy() {
    let router = follower(FollowerView::default());
    let get = |path: &str, tag: &str| {
        ask(&router, Request::get(path).header("if-none-match", tag).body(Body::empty()).unwrap())
    };
    let assets = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../host/runtime/rest/assets");
    let files = [".js", ".css", ".svg"].map(|suffix| test_support::files(&assets.join("console"), suffix)).concat();
    let mut routes = vec!["/".to_owned()];
    routes.extend(files.iter().map(|file| format!("/{}", file.strip_prefix(&assets).unwrap().display())));
    assert!(routes.contains(&"/console/lib/api.js".to_owned()));
    for route in routes {
        let answer = get(&route, "\"old\"").await;
        assert_eq!(answer.status, StatusCode::OK, "add {route} to FILES in runtime/rest/src/console.rs");
        let policy = answer.headers["content-security-policy"].to_str().unwrap();
        assert!(policy.contains("frame-ancestors 'none'") && !policy.contains("unsafe"), "{policy}");
        let again = get(&route, answer.headers["etag"].to_str().unwrap()).await;
        assert_eq!((again.status, again.text.as_str()), (StatusCode::NOT_MODIFIED, ""), "{route}");
    }
    assert_eq!(get("/console/../openapi.json", "*").await.code(), "unknown_route");
    assert_eq!(get("/v1/validators/keys", "*").await.code(), "no_super");
}

#[tokio::test]
async fn series_sum_rounds_and_follow_one_member() {
    let mut rig = Rig::new().await.with_followers(4).await;
    while rig.settle(&[]).await.0 % 3 != 0 {}
    for down in [&[][..], &[2], &[2], &[]] {
        rig.settle(down).await;
    }
    let buckets = &rig.read("/v1/rounds/series?step=3&limit=2").await["buckets"];
    for (field, sums) in [("rounds", [3, 1]), ("up", [10, 3]), ("down", [2, 0]), ("issued", [100, 30])] {
        assert_eq!(column(buckets, field), json!(sums), "{field}");
    }
    for query in ["step=0", "step=101", "limit=0"] {
        assert_eq!(rig.get(&format!("/v1/rounds/series?{query}")).await.code(), "bad_query", "{query}");
    }

    let route = format!("/v1/nodes/{}/rounds", key(2).id());
    let rounds = &rig.read(&format!("{route}?limit=4")).await["rounds"];
    assert_eq!(column(rounds, "presence"), json!(["up", "down", "down", null]));
    assert_eq!(column(rounds, "points"), json!([10, 0, 0, null]));
    let newer = rig.read(&format!("{route}?after={}", rounds[1]["round"])).await;
    assert_eq!(column(&newer["rounds"], "queued"), json!([true, false]));
    assert_eq!(rig.get(&format!("/v1/nodes/{}/rounds", key(99).id())).await.code(), "unknown_node");
}

#[tokio::test]
async fn the_latest_decisions_count_the_members_that_moved_together() {
    let mut rig = Rig::new().await.with_followers(40).await;
    for down in [&[][..], &[], &[2], &[2], &[3, 4], &[3, 4]] {
        rig.settle(down).await;
    }

    let page = rig.read("/v1/page/decisions").await;
    let ban = page["policies"].as_array().unwrap().iter().find(|policy| policy["slot"] == "ban").unwrap();
    assert_eq!(ban["move_counts"]["banned"], 2, "{ban}");
}

#[tokio::test]
async fn the_summary_names_the_members_that_an_acceptance_bans() {
    let mut rig = Rig::new().await.with_followers(5).await;
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "guardrails.moves_min": 1 } })).await;
    for down in [&[][..], &[], &[1], &[1], &[2], &[2]] {
        rig.settle(down).await;
    }
    let summary = rig.read("/v1/followers/summary").await;
    assert_eq!(summary["standings"], json!({ "good": 3, "probation": 0, "warned": 1, "suspended": 0, "banned": 1 }));
    assert_eq!(column(&summary["held"], "name"), json!(["follower-2"]));
    rig.operate("POST", "/v1/policies/ban/accept", &json!({})).await;
    rig.settle(&[2]).await;
    let summary = rig.read("/v1/followers/summary").await;
    assert_eq!((&summary["standings"]["banned"], &summary["held"]), (&json!(2), &json!([])));
}

#[tokio::test]
async fn nodes_are_selected_by_their_keys() {
    let rig = Rig::new().await.with_followers(3).await;
    let keys = [1, 3, 99].map(|number| key(number).id().to_string()).join(",");
    let found = rig.read(&format!("/v1/nodes?sort=name&keys={keys}")).await;
    assert_eq!(column(&found["nodes"], "name"), json!(["follower-1", "follower-3"]));
    for keys in ["no_key".to_owned(), [keys.as_str(); 34].join(",")] {
        assert_eq!(rig.get(&format!("/v1/nodes?keys={keys}")).await.code(), "bad_query");
    }
}

#[tokio::test]
async fn a_new_cluster_describes_its_settings_keys_and_records() {
    let rig = Rig::new().await;
    let first = &rig.read("/v1/settings/keys").await["settings"][0];
    assert_eq!((&first["name"], &first["default"]), (&json!("round.interval_ms"), &json!(10_000)));
    assert_eq!(rig.read("/v1/validators/keys").await["cluster"], rig.read("/v1/status").await["cluster"]);
    let empty = json!({ "waiting": 0, "sealed_per_second": 0.0, "examined": 0, "refusals": [] });
    assert_eq!(rig.read("/v1/records/summary").await, empty);
}

#[tokio::test]
async fn the_console_has_a_tone_for_each_state_in_the_order_of_the_api() {
    let rig = Rig::new().await;
    let source = rig.get("/console/lib/states.js").await.text;
    let table = source.lines().skip_while(|line| !line.contains("STATE_TONES = {")).skip(1);
    let states: Vec<_> = table.map_while(|line| Some(line.trim().split_once(':')?.0)).collect();
    assert_eq!(json!(states), rig.get("/openapi.json").await.json()["components"]["schemas"]["NodeState"]["enum"]);
}

#[tokio::test]
async fn the_table_has_the_uptimes_of_the_daily_bars_also_after_an_excused_outage() {
    let mut rig = Rig::new().await.with_followers(5).await;
    for down in [&[][..], &[1], &[], &[1, 2, 3, 4], &[]] {
        rig.settle(down).await;
    }
    let uptimes = rig.read("/v1/page/uptimes").await["uptimes"].take();
    for number in 1..=5 {
        let node = key(number).id().to_string();
        assert_eq!(uptimes[&node], rig.read(&format!("/v1/nodes/{node}/days")).await["total"]["percent"]);
        assert_eq!(uptimes[&node].as_f64().unwrap() < 100.0, number < 5, "follower-{number}");
    }

    let [second, fifth, stranger] = [2, 5, 50].map(|number| key(number).id().to_string());
    let named = rig.read(&format!("/v1/page/uptimes?keys={second},{fifth},{stranger}")).await["uptimes"].take();
    assert_eq!(named.as_object().unwrap().len(), 2);
    assert_eq!([&named[&second], &named[&fifth]], [&uptimes[&second], &uptimes[&fifth]]);
}
