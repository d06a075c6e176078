use serde_json::json;

use super::rig::{Rig, key};

const DAY_MS: u64 = 86_400_000;

#[tokio::test]
async fn an_operator_rewinds_the_time_and_entries_of_accounts_get_true_dates() {
    let mut rig = Rig::new().await.with_followers(1).await;
    let (rewind, true_ms) = ("/v1/cluster/time/rewind", rig.group.now_ms());
    let body = json!({ "time_ms": true_ms, "reason": "the clock was wrong" });
    assert_eq!(rig.operate("POST", rewind, &body).await.code(), "malformed", "the time is right");
    rig.settle(&[]).await;
    let wrong_ms = true_ms + 40 * DAY_MS;
    rig.settle_at(&[], wrong_ms).await;
    let mut applied = rig.group.applied();
    while rig.group.read(|state| state.clock.majority_offset_ms().is_none()) {
        applied.changed().await.unwrap();
    }

    assert_eq!(rig.operate("POST", rewind, &json!({ "time_ms": wrong_ms })).await.code(), "malformed");
    let rewound_ms = rig.operate("POST", rewind, &body).await.json()["rewound_ms"].as_u64().unwrap();
    assert!(rewound_ms.abs_diff(40 * DAY_MS) < DAY_MS);
    assert_eq!(rig.read("/v1/changes?limit=1").await["changes"][0]["what"], "cluster time");
    rig.settle(&[]).await;
    let path = format!("/v1/accounts/{}/entries", key(1).id());
    let all = rig.read(&path).await;
    let times: Vec<u64> = all["entries"].as_array().unwrap().iter().map(|it| it["time_ms"].as_u64().unwrap()).collect();
    assert!(times.len() >= 3 && times.is_sorted() && times.iter().all(|ms| *ms < true_ms + DAY_MS), "{times:?}");
    let tomorrow = api::text::format_utc(true_ms + DAY_MS);
    assert_eq!(rig.read(&format!("{path}?to={}", &tomorrow[..10])).await["entries"], all["entries"]);
    let confirmed = rig.operate("POST", "/v1/cluster/time/confirm", &json!({})).await;
    assert_eq!(confirmed.json(), json!({ "changed": 1 }));
}
