//! An operator's rewind of the cluster's time.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to set the cluster's time back.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RewindBody {
    /// The current time by a clock that you trust, ms since 1970. The supers' clocks must be within 5 minutes of it.
    pub time_ms: u64,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The result of setting the cluster's time back.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rewound {
    /// How far the time went back, ms.
    pub rewound_ms: u64,
}
