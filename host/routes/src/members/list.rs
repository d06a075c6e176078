//! The list of nodes, with its filters and orders.
//!
//! A page is built in one of two ways. [`page`] follows the order of the public keys, and reads only as many members as
//! it needs. `SortedNodes` serves any other order, and must read all members.

use std::collections::BTreeSet;
use std::ops::{Bound, RangeBounds as _, RangeInclusive};

use api::members::{NodeView, Nodes, OtherNode, StateFilter};
use api::problem::{Code, Problem};
use api::sorting::STANDINGS;
use axum::extract::State;
use config::Role;
use kernel::model::members::{Locator, Member};
use kernel::{IdPrefix, NodeId, ParseIdError, State as Cluster};
use rest::access::Caller;
use rest::input::QueryParams;
use rest::list_query;
use rest::paging::{self, MAX_PAGE_ITEMS, page_links};
use serde::Deserialize;
use store::{Direction, Page, Seek};
use views::{is_connected, other_view};

use super::labels::LabelFilters;
use super::observations::Observations;
use super::order::Order;
use crate::App;
use crate::response::ReadResponse;
use crate::short_ids::may_be_name;
use crate::sorted::SortedPage;

list_query! {
    /// Parameters of the list of nodes.
    pub struct NodesQuery {
        ..page,
        /// Only these nodes: up to 100 keys, first digits of keys, names, or hosts or URLs of listed members, separated by commas.
        #[param(value_type = Option<String>)]
        pub keys: Option<KeyList>,
        /// Only the nodes of this owner key, 64 hex digits.
        #[param(value_type = Option<String>)]
        pub owner: Option<OwnerFilter>,
        /// Only nodes with this display name. A `*` at its start or end stands for any text.
        pub name: Option<String>,
        /// Only nodes with this label, such as `country=DE`. Join several with `;`; all must match. Of values with commas, any
        /// can match.
        #[param(value_type = Option<String>)]
        pub label: Option<LabelFilters>,
        /// Only the nodes of the list with this name, also the dropped ones.
        pub list: Option<String>,
        /// Only members in this state, such as `up`, `no_traffic` or `down`. `not_up` selects all that do not serve,
        /// `idle` all that serve without traffic, and `banned` all whose field `banned` is true.
        pub state: Option<String>,
        /// Only nodes with this standing: `good`, `warned`, `suspended`, `banned`, `probation`. `banned` selects the same
        /// nodes as in `state`. A node whose ban is over is under `probation`.
        pub standing: Option<String>,
        /// Only nodes with this role: `super`, `follower`, `validator` or `bootstrap`.
        pub role: Option<String>,
        /// `true`: only connected nodes; `false`: only nodes that are not connected.
        pub connected: Option<bool>,
        /// The same as `connected`.
        pub open: Option<bool>,
        /// Sort by `name`, `role`, `standing`, `connected`, `joined_round`, `last_answer_ago_ms`, `failures_7d`, `points`,
        /// or a field whose name ends with `_percent`, such as `uptime_day_percent` and `down_6h_percent`. A `-` before it
        /// reverses the order. `connected_first` sorts the connected nodes by name, and then the others. Nodes without a value come last. The default
        /// is the order of the public keys. With `sort`, a node whose value changes meanwhile can be missing from the
        /// pages or occur twice. To get each node once, read without `sort`.
        pub sort: Option<String>,
    }
}

/// Maximum number of keys in a query. More would exceed the length of URLs that proxies accept.
const MAX_KEYS: usize = 100;

/// The nodes that a query selects. A name or the first digits select every node that has them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub struct KeyList {
    keys: BTreeSet<NodeId>,
    prefixes: Vec<RangeInclusive<NodeId>>,
    names: BTreeSet<String>,
    locators: BTreeSet<Locator>,
}

impl KeyList {
    /// Whether the list has a node.
    pub fn selects(&self, node: &NodeId, row: Row<'_>) -> bool {
        if let Row::Member(member) = row
            && !self.locators.is_empty()
            && member.locators().any(|locator| self.locators.contains(&locator))
        {
            return true;
        }
        self.keys.contains(node)
            || self.names.contains(row.name())
            || self.prefixes.iter().any(|keys| keys.contains(node))
    }

