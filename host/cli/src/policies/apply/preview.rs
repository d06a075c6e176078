//! Tries a changed policy without staging it, and describes each slot in a line.

use std::path::Path;

use api::json::to_json;
use api::op;
use api::policies::{DryRunView, ShadowView};
use api::problem::Code;
use commands::client::{ApiClient, decode};
use commands::failure::Failure;
use commands::options::publicity::PublicityOptions;
use commands::progress::waiting_line;
use commands::text::{field, pluralize, sentences, short};
use config::{Component, builtin};
use kernel::model::policies::Slot;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::compare::{Equivalence, FilePolicy, SlotPlan, SlotState};
use crate::approvals::policy::signers_text;
use crate::options::change::{diff_texts, removed_keys_text};
use crate::policies::author::backtest::{DryRun, PeriodOptions, no_rounds};
use crate::policies::concerns::concerns_text;
use crate::policies::stage::dry_run_here;
use crate::policies::upload;

/// What a policy would do.
pub struct Preview {
    /// The super's answer. For a reward or ban policy, it has the differences in past rounds.
    pub view: DryRunView,
    /// Only for a signing policy, and only if the super has a history.
    records: Option<RecordCounts>,
}

/// The verdicts of a signing policy on the stored records, compared with those of the active one.
#[derive(Debug, Serialize, Deserialize)]
struct RecordCounts {
    signed: u64,
    refused: u64,
    newly_signed: u64,
    newly_refused: u64,
}

/// `file` is the one that names the policy.
pub async fn preview(
    api: &ApiClient,
    file: &Path,
    policy: &FilePolicy,
    publicity: PublicityOptions,
) -> Result<Preview, Failure> {
    let FilePolicy { slot, source, component } = policy;
    let _line = waiting_line(format!("previewing the {slot} policy"));
    let query = if Slot::OF_ROUNDS.contains(slot) { "dry_run" } else { "preview" };
    let call = op::Stage(*slot).with(&format!("{query}=true"));
    let sent = Box::pin(upload::send(api, &call, component, &source.config, publicity)).await;
    let answer = sent.map_err(|failure| in_section(failure, file, policy))?;

    let records = if *slot == Slot::Signing { try_on_records(api, policy).await? } else { None };
    Ok(Preview { view: decode(&answer)?, records })
}

/// A refusal of the policy points to its section. Any other failure keeps its route.
fn in_section(mut failure: Failure, file: &Path, policy: &FilePolicy) -> Failure {
    let slot = policy.slot;
    if !failure.has_code(Code::NotAdmitted) && !failure.has_code(Code::BadForm) {
        return Failure { message: format!("[policy.{slot}]: {}", failure.message), ..failure };
    }

    let component = &policy.source.component;
    failure.message = format!("{component}: {}", failure.message);
    if builtin::for_slot(slot).is_some_and(|default| *component == Component::Builtin(default.name.into())) {
        let cure = failure.hint.take().map(|hint| format!("{}. ", hint.trim_end_matches('.'))).unwrap_or_default();
        failure.hint = Some(format!("{cure}A section without `component` means {component}"));
    }
    failure.at(format!("{}, [policy.{slot}]", file.display()))
}

