//! `pingward policy stage --dry-run`: a backtest of one policy, with the answer of a shadow.

use api::view::{DryRunView, ShadowView, non_empty};
use commands::client::ApiClient;
use commands::failure::Failure;
use kernel::policies::decide::Slot;
use kernel::replay::backtest::{Score, Trial};
use kernel::replay::simulation::Rules;
use serde_json::Value;

use super::candidates::{Library, require_replayable};
use super::history::{History, no_rounds};
use super::runner::Plan;
use super::{HOUR_MS, PeriodOptions, Results as _, signing};

/// The result of a dry run.
pub enum DryRun {
    /// An answer with the fields of the API's dry run, except the approvals, which are not part of history.
    Rounds(Box<DryRunView>),
    /// The result of a signing policy, as JSON and as text.
    Records(Value, String),
    /// The super has no history yet, or is too old to send it. Its own dry run still works.
    AskSuper,
}

pub fn dry_run(
    api: &ApiClient,
    slot: Slot,
    (component, config): (&[u8], &str),
    period: PeriodOptions,
) -> Result<DryRun, Failure> {
    require_replayable(slot)?;
    let can_ask_super = slot != Slot::Signing && !period.is_given();
    let mut history = match History::open(api, &period.filter()) {
        Ok(None) if can_ask_super => return Ok(DryRun::AskSuper),
        Err(failure) if can_ask_super && failure.code.as_deref() == Some("unknown_route") => {
            return Ok(DryRun::AskSuper);
        }
        history => history?.ok_or_else(no_rounds)?,
    };
    let library = Library::new(history.settings(), Some(api.clone()))?;
    let candidate = library.admit(slot, component, config)?;
    let state = history.start_state()?;
    if slot == Slot::Signing {
        let report = signing::run(history, state, vec![None, Some(candidate)], None)?;
        return Ok(DryRun::Records(report.json(1_000), report.document(10).text()));
    }
    let plan = Plan { rounds: history.rounds(), threads: None, compares_guard: false };
    let trial = Trial::on_history(state, candidate.row(), Rules::default(), Score::new(plan.rounds, HOUR_MS));
    let trials = plan.run(vec![trial], &mut history, &library)?;
    let differences = trials.first().and_then(|pair| pair.guarded.shadow()).map(ShadowView::from_dry_run);
    let description = &candidate.row.description;
    let (name, version) = (non_empty(&description.name), non_empty(&description.version));
    let digest = candidate.digest.to_string();
    Ok(DryRun::Rounds(Box::new(DryRunView { digest, name, version, differences, approvals: None })))
}
