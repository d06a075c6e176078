//! Approvers: the keys that must sign before a policy, or another change such as a payout, takes effect.
//!
//! The routes read and replace the list of approvers, show the changes that wait for them, and accept their signatures.

use api::action::ActionKind;
use api::approvals::{ApproversView, ChangeRequestDetail, ChangeRequestView, PolicyApproved, SetApprovers};
use api::change::Reason;
use api::json::non_empty;
use api::payload::{ApprovalPayload, ApproversPayload, ChangeApprovalPayload, Payload as _};
use api::problem::{Code, Problem};
use api::{hint, op};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::model::access::Proof;
use kernel::model::approvals::Approval;
use kernel::model::policies::Slot;
use kernel::{Command, Digest, NodeId, Operation, Rejection, State as Cluster};
use rest::access::Caller;
use rest::input::{BODY_BYTES, JsonBody, QueryParams, ReadQuery};
use rest::parameters::envelope_body;
use rest::{Route, Served as _};

use crate::App;
use crate::access::signed::{read_command, unexpected_command, verify};
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::points::payouts::preview::Draft;
use crate::response::{ChangeResponse, ReadResponse};

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Approvers::route(approvers).query::<ReadQuery>(),
        op::SetApprovers::route(set_approvers),
        op::ResetApprovers::route(reset_approvers),
        op::ChangeRequest::route(change_request).query::<ReadQuery>(),
        op::ApprovePolicy::route(approve),
        op::ApproveChange::route(approve_change),
    ]
}

