//! The preview of a list's sync: its warnings, and the digest that binds a sync to it, also in races and repeats.

use axum::http::StatusCode;
use kernel::rules::members::list::key_of;
use serde_json::{Value, json};

use super::idempotency::send;
use super::rig::{Answer, Rig, RigOptions, id};

const A: &str = "http://a.example";
const B: &str = "https://b.example";
const C: &str = "http://c.example";

/// A cluster with an HTTP check and rounds of a minute, in which an ordinary list gets no warning.
async fn polite_cluster() -> Rig {
    let rig = Rig::with_services("observe", RigOptions::default()).await;
    set_interval(&rig, 60_000).await;
    rig
}

async fn set_interval(rig: &Rig, interval_ms: u64) {
    rig.operate("PUT", "/v1/settings", &json!({ "settings": { "round.interval_ms": interval_ms } })).await.ok();
}

async fn sync(rig: &Rig, urls: &[&str], mut options: Value) -> Answer {
    options["rows"] = urls.iter().map(|url| json!({ "url": url })).collect();
    rig.operate("PUT", "/v1/lists/mirrors", &options).await
}

async fn preview(rig: &Rig, urls: &[&str]) -> Value {
    let before = rig.fingerprint();
    let preview = sync(rig, urls, json!({ "dry_run": true, "allow_shrink": true })).await.ok();
    assert_eq!(rig.fingerprint(), before);
    preview
}

async fn warnings(rig: &Rig, urls: &[&str]) -> Value {
    preview(rig, urls).await["warnings"].take()
}

#[tokio::test]
async fn rounds_below_a_minute_get_a_warning_if_a_sync_brings_servers() {
    let rig = polite_cluster().await;
    assert_eq!(warnings(&rig, &[A, B]).await, json!([]));

    set_interval(&rig, 59_000).await;
    let expected = json!(["These are other people's servers, and each gets 1 request every 59 s. For longer rounds: \
                           `pingward cluster set round.interval_ms 5m`."]);
    assert_eq!(warnings(&rig, &[A, B]).await, expected);
    assert_eq!(sync(&rig, &[A, B], json!({})).await.ok()["warnings"], expected);
    assert_eq!(warnings(&rig, &[A, B]).await, json!([]), "nothing changes");
    assert_eq!(warnings(&rig, &[A]).await, json!([]), "a server is only dropped");
    assert_eq!(warnings(&rig, &[A, B, C]).await, expected);
}

#[tokio::test]
async fn a_list_that_no_super_would_check_gets_a_warning() {
    let (without_check, mut checks_off) = (Rig::new().await, polite_cluster().await);
    set_interval(&without_check, 60_000).await;
    without_check.operate("PUT", "/v1/settings", &json!({ "settings": { "checks.mode": "enforce" } })).await.ok();
    checks_off.set_mode("off").await;
    let expected =
        json!(["No check is active, so these nodes will be neither up nor in the pool. Stage and activate a \
                           check, and run `pingward cluster set checks.mode observe`."]);
    for rig in [&without_check, &checks_off] {
        assert_eq!(warnings(rig, &[A]).await, expected);
        assert_eq!(warnings(rig, &[]).await, json!([]));
    }

    checks_off.operate("PUT", "/v1/settings", &json!({ "settings": { "checks.mode": "enforce" } })).await.ok();
    assert_eq!(warnings(&checks_off, &[A]).await, json!([]), "checks begin in a later round");
}

#[tokio::test]
async fn urls_whose_protocol_the_check_does_not_speak_get_a_warning() {
    let rig = polite_cluster().await;
    let urls = [A, B, "ntp://time.example", "tls://chat.example:6697"];
    assert_eq!(
        warnings(&rig, &urls).await,
        json!(["The check speaks http, and 2 URLs have another scheme. These will probably fail."])
    );
    sync(&rig, &urls, json!({})).await.ok();
    assert_eq!(warnings(&rig, &[A, B]).await, json!([]), "dropping them is the remedy");
}

#[tokio::test]
async fn dropping_a_claimed_member_gets_a_warning() {
    let rig = polite_cluster().await;
    sync(&rig, &[A, B, C], json!({})).await.ok();
    let owner = format!("/v1/nodes/{}/owner", key_of("mirrors", "a.example"));
    rig.operate("PUT", &owner, &json!({ "owner": id(50) })).await.ok();
    assert_eq!(warnings(&rig, &[A]).await, json!([]));
    assert_eq!(
        warnings(&rig, &[C]).await,
        json!(["1 dropped node has an owner, and will earn nothing more. The points that are earned stay."])
    );
}

#[tokio::test]
async fn a_sync_with_a_digest_makes_only_the_changes_of_its_preview() {
    let rig = polite_cluster().await;
    let as_previewed = |preview: Value| json!({ "preview_digest": preview["preview_digest"] });
    let outdated = as_previewed(preview(&rig, &[A, B]).await);
    // Another operator adds a server, which the first sync would now drop unseen.
    sync(&rig, &[C], json!({})).await.ok();
    let current = as_previewed(preview(&rig, &[A, B]).await);

    let before = rig.fingerprint();
    for (urls, options) in [(&[A, B][..], &outdated), (&[A], &current)] {
        let refused = sync(&rig, urls, options.clone()).await;
        assert_eq!((refused.status, refused.code().as_str()), (StatusCode::PRECONDITION_FAILED, "changed"));
    }
    assert_eq!(rig.fingerprint(), before);

    let synced = sync(&rig, &[A, B], current.clone()).await.ok();
    assert_eq!(json!([synced["dry_run"], synced["added"], synced["dropped"]]), json!([false, 2, 1]));
    // A client that has lost the answer repeats its request.
    let before = rig.fingerprint();
    assert_eq!(sync(&rig, &[A, B], current).await.ok()["unchanged"], 2);
    assert_eq!(rig.fingerprint(), before);
}

