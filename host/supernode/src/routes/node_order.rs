//! Orders of the list of nodes other than that of the public keys.

use std::cmp::Ordering;
use std::ops::Bound;

use api::problem::{Code, Problem};
use api::view::last_answer_ms;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kernel::base::id::NodeId;
use kernel::machine::state::State as Cluster;
use rest::paging::Cursor;
use store::{Direction, Page, Seek};

use super::node_list::{NodesQuery, Row, STANDINGS};
use super::observations::Observations;

/// An order of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Order {
    field: SortField,
    is_descending: bool,
}

/// The field that determines an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SortField {
    Name,
    Role,
    Standing,
    Connected,
    JoinedRound,
    LastAnswer,
    /// The uptime in the period with this index.
    Uptime(usize),
    Failures,
    /// The chance for the horizon with this index.
    Forecast(usize),
}

/// The fields, with their names in the list.
const FIELDS: [(&str, SortField); 13] = [
    ("name", SortField::Name),
    ("role", SortField::Role),
    ("standing", SortField::Standing),
    ("connected", SortField::Connected),
    ("joined_round", SortField::JoinedRound),
    ("last_answer_ago_ms", SortField::LastAnswer),
    ("uptime_hour_percent", SortField::Uptime(0)),
    ("uptime_day_percent", SortField::Uptime(1)),
    ("uptime_month_percent", SortField::Uptime(2)),
    ("failures_7d", SortField::Failures),
    ("down_1h_percent", SortField::Forecast(0)),
    ("down_6h_percent", SortField::Forecast(1)),
    ("down_24h_percent", SortField::Forecast(2)),
];

impl Order {
    /// Parses the parameter `sort`.
    ///
    /// # Errors
    /// `bad_query` with the possible values.
    pub fn parse(text: &str) -> Result<Self, Problem> {
        let (name, is_descending) = text.strip_prefix('-').map_or((text, false), |name| (name, true));
        let field = FIELDS.iter().find(|(known, _)| *known == name).map(|(_, field)| *field);
        field.map(|field| Self { field, is_descending }).ok_or_else(|| {
            let names = FIELDS.map(|(name, _)| name).join(", ");
            Problem::new(Code::BadQuery, format!("sort: `{text}` is not one of {names}"))
                .hint("put `-` before the name to reverse the order")
        })
    }

    /// Compares two positions. Nodes without a value come last in both directions, and equal nodes are in the order of
    /// their keys.
    fn compare(self, a: &SortedPosition, b: &SortedPosition) -> Ordering {
        let by_value = match (&a.value, &b.value) {
            (Some(a), Some(b)) if self.is_descending => b.cmp(a),
            (Some(a), Some(b)) => a.cmp(b),
            (a, b) => b.is_some().cmp(&a.is_some()),
        };
        by_value.then_with(|| a.node.cmp(&b.node))
    }

    fn position(self, node: &NodeId, row: Row<'_>, observations: &Observations, state: &Cluster) -> SortedPosition {
        let member = match row {
            Row::Member(member) => Some(member),
            Row::Other(_) => None,
        };
        let value = match self.field {
            SortField::Name => {
                Some(row.name()).filter(|name| !name.is_empty()).map(|name| SortValue::Text(name.into()))
            }
            SortField::Role => Some(SortValue::Text(row.role().name().into())),
            SortField::Standing => {
                let rank = member
                    .and_then(|member| STANDINGS.iter().position(|standing| *standing == member.hot.standing.name()));
                rank.map(|rank| SortValue::Number(rank as u64))
            }
            SortField::Connected => Some(SortValue::Number(row.is_connected(node, observations, state).into())),
            SortField::JoinedRound => {
                member.map(|member| member.profile.joined.0).filter(|round| *round != 0).map(SortValue::Number)
            }
            // The age changes all the time, so the order uses the time itself: the later it is, the lower is the age.
            SortField::LastAnswer => member
                .and_then(|member| last_answer_ms(member, &observations.of_node(node, state), state))
                .map(|at| SortValue::Number(u64::MAX - at)),
            SortField::Uptime(period) => member
                .and_then(|member| state.uptimes(member).get(period)?.millionths())
                .map(|share| SortValue::Number(share.into())),
            SortField::Failures => member
                .and_then(|member| state.past(member))
                .map(|past| SortValue::Number(past.failures_in_week().into())),
            SortField::Forecast(horizon) => member
                .and_then(|member| state.forecast(member).ok()?.get(horizon).copied())
                .map(|chance| SortValue::Number(chance.into())),
        };
        SortedPosition { value, node: *node }
    }
}

/// The value by which a node is sorted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SortValue {
    Number(u64),
    Text(String),
}

/// A position in a sorted list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SortedPosition {
    value: Option<SortValue>,
    /// The node at this position.
    pub node: NodeId,
}

