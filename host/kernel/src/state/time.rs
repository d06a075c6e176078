//! The cluster's time.

use super::{Part, State};
use crate::LogIndex;
use crate::base::limits::UNCONFIRMED_JUMP_MS;
use crate::model::time::{ClockOffsets, ClusterTime, TimeCorrections};

impl Part<ClusterTime> {
    /// Like [`State::advance_time`], for a command that is refused if it was made before the last rewind.
    pub(crate) fn advance(&mut self, now_ms: u64) -> u64 {
        let now_ms = self.stamp_ms.max(now_ms);
        self.0.stamp_ms = now_ms;
        if let Some(corrections) = &mut self.0.corrections {
            corrections.jumps.retain(|jump| now_ms < jump.at_ms.saturating_add(UNCONFIRMED_JUMP_MS));
        }
        now_ms
    }

    /// Sets the time, even to an earlier one.
    pub(crate) const fn jump_to(&mut self, now_ms: u64) {
        self.0.stamp_ms = now_ms;
    }

    /// Forgets how the clocks of the supers differ, because a restored cluster has other supers.
    pub(crate) fn forget_offsets(&mut self) {
        if let Some(corrections) = &mut self.0.corrections {
            corrections.clocks = ClockOffsets::default();
        }
    }

    /// The corrections, which the command at `index` changes.
    pub(crate) fn corrections_mut(&mut self, index: LogIndex) -> &mut TimeCorrections {
        let corrections = self.0.corrections.get_or_insert_default();
        corrections.changed_at = index;
        corrections
    }
}

impl State {
    /// Advances the cluster's time to a leader's `now_ms`, and returns it. An earlier `now_ms` changes nothing.
    pub(crate) fn advance_time(&mut self, now_ms: u64) -> u64 {
        if self.is_stale_stamp(now_ms) { self.clock.stamp_ms } else { self.clock.advance(now_ms) }
    }
}
