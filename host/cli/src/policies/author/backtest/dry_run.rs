//! `pingward policy stage --dry-run`: a backtest of one policy, with the answer of a shadow.

use api::json::non_empty;
use api::op;
use api::policies::{Difference, DryRunView, PoliciesView, PolicyAbout, PolicyParts, ShadowView};
use api::settings::SettingsView;
use commands::block_on;
use commands::client::ApiClient;
use commands::failure::Failure;
use kernel::Settings;
use kernel::model::policies::{PolicyRow, Slot};
use kernel::replay::backtest::{Run, Score};
use kernel::replay::simulation::Rules;
use kernel::rules::policies::Switch;
use serde_json::Value;
use store::RoundFilter;

use super::active_rounds::ActiveRounds;
use super::candidates::{Candidate, Library, require_replayable};
use super::history::{History, no_rounds};
use super::runner::Plan;
use super::{HOUR_MS, PeriodOptions, Results as _, signing};
use crate::options::units::interval_ms;

/// The result of a dry run.
pub enum DryRun {
    /// An answer with the fields of the API's dry run, except the approvals, which are not part of history.
    Rounds(Box<DryRunView>),
    /// The result of a signing policy, as JSON and as text.
    Records(Value, String),
    /// The super has no history yet. Its own dry run still works.
    AskSuper,
}

pub fn dry_run(
    api: &ApiClient,
    slot: Slot,
    (component, config): (&[u8], &str),
    period: PeriodOptions,
) -> Result<DryRun, Failure> {
    require_replayable(slot)?;
    if slot == Slot::Signing {
        return on_records(api, (component, config), period);
    }

    let active = block_on(ActiveRounds::read(api, slot))?;
    let first_round = active.first_dry_round();
    let mut history = if period.is_given() {
        let history = History::open(api, &period.filter())?.ok_or_else(no_rounds)?;
        active.note_earlier_policies(history.first_round());
        history
    } else {
        // Even without a round to compare, the history has the limits that the component must meet.
        let first = first_round.unwrap_or(active.last);
        let filter = RoundFilter { first_round: Some(first.0), last_round: Some(active.last.0), ..Default::default() };
        let Some(history) = History::open_stored_part(api, &filter)? else { return Ok(DryRun::AskSuper) };
        history
    };

    let library = Library::new(history.settings(), Some(api.clone()))?;
    let candidate = library.admit(slot, component, config)?;
    let has_rounds = period.is_given() || first_round.is_some();
    let run = if has_rounds { replay(&mut history, &library, &candidate)? } else { None };
    let differences = run.as_ref().and_then(Run::shadow).map(ShadowView::from_dry_run);

    let mut view = block_on(compare_with_active(api, &candidate.row))?;
    // Only a run up to the last round ends with the present labels.
    let state = run.as_ref().map(Run::state).filter(|state| state.rounds.settled >= active.last);
    view.notes.extend(state.and_then(|state| state.missing_label_values(&candidate.row)).map(|it| it.to_string()));
    Ok(DryRun::Rounds(Box::new(DryRunView { digest: candidate.digest.into(), differences, ..view })))
}

/// Runs a signing policy and the active one on the stored records. The sealed verdicts may be those of earlier policies.
fn on_records(api: &ApiClient, (component, config): (&[u8], &str), period: PeriodOptions) -> Result<DryRun, Failure> {
    let mut history = History::open(api, &period.filter())?.ok_or_else(no_rounds)?;
    let library = Library::new(history.settings(), Some(api.clone()))?;
    let candidate = library.admit(Slot::Signing, component, config)?;
    let notes = block_on(compare_with_active(api, &candidate.row))?.notes;

    let policies: PoliciesView = block_on(api.read(op::Policies))?;
    let baseline = policies.slots.signing.active.map(|active| library.admit_active(api, Slot::Signing, &active));

    let state = history.start_state()?;
    let mut report = signing::run(history, state, vec![baseline.transpose()?, Some(candidate)], None)?;
    report.config_notes = notes;
    Ok(DryRun::Records(report.json(1_000), report.document(10).text()))
}

fn replay(history: &mut History, library: &Library, candidate: &Candidate) -> Result<Option<Run>, Failure> {
    let state = history.start_state()?;
    let plan = Plan { rounds: history.rounds(), threads: None, compares_guard: false };
    let score = Score::new(plan.rounds, HOUR_MS);
    let run = Run::on_history(state.clone(), candidate.row(), history.settings(), Rules::default(), score);

    let mut pairs = plan.run(vec![run], &mut history.steps(state), library)?;
    Ok(pairs.pop().map(|pair| pair.guarded))
}

/// Describes a policy, and what it changes. The history cannot say that: it may end before the last activation.
async fn compare_with_active(api: &ApiClient, row: &PolicyRow) -> Result<DryRunView, Failure> {
    let policies = api.read(op::Policies).await?;
    let interval_ms = interval_ms(api).await?;
    let SettingsView { settings, .. } = api.read(op::Settings).await?;
    let longest = settings.get("guardrails.ban_rounds_max").and_then(Value::as_u64);
    let ban_rounds_max = longest.ok_or_else(|| Failure::plain("the super does not report the longest ban"))?;
    let settings = Settings { interval_ms, ban_rounds_max, ..Settings::default() };

    let active = policies.slots.get(row.slot).active.as_ref().and_then(|active| {
        let mut description = row.description.clone();
        description.name = active.name.clone()?;
        description.version = active.version.clone().unwrap_or_default();
        Some((active.component.known()?, active.config.to_string(), description))
    });
    let active = active.as_ref().map(|(component, config, description)| PolicyParts {
        component: *component,
        config,
        description,
    });

    let handover = match &policies.slots.get(row.slot).memory {
        Some(view) => {
            let memories = view.to_memories().ok_or_else(|| Failure::plain("the super sent an invalid digest"))?;
            Some(memories.handover(row.schema(), Switch::Activation).into())
        }
        None => None,
    };

    Ok(DryRunView {
        name: non_empty(&row.description.name),
        version: non_empty(&row.description.version),
        about: PolicyAbout::of(row.into(), &settings),
        diff: Difference::of_policies(active, Some(row.into()), &settings),
        notes: Vec::from_iter(active.and_then(|active| active.reset_keys_note(row.into(), interval_ms))),
        handover,
        ..DryRunView::default()
    })
}
