//! The cluster's time is that of the majority of the clocks.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::time::Instant;

use super::*;

const START_MS: u64 = 1_700_000_000_000;
const HOUR_MS: u64 = 3_600_000;

#[derive(Debug)]
struct TestClock {
    began: Instant,
    hours_ahead: AtomicU64,
}

impl crate::WallClock for TestClock {
    fn now_ms(&self) -> u64 {
        START_MS + self.began.elapsed().as_millis() as u64 + self.hours_ahead.load(Ordering::Relaxed) * HOUR_MS
    }
}

fn hours(node: &Node) -> u64 {
    node.group.read(|state| (state.clock.stamp_ms - START_MS) / HOUR_MS)
}

#[tokio::test(start_paused = true)]
async fn the_time_follows_the_majority_and_not_the_leader() {
    let network = Arc::new(TestNetwork::default());
    let began = Instant::now();
    let clocks = [(); 3].map(|()| Arc::new(TestClock { began, hours_ahead: AtomicU64::new(0) }));
    let set = |hours: [u64; 3]| clocks.iter().zip(hours).for_each(|(it, h)| it.hours_ahead.store(h, Ordering::Relaxed));

    let mut nodes: Vec<Node> = Vec::new();
    for (n, clock) in (0..).zip(&clocks) {
        let node = Node::start_with_clock(&network, &SuperSetup::new(n), n == 0, |_| {}, clock.clone()).await;
        if let Some(first) = nodes.first() {
            add_voter(first, &node).await;
        }
        nodes.push(node);
    }

    for (ahead, expected) in [([9, 0, 0], 0), ([9, 2, 2], 2), ([9, 1, 1], 1)] {
        set(ahead);
        // The clock is paused, so this passes at once.
        tokio::time::sleep(Duration::from_secs(5)).await;
        in_time(nodes[0].group.propose(join(expected as u16))).await.unwrap().unwrap();
        assert_eq!(hours(&nodes[0]), expected, "{ahead:?}");
    }

    // After two hours of downtime, each super in turn has the wrong clock.
    for (ahead, expected) in [([9, 3, 3], 3), ([5, 9, 5], 5), ([7, 7, 9], 7)] {
        let mut setups = Vec::new();
        for node in nodes.drain(..) {
            setups.push(node.kill().await);
        }

        set(ahead);
        for (setup, clock) in setups.iter().zip(&clocks) {
            nodes.push(Node::start_with_clock(&network, setup, false, |_| {}, clock.clone()).await);
            if let [alone] = &nodes[..] {
                assert_eq!(alone.group.certain_now_ms(), None, "its time lags by the downtime");
            }
        }

        let leader = &nodes[leader(&nodes).await];
        assert_eq!(hours(leader), expected, "{ahead:?}");
        assert_eq!(leader.group.certain_now_ms().map(|ms| (ms - START_MS) / HOUR_MS), Some(expected), "{ahead:?}");
    }
}