async fn try_on_records(api: &ApiClient, policy: &FilePolicy) -> Result<Option<RecordCounts>, Failure> {
    let parts = (policy.component.as_slice(), policy.source.config.as_str());
    match dry_run_here(api, policy.slot, parts, PeriodOptions::default()).await {
        Ok(DryRun::Records(answer, _)) => {
            decode(answer.pointer("/candidates/0/verdicts").unwrap_or(&Value::Null)).map(Some)
        }
        Ok(DryRun::Rounds(_) | DryRun::AskSuper) => Ok(None),
        Err(failure) if failure == no_rounds() => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// The line of a slot that the file names.
pub fn plan_text(plan: &SlotPlan) -> String {
    let mut parts = Vec::new();
    if plan.policy.project().is_some() {
        parts.push(build_text(plan.passed_cases));
    }

    match (plan.state, &plan.preview) {
        (SlotState::Unchanged, _) => parts.push("unchanged".into()),
        (SlotState::Scheduled(round), _) => parts.push(format!("already scheduled for round {round}")),
        (SlotState::Differs, None) => parts.push("differs".into()),
        (SlotState::Differs, Some(preview)) => match plan.replaced_change.as_ref().filter(|it| it.is_cancelled) {
            Some(change) => parts.push(format!("cancels the change scheduled for round {}", change.round)),
            None => parts.extend(preview_parts(plan.policy.slot, preview)),
        },
    }

    let stored = short(&plan.digest);
    parts.extend(plan.equivalence.map(|equivalence| match equivalence {
        Equivalence::Release => format!("the cluster's build {stored} is this built-in policy of another release"),
        Equivalence::Revision => format!("the cluster's build {stored} counts as this one, by its label `revision`"),
    }));
    parts.join("; ")
}

fn build_text(passed_cases: Option<usize>) -> String {
    match passed_cases {
        None => "built".into(),
        Some(0) => "built, no cases".into(),
        Some(count) => format!("built, {}", pluralize(&count, "case passes", "cases pass")),
    }
}

fn preview_parts(slot: Slot, Preview { view, records }: &Preview) -> Vec<String> {
    let mut parts = diff_texts(&view.diff);
    parts.extend(removed_keys_text(&view.diff));
    if parts.is_empty() {
        parts.push("no value differs from the active policy".into());
    }

    parts.push(match slot {
        Slot::Reward | Slot::Ban => {
            view.differences.as_ref().map_or_else(|| "no past rounds to try".into(), rounds_text)
        }
        Slot::Signing => records_text(records.as_ref()),
        Slot::Check => "a check cannot be tried on the past".into(),
    });
    parts.extend(view.approvals.as_ref().map(signers_text));
    parts
}

fn rounds_text(run: &ShadowView) -> String {
    let mut effects = Vec::new();
    for (name, active, new) in [
        ("warnings", run.active.warned, run.shadow.warned),
        ("suspensions", run.active.suspended, run.shadow.suspended),
        ("bans", run.active.banned, run.shadow.banned),
        ("faults", run.active.faults, run.shadow.faults),
    ] {
        if active != new {
            effects.push(format!("{name} {active} → {new}"));
        }
    }
    if run.active.points != run.shadow.points {
        effects.push(format!("points {} → {}", run.active.points, run.shadow.points));
    }

    if run.members_otherwise > 0 {
        effects.push(pluralize(&run.members_otherwise, "node differs", "nodes differ"));
    }
    if run.members.iter().any(|member| member.unseen_rounds > 0) {
        effects.push("some points are unknown, because banned nodes were not pinged".into());
    }
    if effects.is_empty() {
        effects.push("no decision differs".into());
    }
    effects
        .extend(run.stopped.as_ref().map(|stop| format!("stopped at round {}: {}", stop.round, field(&stop.message))));
    format!("in {}: {}", pluralize(&run.rounds, "past round", "past rounds"), effects.join(", "))
}

fn records_text(counts: Option<&RecordCounts>) -> String {
    let Some(counts) = counts.filter(|counts| counts.signed + counts.refused > 0) else {
        return "no past records to try".into();
    };
    let records = pluralize(&(counts.signed + counts.refused), "past record", "past records");
    format!("of {records}: {} newly refused, {} newly signed", counts.newly_refused, counts.newly_signed)
}

/// The notes, warnings and concerns about a slot, which follow the lines of all slots.
pub fn remarks_text(plan: &SlotPlan) -> String {
    let slot = plan.policy.slot;
    if let Some(failure) = &plan.failure {
        return sentences(&format!("note: {}", field(&failure.summary(slot))));
    }
    let Some(Preview { view, .. }) = &plan.preview else { return String::new() };

    let handover = view.handover.iter().flat_map(|handover| handover.summary.iter().chain(&handover.notes));
    let notes = view.notes.iter().chain(handover).map(|note| format!("note: {slot}: {}", field(note)));
    notes.map(|line| sentences(&line)).collect::<String>() + &concerns_text(plan.concerns(), Some(slot))
}

/// A warning for each slot that would leave a change of several slots, while others keep its round.
pub fn splits_text(plans: &[SlotPlan]) -> String {
    let changing: Vec<Slot> =
        plans.iter().filter(|plan| plan.state == SlotState::Differs).map(|plan| plan.policy.slot).collect();

    let mut text = String::new();
    for plan in plans {
        let Some(change) = &plan.replaced_change else { continue };
        let kept: Vec<&str> =
            change.slots.iter().filter(|slot| !changing.contains(slot)).map(|slot| slot.name()).collect();
        if !kept.is_empty() {
            let (slot, round, kept) = (plan.policy.slot, change.round, kept.join(" and "));
            let line = format!("warning: {slot}: {kept} would still change in round {round}, but without {slot}");
            text.push_str(&sentences(&line));
        }
    }
    text
}

pub fn plan_json(plan: &SlotPlan) -> Value {
    let (state, round) = match plan.state {
        SlotState::Unchanged => ("unchanged", None),
        SlotState::Scheduled(round) => ("scheduled", Some(round)),
        SlotState::Differs => ("differs", None),
    };
    let compared_by = match plan.equivalence {
        None => "digest",
        Some(Equivalence::Release) => "release",
        Some(Equivalence::Revision) => "revision",
    };

    json!({
        "slot": plan.policy.slot.name(), "state": state, "round": round, "digest": plan.digest,
        "compared_by": compared_by, "passed_cases": plan.passed_cases, "failure": plan.failure,
        "preview": plan.preview.as_ref().map(|preview| to_json(&preview.view)),
        "records": plan.preview.as_ref().and_then(|preview| preview.records.as_ref()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_of_a_project_says_that_it_has_no_cases() {
        assert_eq!([None, Some(0), Some(2)].map(build_text), ["built", "built, no cases", "built, 2 cases pass"]);
    }

    #[test]
    fn the_line_of_a_signing_policy_counts_the_verdicts_that_change() {
        let counts = RecordCounts { signed: 2, refused: 3, newly_signed: 0, newly_refused: 1 };
        assert_eq!(records_text(Some(&counts)), "of 5 past records: 1 newly refused, 0 newly signed");
        assert_eq!(records_text(None), "no past records to try");
    }
}
