//! The cluster's time in the state, and its corrections. See `protocol.md#time`.
//!
//! The stamps of commands only advance the time. If the supers' clocks are far from it, the leader's [`clock`] proposes
//! [`AdjustTime`], and the time jumps. Nobody can tell a long downtime from a wrong clock, so a jump stays
//! *unconfirmed* for a day. Meanwhile the cluster deletes nothing that would still be needed without the jump, and
//! protects maintenance windows by the time with and without it. If the clocks return, the time returns with them.
//!
//! Invariant: [`Meta::confirmed_ms`] never decreases, unless an operator rewinds the time.

use minicbor::{Decode, Encode};

use crate::base::limits::{
    CLOCK_OFF_MS, LARGE_JUMP_MS, REWIND_TOLERANCE_MS, SEATS, STALE_STAMPS_MS, STORED_REWINDS, UNCONFIRMED_JUMP_MS,
    UNCONFIRMED_JUMPS,
};
use crate::operator::operate::Decision;
use crate::{ChangeLogEntry, ChangeSubject, Effects, Feature, LogIndex, Meta, Rejection, Reply, State};

pub mod clock;
#[cfg(test)]
mod tests;

/// See [`Command::AdjustTime`](crate::Command::AdjustTime).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AdjustTime {
    /// The cluster's time before the jump, ms since 1970.
    #[n(0)]
    pub now_ms: u64,
    /// [`TimeCorrections::changed_at`] as the leader saw it. The command is refused after another correction.
    #[n(1)]
    pub after: LogIndex,
    /// The jump, ms; negative = back, 0 = none.
    #[n(2)]
    pub jump_ms: i64,
    /// The difference that remains after the jump.
    #[n(3)]
    pub clocks: ClockOffsets,
}

/// How the supers' clocks differ from the cluster's time. Offsets are in ms, and positive if a clock is ahead.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct ClockOffsets {
    /// Set if a majority is too far behind for the cluster's time to follow.
    #[n(0)]
    pub majority_ms: Option<i64>,
    /// The clocks that are off, in ascending order. Empty if a majority agrees with the cluster's time.
    #[n(1)]
    pub differing_ms: Vec<i64>,
}

/// An unconfirmed jump of the cluster's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Jump {
    /// Its size, ms; negative = back.
    #[n(0)]
    pub size_ms: i64,
    /// When it happened, ms since 1970. Later jumps move this value too, so that its age is running time.
    #[n(1)]
    pub at_ms: u64,
    /// Whether an operator has checked the time since.
    #[n(2)]
    pub is_checked: bool,
}

/// A jump back. History before it has dates that lie after those of later history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Rewind {
    /// Log index of its command.
    #[n(0)]
    pub index: LogIndex,
    /// The time before it, ms since 1970.
    #[n(1)]
    pub from_ms: u64,
    /// The time after it, ms since 1970.
    #[n(2)]
    pub to_ms: u64,
}

/// What the state knows about wrong clocks.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct TimeCorrections {
    /// Log index of the last correction.
    #[n(0)]
    pub changed_at: LogIndex,
    #[n(1)]
    pub clocks: ClockOffsets,
    /// The unconfirmed jumps, oldest first.
    #[n(2)]
    pub jumps: Vec<Jump>,
    /// The latest rewinds, in ascending order of both `index` and `to_ms`.
    #[n(3)]
    pub rewinds: Vec<Rewind>,
}

/// `to_ms - from_ms`; saturates.
pub fn offset_ms(from_ms: u64, to_ms: u64) -> i64 {
    to_ms.checked_signed_diff(from_ms).unwrap_or(if to_ms > from_ms { i64::MAX } else { -i64::MAX })
}

impl Meta {
    /// Log index of the last correction of the time; 0 = none.
    pub fn time_changed_at(&self) -> LogIndex {
        self.time.as_ref().map_or(LogIndex(0), |time| time.changed_at)
    }

    /// The unconfirmed jumps, oldest first.
    pub fn jumps(&self) -> &[Jump] {
        self.time.as_ref().map_or(&[], |time| &time.jumps)
    }

