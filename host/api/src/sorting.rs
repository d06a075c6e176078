//! The orders that the parameter `sort` names. A super sorts a page in them, and a command a whole list.
//!
//! An order uses only what a row shows, so that a client can reproduce it.

use std::cmp::Ordering;

use kernel::Standing;

use crate::members::{NodeView, Percent};
use crate::problem::{Code, Problem};
use crate::text::sort_text;

/// All standings, from the best to the worst.
pub const STANDINGS: [&str; 5] = ["good", "probation", "warned", "suspended", "banned"];

/// Parses the parameter `sort` to one of the fields, and whether the order is descending.
pub fn parse_sort<F: Copy>(text: &str, fields: &[(&str, F)]) -> Result<(F, bool), Problem> {
    let (name, is_descending) = text.strip_prefix('-').map_or((text, false), |name| (name, true));
    let field = fields.iter().find(|(known, _)| *known == name);
    field.map(|(_, field)| (*field, is_descending)).ok_or_else(|| {
        let names: Vec<&str> = fields.iter().map(|(name, _)| *name).collect();
        Problem::new(Code::BadQuery, format!("sort: `{text}` is not one of {}", names.join(", ")))
            .hint("put `-` before the name to reverse the order")
    })
}

/// Compares two rows, each given by its value and its key. Rows without a value come last in both directions, and rows
/// with equal values are in the order of their keys.
pub fn compare<K: Ord>(a: (Option<&SortValue>, K), b: (Option<&SortValue>, K), is_descending: bool) -> Ordering {
    let by_value = match (a.0, b.0) {
        (Some(a), Some(b)) if is_descending => b.cmp(a),
        (Some(a), Some(b)) => a.cmp(b),
        (a, b) => b.is_some().cmp(&a.is_some()),
    };
    by_value.then_with(|| a.1.cmp(&b.1))
}

/// The value by which a row is sorted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SortValue {
    /// A count, a rank or a time.
    Number(u64),
    /// A text, which is compared byte by byte.
    Text(String),
}

impl SortValue {
    /// Sorts names as people expect: `home-2` before `home-10`. `None` for an empty name.
    pub fn of_name(name: &str) -> Option<Self> {
        (!name.is_empty()).then(|| Self::Text(sort_text(name)))
    }

    /// Sorts points; `None` for a negative number.
    pub fn of_points(points: i64) -> Option<Self> {
        points.try_into().ok().map(Self::Number)
    }

    /// Sorts members from the best standing to the worst. The arguments are the fields of [`NodeView`] with these names.
    pub fn of_standing(standing: Standing, banned: bool, ban_ended: bool) -> Option<Self> {
        let standing = match (banned, ban_ended) {
            (true, _) => Standing::Banned,
            (false, true) => Standing::Probation,
            (false, false) => standing,
        };
        STANDINGS.iter().position(|known| *known == standing.name()).map(|rank| Self::Number(rank as u64))
    }

    /// Sorts the connected nodes by name, and then the others.
    pub fn connected_first(is_connected: bool, name: &str) -> Self {
        Self::Text(format!("{}{}{}", u8::from(!is_connected), u8::from(name.is_empty()), sort_text(name)))
    }
}

/// A field by which the list of nodes can be sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeField {
    /// The display name.
    Name,
    /// The name of the role.
    Role,
    /// See [`SortValue::of_standing`].
    Standing,
    /// Nodes that are not connected come first.
    Connected,
    /// See [`SortValue::connected_first`].
    ConnectedFirst,
    /// The round in which the member first joined.
    JoinedRound,
    /// The time since the member last answered.
    LastAnswer,
    /// The uptime in the period with this index.
    Uptime(usize),
    /// The failures in the last week.
    Failures,
    /// The points that the member has earned and not lost.
    Points,
    /// The chance for the horizon with this index.
    Forecast(usize),
}

