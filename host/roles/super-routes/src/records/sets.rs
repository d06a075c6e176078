//! An admin's decisions about earlier sets of validators: imports and withdrawals.

use api::directory::{self, Directory, SetName};
use api::envelope::Envelope;
use api::problem::{Code, Problem};
use api::request::SetsBody;
use api::saved_keys::SavedKeys;
use api::view::Changed;
use axum::extract::{Request, State};
use kernel::Operation;
use kernel::records::set_limits::SetId;
use rest::input::JsonBody as Body;
use rest::parameters::envelope_body;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::{apply_change, require_text};
use crate::response::ChangeResponse;

/// Most sets in one request. Each gets a line in the change log.
const MAX_SETS: usize = 1_000;

/// Adds the sets of validators from keys that were saved before a restore.
///
/// The body is a saved answer of `GET /v1/directory`. The admin vouches for it, so its signer may be unknown: a wrong
/// file can make forged records valid. Known sets keep their keys, tenures and withdrawals. `changed` is the number of
/// new sets.
#[utoipa::path(post, path = "/v1/records/earlier-sets", tag = "records", request_body = Envelope,
    responses((status = 200, body = Changed), (status = 409, description = "not_imported, full")))]
pub async fn import_sets(
    by: ChangeAuthor,
    State(app): State<App>,
    request: Request,
) -> Result<ChangeResponse<Changed>, Problem> {
    let envelope: Envelope = envelope_body(request, directory::BYTES, Code::BadJson).await?;
    let freshness = app.await_linearizable().await?;
    let current = app.read(freshness, |state| Directory::of(state, state.meta.stamp_ms)).await?.body;
    let keys = SavedKeys::open(&envelope, &current)?;

    let facts = keys.directory.record_facts();
    apply_change(&app, by, String::new(), Operation::ImportSets(facts.sets)).await
}

/// Withdraws earlier sets of validators, so that none of their proofs is valid.
///
/// The directory then lists these sets without keys. Nodes keep their batches, but no longer send them. The present set
/// cannot be withdrawn. `changed` is the number of sets that were not withdrawn before.
#[utoipa::path(post, path = "/v1/validators/sets/withdraw", tag = "records", request_body = SetsBody,
    responses((status = 200, body = Changed)))]
pub async fn withdraw_sets(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<SetsBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let sets = parse_sets(&app, &body)?;
    apply_change(&app, by, body.reason, Operation::WithdrawSets(sets)).await
}

/// Undoes the withdrawal of sets of validators.
///
/// Their proofs are valid again, within their tenures. `changed` is the number of sets that were withdrawn.
#[utoipa::path(post, path = "/v1/validators/sets/reinstate", tag = "records", request_body = SetsBody,
    responses((status = 200, body = Changed)))]
pub async fn reinstate_sets(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<SetsBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let sets = parse_sets(&app, &body)?;
    apply_change(&app, by, body.reason, Operation::ReinstateSets(sets)).await
}

/// Checks the body, and parses its names of sets. A name without a genesis means a set of the running cluster.
fn parse_sets(app: &App, body: &SetsBody) -> Result<Vec<SetId>, Problem> {
    require_text("reason", &body.reason)?;
    if !(1..=MAX_SETS).contains(&body.sets.len()) {
        return Err(Problem::new(Code::BadJson, format!("sets: name from 1 to {MAX_SETS} sets")));
    }

    let own_genesis = app.part.group.read(|state| state.meta.cluster.genesis);
    let mut sets = Vec::new();
    for (index, text) in body.sets.iter().enumerate() {
        let name: SetName = text.parse().map_err(|why| Problem::new(Code::BadJson, format!("sets[{index}]: {why}")))?;
        sets.push(SetId { genesis: name.genesis.unwrap_or(own_genesis), version: name.version });
    }
    Ok(sets)
}
