//! The cluster's time in the state, and its corrections. See `protocol.md#time`.
//!
//! The stamps of commands only advance the time. If the supers' clocks are far from it, the leader's [`clock`] proposes
//! [`AdjustTime`], and the time jumps. Nobody can tell a long downtime from a wrong clock, so a jump stays
//! *unconfirmed* for a day. Meanwhile the cluster deletes nothing that would still be needed without the jump, and
//! protects maintenance windows by the time with and without it. If the clocks return, the time returns with them.
//!
//! Invariant: [`Meta::confirmed_ms`] never decreases, unless an operator rewinds the time.

use crate::base::limits::{CLOCK_OFF_MS, LARGE_JUMP_MS, REWIND_TOLERANCE_MS, SEATS, STORED_REWINDS, UNCONFIRMED_JUMPS};
use crate::model::time::{AdjustTime, ClockOffsets, Jump, Rewind, TimeCorrections, offset_ms};
use crate::{ChangeLogEntry, ChangeSubject, Decision, Effects, Feature, LogIndex, Meta, Rejection, Reply, State};

pub mod clock;

#[cfg(test)]
mod tests;

impl Meta {
    /// Log index of the last correction of the time; 0 = none.
    pub fn time_changed_at(&self) -> LogIndex {
        self.time.as_ref().map_or(LogIndex(0), |time| time.changed_at)
    }

    /// Whether the time has jumped since the state at `index`, in which it was `now_ms`.
    pub(crate) fn has_jumped_since(&self, index: LogIndex, now_ms: u64) -> bool {
        let is_forward = index < self.time_changed_at() && self.jumps().last().is_some_and(|jump| now_ms < jump.at_ms);
        is_forward || self.last_rewind().is_some_and(|rewind| index < rewind.index)
    }
}

impl State {
    pub(crate) fn adjust_time(&mut self, adjust: &AdjustTime, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.require(Feature::TimeCorrections)?;
        if adjust.after != self.meta.time_changed_at() || adjust.clocks.differing_ms.len() > usize::from(SEATS) {
            return Err(Rejection::Malformed { what: "the adjustment of the time: it is outdated or invalid".into() });
        }
        let from_ms = self.advance_time_unchecked(adjust.now_ms);
        self.follow_clocks(from_ms.saturating_add_signed(adjust.jump_ms).max(self.meta.confirmed_ms()), effects);
        self.correct_time(effects).clocks = adjust.clocks.clone();
        Ok(Reply::Done)
    }

    /// Moves the time to the clock of a super that restores a backup. The backup's age is a jump like any other.
    pub(crate) fn resume_time(&mut self, clock_ms: u64, effects: &mut Effects) -> u64 {
        if self.has(Feature::TimeCorrections) && clock_ms > self.meta.stamp_ms.saturating_add(CLOCK_OFF_MS) {
            self.follow_clocks(clock_ms, effects);
        }
        if let Some(time) = &mut self.meta.time {
            time.clocks = ClockOffsets::default();
        }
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
        let refuse = |why: &str| Err(Rejection::Malformed { what: format!("the time: {why}") });
        let Some(majority_ms) = self.meta.majority_offset_ms() else {
            return refuse("the cluster's time is not ahead of the supers' clocks; if both are wrong, set the clocks");
        };
        let to_ms = from_ms.saturating_add_signed(majority_ms);
        if to_ms.abs_diff(true_ms) > REWIND_TOLERANCE_MS {
            let minutes = to_ms.abs_diff(true_ms) / 60_000;
            return refuse(&format!("the supers' clocks differ from it by {minutes} min; set them, or correct it"));
        }

        self.jump_to(to_ms, effects);
        let time = self.correct_time(effects);
        time.clocks = ClockOffsets::default();
        time.jumps.iter_mut().for_each(|jump| jump.is_checked = true);
        let decision = Decision { now_ms: to_ms, ..decision };
        decision.log_change(ChangeSubject::TimeSet, String::new(), describe(from_ms, to_ms), effects);
        Ok(Reply::Changed { count: from_ms.saturating_sub(to_ms) })
    }

    /// Confirms all jumps, because an operator has checked that the time is right.
    pub(crate) fn confirm_time(&mut self, decision: Decision<'_>, effects: &mut Effects) -> Result<Reply, Rejection> {
        if self.meta.majority_offset_ms().is_some() {
            let what = "the time: it is ahead of the supers' clocks; set the clocks, or rewind the time";
            return Err(Rejection::Malformed { what: what.into() });
        }

        let count = self.meta.jumps().len() as u64;
        if count > 0 {
            self.correct_time(effects).jumps.clear();
            decision.log_change(ChangeSubject::TimeConfirmed, "unconfirmed".into(), "confirmed".into(), effects);
        }
        Ok(Reply::Changed { count })
    }

    fn correct_time(&mut self, effects: &Effects) -> &mut TimeCorrections {
        let time = self.meta.time.get_or_insert_default();
        time.changed_at = effects.index;
        time
    }

    fn follow_clocks(&mut self, to_ms: u64, effects: &mut Effects) {
        let from_ms = self.meta.stamp_ms;
        self.jump_to(to_ms, effects);
        if to_ms.abs_diff(from_ms) >= LARGE_JUMP_MS {
            let change = ChangeLogEntry::new(ChangeSubject::TimeSet, String::new(), describe(from_ms, to_ms));
            let reason = "it follows the clocks of the supers".into();
            effects.add_change(ChangeLogEntry { now_ms: to_ms, reason, ..change });
        }
    }

    fn jump_to(&mut self, to_ms: u64, effects: &mut Effects) {
        let from_ms = self.meta.stamp_ms;
        let size_ms = offset_ms(from_ms, to_ms);
        if size_ms == 0 {
            return;
        }

        if size_ms < 0 {
            self.rewind_rows(Rewind { index: effects.index, from_ms, to_ms }, effects);
        }
        self.meta.stamp_ms = to_ms;

        let jumps = &mut self.correct_time(effects).jumps;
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
        self.meta.settled_ms = self.meta.settled_ms.min(to_ms);
        if let Some(time_ms) = self.meta.last_backup_ms.as_mut().filter(|time_ms| **time_ms > to_ms) {
            *time_ms = time_ms.saturating_sub(size_ms);
        }

        self.rewind_failures(to_ms, effects);
        self.drop_expired_permits();
        for permit in self.meta.permits.iter_mut().flatten() {
            permit.expires_ms = permit.expires_ms.saturating_sub(size_ms);
        }
        if let Some(calendar) = &mut self.meta.calendar {
            calendar.rewind(to_ms);
        }

        for (node, member) in self.members.iter_mut() {
            let profile = &mut *member.profile;
            let objection = profile.owner.as_mut().and_then(|owner| owner.objection.as_mut());
            let answered_ms = objection.and_then(|objection| objection.answer.as_mut()).map(|it| &mut it.time_ms);
            let mut has_changed = profile.outages.as_mut().is_some_and(|outages| outages.rewind(to_ms));
            let times = profile.goodbyes.iter_mut().chain(answered_ms).chain(&mut profile.restriction_changed_ms);
            let returned_ms = profile.last_ban.as_mut().map(|ban| &mut ban.end_ms);
            for time_ms in times.chain(returned_ms).chain([&mut profile.joined_ms]) {
                has_changed |= *time_ms > to_ms;
                *time_ms = to_ms.min(*time_ms);
            }
            if has_changed {
                effects.store_profile(*node, member);
            }
        }

        let rewinds = &mut self.correct_time(effects).rewinds;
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
