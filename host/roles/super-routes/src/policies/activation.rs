//! Decisions about the policy of a slot: activation, rollback, and the acceptance of its paused moves.

use api::kinds::Readiness;
use api::problem::{Code, Problem};
use api::request::{ActivateBody, Reason};
use api::view::{EffectiveFrom, ReplicaView, replicas, to_json};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::policies::interface::Slot;
use kernel::{Digest, Operation, Reply, RoundId};
use rest::input::JsonBody;
use serde::Serialize;
use utoipa::ToSchema;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{propose_operation, schedule_change, unexpected_reply};
use crate::path::PathParam;
use crate::policies::approvals::ask_for_approval;
use crate::response::{ChangeResponse, Freshness};
use crate::short_ids::{Origin, find_policy};

/// Activates a staged policy from a round on.
///
/// The earliest round is two after the last settled one, or later if `guardrails.notice_rounds` is higher. A majority
/// of the supers must have acknowledged the policy.
#[utoipa::path(post, path = "/v1/policies/{slot}/activate", tag = "operator", request_body = ActivateBody,
    params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`")),
    responses((status = 202, body = EffectiveFrom), (status = 409, description = "`policy_not_ready`, `not_approved`, `too_early`")))]
pub async fn activate(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<ActivateBody>,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    let policy = find_policy(&app, Origin::Body("digest"), &body.digest).await?;
    let round = body.round.map(RoundId);
    let operation = match body.emergency {
        true => Operation::EmergencyActivate { slot, policy, round },
        false => Operation::Activate { slot, policy, round },
    };

    match schedule_change(&app, by, body.reason, operation).await {
        Err(problem) if problem.code == Code::PolicyNotReady => Err(not_ready(&app, policy).await.unwrap_or(problem)),
        Err(problem) if problem.code == Code::NotApproved => Err(ask_for_approval(problem, slot, policy)),
        done => done,
    }
}

/// Creates an error with the names of the supers that are not ready; the kernel returns only their seats. `None` if a
/// majority is ready, because something else prevents the activation then.
async fn not_ready(app: &App, policy: Digest) -> Option<Problem> {
    let read = app.read(Freshness::LOCAL, move |state| {
        state.policies.get(&policy).map(|row| replicas(row, state)).unwrap_or_default()
    });
    let replicas = read.await.ok()?.body;

    let super_count = replicas.len();
    let missing: Vec<ReplicaView> =
        replicas.into_iter().filter(|replica| replica.state != Readiness::Ready.name()).collect();
    let is_majority_ready = missing.len() * 2 < super_count;
    if is_majority_ready {
        return None;
    }

    let summaries: Vec<String> = missing.iter().map(ReplicaView::summary).collect();
    let detail =
        format!("a majority of the supers must acknowledge the policy first; missing: {}", summaries.join("; "));
    Some(Problem::new(Code::PolicyNotReady, detail).with("missing", to_json(&missing)))
}

/// The slot whose paused moves were accepted.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SlotAccepted {
    /// Name of the slot. Its paused moves take effect with the next settlement.
    pub slot: &'static str,
}

/// Accepts the paused moves of the ban policy, or that the reward policy pays nothing.
///
/// The moves take effect with the next settlement. Earlier moves then do not count towards the limit over time. In the
/// reward slot, this ends the alert `pay_stopped` until the next pay.
#[utoipa::path(post, path = "/v1/policies/{slot}/accept", tag = "operator", request_body = Reason,
    params(("slot" = String, Path, description = "`ban` or `reward`")),
    responses((status = 200, body = SlotAccepted)))]
pub async fn accept_policy(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<SlotAccepted>, Problem> {
    let reply = propose_operation(&app, by, body.reason, Operation::AcceptMoves(slot)).await?;
    let Reply::Done = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, SlotAccepted { slot: slot.name() }))
}

/// Undoes one step: cancels a scheduled activation, or else reverts to the previous policy.
///
/// After a return to the previous policy, a further rollback gets the same answer. Only an activation brings back a policy that was rolled back.
#[utoipa::path(post, path = "/v1/policies/{slot}/rollback", tag = "operator", request_body = Reason,
    params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`")),
    responses((status = 202, body = EffectiveFrom), (status = 409, description = "nothing_to_roll_back, not_approved")))]
pub async fn rollback(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    match schedule_change(&app, by, body.reason, Operation::Rollback(slot)).await {
        Err(problem) if problem.code == Code::NotApproved => {
            let previous = app.read(Freshness::LOCAL, move |state| state.slot(slot).row.previous).await?.body;
            Err(match previous {
                Some(policy) => ask_for_approval(problem, slot, policy),
                None => problem,
            })
        }
        done => done,
    }
}
