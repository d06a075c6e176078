//! Planned maintenance: windows within a quota, in which policies see the flag `maintenance`. Policies decide whether
//! the flag excuses a miss. [Operators](crate::operator::maintenance) declare windows too. See `protocol.md#maintenance`.

use core::cmp::Reverse;

use minicbor::{Decode, Encode};

use crate::base::format::format_utc;
use crate::base::limits::{MAINTENANCE_AHEAD_MS, MAINTENANCE_PERIOD_MS, MAINTENANCE_WINDOWS};
use crate::members::Member;
use crate::{Feature, Meta, NodeId, Settings, State};

/// A period of maintenance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Window {
    /// Its first ms, since 1970.
    #[n(0)]
    pub start_ms: u64,
    /// The first ms after it.
    #[n(1)]
    pub end_ms: u64,
}

impl Window {
    /// Whether it contains `now_ms`, by any of the [possible times](Meta::possible_offsets_ms).
    pub fn is_active(self, meta: &Meta, now_ms: u64) -> bool {
        let mut times = meta.possible_offsets_ms().map(|offset_ms| now_ms.saturating_add_signed(offset_ms));
        times.any(|time_ms| (self.start_ms..self.end_ms).contains(&time_ms))
    }

    /// Its start and its end, for people.
    pub(crate) fn describe(self) -> String {
        format!("from {} to {}", format_utc(self.start_ms), format_utc(self.end_ms))
    }

    pub(crate) fn overlap_ms(self, from_ms: u64, to_ms: u64) -> u64 {
        self.end_ms.min(to_ms).saturating_sub(self.start_ms.max(from_ms))
    }
}

