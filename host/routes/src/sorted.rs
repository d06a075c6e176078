//! Lists of members that are sorted by a value, such as the name.
//!
//! The state orders members by public key, so each page needs a scan of all members. `App::fold_members` scans them,
//! also for other reads. `SortedPage` keeps the items of one page, and `SortedPosition` is the cursor between pages.

use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::Arc;

use api::problem::Problem;
use api::sorting::{self, SortValue};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kernel::model::members::Member;
use kernel::{NodeId, State as Cluster};
use rest::paging::Cursor;
use store::{Direction, Page, Seek};

use crate::App;
use crate::members::list::MAX_ROWS_READ;
use crate::response::{Freshness, ReadResponse};

impl App {
    /// Adds every member to `sum`, then makes the answer with `finish`.
    ///
    /// The members are read in chunks, and commands can be applied between two chunks. So the result is no snapshot.
    pub(crate) async fn fold_members<S: Send + 'static, T: Send + 'static>(
        &self,
        freshness: Freshness,
        mut sum: S,
        add: impl Fn(&mut S, &NodeId, &Member, &Cluster) + Send + 'static,
        finish: impl FnOnce(S, &Cluster) -> T + Send + 'static,
    ) -> Result<ReadResponse<T>, Problem> {
        let part = Arc::clone(&self.part);
        let read = move || {
            let mut from = Bound::Unbounded;
            while let Some(last) = part.group.read(|state| add_chunk(&mut sum, &add, from, state)) {
                from = Bound::Excluded(last);
            }
            part.group.read(|state| freshness.read(state, |state| finish(sum, state)))
        };

        self.capacity.lists.run(self.capacity_timeout(), read).await
    }
}

/// Adds as many members as one read may visit. Returns the key of the last one, or `None` if no member is left.
fn add_chunk<S>(
    sum: &mut S,
    add: &impl Fn(&mut S, &NodeId, &Member, &Cluster),
    from: Bound<NodeId>,
    state: &Cluster,
) -> Option<NodeId> {
    let mut last = None;
    for (node, member) in state.members.range((from, Bound::Unbounded)).take(MAX_ROWS_READ) {
        add(sum, node, member, state);
        last = Some(*node);
    }
    last
}

/// A position in a sorted list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SortedPosition {
    pub value: Option<SortValue>,
    /// The node at this position.
    pub node: NodeId,
}

impl SortedPosition {
    fn compare(&self, other: &Self, is_descending: bool) -> Ordering {
        sorting::compare((self.value.as_ref(), &self.node), (other.value.as_ref(), &other.node), is_descending)
    }
}

/// A cursor is `VALUE-KEY`. `VALUE` is `none`, a number, or `x` followed by a text in base64url.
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

/// Builds one page from all items of a list, which arrive in any order. It keeps only the items nearest to the cursor.
#[derive(Debug)]
pub struct SortedPage {
    is_descending: bool,
    seek: Option<Seek<SortedPosition>>,
    limit: usize,
    nearest: Vec<SortedPosition>,
    /// Whether an item lies at the cursor or on its other side, so that a page in the other direction exists.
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
            self.sort_and_trim();
        }
    }

    /// Sorts the items, and drops those that are too far from the cursor. One item more than the limit shows that the
    /// list continues.
    fn sort_and_trim(&mut self) {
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
        self.sort_and_trim();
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
}
