//! The requests that close and return a payout, and their answers.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use kernel::Digest;
use kernel::model::points::{Payout, PayoutRow};
use kernel::rules::points::payout::last_paid;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{AddressChange, MembersAndPoints, PayoutRowView, PayoutTerms, PayoutView};
use crate::kinds::PayoutWarningCode;
use crate::typed::Typed;

/// Number of rows in a preview.
const PREVIEW_ROWS: usize = 20;

/// The body of a request that closes a payout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClosePayoutBody {
    /// The name of the payout, such as `2027-01`. A name is closed only once.
    pub name: String,
    /// The last payout in the payer's own books, or `none`. Never copy it from the cluster: it reveals a cluster that has
    /// lost a payout. Only a dry run, and the repeat of a closed name, can leave it out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The members of an address with fewer points keep them, unless one of them has left. The default is 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<i64>,
    /// The cut-off: pay only what was earned through this day or month, such as `2027-01`, or before this time, such as
    /// `2027-02-01T00:00:00Z`. It has the meaning of `to` in earnings. The default is to pay all earned points.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// The time zone of the day or month in `until`, such as `Europe/Berlin`. The default is `UTC`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tz: Option<String>,
    /// The amount for one point, in whole tokens, such as `0.002`. An address whose amount is rounded down to 0 keeps its
    /// points.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<String>,
    /// Instead of a rate: the amount that all paid points share, such as `1000`. An address whose share is rounded down to
    /// 0 keeps its points. While points wait for an address, a budget is refused with `addresses_missing`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<String>,
    /// Close with a budget although points wait for an address. They get nothing of it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub accept_warnings: bool,
    /// The number of decimals of the currency, up to 30. A rate or a budget needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub decimals: Option<u8>,
    /// The `preview_digest` of a dry run with the same terms. The request is refused with `changed` if it is outdated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub preview_digest: Option<Typed<Digest>>,
    /// Only return what would be paid now.
    #[serde(default)]
    pub dry_run: bool,
    /// Do not limit the lists of a dry run to 20 rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_rows: bool,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

/// Something that an operator should know before closing or returning a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutWarning {
    /// About a close: `empty`, `similar_name`, `no_cut_off`, `no_after`, `rounded_to_zero`,
    /// `price_not_kept`, `requested`, `changed_rows`. About a return: `same_address`, `other_owner`, `price_not_kept`.
    #[schema(value_type = String)]
    pub code: Typed<PayoutWarningCode>,
    /// Sentences for people.
    pub text: String,
}

impl PayoutWarning {
    /// Creates a warning.
    pub fn new(code: PayoutWarningCode, text: impl Into<String>) -> Self {
        Self { code: code.into(), text: text.into() }
    }
}

/// What a payout would pay now. Members without earned points are not counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PayoutPreview {
    /// The name of the payout.
    pub name: String,
    /// The members of an address with fewer points keep them.
    pub minimum: i64,
    /// The time of the preview, ms since 1970.
    #[serde(default)]
    #[schema(required = true)]
    pub time_ms: u64,
    /// Its period and price.
    #[serde(flatten)]
    pub terms: PayoutTerms,
    /// The members that would be paid.
    pub paid: MembersAndPoints,
    /// The sum of all transfers; null without a price.
    pub amount: Option<String>,
    /// The members that keep their points because they have no payout address.
    pub without_address: MembersAndPoints,
    /// The members that keep their points because their address has less than the minimum, or is worth 0 at the price.
    pub below_minimum: MembersAndPoints,
    /// The members that keep their points because their keys are expelled.
    pub withheld: MembersAndPoints,
    /// The points that members keep because they earned them after the cut-off.
    pub later: MembersAndPoints,
    /// The 20 rows with the most points, the largest first.
    pub largest_rows: Vec<PayoutRowView>,
    /// The rows of a request for approvals that have changed since, and are therefore not paid. They are not in `paid`.
    pub waiting_rows: Vec<PayoutRowView>,
    /// Number of rows with an `address_change`; 0 for the first payout.
    pub changed_addresses: u64,
    /// 20 of those rows: first those with a previous address, and then by their points.
    pub changed_rows: Vec<PayoutRowView>,
    /// Null unless the close needs `accept_warnings`, because its budget would go only to the members that have an
    /// address. It is then the `rate` at which the budget pays all points of the preview.
    pub covering_rate: Option<String>,
    /// What may be a mistake.
    pub warnings: Vec<PayoutWarning>,
    /// Send this with the close, so that it pays these rows; without a cut-off, also the points of the rounds in between.
    pub preview_digest: Option<String>,
}

