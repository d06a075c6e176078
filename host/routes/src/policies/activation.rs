//! Decisions about policies: activation in one slot or in several, rollback, and the acceptance of paused moves.

use api::change::{EffectiveFrom, Reason};
use api::json::to_json;
use api::kinds::Readiness;
use api::policies::{ActivateAllBody, ActivateBody, ActivatedPolicies, ReplicaView, SlotAccepted};
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::policies::Slot;
use kernel::{Digest, Operation, Reply, RoundId};
use rest::input::JsonBody;
use rest::parameters::PreviewBody;
use views::replicas;

use crate::App;
use crate::approvals::ask_for_approval;
use crate::conditions::ChangeAuthor;
use crate::operate::{propose_operation, schedule_change, unexpected_reply};
use crate::path::PathParam;
use crate::policies::etag;
use crate::policies::warnings::assess_stored;
use crate::response::{ChangeResponse, Freshness};
use crate::short_ids::{Origin, find_policy};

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
        Err(problem) => Err(explain_refusal(&app, problem, slot, policy).await),
        done => done,
    }
}

pub async fn activate_all(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<ActivateAllBody>,
) -> Result<ChangeResponse<ActivatedPolicies>, Problem> {
    let mut policies = Vec::new();
    for digest in &body.digests {
        policies.push(find_policy(&app, Origin::Body("digests"), digest).await?);
    }

    let round = body.round.map(RoundId);
    let result = if body.dry_run {
        Box::pin(preview_all(&app, &by, policies.clone(), round, body.emergency)).await
    } else {
        let operation = Operation::ActivateAll { policies: policies.clone(), round, emergency: body.emergency };
        schedule_change(&app, by, body.reason, operation).await.map(|ChangeResponse(status, from)| {
            ChangeResponse(status, ActivatedPolicies { round: from.round, dry_run: false, verdicts: Vec::new() })
        })
    };
    let problem = match result {
        Ok(answer) => return Ok(answer),
        Err(problem) => problem,
    };

    // The kernel does not say which policy it has rejected.
    let rejected = app.peek(move |state| {
        let mut stored = policies.into_iter().filter_map(|policy| Some((state.policies.get(&policy)?.slot, policy)));
        stored.find(|(slot, policy)| state.check_ready(*slot, *policy).is_err())
    });
    Err(match rejected.await {
        Ok(Some((slot, policy))) => explain_refusal(&app, problem, slot, policy).await,
        Ok(None) | Err(_) => problem,
    })
}

async fn preview_all(
    app: &App,
    by: &ChangeAuthor,
    policies: Vec<Digest>,
    round: Option<RoundId>,
    emergency: bool,
) -> Result<ChangeResponse<ActivatedPolicies>, Problem> {
    let operation = Operation::ActivateAll { policies: policies.clone(), round, emergency };
    let tag = by.if_match.tag_for(app, &operation).await?;

    let freshness = app.await_linearizable().await?;
    let read = app.read(freshness, move |state| -> Result<_, Problem> {
        if tag.is_some_and(|tag| tag != state.policies_tag()) {
            return Err(etag(state.policies_tag(), state).changed_problem("the resource"));
        }
        let round = state.activation_round(&policies, round, emergency)?;
        let stored = policies.iter().filter_map(|policy| Some((state.policies.get(policy)?.slot, *policy)));
        Ok((round, stored.collect::<Vec<_>>()))
    });
    let (round, stored) = read.await?.body?;

    let mut verdicts = Vec::new();
    for (slot, policy) in stored {
        verdicts.push(assess_stored(app, slot, policy).await?.verdict);
    }
    Ok(ChangeResponse(StatusCode::OK, ActivatedPolicies { round: round.0, dry_run: true, verdicts }))
}

/// Adds who must act, if supers or approvers are missing for a policy.
async fn explain_refusal(app: &App, problem: Problem, slot: Slot, policy: Digest) -> Problem {
    if problem.code == Code::PolicyNotReady {
        not_ready(app, policy).await.unwrap_or(problem)
    } else if problem.code == Code::NotApproved {
        ask_for_approval(problem, slot, policy)
    } else {
        problem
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
    let missing: Vec<ReplicaView> = replicas.into_iter().filter(|replica| replica.state != Readiness::Ready).collect();
    let is_majority_ready = missing.len() * 2 < super_count;
    if is_majority_ready {
        return None;
    }

    let summaries: Vec<String> = missing.iter().map(ReplicaView::summary).collect();
    let detail =
        format!("a majority of the supers must acknowledge the policy first; missing: {}", summaries.join("; "));
    Some(Problem::new(Code::PolicyNotReady, detail).with("missing", to_json(&missing)))
}

pub async fn accept_policy(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<SlotAccepted>, Problem> {
    let reply = propose_operation(&app, by, body.reason, Operation::AcceptMoves(slot)).await?;
    let Reply::Done = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, SlotAccepted { slot: slot.into() }))
}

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
