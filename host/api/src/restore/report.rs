//! The report of a restore from a backup as JSON.

use std::collections::BTreeMap;

use kernel::model::restore::report::EXAMPLES;
use kernel::model::restore::{Difference, Finding, MissingRounds, RestoreReport, Subject};
use kernel::{NodeId, State, Super};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::action::{ActionKind, Hint};
use crate::hint;
use crate::json::non_empty;
use crate::typed::Typed;

/// The only cure for lost history. Each message about that names it.
pub fn lost_history_hint() -> Hint {
    hint![
        "stop all supers, and put back their newer data folders if you have them. Run ",
        ActionKind::RestoreGroup,
        " on the last leader. If only a backup has the lost history, add its file and --no-previous; a backup from \
         after the old disk's start lacks it. Start that super, and any other after ",
        ActionKind::Rejoin,
        ". Act on the restore's report, then run ",
        ActionKind::ConfirmRestore,
    ]
}

/// What the loss of a reward policy's memory means.
const LOST_MEMORY_DETAIL: &str = "it may not fit the points, so credit may be paid again, or be missing";

/// The report of the last restore from a backup. Both reports are null if the cluster was never restored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoreStatus {
    /// The report, while it waits for an admin.
    pub unconfirmed: Option<RestoreView>,
    /// The report, once an admin has confirmed it.
    #[schema(required = true)]
    pub confirmed: Option<RestoreView>,
    /// The names of the supers that the restore has kept, and that have neither rejoined nor been given up.
    pub awaited_supers: Vec<String>,
    /// The reports of validators that the cluster has lost history. Payouts wait until the cluster is restored.
    pub missing_rounds: Vec<MissingRoundsView>,
}

/// History that a validator has, and that the cluster lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MissingRoundsView {
    /// Public key of the validator.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// The last round that it has checked; 0 if it follows a restore that the cluster does not know, or reports a batch.
    pub checked_round: u64,
    /// The cluster's last round when the validator reported that.
    pub settled_round: u64,
    /// When it did, ms since 1970.
    pub time_ms: u64,
    /// The sealed batch whose certificate it has sent, which stops records; null if it reports rounds or a restore.
    #[schema(required = true)]
    pub sealed_batch: Option<u64>,
}

impl MissingRoundsView {
    /// The reports that no admin has confirmed.
    pub fn all(state: &State) -> Vec<Self> {
        state.missing_rounds().map(|missing| Self::of(missing, state)).collect()
    }

    fn of(missing: &MissingRounds, state: &State) -> Self {
        Self {
            node: missing.validator.into(),
            name: state.records.validators.get(&missing.validator).and_then(|row| non_empty(&row.name)),
            checked_round: missing.checked.0,
            settled_round: missing.settled.0,
            time_ms: missing.time_ms,
            sealed_batch: missing.sealed_batch,
        }
    }

    /// The report as a part of a sentence.
    pub fn text(&self) -> String {
        let Self { checked_round, settled_round, .. } = self;
        let name = self.name.as_deref().unwrap_or(&self.node);
        if let Some(batch) = self.sealed_batch {
            format!("the validator {name} has the certificate of a batch {batch} that the cluster lacks")
        } else if *checked_round == 0 {
            format!("the validator {name} follows a restore that this cluster does not know")
        } else if checked_round > settled_round {
            format!(
                "the validator {name} had checked round {checked_round} when the cluster was at round {settled_round}"
            )
        } else {
            format!("the validator {name} has checked another round {checked_round} than the cluster has")
        }
    }
}

/// What followed the backup. The rounds of that time, with their strikes and uptime, are lost in any case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestoreView {
    /// The time of the backup, ms since 1970.
    pub backup_ms: u64,
    /// The time of the restore, ms since 1970.
    pub restored_ms: u64,
    /// The time up to which the files of a super showed what followed the backup, ms since 1970; null without such files.
    /// Any later change is lost, and is not listed.
    pub recovered_until_ms: Option<u64>,
    /// The changes that were applied again.
    pub applied: Vec<ChangesAfterBackup>,
    /// The changes that were not.
    pub lost: Vec<ChangesAfterBackup>,
}

