//! The report of a restore from a backup as JSON.

use kernel::NodeId;
use kernel::model::restore::Subject;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::action::{ActionKind, Hint};
use crate::hint;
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

/// The report that a backup is verified and stored.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StoredBackup {
    /// The backup's cluster with its genesis, as in `/v1/status`.
    pub cluster: String,
}