    /// The keys of all members that the list has, from the state's indexes.
    pub fn members(&self, state: &Cluster) -> BTreeSet<NodeId> {
        let mut keys = self.keys.clone();
        keys.extend(self.names.iter().flat_map(|name| state.named(name)));
        keys.extend(self.locators.iter().flat_map(|locator| state.located(locator)));
        keys.extend(self.prefixes.iter().flat_map(|keys| state.members.range(keys.clone())).map(|(node, _)| node));
        keys
    }
}

impl TryFrom<String> for KeyList {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.split(',').count() > MAX_KEYS {
            return Err(format!("name at most {MAX_KEYS} keys"));
        }

        let mut list = Self::default();
        for item in text.split(',') {
            match NodeId::parse(item) {
                Ok(key) => _ = list.keys.insert(key),
                Err(error) if may_be_name(item, &error) => {
                    list.prefixes.extend(IdPrefix::parse(item).map(|prefix| prefix.keys()));
                    list.locators.extend(Locator::parse(item.trim()));
                    list.names.insert(item.trim().into());
                }
                Err(error) => return Err(error.to_string()),
            }
        }

        Ok(list)
    }
}

/// The owner that a query selects.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub struct OwnerFilter(pub NodeId);

impl TryFrom<String> for OwnerFilter {
    type Error = ParseIdError;

    fn try_from(text: String) -> Result<Self, ParseIdError> {
        NodeId::parse(&text).map(Self)
    }
}

/// A node that can appear in the list.
#[derive(Clone, Copy, Debug)]
pub enum Row<'a> {
    /// A follower or a listed node.
    Member(&'a Member),
    /// A node of another role.
    Other(OtherNode<'a>),
}

impl Row<'_> {
    /// The node's role.
    pub const fn role(self) -> Role {
        match self {
            Self::Member(_) => Role::Follower,
            Self::Other(other) => other.role,
        }
    }

    /// The node's display name; may be empty.
    pub fn name(&self) -> &str {
        match self {
            Self::Member(member) => &member.profile.name,
            Self::Other(other) => other.name,
        }
    }

    /// Whether the node is connected.
    pub fn is_connected(self, node: &NodeId, observations: &Observations, state: &Cluster) -> bool {
        let observation = observations.of_node(node, state);
        match self {
            Self::Member(member) => is_connected(member, &observation),
            Self::Other(_) => observation.connected,
        }
    }

    /// Describes the node.
    pub fn view(self, node: &NodeId, observations: &Observations, state: &Cluster) -> NodeView {
        let observation = observations.with_service(node, state);
        match self {
            Self::Member(member) => views::node_view(node, member, &observation, state),
            Self::Other(other) => other_view(node, other, &observation),
        }
    }
}

impl NodesQuery {
    /// Whether the row matches the filters. This runs before a view is created, because most rows may not match.
    pub fn matches(&self, node: &NodeId, row: Row<'_>, observations: &Observations, state: &Cluster) -> bool {
        let member = match row {
            Row::Member(member) => Some(member),
            Row::Other(_) => None,
        };

        let may_see =
            observations.only_about.is_none_or(|key| member.is_some_and(|member| member.belongs_to(node, key)));
        if !may_see || self.keys.as_ref().is_some_and(|keys| !keys.selects(node, row)) {
            return false;
        }

        let standing = member.map(|member| member.standing_in_force(state.rounds.settled).name());
        let owner = member.and_then(Member::owner_key);
        let list = member.and_then(Member::list_entry).map(|entry| &entry.list);
        let matches_connection =
            |wanted: Option<bool>| wanted.is_none_or(|wanted| wanted == row.is_connected(node, observations, state));

        self.name.as_ref().is_none_or(|wanted| has_name(row.name(), wanted))
            && self.standing.as_deref().is_none_or(|wanted| standing == Some(wanted))
            && self.owner.is_none_or(|wanted| owner == Some(wanted.0))
            && self.label.as_ref().is_none_or(|wanted| member.is_some_and(|member| wanted.matches(member)))
            && self.list.as_ref().is_none_or(|wanted| list == Some(wanted))
            && self.role.as_deref().is_none_or(|wanted| wanted == row.role().name())
            && self.state.as_deref().is_none_or(|wanted| has_state(node, member, wanted, state))
            && matches_connection(self.connected)
            && matches_connection(self.open)
    }

