//! x

use crate::State;
use crate::base::limits::UNCONFIRMED_JUMP_MS;

impl State {
    /// Advances the cluster's time to a leader's `now_ms`, and returns it. An earlier `now_ms` changes nothing.
    pub(crate) fn advance_time(&mut self, now_ms: u64) -> u64 {
        if self.meta.is_stale_stamp(now_ms) { self.meta.stamp_ms } else { self.advance_time_unchecked(now_ms) }
    }

    /// The same, for a command that is refused if it was made before the last rewind.
    pub(crate) fn advance_time_unchecked(&mut self, now_ms: u64) -> u64 {
        let now_ms = self.meta.stamp_ms.max(now_ms);
        self.meta.stamp_ms = now_ms;
        if let Some(time) = &mut self.meta.time {
            time.jumps.retain(|jump| now_ms < jump.at_ms.saturating_add(UNCONFIRMED_JUMP_MS));
        }
        now_ms
    }
}
