//! The routes of outages. [`supernode::outages`] finds them, and [`recent`] sums them up for the first page.

pub mod recent;

use api::members::OutageList;
use api::period::Period;
use api::problem::Problem;
use axum::extract::State;
use kernel::model::members::Member;
use kernel::{NodeId, State as Cluster};
use rest::access::Caller;
use rest::input::{QueryParams, ReadQuery};
use rest::list_query;
use rest::paging::{HISTORY_PAGE, page_links};
use supernode::outages::{OutageReader, Selection, view};

use super::labels::LabelFilters;
use super::no_member;
use crate::App;
use crate::response::{Freshness, ReadResponse, Rendered};
use crate::short_ids::{Origin, find_node};

list_query! {
    /// Parameters of the list of outages.
    pub struct OutagesQuery {
        ..page,
        /// Only this node: its key, the first digits, or its name.
        pub node: Option<String>,
        /// Only nodes that have this label now, such as `country=DE`. Join several with `;`; all must match.
        #[param(value_type = Option<String>)]
        pub label: Option<LabelFilters>,
        /// Only the nodes of the list with this name.
        pub list: Option<String>,
        /// Only outages that lasted beyond this time: as in RFC 3339, or a day or month in UTC.
        pub from: Option<String>,
        /// Only outages that began before this time. A day or month is included.
        pub to: Option<String>,
    }
}

pub async fn outages(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<OutagesQuery>,
) -> Result<ReadResponse<OutageList>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek()?;
    let mut period = Period::parse(query.from.as_deref(), query.to.as_deref())?;
    let freshness = app.await_freshness(query.level()).await?;

    let owner = caller.only_about(&app);
    let node = match query.node {
        None => None,
        // This client may see only its own nodes. The errors of a lookup would reveal which other nodes exist.
        Some(text) if owner.is_some() => Some(NodeFilter::NameOrDigits(text)),
        Some(text) => {
            let key = find_node(&app, Origin::Query("node"), &text).await?;
            Some(NodeFilter::Key(app.peek(move |state| current_key(&key, state)).await??))
        }
    };

    let filter = MemberFilter { owner, node, labels: query.label, list: query.list };
    let reader = select_members(&app, freshness, filter).await?;

    // An ongoing outage has no end, but it has not lasted into a period that is still to come.
    if period.from_ms > reader.now_ms.max(app.part.group.now_ms()) {
        period.to_ms = 0;
    }

    app.history(
        freshness,
        move |store| reader.page(store, period, seek, limit),
        |page, state| OutageList {
            outages: page.items.iter().map(|row| view(row, state)).collect(),
            links: page_links(&page),
        },
    )
    .await
}

/// The conditions that a member must meet for its outages to be listed.
#[derive(Default)]
struct MemberFilter {
    owner: Option<NodeId>,
    node: Option<NodeFilter>,
    labels: Option<LabelFilters>,
    list: Option<String>,
}

impl MemberFilter {
    fn has_conditions(&self) -> bool {
        self.owner.is_some() || self.node.is_some() || self.labels.is_some() || self.list.is_some()
    }

    fn matches(&self, node: &NodeId, member: &Member) -> bool {
        self.owner.is_none_or(|owner| member.belongs_to(node, owner))
            && self.node.as_ref().is_none_or(|filter| filter.matches(node, member))
            && self.labels.as_ref().is_none_or(|labels| labels.matches(member))
            && self.list.as_ref().is_none_or(|list| member.list_entry().is_some_and(|entry| entry.list == *list))
    }
}

enum NodeFilter {
    Key(NodeId),
    /// A name, or the first digits of a key.
    NameOrDigits(String),
}

impl NodeFilter {
    fn matches(&self, node: &NodeId, member: &Member) -> bool {
        match self {
            Self::Key(key) => key == node,
            Self::NameOrDigits(text) => member.profile.name == *text || node.to_string().starts_with(text.as_str()),
        }
    }
}

/// Returns a reader for the outages of the members that match the filter.
async fn select_members(app: &App, freshness: Freshness, filter: MemberFilter) -> Result<OutageReader, Problem> {
    let selected = app.fold_members(
        freshness,
        Selection::new(filter.has_conditions()),
        move |selection: &mut Selection, node, member, _| {
            if filter.matches(node, member) {
                selection.add(node, member);
            }
        },
        Selection::into_reader,
    );
    Ok(selected.await?.body)
}

/// The key that a member has at present, given any of its keys.
fn current_key(key: &NodeId, state: &Cluster) -> Result<NodeId, Problem> {
    let node = state.latest_key(key);
    if state.members.contains_key(&node) { Ok(node) } else { Err(no_member(&node, state)) }
}

pub async fn page_outages(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Rendered>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let read = async {
        let reader = select_members(&app, freshness, MemberFilter::default()).await?;
        app.history(freshness, move |store| recent::Recent::read(&reader, store), recent::Recent::into_view).await
    };
    app.caches.recent_outages.get(&app, freshness, read).await
}
