//! Commands that are proposed during a commit wait for it, and share the next one.

use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use super::*;

/// Proposes four commands to a leader with this round trip, one in each ms. Returns the writes to the leader's log: the
/// time of each in ms, and its number of entries.
async fn writes_with_round_trip(round_trip_ms: u64) -> Vec<(u128, u64)> {
    let (network, nodes) = group(3).await;
    let leader = &nodes[0].group;
    network.set_delay(key(0), Duration::from_millis(round_trip_ms / 2));
    sleep(Duration::from_secs(1)).await;

    let mut metrics = leader.inner.core().unwrap().raft.metrics();
    let first = metrics.borrow_watched().last_log_index.unwrap();
    let began = Instant::now();
    let proposals = futures_util::future::join_all((0..4).map(|n| async move {
        sleep(Duration::from_millis(n.into())).await;
        assert_eq!(leader.propose(join(n)).await, Ok(Ok(Reply::Joined { new: true })));
    }));

    let mut writes = Vec::new();
    let record = async {
        let mut written = first;
        while written < first + 4 {
            metrics.changed().await.unwrap();
            let last = metrics.borrow_watched().last_log_index.unwrap();
            if last > written {
                writes.push((began.elapsed().as_millis(), last - written));
                written = last;
            }
        }
    };
    in_time(async { tokio::join!(proposals, record) }).await;
    writes
}

#[tokio::test(start_paused = true)]
async fn a_lone_command_does_not_wait_and_those_behind_it_share_a_commit() {
    assert_eq!(writes_with_round_trip(6).await, [(0, 1), (6, 3)]);
}

#[tokio::test(start_paused = true)]
async fn commands_wait_at_most_10_ms_for_a_slow_commit() {
    assert_eq!(writes_with_round_trip(40).await, [(0, 1), (11, 3)]);
}
