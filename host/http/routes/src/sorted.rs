//! Reads that need all members, and lists whose order is not that of the public keys.

use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::Arc;

use api::problem::{Code, Problem};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kernel::NodeId;
use kernel::State as Cluster;
use kernel::members::Member;
use rest::paging::Cursor;
use store::{Direction, Page, Seek};

use crate::App;
use crate::nodes::list::MAX_ROWS_READ;
use crate::response::{Freshness, ReadResponse};

impl App {
    /// Adds every member to `sum`, then makes the answer from it. Commands can be applied between two parts of the members.
    pub(crate) async fn fold_members<S: Send + 'static, T: Send + 'static>(
        &self,
        freshness: Freshness,
        mut sum: S,
        add: impl Fn(&mut S, &NodeId, &Member, &Cluster) + Send + 'static,
        finish: impl FnOnce(S, &Cluster) -> T + Send + 'static,
    ) -> Result<ReadResponse<T>, Problem> {
        let part = Arc::clone(&self.part);
        let read = move || {
            let mut add_part = |state: &Cluster, from: Bound<NodeId>| {
                let mut last = None;
                for (node, member) in state.members.range((from, Bound::Unbounded)).take(MAX_ROWS_READ) {
                    add(&mut sum, node, member, state);
                    last = Some(*node);
                }
                last
            };

            let mut from = Bound::Unbounded;
            while let Some(last) = part.group.read(|state| add_part(state, from)) {
                from = Bound::Excluded(last);
            }
            part.group.read(|state| freshness.read(state, |state| finish(sum, state)))
        };

        self.capacity.lists.run(self.capacity_timeout(), read).await
    }
}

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

/// The value by which a node is sorted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SortValue {
    Number(u64),
    Text(String),
}

impl SortValue {
    /// Sorts names as people expect: `home-2` before `home-10`. `None` for an empty name.
    pub fn of_name(name: &str) -> Option<Self> {
        (!name.is_empty()).then(|| Self::Text(api::text::sort_text(name)))
    }
}

/// A position in a sorted list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SortedPosition {
    pub value: Option<SortValue>,
    /// The node at this position.
    pub node: NodeId,
}

impl SortedPosition {
    /// Nodes without a value come last in both directions, and equal nodes are in the order of their keys.
    fn compare(&self, other: &Self, is_descending: bool) -> Ordering {
        let by_value = match (&self.value, &other.value) {
            (Some(a), Some(b)) if is_descending => b.cmp(a),
            (Some(a), Some(b)) => a.cmp(b),
            (a, b) => b.is_some().cmp(&a.is_some()),
        };
        by_value.then_with(|| self.node.cmp(&other.node))
    }
}

/// The value is `none`, a number, or `x` with the text in base64url. The key follows after a `-`.
impl Cursor for SortedPosition {
    fn before_first() -> Option<Self> {
        None
    }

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

/// Finds the items of a page. It gets all items of the list, and stores those that are nearest to the start of the page.
#[derive(Debug)]
pub struct SortedPage {
    is_descending: bool,
    seek: Option<Seek<SortedPosition>>,
    limit: usize,
    nearest: Vec<SortedPosition>,
    has_others: bool,
    /// Number of items on all pages.
    pub total: u64,
}

impl SortedPage {
    pub const fn new(is_descending: bool, seek: Option<Seek<SortedPosition>>, limit: usize) -> Self {
        Self { is_descending, seek, limit, nearest: Vec::new(), has_others: false, total: 0 }
    }

    fn direction(&self) -> Direction {
        self.seek.as_ref().map_or(Direction::Forward, Seek::direction)
    }

    /// Adds an item of the list.
    pub fn add(&mut self, node: &NodeId, value: Option<SortValue>) {
        self.total += 1;
        let position = SortedPosition { value, node: *node };
        let is_wanted = match &self.seek {
            None => true,
            Some(Seek::After(after)) => position.compare(after, self.is_descending).is_gt(),
            Some(Seek::Before(before)) => position.compare(before, self.is_descending).is_lt(),
        };
        if !is_wanted {
            self.has_others = true;
            return;
        }

        self.nearest.push(position);
        // Sorting only now and then is faster than inserting each item at its position.
        if self.nearest.len() > 4 * self.limit.max(64) {
            self.sort();
        }
    }

    /// Sorts the items, and drops those that are too far from the start of the page. One item more than the limit shows
    /// that the list continues.
    fn sort(&mut self) {
        let is_descending = self.is_descending;
        self.nearest.sort_unstable_by(|a, b| a.compare(b, is_descending));
        self.nearest.dedup();
        let surplus = self.nearest.len().saturating_sub(self.limit + 1);
        match self.direction() {
            Direction::Forward => self.nearest.truncate(self.limit + 1),
            Direction::Backward => drop(self.nearest.drain(..surplus)),
        }
    }

    /// The complete page. Items with the same node and value share one position.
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
        for value in [None, Some(SortValue::Number(5)), SortValue::of_name("follower-1")] {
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
            let mut nodes = [at(None, 4), at(Some(9), 2), at(Some(9), 1), at(Some(3), 3)];
            nodes.sort_by(|a, b| a.compare(b, is_descending));
            assert_eq!(nodes.map(|position| position.node.0[0]), expected);
        }
    }

    #[test]
    fn names_sort_by_their_numbers() {
        let names = ["alpha", "home", "home-0", "home-2", "home-2b", "home-09", "home-10", "home-100", "zurich"];
        assert!(names.map(SortValue::of_name).is_sorted_by(|a, b| a < b));
        assert_eq!(SortValue::of_name(""), None);
    }
}
