//! Tries a staged policy, to warn the operator before its activation.
//!
//! `rehearse` runs the policy in the way that suits its slot. The runs change nothing in the cluster.

use std::sync::Arc;
use std::time::Instant;

use api::problem::{Code, Problem};
use api::view::{PolicyWarnings, Rehearsed};
use axum::extract::State;
use kernel::policies::Switch;
use kernel::policies::interface::{Policy, Slot};
use kernel::policies::memory::handover::Handover;
use kernel::records::fee::FeeChange;
use kernel::replay::rehearsal::signing::{SignedRecord, SigningRehearsal};
use kernel::replay::rehearsal::{Concern, Rehearsal};
use kernel::{Command, Digest};
use policy::{PreparedPolicy, Purpose, REHEARSAL_TIME, RehearsalResult, SyntheticRehearsal};
use rest::capacity::blocking;
use rest::input::{QueryParams, ReadLevel};
use rest::store_failed;
use serde::Deserialize;
use store::{Store, StoreError};
use supernode::group::Group;
use supernode::round_keys::RoundKeys;
use utoipa::IntoParams;

use crate::App;
use crate::path::PathParam;
use crate::response::{Freshness, ReadResponse};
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

/// Tries a stored policy again, with the cluster as it is now.
///
/// The answer warns if the policy would fail, pay nobody, change the fee for records, exclude most nodes, refuse
/// most records, or abandon memory. Nothing changes.
#[utoipa::path(get, path = "/v1/policies/{slot}/warnings", tag = "operator",
    params(("slot" = String, Path, description = "`reward`, `ban`, `signing` or `check`"), WarningsQuery),
    responses((status = 200, body = PolicyWarnings)))]
pub async fn warnings(
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    QueryParams(query): QueryParams<WarningsQuery>,
) -> Result<ReadResponse<PolicyWarnings>, Problem> {
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let digest = find_policy(&app, Origin::Query("digest"), &query.digest).await?;
    let config = app.read(freshness, move |state| {
        state.policies.get(&digest).filter(|row| row.slot == slot).map(|row| row.config.clone())
    });
    let config = config.await?.body.ok_or_else(|| Problem::of(Code::UnknownPolicy))?;
    let warnings = of_staged(&app, slot, digest, &config).await?;
    app.read(freshness, move |_| warnings).await
}

/// All warnings about a stored policy: from its rehearsal, and about the memory that its activation would abandon.
pub(super) async fn of_staged(app: &App, slot: Slot, digest: Digest, config: &str) -> Result<PolicyWarnings, Problem> {
    let mut answer = rehearse(app, slot, digest, config).await?;

    // These warnings need no compiled policy, so they also appear while this super is compiling it.
    let handover =
        app.read(Freshness::LOCAL, move |state| state.handover(slot, digest, Switch::Activation)).await?.body;
    answer.warnings.extend(handover.iter().flat_map(Handover::warnings));
    Ok(answer)
}

/// Tries the policy in the way that suits its slot. The result is empty until this super has compiled the policy.
async fn rehearse(app: &App, slot: Slot, digest: Digest, config: &str) -> Result<PolicyWarnings, Problem> {
    let policies = app.part.policies.clone();
    let prepared = app.read(Freshness::LOCAL, move |state| policies.prepared(state, &digest, Purpose::Live));
    let Some(policy) = prepared.await?.body else { return Ok(PolicyWarnings::default()) };
    if slot == Slot::Check {
        return Ok(PolicyWarnings { warnings: app.part.checks.secret_warnings(policy, config).await, rehearsed: None });
    }

    if slot == Slot::Signing {
        let group = app.part.group.clone();
        let store = Arc::clone(&app.part.store);
        let config = config.to_owned();
        return blocking(move || rehearse_signing(&group, &store, &policy, &config).map_err(store_failed)).await?;
    }

    let read = app.read(Freshness::LOCAL, |state| {
        let classes: Vec<u32> = state.queued().map(|(_, member)| member.profile.class).collect();
        (state.call_settings(), classes)
    });
    let (settings, classes) = read.await?.body;
    let config = config.to_owned();

    let group = app.part.group.clone();
    let store = Arc::clone(&app.part.store);
    blocking(move || {
        let synthetic =
            SyntheticRehearsal { slot, policy: &policy, config: &config, settings: &settings, classes: &classes };
        rehearse_reward_or_ban(&group, &store, digest, synthetic)
    })
    .await?
}

