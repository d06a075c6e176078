//! The pages and ends of lists, and the filters and orders of the list of nodes.

use config::Role;
use kernel::Operation;
use kernel::model::records::Validator;
use net::announce;
use serde_json::{Value, json};

use super::rig::{Rig, key};

/// Reads a list in pages of two items, from the page at `first`. Follows `next` or `previous`, and returns all items.
async fn read_pages(rig: &Rig, path: &str, list: &str, first: &str, link: &str) -> Vec<Value> {
    let parameter = if link == "next" { "after" } else { "before" };
    let (mut items, mut position) = (Vec::new(), first.to_owned());
    for _ in 0..100 {
        let page = rig.read(&format!("{path}?limit=2{position}")).await;
        let found = page[list].as_array().unwrap().clone();
        assert!(found.len() <= 2, "{page}");
        items = if link == "next" { [items, found].concat() } else { [found, items].concat() };
        // It grows from page to page.
        items.iter_mut().for_each(|item| drop(item.as_object_mut().unwrap().remove("last_answer_ago_ms")));
        match page[link].as_str() {
            Some(next) => position = format!("&{parameter}={next}"),
            None => return items,
        }
    }
    panic!("{path} does not end");
}

#[tokio::test]
async fn every_list_is_complete_in_both_directions() {
    let mut rig = Rig::new().await.with_followers(7).await;
    for _ in 0..5 {
        rig.settle(&[3, 5]).await;
    }
    let moves = format!("/v1/nodes/{}/moves", key(3).id());
    let entries = format!("/v1/accounts/{}/entries", key(1).id());
    for (path, list, count) in [
        ("/v1/rounds", "rounds", 6),
        ("/v1/bans", "bans", 2),
        ("/v1/changes", "changes", 8),
        (moves.as_str(), "moves", 2),
        (entries.as_str(), "entries", 5),
    ] {
        let forwards = read_pages(&rig, path, list, "&after=0", "next").await;
        assert_eq!(forwards.len(), count, "{path}");
        // Without a position, the list starts with its newest page, and names the older one.
        assert_eq!(read_pages(&rig, path, list, "", "previous").await, forwards, "{path}");
        let since = &rig.read(path).await["since"];
        assert!(since["time_ms"].is_u64(), "{path}: {since}");
    }
    for (path, list, count) in [
        ("/v1/nodes", "nodes", 8),
        ("/v1/rewards", "rewards", 7),
        ("/v1/followers/queue", "queue", 5),
        ("/v1/rounds/3/members", "members", 7),
    ] {
        let forwards = read_pages(&rig, path, list, "", "next").await;
        assert_eq!(forwards.len(), count, "{path}");
        // Go back from the last page.
        let mut page = rig.read(&format!("{path}?limit=2")).await;
        while let Some(next) = page["next"].as_str() {
            page = rig.read(&format!("{path}?limit=2&after={next}")).await;
        }
        let mut last = page[list].as_array().unwrap().clone();
        last.iter_mut().for_each(|item| drop(item.as_object_mut().unwrap().remove("last_answer_ago_ms")));
        let before = format!("&before={}", page["previous"].as_str().unwrap());
        let backwards = read_pages(&rig, path, list, &before, "previous").await;
        assert_eq!([backwards, last].concat(), forwards, "{path}");
    }
    let both = rig.get("/v1/rounds?after=1&before=3").await;
    assert_eq!(both.code(), "bad_query");
}

#[tokio::test]
async fn nodes_of_all_roles_are_listed_with_what_they_announced() {
    let rig = Rig::with_addresses(true).await.with_followers(1).await;
    let (validator, bootstrap) = (key(30).id(), key(31).id());
    let address = "10.0.0.9:7001".to_owned();
    let row = Validator { node: validator, name: "validator-1".into(), address, has_connected: false };
    rig.decide(Operation::AddValidator(row)).await;
    let health = rig.read("/v1/followers/summary").await["health"].take();
    assert!(health["text"].as_str().unwrap().contains("records cannot be sealed"), "{health}");
    assert_eq!(rig.read("/v1/status").await["records"], "too few validators connected");

    let announced = &rig.part.announced;
    let rest = ([10, 0, 0, 9], 8080).into();
    announced.insert(validator, announce::own_info(Role::Validator, "validator-1", rest));
    announced.insert(bootstrap, announce::own_info(Role::Bootstrap, "bootstrap-1", rest));
    // A role that the cluster does not confirm is not shown.
    announced.insert(key(32).id(), announce::own_info(Role::Super, "intruder", rest));
    announced.insert(key(1).id(), announce::own_info(Role::Bootstrap, "follower-1", rest));

    let nodes = rig.read("/v1/nodes?sort=role").await;
    let nodes = nodes["nodes"].as_array().unwrap();
    let roles: Vec<_> = nodes.iter().map(|node| (node["role"].as_str().unwrap(), node["name"].clone())).collect();
    let expected = [
        ("bootstrap", json!("bootstrap-1")),
        ("follower", json!("follower-1")),
        ("super", json!("super-1")),
        ("validator", json!("validator-1")),
    ];
    assert_eq!(roles, expected);
    let found = rig.read(&format!("/v1/nodes/{validator}")).await;
    assert_eq!(
        (&found["address"], &found["rest"], &found["software"], &found["connected"]),
        (&json!("10.0.0.9:7001"), &json!("10.0.0.9:8080"), &json!(env!("CARGO_PKG_VERSION")), &json!(false))
    );
    assert_eq!(rig.read("/v1/nodes?role=bootstrap&connected=true").await["nodes"][0]["node"], bootstrap.to_string());
}

