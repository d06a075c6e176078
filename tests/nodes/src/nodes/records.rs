//! Tests users' records in whole nodes: a follower accepts them, supers order them, a quorum signs them, and all nodes
//! store them.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use api::directory::Directory;
use follower::FollowerPart;
use http_body_util::BodyExt as _;
use kernel::Operation;
use kernel::model::records::Verdict;
use serde_json::Value;
use store::Disk;

use super::http;
use super::*;
use crate::kit::cluster::operate;
use crate::kit::records::{
    TestValidator, part, start_cluster, stop_all, submit, wait_for_value, wait_until_attached, wait_until_stored,
};

mod closed;
mod description;
mod disks;
mod host_names;
mod idempotency;
mod unsealed;

#[tokio::test(flavor = "multi_thread")]
async fn a_record_is_signed_by_a_quorum_and_stored_by_every_node() {
    let (cluster, validators) = start_cluster(1, 4).await;
    let followers = cluster.followers(2).await;

    let (first, sequence) = submit(&followers[0], "hello").await;
    assert_eq!(sequence, 1);
    let (second, sequence) = submit(validators[1].node(), "world").await;
    assert_eq!(sequence, 2);

    for digest in [first, second] {
        for node in validators.iter().map(TestValidator::node).chain(&followers) {
            let found = wait_until_stored(node, digest).await;
            assert_eq!(found.proof.verdict, Verdict::Signed);
            assert!(found.proof.certificate.signatures.len() >= 3);
        }
    }

    // The default policy's limit equals the maximum size of a body, so the longest record is signed too.
    let longest_body = "x".repeat(65_536);
    let (longest, _) = submit(&followers[1], &longest_body).await;
    let found = wait_until_stored(&followers[0], longest).await;
    assert_eq!(found.proof.verdict, Verdict::Signed);

    let leader = cluster.leader().await;
    let (signed, pending) = leader.read(|state| (state.records.counters.signed, state.records.index.pending.len()));
    assert_eq!((signed, pending), (3, 0));
    stop_all(cluster, validators, followers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_validator_of_four_may_be_down_and_catches_up_later() {
    let (cluster, mut validators) = start_cluster(1, 4).await;
    let follower = cluster.follower(1).await;
    wait_until_stored(&follower, submit(&follower, "before").await.0).await;

    validators[2].node.take().unwrap().kill().await;
    let mut missed = Vec::new();
    for number in 0..6 {
        let digest = submit(&follower, &format!("missed {number}")).await.0;
        wait_until_stored(&follower, digest).await;
        missed.push(digest);
    }

    validators[2].start().await;
    for digest in missed {
        wait_until_stored(validators[2].node(), digest).await;
    }

    let after = submit(&follower, "after").await.0;
    wait_until_stored(validators[2].node(), after).await;
    stop_all(cluster, validators, vec![follower]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_sealed_although_its_collector_withholds_the_certificate_or_is_mute() {
    let (cluster, validators) = start_cluster(1, 4).await;
    let follower = cluster.follower(1).await;
    wait_until_stored(&follower, submit(&follower, "before").await.0).await;

    for fault in [0, 1] {
        let faults = &validators[0].faults;
        let kinds = [&faults.withholds_certificate, &faults.mute];
        kinds[fault].store(true, Ordering::Relaxed);
        // Each validator is the collector once in four batches in a row.
        for number in 0..4 {
            wait_until_stored(&follower, submit(&follower, &format!("{fault} {number}")).await.0).await;
        }
        kinds[fault].store(false, Ordering::Relaxed);
    }

    let leader = cluster.leader().await;
    let (set, refused) = leader.read(|state| (state.records.validators.set.len(), state.records.counters.refused));
    assert_eq!((set, refused), (4, 0), "no validator was reported");
    stop_all(cluster, validators, vec![follower]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_on_which_validators_disagree_are_refused_and_hold_up_no_other() {
    let (cluster, validators) = start_cluster(1, 4).await;
    let follower = cluster.follower(1).await;
    wait_until_stored(&follower, submit(&follower, "before").await.0).await;
    for validator in &validators[..2] {
        validator.faults.has_small_stack.store(true, Ordering::Relaxed);
    }

    // The status reports a policy that accepts nothing, but not a single bad record.
    let records = async || http::get(cluster.supers[0].node(), "/v1/status").await["records"].take();
    for (number, expected) in ["ok", "ok", "failing policy"].into_iter().enumerate() {
        wait_until_stored(&follower, submit(&follower, &format!("deep alone {number}")).await.0).await;
        assert_eq!(records().await, expected);
    }

    // These are more batches than the leader sends at a time.
    let mut pairs = Vec::new();
    for number in 0..10 {
        let [deep, flat] = ["deep", "flat"].map(|kind| format!("{kind} {number}"));
        pairs.push(tokio::join!(submit(&follower, &deep), submit(&follower, &flat)));
    }

    for ((deep, _), (flat, _)) in pairs {
        assert_eq!(wait_until_stored(&follower, deep).await.proof.verdict, Verdict::Refused("policy_fault".into()));
        assert_eq!(wait_until_stored(&follower, flat).await.proof.verdict, Verdict::Signed);
    }
    assert_eq!(
        cluster.leader().await.read(|state| state.records.validators.set.len()),
        4,
        "no validator has equivocated"
    );
    stop_all(cluster, validators, vec![follower]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collector_that_signs_conflicting_roots_is_removed() {
    let (cluster, validators) = start_cluster(1, 4).await;
    let follower = cluster.follower(1).await;
    wait_until_stored(&follower, submit(&follower, "before").await.0).await;

    let liar = validators[0].key.id();
    validators[0].faults.sends_wrong_root.store(true, Ordering::Relaxed);
    let leader = cluster.leader().await;
    // As the collector, the validator signs a wrong root. When another validator collects, it signs the correct one.
    // The two signatures prove the equivocation.
    // A collector stops at a quorum, so it sees the second signature only if that is not the last to arrive.
    let reported = timeout(HANG, async {
        let mut number = 0;
        while leader.read(|state| state.records.validators.get(&liar).is_some()) {
            wait_until_stored(&follower, submit(&follower, &format!("{number}")).await.0).await;
            number += 1;
        }
    });
    reported.await.expect("the equivocation was not reported");

    let left: Vec<NodeId> =
        leader.read(|state| state.records.validators.set.iter().map(|validator| validator.node).collect());
    assert_eq!(left.len(), 3, "only one validator was removed: {left:?}");
    wait_until_stored(&follower, submit(&follower, "after").await.0).await;
    stop_all(cluster, validators, vec![follower]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_and_the_set_of_validators_may_change_while_batches_are_open() {
    let (mut cluster, mut validators) = start_cluster(3, 4).await;
    let followers = cluster.followers(2).await;
    wait_until_stored(&followers[0], submit(&followers[0], "before").await.0).await;

    let mut all = Vec::new();
    for number in 0..4 {
        all.push(submit(&followers[0], &format!("first {number}")).await.0);
    }

    let (leads, _) = cluster.leading().await;
    cluster.kill(leads).await;
    for number in 0..4 {
        all.push(submit(&followers[1], &format!("second {number}")).await.0);
    }

    operate(&cluster, Operation::RemoveValidator(validators[3].key.id())).await;
    for number in 0..4 {
        all.push(submit(&followers[0], &format!("third {number}")).await.0);
    }

    cluster.start(leads).await;
    for digest in &all {
        for follower in &followers {
            wait_until_stored(follower, *digest).await;
        }
    }

    let mut sequences = BTreeSet::new();
    for digest in &all {
        let sequence = wait_until_stored(&followers[0], *digest).await.proof.sequence();
        assert!(sequences.insert(sequence), "two records have one number");
    }

    let removed = validators.remove(3);
    removed.node.unwrap().stop().await.unwrap();
    stop_all(cluster, validators, followers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_that_lost_its_disk_signs_waiting_batches_in_their_next_attempt() {
    let (cluster, mut validators) = start_cluster(3, 3).await;
    let follower = cluster.follower(1).await;

    let lost = &mut validators[0];
    for loss in 0..2 {
        lost.node.take().unwrap().kill().await;
        // More batches wait than the leader sends at a time.
        let mut waiting = Vec::new();
        for number in 0..10 {
            waiting.push(submit(&follower, &format!("{loss} {number}")).await.0);
        }

        lost.disk = Disk::memory();
        lost.start().await;
        for digest in waiting {
            assert_eq!(wait_until_stored(&follower, digest).await.proof.certificate.attestation.attempt, 1);
        }
        let later = wait_until_stored(lost.node(), submit(&follower, "later").await.0).await;
        assert_eq!(later.proof.certificate.attestation.attempt, 0);
    }

    stop_all(cluster, validators, vec![follower]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_follower_joins_through_a_bootstrap_node_and_then_works_without_it() {
    let (cluster, validators) = start_cluster(1, 1).await;
    let mut config = Config::in_memory(Role::Bootstrap, "bootstrap-1", &cluster.folder("bootstrap-1"));
    config.supers = cluster.addresses();
    let key = Some(NodeKey::from_seed(&[90; 32]));
    let bootstrap = node::start(config, StartOptions { key, ..StartOptions::default() }).await.unwrap();
    let at = bootstrap.grpc_address().unwrap();
    let to = PeerAddress { key: Some(bootstrap.context().node), host: at.ip().to_string(), port: at.port() };

    let mut config = Config::in_memory(Role::Follower, "newcomer", &cluster.folder("newcomer"));
    config.bootstrap = vec![to.clone()];
    let key = Some(NodeKey::from_seed(&[91; 32]));
    let newcomer = timeout(HANG, node::start(config, StartOptions { key, ..StartOptions::default() })).await;
    let newcomer = newcomer.unwrap().unwrap();
    let mut view = newcomer.context().part::<FollowerPart>().unwrap().view.clone();
    timeout(HANG, view.wait_for(|view| view.is_attached())).await.unwrap().unwrap();

    bootstrap.kill().await;
    wait_until_stored(&newcomer, submit(&newcomer, "hello").await.0).await;
    timeout(HANG, view.wait_for(|view| view.is_attached())).await.unwrap().unwrap();

    // A node with another cluster name gets no directory.
    let mut config = Config::in_memory(Role::Validator, "stranger", &cluster.folder("stranger"));
    config.cluster_id = "elsewhere".into();
    config.supers = cluster.addresses();
    let options = StartOptions { key: Some(NodeKey::from_seed(&[92; 32])), ..StartOptions::default() };
    let start = Box::pin(node::start(config, options));
    assert!(timeout(Duration::from_secs(2), start).await.is_err(), "it waits for its own cluster");
    stop_all(cluster, validators, vec![newcomer]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_learns_of_validators_that_are_added_later() {
    let (cluster, mut validators) = start_cluster(1, 1).await;
    let follower = cluster.follower(1).await;
    wait_until_stored(&follower, submit(&follower, "one").await.0).await;

    for number in 2..=4 {
        validators.push(TestValidator::start_new(number, &cluster).await);
    }

    let mut directory = part(&follower).directory;
    let is_complete = |directory: &Option<Arc<Directory>>| {
        directory.as_ref().is_some_and(|directory| directory.validators.set.len() == 4)
    };
    timeout(HANG, directory.wait_for(is_complete)).await.unwrap().unwrap();
    for validator in &validators {
        wait_until_attached(validator, 1).await;
    }

    let found = wait_until_stored(&follower, submit(&follower, "four").await.0).await;
    assert_eq!((found.proof.certificate.attestation.set_version, found.proof.certificate.signatures.len()), (4, 3));
    stop_all(cluster, validators, vec![follower]).await;
}

/// Reads the existing records from the watch route. Returns each record with its event id.
async fn watch_records(node: &Node, query: &str) -> Vec<(String, Value)> {
    let route = format!("/v1/records/watch?follow=false{query}");
    let body = timeout(HANG, http::open(node, &route)).await.unwrap().into_body();
    let text = timeout(HANG, body.collect()).await.unwrap().unwrap().to_bytes();
    events(std::str::from_utf8(&text).unwrap())
}

/// Like [`watch_records`], but over gRPC.
async fn watch_records_over_grpc(
    node: &Node,
    after: &str,
    author: &str,
) -> Result<Vec<(String, Value)>, tonic::Status> {
    let mut client = grpc_reader(node).await;
    let request = wire::pb::WatchRequest { after: after.into(), author: author.into(), no_follow: true };
    let mut records = timeout(HANG, client.watch(request)).await.unwrap()?.into_inner();
    let mut found = Vec::new();
    while let Some(event) = timeout(HANG, records.message()).await.unwrap()? {
        found.push((event.id, serde_json::from_str(&event.record).unwrap()));
    }
    Ok(found)
}

async fn grpc_reader(node: &Node) -> wire::pb::records_client::RecordsClient<tonic::transport::Channel> {
    let address = format!("http://{}", node.rest_address());
    let channel = tonic::transport::Endpoint::from_shared(address).unwrap().connect().await.unwrap();
    wire::pb::records_client::RecordsClient::new(channel)
}

fn events(text: &str) -> Vec<(String, Value)> {
    let field =
        |block: &str, name: &str| block.lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()));
    let blocks = text.split("\n\n").filter(|block| block.contains("event: record"));
    blocks
        .map(|block| (field(block, "id:").unwrap(), serde_json::from_str(&field(block, "data:").unwrap()).unwrap()))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_returns_every_record_as_it_is_sealed() {
    let (cluster, validators) = start_cluster(1, 4).await;
    let follower = cluster.follower(1).await;
    let mut digests = Vec::new();
    for number in 0..5 {
        digests.push(submit(&follower, &format!("{number}")).await.0);
    }
    for digest in &digests {
        for node in [&follower, validators[0].node()] {
            wait_until_stored(node, *digest).await;
        }
    }

    let all = watch_records(&follower, "&after=0").await;
    let mut found: Vec<&str> = all.iter().map(|(_, record)| record["digest"].as_str().unwrap()).collect();
    found.sort_unstable();
    let mut expected: Vec<String> = digests.iter().map(ToString::to_string).collect();
    expected.sort_unstable();
    assert_eq!(found, expected);
    assert!(all.iter().all(|(_, record)| record["state"] == "signed" && record["certificate"].is_object()));

    // All nodes return the same, except that a super no longer has the bodies.
    assert_eq!(watch_records(validators[0].node(), "&after=0").await, all);
    let from_super = watch_records(cluster.supers()[0], "&after=0").await;
    let ids = |all: &[(String, Value)]| all.iter().map(|(id, _)| id.clone()).collect::<Vec<_>>();
    assert_eq!(ids(&from_super), ids(&all));
    assert!(from_super.iter().all(|(_, record)| record["body"].is_null() && record["certificate"].is_object()));

    // A reader that reconnects continues after its last record. A reader without a position starts with new records.
    assert_eq!(watch_records(&follower, &format!("&after={}", all[1].0)).await, all[2..]);
    assert_eq!(watch_records(&follower, "").await, []);

    let author = all[0].1["author"].as_str().unwrap();
    assert_eq!(watch_records(&follower, &format!("&after=0&author={author}")).await, all);
    assert_eq!(watch_records(&follower, &format!("&after=0&author={}", follower.context().node)).await, []);

    for (node, over_rest) in [(&follower, &all), (validators[0].node(), &all), (cluster.supers()[0], &from_super)] {
        let over_grpc = watch_records_over_grpc(node, "0", author).await.unwrap();
        assert_eq!(&over_grpc, over_rest);
        assert_eq!(watch_records_over_grpc(node, &all[1].0, "").await.unwrap(), over_rest[2..]);
    }

    let refused = watch_records_over_grpc(&follower, "soon", "").await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::InvalidArgument);
    assert!(refused.message().contains("`soon` is not the id of a record's event"), "{refused}");
    let refused = http::get(&follower, "/v1/records/watch?after=soon").await;
    assert!(refused["detail"].as_str().unwrap().contains("`soon` is not the id of a record's event"), "{refused}");

    for node in [&follower, cluster.supers()[0]] {
        let mut live = http::open(node, "/v1/records/watch").await.into_body();
        let digest = submit(&follower, &format!("live on {}", node.context().name)).await.0;
        let seen = timeout(HANG, async {
            let mut text = String::new();
            loop {
                let frame = live.frame().await.unwrap().unwrap();
                text.push_str(std::str::from_utf8(frame.data_ref().unwrap()).unwrap());
                if let Some((_, record)) = events(&text).first().filter(|_| text.ends_with("\n\n")) {
                    return record["digest"].clone();
                }
            }
        });
        assert_eq!(seen.await.unwrap(), digest.to_string());
    }

    // A stream begins with its position. A client that loses its connection before the first record resumes from there.
    let mut live = http::open(&follower, "/v1/records/watch").await.into_body();
    let first = live.frame().await.unwrap().unwrap().into_data().unwrap();
    drop(live);
    let first = std::str::from_utf8(&first).unwrap();
    let start = first.lines().find_map(|line| line.strip_prefix("id: ")).unwrap();

    let digest = submit(&follower, "while a client reconnects").await.0;
    wait_until_stored(&follower, digest).await;
    let missed = watch_records(&follower, &format!("&after={start}")).await;
    assert_eq!(missed.last().unwrap().1["digest"], digest.to_string());

    let mut client = grpc_reader(&follower).await;
    let mut live = client.watch(wire::pb::WatchRequest::default()).await.unwrap().into_inner();
    let digest = submit(&follower, "live over gRPC").await.0;
    // The record that was live on the super may arrive first, because the follower stores it a moment later.
    while !timeout(HANG, live.message()).await.unwrap().unwrap().unwrap().record.contains(&digest.to_string()) {}

    // An unknown gRPC service is rejected with the name of the known one.
    let channel = tonic::transport::Endpoint::from_shared(format!("http://{}", follower.rest_address())).unwrap();
    let mut client = wire::pb::keeper_client::KeeperClient::new(channel.connect().await.unwrap());
    let refused = client.fetch(wire::pb::FetchRequest::default()).await.unwrap_err();
    assert_eq!(
        (refused.code(), refused.message().contains("gRPC supports only pingward.v1.Records")),
        (tonic::Code::Unimplemented, true)
    );

    stop_all(cluster, validators, vec![follower]).await;
}
