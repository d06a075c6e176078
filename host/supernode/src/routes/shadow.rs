//! Simulation of policies beside the active ones.

use api::problem::{Code, Problem};
use api::view::ShadowView;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::machine::command::Operation;
use kernel::policies::decide::Slot;
use rest::input::JsonBody;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::App;
use super::operate::{EffectiveFrom, schedule_change};
use super::response::{ChangeResponse, Freshness, ReadResponse};
use super::short_ids::find_policy;
use crate::routes::conditions::ChangeAuthor;
use crate::routes::path::{PathParam, require_round_slot};

/// The policy to simulate.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShadowBody {
    /// Digest of a staged policy; null ends the simulation.
    #[serde(default)]
    pub digest: Option<String>,
    /// Reason for the change log, at most 200 bytes.
    #[serde(default)]
    pub reason: String,
}

/// The simulation in a slot.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ShadowOf {
    /// Name of the slot.
    pub slot: &'static str,
    /// The differences from the active policy, as computed by this super. Null if no policy is simulated, or the
    /// simulation has not started here.
    pub shadow: Option<ShadowView>,
}

/// Simulates a staged policy beside the active one, from the next round on.
///
/// The simulation has its own ledger and standings, and no effect on the cluster. `digest: null` ends it.
#[utoipa::path(post, path = "/v1/policies/{slot}/shadow", operation_id = "begin", tag = "operator",
    request_body = ShadowBody,
    params(("slot" = String, Path, description = "`reward` or `ban`"),
        ("If-Match" = Option<String>, Header, description = "Tag of the read that the change is based on; an outdated tag gives 412 `changed`")),
    responses((status = 202, body = EffectiveFrom)), security(("token" = [])))]
pub async fn set_shadow(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<ShadowBody>,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    require_round_slot(slot)?;
    let policy = match body.digest.as_deref() {
        Some(digest) => Some(find_policy(&app, ("digest", Code::BadJson), digest).await?),
        None => None,
    };
    let ChangeResponse(_, done) = schedule_change(&app, by, body.reason, Operation::SetShadow { slot, policy }).await?;
    Ok(ChangeResponse(StatusCode::ACCEPTED, done))
}

/// Returns how the decisions of the simulated policy differ from the real ones, per round and member.
///
/// Each super computes this from the log.
#[utoipa::path(get, path = "/v1/policies/{slot}/shadow", tag = "read",
    params(("slot" = String, Path, description = "`reward` or `ban`")), responses((status = 200, body = ShadowOf)))]
pub async fn report(
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
) -> Result<ReadResponse<ShadowOf>, Problem> {
    require_round_slot(slot)?;
    let simulation = app.part.shadows.status(slot);
    app.read(Freshness::LOCAL, move |_| ShadowOf {
        slot: slot.name(),
        shadow: simulation.as_ref().map(ShadowView::from_simulation),
    })
    .await
}
