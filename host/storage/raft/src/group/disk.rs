//! Transfers leadership when the disk of this leader does not answer.
//!
//! Heartbeats need no disk, so the others would keep following this leader while every command waits for its disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep};

use super::{Inner, Leadership, quorum_loss};

/// Least time without a finished write before a disk counts as stalled: a busy disk can pause for a second.
const MIN_STALL: Duration = Duration::from_secs(3);
/// The same limit in election timeouts. The longer of the two applies.
const STALL_TIMEOUTS: u32 = 2;

/// How long writes to one file have waited.
#[derive(Debug, Default)]
struct Stall {
    written: u64,
    since: Option<Instant>,
}

impl Stall {
    /// Takes the numbers of finished and of waiting writes. Returns for how long writes have waited without any of them
    /// finishing.
    fn update(&mut self, (written, waiting): (u64, u64)) -> Duration {
        if waiting == 0 || written != self.written {
            *self = Self { written, since: None };
        }
        if waiting == 0 { Duration::ZERO } else { self.since.get_or_insert_with(Instant::now).elapsed() }
    }
}

impl Inner {
    /// Watches the files of this replica, which are in `folder`. Runs until the group stops.
    pub(crate) async fn watch_disk(inner: Arc<Self>, folder: String) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            let stall_timeout = MIN_STALL.max(inner.timing.election_max * STALL_TIMEOUTS);
            let mut log = Stall::default();
            let mut state = Stall::default();
            // When the disk stopped answering, which replica was last asked to lead, and when.
            let mut stalled_since = None;
            let mut last_target = None;
            let mut transferred_at = None::<Instant>;

            loop {
                sleep(stall_timeout / 8).await;
                let stalled_for = log.update(core.machine.log().writes()).max(state.update(core.machine.writes()));
                let metrics = core.raft.metrics().borrow_watched().clone();
                inner.is_disk_stalled.store(stalled_for >= stall_timeout, Ordering::Release);

                if stalled_for < stall_timeout {
                    if let Some(since) = stalled_since.take() {
                        let seconds = Instant::now().duration_since(since).as_secs();
                        tracing::info!(folder, seconds, "the disk answers again");
                        // openraft accepts no commands after it has asked another replica to lead. A new election ends
                        // that state.
                        if last_target.take().is_some() && metrics.state.is_leader() {
                            let _stopped = core.raft.trigger().elect(false).await;
                        }
                        transferred_at = None;
                    }
                    continue;
                }

                let seconds = stalled_for.as_secs();
                let has_other_voters = metrics.membership_config.membership().voter_ids().any(|id| id != core.id);
                if stalled_since.is_none() {
                    stalled_since = Instant::now().checked_sub(stalled_for);
                    tracing::error!(
                        folder,
                        seconds,
                        only_super = !has_other_voters,
                        "the disk does not answer: nothing can be written; check the disk and its file system"
                    );
                }

                if !metrics.state.is_leader()
                    || !has_other_voters
                    || transferred_at.is_some_and(|at| at.elapsed() < stall_timeout)
                {
                    continue;
                }

                last_target = quorum_loss::voter_with_longest_log(core, &metrics, last_target);
                transferred_at = Some(Instant::now());
                let Some(to) = last_target else { continue };
                tracing::warn!(
                    folder,
                    replica = to,
                    "transferring leadership: the disk of this leader does not answer"
                );
                if core.raft.trigger().transfer_leader(to).await.is_err() {
                    return;
                }

                // openraft may have to wait for the disk before it can report a new leader. Until then, none is known.
                let term = inner.leadership.borrow().term;
                inner.set_leadership(Leadership { term, leader: None, ready: false });
            }
        };
        inner.until_stopping(run).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stall_is_counted_from_the_last_write_that_ended() {
        let mut stall = Stall::default();
        let second = Duration::from_secs(1);
        assert_eq!(stall.update((0, 0)), Duration::ZERO);

        tokio::time::advance(second * 9).await;
        assert_eq!(stall.update((0, 1)), Duration::ZERO, "an idle disk is not stalled");
        tokio::time::advance(second).await;
        assert_eq!(stall.update((0, 3)), second);

        tokio::time::advance(second).await;
        assert_eq!(stall.update((1, 2)), Duration::ZERO);
        tokio::time::advance(second).await;
        assert_eq!(stall.update((1, 2)), second);
        assert_eq!(stall.update((3, 0)), Duration::ZERO);
    }
}
