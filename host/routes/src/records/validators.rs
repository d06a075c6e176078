//! Routes that list, add and remove validators, and that take evidence against one.
//!
//! Two more routes deal with records that the validators have lost or could not seal: `accept_loss` and `retry`.

use std::collections::{BTreeMap, BTreeSet};

use api::change::{Changed, Reason};
use api::json::non_empty;
use api::problem::{Code, Problem};
use api::records::{
    AddValidator, CopiesView, EvidenceBody, RecordRange, RetryBody, UnsealedView, ValidatorView, ValidatorsView,
};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::apply::idempotency::request_digest;
use kernel::base::format::pluralize;
use kernel::model::records::{Evidence, RecordSet, Validator};
use kernel::rules::records::copies::Copies;
use kernel::{Command, NodeId, Operation, Reply};
use rest::input::{JsonBody as Body, QueryParams, ReadQuery, parse_id};
use serde::Deserialize;
use supernode::records::hub::{CollectorFailure, SelfChecks};
use utoipa::IntoParams;

use crate::App;
use crate::conditions::{ChangeAuthor, Tagged};
use crate::operate::{apply_change, require_text, unexpected_reply};
use crate::path::PathParam;
use crate::response::ChangeResponse;

pub async fn validators(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<ValidatorsView>, Problem> {
    let hub = &app.part.hub;
    let at_this_super = hub.self_checks();
    let leads = app.part.group.leadership().borrow().leader == Some(app.part.node);
    let other_leader = hub.bulletins().of_other_leader();
    let at_leader = if leads { Some(hub.streams()) } else { other_leader.map(|leader| leader.validators.clone()) };
    let stuck = hub.stuck();
    let unsealed = hub.unsealed();
    let count_copies = hub.copy_counter();

    let freshness = app.await_freshness(query.level()).await?;
    let read = app.read(freshness, move |state| {
        let copies = count_copies(state);
        let set = &state.records.validators.set;
        let counters = &state.records.counters;

        let view = ValidatorsView {
            version: state.records.validators.version,
            quorum: state.quorum(),
            tolerates: set.len() - state.quorum(),
            validators: set
                .iter()
                .map(|validator| validator_view(validator, &copies, &at_this_super, at_leader.as_ref()))
                .collect(),
            last_sequence: counters.sequence,
            signed: counters.signed,
            refused: counters.refused,
            pending_batches: state.records.index.pending.len(),
            stuck,
            unsealed: unsealed_views(unsealed),
            copies: Some(copies_view(&copies)),
        };
        (Some(state.validators_tag()), view)
    });

    Ok(Tagged::uncached(read.await?))
}

/// `at_this_super` and `at_leader` are the validators that are connected there.
fn validator_view(
    validator: &Validator,
    copies: &Copies,
    at_this_super: &BTreeMap<NodeId, SelfChecks>,
    at_leader: Option<&BTreeSet<NodeId>>,
) -> ValidatorView {
    let counts = copies.counts_of(&validator.node);
    ValidatorView {
        node: validator.node.into(),
        name: non_empty(&validator.name),
        address: validator.address.clone(),
        connected: at_this_super.contains_key(&validator.node),
        connected_to_leader: at_leader.map(|streams| streams.contains(&validator.node)),
        cannot_write: at_this_super.get(&validator.node).is_some_and(|checks| checks.cannot_write),
        records_stored: counts.map(|counts| counts.stored),
        records_missing: counts.map(|counts| counts.missing),
    }
}

fn unsealed_views(failures: BTreeMap<u64, CollectorFailure>) -> Vec<UnsealedView> {
    let mut views = Vec::new();
    for (batch, CollectorFailure { collector, reason }) in failures {
        views.push(UnsealedView { batch, collector: collector.into(), reason });
    }
    views
}

fn copies_view(copies: &Copies) -> CopiesView {
    let lost = copies.lost();
    CopiesView {
        sealed: copies.sealed(),
        wanted: copies.wanted(),
        scarce: copies.scarce().len(),
        lost: lost.len(),
        lost_ranges: RecordRange::all_of(&lost),
        given_up_ranges: RecordRange::all_of(&copies.excused()),
    }
}

pub async fn add(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<AddValidator>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let node: NodeId = parse_id("node", &body.node)?;
    let wrong = |why: &str| Problem::new(Code::BadJson, format!("address: {why}"));
    let address = config::parse_address(&body.address).map_err(|why| wrong(&why.to_string()))?;
    if address.key.is_some_and(|key| key != node) {
        return Err(wrong("its key differs from `node`"));
    }

    let address = config::PeerAddress { key: None, ..address }.to_string();
    let known_name = app.part.group.read(|state| state.records.validators.get(&node).map(|known| known.name.clone()));
    // Without a new name, a known validator keeps its name.
    let name = known_name.filter(|_| body.name.is_empty()).unwrap_or(body.name);
    let validator = Validator { node, name, address, has_connected: false };
    apply_change(&app, by, body.reason, Operation::AddValidator(validator)).await
}

/// Parameters of a validator's removal.
#[derive(Clone, Copy, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RemoveQuery {
    /// Remove it even if it has the last copy of sealed records.
    #[serde(default)]
    pub force: bool,
}

