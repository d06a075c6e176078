//! The doubts about the cluster's time.

use crate::State;
use crate::base::limits::STALE_STAMPS_MS;

impl State {
    /// If the supers have a reason to doubt the cluster's time: the offset that may correct it, ms.
    pub fn suspected_offset_ms(&self) -> Option<i64> {
        // A single super cannot check its jump forward. A jump back only undoes one.
        let jump_ms = self.clock.large_jump_ms().filter(|size_ms| self.group.seats.len() == 1 && *size_ms > 0);
        self.clock
            .majority_offset_ms()
            .or(self.clock.clock_offsets_ms().first().copied())
            .or(jump_ms.map(|size_ms| -size_ms))
    }

    /// Whether a command was stamped before the last rewind, and entered the log after it.
    pub(crate) fn is_stale_stamp(&self, now_ms: u64) -> bool {
        self.clock.last_rewind().is_some_and(|rewind| {
            self.rounds.settled_ms < rewind.to_ms.saturating_add(STALE_STAMPS_MS)
                && now_ms > rewind.to_ms.midpoint(rewind.from_ms)
        })
    }
}
