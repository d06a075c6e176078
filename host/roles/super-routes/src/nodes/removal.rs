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
    let count = move |state: &Cluster| count_absent(state, days);

    let (removed, remaining) = if body.dry_run {
        let freshness = app.await_linearizable().await?;
        (0, app.read_limited(freshness, &app.capacity.lists, count).await?.body)
    } else {
        let operation = Operation::RemoveAbsentMembers { days };
        let ChangeResponse(_, done) = apply_change(&app, by, body.reason, operation).await?;
        (done.changed, app.read_changed(count).await?)
    };

    let answer = Removed { removed, remaining: remaining.members, remaining_points: Some(remaining.points) };
    Ok(ChangeResponse(StatusCode::OK, answer))
}

/// The members that a removal would select, and their unclaimed points.
#[derive(Default)]
struct AbsentMembers {
    members: u64,
    points: i64,
}

fn count_absent(state: &Cluster, days: u64) -> AbsentMembers {
    let mut absent = AbsentMembers::default();
    for node in state.absent_members(days) {
        let Some(member) = state.members.get(&node) else { continue };
        absent.members += 1;
        absent.points = absent.points.saturating_add(member.hot.earned.0);
    }
    absent
}
