use axum::body::Body;
use axum::http::Request;
use serde_json::Value;

use super::rig::{Rig, key};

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
    assert!(answer.headers["content-disposition"].to_str().unwrap().starts_with("attachment"));
    let mut lines = answer.text.lines();
    assert_eq!(lines.next(), Some("time_utc,round,kind,points,from,to,reason,policy,index,part"));
    for (entry, line) in entries.iter().zip(lines.by_ref()) {
        let (time, rest) = line.split_once(',').unwrap();
        assert_eq!(time.len(), "2026-01-31 12:00:00".len(), "{time}");
        let text = |name: &str| entry[name].as_str().map_or_else(|| entry[name].to_string(), Into::into);
        let expected = ["round", "kind", "points", "from", "to", "reason", "policy", "index", "part"].map(text);
        assert_eq!(rest, expected.join(","));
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
    let next = first["next"].as_str().unwrap();
    let rest = rig.read(&format!("{path}?limit=2&from=2000-01-01&after={next}")).await;
    assert_eq!((rounds(&rest), &rest["next"]), (vec![4], &Value::Null));
    let before = rig.read(&format!("{path}?to=2000-01-01")).await;
    assert_eq!((rounds(&before), &before["next"]), (Vec::<u64>::new(), &Value::Null));
    assert_eq!(rig.get(&format!("{path}?format=csv&to=2000-01-01")).await.text.lines().count(), 1, "only the header");
    assert_eq!(rig.get(&format!("{path}?from=soon")).await.code(), "bad_query");
}
