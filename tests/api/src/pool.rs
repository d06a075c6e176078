//! The route of the pool: its formats, filters and tags.

use api::payload::RetirementPayload;
use axum::http::StatusCode;
use kernel::model::checks::Service;
use kernel::rules::members::list::key_of;
use kernel::{Command, Join, Operation};
use serde_json::{Value, json};
use views::url_of;

use super::checks::{NOT_FOUND, STALE};
use super::rig::{Rig, RigOptions, id, key};

#[tokio::test]
async fn the_pool_lists_the_services_that_passed_in_every_format() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    rig.decide(Operation::SetClass { node: key(3).id(), class: 7 }).await;
    let round = rig.settle_checks(&[(1, NOT_FOUND), (2, STALE)]).await;
    assert_eq!(rig.pool_lines("").await, [3, 4, 5, 6].map(|n| format!("127.0.0.{n}:80")));

    let (pool, node) = (rig.read("/v1/pool?class=7").await, key(3).id().to_string());
    assert_eq!(json!([pool["state"], pool["round"], pool["transport"]]), json!(["current", round.0, "http"]));
    let entry = json!({
        "node": node, "name": "follower-3", "class": 7, "address": "127.0.0.3:80", "host": "127.0.0.3", "port": 80,
        "path": "/debian", "server_name": null, "old": false, "scheme": "http", "ip": "127.0.0.3", "labels": {},
        "origin": { "approved": false, "round": pool["entries"][0]["origin"]["round"] },
        "url": "http://127.0.0.3/debian/",
    });
    assert_eq!(pool["entries"], json!([entry]));
    let labels = json!({
        "__meta_pingward_node": node, "__meta_pingward_name": "follower-3", "__meta_pingward_class": "7",
        "__meta_pingward_path": "/debian", "__meta_pingward_scheme": "http", "__meta_pingward_ip": "127.0.0.3",
    });
    let targets = rig.read("/v1/pool?class=7&format=http_sd").await;
    assert_eq!(targets, json!([{ "targets": ["127.0.0.3:80"], "labels": labels }]));
    assert_eq!(rig.read("/v1/pool?class=8&format=http_sd").await, json!([]));
    for query in ["format=nginx", "class=-1", "limit=5", "label=DE", "label=a=b;", "family=4"] {
        assert_eq!(rig.get(&format!("/v1/pool?{query}")).await.code(), "bad_query");
    }
}

#[tokio::test]
async fn a_sample_has_the_first_names_and_counts_the_rest() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    rig.settle_checks(&[(1, NOT_FOUND), (2, STALE)]).await;

    let sample = rig.read("/v1/pool?sample=1").await;
    assert_eq!(sample["entries"].as_array().unwrap().len(), 1);
    assert_eq!(sample["entries"][0]["name"], "follower-3");
    assert_eq!(json!([sample["rest"], sample["candidates"]]), json!([{ "entries": 3, "old": 0 }, null]));
}

#[tokio::test]
async fn the_tag_of_the_pool_changes_only_with_the_selected_entries() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    rig.decide(Operation::SetClass { node: key(3).id(), class: 7 }).await;
    let (all, class) = (rig.get("/v1/pool").await, rig.get("/v1/pool?class=7").await);
    rig.settle_checks(&[]).await;
    let again = rig.get_unless("/v1/pool", &all).await;
    assert_eq!((again.status, again.text.as_str()), (StatusCode::NOT_MODIFIED, ""));
    assert_eq!(again.headers["etag"], all.headers["etag"]);
    assert_eq!(rig.get_unless("/v1/pool?format=lines", &all).await.status, StatusCode::OK);

    rig.settle_checks(&[(1, NOT_FOUND)]).await;
    assert_eq!(rig.get_unless("/v1/pool", &all).await.json()["entries"].as_array().unwrap().len(), 5);
    assert_eq!(rig.get_unless("/v1/pool?class=7", &class).await.status, StatusCode::NOT_MODIFIED);
}