/// Why a window cannot be declared or ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum MaintenanceError {
    /// The window starts too early or too late.
    #[n(0)]
    Start {
        /// The earliest start, ms since 1970.
        #[n(0)]
        earliest_ms: u64,
        /// The latest start, ms since 1970.
        #[n(1)]
        latest_ms: u64,
    },
    /// The window is shorter than a round.
    #[n(1)]
    TooShort {
        /// Length of a round, ms.
        #[n(0)]
        min_ms: u64,
    },
    /// The window overlaps this one.
    #[n(2)]
    Overlap(#[n(0)] Window),
    /// With the window, some period of 30 days would have too much maintenance.
    #[n(3)]
    Quota {
        /// The quota, ms.
        #[n(0)]
        quota_ms: u64,
        /// The longest window that is possible with the same start, ms.
        #[n(1)]
        available_ms: u64,
    },
    /// The member has [`MAINTENANCE_WINDOWS`] windows already.
    #[n(4)]
    TooMany,
    /// There is no such window, or it is over.
    #[n(5)]
    NoWindow,
    /// An operator's window is too long.
    #[n(6)]
    TooLong {
        #[n(0)]
        max_ms: u64,
    },
    /// An operator's window does not end after its start.
    #[n(7)]
    EndsBeforeStart {
        #[n(0)]
        start_ms: u64,
    },
    /// This member has [the most](crate::base::limits::OPERATOR_WINDOWS) windows that operators can declare.
    #[n(8)]
    TooManyOfOperators(#[n(0)] NodeId),
    /// None of the members has such a window of an operator.
    #[n(9)]
    NoOperatorWindow,
    /// A request to end maintenance matches windows of this member that are for different work.
    #[n(10)]
    SeveralOperatorWindows(#[n(0)] NodeId),
}

impl Settings {
    /// Maintenance that a member may have in any 30 days, ms.
    pub const fn maintenance_quota_ms(&self) -> u64 {
        self.maintenance_minutes.saturating_mul(60_000)
    }
}

impl Member {
    /// The stored windows of the member's owner, in ascending order.
    pub fn windows(&self) -> &[Window] {
        self.profile.owner().map_or(&[], |owner| &owner.windows)
    }

    /// The windows of the owner and of operators, in ascending order of start. Only those of operators have a reason.
    pub fn all_windows(&self) -> Vec<(Window, Option<&str>)> {
        let of_operators = self.operator_windows().iter().map(|it| (it.window, Some(it.reason.as_str())));
        let mut all: Vec<_> = self.windows().iter().map(|window| (*window, None)).chain(of_operators).collect();
        all.sort_by_key(|(window, _)| window.start_ms);
        all
    }

    /// The active window that ends last, or else the next one. Of two equal ones, the operator's counts, because the
    /// owner cannot end it.
    pub fn next_window(&self, meta: &Meta, now_ms: u64) -> Option<(Window, Option<&str>)> {
        let windows = self.all_windows().into_iter();
        let open = windows.filter(|(window, _)| window.end_ms > now_ms || window.is_active(meta, now_ms));
        open.min_by_key(|(window, reason)| {
            let planned_start_ms = (!window.is_active(meta, now_ms)).then_some(window.start_ms);
            (planned_start_ms, Reverse(window.end_ms), reason.is_none())
        })
    }
}

impl State {
    /// Whether a member has maintenance between the start of the first unsettled round and `until_ms`.
    pub fn is_in_maintenance(&self, member: &Member, until_ms: u64) -> bool {
        let of_owner = member.windows();
        let operators_end_ms = member.profile.summary().operator_windows_end_ms;
        if of_owner.is_empty() && operators_end_ms == 0 {
            return false;
        }

        self.meta.possible_offsets_ms().any(|offset_ms| {
            let from_ms = self.unsettled_since_ms().saturating_add_signed(offset_ms);
            let until_ms = until_ms.saturating_add_signed(offset_ms);
            let covers = |window: &Window| window.end_ms > from_ms && window.start_ms < until_ms;

            let next = of_owner.get(of_owner.partition_point(|window| window.end_ms <= from_ms));
            // The cached end spares each round a look at the profiles whose windows are over.
            next.is_some_and(covers)
                || operators_end_ms > from_ms && member.operator_windows().iter().any(|it| covers(&it.window))
        })
    }

    /// The start of the first unsettled round. It opens up to one ping timeout before the round before it is settled.
    fn unsettled_since_ms(&self) -> u64 {
        self.meta.settled_ms.saturating_sub(self.meta.settings.timeout_ms())
    }

    /// A window that ends by this time covers no further round, by any of the [possible times](Meta::possible_offsets_ms).
    pub(crate) fn earliest_unsettled_ms(&self) -> u64 {
        quota_time_ms(&self.meta, self.unsettled_since_ms())
    }

    /// Whether a member has maintenance within the next `rounds` unsettled rounds. Its silence is then no evidence of a
    /// fault of the supers.
    pub fn expects_maintenance(&self, member: &Member, rounds: u64) -> bool {
        self.is_in_maintenance(member, self.round_end_ms(self.meta.settled.plus(rounds)))
    }

    /// Whether a failure of the member in the next round is planned work.
    pub(crate) fn expects_failure(&self, member: &Member) -> bool {
        self.has(Feature::PlannedWork) && self.expects_maintenance(member, 1)
    }
}

/// The earliest time that a super's clock shows while no majority agrees with the cluster's time; else `now_ms`.
fn earliest_clock_ms(meta: &Meta, now_ms: u64) -> u64 {
    now_ms.saturating_add_signed(meta.clock_offsets_ms().iter().copied().fold(0, i64::min))
}

/// The time by which past windows leave the quota. A wrong time must not make the cluster forget them.
pub fn quota_time_ms(meta: &Meta, now_ms: u64) -> u64 {
    now_ms.saturating_add_signed(meta.possible_offsets_ms().fold(0, i64::min))
}

/// The windows that still count towards the quota.
pub fn counted(windows: &[Window], now_ms: u64) -> &[Window] {
    let first = windows.partition_point(|window| window.end_ms.saturating_add(MAINTENANCE_PERIOD_MS) <= now_ms);
    windows.get(first..).unwrap_or_default()
}

/// The length of the longest new window from `start_ms` on that the quota allows, ms.
pub fn available_ms(windows: &[Window], start_ms: u64, quota_ms: u64) -> u64 {
    // The fullest period can be moved until it begins with a window, so only such periods need a check.
    let period_starts = windows.iter().map(|window| window.start_ms).chain([start_ms]);
    let limits = period_starts.filter_map(|from_ms| {
        let to_ms = from_ms.saturating_add(MAINTENANCE_PERIOD_MS);
        let used_ms: u64 = windows.iter().map(|window| window.overlap_ms(from_ms, to_ms)).sum();
        let full_at_ms = start_ms.max(from_ms).saturating_add(quota_ms.saturating_sub(used_ms));
        if full_at_ms < to_ms { Some(full_at_ms - start_ms) } else { None }
    });
    limits.fold(quota_ms, u64::min)
}

/// One round from now. It is a whole second, because people name a window by the start that they see.
pub(crate) fn default_start_ms(now_ms: u64, meta: &Meta) -> u64 {
    now_ms.saturating_add(meta.settings.interval_ms).div_ceil(1_000).saturating_mul(1_000)
}

/// The start of a new window. It is at least a round ahead, so it cannot change a round that the policies are judging.
pub(crate) fn check_start(start_ms: Option<u64>, now_ms: u64, meta: &Meta) -> Result<u64, MaintenanceError> {
    let earliest_ms = earliest_clock_ms(meta, now_ms).saturating_add(meta.settings.interval_ms);
    let latest_ms = now_ms.saturating_add(MAINTENANCE_AHEAD_MS);

    let start_ms = start_ms.unwrap_or_else(|| default_start_ms(now_ms, meta));
    if !(earliest_ms..=latest_ms).contains(&start_ms) {
        return Err(MaintenanceError::Start { earliest_ms, latest_ms });
    }
    Ok(start_ms)
}

/// Checks a new window against the member's other windows.
pub(super) fn plan(
    windows: &[Window],
    start_ms: Option<u64>,
    duration_ms: u64,
    now_ms: u64,
    meta: &Meta,
) -> Result<Window, MaintenanceError> {
    let settings = &meta.settings;
    let windows = counted(windows, quota_time_ms(meta, now_ms));

    let start_ms = check_start(start_ms, now_ms, meta)?;
    if duration_ms < settings.interval_ms {
        return Err(MaintenanceError::TooShort { min_ms: settings.interval_ms });
    }
    let end_ms = start_ms.saturating_add(duration_ms);
    if let Some(other) = windows.iter().find(|other| other.overlap_ms(start_ms, end_ms) > 0) {
        return Err(MaintenanceError::Overlap(*other));
    }

    let quota_ms = settings.maintenance_quota_ms();
    let available_ms = available_ms(windows, start_ms, quota_ms);
    if duration_ms > available_ms {
        return Err(MaintenanceError::Quota { quota_ms, available_ms });
    }
    if windows.len() >= MAINTENANCE_WINDOWS {
        return Err(MaintenanceError::TooMany);
    }
    Ok(Window { start_ms, end_ms })
}

/// The first window that is not over and, if `start_ms` is set, has this start.
pub(super) fn find_open(windows: &[Window], start_ms: Option<u64>, now_ms: u64) -> Result<Window, MaintenanceError> {
    let is_wanted = |window: &Window| window.end_ms > now_ms && start_ms.is_none_or(|start| start == window.start_ms);
    windows.iter().copied().find(is_wanted).ok_or(MaintenanceError::NoWindow)
}

/// Adds a window, and drops those that no longer count.
pub(super) fn insert(windows: &mut Vec<Window>, new: Window, now_ms: u64) {
    *windows = counted(windows, now_ms).to_vec();
    windows.insert(windows.partition_point(|window| window.start_ms < new.start_ms), new);
}

/// Ends a window now. Only the part that has passed stays, and counts towards the quota.
pub(super) fn end(windows: &mut Vec<Window>, ended: Window, now_ms: u64) {
    windows.iter_mut().filter(|window| **window == ended).for_each(|window| window.end_ms = now_ms);
    windows.retain(|window| window.start_ms < window.end_ms);
}
