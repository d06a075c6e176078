//! A spot check that an operator asks for.

use std::sync::Arc;

use api::checks::{CheckView, NodeChecked};
use api::json::non_empty;
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::checks::CheckedRound;
use kernel::{NodeId, State as Cluster};
use rest::parameters::NoBody;
use supernode::checks::spot::SpotError;

use crate::App;
use crate::members::no_member;
use crate::path::PathParam;
use crate::response::ChangeResponse;

pub async fn check_node(
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    _: NoBody,
) -> Result<ChangeResponse<NodeChecked>, Problem> {
    app.await_linearizable().await?;
    app.peek(move |state| if state.members.contains_key(&node) { Ok(()) } else { Err(no_member(&node, state)) })
        .await??;

    // A check can take longer than a request may. It runs in its own task, so that a timeout does not cancel it.
    let part = Arc::clone(&app.part);
    let task = tokio::spawn(async move { part.checks.check_now(part.node, node).await });
    let (check, is_stored) = task.await.map_err(|_| Problem::of(Code::OutcomeUnknown))?.map_err(problem)?;

    let last_round = app.part.checks.latest();
    let read = app.read_changed(move |state| describe(&node, check, is_stored, last_round.as_deref(), state));
    let answer = read.await??;
    Ok(ChangeResponse(StatusCode::OK, answer))
}

/// The answer to a spot check. `last_round` has the regular checks of the last settled round.
fn describe(
    node: &NodeId,
    check: CheckView,
    is_stored: bool,
    last_round: Option<&CheckedRound>,
    state: &Cluster,
) -> Result<NodeChecked, Problem> {
    let member = state.members.get(node).ok_or_else(|| no_member(node, state))?;
    // A ban or a suspension ends with a settlement, so it lasts at least through the current round.
    let last_excluded = member.hot.until.max(state.rounds.settled.next());

    Ok(NodeChecked {
        node: node.into(),
        name: non_empty(&member.profile.name),
        check,
        stored: is_stored,
        in_pool: state.is_in_pool(member),
        state: views::state_view(node, member, views::latest_checks(node, last_round, state).as_ref(), state),
        excluded_until_ms: member.hot.standing.is_excluded().then(|| state.round_end_ms(last_excluded)),
    })
}

fn problem(error: SpotError) -> Problem {
    let detail = error.to_string();
    let hint = match error {
        SpotError::Group(error) => return error.into(),
        SpotError::OverLimit(limit) => {
            return Problem::new(Code::TooManyChecks, detail).with("retry_ms", limit.retry_s * 1_000);
        }
        SpotError::NoCheck => "activate a check, and set `checks.mode`; both apply from a later round",
        SpotError::NoService => "set `service.port` in the follower's config to a port that no other node uses there",
        SpotError::NotConnected => "start its follower, or ask a super that the follower is connected to",
        SpotError::NoSeat | SpotError::NoRandom => "ask another super",
    };

    Problem::new(Code::CannotCheck, detail).hint(hint)
}
