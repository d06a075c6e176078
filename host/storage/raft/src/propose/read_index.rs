//! Waits until this replica has applied all that the leader has committed, which makes a read linearizable.

use std::sync::Arc;
use std::time::Duration;

use kernel::LogIndex;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{Fatal, LinearizableReadError, RaftError};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout, timeout_at};

use super::{PREVIOUS_CALL_WAIT, PROPOSE_TIMEOUT, while_awaited};
use crate::group::{Core, GroupError, Inner};
use crate::messages::calls::LeaderAnswer;
use crate::types::{RaftPlace, Types};

impl Inner {
    /// Callers share a read only if it begins after their call. An earlier one could miss an acknowledged command.
    pub(crate) async fn linearizable(inner: &Arc<Self>) -> Result<LogIndex, GroupError> {
        let (result, read) = oneshot::channel();
        let is_first = {
            let mut waiting = inner.waiting.reads.lock();
            waiting.push(result);
            waiting.len() == 1
        };
        if is_first {
            inner.spawn(Box::pin(Self::read_for_waiting(Arc::clone(inner))));
        }
        read.await.unwrap_or(Err(GroupError::Stopped))
    }

    async fn read_for_waiting(inner: Arc<Self>) {
        // Reads gather while the previous one runs. If that one is slow, this one goes ahead without the lock.
        let _lock = timeout(PREVIOUS_CALL_WAIT, inner.waiting.read_lock.lock()).await;
        // Tasks that are ready to run join this read.
        tokio::task::yield_now().await;
        let mut results = std::mem::take(&mut *inner.waiting.reads.lock());
        let Some(applied) = while_awaited(&mut results, inner.catch_up()).await else { return };
        for result in results {
            let _has_given_up = result.send(applied);
        }
    }

    /// Gets the leader's read index, and waits until it is applied here.
    async fn catch_up(&self) -> Result<LogIndex, GroupError> {
        let core = self.core()?;
        let deadline = Instant::now() + PROPOSE_TIMEOUT;
        let mut metrics = core.raft.server_metrics();
        let mut known_leader = None;

        loop {
            let read_index = match known_leader.take() {
                Some(leader) if leader != core.id => match core.replica(leader) {
                    Some(replica) => {
                        let call = Box::pin(self.calls.read_index(core.route(leader), &replica, deadline));
                        let called = self.call_leader(core.route(leader), &replica, Duration::ZERO, call).await;
                        called.unwrap_or_else(|error| {
                            tracing::debug!(%error, "the leader did not return a read index");
                            LeaderAnswer::NotLeader(None)
                        })
                    }
                    None => LeaderAnswer::NotLeader(None),
                },
                _ => self.local_read_index(core).await.map_err(|_| core.stop_error())?,
            };

            match read_index {
                LeaderAnswer::Answer(None) => return Ok(LogIndex(0)),
                LeaderAnswer::Answer(Some(place)) => {
                    let applied = self.wait_until_applied(core, place, deadline).await;
                    // The entries that were applied meanwhile may have shown that the state is wrong.
                    return self.core().and(applied);
                }
                LeaderAnswer::NotLeader(leader) => known_leader = leader.filter(|leader| *leader != core.id),
            }

            if known_leader.is_none() {
                self.pause(&mut metrics, deadline).await;
                if self.stopping.is_cancelled() {
                    return Err(GroupError::Stopped);
                }
            }
            if Instant::now() >= deadline {
                return Err(GroupError::NoLeader);
            }
        }
    }

    /// The last entry that a read must see, if this replica leads. A majority has to confirm that it still leads, so
    /// the result does not depend on any clock.
    pub(crate) async fn local_read_index(&self, core: &Core) -> Result<LeaderAnswer<Option<RaftPlace>>, Fatal<Types>> {
        match core.raft.get_read_log_id(ReadPolicy::ReadIndex).await {
            Ok((until, _)) => Ok(LeaderAnswer::Answer(Some(*until.log_id()))),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Ok(LeaderAnswer::NotLeader(forward.leader_id))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Ok(LeaderAnswer::NotLeader(None)),
            Err(RaftError::Fatal(fatal)) => Err(fatal),
        }
    }

    async fn wait_until_applied(
        &self,
        core: &Core,
        until: RaftPlace,
        deadline: Instant,
    ) -> Result<LogIndex, GroupError> {
        let mut metrics = core.raft.data_metrics();
        let reached = async {
            loop {
                let applied = metrics.borrow_and_update().last_applied;
                if applied.is_some_and(|applied| applied.index >= until.index) {
                    return Ok(LogIndex(until.index));
                }
                metrics.changed().await.map_err(|_| core.stop_error())?;
            }
        };
        timeout_at(deadline, reached).await.unwrap_or(Err(GroupError::NoLeader))
    }
}
