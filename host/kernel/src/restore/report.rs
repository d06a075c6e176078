//! What followed the backup of a restored cluster. The cluster closes no payout until an admin has confirmed this report.

use crate::model::access::Attachment;
use crate::model::restore::{Difference, Finding, RestoreReport};
use crate::{Effects, Feature, State};

/// The name of a [conflict](crate::model::restore::Subject::Conflicts) between the backup and the surviving files as a whole.
pub const PREVIOUS_FOLDER: &str = "the previous data folder";

impl State {
    /// The report of the last restore, once an admin has confirmed it.
    pub fn confirmed_restore(&self) -> Option<&RestoreReport> {
        self.restores.history.as_ref()?.confirmed.as_ref()
    }

    /// Whether all points that the last restore has issued again were earned after a time. After a fork, they can be of any age.
    pub fn has_recovered_only_after(&self, time_ms: u64) -> bool {
        self.confirmed_restore()
            .is_some_and(|report| report.recovered_until_ms.is_some() && report.backup_ms >= time_ms)
    }

    /// The whole list of the last restore. It stays until the next one.
    pub fn restore_differences(&self) -> impl Iterator<Item = &Difference> {
        let rows = self.attachments.values();
        rows.flat_map(|row| if let Attachment::Differences(list) = &**row { list.as_slice() } else { &[] })
    }

    /// Adds to the list of the restore. A command can call this once.
    pub(super) fn report_differences(&mut self, differences: Vec<Difference>, effects: &mut Effects) {
        if self.has(Feature::WholeRestoreReport) {
            self.attachments.attach(effects.index, Attachment::Differences(differences));
        } else if let Some(report) = self.restores.report_mut() {
            differences.into_iter().for_each(|difference| Finding::add(&mut report.findings, difference));
        }
    }
}
