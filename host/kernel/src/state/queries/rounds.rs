//! The effects of a change of the rounds' length.

use crate::model::members::Hot;
use crate::{Feature, RoundId, Settings, State};

impl State {
    /// The settings whose interval limits the open rounds: the active ones, or the scheduled ones if theirs is shorter.
    pub(crate) fn shortest_settings(&self) -> &Settings {
        let next = self.settings.next.as_ref().map(|(_, next)| next);
        next.filter(|next| next.interval_ms < self.settings.active.interval_ms).unwrap_or(&self.settings.active)
    }

    /// The last round in which shorter rounds excuse a member's absence; `None` if they do not excuse it in the next one.
    pub(crate) fn shortening_excuse_end(&self, hot: &Hot) -> Option<RoundId> {
        // A member that has served in a short round got the new waits, so it is judged as usual.
        if let Some(shortening) = self.settings.shortening
            && hot.last_up < shortening.first_round
        {
            return Some(
                self.rounds.settled.plus(shortening.left_ms.div_ceil(self.settings.active.interval_ms.max(1))),
            );
        }

        // The last long round ends early, so its pings come too soon as well.
        let ends_early = self.shortest_settings().interval_ms < self.settings.active.interval_ms;
        if ends_early && self.has(Feature::RoundLengthGrace) { Some(self.rounds.settled.next()) } else { None }
    }
}
