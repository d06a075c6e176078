//! The report of a restore from a backup as JSON.

use std::borrow::Cow;

use kernel::supers::restore::report::{Finding, RestoreReport};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Whether a restore from a backup waits for an admin.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoreStatus {
    /// Null if the cluster was not restored, or if an admin has confirmed that.
    pub unconfirmed: Option<RestoreView>,
}

/// What followed the backup. Points, claims, transfers, standings and records of that time are lost in any case.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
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
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangesAfterBackup {
    /// `payouts`, `returns`, `expulsions`, `key_replacements`, `owners_and_addresses`, `approvers`, `settings`, `policies`,
    /// `joins`, `admissions`, `retirements`, `compensations` or `unconfirmed_restores`.
    pub kind: Cow<'static, str>,
    /// Number of changes.
    pub count: u32,
    /// The keys or names of the first 5.
    pub examples: Vec<String>,
}

impl RestoreView {
    /// Converts a report.
    pub fn of(report: &RestoreReport) -> Self {
        let view = |Finding { subject, count, examples, .. }: &Finding| ChangesAfterBackup {
            kind: subject.name().into(),
            count: *count,
            examples: examples.clone(),
        };
        let list = |is_applied| report.findings.iter().filter(|it| it.is_applied == is_applied).map(view).collect();
        let RestoreReport { backup_ms, restored_ms, recovered_until_ms, .. } = *report;
        Self { backup_ms, restored_ms, recovered_until_ms, applied: list(true), lost: list(false) }
    }
}
