use api::payload::ClaimPayload;
use api::text::format_utc;
use axum::body::Body;
use axum::http::Request;
use serde_json::{Value, json};
use supernode::group::Disks;

use super::rig::{Rig, RigOptions, id, key};

#[tokio::test]
async fn an_account_is_exported_as_csv() {
    let mut rig = Rig::new().await.with_followers(2).await;
    for _ in 0..3 {
        rig.settle(&[]).await;
    }
    let node = key(1).id();
    let path = format!("/v1/accounts/{node}/entries");
    let entries = rig.read(&path).await["entries"].as_array().unwrap().clone();
    assert_eq!(entries.len(), 3);
    let answer = rig.get(&format!("{path}?format=csv")).await;
    assert_eq!(answer.headers["content-type"], "text/csv; charset=utf-8; header=present");
    for (period, name) in [("", ""), ("&from=2026-01&to=2026-01", "-2026-01"), ("&to=2026-01-31", "-to-2026-01-31")] {
        let file = rig.get(&format!("{path}?format=csv{period}")).await;
        assert_eq!(
            file.headers["content-disposition"],
            format!("attachment; filename=\"entries-follower-1{name}.csv\"")
        );
    }
    let mut lines = answer.text.lines();
    assert_eq!(lines.next(), Some("time_utc,round,kind,points,from,to,reason,policy,index,part,amount,notes"));
    for (entry, line) in entries.iter().zip(lines.by_ref()) {
        let (time, rest) = line.split_once(',').unwrap();
        assert_eq!(time.len(), "2026-01-31 12:00:00".len(), "{time}");
        let text = |name: &str| entry[name].as_str().map_or_else(|| entry[name].to_string(), Into::into);
        let expected =
            ["round", "kind", "points", "from", "to", "reason", "policy", "index", "part", "amount"].map(text);
        assert_eq!(rest, expected.join(",") + ",");
    }
    assert_eq!(lines.next(), None);

    let request = Request::get(&path).header("accept", "text/csv").body(Body::empty()).unwrap();
    assert_eq!(rig.ask(request).await.text, answer.text);
    assert_eq!(rig.get(&format!("{path}?format=csv&limit=5")).await.code(), "bad_query");
    let unknown = format!("/v1/accounts/{}/entries?format=csv", key(9).id());
    assert_eq!(rig.get(&unknown).await.code(), "unknown_account");
}

#[tokio::test]
async fn entries_are_limited_to_a_period() {
    let mut rig = Rig::new().await.with_followers(1).await;
    for _ in 0..3 {
        rig.settle(&[]).await;
    }
    let path = format!("/v1/accounts/{}/entries", key(1).id());
    let rounds = |page: &Value| -> Vec<u64> {
        page["entries"].as_array().unwrap().iter().map(|entry| entry["round"].as_u64().unwrap()).collect()
    };
    let first = rig.read(&format!("{path}?limit=2&from=2000-01-01")).await;
    assert_eq!((rounds(&first), &first["previous"]), (vec![2, 3], &Value::Null), "the oldest entries come first");
    assert_eq!([&first["total"]["amount"], &first["total"]["earnings"]["rewards"]], [30, 30], "of all pages");
    let next = first["next"].as_str().unwrap();
    let rest = rig.read(&format!("{path}?limit=2&from=2000-01-01&after={next}")).await;
    assert_eq!((rounds(&rest), &rest["next"]), (vec![4], &Value::Null));
    let before = rig.read(&format!("{path}?to=2000-01-01")).await;
    assert_eq!((rounds(&before), &before["next"]), (Vec::<u64>::new(), &Value::Null));
    assert_eq!(rig.get(&format!("{path}?format=csv&to=2000-01-01")).await.text.lines().count(), 1, "only the header");
    assert_eq!(rig.get(&format!("{path}?from=soon")).await.code(), "bad_query");
}

#[tokio::test]
async fn a_period_that_divides_the_sum_of_a_day_is_refused() {
    const DAY_MS: u64 = 86_400_000;
    let options = RigOptions { history_bytes: 9_000, ..RigOptions::default() };
    let mut rig = Rig::with_options(&Disks::memory(), options).await.with_followers(1).await;
    let midnight = rig.group.now_ms().next_multiple_of(DAY_MS) + DAY_MS;
    let time = |ms| format_utc(ms).replace(' ', "T");
    let path = |query: String| format!("/v1/accounts/{}/entries?{query}", key(1).id());
    for minute in 0..80 {
        rig.settle_at(&[], midnight + minute * 60_000).await;
        if minute == 2 {
            let early = rig.read(&path(format!("to={}", time(midnight + 90_000)))).await;
            assert_eq!(early["entries"].as_array().unwrap().len(), 2, "single rounds can be divided anywhere");
        }
    }
    for query in ["from", "to", "format=csv&from", "format=csv&to"] {
        let refused = rig.get(&path(format!("{query}={}", time(midnight + 90_000)))).await;
        assert_eq!(refused.code(), "bad_query");
        assert!(
            refused.text.contains(&format!("{} or {}", time(midnight), time(midnight + DAY_MS))),
            "{}",
            refused.text
        );
    }
    let day = rig.read(&path(format!("limit=100&from={}&to={}", time(midnight), time(midnight + DAY_MS)))).await;
    let points = day["entries"].as_array().unwrap().iter().map(|entry| entry["points"].as_i64().unwrap());
    assert_eq!(points.sum::<i64>(), 800);
    assert_eq!(day["total"]["amount"], 800);
}

#[tokio::test]
async fn signed_amounts_add_up_to_what_a_key_holds() {
    let mut rig = Rig::new().await.with_followers(2).await;
    rig.settle(&[]).await;
    for (sequence, to) in [(1, 1), (2, 2)] {
        rig.send::<ClaimPayload>(&[1], json!({ "sequence": sequence, "amount": 3, "to": id(to) })).await.ok();
    }
    // The first credit to the other wallet costs a fee of one point.
    for (node, amounts, total) in [(1, json!([10, 0, -2, -1]), 7), (2, json!([10, 2]), 12)] {
        let page = rig.read(&format!("/v1/accounts/{}/entries?from=2000-01-01", id(node))).await;
        let shown: Value = page["entries"].as_array().unwrap().iter().map(|entry| entry["amount"].clone()).collect();
        assert_eq!(
            json!([shown, page["total"]["amount"], page["total"]["earnings"]["points"]]),
            json!([amounts, total, 10])
        );
    }
}
