//! Tries a staged policy, to warn the operator before its activation.

use std::sync::Arc;

use api::problem::Problem;
use kernel::Digest;
use kernel::policies::decide::Slot;
use kernel::replay::rehearsal::{Concern, Rehearsal};
use policy::{TRIAL_TIME, Trial};
use rest::capacity::blocking;
use rest::store_failed;
use store::{Store, StoreError};
use supernode::group::Group;
use supernode::round_keys::RoundKeys;

use crate::App;
use crate::response::Freshness;

/// Runs the policy on the cluster's last round, and forward in time with the number and classes of its members.
pub(super) async fn of_staged(app: &App, slot: Slot, digest: Digest, config: &str) -> Result<Vec<String>, Problem> {
    let Some(policy) = app.part.policies.prepared(&digest) else { return Ok(Vec::new()) };
    if slot == Slot::Check {
        return Ok(app.part.checks.secret_warnings(policy, config).await);
    }
    let read = app.read(Freshness::LOCAL, |state| {
        let classes: Vec<u32> = state.queued().map(|(_, member)| member.profile.class).collect();
        (state.meta.settings.clone(), classes)
    });
    let ((settings, classes), config) = (read.await?.body, config.to_owned());
    let (group, store) = (app.part.group.clone(), Arc::clone(&app.part.store));
    blocking(move || {
        let trial = Trial { slot, policy: &policy, config: &config, settings: &settings, classes: &classes };
        let fault = trial.run(TRIAL_TIME);
        let concern = last_round(&group, &store, digest).map_err(store_failed)?.and_then(|round| round.run(&policy));
        // The trial says more about a fault.
        let concern = concern.filter(|concern| fault.is_none() || !matches!(concern, Concern::Fails(_)));
        Ok(fault.iter().map(ToString::to_string).chain(concern.iter().map(ToString::to_string)).collect())
    })
    .await?
}

/// `None` if there is nothing to try, as before the first round.
fn last_round(group: &Group, store: &Store, policy: Digest) -> Result<Option<Rehearsal>, StoreError> {
    let round = group.read(|state| state.meta.settled);
    let (Some(record), Some(settle)) = (store.round(round)?, store.settlement(round)?) else { return Ok(None) };
    let Some(keys) = RoundKeys::read(group, store, &record)? else { return Ok(None) };
    Ok(group.read(|state| Rehearsal::gather(state, policy, &settle.report, &keys.sorted)))
}