    /// The members that can match, if an index knows them; `None` if each member can.
    fn candidates(&self, state: &Cluster) -> Option<BTreeSet<NodeId>> {
        if let Some(keys) = &self.keys {
            return Some(keys.members(state));
        }

        let OwnerFilter(owner) = self.owner?;
        Some(state.owned_by(owner).map(|(node, _)| *node).collect())
    }

    fn check(&self) -> Result<(), Problem> {
        let states = StateFilter::codes();
        check_word("state", self.state.as_deref(), &states.iter().map(String::as_str).collect::<Vec<_>>())?;
        check_word("standing", self.standing.as_deref(), &STANDINGS)?;
        check_word("role", self.role.as_deref(), &Role::NAMES)
    }
}

/// Whether the parameter `state` selects a node. Only members have a state.
fn has_state(node: &NodeId, member: Option<&Member>, wanted: &str, state: &Cluster) -> bool {
    StateFilter::parse(wanted)
        .zip(member)
        .is_some_and(|(filter, member)| views::is_selected(filter, node, member, state))
}

/// Whether the parameter `name` selects a name. No name has a `*`.
fn has_name(name: &str, wanted: &str) -> bool {
    let part = wanted.trim_matches('*');
    let is_match = match (wanted.starts_with('*'), wanted.ends_with('*')) {
        (true, true) => name.contains(part),
        (true, false) => name.ends_with(part),
        (false, true) => name.starts_with(part),
        (false, false) => name == part,
    };
    is_match && !name.is_empty()
}

/// Checks that a parameter of a query is one of these words.
pub fn check_word(parameter: &str, value: Option<&str>, words: &[&str]) -> Result<(), Problem> {
    match value.filter(|value| !words.contains(value)) {
        Some(value) => {
            let detail = format!("{parameter}: `{value}` is not one of {}", words.join(", "));
            Err(Problem::new(Code::BadQuery, detail))
        }
        None => Ok(()),
    }
}

/// Maximum number of members that are read at once. This takes a few ms, during which commands wait.
pub const MAX_ROWS_READ: usize = 20_000;

pub async fn nodes(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<NodesQuery>,
) -> Result<ReadResponse<Nodes>, Problem> {
    query.check()?;
    let limit = query.limit(MAX_PAGE_ITEMS)?;
    let order = query.sort.as_deref().map(Order::parse).transpose()?;

    // The links of a page in key order can name any member. A caller that may see only its own nodes therefore gets a
    // sorted page, even if it asks for no order.
    let may_see_all = caller.only_about(&app).is_none();
    if order.is_none() && may_see_all {
        let seek = query.seek::<NodeId>()?;
        let freshness = app.await_freshness(query.level()).await?;
        let observations = Observations::with_readings(&app, caller).await?;
        let read = app.read_limited(freshness, &app.capacity.lists, move |state| {
            page(state, &query, &observations, seek, limit, MAX_ROWS_READ)
        });
        return read.await;
    }

    let page = SortedPage::new(order.is_some_and(|order| order.is_descending), query.seek()?, limit);
    let freshness = app.await_freshness(query.level()).await?;
    let observations = Observations::with_readings(&app, caller).await?;
    let sorted = SortedNodes { query, order, observations, page };
    app.fold_members(freshness, sorted, SortedNodes::add_member, SortedNodes::finish).await
}

/// Collects a sorted page of the nodes that match a query.
struct SortedNodes {
    query: NodesQuery,
    order: Option<Order>,
    observations: Observations,
    page: SortedPage,
}

impl SortedNodes {
    fn add_member(&mut self, node: &NodeId, member: &Member, state: &Cluster) {
        let row = Row::Member(member);
        add_if_matching(&mut self.page, (node, row), &self.query, self.order, &self.observations, state);
    }

    /// Adds the nodes that are not members, and describes the nodes of the page.
    fn finish(mut self, state: &Cluster) -> Nodes {
        for (node, other) in self.observations.others(state) {
            let row = Row::Other(other);
            add_if_matching(&mut self.page, (&node, row), &self.query, self.order, &self.observations, state);
        }
        view_sorted(self.page, &self.observations, state)
    }
}

