//! Records that a node authors, submitted twice with the same `Idempotency-Key`.

use ::records::record_keys::{RecordKeys, STEP_MS, submit_once};
use api::problem::Code;
use rest::idempotency::IdempotencyKey;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_key_gives_the_same_record_after_an_hour_mark_and_a_restart() {
    let (cluster, validators) = start_cluster(1, 1).await;
    let followers = cluster.followers(1).await;
    let records = part(&followers[0]);
    let author = followers[0].context().node;
    wait_for_value(records.cluster.clone()).await;

    let keys = RecordKeys::default();
    let key = IdempotencyKey("order-7".into());
    let now_ms = records.ingress.now_ms();
    let first = repeat(async || submit_once((&records, &keys), author, &key, b"hello", now_ms).await).await.unwrap();

    // In the next hour, and without the keys in memory.
    let next_hour_ms = now_ms + STEP_MS;
    let fresh = RecordKeys::default();
    for keys in [&keys, &fresh] {
        let again = repeat(async || submit_once((&records, keys), author, &key, b"hello", next_hour_ms).await).await;
        assert_eq!(again.as_ref(), Ok(&first));
    }

    let other = submit_once((&records, &keys), author, &key, b"other", now_ms).await;
    assert_eq!(other.map_err(|problem| problem.code), Err(Code::KeyUsed));
    assert_eq!(cluster.leader().await.read(|state| state.records.counters.sequence), 1);
    stop_all(cluster, validators, followers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_a_restore_overtakes_is_not_called_forged() {
    let (cluster, validators) = start_cluster(1, 1).await;
    let author = validators[0].node().context().node;
    let mut records = part(validators[0].node());
    let mut earlier = wait_for_value(records.cluster.clone()).await;
    earlier.genesis.0[0] ^= 1;
    records.cluster = tokio::sync::watch::channel(Some(earlier)).1;

    let keys = RecordKeys::default();
    let key = IdempotencyKey("order-7".into());
    let now_ms = records.ingress.now_ms();
    let refused = repeat(async || submit_once((&records, &keys), author, &key, b"hello", now_ms).await).await;

    let problem = refused.unwrap_err();
    assert_eq!(problem.code, Code::WrongCluster);
    let hint = problem.hint.as_ref().unwrap().for_rest();
    assert!(hint.contains("it may be sealed: see GET /v1/records/"), "{hint}");
    stop_all(cluster, validators, Vec::new()).await;
}
