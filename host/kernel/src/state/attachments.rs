//! The [`Attachment`]s of several subjects: the details of requests for approvals and of the last restore, and the keys
//! of paid compensations.

use std::sync::Arc;

use super::Part;
use super::table::Table;
use crate::LogIndex;
use crate::model::access::Attachment;

/// The key of [`Attachment::PaidKeys`]. No command has this index.
pub const PAID_KEYS: LogIndex = LogIndex(0);
/// The key of [`Attachment::PaidLines`]. No command that stores a row has this index, because it needs a cluster.
pub const PAID_LINES: LogIndex = LogIndex(1);

/// By the log index of the command that stored the row, or by [`PAID_KEYS`] or [`PAID_LINES`].
pub type Attachments = Table<LogIndex, Arc<Attachment>>;

impl Part<Attachments> {
    pub(crate) fn attach(&mut self, index: LogIndex, attachment: Attachment) {
        self.0.insert(index, Arc::new(attachment));
    }

    pub(crate) fn detach(&mut self, index: LogIndex) {
        self.0.remove(&index);
    }

    /// Drops all rows but [`PAID_KEYS`] and [`PAID_LINES`], which outlast a restore.
    pub(crate) fn reset(&mut self) {
        self.0.remove_if(|index, _| *index > PAID_LINES);
    }
}