#[tokio::test]
async fn a_client_can_tell_an_old_pool_from_an_empty_one_and_one_that_is_off() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    let current = rig.get("/v1/pool").await;
    rig.settle_checks(&[1, 2, 3, 4, 5, 6].map(|n| (n, NOT_FOUND))).await;
    let (old, mut before) = (rig.get_unless("/v1/pool", &current).await.json(), current.json());
    before["entries"].as_array_mut().unwrap().iter_mut().for_each(|entry| entry["old"] = true.into());
    assert_eq!(
        json!([old["state"], old["old"]["reason"], old["old"]["since_round"], old["entries"]]),
        json!(["stale", "all_failed", before["round"], before["entries"]])
    );
    let health = rig.read("/v1/followers/summary").await["health"].take();
    assert_eq!(json!([health["state"], health["pool"]]), json!(["healthy", 6]), "{health}");
    rig.set_mode("off").await;
    rig.set_mode("observe").await;
    let empty = rig.get("/v1/pool").await;
    assert_eq!(json!([empty.json()["state"], empty.json()["entries"]]), json!(["current", []]));
    rig.set_mode("off").await;
    let off = rig.get_unless("/v1/pool", &empty).await.json();
    assert_eq!(json!([off["state"], off["entries"]]), json!(["off", []]));
    assert_eq!(rig.get("/v1/pool?format=lines").await.headers["pingward-pool"], "off");
    assert_eq!(rig.read("/v1/status").await["service_checks"], Value::Null);
}

/// Six followers, and three listed members that have passed.
async fn mixed_pool() -> Rig {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    let rows = json!([
        { "id": "a", "url": "https://a.example.org/pub/", "labels": { "country": "DE,AT", "tier": "1" } },
        { "id": "b", "url": "https://a.example.org/other/", "labels": { "country": "FR" } },
        { "id": "c", "url": "http://192.0.2.3/", "labels": { "country": "DE" } },
    ]);
    rig.operate("PUT", "/v1/lists/default", &json!({ "rows": rows })).await.ok();
    for _ in 0..3 {
        rig.settle_checks(&[]).await;
    }
    rig
}

#[tokio::test]
async fn an_entry_has_its_own_scheme_its_labels_and_the_address_at_which_its_name_passed() {
    let rig = mixed_pool().await;
    let entry = rig.read("/v1/pool?label=tier=1").await["entries"][0].take();
    assert_eq!(
        json!([entry["scheme"], entry["address"], entry["ip"], entry["labels"]]),
        json!(["https", "a.example.org:443", "2001:db8::1", { "country": "DE,AT", "tier": "1" }])
    );
    let labels = rig.read("/v1/pool?label=tier=1&format=http_sd").await[0]["labels"].take();
    let values = ["scheme", "ip", "label_country"].map(|name| &labels[format!("__meta_pingward_{name}")]);
    assert_eq!(json!(values), json!(["https", "2001:db8::1", "DE,AT"]));
    assert_eq!(rig.pool_lines("&family=ipv6").await, ["a.example.org:443"]);
}

#[tokio::test]
async fn filters_by_label_family_and_list_combine() {
    let rig = mixed_pool().await;
    for (query, expected) in [
        ("label=country=de", "a c"),
        ("label=country=AT,FR", "a b"),
        ("label=country=DE;tier=1", "a"),
        ("label=country=D", ""),
        ("label=tier=DE", ""),
        ("family=ipv6", "a b"),
        ("family=ipv4&label=country=DE", "c"),
        ("list=default", "a b c"),
        ("list=default&family=ipv4", "c"),
        ("list=other", ""),
        ("class=1&label=country=DE", ""),
    ] {
        // The second answer comes from the cache.
        for _ in 0..2 {
            let pool = rig.read(&format!("/v1/pool?{query}")).await;
            let mut names: Vec<_> =
                pool["entries"].as_array().unwrap().iter().map(|it| it["name"].as_str().unwrap()).collect();
            names.sort_unstable();
            assert_eq!(names.join(" "), expected, "{query}");
        }
    }
}

#[tokio::test]
async fn a_new_label_changes_only_the_tags_of_the_lists_that_have_its_member() {
    let mut rig = mixed_pool().await;
    let (german, french) = ("/v1/pool?label=country=DE", "/v1/pool?label=country=FR");
    let (known_german, known_french) = (rig.get(german).await, rig.get(french).await);
    rig.settle_checks(&[]).await;
    assert_eq!(rig.get_unless(german, &known_german).await.status, StatusCode::NOT_MODIFIED);
    rig.operate("PUT", &format!("/v1/nodes/{}/labels", id(1)), &json!({ "labels": { "country": "DE" } })).await.ok();
    assert_eq!(rig.get_unless(german, &known_german).await.json()["entries"].as_array().unwrap().len(), 3);
    assert_eq!(rig.get_unless(french, &known_french).await.status, StatusCode::NOT_MODIFIED);
}