    /// The size of the latest unconfirmed jump that an operator should know of, ms.
    pub fn large_jump_ms(&self) -> Option<i64> {
        let sizes = self.jumps().iter().filter(|jump| !jump.is_checked).map(|jump| jump.size_ms);
        sizes.rev().find(|size_ms| size_ms.unsigned_abs() >= LARGE_JUMP_MS)
    }

    /// If the supers have a reason to doubt the cluster's time: the offset that may correct it, ms.
    pub fn suspected_offset_ms(&self) -> Option<i64> {
        // A single super cannot check its jump forward. A jump back only undoes one.
        let jump_ms = self.large_jump_ms().filter(|size_ms| self.seats.len() == 1 && *size_ms > 0);
        self.majority_offset_ms().or(self.clock_offsets_ms().first().copied()).or(jump_ms.map(|size_ms| -size_ms))
    }

    /// See [`ClockOffsets::majority_ms`].
    pub fn majority_offset_ms(&self) -> Option<i64> {
        self.time.as_ref()?.clocks.majority_ms
    }

    /// See [`ClockOffsets::differing_ms`].
    pub fn clock_offsets_ms(&self) -> &[i64] {
        self.time.as_ref().map_or(&[], |time| &time.clocks.differing_ms)
    }

    /// The offsets that undo the last jump, the last two, and so on.
    fn offsets_before_jumps_ms(&self) -> impl Iterator<Item = i64> {
        self.jumps().iter().rev().scan(0_i64, |offset_ms, jump| {
            *offset_ms = offset_ms.saturating_sub(jump.size_ms);
            Some(*offset_ms)
        })
    }

    /// The offsets from the cluster's time at which the true time may be, ms. The first is 0, and normally the only one.
    pub fn possible_offsets_ms(&self) -> impl Iterator<Item = i64> {
        // A wrong jump may be followed by a right one, such as a downtime.
        let single = self.jumps().iter().rev().skip(1).map(|jump| jump.size_ms.saturating_neg());
        let clocks = self.clock_offsets_ms().iter().copied();
        [0].into_iter().chain(clocks).chain(self.offsets_before_jumps_ms()).chain(single)
    }

    /// The earliest time to which the cluster may return without an operator, ms since 1970. Whatever is deleted
    /// because of its age must be old by this time.
    pub fn confirmed_ms(&self) -> u64 {
        self.confirmed_at_ms(self.stamp_ms)
    }

    /// The same, when the cluster's time is `now_ms`.
    pub(crate) fn confirmed_at_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_add_signed(self.offsets_before_jumps_ms().fold(0, i64::min))
    }

    /// The time by which a row of history is searched: its own, or the target of a later rewind if that is earlier.
    /// Unlike the rows' own times, these never decrease along the log.
    pub fn ordered_ms(&self, index: LogIndex, time_ms: u64) -> u64 {
        let next = self.time.iter().flat_map(|time| &time.rewinds).find(|rewind| index < rewind.index);
        next.map_or(time_ms, |rewind| rewind.to_ms.min(time_ms))
    }

    /// Whether the time has jumped since the state at `index`, in which it was `now_ms`.
    pub(crate) fn has_jumped_since(&self, index: LogIndex, now_ms: u64) -> bool {
        let is_forward = index < self.time_changed_at() && self.jumps().last().is_some_and(|jump| now_ms < jump.at_ms);
        is_forward || self.last_rewind().is_some_and(|rewind| index < rewind.index)
    }

    fn last_rewind(&self) -> Option<&Rewind> {
        self.time.as_ref()?.rewinds.last()
    }

    /// Whether a command was stamped before the last rewind, and entered the log after it.
    fn is_stale_stamp(&self, now_ms: u64) -> bool {
        self.last_rewind().is_some_and(|rewind| {
            self.settled_ms < rewind.to_ms.saturating_add(STALE_STAMPS_MS)
                && now_ms > rewind.to_ms.midpoint(rewind.from_ms)
        })
    }
}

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
