//! Orders of the list of nodes other than that of the public keys.

use api::problem::Problem;
use api::text::sort_text;
use api::view::{last_answer_ms, points_of};
use kernel::NodeId;
use kernel::State as Cluster;

use crate::nodes::list::{Row, STANDINGS};
use crate::nodes::observations::Observations;
use crate::sorted::{SortValue, parse_sort};

/// An order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Order {
    field: SortField,
    pub is_descending: bool,
}

/// The field that determines an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SortField {
    Name,
    Role,
    Standing,
    Connected,
    ConnectedFirst,
    JoinedRound,
    LastAnswer,
    /// The uptime in the period with this index.
    Uptime(usize),
    Failures,
    Points,
    /// The chance for the horizon with this index.
    Forecast(usize),
}

/// The fields, with their names in the list.
const FIELDS: [(&str, SortField); 15] = [
    ("name", SortField::Name),
    ("role", SortField::Role),
    ("standing", SortField::Standing),
    ("connected", SortField::Connected),
    ("connected_first", SortField::ConnectedFirst),
    ("joined_round", SortField::JoinedRound),
    ("last_answer_ago_ms", SortField::LastAnswer),
    ("uptime_hour_percent", SortField::Uptime(0)),
    ("uptime_day_percent", SortField::Uptime(1)),
    ("uptime_month_percent", SortField::Uptime(2)),
    ("failures_7d", SortField::Failures),
    ("points", SortField::Points),
    ("down_1h_percent", SortField::Forecast(0)),
    ("down_6h_percent", SortField::Forecast(1)),
    ("down_24h_percent", SortField::Forecast(2)),
];

impl Order {
    /// Parses the parameter `sort`.
    pub fn parse(text: &str) -> Result<Self, Problem> {
        parse_sort(text, &FIELDS).map(|(field, is_descending)| Self { field, is_descending })
    }

    /// The value by which a node is sorted.
    pub fn value(self, node: &NodeId, row: Row<'_>, observations: &Observations, state: &Cluster) -> Option<SortValue> {
        let member = match row {
            Row::Member(member) => Some(member),
            Row::Other(_) => None,
        };

        match self.field {
            SortField::Name => SortValue::of_name(row.name()),
            SortField::Role => Some(SortValue::Text(row.role().name().into())),
            SortField::Standing => {
                let own = member?.standing_in_force(state.meta.settled).name();
                let rank = STANDINGS.iter().position(|standing| *standing == own);
                rank.map(|rank| SortValue::Number(rank as u64))
            }
            SortField::Connected => Some(SortValue::Number(row.is_connected(node, observations, state).into())),
            SortField::ConnectedFirst => {
                let is_away = u8::from(!row.is_connected(node, observations, state));
                let is_nameless = u8::from(row.name().is_empty());
                Some(SortValue::Text(format!("{is_away}{is_nameless}{}", sort_text(row.name()))))
            }
            SortField::JoinedRound => {
                member.map(|member| member.profile.joined.0).filter(|round| *round != 0).map(SortValue::Number)
            }
            // The age changes all the time, so the order uses the time itself: the later it is, the lower is the age.
            SortField::LastAnswer => member
                .and_then(|member| last_answer_ms(member, &observations.of_node(node, state), state))
                .map(|at| SortValue::Number(u64::MAX - at)),
            SortField::Uptime(period) => member
                .filter(|member| member.retirement().is_none())
                .and_then(|member| state.uptimes(member).get(period)?.millionths())
                .map(|share| SortValue::Number(share.into())),
            SortField::Failures => member
                .and_then(|member| state.past(member))
                .map(|past| SortValue::Number(past.failures_in_week().into())),
            SortField::Points => member.and_then(|member| points_of(member).try_into().ok()).map(SortValue::Number),
            SortField::Forecast(horizon) => member
                .and_then(|member| state.forecast(member).ok()?.get(horizon).copied())
                .map(|chance| SortValue::Number(chance.into())),
        }
    }
}