impl PayoutPreview {
    /// Converts the plan of a payout. `later`, `warnings` and `preview_digest` stay empty.
    pub fn of(payout: &Payout, rows: &[PayoutRow], changes: Vec<last_paid::AddressChange>, has_all_rows: bool) -> Self {
        let changes = changes.into_iter().filter(|change| !payout.is_returned(change.position));
        let before: BTreeMap<_, _> = changes.map(|change| (change.position, change.before)).collect();
        let view = |(position, row): (usize, &PayoutRow)| {
            let previous = before.get(&position).map(|before| before.as_ref().map(|address| address.as_str().into()));
            let address_change = previous.map(|previous| AddressChange { previous });
            PayoutRowView { address_change, ..PayoutRowView::of(payout, position, row) }
        };

        let (waiting, largest): (Vec<_>, Vec<_>) =
            largest_first(rows.iter().enumerate()).into_iter().partition(|(position, _)| payout.is_returned(*position));
        let mut changed: Vec<_> = largest.iter().copied().filter(|(at, _)| before.contains_key(at)).collect();
        changed.sort_by_key(|(position, _)| before.get(position).is_some_and(Option::is_none));

        let limit = if has_all_rows { rows.len() } else { PREVIEW_ROWS };
        Self {
            name: payout.name.clone(),
            minimum: payout.minimum.0,
            time_ms: payout.time_ms,
            terms: PayoutTerms::of(payout),
            paid: payout.net_share().into(),
            amount: payout.amount_text(largest.iter().map(|(_, row)| *row)),
            without_address: payout.without_address.into(),
            below_minimum: payout.below_minimum.into(),
            withheld: payout.expelled.into(),
            later: MembersAndPoints::default(),
            largest_rows: largest.into_iter().take(limit).map(view).collect(),
            waiting_rows: waiting.into_iter().take(limit).map(view).collect(),
            changed_addresses: before.len() as u64,
            changed_rows: changed.into_iter().take(limit).map(view).collect(),
            covering_rate: payout.covering_rate(),
            warnings: Vec::new(),
            preview_digest: None,
        }
    }
}

fn largest_first<'a>(rows: impl Iterator<Item = (usize, &'a PayoutRow)>) -> Vec<(usize, &'a PayoutRow)> {
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|(_, row)| Reverse(row.points));
    rows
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

/// The body of a request that returns rows of a payout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReturnPayoutBody {
    /// Return only the rows with this address. The default is all rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Only show what would be returned.
    #[serde(default)]
    pub dry_run: bool,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

/// The answer to a request that returns rows of a payout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReturnAnswer {
    /// Whether nothing was changed, because this is a dry run.
    pub dry_run: bool,
    /// The rows that this request returns. Those that were returned before do not count.
    pub returned: MembersAndPoints,
    /// The 20 of them with the most points, the largest first. Empty in the answer to a repeated request, and if another
    /// request has returned some of the rows at the same time.
    pub largest_rows: Vec<PayoutRowView>,
    /// What the next payout would do with these points.
    pub warnings: Vec<PayoutWarning>,
    /// The payout after this request.
    pub payout: PayoutView,
}

impl ReturnAnswer {
    /// The rows for `largest_rows`.
    pub fn largest_of(payout: &Payout, rows: &[(u32, PayoutRow)]) -> Vec<PayoutRowView> {
        let largest = largest_first(rows.iter().map(|(position, row)| (*position as usize, row)));
        largest.into_iter().take(PREVIEW_ROWS).map(|(position, row)| PayoutRowView::of(payout, position, row)).collect()
    }
}
