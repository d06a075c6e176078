//! The cluster's settings.

use api::change::{EffectiveFrom, Warning};
use api::op;
use api::policies::Difference;
use api::problem::{Code, Problem};
use api::settings::{SetBody, SettingKeys, SettingsChanged, SettingsPreview, SettingsView};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::checks::CheckMode;
use kernel::replay::preview::SettingEffect;
use kernel::{Operation, Rejection, RoundId, SettingChange, Settings, State as Cluster};
use rest::input::{JsonBody, QueryParams, ReadQuery};
use rest::tag::{IfNoneMatch, Tag};
use rest::{Route, Served as _};
use serde_json::Value;

use crate::App;
use crate::conditions::{ChangeAuthor, Tagged};
use crate::operate::schedule_change;
use crate::response::{ChangeResponse, Freshness};

pub mod page;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Settings::route(settings).query::<ReadQuery>(),
        op::SetSettings::route(set),
        op::PreviewSettings::route(preview),
        op::SettingKeys::route(setting_keys),
        op::Page::route(page::page).query::<ReadQuery>(),
        op::SetPage::route(page::set_page),
    ]
}

pub async fn settings(
    State(app): State<App>,
    known: IfNoneMatch,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<SettingsView>, Problem> {
    let freshness = app.await_freshness(query.level()).await?;
    let read = app.read(freshness, |state| (etag(state), views::settings_view(state))).await?;
    Ok(Tagged::cacheable(read, &known))
}

/// If a quorum is set, the one in use also depends on the number of validators.
fn etag(state: &Cluster) -> Tag {
    match state.settings.active.quorum {
        0 => state.settings_tag().into(),
        _ => Tag::with_variant(state.settings_tag(), state.records.validators.set.len() as u64),
    }
}

pub async fn setting_keys() -> Json<SettingKeys> {
    Json(SettingKeys::all())
}

fn setting_changes(body: &SetBody) -> Result<Vec<SettingChange>, Problem> {
    let mut changes = Vec::new();
    for (key, value) in &body.settings {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Bool(_) | Value::Number(_) => value.to_string(),
            Value::Null | Value::Array(_) | Value::Object(_) => {
                let detail = format!("settings.{key}: expected a whole number, true or false, or text");
                return Err(Problem::new(Code::BadJson, detail));
            }
        };
        changes.push(SettingChange { key: key.clone(), value: text });
    }
    Ok(changes)
}

fn setting_warnings(state: &Cluster, changes: &[SettingChange]) -> Result<Vec<Warning>, Rejection> {
    let effects = state.preview_settings(changes)?;
    Ok(effects.into_iter().map(warning_of).collect())
}

fn warning_of(effect: SettingEffect) -> Warning {
    Warning {
        setting: effect.setting.into(),
        members: effect.members,
        text: effect.text,
        nodes: effect.nodes.iter().map(ToString::to_string).collect(),
    }
}

pub async fn set(
    by: ChangeAuthor,
    State(app): State<App>,
    JsonBody(body): JsonBody<SetBody>,
) -> Result<ChangeResponse<SettingsChanged>, Problem> {
    let changes = setting_changes(&body)?;
    let previewed = changes.clone();
    // An invalid change gets no preview here. `schedule_change` rejects it, and gives the reason.
    let SettingsPreview { warnings, in_use, .. } =
        app.read(Freshness::LOCAL, move |state| preview_changes(state, &previewed).unwrap_or_default()).await?.body;

    let ChangeResponse(status, EffectiveFrom { round, memory_empty, .. }) =
        schedule_change(&app, by, body.reason, Operation::ChangeSettings(changes)).await?;

    let now_ms = app.part.group.now_ms();
    let freshness = app.await_linearizable().await.unwrap_or(Freshness::LOCAL);
    let applies_in_ms = app.read(freshness, move |state| state.applies_in_ms(RoundId(round), now_ms)).await?.body;
    Ok(ChangeResponse(status, SettingsChanged { round, memory_empty, applies_in_ms, warnings, in_use }))
}

pub async fn preview(
    State(app): State<App>,
    JsonBody(body): JsonBody<SetBody>,
) -> Result<ChangeResponse<SettingsPreview>, Problem> {
    let changes = setting_changes(&body)?;
    let freshness = app.await_linearizable().await?;
    let preview = app.read(freshness, move |state| preview_changes(state, &changes)).await?.body?;
    Ok(ChangeResponse(StatusCode::OK, preview))
}

fn preview_changes(state: &Cluster, changes: &[SettingChange]) -> Result<SettingsPreview, Rejection> {
    let current = state.latest_settings();
    let next = state.settings_with(changes)?;
    let warnings = setting_warnings(state, changes)?;

    let starts_enforcing = current.check_mode() != CheckMode::Enforce && next.check_mode() == CheckMode::Enforce;
    let note = (starts_enforcing && warnings.is_empty()).then(|| {
        format!(
            "0 of {} nodes would no longer be up: all that are up passed their last check.",
            state.members.queue.len()
        )
    });

    let mut in_use = views::values_in_use(&next, state);
    in_use.retain(|value| changes.iter().any(|change| Settings::full_name(&change.key) == value.key));
    Ok(SettingsPreview { diff: Difference::of_settings(&current, &next), warnings, in_use, note })
}
