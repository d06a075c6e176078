//! Payouts and their rows, as JSON.

mod changes;

use kernel::model::points::{Basis, Payout, PayoutRow, Share};
use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::json::{non_empty, nonzero_round};
use crate::paging::PageLinks;
use crate::typed::Typed;

pub use changes::{ClosePayoutBody, PayoutAnswer, PayoutPreview, PayoutWarning, ReturnAnswer, ReturnPayoutBody};

/// The period and the price of a payout. Amounts are decimal numbers of whole tokens, in strings so that no digit is lost.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutTerms {
    /// The cut-off: it pays only points that were earned before this time, ms since 1970. Null if it pays all points.
    pub until_ms: Option<u64>,
    /// The amount for one point; null if it has a budget or no price.
    pub rate: Option<String>,
    /// The amount for all its points; null if it has a rate or no price.
    pub budget: Option<String>,
    /// The number of decimals of the currency; null without a price.
    pub decimals: Option<u8>,
}

impl PayoutTerms {
    /// The terms of a payout.
    pub fn of(payout: &Payout) -> Self {
        let price = payout.price.as_ref();
        let value = |basis| price.filter(|price| price.basis == basis).map(|price| price.value.clone());
        Self {
            until_ms: payout.until_ms,
            rate: value(Basis::Rate),
            budget: value(Basis::Budget),
            decimals: price.map(|price| price.decimals.get()),
        }
    }
}

/// A closed payout. Only `returned` can change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutView {
    /// Its name.
    pub name: String,
    /// 1 for the first payout of the cluster, 2 for the next, and so on.
    pub number: u64,
    /// When it was closed, ms since 1970.
    pub time_ms: u64,
    /// The last settled round when it was closed; null if none was settled.
    pub round: Option<u64>,
    /// Log index of the command that closed it.
    pub index: u64,
    /// The members of an address with fewer points kept them.
    pub minimum: i64,
    /// Number of rows: one for each member that was paid.
    pub rows: u64,
    /// The sum of the rows' points, with those of returned rows.
    pub points: i64,
    /// Digest of the rows, which the cluster's state has too.
    #[schema(value_type = String)]
    pub digest: Typed<Digest>,
    /// The rows whose points went back to their members.
    pub returned: MembersAndPoints,
    /// The points of its period that got no row, and waited for a later payout.
    #[serde(default)]
    #[schema(required = true)]
    pub points_without_row: i64,
    /// The part of those points that had no address.
    #[serde(default)]
    #[schema(required = true)]
    pub points_without_address: i64,
    /// Its period and price.
    #[serde(flatten)]
    pub terms: PayoutTerms,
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
            digest: payout.digest.into(),
            returned: payout.returned_share().into(),
            points_without_row: payout.points_without_row().0,
            points_without_address: payout.without_address.points.0,
            terms: PayoutTerms::of(payout),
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

/// A page of payouts.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Payouts {
    /// The payouts, oldest first.
    pub payouts: Vec<PayoutView>,
    /// The sum of the points of all payouts, on all pages, without returned rows.
    pub total_points: i64,
    /// Whether the network makes payouts: one is closed, or the setting `payouts.addresses` requires a form.
    pub makes_payouts: bool,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// What one member was paid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutRowView {
    /// The member's key at the time of the payout.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name at that time; null if it had none.
    pub name: Option<String>,
    /// Its owner key at that time; null if it had none.
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// Its payout address at that time. Several members can have the same one.
    pub address: String,
    /// The points, above zero.
    pub points: i64,
    /// What the points are worth; null if the payout has no price. The rows of an address add up to its transfer.
    pub amount: Option<String>,
    /// Whether the points went back to the member, so that this row must not be paid.
    pub returned: bool,
    /// Set in a preview if the member's last payment did not go to this address; otherwise null.
    pub address_change: Option<AddressChange>,
}

/// How the address of a row differs from the member's last payment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AddressChange {
    /// The address of that payment; null if the member was never paid.
    pub previous: Option<String>,
}

impl PayoutRowView {
    /// Converts the row at a position of a payout, from 0.
    pub fn of(payout: &Payout, position: usize, row: &PayoutRow) -> Self {
        Self {
            node: row.node.into(),
            name: non_empty(&row.name),
            owner: row.owner.map(Into::into),
            address: row.address.as_str().into(),
            points: row.points.0,
            amount: payout.amount_text([row]),
            returned: payout.is_returned(position),
            address_change: None,
        }
    }
}

/// The sums of some rows of a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutSum {
    /// Number of rows.
    pub members: u64,
    /// The sum of their points.
    pub points: i64,
    /// The sum of their amounts; null if the payout has no price.
    pub amount: Option<String>,
}

impl PayoutSum {
    /// Adds up rows, each with its position. Returned rows do not count.
    pub fn of(payout: &Payout, rows: &[(usize, PayoutRow)]) -> Self {
        let paid = || rows.iter().filter(|(position, _)| !payout.is_returned(*position)).map(|(_, row)| row);
        let points = paid().map(|row| row.points.0).fold(0, i64::saturating_add);
        Self { members: paid().count() as u64, points, amount: payout.amount_text(paid()) }
    }
}

/// A page of the rows of a payout.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PayoutRows {
    /// The payout.
    pub payout: PayoutView,
    /// The rows, ordered by `node` unless `sort` is given.
    pub rows: Vec<PayoutRowView>,
    /// With `search` or `sort`, the sums of the rows on all pages, without returned ones; otherwise null.
    pub total: Option<PayoutSum>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}
