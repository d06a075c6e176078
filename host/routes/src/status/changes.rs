//! The log of changes, with its filters.
//!
//! A change of many members does not name them. So the filter for a node also searches the change's operation or the
//! ledger, and appends a remark to the change's text, such as "this node is one of them".

use api::problem::Problem;
use api::status::{CHANGE_TOPICS, ChangeView, Changes};
use axum::extract::State;
use kernel::base::format::pluralize;
use kernel::model::members::LabelTable;
use kernel::{ChangeLogEntry, ChangeSubject, Command, LogIndex, NodeId, Operation, Points};
use rest::access::Caller;
use rest::input::QueryParams;
use rest::list_query;
use rest::paging::{HISTORY_PAGE, MAX_PAGE_ITEMS, history_links};
use store::{Direction, LineKey, Page, Seek, Store, StoreError};
use supernode::SuperPart;
use views::{ChangeContext, ChangeHeading};

use crate::App;
use crate::members::list::check_word;
use crate::response::ReadResponse;
use crate::short_ids::{Origin, find_node};

/// Maximum number of rows that are read for one page.
const MAX_ROWS_READ: usize = 10_000;
/// Searching this many members of an operation counts as one row towards [`MAX_ROWS_READ`].
const MEMBERS_PER_ROW: usize = 100;
/// Rows that are read at once if the query names a node. They are few, because each may need a large table of labels.
const NODE_BATCH_ROWS: usize = 25;
/// Lines of the ledger that are read at once. A node rarely has more than one line in a compensation.
const LINES_PER_READ: usize = 4;

list_query! {
    /// Parameters of the change log.
    pub struct ChangesQuery {
        ..page,
        /// Only this topic: `policies`, `settings`, `nodes`, `points`, `access` or `cluster`.
        pub topic: Option<String>,
        /// Only changes with this `kind`, such as `rollback`.
        pub kind: Option<String>,
        /// Only changes that name this node: its key, the first digits, or its name. Tables of labels, and
        /// bans and lifts of several nodes, are found as long as history has their commands. For a table, `text` then
        /// has the node's new values, and for a compensation its points.
        pub node: Option<String>,
        /// Only changes with this `author`: an operator's name, or for example `admin token`.
        pub operator: Option<String>,
        /// Only changes that have all these words in their kind, text, differences, author or reason, in any case.
        pub search: Option<String>,
        /// `false` leaves out the bookkeeping of supers, and `true` lists only that.
        pub routine: Option<bool>,
    }
}

/// A query with its node resolved.
struct Filter {
    query: ChangesQuery,
    /// The words of the query's `search`, in lower case.
    words: Vec<String>,
    /// `None` if the query names no node.
    node: Option<NodeFilter>,
    /// Whether the client may read the [private](ChangeLogEntry::is_private) lines.
    shows_private: bool,
}

/// Finds the changes that concern the query's node: those that have a remark about it, or name it.
struct NodeFilter {
    /// The key as the client gave it, in the form that texts of the change log have.
    given: String,
    current: NodeId,
    /// The node's former keys, and last its current one.
    all_keys: Vec<NodeId>,
}

/// The result of searching an operation for the query's node.
#[derive(Default)]
struct OperationSearch {
    /// Number of members that the operation names.
    members: usize,
    /// What to append to the change's text; `None` unless the node is among those members.
    remark: Option<String>,
}

impl NodeFilter {
    fn new(given: NodeId, state: &kernel::State) -> Self {
        let current = state.latest_key(&given);
        let former = state.members.get(&current).into_iter().flat_map(|member| member.former_keys());
        let all_keys = former.map(|(key, _)| *key).chain([current]).collect();
        Self { given: given.to_string(), current, all_keys }
    }

    /// Whether the change itself names the node, by any of its keys.
    fn is_named_in(&self, change: &ChangeLogEntry, state: &kernel::State) -> bool {
        // A node that the cluster has forgotten is only in the stored texts.
        [&change.subject, &change.from, &change.to].iter().any(|text| text.contains(&self.given))
            || ChangeContext::keys_in(change).any(|key| state.latest_key(&key) == self.current)
    }

