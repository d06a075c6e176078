//! Returns the super's verdict on a stored policy, to warn the operator before its activation.

use api::policies::PolicyWarnings;
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::Digest;
use kernel::model::policies::Slot;
use rest::input::{QueryParams, ReadLevel};
use serde::Deserialize;
use supernode::policy_manager::Assessment;
use utoipa::IntoParams;

use crate::App;
use crate::path::PathParam;
use crate::response::ReadResponse;
use crate::short_ids::{Origin, find_policy};

/// The policy to try.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct WarningsQuery {
    /// Digest of a staged or previous policy, or at least 8 digits of it.
    pub digest: String,
    /// How fresh the data must be; the default is `linearizable`.
    pub read: Option<ReadLevel>,
}

pub async fn warnings(
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    QueryParams(query): QueryParams<WarningsQuery>,
) -> Result<ReadResponse<PolicyWarnings>, Problem> {
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let digest = find_policy(&app, Origin::Query("digest"), &query.digest).await?;
    let Assessment { verdict, rehearsed } = assess_stored(&app, slot, digest).await?;
    let answer = PolicyWarnings { warnings: verdict.warnings(), rehearsed, verdict };
    app.read(freshness, move |_| answer).await
}

pub(super) async fn assess_stored(app: &App, slot: Slot, digest: Digest) -> Result<Assessment, Problem> {
    let candidate = app.part.policies.candidate(digest).await.filter(|candidate| candidate.row.slot == slot);
    let candidate = candidate.ok_or_else(|| Problem::of(Code::UnknownPolicy))?;
    Ok(app.part.policies.assess(&candidate).await?)
}
