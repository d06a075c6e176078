//! Removal of members that left. The cluster removes them itself after `guardrails.forget_days`.

use api::action::ActionKind;
use api::change::{Changed, Reason};
use api::hint;
use api::members::{RemoveAbsentBody, Removed};
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::base::format::pluralize;
use kernel::{NodeId, Operation, State as Cluster};
use rest::input::{JsonBody, QueryParams};
use rest::parameters::PreviewBody;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, settled_at_request};
use crate::path::PathParam;
use crate::response::ChangeResponse;

/// Parameters of a removal.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RemovalQuery {
    /// Move earned points to wallets, which no payout covers. This is for networks that make no payouts.
    #[serde(default)]
    pub to_wallets: bool,
}

pub async fn remove(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<RemovalQuery>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    if !query.to_wallets {
        require_no_points(&app, &by, move |state| removable_points(state, &node)).await?;
    }

    let by = by.about_members(vec![node]);
    apply_change(&app, by, body.reason, Operation::RemoveMember(node)).await
}

pub async fn remove_absent(
    by: ChangeAuthor,
    State(app): State<App>,
    QueryParams(query): QueryParams<RemovalQuery>,
    PreviewBody(body): PreviewBody<RemoveAbsentBody>,
) -> Result<ChangeResponse<Removed>, Problem> {
    let days = body.absent_days;
    let count = move |state: &Cluster| count_absent(state, days);

    let (removed, remaining) = if body.dry_run {
        let freshness = app.await_linearizable().await?;
        (0, app.read_limited(freshness, &app.capacity.lists, count).await?.body)
    } else {
        if !query.to_wallets {
            require_no_points(&app, &by, move |state| count(state).points).await?;
        }

        let operation = Operation::RemoveAbsentMembers { days };
        let ChangeResponse(_, done) = apply_change(&app, by, body.reason, operation).await?;
        (done.changed, app.read_changed(count).await?)
    };

    let answer = Removed { removed, remaining: remaining.members, remaining_points: Some(remaining.points) };
    Ok(ChangeResponse(StatusCode::OK, answer))
}

/// Refuses a removal that would move points to wallets. Only the operator knows that no payout will ever pay them.
async fn require_no_points(
    app: &App,
    by: &ChangeAuthor,
    moved_points: impl FnOnce(&Cluster) -> i64 + Send + 'static,
) -> Result<(), Problem> {
    let key = by.key;
    // A repeat removes nothing, and must get its first answer.
    let read = move |state: &Cluster| if settled_at_request(state, key).is_some() { 0 } else { moved_points(state) };
    let points = app.read_limited(app.await_linearizable().await?, &app.capacity.lists, read).await?.body;
    if points == 0 {
        return Ok(());
    }

    let points = pluralize(&points, "earned point", "earned points");
    Err(Problem::new(Code::NotRemovable, format!("the removal would take {points} out of all future payouts"))
        .hint(hint!["pay them out first", hint!["; if this network makes no payouts, add ", ActionKind::ToWallets]]))
}

/// 0 for a member that the kernel does not remove, because its refusal has the better reason.
fn removable_points(state: &Cluster, node: &NodeId) -> i64 {
    let member = state.members.get(node).filter(|member| state.removal_obstacle(member).is_none());
    member.map_or(0, |member| member.hot.earned.0)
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
