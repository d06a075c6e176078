//! The lists and figures behind the console's screens.

use api::payload::{MaintenancePayload, ObjectionPayload, OwnerPayload, RetirementPayload};
use axum::http::StatusCode;
use kernel::Operation;
use serde_json::{Value, json};

use super::rig::{Rig, column, id, key};

async fn rig(followers: u8) -> Rig {
    Rig::new().await.with_followers(followers).await
}

/// The names on each page of a list.
async fn pages(rig: &Rig, path: &str, field: &str) -> Value {
    let (mut pages, mut position) = (Vec::new(), Some(String::new()));
    while let Some(query) = position {
        let page = rig.read(&format!("{path}{query}")).await;
        pages.push(column(&page[field], "name"));
        position = page["next"].as_str().map(|next| format!("&after={next}"));
    }
    pages.into()
}

#[tokio::test]
async fn the_figures_of_the_members_add_up_and_a_ban_is_no_recovery() {
    let mut rig = rig(12).await;
    rig.settle(&[]).await;
    rig.send::<RetirementPayload>(&[12], json!({ "sequence": 1 })).await.ok();
    for n in 2..=6 {
        rig.decide(Operation::Ban { node: key(n).id(), rounds: 100 }).await;
    }
    for _ in 0..4 {
        rig.settle(&[1]).await;
    }
    let summary = rig.read("/v1/followers/summary").await;
    assert_eq!(summary["text"], "5 of 12 up, 6 down (6 banned), 1 retired");
    let sum =
        |field: &str| summary[field].as_object().unwrap().values().map(|count| count.as_u64().unwrap()).sum::<u64>();
    assert_eq!((sum("counts"), sum("shown_standings"), &summary["shown_standings"]["good"]), (2 * 12, 12, &json!(5)));

    let buckets = rig.read("/v1/rounds/series?limit=3").await["buckets"].clone();
    assert_eq!(json!([column(&buckets, "down"), column(&buckets, "banned")]), json!([[1, 0, 0], [5, 6, 6]]));

    let retired = rig.read("/v1/nodes/follower-12").await;
    assert_eq!(json!([retired["retired"], retired["uptime_hour_percent"]]), json!([true, null]));
    assert!(rig.read("/v1/nodes/follower-11").await["uptime_hour_percent"].is_number());
}

#[tokio::test]
async fn objections_and_maintenance_are_listed_by_time_with_their_number() {
    let rig = rig(3).await;
    let start_ms = rig.group.now_ms() + 3_600_000;
    for (n, hours) in [(2, 0), (3, 1), (1, 2)] {
        let window = json!({ "sequence": 1, "start_ms": start_ms + hours * 3_600_000, "duration_ms": 60_000 });
        rig.send::<MaintenancePayload>(&[n], window).await.ok();
        rig.decide(Operation::Ban { node: key(n).id(), rounds: 100 }).await;
        let objection = rig.send::<ObjectionPayload>(&[n], json!({ "sequence": 2, "reason": "it was online" })).await;
        while rig.group.now_ms() <= objection.ok()["time_ms"].as_u64().unwrap() {
            tokio::task::yield_now().await;
        }
    }
    let by_time = json!([["follower-2", "follower-3"], ["follower-1"]]);
    assert_eq!(pages(&rig, "/v1/objections?sort=time&limit=2", "objections").await, by_time);
    assert_eq!(pages(&rig, "/v1/maintenance?sort=start&limit=2", "windows").await, by_time);
    assert_eq!(rig.read("/v1/maintenance?sort=start&limit=1").await["total"], 3);

    rig.operate("POST", "/v1/objections/follower-1/answer", &json!({ "accept": false, "reason": "no" })).await.ok();
    let open = rig.read("/v1/objections?sort=-time&open=true&limit=1").await;
    assert_eq!(json!([open["total"], column(&open["objections"], "name")]), json!([2, ["follower-3"]]));
    assert_eq!(rig.read("/v1/objections?sort=time&open=false").await["objections"][0]["answer"], "no");
    assert_eq!(rig.get("/v1/objections?sort=name").await.code(), "bad_query");
}

#[tokio::test]
async fn rewards_and_nodes_are_sorted_by_name_and_selected_by_name_or_owner() {
    let mut rig = rig(11).await;
    rig.settle(&[2]).await;
    let names = |numbers: &[u8]| json!(numbers.iter().map(|n| format!("follower-{n}")).collect::<Vec<_>>());
    let all = json!([names(&[1, 2, 3, 4, 5, 6]), names(&[7, 8, 9, 10, 11])]);
    assert_eq!(pages(&rig, "/v1/rewards?sort=name&limit=6", "rewards").await, all);
    assert_eq!(pages(&rig, "/v1/nodes?sort=name&limit=6&role=follower", "nodes").await, all);
    assert_eq!(rig.read("/v1/rewards?sort=earned&limit=1").await["rewards"][0]["name"], "follower-2");

    rig.send::<OwnerPayload>(&[3, 50], json!({ "sequence": 1, "node": id(3), "owner": id(50) })).await.ok();
    for (list, field) in [("/v1/rewards", "rewards"), ("/v1/nodes", "nodes")] {
        let keys = format!("{list}?sort=name&keys=follower-10,{},{}", id(1), &id(2)[..8]);
        assert_eq!(pages(&rig, &keys, field).await, json!([names(&[1, 2, 10])]));
        assert_eq!(pages(&rig, &format!("{list}?owner={}", id(50)), field).await, json!([names(&[3])]));
    }
}

#[tokio::test]
async fn the_dry_run_of_a_ban_refuses_what_the_ban_would_refuse() {
    let rig = rig(1).await;
    let ban = |rounds: u64, reason: &str, dry_run: bool| json!({ "node": id(1), "rounds": rounds, "reason": reason, "dry_run": dry_run });
    let (russian, before) = ("я".repeat(200), rig.fingerprint());
    for (body, code) in [(ban(99_999_999, "test", true), "out_of_bounds"), (ban(5, "a\nb", true), "malformed")] {
        assert_eq!(rig.operate("POST", "/v1/bans", &body).await.code(), code);
    }
    let preview = rig.operate("POST", "/v1/bans", &ban(5, &russian, true)).await;
    assert_eq!((preview.status, rig.fingerprint()), (StatusCode::OK, before), "{}", preview.text);
    assert_eq!(rig.operate("POST", "/v1/bans", &ban(5, &russian, false)).await.ok(), preview.json());
}

#[tokio::test]
async fn a_client_learns_whether_it_sees_addresses() {
    let (private, public) = (Rig::new().await, Rig::with_addresses(true).await);
    assert_eq!(private.read("/v1/whoami").await["shows_addresses"], false);
    assert_eq!(private.operate("GET", "/v1/whoami", &json!({})).await.ok()["shows_addresses"], true);
    assert_eq!(public.read("/v1/whoami").await["shows_addresses"], true);
}
