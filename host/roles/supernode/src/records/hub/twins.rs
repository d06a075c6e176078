//! Notices two machines with the key of one validator. Each new stream replaces the other's, again and again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use kernel::NodeId;

/// A validator whose connection breaks replaces its own stream once.
const REPLACEMENTS: u32 = 4;
/// The other machine returns well within this time.
const MAX_PAUSE: Duration = Duration::from_secs(20);

/// For each validator, the number of times in a row that it has replaced an open stream, and the last time.
#[derive(Debug, Default)]
pub(super) struct Replacements(BTreeMap<NodeId, (u32, Instant)>);

impl Replacements {
    /// Returns whether this replacement is the one that shows two machines.
    pub(super) fn note(&mut self, node: NodeId, now: Instant) -> bool {
        self.0.retain(|_, (_, last)| now.duration_since(*last) < MAX_PAUSE);
        let count = self.0.get(&node).map_or(1, |(count, _)| count.saturating_add(1));
        self.0.insert(node, (count, now));
        count == REPLACEMENTS
    }

    pub(super) fn twins(&self, now: Instant) -> BTreeSet<NodeId> {
        let lasting =
            self.0.iter().filter(|(_, (count, last))| *count >= REPLACEMENTS && now.duration_since(*last) < MAX_PAUSE);
        lasting.map(|(node, _)| *node).collect()
    }
}
