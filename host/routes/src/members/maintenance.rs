//! Maintenance that operators declare and end. [`crate::owners::maintenance`](super::owners::maintenance) lists it together with that of owners.

use api::change::Changed;
use api::members::{AddMaintenanceBody, LiftMaintenanceBody, MaintenanceAdded};
use api::problem::{Code, Problem};
use api::typed::Typed;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::members::{WindowChoice, WindowEnd, WindowRequest};
use kernel::{NodeId, Operation, Rejection, Reply, State as Cluster};
use rest::parameters::PreviewBody;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, propose_operation, require_members, require_text, unexpected_reply};
use crate::response::{ChangeResponse, Freshness};
use crate::standing::named_nodes;

/// Maximum bytes of a request to add or lift maintenance, which can list many members.
const MAINTENANCE_BYTES: usize = 4 << 20;

/// Finds the nodes that the field `node` or `nodes` names. Fails unless all of them are members.
async fn find_members(
    app: &App,
    by: &ChangeAuthor,
    node: Option<&str>,
    nodes: Option<&[Typed<NodeId>]>,
) -> Result<Vec<NodeId>, Problem> {
    let nodes = named_nodes(app, node, nodes).await?;
    let nodes = nodes.ok_or_else(|| Problem::new(Code::BadJson, "name either `node` or `nodes`"))?;
    require_members(app, by.key, nodes.clone()).await?;
    Ok(nodes)
}

pub async fn add(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<AddMaintenanceBody, MAINTENANCE_BYTES>,
) -> Result<ChangeResponse<MaintenanceAdded>, Problem> {
    let end = match (body.end_ms, body.duration_ms) {
        (Some(end_ms), None) => WindowEnd::At(end_ms),
        (None, Some(duration_ms)) => WindowEnd::After(duration_ms),
        _ => return Err(Problem::new(Code::BadJson, "name either `end_ms` or `duration_ms`")),
    };
    require_text("reason", &body.reason)?;
    let nodes = find_members(&app, &by, body.node.as_deref(), body.nodes.as_deref()).await?;
    let request = WindowRequest { nodes, start_ms: body.start_ms, end };

    let added = if body.dry_run {
        let now_ms = app.part.group.now_ms();
        app.read(Freshness::LOCAL, move |state| preview_add(state, &request, &body.reason, now_ms)).await?.body?
    } else {
        let reply = propose_operation(&app, by, body.reason, Operation::AddMaintenance(request)).await?;
        let Reply::Maintenance { count, window } = reply else { return Err(unexpected_reply(&reply)) };
        MaintenanceAdded { changed: count, start_ms: window.start_ms, end_ms: window.end_ms }
    };
    Ok(ChangeResponse(StatusCode::OK, added))
}

fn preview_add(
    state: &Cluster,
    request: &WindowRequest,
    reason: &str,
    now_ms: u64,
) -> Result<MaintenanceAdded, Rejection> {
    state.check_reason(reason)?;
    let (window, changed) = state.plan_maintenance(request, reason, now_ms)?;
    Ok(MaintenanceAdded { changed: changed.len() as u64, start_ms: window.start_ms, end_ms: window.end_ms })
}

pub async fn lift(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<LiftMaintenanceBody, MAINTENANCE_BYTES>,
) -> Result<ChangeResponse<Changed>, Problem> {
    require_text("reason", &body.reason)?;
    let nodes = find_members(&app, &by, body.node.as_deref(), body.nodes.as_deref()).await?;
    let choice = WindowChoice { start_ms: body.start_ms, end_ms: body.end_ms };
    if !body.dry_run {
        return apply_change(&app, by, body.reason, Operation::LiftMaintenance { nodes, choice }).await;
    }

    let now_ms = app.part.group.now_ms();
    let preview = app.read(Freshness::LOCAL, move |state| preview_lift(state, &nodes, choice, &body.reason, now_ms));
    Ok(ChangeResponse(StatusCode::OK, preview.await?.body?))
}

fn preview_lift(
    state: &Cluster,
    nodes: &[NodeId],
    choice: WindowChoice,
    reason: &str,
    now_ms: u64,
) -> Result<Changed, Rejection> {
    state.check_reason(reason)?;
    let changed = state.plan_maintenance_end(nodes, choice, now_ms)?;
    Ok(Changed::new(changed.len() as u64))
}