impl NodeField {
    /// The fields, with their names in `sort`.
    pub const ALL: [(&'static str, Self); 15] = [
        ("name", Self::Name),
        ("role", Self::Role),
        ("standing", Self::Standing),
        ("connected", Self::Connected),
        ("connected_first", Self::ConnectedFirst),
        ("joined_round", Self::JoinedRound),
        ("last_answer_ago_ms", Self::LastAnswer),
        ("uptime_hour_percent", Self::Uptime(0)),
        ("uptime_day_percent", Self::Uptime(1)),
        ("uptime_month_percent", Self::Uptime(2)),
        ("failures_7d", Self::Failures),
        ("points", Self::Points),
        ("down_1h_percent", Self::Forecast(0)),
        ("down_6h_percent", Self::Forecast(1)),
        ("down_24h_percent", Self::Forecast(2)),
    ];

    /// The value of a row that a client has read. A super takes its values from the state, because describing every
    /// member would be slow; a test of each field compares the two orders.
    pub fn value(self, node: &NodeView) -> Option<SortValue> {
        let name = node.name.as_deref().unwrap_or_default();
        let figures = &node.reliability;
        let forecast = &figures.forecast;
        let share_at = |shares: [Option<Percent>; 3], at: usize| {
            shares.get(at).copied().flatten().map(|share| SortValue::Number(share.millionths().into()))
        };

        match self {
            Self::Name => SortValue::of_name(name),
            Self::Role => Some(SortValue::Text(node.role.to_string())),
            Self::Standing => SortValue::of_standing(node.standing.as_ref()?.known()?, node.banned, node.ban_ended),
            Self::Connected => Some(SortValue::Number(node.connected.into())),
            Self::ConnectedFirst => Some(SortValue::connected_first(node.connected, name)),
            Self::JoinedRound => node.joined_round.map(SortValue::Number),
            Self::LastAnswer => node.last_answer_ago_ms.map(SortValue::Number),
            Self::Uptime(period) => share_at(
                [figures.uptime_hour_percent, figures.uptime_day_percent, figures.uptime_month_percent],
                period,
            ),
            Self::Failures => forecast.failures_7d.map(|failures| SortValue::Number(failures.into())),
            Self::Points => node.points.and_then(SortValue::of_points),
            Self::Forecast(horizon) => {
                share_at([forecast.down_1h_percent, forecast.down_6h_percent, forecast.down_24h_percent], horizon)
            }
        }
    }
}

/// A field by which the list of rewards can be sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RewardField {
    /// The display name.
    Name,
    /// The balance.
    Earned,
}

impl RewardField {
    /// The fields, with their names in `sort`.
    pub const ALL: [(&'static str, Self); 2] = [("name", Self::Name), ("earned", Self::Earned)];

    /// The value of a member with this name and balance.
    pub fn value(self, name: &str, earned: i64) -> Option<SortValue> {
        match self {
            Self::Name => SortValue::of_name(name),
            Self::Earned => SortValue::of_points(earned),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_without_a_value_come_last_in_both_directions() {
        for (is_descending, expected) in [(false, [3, 1, 2, 4]), (true, [1, 2, 3, 4])] {
            let rows = [(None, 4), (Some(9), 2), (Some(9), 1), (Some(3), 3)];
            let mut rows = rows.map(|(value, key)| (value.map(SortValue::Number), key));
            rows.sort_by(|a, b| compare((a.0.as_ref(), a.1), (b.0.as_ref(), b.1), is_descending));
            assert_eq!(rows.map(|(_, key)| key), expected);
        }
    }

    #[test]
    fn names_sort_by_their_numbers() {
        let names = ["alpha", "home", "home-0", "home-2", "home-2b", "home-09", "home-10", "home-100", "zurich"];
        assert!(names.map(SortValue::of_name).is_sorted_by(|a, b| a < b));
        assert_eq!(SortValue::of_name(""), None);
    }
}
