//! The cluster's time and its corrections.

use minicbor::{Decode, Encode};

use crate::LogIndex;
use crate::base::limits::LARGE_JUMP_MS;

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

/// The cluster's time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClusterTime {
    /// The latest time set by a leader, ms since 1970. Only a rewind decreases it; see [`time`](crate::rules::time).
    pub stamp_ms: u64,
    /// `None` until the time is first corrected, as always before `Feature::TimeCorrections`.
    pub corrections: Option<TimeCorrections>,
}

impl ClusterTime {
    /// The unconfirmed jumps, oldest first.
    pub fn jumps(&self) -> &[Jump] {
        self.corrections.as_ref().map_or(&[], |time| &time.jumps)
    }

    /// The size of the latest unconfirmed jump that an operator should know of, ms.
    pub fn large_jump_ms(&self) -> Option<i64> {
        let sizes = self.jumps().iter().filter(|jump| !jump.is_checked).map(|jump| jump.size_ms);
        sizes.rev().find(|size_ms| size_ms.unsigned_abs() >= LARGE_JUMP_MS)
    }

    /// See [`ClockOffsets::majority_ms`].
    pub fn majority_offset_ms(&self) -> Option<i64> {
        self.corrections.as_ref()?.clocks.majority_ms
    }

    /// See [`ClockOffsets::differing_ms`].
    pub fn clock_offsets_ms(&self) -> &[i64] {
        self.corrections.as_ref().map_or(&[], |time| &time.clocks.differing_ms)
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
        let next = self.corrections.iter().flat_map(|time| &time.rewinds).find(|rewind| index < rewind.index);
        next.map_or(time_ms, |rewind| rewind.to_ms.min(time_ms))
    }

    pub(crate) fn last_rewind(&self) -> Option<&Rewind> {
        self.corrections.as_ref()?.rewinds.last()
    }

    /// Log index of the last correction of the time; 0 = none.
    pub fn time_changed_at(&self) -> LogIndex {
        self.corrections.as_ref().map_or(LogIndex(0), |time| time.changed_at)
    }

    /// Whether the time has jumped since the state at `index`, in which it was `now_ms`.
    pub(crate) fn has_jumped_since(&self, index: LogIndex, now_ms: u64) -> bool {
        let is_forward = index < self.time_changed_at() && self.jumps().last().is_some_and(|jump| now_ms < jump.at_ms);
        is_forward || self.last_rewind().is_some_and(|rewind| index < rewind.index)
    }
}
