//! Payouts and their rows, as JSON.

use std::cmp::Reverse;

use kernel::points::payout::{Payout, PayoutRow, Share};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{PageLinks, non_empty, nonzero_round};

/// Number of rows in a preview.
const PREVIEW_ROWS: usize = 20;

/// The body of a request that closes a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClosePayoutBody {
    /// The name of the payout, such as `2027-01`. A name is closed only once.
    pub name: String,
    /// Members with fewer earned points keep them. The default is 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<i64>,
    /// Only return what would be paid now.
    #[serde(default)]
    pub dry_run: bool,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

/// A closed payout. It never changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutView {
    /// Its name.
    pub name: String,
    /// 1 for the first payout of the cluster, 2 for the next, and so on.
    pub number: u64,
    /// When it was closed, ms since 1970.
    pub time_ms: u64,
    /// The last round whose points it includes; null if none was settled.
    pub round: Option<u64>,
    /// Log index of the command that closed it.
    pub index: u64,
    /// Members with fewer earned points kept them.
    pub minimum: i64,
    /// Number of rows: one for each member that was paid.
    pub rows: u64,
    /// The sum of the rows' points.
    pub points: i64,
    /// Digest of the rows, which the cluster's state has too.
    pub digest: String,
}

impl PayoutView {
    /// Converts a payout.
    pub fn of(payout: &Payout) -> Self {
        Self {
            name: payout.name.clone(),
            number: payout.number.into(),
            time_ms: payout.time_ms,
            round: nonzero_round(payout.round),
            index: payout.index.0,
            minimum: payout.minimum.0,
            rows: payout.paid.members.into(),
            points: payout.paid.points.0,
            digest: payout.digest.to_string(),
        }
    }
}

/// A number of members, and their earned points.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MembersAndPoints {
    /// Number of members.
    pub members: u64,
    /// The sum of their points.
    pub points: i64,
}

impl From<Share> for MembersAndPoints {
    fn from(share: Share) -> Self {
        Self { members: share.members.into(), points: share.points.0 }
    }
}

/// What a payout would pay now. Members without earned points are not counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutPreview {
    /// The name of the payout.
    pub name: String,
    /// Members with fewer earned points keep them.
    pub minimum: i64,
    /// The members that would be paid.
    pub paid: MembersAndPoints,
    /// The members that keep their points because they have no payout address.
    pub without_address: MembersAndPoints,
    /// The members that keep their points because they have less than the minimum.
    pub below_minimum: MembersAndPoints,
    /// The members that keep their points because their keys are expelled.
    pub withheld: MembersAndPoints,
    /// The 20 rows with the most points, the largest first.
    pub largest_rows: Vec<PayoutRowView>,
}

impl PayoutPreview {
    /// Converts the plan of a payout.
    pub fn of(payout: &Payout, rows: &[PayoutRow]) -> Self {
        let mut largest: Vec<_> = rows.iter().collect();
        largest.sort_by_key(|row| Reverse(row.points));
        Self {
            name: payout.name.clone(),
            minimum: payout.minimum.0,
            paid: payout.paid.into(),
            without_address: payout.without_address.into(),
            below_minimum: payout.below_minimum.into(),
            withheld: payout.expelled.into(),
            largest_rows: largest.into_iter().take(PREVIEW_ROWS).map(PayoutRowView::of).collect(),
        }
    }
}

/// The answer to a request that closes a payout. Exactly one of `payout` and `preview` is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutAnswer {
    /// Whether the payout was closed before, so that this request has moved no points.
    pub repeated: bool,
    /// The payout; null for a dry run with a new name.
    pub payout: Option<PayoutView>,
    /// What would be paid; null unless this is a dry run with a new name.
    pub preview: Option<PayoutPreview>,
}

/// A page of payouts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Payouts {
    /// The payouts, oldest first.
    pub payouts: Vec<PayoutView>,
    /// The sum of the points of all payouts, on all pages.
    pub total_points: i64,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// What one member was paid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutRowView {
    /// The member's key at the time of the payout.
    pub node: String,
    /// Its display name at that time; null if it had none.
    pub name: Option<String>,
    /// Its owner key at that time; null if it had none.
    pub owner: Option<String>,
    /// Its payout address at that time. Several members can have the same one.
    pub address: String,
    /// The points, above zero.
    pub points: i64,
}

impl PayoutRowView {
    /// Converts a row.
    pub fn of(row: &PayoutRow) -> Self {
        Self {
            node: row.node.to_string(),
            name: non_empty(&row.name),
            owner: row.owner.map(|owner| owner.to_string()),
            address: row.address.as_str().into(),
            points: row.points.0,
        }
    }
}

/// A page of the rows of a payout.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PayoutRows {
    /// The payout.
    pub payout: PayoutView,
    /// The rows, ordered by `node`.
    pub rows: Vec<PayoutRowView>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}
