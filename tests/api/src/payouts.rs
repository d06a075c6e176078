//! Closing a payout, reading its rows, and returning them.

use api::payload::{ClaimPayload, PayoutAddressPayload};
use api::text::format_utc;
use axum::http::StatusCode;
use kernel::model::points::PayoutRequest;
use serde_json::{Value, json};

use super::earnings::three_days;
use super::rig::{Answer, Rig, column, id};

/// Followers 1 to 4 have earned 20, 20, 10 and 20 points. The last has no address.
async fn rig() -> Rig {
    let mut rig = Rig::new().await.with_followers(4).await;
    rig.settle(&[]).await;
    rig.settle(&[3]).await;
    for (node, address) in [(1, "DE02 1203"), (2, "=1+1,\"x"), (3, "DE02 1203")] {
        set_address(&rig, node, 1, address).await;
    }
    rig
}

async fn set_address(rig: &Rig, node: u8, sequence: u64, address: &str) {
    rig.send::<PayoutAddressPayload>(&[node], json!({ "sequence": sequence, "address": address })).await.ok();
}

async fn preview(rig: &Rig, mut body: Value) -> Value {
    body["dry_run"] = json!(true);
    close(rig, body).await.ok()["preview"].take()
}

fn share(members: u64, points: i64) -> Value {
    json!({ "members": members, "points": points })
}

/// Closes a payout as a payer whose books agree with the cluster, unless the body has its own `after`.
async fn close(rig: &Rig, mut body: Value) -> Answer {
    if body.get("after").is_none() {
        body["after"] = json!(rig.group.read(|state| state.assume_same_books(PayoutRequest::default()).after));
    }
    rig.operate("POST", "/v1/payouts", &body).await
}

