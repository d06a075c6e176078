//! The cluster's settings, and the log of changes.

use api::problem::Problem;
use api::view::{ChangeView, Changes, SettingsView};
use axum::Json;
use axum::extract::State;
use kernel::machine::settings::{SettingKey, Settings};
use kernel::machine::state::State as Cluster;
use rest::input::{QueryParams, ReadQuery};
use rest::paging::{HISTORY_PAGE, ListQuery, history_links};
use rest::tag::IfNoneMatch;
use serde::Serialize;
use store::LineKey;
use utoipa::ToSchema;

use super::App;
use super::response::ReadResponse;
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

/// Lists the changes of the cluster: what changed, who changed it, when and why.
///
/// Without a position, this is the newest page; within a page, the oldest comes first.
#[utoipa::path(get, path = "/v1/changes", tag = "read", params(ListQuery), responses((status = 200, body = Changes)))]
pub async fn changes(
    State(app): State<App>,
    QueryParams(query): QueryParams<ListQuery>,
) -> Result<ReadResponse<Changes>, Problem> {
    let (limit, seek) = (query.limit(HISTORY_PAGE)?, query.seek::<LineKey>()?);
    app.history(
        app.await_freshness(query.level()).await?,
        move |store| Ok((store.changes(seek, limit)?, store.changes_since()?)),
        move |(page, since), state| Changes {
            changes: page.items.iter().map(ChangeView::of).collect(),
            links: history_links(&page, seek.as_ref(), since, state),
        },
    )
    .await
}

/// The settings that are numbers, booleans or words: all except `cluster.accept_versions`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SettingKeys {
    /// One entry for each setting.
    pub settings: Vec<SettingKeyView>,
}

/// The meaning and the bounds of a setting.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct SettingKeyView {
    /// The key, such as `round.interval_ms`.
    pub name: &'static str,
    /// What it means, with its unit.
    pub meaning: &'static str,
    /// Smallest value; booleans are 0 and 1. If the default is 0, the value 0 is valid as well.
    pub min: u64,
    /// Largest value.
    pub max: u64,
    /// The value of a new cluster.
    pub default: u64,
    /// The values of a setting that is a word, such as `checks.mode`; otherwise empty. `min`, `max` and `default` are then
    /// positions in this list.
    pub words: Vec<&'static str>,
}

/// Lists the meaning, bounds and default of the settings.
#[utoipa::path(get, path = "/v1/settings/keys", tag = "read", responses((status = 200, body = SettingKeys)))]
pub async fn setting_keys() -> Json<SettingKeys> {
    let view = |key: &SettingKey| SettingKeyView {
        name: key.name,
        meaning: key.doc,
        min: key.min,
        max: key.max,
        default: key.default,
        words: key.words.to_vec(),
    };
    Json(SettingKeys { settings: Settings::KEYS.iter().map(view).collect() })
}
