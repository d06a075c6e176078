//! Windows of maintenance, of owners and of operators.

use minicbor::{Decode, Encode};

use super::Member;
use crate::NodeId;
use crate::base::format::format_utc;
use crate::model::time::ClusterTime;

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
    /// Whether it contains `now_ms`, by any of the [possible times](crate::model::time::ClusterTime::possible_offsets_ms).
    pub fn is_active(self, clock: &ClusterTime, now_ms: u64) -> bool {
        let mut times = clock.possible_offsets_ms().map(|offset_ms| now_ms.saturating_add_signed(offset_ms));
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
    /// The member has [`MAINTENANCE_WINDOWS`](crate::base::limits::MAINTENANCE_WINDOWS) windows already.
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

impl Member {
    /// The stored windows of the member's owner, in ascending order.
    pub fn windows(&self) -> &[Window] {
        self.profile.owner().map_or(&[], |owner| &owner.windows)
    }

    /// The stored windows of operators, in ascending order of start.
    pub fn operator_windows(&self) -> &[OperatorWindow] {
        self.profile.operator_windows.as_deref().unwrap_or_default()
    }
}

/// A window that an operator has declared for a member.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OperatorWindow {
    #[n(0)]
    pub window: Window,
    #[n(1)]
    pub reason: String,
}

/// When a requested window ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum WindowEnd {
    /// At this time, ms since 1970.
    #[n(0)]
    At(#[n(0)] u64),
    /// This long after its start, ms.
    #[n(1)]
    After(#[n(0)] u64),
}

/// An operator's request for a window.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct WindowRequest {
    #[n(0)]
    pub nodes: Vec<NodeId>,
    /// In ms since 1970; `None` means one round from now.
    #[n(1)]
    pub start_ms: Option<u64>,
    #[n(2)]
    pub end: WindowEnd,
}

/// Which windows to end, by their times in ms since 1970. Without either, those that are active or start within a round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct WindowChoice {
    #[n(0)]
    pub start_ms: Option<u64>,
    #[n(1)]
    pub end_ms: Option<u64>,
}
