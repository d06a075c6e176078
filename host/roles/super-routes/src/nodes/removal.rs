//! Removal of members that left. The cluster removes them itself after `guardrails.forget_days`.

use api::problem::Problem;
use api::request::{Reason, RemoveAbsentBody};
use api::view::{Changed, Removed};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::State as Cluster;
use kernel::{NodeId, Operation};
use rest::input::JsonBody;
use rest::parameters::{DryRunQuery, PreviewBody};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::response::ChangeResponse;

/// Removes a member that is out of the queue, and not suspended or banned.
///
/// Its unclaimed points go to its wallet. The wallet and its movements of points stay. If the node connects again, it
/// joins as a new member, unless it was retired.
#[utoipa::path(delete, path = "/v1/nodes/{node}", operation_id = "remove_node", tag = "operator", request_body = Reason,
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits")),
    responses((status = 200, body = Changed), (status = 409, description = "not_removable")))]
pub async fn remove(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let by = by.about_members(vec![node]);
    apply_change(&app, by, body.reason, Operation::RemoveMember(node)).await
}

/// Removes all members that have been absent for some days.
///
/// Members that are suspended or banned stay. Unclaimed points go to the wallets of the removed members.
#[utoipa::path(post, path = "/v1/nodes/remove", tag = "operator", params(DryRunQuery), request_body = RemoveAbsentBody,
    responses((status = 200, body = Removed)))]
pub async fn remove_absent(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<RemoveAbsentBody>,
) -> Result<ChangeResponse<Removed>, Problem> {
    let days = body.absent_days;
    let count = move |state: &Cluster| {
        let earned = state.absent_members(days).filter_map(|node| Some(state.members.get(&node)?.hot.earned.0));
        earned.fold((0_u64, 0_i64), |(members, points), earned| (members + 1, points.saturating_add(earned)))
    };

    let (removed, (remaining, points)) = if body.dry_run {
        (0, app.read_limited(app.await_linearizable().await?, &app.capacity.lists, count).await?.body)
    } else {
        let operation = Operation::RemoveAbsentMembers { days };
        (apply_change(&app, by, body.reason, operation).await?.1.changed, app.read_changed(count).await?)
    };
    Ok(ChangeResponse(StatusCode::OK, Removed { removed, remaining, remaining_points: Some(points) }))
}
