//! What a restore may have lost. The cluster closes no payout until an admin has confirmed this report.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::operator::operate::Decision;
use crate::{ChangeSubject, Effects, Reply, State};

/// Names that a finding stores. The report is in the row that every command writes.
const EXAMPLES: usize = 5;

/// The report of a restore that no admin has confirmed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RestoreReport {
    /// The cluster's time in the backup, ms since 1970.
    #[n(0)]
    pub backup_ms: u64,
    /// The cluster's time after the restore.
    #[n(1)]
    pub restored_ms: u64,
    /// The time of the state from which decisions were [recovered](super::recovery); `None` if there was none.
    #[n(2)]
    pub recovered_until_ms: Option<u64>,
    #[n(3)]
    pub findings: Vec<Finding>,
}

crate::named_enum! {
    /// A kind of change that followed a backup.
    #[derive(Encode, Decode)]
    #[cbor(index_only)]
    pub enum Subject {
        #[n(0)]
        Payouts = "payouts",
        #[n(1)]
        Returns = "returns",
        #[n(2)]
        Expulsions = "expulsions",
        #[n(3)]
        KeyReplacements = "key_replacements",
        /// Owner keys and payout addresses.
        #[n(4)]
        Owners = "owners_and_addresses",
        #[n(5)]
        Approvers = "approvers",
        #[n(6)]
        Settings = "settings",
        #[n(7)]
        Policies = "policies",
        #[n(8)]
        Joins = "joins",
        #[n(9)]
        Admissions = "admissions",
        #[n(10)]
        Retirements = "retirements",
        #[n(11)]
        Compensations = "compensations",
        /// Earlier restores that nobody confirmed. Their losses are unknown.
        #[n(12)]
        Restores = "unconfirmed_restores",
    }
}

/// The changes of one kind that were applied again, or those that were not.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Finding {
    #[n(0)]
    pub subject: Subject,
    #[n(1)]
    pub is_applied: bool,
    #[n(2)]
    pub count: u32,
    /// The keys or names of the first ones.
    #[n(3)]
    pub examples: Vec<String>,
}

impl Finding {
    pub(super) fn add(findings: &mut Vec<Self>, subject: Subject, is_applied: bool, name: String) {
        match findings.iter_mut().find(|it| (it.subject, it.is_applied) == (subject, is_applied)) {
            Some(finding) => {
                finding.count = finding.count.saturating_add(1);
                finding.examples.push(name);
                finding.examples.truncate(EXAMPLES);
            }
            None => findings.push(Self { subject, is_applied, count: 1, examples: Vec::from([name]) }),
        }
    }
}

impl State {
    /// The report of the last restore, until an admin confirms it.
    pub fn unconfirmed_restore(&self) -> Option<&RestoreReport> {
        self.meta.restored.as_ref()?.report.as_ref()
    }

    pub(super) fn restore_report(&mut self) -> Option<&mut RestoreReport> {
        self.meta.restored.as_mut()?.report.as_mut()
    }

    pub(crate) fn confirm_restore(&mut self, decision: Decision<'_>, fx: &mut Effects) -> Reply {
        let report = self.meta.restored.as_mut().and_then(|restored| restored.report.take());
        if report.is_some() {
            decision.log_change(ChangeSubject::RestoreConfirmed, "unconfirmed".into(), "confirmed".into(), fx);
        }
        Reply::Changed { count: u64::from(report.is_some()) }
    }
}