    /// What a change of many members did to the node; `None` for any other change, or if the node is not among them.
    /// Adds the work of the search to `rows_read`.
    fn remark_on(
        &self,
        store: &Store,
        change: &ChangeLogEntry,
        rows_read: &mut usize,
    ) -> Result<Option<String>, StoreError> {
        let operation = Self::read_operation(store, change)?;
        let search = operation.map(|operation| self.search_operation(&operation)).unwrap_or_default();
        *rows_read += search.members / MEMBERS_PER_ROW;

        Ok(search.remark.or(self.granted_in(store, change)?))
    }

    /// The operation behind a change of many members. The change log has their number, and only the operation names
    /// them all.
    fn read_operation(store: &Store, change: &ChangeLogEntry) -> Result<Option<Operation>, StoreError> {
        use ChangeSubject::{BanSeveral, LabelTable, LiftSeveral, MaintenanceOfSeveral};

        let has_many_members = matches!(
            change.about(),
            Some(LabelTable { .. } | BanSeveral { .. } | LiftSeveral | MaintenanceOfSeveral(..))
        );
        if !has_many_members {
            return Ok(None);
        }
        Ok(store.entry(change.index)?.as_ref().and_then(Command::operation).cloned())
    }

    fn search_operation(&self, operation: &Operation) -> OperationSearch {
        if let Operation::SetLabelTable(table) = operation {
            let remark = self.values_in(table).map(|values| format!("this node: {values}"));
            return OperationSearch { members: table.rows.len(), remark };
        }

        let nodes = operation.selected_nodes();
        let is_named = self.all_keys.iter().any(|key| nodes.contains(key));
        OperationSearch { members: nodes.len(), remark: is_named.then(|| "this node is one of them".into()) }
    }

    /// The points that the node got in a compensation. The change log has only the sum, and the ledger has the lines.
    fn granted_in(&self, store: &Store, change: &ChangeLogEntry) -> Result<Option<String>, StoreError> {
        if change.about() != Some(ChangeSubject::Compensation) {
            return Ok(None);
        }

        let mut points = Points::ZERO;
        // Begin after the last possible line of the previous log entry.
        let mut after = Some(LineKey { index: LogIndex(change.index.0.saturating_sub(1)), part: u32::MAX });
        while let Some(key) = after {
            let page = store.lines(self.current, None, Some(Seek::After(key)), LINES_PER_READ)?;
            let own = page.items.iter().map(|item| &item.line).filter(|line| line.index == change.index);
            points = own.fold(points, |sum, line| sum.plus(line.points));
            after = page.next.filter(|next| next.index == change.index);
        }
        Ok((points > Points::ZERO).then(|| format!("this node: {}", pluralize(&points, "point", "points"))))
    }

    /// Such as `bytes=5, no stake`; `None` if the table does not change the node.
    fn values_in(&self, table: &LabelTable) -> Option<String> {
        let changes = self.all_keys.iter().find_map(|key| table.changes_of(key))?;

        let mut texts = Vec::new();
        for (key, value) in changes {
            texts.push(if value.is_empty() { format!("no {key}") } else { format!("{key}={value}") });
        }
        Some(texts.join(", "))
    }
}

impl Filter {
    fn new(query: ChangesQuery, node: Option<NodeFilter>, caller: Caller) -> Self {
        let search = query.search.as_deref().unwrap_or_default().to_lowercase();
        let words = search.split_whitespace().map(str::to_owned).collect();
        Self { query, words, node, shows_private: caller.is_operator() }
    }

    fn matches_heading(&self, change: &ChangeLogEntry) -> bool {
        if !self.shows_private && change.is_private() {
            return false;
        }

        let ChangesQuery { topic, kind, operator, routine, .. } = &self.query;
        if topic.is_none() && kind.is_none() && operator.is_none() && routine.is_none() {
            return true;
        }

        let heading = ChangeHeading::of(change);
        topic.as_deref().is_none_or(|topic| heading.topic == topic)
            && kind.as_deref().is_none_or(|kind| heading.kind.name() == kind)
            && operator.as_deref().is_none_or(|operator| heading.author == operator)
            && routine.is_none_or(|routine| heading.routine == routine)
    }

    /// Whether the texts that readers see of a change have all words of `search`, in any case.
    fn matches_search(&self, change: &ChangeLogEntry, remark: Option<&str>, context: &ChangeContext) -> bool {
        if self.words.is_empty() {
            return true;
        }

        let heading = ChangeHeading::of(change);
        let (text, diff) = context.describe(change, &heading);
        let kind = heading.kind.name().replace('_', " ");
        let mut texts = vec![kind.as_str(), text.as_str(), heading.author, change.reason.as_str()];
        texts.extend(remark.into_iter().chain(diff.iter().map(|difference| difference.text.as_str())));

        let all = texts.join(" ").to_lowercase();
        self.words.iter().all(|word| all.contains(word.as_str()))
    }