pub async fn remove(
    mut by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    QueryParams(query): QueryParams<RemoveQuery>,
    Body(body): Body<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    if !query.force {
        let freshness = app.await_linearizable().await?;
        let count_copies = app.part.hub.copy_counter();
        let key = by.key;
        let read = app.read(freshness, move |state| {
            // A repeated request gets its first answer, so it skips the check.
            let is_repeat = key.is_some_and(|key| state.answered_request(&key).is_some());
            if !is_repeat {
                refuse_last_copy(state, &count_copies(state), &node)?;
            }
            Ok::<_, Problem>(state.validators_tag())
        });

        // The removal fails if the set changes after the check. Otherwise two concurrent removals could each rely on
        // the copies of the other's validator.
        by.if_match.set_if_empty(read.await?.body?);
    }

    apply_change(&app, by, body.reason, Operation::RemoveValidator(node)).await
}

/// Fails if the removal of `node` could lose the last copy of a sealed record.
fn refuse_last_copy(state: &kernel::State, copies: &Copies, node: &NodeId) -> Result<(), Problem> {
    let count = copies.last_copies(node).len();
    let Some(validator) = state.records.validators.get(node) else { return Ok(()) };
    if count == 0 {
        return Ok(());
    }

    let verb = if copies.counts_of(node).is_some() { "stores" } else { "may store" };
    let name = validator.display_name();
    let records = pluralize(&count, "sealed record", "sealed records");
    let detail = format!("{name} {verb} {records} that no other connected validator is known to have");
    Err(Problem::new(Code::LastCopy, detail).with("records", count))
}

pub async fn accept_loss(
    mut by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    require_text("reason", &body.reason)?;
    let freshness = app.await_linearizable().await?;
    let count_copies = app.part.hub.copy_counter();
    let lost = app.read(freshness, move |state| count_copies(state).lost()).await?.body;
    // A retry may find other records lost. The request's digest leaves them out, so the retry still matches.
    by.request = Some(request_digest(&Operation::AcceptLoss(RecordSet::default()), &body.reason));
    apply_change(&app, by, body.reason, Operation::AcceptLoss(lost)).await
}

pub async fn retry(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<RetryBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = match (body.batch, body.all) {
        (Some(batch), false) => Operation::RetryBatch(batch),
        (None, true) => Operation::RetryBatches,
        (Some(_), true) | (None, false) => return Err(Problem::new(Code::BadJson, "give either `batch` or `all`")),
    };
    apply_change(&app, by, body.reason, operation).await
}

pub async fn evidence(
    State(app): State<App>,
    Body(body): Body<EvidenceBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let group = &app.part.group;
    let evidence = Evidence {
        validator: parse_id("validator", &body.validator)?,
        first: body.one.decode("one")?,
        second: body.other.decode("other")?,
        now_ms: group.now_ms(),
    };

    // Invalid evidence is rejected before it reaches the log.
    evidence.check().map_err(|why| Problem::new(Code::Unsigned, why.to_string()))?;
    app.part.hub.wait_for_first_hellos().await?;
    let reply = group.propose(Command::Evidence(Box::new(evidence))).await??;
    let Reply::Changed { count } = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, Changed::new(count)))
}
