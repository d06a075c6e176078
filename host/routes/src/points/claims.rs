//! Claims: the owner of a node signs a request to move its earned points to a wallet.

use api::envelope::Envelope;
use api::payload::{ClaimPayload, Payload as _};
use api::problem::Problem;
use api::view::Paid;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::{Claimed, Command, Rejection, Reply};

use crate::App;
use crate::operate::unexpected_reply;
use crate::response::ChangeResponse;
use crate::signed::{read_command, unexpected_command};

/// Moves earned points to a wallet.
///
/// If the node has an owner key, only that key may sign, and the payload names the `node`.
///
/// Repeating a claim is safe: it is paid only once, and the response is the first one, even after later claims. This
/// also applies if the claim is signed again, with the same sequence or the same `Idempotency-Key`.
#[utoipa::path(post, path = "/v1/claims", tag = "signed", request_body(content = Envelope,
        description = "The payload is a ClaimPayload, type application/vnd.pingward.claim+json"),
    responses((status = 200, body = Paid), (status = 403, description = "wrong_signer"),
        (status = 409, description = "overclaim, stale_sequence, nothing_to_pay"),
        (status = 429, description = "slow_down: too many claims of this key in one round")))]
pub async fn claim(State(app): State<App>, request: Request) -> Result<ChangeResponse<Paid>, Problem> {
    let ClaimOutcome { result, repeated } = process_claim(&app, request)
        .await
        .unwrap_or_else(|problem| ClaimOutcome { result: Err(problem), repeated: false });
    let outcome = match &result {
        _ if repeated => "repeated",
        Ok(_) => "paid",
        Err(problem) => problem.code.row().code,
    };
    app.part.metrics.count_claim(outcome);
    result.map(|paid| ChangeResponse(StatusCode::OK, paid))
}

/// The result of a claim.
struct ClaimOutcome {
    result: Result<Paid, Problem>,
    /// Whether the claim was processed before, so that this request moved no points.
    repeated: bool,
}

async fn process_claim(app: &App, request: Request) -> Result<ClaimOutcome, Problem> {
    let part = &app.part;
    let command = read_command(app, request, ClaimPayload::KIND).await?;
    let Command::Claim(claim) = command else { return Err(unexpected_command(&command)) };
    // A claim that changes nothing is answered from the state, so that clients cannot fill the log.
    let read = app.read(app.await_linearizable().await?, move |state| {
        let prior = (state.answer_to_claim(&claim), state.first_claim_digest(&claim));
        let has_wallet = state.wallets.contains_key(&claim.node);
        (claim, prior, state.meta.settings.interval_ms, has_wallet)
    });
    let (claim, (prior_reply, digest), interval_ms, has_wallet) = read.await?.body;
    let expires_ms = claim.expires_ms;
    let repeated = matches!(prior_reply, Some(Ok(_) | Err(Rejection::Overclaim { .. })));
    let reply = match prior_reply {
        Some(answer) => answer,
        None => part.group.propose(Command::Claim(claim)).await?,
    };
    match reply {
        Ok(Reply::Claimed(Claimed { paid, earned, wallet, .. })) => {
            let paid = Paid { claim: digest.to_string(), paid: paid.0, earned: earned.0, wallet: wallet.0 };
            Ok(ClaimOutcome { result: Ok(paid), repeated })
        }
        Ok(reply) => Err(unexpected_reply(&reply)),
        Err(Rejection::SlowDown) => Err(Problem::from(Rejection::SlowDown).with("retry_ms", interval_ms)),
        Err(Rejection::UnknownNode) if has_wallet => Err(Problem::from(Rejection::UnknownNode).hint(
            "the points of a removed node are in its wallet: see `pingward accounts KEY` and `pingward transfer`",
        )),
        Err(reject) => Ok(ClaimOutcome { result: Err(Problem::of_signed(reject, expires_ms)), repeated }),
    }
}
