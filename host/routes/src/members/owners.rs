//! The steps that all signed requests of owners share, the retirement of a node, and the changes of its keys and
//! payout address.

pub mod maintenance;

use api::action::ActionKind;
use api::envelope::Envelope;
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

/// Retires a node.
///
/// The node leaves the queue without a strike, and the supers refuse its key. Its earned points wait for a payout or a
/// claim. The owner cannot undo this.
/// If the node has an owner key, only that key may sign.
#[utoipa::path(post, path = "/v1/retirements", tag = "signed",
    request_body(content = Envelope, description = "The payload is a RetirementPayload, type application/vnd.pingward.retirement+json"),
    responses((status = 200, body = RetirementView), (status = 403, description = "wrong_signer"),
        (status = 409, description = "retired, stale_sequence")))]
pub async fn retire(State(app): State<App>, request: Request) -> Result<ChangeResponse<RetirementView>, Problem> {
    let node = submit(&app, request, RetirementPayload::KIND).await?;
    respond(&app, node, |_, member, _| member.retirement().map(RetirementView::of)).await
}

/// Gives a node an owner key, or another one.
///
/// From then on, only that key claims the node's points, retires it, or changes its keys. The node's own key can still
/// declare maintenance and object.
#[utoipa::path(post, path = "/v1/owners", tag = "signed",
    request_body(content = Envelope, description = "The payload is an OwnerPayload, type application/vnd.pingward.owner+json, with two signatures"),
    responses((status = 200, body = Ownership), (status = 403, description = "wrong_signer"),
        (status = 409, description = "key_in_use, retired, stale_sequence")))]
pub async fn set_owner(State(app): State<App>, request: Request) -> Result<ChangeResponse<Ownership>, Problem> {
    change_ownership(&app, request, OwnerPayload::KIND).await
}

/// Replaces a node's key at the next settlement.
///
/// The member keeps its age, class, standing, ban, policy memory and points. The old key is refused permanently.
#[utoipa::path(post, path = "/v1/key-replacements", tag = "signed",
    request_body(content = Envelope, description = "The payload is a KeyReplacementPayload, type application/vnd.pingward.key-replacement+json, with two signatures"),
    responses((status = 200, body = Ownership), (status = 403, description = "wrong_signer, expelled"),
        (status = 409, description = "no_owner, key_in_use, key_replacing, too_many_replacements, retired, stale_sequence")))]
pub async fn replace_key(State(app): State<App>, request: Request) -> Result<ChangeResponse<Ownership>, Problem> {
    change_ownership(&app, request, KeyReplacementPayload::KIND).await
}

/// Sets or clears the address to which a node's points are paid out.
///
/// `payouts.hide_addresses` decides who sees the address. If the node has an owner key, only that key may sign, and a change of the owner clears it.
#[utoipa::path(post, path = "/v1/payout-addresses", tag = "signed",
    request_body(content = Envelope, description = "The payload is a PayoutAddressPayload, type application/vnd.pingward.payout-address+json"),
    responses((status = 200, body = Ownership), (status = 400, description = "malformed: for example a wrong checksum"),
        (status = 403, description = "wrong_signer, expelled"), (status = 409, description = "stale_sequence")))]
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
