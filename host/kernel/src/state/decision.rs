//! An operator's decision, while it is applied.

use crate::{AuthMethod, ChangeLogEntry, ChangeSubject, Effects};

/// Author, reason and time of a decision, shared by all effects of its log entry.
#[derive(Clone, Copy)]
pub(crate) struct Decision<'a> {
    pub(crate) by: AuthMethod,
    pub(crate) reason: &'a str,
    pub(crate) now_ms: u64,
}

impl Decision<'_> {
    /// Adds a line to the change log.
    pub(crate) fn log_change(self, subject: ChangeSubject, from: String, to: String, effects: &mut Effects) {
        self.log(ChangeLogEntry::new(subject, from, to), effects);
    }

    /// Adds a line to the change log, with the time, author and reason of this decision.
    pub(crate) fn log(self, change: ChangeLogEntry, effects: &mut Effects) {
        let reason = self.reason.to_string();
        effects.add_change(ChangeLogEntry { now_ms: self.now_ms, by: Some(self.by), reason, ..change });
    }
}