/// The changes of one kind that followed a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangesAfterBackup {
    /// About points: `payouts`, `returns`, `points`, `compensations`, `claims`, `deductions` or `wallets`. About members:
    /// `joins`, `removals`, `retirements`, `admissions`, `expulsions`, `key_replacements`, `owners_and_addresses`,
    /// `maintenance`, `endpoints`, `lists`, `labels`, `classes`, `bans` or `objections`. About the cluster: `approvers`, `requests`, `settings`,
    /// `policies`, `reward_memory`, `supers`, `validators`, `signers`, `operators`, `tokens`, `records`, `history`,
    /// `unconfirmed_restores` or `conflicts`.
    #[schema(value_type = String)]
    pub kind: Typed<Subject>,
    /// Number of changes.
    pub count: u32,
    /// The keys or names of the first 5.
    pub examples: Vec<String>,
    /// All of them. After a restore by release 0.7.0, only the first 5.
    pub changes: Vec<ChangeAfterBackup>,
}

/// One change that followed a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeAfterBackup {
    /// The key of the node or wallet, or else the name of what has changed.
    pub subject: String,
    /// The name of that node; null if it has none, or is no member.
    pub name: Option<String>,
    /// The change in words; null if its kind says all.
    pub detail: Option<String>,
    /// The points that it is about; null if there are none.
    pub points: Option<i64>,
}

impl RestoreStatus {
    /// Reads the report from the state.
    pub fn of(state: &State) -> Self {
        Self {
            unconfirmed: state.unconfirmed_restore().map(|report| RestoreView::of(report, state)),
            confirmed: state.confirmed_restore().map(|report| RestoreView::of(report, state)),
            awaited_supers: state.awaited_supers().iter().map(Super::display_name).collect(),
            missing_rounds: MissingRoundsView::all(state),
        }
    }
}

impl RestoreView {
    fn of(report: &RestoreReport, state: &State) -> Self {
        Self {
            backup_ms: report.backup_ms,
            restored_ms: report.restored_ms,
            recovered_until_ms: report.recovered_until_ms,
            applied: list(state, report, true),
            lost: list(state, report, false),
        }
    }
}

impl ChangesAfterBackup {
    fn new(subject: Subject, count: u32, changes: Vec<ChangeAfterBackup>) -> Self {
        let examples = changes.iter().take(EXAMPLES).map(|change| change.subject.clone()).collect();
        Self { kind: subject.into(), count, examples, changes }
    }
}

impl ChangeAfterBackup {
    fn of(difference: &Difference, state: &State) -> Self {
        let member = difference.node().and_then(|node| state.members.get(&state.latest_key(&node)));
        let detail = if is_lost_memory(difference) { LOST_MEMORY_DETAIL } else { difference.detail.as_str() };

        Self {
            subject: difference.name.clone(),
            name: member.and_then(|member| non_empty(&member.profile.name)),
            detail: non_empty(detail),
            points: difference.points.map(|points| points.0),
        }
    }

    /// A change of which only the key or name is known.
    fn of_example(name: &str) -> Self {
        Self { subject: name.to_owned(), ..Self::default() }
    }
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
        kind.changes.push(ChangeAfterBackup::of(difference, state));
    }

    for Finding { subject, count, examples, .. } in report.findings.iter().filter(|it| it.is_applied == is_applied) {
        let changes = examples.iter().map(|name| ChangeAfterBackup::of_example(name)).collect();
        kinds.insert(*subject, CountedChanges { count: *count, changes });
    }

    kinds.into_iter().map(|(subject, kind)| ChangesAfterBackup::new(subject, kind.count, kind.changes)).collect()
}

fn is_lost_memory(difference: &Difference) -> bool {
    difference.subject == Subject::RewardMemory && !difference.is_applied
}

/// Whether a change that was applied is also among the `lost` ones.
fn is_also_lost(difference: &Difference, lost: &[&Difference]) -> bool {
    difference.is_applied
        && lost.iter().any(|other| other.subject == difference.subject && other.name == difference.name)
}

/// The report that a backup is verified and stored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StoredBackup {
    /// The backup's cluster with its genesis, as in `/v1/status`.
    pub cluster: String,
}
