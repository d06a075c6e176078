//! Planned maintenance: windows within a quota, in which policies see the flag `maintenance`. Policies decide whether
//! the flag excuses a miss. [Operators](crate::rules::members::maintenance) declare windows too. See `protocol.md#maintenance`.

use core::cmp::Reverse;

use crate::base::limits::{MAINTENANCE_AHEAD_MS, MAINTENANCE_PERIOD_MS, MAINTENANCE_WINDOWS};
use crate::model::members::{MaintenanceError, Member, Window};
use crate::{Settings, State};

impl Settings {
    /// Maintenance that a member may have in any 30 days, ms.
    pub const fn maintenance_quota_ms(&self) -> u64 {
        self.maintenance_minutes.saturating_mul(60_000)
    }
}

impl Member {
    /// The windows of the owner and of operators, in ascending order of start. Only those of operators have a reason.
    pub fn all_windows(&self) -> Vec<(Window, Option<&str>)> {
        let of_operators = self.operator_windows().iter().map(|it| (it.window, Some(it.reason.as_str())));
        let mut all: Vec<_> = self.windows().iter().map(|window| (*window, None)).chain(of_operators).collect();
        all.sort_by_key(|(window, _)| window.start_ms);
        all
    }

    /// The active window that ends last, or else the next one. Of two equal ones, the operator's counts, because the
    /// owner cannot end it.
    pub fn next_window(&self, state: &State, now_ms: u64) -> Option<(Window, Option<&str>)> {
        let windows = self.all_windows().into_iter();
        let open = windows.filter(|(window, _)| window.end_ms > now_ms || window.is_active(&state.clock, now_ms));
        open.min_by_key(|(window, reason)| {
            let planned_start_ms = (!window.is_active(&state.clock, now_ms)).then_some(window.start_ms);
            (planned_start_ms, Reverse(window.end_ms), reason.is_none())
        })
    }
}

impl State {
    /// A window that ends by this time covers no further round, by any of the [possible times](crate::model::time::ClusterTime::possible_offsets_ms).
    pub(crate) fn earliest_unsettled_ms(&self) -> u64 {
        quota_time_ms(self, self.unsettled_since_ms())
    }
}

/// The earliest time that a super's clock shows while no majority agrees with the cluster's time; else `now_ms`.
fn earliest_clock_ms(state: &State, now_ms: u64) -> u64 {
    now_ms.saturating_add_signed(state.clock.clock_offsets_ms().iter().copied().fold(0, i64::min))
}

/// The time by which past windows leave the quota. A wrong time must not make the cluster forget them.
pub fn quota_time_ms(state: &State, now_ms: u64) -> u64 {
    now_ms.saturating_add_signed(state.clock.possible_offsets_ms().fold(0, i64::min))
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
pub(crate) fn default_start_ms(now_ms: u64, state: &State) -> u64 {
    now_ms.saturating_add(state.settings.active.interval_ms).div_ceil(1_000).saturating_mul(1_000)
}

/// The start of a new window. It is at least a round ahead, so it cannot change a round that the policies are judging.
pub(crate) fn check_start(start_ms: Option<u64>, now_ms: u64, state: &State) -> Result<u64, MaintenanceError> {
    let earliest_ms = earliest_clock_ms(state, now_ms).saturating_add(state.settings.active.interval_ms);
    let latest_ms = now_ms.saturating_add(MAINTENANCE_AHEAD_MS);

    let start_ms = start_ms.unwrap_or_else(|| default_start_ms(now_ms, state));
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
    state: &State,
) -> Result<Window, MaintenanceError> {
    let settings = &state.settings.active;
    let windows = counted(windows, quota_time_ms(state, now_ms));

    let start_ms = check_start(start_ms, now_ms, state)?;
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
