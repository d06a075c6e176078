//! The leader reads the clocks of the voters, and proposes what the kernel derives from them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use kernel::base::limits::LARGE_JUMP_MS;
use kernel::rules::time::clock::{OwnClock, Reading, Stamp, StateTime};
use kernel::{Command, State};
use store::Replica;
use tokio::time::{Instant, sleep, timeout_at};

use super::{Core, Group, Inner};

/// Pause between two comparisons.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time for a reading, including a new connection. It also limits the error of a reading.
const READ_WITHIN: Duration = Duration::from_secs(3);

/// The voters for whose clocks a comparison waits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answers {
    All,
    /// A super that is down must not delay the start of a term.
    Majority,
}

impl Group {
    /// The timestamp for a command that is derived from `state`. Call this within [`Group::read`]: the stamp then
    /// cannot be older than a rewind of the time that the state contains.
    pub fn stamp_in(&self, state: &State) -> Stamp {
        self.inner.time.observe(state.group.applied.0, StateTime::of(state));
        self.stamp()
    }

    /// How this machine's clock relates to the cluster's time.
    pub fn own_clock(&self) -> OwnClock {
        self.inner.time.own_clock()
    }

    /// Lets the time follow the clock of a single super now, so that no round is settled by the time before a jump.
    pub fn follow_own_clock(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Ok(core) = self.inner.core()
                && self.stamp().off_ms.is_some()
                && other_voters(core).is_empty()
            {
                self.inner.compare_clocks(core, Answers::All).await;
            }
        })
    }
}

impl Inner {
    /// Runs until the group stops.
    pub(crate) async fn watch_clocks(inner: Arc<Self>) {
        let run = async {
            let Some(core) = inner.running().await else { return };
            loop {
                sleep(INTERVAL).await;
                let leads = inner.leadership.borrow().ready;
                if leads {
                    inner.compare_clocks(core, Answers::All).await;
                }
            }
        };
        inner.until_stopping(run).await;
    }

    /// A command that fails is not retried, because the next comparison leads to a new one.
    pub(super) async fn compare_clocks(&self, core: &Core, answers: Answers) {
        let others = self.read_clocks(core, answers).await;
        let Some(adjust) = self.view.read(|state| self.time.compare(state, &others)) else { return };
        let jump_ms = adjust.jump_ms;
        let reply = self.propose_locally(core, &Command::AdjustTime(adjust).into()).await;
        if jump_ms == 0 || !matches!(reply, Some(Ok(Ok(_)))) {
            return;
        }

        if jump_ms.unsigned_abs() >= LARGE_JUMP_MS {
            tracing::warn!(jump_ms, "the cluster's time jumped with the supers' clocks; check that they are right");
        } else {
            tracing::info!(jump_ms, "the cluster's time jumped with the supers' clocks");
        }
    }

    async fn read_clocks(&self, core: &Core, answers: Answers) -> Vec<Reading> {
        let voters = other_voters(core);
        let deadline = Instant::now() + READ_WITHIN;
        let mut calls = FuturesUnordered::new();
        for (id, replica) in &voters {
            calls.push(self.calls.read_clock(core.route(*id), replica, deadline));
        }

        let needed = if answers == Answers::All { voters.len() } else { voters.len().div_ceil(2) };
        let mut received = Vec::new();
        while received.len() < needed
            && let Ok(Some(answer)) = timeout_at(deadline, calls.next()).await
        {
            received.extend(answer.ok().map(|clock_ms| (clock_ms, Instant::now())));
        }

        let current = |(clock_ms, at): (u64, Instant)| {
            let age_ms = u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
            Reading::Clock(clock_ms.saturating_add(age_ms))
        };
        let mut readings: Vec<Reading> = received.into_iter().map(current).collect();
        readings.resize(voters.len(), Reading::Missing);
        readings
    }
}

fn other_voters(core: &Core) -> Vec<(u64, Replica)> {
    let members = core.members();
    let others = members.membership().voter_ids().filter(|id| *id != core.id);
    others.filter_map(|id| Some((id, core.replica(id)?))).collect()
}
