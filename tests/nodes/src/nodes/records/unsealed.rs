//! Tests what the API shows about a batch that is not sealed.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_record_without_a_quorum_shows_which_signatures_are_missing() {
    let (cluster, validators) = start_cluster(1, 4).await;
    let follower = cluster.follower(1).await;
    wait_until_stored(&follower, submit(&follower, "before").await.0).await;

    for silent in &validators {
        silent.faults.mute.store(true, Ordering::Relaxed);
    }
    let (digest, sequence) = submit(&follower, "waits").await;

    let leader = cluster.supers()[0];
    let route = format!("/v1/records/{digest}");
    let record = timeout(HANG, async {
        loop {
            let record = http::get(leader, &route).await;
            // The reason is another one while a validator reconnects.
            let reason = record["unsealed_reason"].as_str();
            if reason.is_some_and(|text| text.starts_with("1 of 3 signatures; ") && text.contains("no answer in time"))
            {
                return record;
            }
        }
    });

    let record = record.await.unwrap();
    assert_eq!((&record["state"], &record["sequence"]), (&"ordered".into(), &sequence.into()));

    let answer = http::get(leader, "/v1/validators").await;
    let unsealed = answer["unsealed"].as_array().unwrap();
    assert!(unsealed.iter().any(|entry| entry["batch"] == record["batch"] && entry["reason"].is_string()), "{answer}");

    for silent in &validators {
        silent.faults.mute.store(false, Ordering::Relaxed);
    }
    wait_until_stored(&follower, digest).await;
    let record = http::get(leader, &route).await;
    assert_eq!((&record["state"], record.get("batch")), (&"signed".into(), None), "the certificate has the batch");
    stop_all(cluster, validators, vec![follower]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_records_come_in_short_pages_before_and_after_their_seal() {
    let (cluster, validators) = start_cluster(1, 4).await;
    let follower = cluster.follower(1).await;
    wait_until_stored(&follower, submit(&follower, "before").await.0).await;
    for silent in &validators {
        silent.faults.mute.store(true, Ordering::Relaxed);
    }

    let body = "x".repeat(60_000);
    let mut digests = Vec::new();
    for _ in 0..48 {
        digests.push(submit(&follower, &body).await.0);
    }
    assert_two_pages(cluster.supers()[0], 49).await;

    for silent in &validators {
        silent.faults.mute.store(false, Ordering::Relaxed);
    }
    for digest in digests {
        wait_until_stored(&follower, digest).await;
    }
    assert_two_pages(&follower, 49).await;
    stop_all(cluster, validators, vec![follower]).await;
}

/// Reads the records from 1 to `last` in both directions, with a limit that is above their number.
async fn assert_two_pages(node: &Node, last: u64) {
    for (start, link, parameter) in [("&after=0", "next", "after"), ("", "previous", "before")] {
        let first = http::get(node, &format!("/v1/records?limit=1000{start}")).await;
        let position = first[link].as_str().unwrap();
        let second = http::get(node, &format!("/v1/records?limit=1000&{parameter}={position}")).await;
        assert!(second[link].is_null(), "{}", second[link]);

        let records = [&first, &second].into_iter().flat_map(|page| page["records"].as_array().unwrap());
        let mut sequences = Vec::from_iter(records.map(|record| record["sequence"].as_u64().unwrap()));
        sequences.sort_unstable();
        assert_eq!(sequences, Vec::from_iter(1..=last));
    }
}
