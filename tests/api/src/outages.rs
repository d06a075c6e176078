//! The list of outages, and its summary for the first page.

use api::text::format_utc;
use serde_json::{Value, json};

use super::rig::{Rig, column, id};

/// Settles a round for each set of followers that are down, 10 s apart. Returns when the first one began.
async fn play(rig: &mut Rig, rounds: &[&[u8]]) -> u64 {
    let start_ms = rig.group.read(|state| state.clock.stamp_ms).next_multiple_of(1_000) + 60_000;
    rig.settle_at(&[], start_ms).await;
    for (down, round) in rounds.iter().zip(1..) {
        rig.settle_at(down, start_ms + round * 10_000).await;
    }
    start_ms
}

async fn nodes(rig: &Rig, query: &str) -> Value {
    column(&rig.read(&format!("/v1/outages?{query}")).await["outages"], "node")
}

#[tokio::test]
async fn outages_are_selected_by_node_label_and_time() {
    let mut rig = Rig::new().await.with_followers(8).await;
    for follower in [2, 3] {
        let path = format!("/v1/nodes/{}/labels", id(follower));
        rig.operate("PUT", &path, &json!({ "labels": { "country": "NZ" } })).await.ok();
    }
    let start_ms = play(&mut rig, &[&[1], &[], &[2], &[], &[1], &[], &[3]]).await;
    let all = rig.read("/v1/outages").await["outages"].clone();
    assert_eq!(column(&all, "node"), json!([1, 2, 1, 3].map(id)));
    assert_eq!((&all[0]["from_ms"], &all[0]["until_ms"]), (&json!(start_ms), &json!(start_ms + 10_000)));
    assert_eq!((&all[3]["until_ms"], &all[3]["doubtful"]), (&Value::Null, &json!(false)));

    let time = |seconds: u64| format_utc(start_ms + seconds * 1_000).replace(' ', "T");
    assert_eq!(nodes(&rig, &format!("node={}", &id(1)[..8])).await, json!([1, 1].map(id)));
    assert_eq!(nodes(&rig, "label=country=nz").await, json!([2, 3].map(id)));
    assert_eq!(nodes(&rig, "list=mirrors").await, json!([]));
    assert_eq!(nodes(&rig, &format!("from={}&to={}", time(25), time(45))).await, json!([2, 1].map(id)));
    assert_eq!(nodes(&rig, &format!("from={}&after=0", time(25))).await, json!([2, 1, 3].map(id)));
    assert_eq!(nodes(&rig, &format!("from={}", time(86_400))).await, json!([]), "the ongoing one is not tomorrow's");
    assert_eq!(rig.get(&format!("/v1/outages?node={}", id(99))).await.code(), "unknown_node");
    assert_eq!(rig.get("/v1/outages?from=yesterday").await.code(), "bad_query");
}

#[tokio::test]
async fn pages_reach_every_outage_in_both_directions() {
    let mut rig = Rig::new().await.with_followers(8).await;
    play(&mut rig, &[&[1, 2], &[], &[1], &[3], &[1], &[], &[1, 2, 4]]).await;
    for (filter, count) in [(String::new(), 8), (format!("&node={}", id(1)), 4)] {
        let all = rig.read(&format!("/v1/outages?limit=100{filter}")).await["outages"].as_array().unwrap().clone();
        assert_eq!(all.len(), count);
        for (start, parameter, link) in [("&after=0", "after", "next"), ("", "before", "previous")] {
            let (mut pages, mut position) = (Vec::new(), Some(start.to_owned()));
            while let Some(at) = position {
                let page = rig.read(&format!("/v1/outages?limit=2{filter}{at}")).await;
                pages.insert(if link == "next" { pages.len() } else { 0 }, page["outages"].as_array().unwrap().clone());
                position = page[link].as_str().map(|position| format!("&{parameter}={position}"));
            }
            assert_eq!(pages.concat(), all, "{filter} {parameter}");
        }
    }
}

#[tokio::test]
async fn the_first_page_has_one_group_for_outages_that_began_together_and_forgets_them_after_a_day() {
    let mut rig = Rig::new().await.with_followers(12).await;
    let start_ms = play(&mut rig, &[&[1, 2], &[3, 4, 5, 6], &[], &[], &[7]]).await;
    let groups = rig.read("/v1/page/outages").await["groups"].clone();
    assert_eq!((column(&groups, "nodes"), column(&groups, "lasting")), (json!([1, 6]), json!([1, 0])));
    assert_eq!(column(&groups, "until_ms"), json!([null, start_ms + 20_000]));
    assert_eq!((&groups[1]["causes"][0]["count"], groups[1]["outages"].as_array().unwrap().len()), (&json!(6), 5));
    rig.settle_at(&[8, 9], start_ms + 25 * 3_600_000).await;
    assert_eq!(column(&rig.read("/v1/page/outages").await["groups"], "nodes"), json!([2]));
}

#[tokio::test]
async fn a_row_that_never_passed_has_an_outage_in_its_list() {
    let rig = super::listed_texts::with_checked_list().await;
    let outages = rig.read("/v1/outages?list=mirrors").await["outages"].clone();
    assert_eq!((column(&outages, "name"), &outages[0]["never_served"]), (json!(["c.org"]), &json!(true)));
    assert_eq!(outages[0]["cause"]["text"], "failed its check: answered 404");
}