#[tokio::test]
async fn a_payout_is_previewed_and_closed_only_once() {
    let mut rig = rig().await;
    set_address(&rig, 3, 2, "DE03").await;
    let before = rig.fingerprint();
    let answer = close(&rig, json!({ "name": "Jan", "minimum": 15, "dry_run": true })).await.ok();
    let preview = &answer["preview"];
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
    for body in [
        json!({ "name": "Jan", "minimum": 15 }),
        json!({ "name": "jan", "minimum": 15 }),
        json!({ "name": "Jan", "minimum": 15, "dry_run": true }),
    ] {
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
async fn a_close_must_name_the_last_payout_and_only_a_wrong_name_reveals_it() {
    let rig = rig().await;
    close(&rig, json!({ "name": "january", "after": "none" })).await.ok();
    close(&rig, json!({ "name": "february", "after": "January" })).await.ok();
    let before = rig.read("/v1/payouts").await;

    let missing = close(&rig, json!({ "name": "april", "after": null })).await;
    assert!(missing.code() == "after_missing" && !missing.text.contains("february"), "{}", missing.text);
    let shown = preview(&rig, json!({ "name": "april", "after": null })).await;
    assert_eq!(column(&shown["warnings"], "code"), json!(["empty", "no_after"]));

    for dry_run in [true, false] {
        // The cut-off is wrong too, but the books matter more.
        let body = |after| json!({ "name": "april", "after": after, "until": "2020-01", "dry_run": dry_run });
        let outdated = close(&rig, body("none")).await;
        assert!(
            outdated.code() == "after_outdated" && outdated.text.contains("january, february"),
            "{}",
            outdated.text
        );
        let unknown = close(&rig, body("march")).await;
        assert_eq!(unknown.code(), "after_unknown");
        for part in ["may have lost", "restore a backup", "field until", "send nothing"] {
            assert!(unknown.text.contains(part), "{}", unknown.text);
        }
    }

    for after in [json!(null), json!("none"), json!("march")] {
        assert_eq!(close(&rig, json!({ "name": "february", "after": after })).await.ok()["repeated"], true);
    }
    assert_eq!(rig.read("/v1/payouts").await, before);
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
        (json!({ "name": "a", "rate": "1,5", "decimals": 2 }), "rate"),
        (json!({ "name": "a", "rate": "1" }), "decimals"),
        (json!({ "name": "a", "budget": "1" }), "decimals"),
        (json!({ "name": "None" }), "name"),
        (json!({ "name": "a", "after": "" }), "after"),
        (json!({ "name": "a", "rate": "0", "decimals": 2 }), "rate"),
        (json!({ "name": "a", "rate": "1", "budget": "1" }), "budget"),
        (json!({ "name": "a", "budget": "0.001", "decimals": 2 }), "budget"),
        (json!({ "name": "a", "budget": "1", "decimals": 31 }), "decimals"),
        (json!({ "name": "a", "decimals": 2 }), "decimals"),
        (json!({ "name": "a", "until": "January" }), "until"),
        (json!({ "name": "a", "until": "2999-01" }), "until"),
        (json!({ "name": "a", "until": "2020-01", "tz": "Mars" }), "tz"),
        (json!({ "name": "a", "tz": "UTC" }), "tz"),
        (json!({ "name": "a", "preview_digest": "abc" }), "preview_digest"),
        (json!({ "name": "a", "reason": "a\u{1b}[31m" }), "reason"),
    ] {
        for dry_run in [true, false] {
            body["dry_run"] = json!(dry_run);
            let answer = close(&rig, body.clone()).await;
            assert!(answer.status.is_client_error() && answer.text.contains(field), "{body}: {}", answer.text);
        }
    }
    assert_eq!(rig.read("/v1/payouts").await, json!({ "payouts": [], "total_points": 0, "makes_payouts": false }));
}

#[tokio::test]
async fn a_late_close_pays_what_earnings_reports_for_its_period() {
    let (rig, [first, second, last]) = three_days().await;
    set_address(&rig, 1, 1, "one").await;
    set_address(&rig, 2, 1, "two").await;
    // Neither a later compensation nor a claim may move points into the period.
    let lines = json!({ "reason": "outage", "lines": [{ "node": id(1), "points": 7, "round": 1 }] });
    rig.operate("POST", "/v1/compensations", &lines).await.ok();
    rig.send::<ClaimPayload>(&[2], json!({ "sequence": 2, "amount": 5 })).await.ok();
    let terms = |name, day| json!({ "name": name, "until": day, "tz": "Asia/Kolkata", "rate": "0.015", "decimals": 2 });
    let shown = preview(&rig, terms("a", &first)).await;
    assert_eq!(
        json!([shown["paid"], shown["later"], shown["amount"]]),
        json!([share(2, 375), share(2, 1_067), "5.62"])
    );

    for (name, day, points, amounts) in [("a", &first, 190, ["2.85", "2.77"]), ("b", &second, 240, ["3.6", "3.6"])] {
        let payout = close(&rig, terms(name, day)).await.ok()["payout"].take();
        let earnings = rig.read(&format!("/v1/earnings?keys=follower-1&tz=Asia/Kolkata&from={day}&to={day}")).await;
        let rows = rig.read(&format!("/v1/payouts/{name}/rows?sort=name")).await["rows"].take();
        assert_eq!([&rows[0]["points"], &earnings["total"]["points"]], [points, points]);
        assert_eq!(column(&rows, "amount"), json!(amounts));
        assert_eq!(format_utc(payout["until_ms"].as_u64().unwrap()), format!("{day} 18:30:00Z"));
        assert_eq!(json!([payout["rate"], payout["budget"], payout["decimals"]]), json!(["0.015", null, 2]));
    }
    assert_eq!(close(&rig, terms("a", &first)).await.ok()["repeated"], true);
    for (until, why) in [(&first, "the payout b has paid"), (&last, "has not ended")] {
        let refused = close(&rig, json!({ "name": "c", "until": until })).await;
        assert!(refused.code() == "bad_cut_off" && refused.text.contains(why), "{}", refused.text);
    }
    // A payout that is returned as a whole frees its period, and its points keep their age.
    rig.operate("POST", "/v1/payouts/b/returns", &json!({})).await.ok();
    assert_eq!(preview(&rig, terms("c", &second)).await["paid"], share(2, 480));
}

#[tokio::test]
async fn a_close_is_refused_if_more_than_rounds_came_after_its_preview() {
    let mut rig = rig().await;
    close(&rig, json!({ "name": "a" })).await.ok();
    rig.settle(&[]).await;
    let confirmed = async |rig: &Rig| json!({ "name": "b", "preview_digest": preview(rig, json!({ "name": "b" })).await["preview_digest"] });
    let body = confirmed(&rig).await;
    set_address(&rig, 2, 2, "changed").await;
    assert_eq!(close(&rig, body).await.code(), "changed");
    let body = confirmed(&rig).await;
    let lines = json!({ "reason": "outage", "lines": [{ "node": id(1), "points": 1_000, "round": 1 }] });
    rig.operate("POST", "/v1/compensations", &lines).await.ok();
    assert_eq!(close(&rig, body).await.code(), "changed");

    set_address(&rig, 4, 1, "new").await;
    let shown = preview(&rig, json!({ "name": "b" })).await;
    assert_eq!(column(&shown["changed_rows"], "address"), json!(["changed", "new"]));
    let changes = column(&shown["changed_rows"], "address_change");
    assert_eq!(changes, json!([{ "previous": "=1+1,\"x" }, { "previous": null }]));
    let body = confirmed(&rig).await;
    rig.settle(&[]).await;
    assert_eq!(close(&rig, body).await.status, StatusCode::CREATED);

    rig.operate("POST", "/v1/payouts/b/returns", &json!({})).await.ok();
    let shown = preview(&rig, json!({ "name": "c" })).await;
    assert_eq!(column(&shown["changed_rows"], "address_change"), changes, "nothing was paid to these addresses");
}

#[tokio::test]
async fn a_preview_warns_of_likely_mistakes() {
    let rig = rig().await;
    let warnings = async |body| column(&preview(&rig, body).await["warnings"], "code");
    assert_eq!(warnings(json!({ "name": "a", "rate": "0.1", "decimals": 2 })).await, json!([]));
    assert_eq!(warnings(json!({ "name": "a", "budget": "2", "decimals": 0 })).await, json!(["price_not_kept"]));
    assert_eq!(warnings(json!({ "name": "a", "rate": "0.002", "decimals": 0 })).await, json!(["empty"]));
    close(&rig, json!({ "name": "2020-01" })).await.ok();
    assert_eq!(warnings(json!({ "name": "2020-1" })).await, json!(["empty", "similar_name", "no_cut_off"]));
}

#[tokio::test]
async fn returned_rows_are_no_income_and_are_paid_once_by_the_next_payout() {
    let rig = rig().await;
    close(&rig, json!({ "name": "a", "budget": "100", "decimals": 2, "accept_warnings": true })).await.ok();
    let give_back = async |body: Value| rig.operate("POST", "/v1/payouts/a/returns", &body).await;
    let before = rig.fingerprint();
    let shown = give_back(json!({ "address": "DE02 1203", "dry_run": true })).await.ok();
    assert_eq!(
        json!([shown["returned"], column(&shown["warnings"], "code")]),
        json!([share(2, 30), ["same_address", "price_not_kept"]])
    );
    assert_eq!(give_back(json!({ "address": "DE02" })).await.code(), "not_in_payout");
    assert_eq!(give_back(json!({ "address": "" })).await.code(), "bad_json");
    assert_eq!(rig.operate("POST", "/v1/payouts/b/returns", &json!({})).await.code(), "unknown_payout");
    assert_eq!(rig.fingerprint(), before);
    for moved in [share(2, 30), share(0, 0)] {
        let answer = give_back(json!({ "address": "DE02 1203" })).await.ok();
        assert_eq!([&answer["returned"], &answer["payout"]["returned"]], [&moved, &share(2, 30)]);
    }

    let rows = rig.read("/v1/payouts/a/rows?sort=name").await;
    assert_eq!(column(&rows["rows"], "returned"), json!([true, false, true]));
    assert_eq!(rows["total"], json!({ "members": 1, "points": 20, "amount": "40" }));
    let file = rig.get("/v1/payouts/a/rows?format=csv").await.text;
    assert!(file.starts_with("node,name,address,points,amount,returned\n") && file.contains(",10,20,true\n"), "{file}");
    assert_eq!(rig.read("/v1/payouts").await["total_points"], 20);
    assert_eq!(rig.read("/v1/earnings?keys=follower-1").await["total"]["points"], 20);
    assert_eq!(close(&rig, json!({ "name": "b" })).await.ok()["payout"]["points"], 30);
    assert_eq!(rig.fingerprint().1, 0);
}

#[tokio::test]
async fn rows_are_searched_and_sorted_by_name() {
    let mut rig = Rig::new().await.with_followers(10).await;
    rig.settle(&[]).await;
    for (node, address) in [(1, "One"), (2, "two"), (10, "One")] {
        set_address(&rig, node, 1, address).await;
    }
    close(&rig, json!({ "name": "a" })).await.ok();
    for (query, nodes) in [
        ("sort=name", &[1, 2, 10][..]),
        ("sort=-name&search=oNE", &[10, 1]),
        ("sort=name&limit=1&after=2", &[10]),
        ("search=er-2", &[2]),
        (&format!("search={}", &id(10)[..8]), &[10]),
        ("search=three", &[]),
    ] {
        let found = column(&rig.read(&format!("/v1/payouts/a/rows?{query}")).await["rows"], "node");
        assert_eq!(found, nodes.iter().map(|node| id(*node)).collect::<Value>(), "{query}");
    }
    for query in ["sort=points", "search=a&format=csv"] {
        assert_eq!(rig.get(&format!("/v1/payouts/a/rows?{query}")).await.code(), "bad_query");
    }
}

#[tokio::test]
async fn a_preview_compares_each_address_with_the_last_payment_of_its_member() {
    let mut rig = rig().await;
    close(&rig, json!({ "name": "a" })).await.ok();
    rig.operate("POST", "/v1/payouts/a/returns", &json!({ "address": "=1+1,\"x" })).await.ok();
    set_address(&rig, 2, 2, "repaired").await;
    assert_eq!(close(&rig, json!({ "name": "a-again" })).await.ok()["payout"]["rows"], 1);
    rig.settle(&[]).await;
    set_address(&rig, 1, 2, "moved").await;
    let shown = preview(&rig, json!({ "name": "b" })).await;
    assert_eq!(column(&shown["changed_rows"], "address"), json!(["moved"]));
    assert_eq!(column(&shown["changed_rows"], "address_change"), json!([{ "previous": "DE02 1203" }]));
}

#[tokio::test]
async fn a_preview_warns_if_waiting_points_get_another_rate() {
    let mut rig = rig().await;
    let terms = |name: &str, rate: &str| json!({ "name": name, "rate": rate, "decimals": 2 });
    close(&rig, terms("a", "0.25")).await.ok();
    set_address(&rig, 4, 1, "late").await;
    assert_eq!(preview(&rig, terms("b", "0.250")).await["warnings"], json!([]));
    let warnings = preview(&rig, terms("b", "0.1")).await["warnings"].take();
    assert_eq!(column(&warnings, "code"), json!(["price_not_kept"]));
    let text = warnings[0]["text"].as_str().unwrap();
    assert!(text.contains("rate 0.25, and left 20 points") && text.contains("the rate 0.1"), "{text}");

    close(&rig, terms("b", "0.25")).await.ok();
    rig.settle(&[]).await;
    assert_eq!(preview(&rig, terms("c", "0.1")).await["warnings"], json!([]), "no point has waited");
}

#[tokio::test]
async fn earnings_list_the_later_payout_that_paid_the_waiting_points_of_a_period() {
    let (rig, [first, second, _]) = three_days().await;
    let listed = async |node: u8| {
        let path = format!("/v1/earnings?keys=follower-{node}&from={first}&to={first}");
        column(&rig.read(&path).await["payouts"], "payout")
    };
    set_address(&rig, 1, 1, "closed").await;
    for _ in 0..2 {
        let body = json!({ "name": "a", "after": "none", "until": first });
        let closed = super::idempotency::send(&rig.router, "key", ("POST", "/v1/payouts"), &body).await.ok();
        assert_eq!(closed["repeated"], false, "a repeat with its key gets the first answer");
    }
    set_address(&rig, 2, 1, "late").await;
    close(&rig, json!({ "name": "a-late", "until": first })).await.ok();
    assert_eq!([listed(1).await, listed(2).await], [json!(["a"]), json!(["a-late"])]);

    rig.operate("POST", "/v1/payouts/a/returns", &json!({})).await.ok();
    close(&rig, json!({ "name": "b", "until": second })).await.ok();
    close(&rig, json!({ "name": "c" })).await.ok();
    assert_eq!([listed(1).await, listed(2).await], [json!(["a", "b"]), json!(["a-late"])]);

    let before_the_cluster = rig.read("/v1/earnings?keys=follower-1&from=2001-01-01&to=2001-01-31").await;
    assert_eq!(before_the_cluster["payouts"], json!([]));
}

#[tokio::test]
async fn racing_and_repeated_returns_say_what_each_has_moved() {
    let rig = rig().await;
    close(&rig, json!({ "name": "a" })).await.ok();
    let give_back = async |key: &str, body: Value| {
        let answer = super::idempotency::send(&rig.router, key, ("POST", "/v1/payouts/a/returns"), &body).await;
        answer.ok()["returned"]["points"].as_u64().unwrap()
    };
    let both = async || tokio::join!(give_back("one", json!({ "address": "DE02 1203" })), give_back("all", json!({})));
    let first = both().await;
    assert_eq!(first.0 + first.1, 50);
    assert_eq!(both().await, first);
}

#[tokio::test]
async fn a_budget_is_refused_while_points_wait_for_an_address() {
    let rig = rig().await;
    let body = json!({ "name": "a", "budget": "140", "decimals": 2 });
    assert_eq!(preview(&rig, body.clone()).await["covering_rate"], "2");

    let before = rig.fingerprint();
    let refused = close(&rig, body.clone()).await;
    assert_eq!((refused.code().as_str(), &refused.json()["rate"]), ("addresses_missing", &json!("2")));
    assert_eq!(rig.fingerprint(), before);

    set_address(&rig, 4, 1, "004912345678").await;
    assert_eq!(preview(&rig, body.clone()).await["covering_rate"], Value::Null);
    assert_eq!(close(&rig, body).await.status, StatusCode::CREATED);

    let as_exported = rig.operate("POST", "/v1/payouts/a/returns", &json!({ "address": "'004912345678" })).await;
    assert_eq!(as_exported.ok()["returned"], share(1, 20));
}

#[tokio::test]
async fn an_accepted_budget_can_be_repeated_without_the_option() {
    let rig = rig().await;
    close(&rig, json!({ "name": "a", "budget": "140", "decimals": 2, "accept_warnings": true })).await.ok();
    assert_eq!(close(&rig, json!({ "name": "a", "budget": "140", "decimals": 2 })).await.ok()["repeated"], true);
}
