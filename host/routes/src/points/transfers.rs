//! Transfers: the owner of a wallet signs a request to move points to another wallet.

use std::sync::Arc;

use api::payload::{Payload as _, TransferPayload};
use api::points::TransferDone;
use api::problem::Problem;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::{Command, Reply};

use crate::App;
use crate::access::signed::{Sequenced, unexpected_command};
use crate::operate::unexpected_reply;
use crate::response::ChangeResponse;

pub async fn transfer(State(app): State<App>, request: Request) -> Result<ChangeResponse<TransferDone>, Problem> {
    let part = &app.part;
    let signed = Sequenced::read(&app, request, TransferPayload::KIND).await?;
    let Command::Transfer(transfer) = signed.command.clone() else { return Err(unexpected_command(&signed.command)) };

    // A transfer that changes nothing is answered from the state, so that clients cannot fill the log.
    let asked = Arc::new(transfer.clone());
    let own_digest = transfer.digest;
    let expires_ms = transfer.expires_ms;
    let lookup = app
        .answer_from_state(move |state| Some((state.answer_to_transfer(&asked)?, state.first_transfer_digest(&asked))));

    let known_answer = lookup.await?;
    let repeated = known_answer.is_some();
    // A repeat may have been signed again, and so have another digest. The response has that of the first transfer.
    let (reply, digest) = match known_answer {
        Some(answer) => answer,
        None => (part.group.propose(Command::Transfer(transfer)).await?, own_digest),
    };
    let reply = reply.map_err(|reject| Problem::of_signed(reject, expires_ms))?;
    let Reply::Transferred(done) = reply else { return Err(unexpected_reply(&reply)) };
    signed.confirm(&app, repeated).await?;

    let amount = done.amount.0;
    let credited = done.credited.0;
    let wallet = done.wallet.0;
    Ok(ChangeResponse(StatusCode::OK, TransferDone { transfer: digest.into(), amount, credited, wallet, repeated }))
}
