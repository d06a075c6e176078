//! The cluster's time in the state, and its corrections. See `protocol.md#time`.
//!
//! The stamps of commands only advance the time. If the supers' clocks are far from it, the leader's [`clock`] proposes
//! [`AdjustTime`], and the time jumps. Nobody can tell a long downtime from a wrong clock, so a jump stays
//! *unconfirmed* for a day. Meanwhile the cluster deletes nothing that would still be needed without the jump, and
//! protects maintenance windows by the time with and without it. If the clocks return, the time returns with them.
//!
//! Invariant: the [confirmed time](crate::model::time::ClusterTime::confirmed_ms) never decreases, unless an
//! operator rewinds the time.

use crate::base::limits::{CLOCK_OFF_MS, LARGE_JUMP_MS, REWIND_TOLERANCE_MS, SEATS, STORED_REWINDS, UNCONFIRMED_JUMPS};
use crate::model::time::{AdjustTime, ClockOffsets, Jump, Rewind, offset_ms};
use crate::{ChangeLogEntry, ChangeSubject, Decision, Effects, Feature, Rejection, Reply, State};

pub mod clock;

#[cfg(test)]
mod tests;

impl State {
    pub(crate) fn adjust_time(&mut self, adjust: &AdjustTime, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.require(Feature::TimeCorrections)?;
        if adjust.after != self.clock.time_changed_at() || adjust.clocks.differing_ms.len() > usize::from(SEATS) {
            return Err(Rejection::malformed("the adjustment of the time: it is outdated or invalid"));
        }
        let from_ms = self.clock.advance(adjust.now_ms);
        self.follow_clocks(from_ms.saturating_add_signed(adjust.jump_ms).max(self.clock.confirmed_ms()), effects);
        self.clock.corrections_mut(effects.index).clocks = adjust.clocks.clone();
        Ok(Reply::Done)
    }

    /// Moves the time to the clock of a super that restores a backup. The backup's age is a jump like any other.
    pub(crate) fn resume_time(&mut self, clock_ms: u64, effects: &mut Effects) -> u64 {
        if self.has(Feature::TimeCorrections) && clock_ms > self.clock.stamp_ms.saturating_add(CLOCK_OFF_MS) {
            self.follow_clocks(clock_ms, effects);
        }
        self.clock.forget_offsets();
        self.advance_time(clock_ms)
    }

    /// Sets the time back to that of the supers' clocks, even behind the confirmed time. `true_ms` is the time as the
    /// operator knows it, which guards against clocks that are wrong themselves.
    pub(crate) fn rewind_time(
        &mut self,
        true_ms: u64,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let from_ms = decision.now_ms;
        let refuse = |why: &str| Err(Rejection::malformed(format!("the time: {why}")));
        let Some(majority_ms) = self.clock.majority_offset_ms() else {
            return refuse("the cluster's time is not ahead of the supers' clocks; if both are wrong, set the clocks");
        };
        let to_ms = from_ms.saturating_add_signed(majority_ms);
        if to_ms.abs_diff(true_ms) > REWIND_TOLERANCE_MS {
            let minutes = to_ms.abs_diff(true_ms) / 60_000;
            return refuse(&format!("the supers' clocks differ from it by {minutes} min; set them, or correct it"));
        }

        self.jump_to(to_ms, effects);
        let time = self.clock.corrections_mut(effects.index);
        time.clocks = ClockOffsets::default();
        time.jumps.iter_mut().for_each(|jump| jump.is_checked = true);
        let decision = Decision { now_ms: to_ms, ..decision };
        decision.log_change(ChangeSubject::TimeSet, String::new(), describe(from_ms, to_ms), effects);
        Ok(Reply::Changed { count: from_ms.saturating_sub(to_ms) })
    }

    /// Confirms all jumps, because an operator has checked that the time is right.
    pub(crate) fn confirm_time(&mut self, decision: Decision<'_>, effects: &mut Effects) -> Result<Reply, Rejection> {
        if self.clock.majority_offset_ms().is_some() {
            let what = "the time: it is ahead of the supers' clocks; set the clocks, or rewind the time";
            return Err(Rejection::malformed(what));
        }

        let count = self.clock.jumps().len() as u64;
        if count > 0 {
            self.clock.corrections_mut(effects.index).jumps.clear();
            decision.log_change(ChangeSubject::TimeConfirmed, "unconfirmed".into(), "confirmed".into(), effects);
        }
        Ok(Reply::Changed { count })
    }

    fn follow_clocks(&mut self, to_ms: u64, effects: &mut Effects) {
        let from_ms = self.clock.stamp_ms;
        self.jump_to(to_ms, effects);
        if to_ms.abs_diff(from_ms) >= LARGE_JUMP_MS {
            let change = ChangeLogEntry::new(ChangeSubject::TimeSet, String::new(), describe(from_ms, to_ms));
            let reason = "it follows the clocks of the supers".into();
            effects.add_change(ChangeLogEntry { now_ms: to_ms, reason, ..change });
        }
    }

    fn jump_to(&mut self, to_ms: u64, effects: &mut Effects) {
        let from_ms = self.clock.stamp_ms;
        let size_ms = offset_ms(from_ms, to_ms);
        if size_ms == 0 {
            return;
        }

        if size_ms < 0 {
            self.rewind_rows(Rewind { index: effects.index, from_ms, to_ms }, effects);
        }
        self.clock.jump_to(to_ms);

        let jumps = &mut self.clock.corrections_mut(effects.index).jumps;
        jumps.iter_mut().for_each(|jump| jump.at_ms = jump.at_ms.saturating_add_signed(size_ms));
        jumps.push(Jump { size_ms, at_ms: to_ms, is_checked: false });

        // Dropping the oldest jump would confirm it, so it becomes part of the next one.
        if jumps.len() > UNCONFIRMED_JUMPS {
            let oldest = jumps.remove(0);
            jumps.iter_mut().take(1).for_each(|next| next.size_ms = next.size_ms.saturating_add(oldest.size_ms));
        }
    }

    /// Moves back the dates that would otherwise block somebody, or keep a permit valid, until the time returns there.
    /// Expiry times of signed requests stay: they are signed, and prevent replays.
    fn rewind_rows(&mut self, rewind: Rewind, effects: &mut Effects) {
        let Rewind { from_ms, to_ms, .. } = rewind;
        let size_ms = from_ms.saturating_sub(to_ms);
        self.rounds.rewind(to_ms);
        self.restores.rewind(to_ms, size_ms);

        self.rewind_failures(to_ms);
        self.access.drop_expired_permits(self.clock.stamp_ms);
        self.access.rewind_permits(size_ms);
        self.members.rewind(to_ms);

        let rewinds = &mut self.clock.corrections_mut(effects.index).rewinds;
        rewinds.retain(|earlier| earlier.to_ms < to_ms);
        rewinds.push(rewind);
        rewinds.drain(..rewinds.len().saturating_sub(STORED_REWINDS));
    }
}

fn describe(from_ms: u64, to_ms: u64) -> String {
    let minutes = to_ms.abs_diff(from_ms) / 60_000;
    let direction = if to_ms < from_ms { "back" } else { "forward" };
    format!("{direction} by {} h {} min", minutes / 60, minutes % 60)
}
