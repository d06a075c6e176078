//! Claims: a node signs a request to move its earned points to a wallet.

use api::envelope::Envelope;
use api::problem::{Code, Problem};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::base::envelope::CLAIM_TYPE;
use kernel::base::id::NodeId;
use kernel::machine::command::{Amount, Claim, Command};
use kernel::machine::outcome::{Claimed, Rejection, Reply};
use rest::input::{BODY_BYTES, body};
use rest::signed::{VerifiedPayload, check_cluster, verify_envelope};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::App;
use super::response::ChangeResponse;

/// The payload of a claim, type `application/vnd.pingward.claim+json`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClaimPayload {
    /// The cluster, as `id#genesis` from `GET /v1/status`.
    pub cluster: String,
    /// Must be above the last sequence that this key used for claims; `next_sequence` of its account is valid.
    pub sequence: u64,
    /// Time of expiry, ms since 1970; at most 24 hours ahead.
    pub expires_ms: u64,
    /// Number of points, at least 1, or `"all"` for all earned points. `"all"` is never an over-claim.
    pub amount: ClaimAmount,
    /// The wallet to credit, 64 hex digits; the default is the signer's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
}

/// The amount of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged, expecting = "amount: expected a whole number of at least 1, or \"all\"")]
pub enum ClaimAmount {
    /// This number of points.
    Exactly(u64),
    /// All earned points.
    All(All),
}

/// The value `"all"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum All {
    /// All earned points.
    All,
}

impl From<ClaimAmount> for Amount {
    fn from(amount: ClaimAmount) -> Self {
        match amount {
            ClaimAmount::Exactly(points) => Self::Exactly(points),
            ClaimAmount::All(All::All) => Self::All,
        }
    }
}

/// A claim that was paid.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Paid {
    /// SHA-256 of the payload. A repeated claim gets the same response.
    pub claim: String,
    /// Points credited to the wallet.
    pub paid: i64,
    /// Earned points that remain.
    pub earned: i64,
    /// Balance of the wallet after the claim.
    pub wallet: i64,
}

/// Moves earned points to a wallet.
///
/// Repeating a claim is safe: it is paid only once, and the response has the same amounts. This also applies if the
/// claim is signed again with another `expires_ms`, because its sequence identifies it.
#[utoipa::path(post, path = "/v1/claims", tag = "signed", request_body(content = Envelope,
        description = "The payload is a ClaimPayload, type application/vnd.pingward.claim+json"),
    responses((status = 200, body = Paid), (status = 409, description = "overclaim, stale_sequence, nothing_to_pay"),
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
    let body = body(request, BODY_BYTES).await?;
    let VerifiedPayload { signer, payload, digest } = verify_envelope::<ClaimPayload>(&body, CLAIM_TYPE)?;
    let to = payload.to.as_deref().map(NodeId::parse).transpose();
    let to = to.map_err(|error| Problem::new(Code::BadPayload, format!("to: {error}")))?;
    let claim = Claim {
        node: signer,
        sequence: payload.sequence,
        expires_ms: payload.expires_ms,
        amount: payload.amount.into(),
        to: to.unwrap_or(signer),
        digest,
        now_ms: part.group.now_ms(),
    };
    // A claim that changes nothing is answered from the state, so that clients cannot fill the log.
    let read = app.read(app.await_linearizable().await?, move |state| {
        (state.meta.cluster.clone(), state.answer_to_claim(&claim), state.meta.settings.interval_ms)
    });
    let (cluster, prior_reply, interval_ms) = read.await?.body;
    check_cluster(&payload.cluster, &cluster)?;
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
        Ok(reply) => Err(super::unexpected_reply(&reply)),
        Err(Rejection::SlowDown) => Err(Problem::from(Rejection::SlowDown).with("retry_ms", interval_ms)),
        Err(reject) => Ok(ClaimOutcome { result: Err(Problem::of_signed(reject, payload.expires_ms)), repeated }),
    }
}