/// Runs a reward or ban policy on synthetic rounds with as many members as the cluster, then on the last settled round.
fn rehearse_reward_or_ban(
    group: &Group,
    store: &Store,
    digest: Digest,
    synthetic: SyntheticRehearsal<'_>,
) -> Result<PolicyWarnings, Problem> {
    let slot = synthetic.slot;
    let policy = synthetic.policy;
    let RehearsalResult { fault, rounds, reached_ban, pay_period_ms } = synthetic.run(REHEARSAL_TIME);

    let last_round = gather_last_round(group, store, digest).map_err(store_failed)?;
    let past_rounds = Some(last_round.is_some().into());
    let concern = last_round.as_ref().and_then(|round| round.run(policy));
    // If both runs fail, only the synthetic run's fault is shown, because it has more detail.
    let both_fail = fault.is_some() && matches!(concern, Some(Concern::Fails(_)));
    let concern = if both_fail { None } else { concern };

    let mut warnings: Vec<String> = fault.iter().map(ToString::to_string).collect();
    warnings.extend(concern.iter().map(ToString::to_string));
    if slot == Slot::Reward {
        warnings.extend(fee_change(group, last_round, digest, policy).map(|change| change.to_string()));
    }
    warnings.extend(group.read(|state| state.unreadable_numbers(&digest)).iter().map(ToString::to_string));

    let rehearsed =
        Rehearsed { simulated_rounds: Some(rounds), past_rounds, reached_ban, pay_period_ms, records: None };
    Ok(PolicyWarnings { warnings, rehearsed: Some(rehearsed) })
}

/// What a reward policy would do to the fee for records.
fn fee_change(group: &Group, round: Option<Rehearsal>, digest: Digest, policy: &dyn Policy) -> Option<FeeChange> {
    let round = round.or_else(|| group.read(|state| Rehearsal::without_observations(state, digest)))?;
    // A fault leaves the fee as it is, and has a warning of its own.
    let requested = round.tariff(policy).ok()?;
    group.read(|state| FeeChange::between(&state.meta.tariff, &requested, &state.meta.settings))
}

/// Runs a signing policy on the latest signed records, with the validators' limits.
fn rehearse_signing(
    group: &Group,
    store: &Store,
    policy: &PreparedPolicy,
    config: &str,
) -> Result<PolicyWarnings, StoreError> {
    let Some(batches) = group.read(SigningRehearsal::batches) else { return Ok(signing_result(Vec::new(), 0)) };

    let mut records = Vec::new();
    for batch in batches {
        if let Some(Command::Order(order)) = store.entry(batch.log_index)? {
            records.extend(SignedRecord::of_batch(&batch, *order));
        }
    }

    let rehearsal = group.read(|state| SigningRehearsal::gather(state, records));
    let started = Instant::now();
    let mut tried = 0;
    let concerns = rehearsal.run(policy, config, || {
        tried += 1;
        started.elapsed() < REHEARSAL_TIME
    });

    Ok(signing_result(concerns.iter().map(ToString::to_string).collect(), tried))
}

fn signing_result(warnings: Vec<String>, tried_records: u64) -> PolicyWarnings {
    let rehearsed = Rehearsed { records: Some(tried_records), ..Rehearsed::default() };
    PolicyWarnings { warnings, rehearsed: Some(rehearsed) }
}

/// Prepares a run of `policy` on the last settled round; `None` if history lacks that round, as in a new cluster.
fn gather_last_round(group: &Group, store: &Store, policy: Digest) -> Result<Option<Rehearsal>, StoreError> {
    let round = group.read(|state| state.meta.settled);
    let (Some(record), Some(settle)) = (store.round(round)?, store.settlement(round)?) else { return Ok(None) };
    let Some(keys) = RoundKeys::read(group, store, &record)? else { return Ok(None) };
    Ok(group.read(|state| Rehearsal::gather(state, policy, &settle.report, &keys.sorted)))
}
