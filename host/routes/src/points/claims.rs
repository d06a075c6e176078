//! Claims: the owner of a node signs a request to move its earned points to a wallet.

use std::sync::Arc;

use api::action::ActionKind;
use api::hint;
use api::payload::{ClaimPayload, Payload as _};
use api::points::Paid;
use api::problem::Problem;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::{Claim, Claimed, Command, Rejection, Reply};

use crate::App;
use crate::access::signed::{Sequenced, unexpected_command};
use crate::operate::unexpected_reply;
use crate::response::ChangeResponse;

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

/// The result of a claim. A repeat can also end in an error, and the metrics must still count it as a repeat.
struct ClaimOutcome {
    result: Result<Paid, Problem>,
    /// Whether the claim was processed before, so that this request moved no points.
    repeated: bool,
}

async fn process_claim(app: &App, request: Request) -> Result<ClaimOutcome, Problem> {
    let part = &app.part;
    let signed = Sequenced::read(app, request, ClaimPayload::KIND).await?;
    let Command::Claim(claim) = signed.command.clone() else { return Err(unexpected_command(&signed.command)) };
    let Claim { node, digest: own_digest, expires_ms, .. } = claim;

    // A claim that changes nothing is answered from the state, so that clients cannot fill the log.
    // A repeat gets the digest of the first claim, which differs from its own if it was signed again.
    let asked = Arc::new(claim.clone());
    let from_state = app
        .answer_from_state(move |state| Some((state.answer_to_claim(&asked)?, state.first_claim_digest(&asked))))
        .await?;

    let repeated = from_state.as_ref().is_some_and(|(reply, _)| was_processed(reply));
    let (reply, digest) = match from_state {
        Some(answer) => answer,
        None => (part.group.propose(Command::Claim(claim)).await?, own_digest),
    };

    if was_processed(&reply) {
        signed.confirm(app, repeated).await?;
    }

    match reply {
        Ok(Reply::Claimed(Claimed { paid, earned, wallet, .. })) => {
            let paid = Paid { claim: digest.into(), paid: paid.0, earned: earned.0, wallet: wallet.0, repeated };
            Ok(ClaimOutcome { result: Ok(paid), repeated })
        }
        Ok(reply) => Err(unexpected_reply(&reply)),
        Err(Rejection::SlowDown) => {
            let interval_ms = app.peek(|state| state.settings.active.interval_ms).await?;
            Err(Problem::from(Rejection::SlowDown).with("retry_ms", interval_ms))
        }
        Err(Rejection::UnknownNode) if app.peek(move |state| state.ledger.wallets.contains_key(&node)).await? => {
            Err(Problem::from(Rejection::UnknownNode).hint(hint![
                "the points of a removed node are in its wallet: see ",
                ActionKind::ShowAccount.in_full(),
                " and ",
                ActionKind::Transfer
            ]))
        }
        Err(reject) => Ok(ClaimOutcome { result: Err(Problem::of_signed(reject, expires_ms)), repeated }),
    }
}

/// Whether the kernel has recorded the claim under its sequence. It also records a claim for more than was earned.
fn was_processed(reply: &Result<Reply, Rejection>) -> bool {
    matches!(reply, Ok(_) | Err(Rejection::Overclaim { .. }))
}