#[tokio::test]
async fn the_mirror_list_has_the_urls_of_the_selected_nodes() {
    let rig = mixed_pool().await;
    let german = "/v1/pool?format=urls&label=country=DE&list=default";
    let answer = rig.get(german).await;
    let mut urls: Vec<_> = answer.text.lines().collect();
    urls.sort_unstable();
    assert_eq!(urls, ["http://192.0.2.3/", "https://a.example.org/pub/"]);
    assert_eq!(rig.get(&format!("{german}&family=ipv4")).await.text, "http://192.0.2.3/\n");
    assert_eq!(rig.get_unless(german, &answer).await.status, StatusCode::NOT_MODIFIED);

    let node = key_of("default", "a");
    assert_eq!(rig.group.read(|state| url_of(&state.members[&node], state)).unwrap(), urls[1]);
    rig.decide(Operation::Ban { node, rounds: 9 }).await;
    assert_eq!(rig.get_unless(german, &answer).await.text, "http://192.0.2.3/\n");
}

#[tokio::test]
async fn the_mirror_list_has_no_name_that_a_follower_only_declares() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    let node = key(1).id();
    let join = rig.group.read(|state| state.members[&node].join(node, 0));
    rig.propose(Command::Join(Join { service: Service::new(80, "", "other.example.org").ok(), ..join })).await;
    for _ in 0..3 {
        rig.settle_checks(&[]).await;
    }
    let text = rig.get("/v1/pool?format=urls").await.text;
    assert!(text.contains("http://127.0.0.2/debian/\n") && text.contains("# follower-1 is left out"), "{text}");
    assert!(!text.contains("example.org"), "{text}");
    assert_eq!(rig.group.read(|state| url_of(&state.members[&node], state)), None);
}

#[tokio::test]
async fn a_failing_node_is_a_candidate_only_while_no_node_passes() {
    let mut rig = Rig::with_services("observe", RigOptions::default()).await;
    rig.decide(Operation::SetClass { node: key(1).id(), class: 7 }).await;
    for _ in 0..4 {
        rig.settle_checks(&[(1, NOT_FOUND)]).await;
        let pool = rig.read("/v1/pool?class=7").await;
        assert_eq!(json!([pool["entries"], pool["candidates"]]), json!([[], []]));
    }

    rig.settle_checks(&[1, 2, 3, 4, 5, 6].map(|n| (n, NOT_FOUND))).await;
    assert_eq!(rig.read("/v1/pool?class=7").await["candidates"][0]["node"], key(1).id().to_string());
}

#[tokio::test]
async fn a_node_that_awaits_its_check_is_a_candidate_and_a_removed_one_is_not() {
    let rig = mixed_pool().await;
    let node = key(1).id();
    let join = rig.group.read(|state| state.members[&node].join(node, 0));
    rig.propose(Command::Join(Join { service: Service::new(81, "", "").ok(), ..join })).await;
    rig.decide(Operation::Ban { node: key(2).id(), rounds: 9 }).await;
    rig.decide(Operation::Expel(key(3).id())).await;
    rig.send::<RetirementPayload>(&[4], json!({ "sequence": 1 })).await.ok();
    let rows = json!([{ "id": "a", "url": "https://a.example.org/pub/" }, { "id": "c", "url": "http://192.0.2.3/" }]);
    rig.operate("PUT", "/v1/lists/default", &json!({ "rows": rows })).await.ok();

    let known = rig.get("/v1/pool").await;
    let pool = known.json();
    assert_eq!(["entries", "candidates"].map(|field| pool[field].as_array().unwrap().len()), [4, 1]);
    assert_eq!(pool["candidates"][0]["node"], key(1).id().to_string());
    for query in ["label=country=DE", "list=default", "class=1"] {
        let selected = rig.read(&format!("/v1/pool?{query}")).await;
        assert_eq!(selected["candidates"], json!([]), "{query}");
        assert_ne!(selected["scope"], pool["scope"], "{query}");
    }
    rig.decide(Operation::Ban { node: key(1).id(), rounds: 9 }).await;
    assert_eq!(rig.get_unless("/v1/pool", &known).await.json()["candidates"], json!([]));
}
