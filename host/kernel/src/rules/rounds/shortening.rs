//! The time that followers get to adapt to shorter rounds. See `protocol.md#change-of-length`.
//!
//! A follower derives its waits from the interval in its last welcome. Shorter rounds make two of them wrong:
//!
//! - A follower without a super may wait for minutes before it dials again, and no welcome can reach it. So its absence
//!   is excused until those waits have ended.
//! - A follower reconnects after three intervals without a ping. The protocol lets it apply a new interval to the time
//!   since its last ping, which may be an hour ago. So welcomes announce the shorter interval only after the first short
//!   round, in which each super has pinged the follower.
//!
//! Longer rounds need neither, because a wait that is too short only makes a follower dial again sooner.
//!
//! Not here: the early end of the last long round ([`Walk::shorten`](crate::observe::rounds::walk::Walk::shorten)).

use crate::base::limits::REFUSED_WAIT_MS;
use crate::model::rounds::Shortening;
use crate::{Feature, RoundId, Settings, State};

/// Longest time in which a follower reconnects, ms: its longest wait, and a minute for an attempt that stalls.
const MAX_RECONNECT_MS: u64 = REFUSED_WAIT_MS + 60_000;

impl State {
    /// Call this before `new` replaces the active settings for the round `next`.
    pub(crate) fn begin_shortening(&mut self, new: &Settings, next: RoundId) {
        let old = &self.settings.active;
        if !self.has(Feature::RoundLengthGrace) || new.interval_ms >= old.interval_ms {
            return;
        }

        // Each wait of a follower is shorter than a grace period. Waits from before an earlier change may be longer.
        let old_grace_ms = old.grace_rounds.saturating_mul(old.interval_ms).min(MAX_RECONNECT_MS);
        let left_ms = self.settings.shortening.map_or(old_grace_ms, |earlier| earlier.left_ms.max(old_grace_ms));
        self.settings.set_shortening(Some(Shortening { first_round: next, old_interval_ms: old.interval_ms, left_ms }));
    }

    /// Subtracts a settled round from the time that followers have left.
    pub(crate) fn advance_shortening(&mut self) {
        let passed_ms = self.shortest_settings().interval_ms;
        let Some(shortening) = self.settings.shortening else { return };
        let left_ms = shortening.left_ms.saturating_sub(passed_ms);
        self.settings.set_shortening(if left_ms == 0 { None } else { Some(Shortening { left_ms, ..shortening }) });
    }

    /// The interval that welcomes announce, ms.
    pub(crate) fn announced_interval_ms(&self) -> u64 {
        match self.settings.shortening {
            Some(shortening) if self.rounds.settled < shortening.first_round => shortening.old_interval_ms,
            Some(_) | None => self.settings.active.interval_ms,
        }
    }
}