#[tokio::test]
async fn a_row_with_weight_0_gets_a_warning_and_leaves_old_files() {
    let rig = polite_cluster().await;
    let body = json!({ "rows": [{ "url": A, "labels": { "weight": "0" } }] });
    let synced = rig.operate("PUT", "/v1/lists/mirrors", &body).await.ok();
    assert_eq!(synced["warnings"], json!(["1 row has the weight 0. Such a node is checked, but gets no traffic."]));
    assert_eq!(rig.read("/v1/pool?list=mirrors").await["candidates"], json!([]));
    assert!(rig.read("/v1/nodes/a.example/explain").await["text"].to_string().contains("its label `weight` is 0"));
}

#[tokio::test]
async fn a_preview_shows_the_values_of_labels_that_disappear() {
    let rig = polite_cluster().await;
    let put = async |labels: &[Value], dry_run: bool| {
        let rows = [A, B, C].iter().zip(labels).map(|(url, labels)| json!({ "url": url, "labels": labels }));
        let body = json!({ "rows": rows.collect::<Value>(), "dry_run": dry_run });
        rig.operate("PUT", "/v1/lists/mirrors", &body).await.ok()["label_changes"].take()
    };
    let first = [json!({ "tier": "gold", "city": "Ulm" }), json!({ "tier": "basic" }), json!({ "weight": "0" })];
    assert_eq!(put(&first, false).await, json!([]));
    assert_eq!(put(&first[..2], false).await, json!([]), "a dropped member keeps its labels");
    assert_eq!(rig.read("/v1/lists").await["lists"][0]["label_keys"], json!(["city", "tier", "weight"]));

    // The third member returns without its weight, which no member on the list has.
    let expected = json!([
        { "key": "tier", "kind": "removed", "count": 2,
          "text": "2 nodes lose the label `tier`: a.example (gold), b.example (basic)" },
        { "key": "city", "kind": "replaced", "count": 1,
          "text": "1 node changes the label `city`: a.example (Ulm to Bonn)" },
    ]);
    assert_eq!(put(&[json!({ "city": "Bonn" }), json!({ "city": "Metz" }), json!({})], true).await, expected);
}

#[tokio::test]
async fn a_listed_member_is_found_by_its_host_or_url() {
    let rig = polite_cluster().await;
    let rows = [("one", A), ("two", "http://a.example/pub"), ("three", "https://b.example/pub")];
    let rows = rows.map(|(id, url)| json!({ "id": id, "url": url }));
    rig.operate("PUT", "/v1/lists/mirrors", &json!({ "rows": rows })).await.ok();
    for (text, name) in [("https:%2F%2Fa.example", "one"), ("a.example%2Fpub%2F", "two"), ("B.example", "three")] {
        assert_eq!(rig.read(&format!("/v1/nodes/{text}")).await["name"], name);
    }
    assert_eq!(rig.read("/v1/nodes?keys=a.example").await["nodes"].as_array().unwrap().len(), 2);
}

#[tokio::test]
async fn racing_syncs_leave_the_list_equal_to_one_file() {
    for has_digests in [false, true] {
        let rig = Rig::new().await;
        let (one, other) = ([A, B], [A, C]);
        let mut options = [json!({}), json!({})];
        if has_digests {
            options = [preview(&rig, &one).await, preview(&rig, &other).await]
                .map(|shown| json!({ "preview_digest": shown["preview_digest"] }));
        }
        let [for_one, for_other] = options;
        let answers = tokio::join!(sync(&rig, &one, for_one), sync(&rig, &other, for_other));
        let mut results = [&answers.0, &answers.1].map(|it| (it.status.as_u16(), it.json()["dropped"].as_u64()));
        results.sort_unstable();
        assert_eq!(results, [(200, Some(0)), if has_digests { (412, None) } else { (200, Some(1)) }]);
        assert_eq!(rig.read("/v1/lists").await["lists"][0]["members"], 2);
    }
}

#[tokio::test]
async fn a_repeat_says_what_its_sync_applied_and_does_not_undo_a_later_one() {
    let rig = Rig::new().await;
    let put = async |body: &Value| send(&rig.router, "key", ("PUT", "/v1/lists/mirrors"), body).await;
    let body = json!({ "rows": [{ "url": A }, { "url": B }, { "url": "rsync://a.example" }] });
    let mut expected = put(&body).await.ok();
    assert_eq!(json!([expected["added"], expected["repeated"]]), json!([2, false]));
    sync(&rig, &[A, C], json!({})).await.ok();

    expected["repeated"] = json!(true);
    expected["changes"] = json!([]);
    expected["warnings"] = json!([]);
    assert_eq!(put(&body).await.ok(), expected);
    assert_eq!(put(&json!({ "rows": [{ "url": A }] })).await.code(), "key_used");
    assert_eq!(preview(&rig, &[A, C]).await["changes"], json!([]));
}
