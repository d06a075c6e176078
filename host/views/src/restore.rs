//! The report of a restore from a backup.

use std::collections::BTreeMap;

use api::json::non_empty;
use api::restore::{ChangeAfterBackup, ChangesAfterBackup, MissingRoundsView, RestoreStatus, RestoreView};
use kernel::model::restore::report::EXAMPLES;
use kernel::model::restore::{Difference, Finding, MissingRounds, RestoreReport, Subject};
use kernel::{State, Super};

/// What the loss of a reward policy's memory means.
const LOST_MEMORY_DETAIL: &str = "it may not fit the points, so credit may be paid again, or be missing";

/// The reports that no admin has confirmed.
pub fn all_missing_rounds(state: &State) -> Vec<MissingRoundsView> {
    state.missing_rounds().map(|missing| missing_rounds_view(missing, state)).collect()
}

fn missing_rounds_view(missing: &MissingRounds, state: &State) -> MissingRoundsView {
    MissingRoundsView {
        node: missing.validator.into(),
        name: state.records.validators.get(&missing.validator).and_then(|row| non_empty(&row.name)),
        checked_round: missing.checked.0,
        settled_round: missing.settled.0,
        time_ms: missing.time_ms,
        sealed_batch: missing.sealed_batch,
    }
}

/// Reads the report from the state.
pub fn restore_status(state: &State) -> RestoreStatus {
    RestoreStatus {
        unconfirmed: state.unconfirmed_restore().map(|report| restore_view(report, state)),
        confirmed: state.confirmed_restore().map(|report| restore_view(report, state)),
        awaited_supers: state.awaited_supers().iter().map(Super::display_name).collect(),
        missing_rounds: all_missing_rounds(state),
    }
}

fn restore_view(report: &RestoreReport, state: &State) -> RestoreView {
    RestoreView {
        backup_ms: report.backup_ms,
        restored_ms: report.restored_ms,
        recovered_until_ms: report.recovered_until_ms,
        applied: list(state, report, true),
        lost: list(state, report, false),
    }
}

fn changes_after_backup(subject: Subject, count: u32, changes: Vec<ChangeAfterBackup>) -> ChangesAfterBackup {
    let examples = changes.iter().take(EXAMPLES).map(|change| change.subject.clone()).collect();
    ChangesAfterBackup { kind: subject.into(), count, examples, changes }
}

fn change_after_backup(difference: &Difference, state: &State) -> ChangeAfterBackup {
    let member = difference.node().and_then(|node| state.members.get(&state.latest_key(&node)));
    let detail = if is_lost_memory(difference) { LOST_MEMORY_DETAIL } else { difference.detail.as_str() };

    ChangeAfterBackup {
        subject: difference.name.clone(),
        name: member.and_then(|member| non_empty(&member.profile.name)),
        detail: non_empty(detail),
        points: difference.points.map(|points| points.0),
    }
}

/// A change of which only the key or name is known.
fn change_of_example(name: &str) -> ChangeAfterBackup {
    ChangeAfterBackup { subject: name.to_owned(), ..ChangeAfterBackup::default() }
}

/// The changes of one kind. `count` is larger than their number if only examples are known.
#[derive(Default)]
struct CountedChanges {
    count: u32,
    changes: Vec<ChangeAfterBackup>,
}

/// The changes that were applied again, or those that were lost, by kind.
fn list(state: &State, report: &RestoreReport, is_applied: bool) -> Vec<ChangesAfterBackup> {
    let lost_memories: Vec<&Difference> = state.restore_differences().filter(|it| is_lost_memory(it)).collect();

    let mut kinds = BTreeMap::<Subject, CountedChanges>::new();
    for difference in state.restore_differences().filter(|it| it.is_applied == is_applied) {
        // A recovered memory that may not fit the points is a loss, and must not also read as a success.
        if is_also_lost(difference, &lost_memories) {
            continue;
        }

        let kind = kinds.entry(difference.subject).or_default();
        kind.count += 1;
        kind.changes.push(change_after_backup(difference, state));
    }

    for Finding { subject, count, examples, .. } in report.findings.iter().filter(|it| it.is_applied == is_applied) {
        let changes = examples.iter().map(|name| change_of_example(name)).collect();
        kinds.insert(*subject, CountedChanges { count: *count, changes });
    }

    kinds.into_iter().map(|(subject, kind)| changes_after_backup(subject, kind.count, kind.changes)).collect()
}

fn is_lost_memory(difference: &Difference) -> bool {
    difference.subject == Subject::RewardMemory && !difference.is_applied
}

/// Whether a change that was applied is also among the `lost` ones.
fn is_also_lost(difference: &Difference, lost: &[&Difference]) -> bool {
    difference.is_applied
        && lost.iter().any(|other| other.subject == difference.subject && other.name == difference.name)
}
