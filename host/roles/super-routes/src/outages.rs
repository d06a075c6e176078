//! The routes of outages. [`supernode::outages`] finds them, and [`recent`] sums them up for the first page.

pub mod recent;

use api::period::Period;
use api::problem::Problem;
use api::view::{OutageList, RecentOutages};
use axum::extract::State;
use kernel::NodeId;
use kernel::State as Cluster;
use kernel::members::Member;
use rest::access::Caller;
use rest::input::{QueryParams, ReadQuery};
use rest::list_query;
use rest::paging::{HISTORY_PAGE, page_links};
use supernode::outages::{Selection, view};

use crate::App;
use crate::nodes::labels::LabelFilters;
use crate::nodes::no_member;
use crate::response::{ReadResponse, Rendered};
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

/// Lists the outages of the last 90 days: when each node did not serve, and why.
///
/// Without a position, this is the newest page; within a page, the oldest comes first. A filter looks at 100,000
/// outages at most, so a page can be short or empty although the list continues. An outage moves towards the start
/// when it ends, so only paging with `before` is sure to meet it.
#[utoipa::path(get, path = "/v1/outages", tag = "read", params(OutagesQuery), responses((status = 200, body = OutageList)))]
pub async fn outages(
    State(app): State<App>,
    caller: Caller,
    QueryParams(query): QueryParams<OutagesQuery>,
) -> Result<ReadResponse<OutageList>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let seek = query.seek()?;
    let period = Period::parse(query.from.as_deref(), query.to.as_deref())?;
    let freshness = app.await_freshness(query.level()).await?;

    let owner = caller.only_about(&app);
    let has_filter = owner.is_some() || query.node.is_some() || query.label.is_some() || query.list.is_some();
    let mut wanted = None;
    // Errors would tell a key which other nodes a private network has.
    if owner.is_none()
        && let Some(text) = &query.node
    {
        let key = find_node(&app, Origin::Query("node"), text).await?;
        wanted = Some(app.peek(move |state| current_key(&key, state)).await??);
    }

    let is_named = move |text: &str, node: &NodeId, member: &Member| match wanted {
        Some(wanted) => wanted == *node,
        None => member.profile.name == text || node.to_string().starts_with(text),
    };
    let add = move |selection: &mut Selection, node: &NodeId, member: &Member, _: &Cluster| {
        if owner.is_none_or(|owner| member.belongs_to(node, owner))
            && query.node.as_ref().is_none_or(|text| is_named(text, node, member))
            && query.label.as_ref().is_none_or(|labels| labels.matches(member))
            && query.list.as_ref().is_none_or(|list| member.list_entry().is_some_and(|entry| entry.list == *list))
        {
            selection.add(node, member);
        }
    };

    let selection = Selection::new(has_filter);
    let reader = app.fold_members(freshness, selection, add, Selection::into_reader).await?.body;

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

fn current_key(key: &NodeId, state: &Cluster) -> Result<NodeId, Problem> {
    let node = state.latest_key(key);
    if state.members.contains_key(&node) { Ok(node) } else { Err(no_member(&node, state)) }
}

/// Returns what happened in the last 24 hours, with outages that began together as one group.
#[utoipa::path(get, path = "/v1/page/outages", tag = "read", params(ReadQuery), responses((status = 200, body = RecentOutages)))]
pub async fn page_outages(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Rendered>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let add = |selection: &mut Selection, node: &NodeId, member: &Member, _: &Cluster| selection.add(node, member);
    let read = async {
        let reader = app.fold_members(freshness, Selection::new(false), add, Selection::into_reader).await?.body;
        app.history(freshness, move |store| recent::Recent::read(&reader, store), recent::Recent::into_view).await
    };
    app.caches.recent_outages.get(&app, freshness, read).await
}
