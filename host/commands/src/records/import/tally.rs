//! Accounts for each record of an import: the node stores it, or it is left out for one reason.

use std::collections::BTreeMap;
use std::fmt;

use api::records::{ImportRefusal, ImportedRecords, RecordRange};
use kernel::model::records::RecordSet;
use serde::Serialize;

use crate::restore::backup_contents::LACKING_HINT;

/// Why intact records are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Omission {
    BeyondLimits,
    IncompleteBatch,
    NotInBackup,
    Unconfirmed,
    #[serde(untagged)]
    Refused(ImportRefusal),
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BeyondLimits => f.write_str("they are beyond the node's records.keep_bytes or records.keep_days"),
            Self::IncompleteBatch => f.write_str("the file lacks other records of the same batch"),
            Self::NotInBackup => f.write_str("the backup lacks them, or they are damaged"),
            Self::Unconfirmed => f.write_str("the node has not confirmed them"),
            Self::Refused(reason) => reason.fmt(f),
        }
    }
}

impl Omission {
    pub(super) const fn hint(self) -> &'static str {
        use ImportRefusal::{
            BadCertificate, Conflict, Other, OtherCluster, OutsideTenure, UnknownPlace, UnknownSet, WithdrawnSet,
        };
        match self {
            Self::BeyondLimits => "raise those limits and restart the node, or import on another validator",
            Self::IncompleteBatch => {
                "nodes store whole batches: append an export that has the other records, made without --author"
            }
            Self::NotInBackup => LACKING_HINT,
            Self::Unconfirmed => "run the command again, which is safe",
            Self::Refused(OtherCluster | UnknownSet) => {
                "if this cluster has sealed them, add --keys with a keys.json that was saved after them"
            }
            Self::Refused(UnknownPlace) => "check that a super runs, and that the file is an unchanged export",
            Self::Refused(WithdrawnSet) => {
                "all other records are stored; if you need these, an admin can undo `pingward validators withdraw`"
            }
            Self::Refused(OutsideTenure) => {
                "take these records from another export; if they are real and a super ran on an old disk, an admin can run `pingward validators reopen`"
            }
            Self::Refused(BadCertificate | Conflict) => "take these records from another export",
            Self::Refused(Other) => "use the same release for the node and this program",
        }
    }
}

#[derive(Default)]
pub(super) struct Tally {
    /// The records that the node has verified, including those beyond its limits.
    pub accepted: RecordSet,
    imported: u64,
    /// What the node's limits exclude, by its last answer. Later requests can displace the records of earlier ones.
    deleted: RecordSet,
    /// The sum of the answers: the records that the limits excluded on arrival. Others were displaced later.
    beyond_limits: u64,
    refused: BTreeMap<ImportRefusal, RecordSet>,
}

impl Tally {
    /// Adds the answer to a request with these records.
    pub(super) fn add(&mut self, mut records: RecordSet, answer: &ImportedRecords) {
        for batch in &answer.refused {
            let refused = RecordRange::to_set(std::slice::from_ref(&batch.records));
            self.refuse(batch.reason, &refused);
            records = records.without(&refused);
        }

        self.accepted = std::mem::take(&mut self.accepted).union(&records);
        self.deleted = RecordRange::to_set(&answer.deleted);
        self.imported = self.imported.saturating_add(answer.imported);
        self.beyond_limits = self.beyond_limits.saturating_add(answer.beyond_limits);
    }

    pub(super) fn refuse(&mut self, reason: ImportRefusal, records: &RecordSet) {
        let refused = self.refused.entry(reason).or_default();
        *refused = std::mem::take(refused).union(records);
    }

    /// The three numbers, which add up to the accepted records.
    pub(super) fn totals(&self) -> ImportedRecords {
        let beyond_limits = self.accepted.clone().intersection(&self.deleted).len().max(self.beyond_limits);
        let stored = self.accepted.len().saturating_sub(beyond_limits);
        let displaced = beyond_limits - self.beyond_limits;
        let imported = self.imported.saturating_sub(displaced).min(stored);
        ImportedRecords { imported, already_stored: stored - imported, beyond_limits, ..ImportedRecords::default() }
    }

    /// The records that were read and are not stored. `unanswered` is the reason for those without an answer.
    pub(super) fn left_out(&self, read: &RecordSet, unanswered: Omission) -> Vec<(Omission, RecordSet)> {
        let mut all = vec![(Omission::BeyondLimits, self.accepted.clone().intersection(&self.deleted))];
        let mut explained = self.accepted.clone();
        for (reason, refused) in &self.refused {
            all.push((Omission::Refused(*reason), refused.clone().without(&explained)));
            explained = explained.union(refused);
        }
        all.push((unanswered, read.clone().without(&explained)));

        all.retain(|(_, records)| !records.is_empty());
        all
    }
}
