//! Transfers: the owner of a wallet signs a request to move points to another wallet.

use api::envelope::Envelope;
use api::payload::TransferPayload;
use api::problem::{Code, Problem};
use api::view::TransferDone;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::base::envelope::TRANSFER_TYPE;
use kernel::base::id::NodeId;
use kernel::machine::command::{Command, Transfer};
use kernel::machine::outcome::Reply;
use rest::idempotency::IdempotencyKey;
use rest::input::{BODY_BYTES, body};
use rest::signed::{VerifiedPayload, check_cluster, verify_envelope};

use super::App;
use super::response::ChangeResponse;

/// Moves points between wallets.
///
/// Repeating a transfer is safe: the points move only once, and the response is the first one, even after later
/// transfers. This also applies if the transfer is signed again, with the same sequence or the same `Idempotency-Key`.
#[utoipa::path(post, path = "/v1/transfers", tag = "signed", request_body(content = Envelope,
        description = "The payload is a TransferPayload, type application/vnd.pingward.transfer+json"),
    responses((status = 200, body = TransferDone), (status = 409, description = "insufficient, stale_sequence")))]
pub async fn transfer(State(app): State<App>, request: Request) -> Result<ChangeResponse<TransferDone>, Problem> {
    let part = &app.part;
    let key = IdempotencyKey::read(request.headers())?.map(|key| key.digest());
    let body = body(request, BODY_BYTES).await?;
    let VerifiedPayload { signer, payload, digest } = verify_envelope::<TransferPayload>(&body, TRANSFER_TYPE)?;
    let to = NodeId::parse(&payload.to).map_err(|error| Problem::new(Code::BadPayload, format!("to: {error}")))?;
    let transfer = Transfer {
        from: signer,
        sequence: payload.sequence,
        expires_ms: payload.expires_ms,
        to,
        amount: payload.amount,
        digest,
        now_ms: part.group.now_ms(),
        key,
    };
    // A transfer that changes nothing is answered from the state, so that clients cannot fill the log.
    let read = app
        .read(app.await_linearizable().await?, move |state| {
            (state.meta.cluster.clone(), state.answer_to_transfer(&transfer), state.first_transfer_digest(&transfer))
        })
        .await?
        .body;
    let (cluster, prior_reply, digest) = read;
    check_cluster(&payload.cluster, &cluster)?;
    let reply = match prior_reply {
        Some(answer) => answer,
        None => part.group.propose(Command::Transfer(transfer)).await?,
    };
    let reply = reply.map_err(|reject| Problem::of_signed(reject, payload.expires_ms))?;
    let Reply::Transferred(done) = reply else { return Err(super::unexpected_reply(&reply)) };
    let (amount, credited, wallet) = (done.amount.0, done.credited.0, done.wallet.0);
    Ok(ChangeResponse(StatusCode::OK, TransferDone { transfer: digest.to_string(), amount, credited, wallet }))
}
