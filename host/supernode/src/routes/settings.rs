//! The cluster's settings.

use api::problem::Problem;
use api::view::{SettingKeys, SettingsView};
use axum::Json;
use axum::extract::State;
use kernel::machine::state::State as Cluster;
use rest::input::{QueryParams, ReadQuery};
use rest::tag::IfNoneMatch;

use super::App;
use crate::routes::conditions::Tagged;

/// Returns the active settings, and the scheduled changes.
#[utoipa::path(get, path = "/v1/settings", tag = "read",
    params(ReadQuery, ("If-None-Match" = Option<String>, Header, description = "Tag of an earlier read; gives 304 if nothing changed since")),
    responses((status = 200, body = SettingsView), (status = 304, description = "nothing changed since the read with this tag")))]
pub async fn settings(
    State(app): State<App>,
    known: IfNoneMatch,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<SettingsView>, Problem> {
    let read_settings = |state: &Cluster| (state.settings_tag(), SettingsView::of(state));
    let read = app.read(app.await_freshness(query.level()).await?, read_settings).await?;
    Ok(Tagged::cacheable(read, &known))
}

/// Lists the meaning, unit, bounds and default of the settings.
#[utoipa::path(get, path = "/v1/settings/keys", tag = "read", responses((status = 200, body = SettingKeys)))]
pub async fn setting_keys() -> Json<SettingKeys> {
    Json(SettingKeys::all())
}
