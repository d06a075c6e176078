//! One loop reads every list.

use api::operation::Read;
use axum::http::Method;
use commands::client::ApiClient;
use commands::client::pages::{self, Page, Position};
use serde_json::Value;

use super::samples::rig;
use super::{Operation, assert_none, fields_of, read_as_admin};
use crate::command_client::with_client;
use crate::openapi::api_description;
use crate::rig::{Rig, column, id};

/// Only a validator could fill it. `tests/nodes` reads it from 0 on.
const EMPTY_HERE: &str = "/v1/records";

/// The lists whose sorted pages can lose rows, each with the field of its items. Commands read them by key.
const WITH_MOVING_ROWS: [(&str, &str); 2] = [("/v1/nodes", "nodes"), ("/v1/rewards", "rewards")];

/// The fields that tell the rows of a list apart, and that no round changes.
const IDENTITY: [&str; 7] = ["node", "key", "index", "part", "round", "from_ms", "start_ms"];

/// A list of the past grows with each round, so a walk would not end if a round followed every page.
const ROUNDS_PER_WALK: usize = 4;

/// Each value of a list's parameter `sort`. The error for an unknown field names them, so a new one is tested too.
async fn orders(rig: &Rig, path: &str) -> Vec<String> {
    let problem = read_as_admin(rig, &format!("{path}?sort=unknown")).await.json();
    let (_, fields) = problem["detail"].as_str().unwrap().split_once(" is not one of ").unwrap();
    fields.split(", ").flat_map(|field| [field.to_owned(), format!("-{field}")]).collect()
}

/// The loop of the guide. A round is settled after each of the first `rounds` pages.
async fn read_from_zero(rig: &mut Rig, path: &str, field: &str, rounds: usize) -> Vec<Value> {
    let mut items = Vec::new();
    let mut after = "0".to_owned();
    for number in 0..1_000 {
        let page = read_as_admin(rig, &format!("{path}&after={after}")).await.ok();
        items.extend(page[field].as_array().unwrap().iter().cloned());

        let Some(next) = page["next"].as_str() else { return items };
        after = next.into();
        if number < rounds {
            rig.settle(&[]).await;
        }
    }
    panic!("{path}: the list does not end")
}

/// Fields such as an age change between two reads.
fn without_ages(items: &[Value]) -> Vec<Value> {
    let mut items = items.to_vec();
    for item in items.iter_mut().filter_map(Value::as_object_mut) {
        item.retain(|name, _| !name.ends_with("ago_ms"));
    }
    items
}

/// Walks a list in pages of one item, first without rounds and then with them. Returns the faults.
async fn walk(path: &str, field: &str) -> Vec<String> {
    let mut rig = rig().await;
    let whole = format!("{path}limit=1000");
    let single = format!("{path}limit=1");
    let mut findings = Vec::new();

    let before = read_as_admin(&rig, &whole).await.ok()[field].as_array().unwrap().clone();
    assert!(before.len() > 1 || path.starts_with(EMPTY_HERE), "{path}: give it several items in `samples::rig`");
    let items = read_from_zero(&mut rig, &single, field, 0).await;
    if without_ages(&items) != without_ages(&before) {
        findings.push(format!("{path}: {} of {} items", items.len(), before.len()));
    }

    // A row that a round adds or removes may or may not be read.
    let items = read_from_zero(&mut rig, &single, field, ROUNDS_PER_WALK).await;
    let after = read_from_zero(&mut rig, &whole, field, 0).await;
    for row in before.iter().chain(&items) {
        assert!(IDENTITY.iter().any(|name| !row[*name].is_null()), "{path}: add a field of {row} to `IDENTITY`");
        let is_same = |other: &&Value| IDENTITY.iter().all(|name| other[*name] == row[*name]);
        let [before, read, after] = [&before, &items, &after].map(|rows| rows.iter().filter(is_same).count());
        if !(before.min(after)..=before.max(after)).contains(&read) {
            findings.push(format!("{path}: read {read} times while rounds settled: {row}"));
        }
    }
    findings
}

