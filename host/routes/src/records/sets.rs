//! An admin's decisions about earlier sets of validators: imports, withdrawals and reopenings.

use api::change::Changed;
use api::directory::{self, ImportedSets, SetName};
use api::envelope::Envelope;
use api::problem::{Code, Problem};
use api::records::{ReopenSetBody, SetsBody};
use axum::extract::{Request, State};
use kernel::Operation;
use kernel::model::records::SetId;
use rest::input::{JsonBody as Body, QueryParams};
use rest::parameters::envelope_body;
use serde::Deserialize;
use trust::SavedKeys;
use utoipa::IntoParams;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, require_text};
use crate::response::ChangeResponse;

/// Most sets in one request. Each gets a line in the change log.
const MAX_SETS: usize = 1_000;

/// Parameters of an import of saved keys.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ImportSetsQuery {
    /// Let the saved keys and tenures replace those of known sets with other keys.
    #[serde(default)]
    pub replace_keys: bool,
}

pub async fn import_sets(
    by: ChangeAuthor,
    State(app): State<App>,
    QueryParams(query): QueryParams<ImportSetsQuery>,
    request: Request,
) -> Result<ChangeResponse<ImportedSets>, Problem> {
    let envelope: Envelope = envelope_body(request, directory::BYTES, Code::BadJson).await?;
    let freshness = app.await_linearizable().await?;
    let read = app.read(freshness, |state| {
        (views::directory(state, state.clock.stamp_ms), state.records.validators.earlier_sets().to_vec())
    });
    let (current, before) = read.await?.body;
    let saved = trust::record_facts(&SavedKeys::open(&envelope, &current)?.directory);

    // A super of an earlier release could not decode fields that its feature level lacks.
    let saved = saved.for_level(app.part.group.read(|state| state.settings.level)).sets;
    let operation =
        if query.replace_keys { Operation::ReplaceSets(saved.clone()) } else { Operation::ImportSets(saved.clone()) };
    let ChangeResponse(status, Changed { changed, .. }) = apply_change(&app, by, String::new(), operation).await?;

    let imported = app.read_changed(move |state| {
        views::imported_sets(changed, &before, state.records.validators.earlier_sets(), &saved)
    });
    Ok(ChangeResponse(status, imported.await?))
}

pub async fn reopen_set(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<ReopenSetBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let set = parse_set(&app, "set", &body.set)?;
    apply_change(&app, by, body.reason, Operation::ReopenSet { set, until_ms: body.until_ms }).await
}

pub async fn withdraw_sets(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<SetsBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let sets = parse_sets(&app, &body)?;
    apply_change(&app, by, body.reason, Operation::WithdrawSets(sets)).await
}

pub async fn reinstate_sets(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<SetsBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let sets = parse_sets(&app, &body)?;
    apply_change(&app, by, body.reason, Operation::ReinstateSets(sets)).await
}

/// Checks the body, and parses its names of sets.
fn parse_sets(app: &App, body: &SetsBody) -> Result<Vec<SetId>, Problem> {
    require_text("reason", &body.reason)?;
    if !(1..=MAX_SETS).contains(&body.sets.len()) {
        return Err(Problem::new(Code::BadJson, format!("sets: name from 1 to {MAX_SETS} sets")));
    }

    body.sets.iter().enumerate().map(|(index, text)| parse_set(app, &format!("sets[{index}]"), text)).collect()
}

/// A name without a genesis means a set of the running cluster.
fn parse_set(app: &App, field: &str, text: &str) -> Result<SetId, Problem> {
    let name: SetName = text.parse().map_err(|why| Problem::new(Code::BadJson, format!("{field}: {why}")))?;
    let genesis = name.genesis.unwrap_or_else(|| app.part.group.read(|state| state.group.cluster.genesis));
    Ok(SetId { genesis, version: name.version })
}