/// The value is `none`, a number, or `x` with the text in base64url. The key follows after a `-`.
impl Cursor for SortedPosition {
    fn read(text: &str) -> Option<Self> {
        let (value, node) = text.rsplit_once('-')?;
        let value = if value == "none" {
            None
        } else if let Some(text) = value.strip_prefix('x') {
            Some(SortValue::Text(String::from_utf8(URL_SAFE_NO_PAD.decode(text).ok()?).ok()?))
        } else {
            Some(SortValue::Number(value.parse().ok()?))
        };
        Some(Self { value, node: NodeId::read(node)? })
    }

    fn write(&self) -> String {
        let value = match &self.value {
            None => "none".to_owned(),
            Some(SortValue::Number(number)) => number.to_string(),
            Some(SortValue::Text(text)) => format!("x{}", URL_SAFE_NO_PAD.encode(text)),
        };
        format!("{value}-{}", self.node)
    }
}

/// Finds the nodes of a page. As the order of the list is not that of the state, it reads all nodes, and stores those
/// that are nearest to the start of the page.
#[derive(Debug)]
pub struct SortedNodes {
    order: Order,
    seek: Option<Seek<SortedPosition>>,
    limit: usize,
    nearest: Vec<SortedPosition>,
    has_others: bool,
}

impl SortedNodes {
    /// Begins a page.
    pub fn new(order: Order, seek: Option<Seek<SortedPosition>>, limit: usize) -> Self {
        Self { order, seek, limit, nearest: Vec::new(), has_others: false }
    }

    fn direction(&self) -> Direction {
        self.seek.as_ref().map_or(Direction::Forward, Seek::direction)
    }

    /// Reads at most `max_rows` members that follow `after`, and all nodes of other roles with the first ones. Returns
    /// the last member, if others follow.
    pub fn read(
        &mut self,
        state: &Cluster,
        query: &NodesQuery,
        observations: &Observations,
        after: Option<NodeId>,
        max_rows: usize,
    ) -> Option<NodeId> {
        let mut add = |node: &NodeId, row: Row<'_>| {
            if query.matches(node, row, observations, state) {
                self.add(self.order.position(node, row, observations, state));
            }
        };
        if after.is_none() {
            observations.others(state).iter().for_each(|(node, other)| add(node, Row::Other(*other)));
        }
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut last = None;
        for (node, member) in state.members.range((from, Bound::Unbounded)).take(max_rows) {
            add(node, Row::Member(member));
            last = Some(*node);
        }
        last.filter(|last| state.members.range((Bound::Excluded(*last), Bound::Unbounded)).next().is_some())
    }

    fn add(&mut self, position: SortedPosition) {
        let is_wanted = match &self.seek {
            None => true,
            Some(Seek::After(after)) => self.order.compare(&position, after).is_gt(),
            Some(Seek::Before(before)) => self.order.compare(&position, before).is_lt(),
        };
        if !is_wanted {
            self.has_others = true;
            return;
        }
        self.nearest.push(position);
        // Sorting only now and then is faster than inserting each node at its position.
        if self.nearest.len() > 4 * self.limit.max(64) {
            self.sort();
        }
    }

    /// Sorts the nodes, and drops those that are too far from the start of the page. One node more than the limit shows
    /// that the list continues.
    fn sort(&mut self) {
        let order = self.order;
        self.nearest.sort_unstable_by(|a, b| order.compare(a, b));
        let surplus = self.nearest.len().saturating_sub(self.limit + 1);
        match self.direction() {
            Direction::Forward => self.nearest.truncate(self.limit + 1),
            Direction::Backward => drop(self.nearest.drain(..surplus)),
        }
    }

    /// The complete page.
    pub fn into_page(mut self) -> Page<SortedPosition, SortedPosition> {
        self.sort();
        let direction = self.direction();
        Page::new(self.nearest, self.limit, direction, self.has_others, SortedPosition::clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_round_trip() {
        let node = net::keys::NodeKey::from_seed(&[7; 32]).id();
        for value in [None, Some(SortValue::Number(5)), Some(SortValue::Text("follower-1".into()))] {
            let position = SortedPosition { value, node };
            assert_eq!(SortedPosition::read(&position.write()), Some(position));
        }
        assert_eq!(SortedPosition::read(&node.to_string()), None, "a position in the order of the keys");
    }

    #[test]
    fn nodes_without_a_value_come_last_in_both_directions() {
        let at =
            |value: Option<u64>, node| SortedPosition { value: value.map(SortValue::Number), node: NodeId([node; 32]) };
        for (is_descending, expected) in [(false, [3, 1, 2, 4]), (true, [1, 2, 3, 4])] {
            let order = Order { field: SortField::JoinedRound, is_descending };
            let mut nodes = [at(None, 4), at(Some(9), 2), at(Some(9), 1), at(Some(3), 3)];
            nodes.sort_by(|a, b| order.compare(a, b));
            assert_eq!(nodes.map(|position| position.node.0[0]), expected);
        }
    }
}