    /// The views of the rows that match. Adds the work of searching their operations to `rows_read`.
    ///
    /// Only the search needs the names that readers see, so all other conditions are tested on the stored rows.
    fn views(
        &self,
        part: &SuperPart,
        rows: Vec<ChangeLogEntry>,
        rows_read: &mut usize,
    ) -> Result<Vec<ChangeView>, StoreError> {
        let mut changes = Vec::new();
        let mut remarks = Vec::new();
        for change in rows.into_iter().filter(|change| self.matches_heading(change)) {
            let Some(node) = &self.node else {
                changes.push(change);
                remarks.push(None);
                continue;
            };

            let remark = node.remark_on(&part.store, &change, rows_read)?;
            if remark.is_some() || part.group.read(|state| node.is_named_in(&change, state)) {
                changes.push(change);
                remarks.push(remark);
            }
        }
        if changes.is_empty() {
            return Ok(Vec::new());
        }

        let mut context = part.group.read(|state| ChangeContext::read(&changes, state));
        context.complete(|digest| part.store.past_policy(digest))?;

        let mut views = Vec::new();
        for (change, remark) in changes.iter().zip(remarks) {
            if self.matches_search(change, remark.as_deref(), &context) {
                let mut view = views::change_view(change, &context);
                view.text.extend(remark.map(|remark| format!("; {remark}")));
                views.push(view);
            }
        }
        Ok(views)
    }
}

pub async fn changes(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<ChangesQuery>,
) -> Result<ReadResponse<Changes>, Problem> {
    check_word("topic", query.topic.as_deref(), &CHANGE_TOPICS)?;
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek::<LineKey>()?;

    let freshness = app.await_freshness(query.level()).await?;
    let node: Option<NodeId> = match &query.node {
        Some(text) => Some(find_node(&app, Origin::Query("node"), text).await?),
        None => None,
    };

    let part = std::sync::Arc::clone(&app.part);
    app.history(
        freshness,
        move |store| {
            let node = node.map(|given| part.group.read(|state| NodeFilter::new(given, state)));
            let filter = Filter::new(query, node, caller);
            let page = read_page(&part, &filter, seek, limit)?;
            Ok((page, store.changes_since()?))
        },
        move |(page, since), state| Changes {
            links: history_links(&page, seek.as_ref(), since, state),
            changes: page.items,
        },
    )
    .await
}

/// Reads batches until the page is full, the log ends, or [`MAX_ROWS_READ`] is reached.
fn read_page(
    part: &SuperPart,
    filter: &Filter,
    mut seek: Option<Seek<LineKey>>,
    limit: usize,
) -> Result<Page<ChangeView, LineKey>, StoreError> {
    let direction = seek.map_or(Direction::Backward, |seek| seek.direction());
    let mut found = Vec::new();
    // Whether the log has rows on the other side of `seek`. The first batch decides that.
    let mut has_rows_behind = None;
    let mut rows_read = 0;

    let stopped_at = loop {
        let batch_size = match (&filter.node, rows_read) {
            (Some(_), _) => NODE_BATCH_ROWS,
            (None, 0) => limit + 1,
            (None, _) => MAX_PAGE_ITEMS.into(),
        };
        let rows = part.store.changes(seek, batch_size)?;
        rows_read += rows.items.len();
        found.extend(filter.views(part, rows.items, &mut rows_read)?);

        let (ahead, behind) = match direction {
            Direction::Forward => (rows.next.map(Seek::After), rows.previous),
            Direction::Backward => (rows.previous.map(Seek::Before), rows.next),
        };
        has_rows_behind.get_or_insert(behind.is_some());
        if found.len() > limit || ahead.is_none() || rows_read >= MAX_ROWS_READ {
            break ahead.map(|seek| *seek.key());
        }
        seek = ahead;
    };

    found.sort_by_key(position_of);
    let has_rows_behind = has_rows_behind.unwrap_or_default();
    let page = Page::new(found, limit, direction, has_rows_behind, position_of);
    Ok(page.stopped_at(direction, stopped_at, has_rows_behind))
}

fn position_of(change: &ChangeView) -> LineKey {
    LineKey { index: LogIndex(change.index), part: change.part }
}