/// Adds a node with its sort value to the page, if the node matches the query.
fn add_if_matching(
    page: &mut SortedPage,
    (node, row): (&NodeId, Row<'_>),
    query: &NodesQuery,
    order: Option<Order>,
    observations: &Observations,
    state: &Cluster,
) {
    if query.matches(node, row, observations, state) {
        let value = order.and_then(|order| order.value(node, row, observations, state));
        page.add(node, value);
    }
}

fn view_sorted(page: SortedPage, observations: &Observations, state: &Cluster) -> Nodes {
    let total = Some(page.total);
    let page = page.into_page();
    let others = observations.others(state);

    let mut nodes = Vec::new();
    for position in &page.items {
        let node = &position.node;
        let row = state.members.get(node).map(Row::Member).or_else(|| others.get(node).copied().map(Row::Other));
        if let Some(row) = row {
            nodes.push(row.view(node, observations, state));
        }
    }

    Nodes { nodes, total, links: page_links(&page) }
}

/// Creates a page in the order of the public keys, from at most `max_rows` members.
pub fn page(
    state: &Cluster,
    query: &NodesQuery,
    observations: &Observations,
    seek: Option<Seek<NodeId>>,
    limit: usize,
    max_rows: usize,
) -> Nodes {
    let direction = seek.map_or(Direction::Forward, |seek| seek.direction());
    let (range, skipped) = paging::ranges(seek);

    let candidates = query.candidates(state);
    let scan = Scan { candidates: candidates.as_ref(), range, direction, limit, max_rows };
    let ScannedMembers { mut rows, stopped_at } = scan_members(&scan, query, observations, state);

    let others = observations.others(state);
    for (node, other) in &others {
        // Nodes beyond the last member that was read belong to a later page.
        let is_on_page = range.contains(node) && stopped_at.is_none_or(|last| is_up_to(*node, last, direction));
        let row = Row::Other(*other);
        if is_on_page && query.matches(node, row, observations, state) {
            rows.push((*node, row));
        }
    }
    rows.sort_by_key(|(node, _)| *node);

    // The page links back only if some node lies behind the position from which it starts.
    let has_skipped = skipped.is_some_and(|skipped| {
        state.members.range(skipped).next().is_some() || others.keys().any(|node| skipped.contains(node))
    });
    let page = Page::new(rows, limit, direction, has_skipped, |(node, _)| *node);
    let page = page.stopped_at(direction, stopped_at, has_skipped);

    Nodes {
        links: page_links(&page),
        total: None,
        nodes: page.items.iter().map(|(node, row)| row.view(node, observations, state)).collect(),
    }
}

/// Which members are read for a page in the order of the public keys.
struct Scan<'a> {
    /// The only members that can match; `None` if each member can.
    candidates: Option<&'a BTreeSet<NodeId>>,
    range: (Bound<NodeId>, Bound<NodeId>),
    direction: Direction,
    /// The size of the page.
    limit: usize,
    /// Maximum number of members that are read, whether they match or not.
    max_rows: usize,
}

struct ScannedMembers<'a> {
    /// The members that match. One more than the size of the page shows that another page follows.
    rows: Vec<(NodeId, Row<'a>)>,
    /// The last member that was read, if `max_rows` ended the scan. The next page continues from there.
    stopped_at: Option<NodeId>,
}

fn scan_members<'a>(
    scan: &Scan<'a>,
    query: &NodesQuery,
    observations: &Observations,
    state: &'a Cluster,
) -> ScannedMembers<'a> {
    let members: Box<dyn DoubleEndedIterator<Item = (&NodeId, &Member)>> = match scan.candidates {
        Some(keys) => Box::new(keys.range(scan.range).filter_map(|node| Some((node, state.members.get(node)?)))),
        None => Box::new(state.members.range(scan.range)),
    };

    let mut rows = Vec::new();
    let mut last_read = None;
    let mut stopped_at = None;
    for (read, (node, member)) in scan.direction.order(members).enumerate() {
        if read == scan.max_rows {
            stopped_at = last_read;
            break;
        }

        last_read = Some(*node);
        let row = Row::Member(member);
        if query.matches(node, row, observations, state) {
            rows.push((*node, row));
        }
        if rows.len() > scan.limit {
            break;
        }
    }
    ScannedMembers { rows, stopped_at }
}

/// Whether a key comes no later than `last` in this direction.
fn is_up_to(node: NodeId, last: NodeId, direction: Direction) -> bool {
    match direction {
        Direction::Forward => node <= last,
        Direction::Backward => node >= last,
    }
}
