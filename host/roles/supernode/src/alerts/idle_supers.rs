//! The supers whose reports are missing, although they could take part in rounds.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kernel::{NodeId, RoundId, State};

/// A super that has started or joined reports within this many rounds, and this time.
const ROUNDS: u64 = 4;
const TIME: Duration = Duration::from_secs(20);

/// The round and the time since which each such super has not reported.
#[derive(Debug, Default)]
pub(super) struct IdleSupers(BTreeMap<NodeId, (RoundId, Instant)>);

impl IdleSupers {
    /// Returns each such super, and whether that has lasted. `is_ready` is false for one that compiles or is down.
    pub(super) fn update(&mut self, state: &State, is_ready: impl Fn(&NodeId) -> bool) -> BTreeMap<NodeId, bool> {
        let idle = state.group.seats.iter().filter(|row| !row.reported && is_ready(&row.holder.node));
        let now = (state.rounds.settled, Instant::now());
        self.0 = idle.map(|row| (row.holder.node, self.0.get(&row.holder.node).copied().unwrap_or(now))).collect();

        let since = self.0.iter();
        since.map(|(node, (round, time))| (*node, now.0.since(*round) >= ROUNDS && time.elapsed() >= TIME)).collect()
    }
}
