//! The steps that all signed requests of owners share, the retirement of a node, and the changes of its keys and
//! payout address.

pub mod maintenance;

use api::action::ActionKind;
use api::hint;
use api::members::{Ownership, RetirementView};
use api::payload::{
    KeyReplacementPayload, OwnerPayload, Payload as _, PayloadKind, PayoutAddressPayload, RetirementPayload,
};
use api::problem::{Code, Problem};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::model::members::{Member, OwnerRequest};
use kernel::{Command, NodeId, Rejection, State as Cluster};

use super::no_member;
use crate::App;
use crate::access::signed::{Sequenced, unexpected_command};
use crate::response::ChangeResponse;

/// Verifies a request and applies it. Returns the member that it is about.
pub async fn submit(app: &App, request: Request, kind: PayloadKind) -> Result<NodeId, Problem> {
    let signed = Sequenced::read(app, request, kind).await?;
    let Command::Owner(request) = signed.command.clone() else { return Err(unexpected_command(&signed.command)) };
    let node = request.node;

    // A request that changes nothing is answered from the state, so that clients cannot fill the log.
    let freshness = app.await_linearizable().await?;
    let to_propose = app.read(freshness, move |state| check_request(request, state)).await?.body?;
    let is_repeat = to_propose.is_none();
    if let Some(request) = to_propose {
        app.part.group.propose(Command::Owner(request)).await??;
    }

    signed.confirm(app, is_repeat).await?;
    Ok(node)
}

/// Returns the request if it would change something, and `None` if it is a repeat.
fn check_request(request: Box<OwnerRequest>, state: &Cluster) -> Result<Option<Box<OwnerRequest>>, Problem> {
    match state.check_owner_request(&request) {
        Ok(Some(_)) => Ok(Some(request)),
        Ok(None) => Ok(None),
        Err(rejection) => Err(explain_rejection(rejection, &request, state)),
    }
}

fn explain_rejection(rejection: Rejection, request: &OwnerRequest, state: &Cluster) -> Problem {
    let problem = Problem::of_signed(rejection, request.expires_ms);
    if problem.code == Code::UnknownNode {
        no_member(&request.node, state)
    } else if problem.code == Code::SlowDown {
        problem.with("retry_ms", state.settings.active.interval_ms)
    } else if problem.code == Code::StaleSequence {
        problem
            .hint(hint![ActionKind::ShowNode, " shows what was done; for a new request, sign it with a free sequence"])
    } else {
        problem
    }
}

/// Answers a change with a view of the member that includes the change. `view` gets the member's current key, which a
/// settlement may have replaced meanwhile.
pub async fn respond<T: Send + 'static>(
    app: &App,
    node: NodeId,
    view: impl FnOnce(&NodeId, &Member, &Cluster) -> Option<T> + Send + 'static,
) -> Result<ChangeResponse<T>, Problem> {
    let view = app.read_changed(move |state| {
        let node = state.latest_key(&node);
        state.members.get(&node).and_then(|member| view(&node, member, state)).ok_or_else(|| no_member(&node, state))
    });
    Ok(ChangeResponse(StatusCode::OK, view.await??))
}

pub async fn retire(State(app): State<App>, request: Request) -> Result<ChangeResponse<RetirementView>, Problem> {
    let node = submit(&app, request, RetirementPayload::KIND).await?;
    respond(&app, node, |_, member, _| member.retirement().map(RetirementView::of)).await
}

pub async fn set_owner(State(app): State<App>, request: Request) -> Result<ChangeResponse<Ownership>, Problem> {
    change_ownership(&app, request, OwnerPayload::KIND).await
}

pub async fn replace_key(State(app): State<App>, request: Request) -> Result<ChangeResponse<Ownership>, Problem> {
    change_ownership(&app, request, KeyReplacementPayload::KIND).await
}

pub async fn set_payout_address(
    State(app): State<App>,
    request: Request,
) -> Result<ChangeResponse<Ownership>, Problem> {
    change_ownership(&app, request, PayoutAddressPayload::KIND).await
}

async fn change_ownership(
    app: &App,
    request: Request,
    kind: PayloadKind,
) -> Result<ChangeResponse<Ownership>, Problem> {
    let is_about_address = kind.payload_type == PayoutAddressPayload::KIND.payload_type;
    let node = submit(app, request, kind).await?;
    respond(app, node, move |node, member, state| Some(describe_ownership(node, member, state, is_about_address))).await
}

fn describe_ownership(node: &NodeId, member: &Member, state: &Cluster, is_about_address: bool) -> Ownership {
    // A hidden address is shown only in the answer to the request that sets it. Otherwise an earlier owner could read
    // the new owner's address, by repeating the request with which it gave the node away.
    let is_visible = is_about_address || !state.hides_payout_addresses();
    let payout_address = member.payout_address().map(|address| address.shown(is_visible));
    Ownership { payout_address, ..views::ownership(node, member, state) }
}
