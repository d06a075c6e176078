//! Simulation of policies beside the active ones.

use api::change::EffectiveFrom;
use api::policies::{ShadowBody, ShadowOf, ShadowView};
use api::problem::Problem;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::Operation;
use kernel::model::policies::Slot;
use rest::input::JsonBody;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::schedule_change;
use crate::path::{PathParam, require_round_slot};
use crate::response::{ChangeResponse, Freshness, ReadResponse};
use crate::short_ids::{Origin, find_policy};

pub async fn set_shadow(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    JsonBody(body): JsonBody<ShadowBody>,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    require_round_slot(slot)?;
    let policy = match body.digest.as_deref() {
        Some(digest) => Some(find_policy(&app, Origin::Body("digest"), digest).await?),
        None => None,
    };
    let ChangeResponse(_, done) = schedule_change(&app, by, body.reason, Operation::SetShadow { slot, policy }).await?;
    Ok(ChangeResponse(StatusCode::ACCEPTED, done))
}

pub async fn report(
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
) -> Result<ReadResponse<ShadowOf>, Problem> {
    require_round_slot(slot)?;
    let simulation = app.part.shadows.status(slot);
    app.read(Freshness::LOCAL, move |_| ShadowOf {
        slot: slot.into(),
        shadow: simulation.as_ref().map(ShadowView::from_simulation),
    })
    .await
}
