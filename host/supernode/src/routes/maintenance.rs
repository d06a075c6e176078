//! Planned maintenance: owners declare and end it, and anybody can read it.

use api::envelope::Envelope;
use api::payload::{MaintenanceEndPayload, MaintenancePayload, Payload};
use api::problem::Problem;
use api::view::{MaintenanceList, MaintenanceView, MaintenanceWindow, NextMaintenance, non_empty};
use axum::extract::{Request, State};
use kernel::base::id::NodeId;
use kernel::machine::state::State as Cluster;
use rest::input::{QueryParams, ReadQuery};
use rest::paging::{HISTORY_PAGE, ListQuery, filtered_page_of_map};

use super::App;
use super::nodes::no_member;
use super::owner::{require_support, respond, submit};
use super::response::{ChangeResponse, ReadResponse};
use crate::routes::path::PathParam;

/// Declares a maintenance window for a node.
///
/// Policies see the flag `maintenance` in each round that overlaps the window. The default ban policy gives no strikes
/// in these rounds.
#[utoipa::path(post, path = "/v1/maintenance", operation_id = "declare_maintenance", tag = "signed",
    request_body(content = Envelope, description = "The payload is a MaintenancePayload, type application/vnd.pingward.maintenance+json"),
    responses((status = 200, body = MaintenanceView), (status = 400, description = "bad_window"),
        (status = 409, description = "maintenance_quota, retired, stale_sequence")))]
pub async fn declare(State(app): State<App>, request: Request) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    change::<MaintenancePayload>(&app, request).await
}

/// Ends a maintenance window of a node early, or cancels a planned one.
///
/// The unused time returns to the quota.
#[utoipa::path(post, path = "/v1/maintenance/end", operation_id = "end_maintenance", tag = "signed",
    request_body(content = Envelope, description = "The payload is a MaintenanceEndPayload, type application/vnd.pingward.maintenance-end+json"),
    responses((status = 200, body = MaintenanceView), (status = 409, description = "no_window, retired, stale_sequence")))]
pub async fn end(State(app): State<App>, request: Request) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    change::<MaintenanceEndPayload>(&app, request).await
}

async fn change<P: Payload>(app: &App, request: Request) -> Result<ChangeResponse<MaintenanceView>, Problem> {
    let node = submit::<P>(app, request).await?;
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
        require_support(state).map(|()| MaintenanceView::of(&node, member, now_ms, state))
    };
    app.read(app.await_freshness(query.level()).await?, read).await?.transpose()
}

/// Lists the active or next maintenance window of each member that has one.
#[utoipa::path(get, path = "/v1/maintenance", operation_id = "maintenance", tag = "read", params(ListQuery),
    responses((status = 200, body = MaintenanceList)))]
pub async fn list(
    State(app): State<App>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<MaintenanceList>, Problem> {
    let (limit, seek) = (query.limit(HISTORY_PAGE)?, query.seek::<NodeId>()?);
    let now_ms = app.part.group.now_ms();
    let read = move |state: &Cluster| {
        let (windows, links) = filtered_page_of_map(&state.members, seek, limit, |node, member| {
            let window = MaintenanceWindow::next(member, now_ms, state)?;
            Some(NextMaintenance { node: node.to_string(), name: non_empty(&member.profile.name), window })
        });
        MaintenanceList { windows, links }
    };
    app.read_limited(app.await_freshness(query.level()).await?, &app.capacity.lists, read).await
}