pub async fn approvers(
    caller: Caller,
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<ApproversView>, Problem> {
    let only_about = caller.only_about(&app);
    let freshness = app.await_freshness(query.level()).await?;

    let read = app.read(freshness, move |state| check_reader(only_about, state).map(|()| views::approvers_view(state)));
    read.await?.transpose()
}

pub async fn change_request(
    caller: Caller,
    State(app): State<App>,
    PathParam(number): PathParam<String>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<ChangeRequestDetail>, Problem> {
    let only_about = caller.only_about(&app);
    let now_ms = app.part.group.now_ms();
    let freshness = app.await_freshness(query.level()).await?;

    let read = app.read(freshness, move |state| {
        check_reader(only_about, state)?;
        OpenRequest::read(&number, caller, now_ms, state)
    });
    let OpenRequest { request, draft } = read.await?.body?;

    // Approvers must see every row that they sign.
    let has_all_rows = true;
    let detail = app.history(
        freshness,
        move |store| Ok(draft.map(|draft| draft.finish(store, has_all_rows)).transpose()),
        move |payout, _| payout.map(|payout| ChangeRequestDetail { request, payout }),
    );
    detail.await?.transpose()
}

/// What the state knows of a change that waits for approvals.
struct OpenRequest {
    request: ChangeRequestView,
    /// `None` unless the change is a payout that can still be closed, and the caller may see its addresses.
    draft: Option<Draft>,
}

impl OpenRequest {
    fn read(number: &str, caller: Caller, now_ms: u64, state: &Cluster) -> Result<Self, Problem> {
        let mut requests = state.change_requests(state.clock.stamp_ms);
        let open =
            requests.find(|open| number.parse() == Ok(open.number)).ok_or_else(|| Problem::of(Code::UnknownRequest))?;
        let request = views::change_request_view(open, state).ok_or_else(|| Problem::of(Code::UnknownRequest))?;

        let sees_addresses = !state.hides_payout_addresses()
            || caller.is_operator()
            || caller.key().is_some_and(|key| is_approver(key, state));
        if !sees_addresses || request.void.is_some() {
            return Ok(Self { request, draft: None });
        }

        let draft = state.shown_payout(open).map(|(shown, rows)| {
            let payout = state.with_unpayable_rows_returned(shown, rows);
            Draft::new(state, payout, rows.into(), now_ms)
        });
        Ok(Self { request, draft })
    }
}

fn is_approver(key: NodeId, state: &Cluster) -> bool {
    state.approvers().is_some_and(|approvers| approvers.keys.iter().any(|approver| approver.key == key))
}

/// In a private network, refuses a key token unless its key is an approver's. `only_about` is the key of such a token,
/// and `None` for a client that may read everything.
fn check_reader(only_about: Option<NodeId>, state: &Cluster) -> Result<(), Problem> {
    if only_about.is_none_or(|key| is_approver(key, state)) {
        return Ok(());
    }
    let problem =
        Problem::new(Code::NoToken, "in this private network, only approvers and operators read the approvals");
    Err(problem.hint("use an approver's key, or an operator's token").with("needs", "auditor"))
}

pub async fn set_approvers(
    by: ChangeAuthor,
    State(app): State<App>,
    request: Request,
) -> Result<ChangeResponse<ApproversView>, Problem> {
    let SetApprovers { envelope, reason } = envelope_body(request, BODY_BYTES, Code::BadEnvelope).await?;
    let (proof, _) = verify(&app, &envelope, ApproversPayload::KIND, Proof::approvers).await?;

    apply_change(&app, by, reason, Operation::SetApprovers(proof)).await.map_err(|problem| {
        if problem.code != Code::NotApproved {
            return problem;
        }
        Problem { detail: format!("the new list of approvers has too few {}", problem.detail), ..problem }.hint(hint![
            "let more of them sign the same list with ",
            ActionKind::Sign,
            ", then submit it again"
        ])
    })?;

    Ok(ChangeResponse(StatusCode::OK, app.read_changed(views::approvers_view).await?))
}

pub async fn reset_approvers(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<Reason>,
) -> Result<ChangeResponse<ApproversView>, Problem> {
    apply_change(&app, by, body.reason, Operation::ResetApprovers).await?;
    Ok(ChangeResponse(StatusCode::OK, app.read_changed(views::approvers_view).await?))
}

pub async fn approve(State(app): State<App>, request: Request) -> Result<ChangeResponse<PolicyApproved>, Problem> {
    let command = read_command(&app, request, ApprovalPayload::KIND).await?;
    let Approval { slot, subject: policy, .. } = store_approval(&app, command).await?;

    let approved = app.read_changed(move |state| {
        Some(PolicyApproved {
            slot: slot?.into(),
            digest: policy.into(),
            name: non_empty(&state.policies.get(&policy)?.description.name),
            approvals: views::approvals_view(&policy, state)?,
        })
    });

    // Meanwhile a newer candidate may have replaced the policy, or the approvers may have ended approvals.
    Ok(ChangeResponse(StatusCode::OK, approved.await?.ok_or_else(|| Problem::of(Code::UnknownPolicy))?))
}

pub async fn approve_change(
    State(app): State<App>,
    request: Request,
) -> Result<ChangeResponse<ChangeRequestView>, Problem> {
    let approval = store_approval(&app, read_command(&app, request, ChangeApprovalPayload::KIND).await?).await?;
    let approved =
        app.read_changed(move |state| views::change_request_view(state.approved_request(&approval).ok()?, state));
    Ok(ChangeResponse(StatusCode::OK, approved.await?.ok_or_else(|| Problem::of(Code::UnknownRequest))?))
}

async fn store_approval(app: &App, command: Command) -> Result<Approval, Problem> {
    let Command::Approve(approval) = command else { return Err(unexpected_command(&command)) };
    let checked = approval.clone();

    // An approval that changes nothing is answered from the state, so that clients cannot fill the log.
    let freshness = app.await_linearizable().await?;
    let read = app.read(freshness, move |state| {
        state.check_approval(&checked).map_err(|rejection| explain_rejection(rejection, &checked, state))
    });
    let is_new = read.await?.body?;

    if is_new {
        app.part.group.propose(Command::Approve(approval.clone())).await??;
    }
    Ok(*approval)
}

fn explain_rejection(rejection: Rejection, approval: &Approval, state: &Cluster) -> Problem {
    let problem = Problem::of_signed(rejection, approval.expires_ms);
    if state.approvers().is_none() {
        Problem::new(Code::NotAnApprover, "this cluster has no approvers, so nothing needs an approval")
            .hint(hint![ActionKind::SetApprovers, " names the keys that approve policies"])
    } else if let (Code::UnknownPolicy, Some(slot)) = (problem.code, approval.slot) {
        Problem::new(Code::UnknownPolicy, format!("{} is not staged in the slot {slot}", approval.subject))
            .hint("an admin stages the policy first; then send the same approval again")
    } else {
        problem
    }
}

/// Adds what the approvers must sign to the error `not_approved`.
pub fn ask_for_approval(problem: Problem, slot: Slot, policy: Digest) -> Problem {
    Problem { detail: format!("the {slot} policy {policy} has too few {}", problem.detail), ..problem }
        .hint(hint!["approvers sign it with ", ActionKind::ApprovePolicy.of([slot.to_string(), policy.to_string()])])
        .with("slot", slot.name())
        .with("digest", policy.to_string())
}
