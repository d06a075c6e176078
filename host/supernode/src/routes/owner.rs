//! The steps that all signed requests of owners share, and the retirement of a node.

use api::envelope::Envelope;
use api::payload::RetirementPayload;
use api::problem::{Code, Problem};
use api::view::RetirementView;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use kernel::base::envelope::RETIREMENT_TYPE;
use kernel::base::id::NodeId;
use kernel::machine::command::Command;
use kernel::machine::features::FeatureLevel;
use kernel::machine::outcome::Rejection;
use kernel::machine::state::State as Cluster;
use kernel::members::Member;
use kernel::members::owner::{OwnerAction, OwnerRequest};
use rest::idempotency::IdempotencyKey;
use rest::input::{BODY_BYTES, body};
use rest::signed::{VerifiedPayload, check_cluster, verify_envelope};
use serde::de::DeserializeOwned;

use super::App;
use super::response::ChangeResponse;

/// The payload of an owner's request.
pub trait OwnerPayload: DeserializeOwned + Send {
    /// The type in its envelope.
    const TYPE: &'static str;

    /// Checks the fields against each other, and converts them.
    fn into_content(self) -> Result<Content, Problem>;
}

/// The content of every [`OwnerPayload`].
pub struct Content {
    pub cluster: String,
    pub sequence: u64,
    pub expires_ms: u64,
    pub action: OwnerAction,
}

/// Verifies a request and applies it. Returns the member that signed it.
pub async fn submit<P: OwnerPayload>(app: &App, request: Request) -> Result<NodeId, Problem> {
    let group = &app.part.group;
    let key = IdempotencyKey::read(request.headers())?.map(|key| key.digest());
    let body = body(request, BODY_BYTES).await?;
    let VerifiedPayload { signer: node, payload, .. } = verify_envelope::<P>(&body, P::TYPE)?;
    let Content { cluster, sequence, expires_ms, action } = payload.into_content()?;
    let request = OwnerRequest { node, sequence, expires_ms, action, now_ms: group.now_ms(), key };
    // A request that changes nothing is answered from the state, so that clients cannot fill the log.
    let check = move |state: &Cluster| {
        check_cluster(&cluster, &state.meta.cluster)?;
        require_support(state)?;
        match state.check_owner_request(&request) {
            Ok(change) => Ok(change.map(|_| request)),
            Err(rejection) => Err(explain(rejection, &request, state)),
        }
    };
    if let Some(request) = app.read(app.await_linearizable().await?, check).await?.body? {
        group.propose(Command::Owner(Box::new(request))).await??;
    }
    Ok(node)
}

fn explain(rejection: Rejection, request: &OwnerRequest, state: &Cluster) -> Problem {
    let problem = Problem::of_signed(rejection, request.expires_ms);
    if problem.code == Code::UnknownNode {
        no_member(&request.node)
    } else if problem.code == Code::SlowDown {
        problem.with("retry_ms", state.meta.settings.interval_ms)
    } else if problem.code == Code::StaleSequence {
        problem.hint("GET /v1/nodes/{node} shows what was done; for a new request, sign it with a free sequence")
    } else {
        problem
    }
}

/// The error for a key that belongs to no follower.
pub fn no_member(node: &NodeId) -> Problem {
    Problem::new(Code::UnknownNode, format!("{node} is not a follower of this cluster"))
        .hint("use the key of a follower that has joined; `pingward nodes` lists them")
}

/// Checks that all supers know these requests. A super of an older release could not apply the log entry.
pub fn require_support(state: &Cluster) -> Result<(), Problem> {
    if state.has_level(FeatureLevel::THREE) { Ok(()) } else { Err(Problem::of(Code::Unsupported)) }
}

/// Answers a change with a view of the member that includes the change.
pub async fn respond<T: Send + 'static>(
    app: &App,
    node: NodeId,
    view: impl FnOnce(&Member, &Cluster) -> Option<T> + Send + 'static,
) -> Result<ChangeResponse<T>, Problem> {
    // The change is made, so the error must not claim that the request had no effect.
    let freshness = app.await_linearizable().await.map_err(|_| Problem::of(Code::OutcomeUnknown))?;
    let view = app.read(freshness, move |state| view(state.members.get(&node)?, state)).await?.body;
    Ok(ChangeResponse(StatusCode::OK, view.ok_or_else(|| no_member(&node))?))
}

impl OwnerPayload for RetirementPayload {
    const TYPE: &'static str = RETIREMENT_TYPE;

    fn into_content(self) -> Result<Content, Problem> {
        let Self { cluster, sequence, expires_ms, reason } = self;
        Ok(Content { cluster, sequence, expires_ms, action: OwnerAction::Retire { reason } })
    }
}

/// Retires the signer's node.
///
/// The node leaves the queue without a strike, its earned points go to its wallet, and the supers refuse its key. The
/// owner cannot undo this.
#[utoipa::path(post, path = "/v1/retirements", tag = "signed",
    request_body(content = Envelope, description = "The payload is a RetirementPayload, type application/vnd.pingward.retirement+json"),
    responses((status = 200, body = RetirementView), (status = 409, description = "retired, stale_sequence")))]
pub async fn retire(State(app): State<App>, request: Request) -> Result<ChangeResponse<RetirementView>, Problem> {
    let node = submit::<RetirementPayload>(&app, request).await?;
    respond(&app, node, |member, _| member.retirement().map(RetirementView::of)).await
}
