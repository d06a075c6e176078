//! Transfers leadership when no majority answers this leader in time.
//!
//! A leader's lease begins when it sends a heartbeat. If the answers arrive only after the lease has ended,
//! the leader accepts no commands. The others still receive its heartbeats and never elect another leader,
//! so the group would stall for as long as the connection is slow.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics};
use tokio::time::{Instant, sleep};

use super::{Core, Inner};
use crate::types::Types;

/// How long a leader waits for a majority to answer, in election timeouts. A busy machine should not lose leadership at
/// once.
const ELECTION_TIMEOUTS: u32 = 4;

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn watch_answers(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let election_timeout = inner.timing.election_max;
            let mut answered_at = None;
            let mut last_target = None;

            loop {
                sleep(election_timeout).await;
                let metrics = core.raft.metrics().borrow_watched().clone();
                if !metrics.state.is_leader() {
                    answered_at = None;
                    continue;
                }

                // A majority answered this leader when it was elected, so the time counts from there or from its last lease.
                let (vote, since) = *answered_at.get_or_insert_with(|| (metrics.vote, Instant::now()));
                if vote != metrics.vote {
                    answered_at = Some((metrics.vote, Instant::now()));
                    continue;
                }

                let answer_timeout = election_timeout * ELECTION_TIMEOUTS;
                if metrics.last_quorum_acked.is_some_and(|acked| acked.elapsed() < inner.timing.lease()) {
                    answered_at = Some((vote, Instant::now()));
                    continue;
                }
                if since.elapsed() < answer_timeout {
                    continue;
                }

                last_target = voter_with_longest_log(core, &metrics, last_target);
                let Some(to) = last_target else { continue };
                tracing::warn!(
                    replica = to,
                    "no majority of the supers answers this leader in time; transferring leadership"
                );
                if core.raft.trigger().transfer_leader(to).await.is_err() {
                    return;
                }

                answered_at = None;
                sleep(answer_timeout).await;
            }
        };
        inner.until_stopping(run).await;
    }
}

/// The transfer target: the other voter with the longest log, but not the last one asked if there is a choice.
pub(super) fn voter_with_longest_log(
    core: &Core,
    metrics: &RaftMetrics<Types>,
    last_target: Option<u64>,
) -> Option<u64> {
    let voters = metrics.membership_config.membership().voter_ids().filter(|id| *id != core.id);
    voters.max_by_key(|id| {
        let at = metrics.replication.as_ref().and_then(|all| all.get(id)).copied().flatten();
        (last_target != Some(*id), at.map(|at| at.index))
    })
}
