//! The follower queue, in pages. [`super::queue_order`] stores the order that all pages of one client use.

use std::collections::BTreeSet;

use api::members::{Outdated, Queue, QueueEntry};
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::{NodeId, RoundId, State as Cluster};
use rest::access::Caller;
use rest::input::QueryParams;
use rest::paging::{Cursor, ListQuery, MAX_PAGE_ITEMS, page_links};
use store::{Direction, Page, Seek};

use super::observations::version_mismatch;
use crate::App;
use crate::response::ReadResponse;

/// Counts the members whose protocol version is not accepted, which can explain an empty queue.
fn outdated_members(state: &Cluster) -> Option<Outdated> {
    let mut excluded = state.members.values().filter_map(|member| version_mismatch(state, member));
    let accept_versions = excluded.next()?;
    Some(Outdated { members: 1 + excluded.count() as u64, accept_versions })
}

/// A position in the queue. All pages use the order of the round in which the client started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct QueueCursor {
    round: RoundId,
    node: NodeId,
}

impl Cursor for QueueCursor {
    fn before_first() -> Option<Self> {
        None
    }
    fn read(text: &str) -> Option<Self> {
        let (round, node) = text.split_once('-')?;
        Some(Self { round: RoundId::read(round)?, node: NodeId::read(node)? })
    }
    fn write(&self) -> String {
        format!("{}-{}", self.round, self.node)
    }
}

pub async fn queue(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Queue>, Problem> {
    let limit = query.limit(MAX_PAGE_ITEMS)?;
    let seek = query.seek::<QueueCursor>()?;
    let shows_addresses = app.shows_addresses(caller);
    let freshness = app.await_freshness(query.level()).await?;

    let orders = &app.caches.queue_orders;
    let (round, order) = match seek.map(|seek| seek.key().round) {
        Some(round) => (round, orders.get(round).ok_or_else(order_expired)?),
        None => {
            let newest = app.part.order.borrow().clone();
            orders.store(newest.round, &newest.nodes);
            (newest.round, newest.nodes)
        }
    };

    app.read_limited(freshness, &app.capacity.lists, move |state| {
        page(state, round, &order, seek, limit, shows_addresses)
    })
    .await
}

fn order_expired() -> Problem {
    Problem::new(Code::BadQuery, "the queue's order at the first page is no longer stored")
        .hint("start again without `after` or `before`, and use larger pages")
}

fn page(
    state: &Cluster,
    round: RoundId,
    order: &[NodeId],
    seek: Option<Seek<QueueCursor>>,
    limit: usize,
    shows_addresses: bool,
) -> Queue {
    let queue = OrderedQueue::new(state, order);
    let total = queue.nodes.len();

    // `has_skipped` says whether the cursor leaves out a part of the queue, to which the page must then link.
    let (range, has_skipped) = match seek {
        None => (0..total, false),
        Some(Seek::After(QueueCursor { node, .. })) => {
            let start = queue.count_before(&node) + usize::from(is_queued(state, &node));
            (start..total, start > 0)
        }
        Some(Seek::Before(QueueCursor { node, .. })) => {
            let end = queue.count_before(&node);
            (0..end, end < total)
        }
    };

    let direction = seek.map_or(Direction::Forward, |seek| seek.direction());
    let nodes = direction.take(range.filter_map(|at| Some((at, **queue.nodes.get(at)?))), limit + 1);
    let page = Page::new(nodes, limit, direction, has_skipped, |(_, node)| QueueCursor { round, node: *node });

    let mut entries = Vec::new();
    for (at, node) in &page.items {
        let Some(member) = state.members.get(node) else { continue };
        let position = u64::try_from(at + 1).unwrap_or(u64::MAX);
        entries.push(QueueEntry::of(position, node, member, shows_addresses));
    }

    Queue {
        round: state.rounds.settled.0,
        queue: entries,
        outdated: if state.members.queue.is_empty() { outdated_members(state) } else { None },
        total: Some(total as u64),
        links: page_links(&page),
    }
}

/// The current queue in the order of one round. Members that joined since then come last, sorted by key.
struct OrderedQueue<'a> {
    state: &'a Cluster,
    /// The queue of that round, including members that have left since.
    order: &'a [NodeId],
    /// The same keys as a set.
    in_order: BTreeSet<&'a NodeId>,
    /// The members that are queued at present.
    nodes: Vec<&'a NodeId>,
}

impl<'a> OrderedQueue<'a> {
    fn new(state: &'a Cluster, order: &'a [NodeId]) -> Self {
        let in_order: BTreeSet<&NodeId> = order.iter().collect();
        let joined_since = state.members.queue.iter().filter(|node| !in_order.contains(node));
        let nodes = order.iter().chain(joined_since).filter(|node| is_queued(state, node)).collect();
        Self { state, order, in_order, nodes }
    }

    /// The number of queued members before this node, which may have left the queue.
    fn count_before(&self, node: &NodeId) -> usize {
        match self.order.iter().position(|other| other == node) {
            Some(at) => self.order.iter().take(at).filter(|other| is_queued(self.state, other)).count(),
            // The node joined later, so it follows all members of the order, and the newcomers with lower keys.
            None => self.nodes.iter().filter(|other| self.in_order.contains(**other) || **other < node).count(),
        }
    }
}

fn is_queued(state: &Cluster, node: &NodeId) -> bool {
    state.members.get(node).is_some_and(|member| member.hot.queue_state.is_queued())
}