#[tokio::test]
async fn nodes_are_sorted_in_both_directions() {
    let mut rig = Rig::new().await.with_followers(5).await;
    rig.settle(&[2]).await;
    let names = |nodes: &[Value]| -> Vec<String> {
        nodes.iter().map(|node| node["name"].as_str().unwrap().to_owned()).collect()
    };
    let followers = |numbers: [u8; 5]| numbers.map(|n| format!("follower-{n}"));
    for (sort, expected) in [("name", followers([1, 2, 3, 4, 5])), ("-name", followers([5, 4, 3, 2, 1]))] {
        let path = "/v1/nodes";
        let filter = format!("&role=follower&sort={sort}");
        let (mut found, mut after) = (Vec::new(), String::new());
        loop {
            let page = rig.read(&format!("{path}?limit=2{filter}{after}")).await;
            found.extend(names(page["nodes"].as_array().unwrap()));
            let Some(next) = page["next"].as_str() else { break };
            after = format!("&after={next}");
        }
        assert_eq!(found, expected, "{sort}");
        let last = rig.read(&format!("{path}?limit=2{filter}{after}")).await;
        let before = last["previous"].as_str().unwrap();
        let page = rig.read(&format!("{path}?limit=2{filter}&before={before}")).await;
        assert_eq!(names(page["nodes"].as_array().unwrap()), expected[2..4], "{sort}");
    }
    let warned = rig.read("/v1/nodes?sort=-standing&limit=1").await;
    assert_eq!(names(warned["nodes"].as_array().unwrap()), ["follower-2"]);
    let living = rig.read("/v1/nodes?sort=-connected&limit=1").await;
    assert_eq!(names(living["nodes"].as_array().unwrap()), ["super-1"], "no follower has a stream here");
    assert_eq!(rig.get("/v1/nodes?sort=age").await.code(), "bad_query");
}

#[tokio::test]
async fn a_position_beyond_the_end_differs_from_a_list_without_new_items() {
    let mut rig = Rig::new().await.with_followers(2).await;
    rig.settle(&[1]).await;
    let (node, settled) = (key(1).id(), rig.read("/v1/status").await["round"].as_u64().unwrap());
    let end = rig.read(&format!("/v1/rounds?after={settled}")).await;
    assert_eq!(
        (&end["rounds"], &end["ends_at"]),
        (&Value::from([(); 0].to_vec()), &Value::Null),
        "no new rounds: {end}"
    );
    let beyond = rig.read("/v1/rounds?after=5000").await;
    assert_eq!((beyond["rounds"].as_array().unwrap().len(), &beyond["ends_at"]), (0, &settled.to_string().into()));
    for path in [
        "/v1/changes?after=900000-0".to_owned(),
        format!("/v1/bans?after=9000-900000-{node}"),
        format!("/v1/nodes/{node}/moves?after=9000-900000-{node}"),
        format!("/v1/accounts/{node}/entries?after=900000-0"),
        "/v1/accounts/treasury/entries?after=900000-0".to_owned(),
        "/v1/records?after=9000".to_owned(),
    ] {
        let beyond = rig.read(&path).await;
        let end = beyond["ends_at"].as_str().unwrap_or_else(|| panic!("{path}: {beyond}"));
        let start = path.split("after=").next().unwrap();
        let again = rig.read(&format!("{start}after={end}")).await;
        assert_eq!(again["ends_at"], Value::Null, "{path}: the end is a position in the list: {again}");
    }
}

#[tokio::test]
async fn nodes_can_be_filtered_by_connection() {
    let rig = Rig::new().await.with_followers(2).await;
    let names = |nodes: Value| -> Vec<String> {
        let nodes = nodes["nodes"].as_array().unwrap().clone();
        nodes.iter().map(|node| node["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names(rig.read("/v1/nodes?open=true").await), ["super-1"], "no follower has a stream here");
    let mut others = names(rig.read("/v1/nodes?open=false").await);
    others.sort();
    assert_eq!(others, ["follower-1", "follower-2"]);
    assert_eq!(names(rig.read("/v1/nodes?open=false&standing=warned").await), [""; 0]);
}

#[tokio::test]
async fn the_age_of_the_last_answer_grows_while_a_node_is_down() {
    let mut rig = Rig::new().await.with_followers(2).await;
    let path = format!("/v1/nodes/{}", key(1).id());
    rig.settle(&[]).await;
    let interval = rig.group.read(|state| state.settings.active.interval_ms);
    let answered_ms = rig.group.now_ms();
    for round in 1..=3 {
        rig.settle_at(&[1], answered_ms + round * interval).await;
    }
    let age = rig.read(&path).await["last_answer_ago_ms"].as_u64().unwrap();
    assert!(age >= 3 * interval, "{age} ms after three rounds of {interval} ms");
}
