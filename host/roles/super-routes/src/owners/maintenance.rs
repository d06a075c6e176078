//! Planned maintenance: owners declare and end it, and anybody can read it.

use api::envelope::Envelope;
use api::payload::{MaintenanceEndPayload, MaintenancePayload, Payload as _, PayloadKind};
use api::problem::{Code, Problem};
use api::sorting::{SortValue, parse_sort};
use api::view::{MaintenanceList, MaintenanceView, MaintenanceWindow, NextMaintenance, non_empty};
use axum::extract::{Request, State};
use kernel::State as Cluster;
use kernel::members::Member;
use kernel::{Feature, NodeId};
use rest::input::{QueryParams, ReadQuery};
use rest::list_query;
use rest::paging::{HISTORY_PAGE, filtered_page_of_map, page_links};

use crate::App;
use crate::nodes::no_member;
use crate::owners::{respond, submit};
use crate::path::PathParam;
use crate::response::{ChangeResponse, ReadResponse};
use crate::sorted::SortedPage;

/// Declares a maintenance window for a node.
///
/// Policies see the flag `maintenance` in each round that overlaps the window. The default ban policy gives no strikes
/// in these rounds.
#[utoipa::path(post, path = "/v1/maintenance", operation_id = "declare_maintenance", tag = "signed",
    request_body(content = Envelope, description = "The payload is a MaintenancePayload, type application/vnd.pingward.maintenance+json"),
    responses((status = 200, body = MaintenanceView), (status = 400, description = "bad_window"),
        (status = 409, description = "maintenance_quota, retired, stale_sequence")))]
pub async fn declare(State(app): State<App>, request: Request) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    change(&app, request, MaintenancePayload::KIND).await
}

/// Ends a maintenance window of a node early, or cancels a planned one.
///
/// The unused time returns to the quota.
#[utoipa::path(post, path = "/v1/maintenance/end", operation_id = "end_maintenance", tag = "signed",
    request_body(content = Envelope, description = "The payload is a MaintenanceEndPayload, type application/vnd.pingward.maintenance-end+json"),
    responses((status = 200, body = MaintenanceView), (status = 409, description = "no_window, retired, stale_sequence")))]
pub async fn end(State(app): State<App>, request: Request) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    change(&app, request, MaintenanceEndPayload::KIND).await
}

async fn change(app: &App, request: Request, kind: PayloadKind) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    let node = submit(app, request, kind).await?;
    respond(app, node, |node, member, state| Some(MaintenanceView::of(node, member, state.meta.stamp_ms, state))).await
}

/// Returns the maintenance windows of a member, and the rest of its quota.
#[utoipa::path(get, path = "/v1/nodes/{node}/maintenance", operation_id = "node_maintenance", tag = "read",
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits"), ReadQuery),
    responses((status = 200, body = MaintenanceView)))]
pub async fn of_node(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<MaintenanceView>, Problem> {
    let now_ms = app.part.group.now_ms();
    let read = move |state: &Cluster| {
        let member = state.members.get(&node).ok_or_else(|| no_member(&node, state))?;
        let view = state.has(Feature::OwnerRequests).then(|| MaintenanceView::of(&node, member, now_ms, state));
        view.ok_or_else(|| Problem::of(Code::Unsupported))
    };
    app.read(app.await_freshness(query.level()).await?, read).await?.transpose()
}

list_query! {
    /// Parameters of the list of maintenance.
    pub struct MaintenanceQuery {
        /// `start` lists the earliest window first, and `-start` the latest. The default is the order of the members'
        /// keys.
        pub sort: Option<String>,
        ..page,
    }
}

/// Lists the active or next maintenance window of each member that has one.
#[utoipa::path(get, path = "/v1/maintenance", operation_id = "maintenance", tag = "read", params(MaintenanceQuery),
    responses((status = 200, body = MaintenanceList)))]
pub async fn list(
    State(app): State<App>,
    QueryParams(query): QueryParams<MaintenanceQuery>,
) -> Result<ReadResponse<MaintenanceList>, Problem> {
    let limit = query.limit(HISTORY_PAGE)?;
    let level = query.level();
    let now_ms = app.part.group.now_ms();
    let view = move |node: &NodeId, member: &Member, state: &Cluster| {
        let window = MaintenanceWindow::next(member, now_ms, state)?;
        Some(NextMaintenance { node: node.to_string(), name: non_empty(&member.profile.name), window })
    };

    let Some(((), is_descending)) = query.sort.as_deref().map(|text| parse_sort(text, &[("start", ())])).transpose()?
    else {
        let seek = query.seek::<NodeId>()?;
        let read = move |state: &Cluster| {
            let (windows, links) =
                filtered_page_of_map(&state.members, seek, limit, |node, member| view(node, member, state));
            MaintenanceList { windows, total: None, links }
        };
        return app.read_limited(app.await_freshness(level).await?, &app.capacity.lists, read).await;
    };

    let page = SortedPage::new(is_descending, query.seek()?, limit);
    let add = move |page: &mut SortedPage, node: &NodeId, member: &Member, state: &Cluster| {
        if let Some(window) = MaintenanceWindow::next(member, now_ms, state) {
            page.add(node, Some(SortValue::Number(window.start_ms)));
        }
    };
    let finish = move |page: SortedPage, state: &Cluster| {
        let total = Some(page.total);
        let page = page.into_page();
        let windows = page.items.iter().filter_map(|at| view(&at.node, state.members.get(&at.node)?, state));
        MaintenanceList { windows: windows.collect(), total, links: page_links(&page) }
    };

    app.fold_members(app.await_freshness(level).await?, page, add, finish).await
}
