//! What nodes earned, by day or month, as JSON and as CSV.

use kernel::NodeId;
use kernel::base::plain;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::text::note_cells;
use crate::typed::Typed;

/// The length of the periods of earnings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum EarningsBy {
    /// Calendar days.
    #[default]
    Day,
    /// Calendar months.
    Month,
}

impl EarningsBy {
    /// The value of the parameter `by`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Day => "day",
            Self::Month => "month",
        }
    }
}

/// Signed points by kind. Claims, payouts, transfers and their fees move points that were earned, and are not included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Amounts {
    /// Points that the reward policy gave; zero or more.
    pub rewards: i64,
    /// Points that the reward policy took; zero or less.
    pub deductions: i64,
    /// Penalties for over-claims; zero or less.
    pub penalties: i64,
    /// Points that operators gave, counted on the day of the payment; zero or more.
    pub compensations: i64,
    /// The sum of these four.
    pub points: i64,
}

impl Amounts {
    /// The sum of both, kind by kind.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            rewards: self.rewards.saturating_add(other.rewards),
            deductions: self.deductions.saturating_add(other.deductions),
            penalties: self.penalties.saturating_add(other.penalties),
            compensations: self.compensations.saturating_add(other.compensations),
            points: self.points.saturating_add(other.points),
        }
    }
}

/// How far a sum can be relied on, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SumStatus {
    /// The period is over, and the sum has exactly its points.
    #[default]
    Exact,
    /// The period has not ended. The sum is exact so far.
    Open,
    /// Some points may belong to a neighbouring period.
    Approximate,
    /// Points may be missing, because history was deleted or a backup was restored.
    Incomplete,
}

impl SumStatus {
    /// The name in JSON and CSV.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Exact => "exact",
            Self::Open => "open",
            Self::Approximate => "approximate",
            Self::Incomplete => "incomplete",
        }
    }
}

/// A day or month, with the sum of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EarningsPeriod {
    /// The day or month in the time zone: `2026-11-30` or `2026-11`.
    pub period: String,
    /// Its first ms since 1970; later than the start of the day or month if `from` lies within it.
    pub from_ms: u64,
    /// The first ms after it; earlier than the end of the day or month if `to` lies within it.
    pub to_ms: u64,
    /// How far the sums of this period can be relied on.
    pub status: SumStatus,
    /// The sum of all nodes.
    pub total: Amounts,
}

/// The earnings of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeEarnings {
    /// The node's current key. Earnings under the keys that it had before are included.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none or is not known.
    pub name: Option<String>,
    /// Points that are neither claimed nor paid out today; null if the node was removed, or is `former`.
    pub earned: Option<i64>,
    /// Whether the requested owner has lost the node, which was removed or has another owner.
    pub former: bool,
    /// The sum of all periods.
    pub total: Amounts,
    /// One item for each of the answer's `periods`, in their order.
    pub periods: Vec<Amounts>,
}

/// What one payout assigned to one address for the requested nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Payment {
    /// The name of the payout.
    pub payout: String,
    /// When it was closed, ms since 1970.
    pub time_ms: u64,
    /// It has points that were earned until this time, ms since 1970.
    pub until_ms: u64,
    /// Number of nodes.
    pub nodes: u64,
    /// The sum of their points.
    pub points: i64,
    /// The money for these points, such as `12.5`; null if the payout has neither a rate nor a budget.
    pub amount: Option<String>,
    /// The payout address at that time, or `hidden` if the client may not see it.
    pub address: String,
    /// Whether the points were not paid, and went back to the nodes.
    pub returned: bool,
}

/// What some nodes earned in consecutive periods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Earnings {
    /// The length of the periods.
    pub by: EarningsBy,
    /// The time zone of the periods.
    pub tz: String,
    /// The periods, oldest first, without gaps. There is at least one.
    pub periods: Vec<EarningsPeriod>,
    /// The nodes, ordered by name and key.
    pub nodes: Vec<NodeEarnings>,
    /// The sum of all nodes and periods.
    pub total: Amounts,
    /// The worst status of a period.
    pub status: SumStatus,
    /// What was paid by the payouts that have points of these periods or were closed in them, oldest first.
    pub payouts: Vec<Payment>,
    /// Sentences for people: why periods are approximate or incomplete, and which nodes an owner's sums cover.
    pub notes: Vec<String>,
}

impl Earnings {
    /// The columns of a CSV file. It has no lines with sums, so that each column can be added up.
    pub const CSV_COLUMNS: [&'static str; 10] =
        ["period", "node", "name", "rewards", "deductions", "penalties", "compensations", "points", "status", "notes"];

    /// The lines of a CSV file: one for each period and node.
    pub fn csv_rows(&self) -> impl Iterator<Item = [String; 10]> {
        let rows = self.periods.iter().enumerate().flat_map(move |(at, period)| {
            self.nodes.iter().filter_map(move |node| Some((period, node, node.periods.get(at)?)))
        });

        rows.zip(note_cells(&self.notes)).map(|((period, node, amounts), notes)| {
            [
                period.period.clone(),
                node.node.to_string(),
                plain::for_spreadsheet(node.name.as_deref().unwrap_or_default()),
                amounts.rewards.to_string(),
                amounts.deductions.to_string(),
                amounts.penalties.to_string(),
                amounts.compensations.to_string(),
                amounts.points.to_string(),
                period.status.name().into(),
                notes,
            ]
        })
    }
}

/// The sums of all movements of an account in a period, on all pages.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EntriesTotal {
    /// The sum of `amount`.
    pub amount: i64,
    /// The part of it that the node earned.
    pub earnings: Amounts,
    /// How far these sums can be relied on.
    pub status: SumStatus,
    /// Sentences for people that say why the sums are approximate or incomplete.
    pub notes: Vec<String>,
}
