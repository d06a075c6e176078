//! The links between the pages of a list.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The neighbours of a page, the same in every list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PageLinks {
    /// Value of `after` for the next page; absent on the last one. A page can have a `next` and fewer than `limit`
    /// items.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Value of `before` for the previous page; absent on the first one. A page can have a `previous` and fewer than
    /// `limit` items.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
}

/// The neighbours of a page of history, and how far the history reaches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistoryLinks {
    /// Value of `after` for the next page; absent on the last one. A page can have a `next` and fewer than `limit`
    /// items.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Value of `before` for the previous page, which has older items; absent on the oldest one. A page can have a
    /// `previous` and fewer than `limit` items.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// Position of the last item. Only present if `after` is beyond it, because the cluster was restored from a backup
    /// or this super is behind. Reload the list, then continue after this position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<String>,
    /// Since when the history is stored; absent if nothing is stored yet. Older items were deleted to limit the size of
    /// history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<SinceView>,
}

/// The oldest stored item of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SinceView {
    /// The round of the item; null if it is not known, or if no round was settled before it.
    pub round: Option<u64>,
    /// The time of the item, ms since 1970.
    pub time_ms: u64,
}
