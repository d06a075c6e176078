//! Corrections of the cluster's time.

mod rewind;

use crate::change::{Changed, Reason};
use crate::operation::operations;

pub use rewind::*;

operations! {
    /// Sets the cluster's time back to that of the supers' clocks.
    ///
    /// Use this if the alert `clock_off` reports that the cluster's time is wrong. Signed requests that expired by the
    /// wrong time may become valid again.
    RewindTime = post "/v1/cluster/time/rewind", Admin, RewindBody => 200 Rewound,
        "rewind_time" in "cluster";

    /// Confirms that the cluster's time is right after a jump.
    ///
    /// This ends the alert `time_jumped`. The time then does not follow the supers' clocks back. `changed` is the number of
    /// confirmed jumps.
    ConfirmTime = post "/v1/cluster/time/confirm", Admin, Reason => 200 Changed,
        "confirm_time" in "cluster";
}
