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
//! Not here: the early end of the last long round ([`Walk::shorten`](super::walk::Walk::shorten)).

use minicbor::{Decode, Encode};

use crate::base::limits::REFUSED_WAIT_MS;
use crate::members::Hot;
use crate::{Feature, RoundId, Settings, State};

/// Longest time in which a follower reconnects, ms: its longest wait, and a minute for an attempt that stalls.
const MAX_RECONNECT_MS: u64 = REFUSED_WAIT_MS + 60_000;

/// The last change to shorter rounds, while followers may still wait as they did before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Shortening {
    /// The first round with the shorter interval.
    #[n(0)]
    first_round: RoundId,
    /// The interval before that round, ms.
    #[n(1)]
    old_interval_ms: u64,
    /// How long the old waits can last after the last settlement, ms; above 0. This is no date, because the cluster's time
    /// can jump, and no round, because the interval can change again.
    #[n(2)]
    left_ms: u64,
}

impl State {
    /// Call this before `new` replaces the active settings for the round `next`.
    pub(crate) fn begin_shortening(&mut self, new: &Settings, next: RoundId) {
        let old = &self.meta.settings;
        if !self.has(Feature::RoundLengthGrace) || new.interval_ms >= old.interval_ms {
            return;
        }

        // Each wait of a follower is shorter than a grace period. Waits from before an earlier change may be longer.
        let old_grace_ms = old.grace_rounds.saturating_mul(old.interval_ms).min(MAX_RECONNECT_MS);
        let left_ms = self.meta.shortening.map_or(old_grace_ms, |earlier| earlier.left_ms.max(old_grace_ms));
        self.meta.shortening = Some(Shortening { first_round: next, old_interval_ms: old.interval_ms, left_ms });
    }

    /// Subtracts a settled round from the time that followers have left.
    pub(crate) fn advance_shortening(&mut self) {
        let passed_ms = self.shortest_settings().interval_ms;
        let Some(shortening) = &mut self.meta.shortening else { return };

        shortening.left_ms = shortening.left_ms.saturating_sub(passed_ms);
        if shortening.left_ms == 0 {
            self.meta.shortening = None;
        }
    }

    /// The settings whose interval limits the open rounds: the active ones, or the scheduled ones if theirs is shorter.
    pub(crate) fn shortest_settings(&self) -> &Settings {
        let next = self.meta.settings_next.as_ref().map(|(_, next)| next);
        next.filter(|next| next.interval_ms < self.meta.settings.interval_ms).unwrap_or(&self.meta.settings)
    }

    /// The interval that welcomes announce, ms.
    pub(crate) fn announced_interval_ms(&self) -> u64 {
        match self.meta.shortening {
            Some(shortening) if self.meta.settled < shortening.first_round => shortening.old_interval_ms,
            Some(_) | None => self.meta.settings.interval_ms,
        }
    }

    /// The last round in which shorter rounds excuse a member's absence; `None` if they do not excuse it in the next one.
    pub(super) fn shortening_excuse_end(&self, hot: &Hot) -> Option<RoundId> {
        let meta = &self.meta;

        // A member that has served in a short round got the new waits, so it is judged as usual.
        if let Some(shortening) = meta.shortening
            && hot.last_up < shortening.first_round
        {
            return Some(meta.settled.plus(shortening.left_ms.div_ceil(meta.settings.interval_ms.max(1))));
        }

        // The last long round ends early, so its pings come too soon as well.
        let ends_early = self.shortest_settings().interval_ms < meta.settings.interval_ms;
        if ends_early && self.has(Feature::RoundLengthGrace) { Some(meta.settled.next()) } else { None }
    }
}
