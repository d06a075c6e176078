//! Closing a payout, and reading its rows.

use api::payload::PayoutAddressPayload;
use axum::http::StatusCode;
use serde_json::{Value, json};

use super::rig::{Answer, Rig, id};

/// Followers 1 to 4 have earned 20, 20, 10 and 20 points. The last has no address.
async fn rig() -> Rig {
    let mut rig = Rig::new().await.with_followers(4).await;
    assert_eq!(close(&rig, json!({ "name": "early" })).await.code(), "unsupported");
    rig.raise_level().await;
    rig.settle(&[]).await;
    rig.settle(&[3]).await;
    for (node, address) in [(1, "DE02 1203"), (2, "=1+1,\"x"), (3, "DE02 1203")] {
        rig.send::<PayoutAddressPayload>(&[node], json!({ "sequence": 1, "address": address })).await.ok();
    }
    rig
}

async fn close(rig: &Rig, body: Value) -> Answer {
    rig.operate("POST", "/v1/payouts", &body).await
}

#[tokio::test]
async fn a_payout_is_previewed_and_closed_only_once() {
    let mut rig = rig().await;
    let before = rig.fingerprint();
    let answer = close(&rig, json!({ "name": "Jan", "minimum": 15, "dry_run": true })).await.ok();
    let preview = &answer["preview"];
    let share = |members, points| json!({ "members": members, "points": points });
    assert_eq!(json!([answer["repeated"], answer["payout"], preview["paid"]]), json!([false, null, share(2, 40)]));
    assert_eq!([&preview["without_address"], &preview["below_minimum"]], [&share(1, 20), &share(1, 10)]);
    assert_eq!(rig.fingerprint(), before);
    assert_eq!(rig.get("/v1/payouts/Jan").await.code(), "unknown_payout");

    let closed = close(&rig, json!({ "name": "Jan", "minimum": 15 })).await;
    let payout = closed.ok()["payout"].clone();
    assert_eq!((closed.status, &closed.json()["repeated"]), (StatusCode::CREATED, &json!(false)));
    assert_eq!(json!([payout["number"], payout["rows"], payout["points"], payout["round"]]), json!([1, 2, 40, 3]));
    let rows = rig.read("/v1/payouts/Jan/rows").await;
    assert_eq!((&rows["rows"], &rows["payout"]), (&preview["largest_rows"], &payout));

    rig.settle(&[]).await;
    for body in
        [json!({ "name": "Jan", "minimum": 15 }), json!({ "name": "jan" }), json!({ "name": "Jan", "dry_run": true })]
    {
        let again = close(&rig, body).await;
        assert_eq!(
            (again.status, again.json()),
            (StatusCode::OK, json!({ "repeated": true, "payout": payout, "preview": null }))
        );
    }
    assert_eq!((rig.read("/v1/payouts/Jan").await, rig.read("/v1/payouts/Jan/rows").await), (payout, rows));
    let account = rig.read(&format!("/v1/accounts/{}", id(1))).await;
    assert_eq!((&account["earned"], rig.fingerprint().1), (&json!(10), 0));

    let entries = rig.read(&format!("/v1/accounts/{}/entries?from=2000-01", id(1))).await;
    let entry = &entries["entries"][2];
    let shown = json!([entry["kind"], entry["to"], entry["points"], entry["amount"], entry["reason"]]);
    assert_eq!(shown, json!(["payout", "paid", 20, -20, "Jan"]));
    assert_eq!(json!([entries["total"]["amount"], entries["total"]["earnings"]["points"]]), json!([10, 30]));
    assert_eq!(rig.read("/v1/earnings?keys=follower-1").await["total"]["points"], 30, "a payout is not a loss");
}

#[tokio::test]
async fn payouts_and_their_rows_have_pages_and_a_file() {
    let rig = rig().await;
    for name in ["a", "b", "c"] {
        close(&rig, json!({ "name": name })).await.ok();
    }
    let names =
        |page: &Value| page["payouts"].as_array().unwrap().iter().map(|one| one["name"].clone()).collect::<Value>();
    let newest = rig.read("/v1/payouts?limit=2").await;
    assert_eq!(json!([names(&newest), newest["next"], newest["total_points"]]), json!([["b", "c"], null, 50]));
    let older = rig.read(&format!("/v1/payouts?before={}", newest["previous"].as_str().unwrap())).await;
    assert_eq!(names(&older), json!(["a"]));
    assert_eq!(names(&rig.read("/v1/payouts?after=0&limit=2").await), json!(["a", "b"]));

    let all = rig.read("/v1/payouts/a/rows").await["rows"].clone();
    let first = rig.read("/v1/payouts/a/rows?limit=2").await;
    let rest = rig.read(&format!("/v1/payouts/a/rows?after={}", first["next"].as_str().unwrap())).await;
    assert_eq!(json!([first["rows"], rest["rows"], rest["next"]]), json!([[all[0], all[1]], [all[2]], null]));

    let file = rig.get("/v1/payouts/a/rows?format=csv").await;
    assert_eq!(file.headers["content-disposition"], "attachment; filename=\"payout-a-rows.csv\"");
    let mut lines = [(1, "DE02 1203", 20), (2, "\"'=1+1,\"\"x\"", 20), (3, "DE02 1203", 10)]
        .map(|(node, address, points)| format!("{},follower-{node},{address},{points}\n", id(node)));
    lines.sort();
    assert_eq!(file.text, format!("node,name,address,points\n{}", lines.concat()));
    assert_eq!(rig.get("/v1/payouts/b/rows?format=csv").await.text, "node,name,address,points\n");
    assert_eq!(rig.get("/v1/payouts/a/rows?format=csv&limit=1").await.code(), "bad_query");
    assert_eq!(rig.get("/v1/payouts/d/rows").await.code(), "unknown_payout");
}

#[tokio::test]
async fn an_invalid_payout_is_refused_also_in_a_preview() {
    let rig = rig().await;
    for (mut body, field) in [
        (json!({ "name": "" }), "name"),
        (json!({ "name": "../2027" }), "name"),
        (json!({ "name": "x".repeat(65) }), "name"),
        (json!({ "name": "a", "minimum": -1 }), "minimum"),
        (json!({ "name": "a", "minimum": i64::MAX }), "minimum"),
        (json!({ "name": "a", "reason": "a\u{1b}[31m" }), "reason"),
    ] {
        for dry_run in [true, false] {
            body["dry_run"] = json!(dry_run);
            let answer = close(&rig, body.clone()).await;
            assert!(answer.status.is_client_error() && answer.text.contains(field), "{body}: {}", answer.text);
        }
    }
    assert_eq!(rig.read("/v1/payouts").await, json!({ "payouts": [], "total_points": 0 }));
}
