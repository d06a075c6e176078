//! One loop reads every list.

use serde_json::Value;

use super::samples::rig;
use super::{Operation, assert_none, fields_of, read_as_admin};
use crate::openapi::api_description;
use crate::rig::{Rig, column, id};

/// Only a validator could fill it. `pingward-node` reads it from 0 on.
const EMPTY_HERE: &str = "/v1/records";

/// The loop of the guide, with pages of one item.
async fn read_from_zero(rig: &Rig, path: &str, field: &str) -> Result<Vec<Value>, String> {
    let mut items = Vec::new();
    let mut after = "0".to_owned();
    for _ in 0..1_000 {
        let answer = read_as_admin(rig, &format!("{path}limit=1&after={after}")).await;
        let page = answer.json();
        items.extend(page[field].as_array().ok_or(answer.text)?.iter().cloned());

        let Some(next) = page["next"].as_str() else { return Ok(items) };
        after = next.into();
    }
    Err("the list does not end".into())
}

/// Fields such as an age change between two reads.
fn without_ages(items: &[Value]) -> Vec<Value> {
    let mut items = items.to_vec();
    for item in items.iter_mut().filter_map(Value::as_object_mut) {
        item.retain(|name, _| !name.ends_with("ago_ms"));
    }
    items
}

#[tokio::test]
async fn following_next_from_zero_reads_every_list_whole() {
    let rig = rig().await;
    let api = api_description();
    let mut findings = Vec::new();
    let mut lists = 0;

    for operation in Operation::all().iter().filter(|operation| operation.parameters().contains(&"before")) {
        let fields = fields_of(&api, &operation.described["responses"]["200"]);
        let (field, _) = fields.iter().find(|(_, schema)| schema["type"] == "array").unwrap();
        let sort = match operation.id() {
            "maintenance" => "sort=start&",
            "objections" => "sort=time&",
            _ if operation.parameters().contains(&"sort") => "sort=name&",
            _ => "",
        };

        for query in ["", sort] {
            let path = format!("{}?{query}", operation.example_path());
            let whole = read_as_admin(&rig, &format!("{path}limit=1000")).await.ok();
            let whole = whole[field].as_array().unwrap();
            assert!(whole.len() > 1 || operation.path == EMPTY_HERE, "{path}: give it several items in `samples::rig`");

            match read_from_zero(&rig, &path, field).await {
                Ok(items) if without_ages(&items) == without_ages(whole) => {}
                Ok(items) => findings.push(format!("{path}: {} of {} items", items.len(), whole.len())),
                Err(why) => findings.push(format!("{path}: {why}")),
            }
        }
        lists += 1;
    }

    assert_none(&findings);
    assert!(lists >= 16, "only {lists} lists were found");
}

#[test]
fn every_answer_with_a_link_has_the_parameters_of_a_list() {
    let api = api_description();
    for operation in Operation::all() {
        let has_link = fields_of(&api, &operation.described["responses"]["200"]).contains_key("previous");
        let is_list = ["limit", "after", "before"].iter().all(|name| operation.parameters().contains(name));
        assert!(is_list || !has_link || operation.is_change(), "{}", operation.id());
    }
}

#[tokio::test]
async fn the_events_begin_at_zero_too() {
    let rig = rig().await;
    let from_zero = rig.get("/v1/events?after=0&follow=false").await.text;
    assert!(from_zero.contains("event: round"), "{from_zero}");
    assert_eq!(from_zero, rig.get("/v1/events?recent=4096&follow=false").await.text);
}

#[tokio::test]
async fn banned_selects_and_counts_the_same_nodes_everywhere() {
    let mut rig = rig().await;
    let rows = serde_json::json!({ "rows": [{ "id": "berlin", "url": "https://mirror.example.org/" }] });
    rig.operate("PUT", "/v1/lists/mirrors", &rows).await.ok();
    rig.settle(&[]).await;

    // A listed member serves its ban as a suspension, and the ban of follower 6 is over.
    for (node, rounds) in [("berlin".to_owned(), 50), (id(6), 1)] {
        rig.operate("POST", "/v1/bans", &serde_json::json!({ "node": node, "rounds": rounds, "reason": "a" }))
            .await
            .ok();
    }
    rig.settle(&[]).await;
    rig.settle(&[]).await;

    let nodes = rig.read("/v1/nodes").await["nodes"].take();
    let banned: Vec<Value> = nodes.as_array().unwrap().iter().filter(|node| node["banned"] == true).cloned().collect();
    assert_eq!(banned.len(), 4);
    for filter in ["state", "standing"] {
        let selected = rig.read(&format!("/v1/nodes?{filter}=banned")).await;
        assert_eq!(column(&selected["nodes"], "node"), column(&banned.clone().into(), "node"), "{filter}");
    }

    let summary = rig.read("/v1/followers/summary").await;
    for counts in ["states", "standings", "shown_standings", "counts"] {
        assert_eq!(summary[counts]["banned"], 4, "{counts}");
    }
    let metrics = rig.get("/metrics").await.text;
    for series in ["pingward_members{standing=\"banned\"} 4", "pingward_nodes{state=\"banned\",counts_as=\"down\"} 4"] {
        assert!(metrics.contains(series), "{series}");
    }
}