#[tokio::test]
async fn following_next_from_zero_reads_each_row_once_while_rounds_settle() {
    let rig = rig().await;
    let api = api_description();
    let mut findings = Vec::new();
    let mut lists = 0;

    for operation in Operation::all().iter().filter(|operation| operation.parameters().contains(&"before")) {
        let fields = fields_of(&api, &operation.described["responses"]["200"]);
        let (field, _) = fields.iter().find(|(_, schema)| schema["type"] == "array").unwrap();
        let path = operation.example_path();
        findings.extend(Box::pin(walk(&format!("{path}?"), field)).await);

        let has_moving_rows = WITH_MOVING_ROWS.iter().any(|(moving, _)| *moving == path);
        if operation.parameters().contains(&"sort") && !has_moving_rows {
            for sort in orders(&rig, &path).await {
                findings.extend(Box::pin(walk(&format!("{path}?sort={sort}&"), field)).await);
            }
        }
        lists += 1;
    }

    assert_none(&findings);
    assert!(lists >= 16, "only {lists} lists were found");
}

/// Reads a sorted list with the loop of all commands, from a super whose pages have at most three items. Returns the items
/// and the last page's other fields.
async fn read_as_command(
    rig: &mut Rig,
    (path, field): (&str, &'static str),
    sort: &str,
    limit: Option<usize>,
    settles_rounds: bool,
) -> Page {
    let mut requests: u8 = 0;
    let answer = async |target: String| {
        // Another follower is down in each round, so that standings and uptimes move as well as points.
        requests += 1;
        if settles_rounds {
            rig.settle(&[requests]).await;
        }

        let (start, rest) = target.split_once("limit=").unwrap();
        let (limit, rest) = rest.split_once('&').unwrap_or((rest, ""));
        rig.get(&format!("{start}limit={}&{rest}", limit.parse::<usize>().unwrap().min(3))).await
    };

    let client = async |api: ApiClient| {
        let mut all = Page::default();
        let mut add = |page: Page| {
            all.items.extend(page.items);
            all.fields = page.fields;
            Ok(())
        };
        let list = pages::List::new(&api, Read::<()>::unchecked(Method::GET, path), field).sorted(Some(sort));
        list.read(&Position::Default, limit, &mut add).await.unwrap();
        all
    };
    with_client(answer, client).await
}

fn keys(rows: &[Value]) -> Vec<&str> {
    rows.iter().map(|row| row["node"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn commands_read_each_row_once_in_every_order_while_rounds_settle() {
    let mut rig = rig().await;
    for (path, field) in WITH_MOVING_ROWS {
        let by_key = rig.read(path).await;
        for sort in orders(&rig, path).await {
            let read = read_as_command(&mut rig, (path, field), &sort, None, true).await;
            let mut found = keys(&read.items);
            found.sort_unstable();
            assert_eq!(found, keys(by_key[field].as_array().unwrap()), "{path} {sort}");
            assert_eq!(read.fields["total"], found.len(), "{path} {sort}");
            assert!(read.next().is_none() && read.previous().is_none(), "{path} {sort}");
        }
    }
}

#[tokio::test]
async fn commands_sort_as_the_super_does() {
    const LIMIT: usize = 5;
    let mut rig = rig().await;
    for (path, field) in WITH_MOVING_ROWS {
        for sort in orders(&rig, path).await {
            let read = read_as_command(&mut rig, (path, field), &sort, None, false).await;

            // Ages grow between two pages, so a command can only sort those that it shows.
            if sort.ends_with("ago_ms") {
                let mut ages: Vec<u64> =
                    read.items.iter().filter_map(|row| row[sort.trim_start_matches('-')].as_u64()).collect();
                if sort.starts_with('-') {
                    ages.reverse();
                }
                assert!(ages.len() > 1 && ages.is_sorted(), "{sort}: {ages:?}");
                continue;
            }

            let whole = rig.read(&format!("{path}?sort={sort}")).await;
            let expected = keys(whole[field].as_array().unwrap());
            assert_eq!(keys(&read.items), expected, "{path} {sort}");

            let start = read_as_command(&mut rig, (path, field), &sort, Some(LIMIT), false).await;
            let next = start.fields["next"].as_str().unwrap();
            let rest = rig.read(&format!("{path}?sort={sort}&after={next}")).await;
            assert_eq!(start.items.len(), LIMIT, "{path} {sort}");
            assert_eq!([keys(&start.items), keys(rest[field].as_array().unwrap())].concat(), expected, "{path} {sort}");
        }
    }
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
