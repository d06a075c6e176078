//! Appends whose entries do not follow each other.

use openraft::async_runtime::WatchReceiver as _;
use store::{LogEntry, LogPosition, Payload};
use wire::pb::raft_client::RaftClient;

use super::*;
use crate::messages::{write_place, write_vote};

#[tokio::test(start_paused = true)]
async fn an_append_with_a_gap_is_refused_and_the_replica_continues() {
    let (network, nodes) = group(2).await;
    in_time(nodes[1].group.linearizable()).await.unwrap();
    let sender = nodes[0].group.inner.core().unwrap();
    let receiver = nodes[1].group.inner.core().unwrap();

    let metrics = receiver.raft.metrics().borrow_watched().clone();
    let previous = write_place(metrics.last_applied.unwrap());
    let entry = |after: &u64| {
        let place = LogPosition { term: previous.term, index: previous.index + after };
        LogEntry { place, payload: Payload::Blank }.to_bytes().unwrap()
    };

    let to = sender.replica(receiver.id).unwrap();
    let mut client = RaftClient::new(crate::connect(rig::connector(&network, &nodes[0].setup), &to, Lane::Appends));
    for offsets in [&[2][..], &[1, 3], &[1, 1]] {
        let append = wire::pb::Append {
            route: Some(sender.route(receiver.id)),
            vote: Some(write_vote(metrics.vote)),
            previous: Some(previous),
            entries: offsets.iter().map(entry).collect(),
            introduction: Some(sender.introducer.build_introduction(None)),
            committed: None,
        };
        let mut answers = in_time(client.append(tokio_stream::once(append))).await.unwrap().into_inner();
        let refusal = in_time(answers.message()).await.unwrap_err();
        assert!(refusal.message().contains("in the place of entry"), "{offsets:?}: {refusal}");
    }

    in_time(nodes[0].group.propose(join(0))).await.unwrap().unwrap();
    nodes[1].wait_for_members(1).await;
}
