//! Large data that belongs to an entry of the meta row. Every command writes that row, so such data has a table of its own.
//! Its key is the log index of the command that stored it, or [`PAID_KEYS`] or [`PAID_LINES`].

use std::sync::Arc;

use crate::model::access::Attachment;
use crate::{Effects, LogIndex, RowWrite, State};

/// The key of [`Attachment::PaidKeys`]. No command has this index.
pub const PAID_KEYS: LogIndex = LogIndex(0);
/// The key of [`Attachment::PaidLines`]. No command that stores a row has this index, because it needs a cluster.
pub const PAID_LINES: LogIndex = LogIndex(1);

impl State {
    pub(crate) fn attach(&mut self, attachment: Attachment, effects: &mut Effects) {
        self.attach_at(effects.index, attachment, effects);
    }

    pub(crate) fn attach_at(&mut self, index: LogIndex, attachment: Attachment, effects: &mut Effects) {
        let attachment = Arc::new(attachment);
        effects.writes.push(RowWrite::Attachment(index, Some(Arc::clone(&attachment))));
        self.attachments.insert(index, attachment);
    }

    pub(crate) fn drop_attachment(&mut self, index: LogIndex, effects: &mut Effects) {
        if self.attachments.contains_key(&index) {
            self.attachments.remove(&index);
            effects.writes.push(RowWrite::Attachment(index, None));
        }
    }

    /// Drops all rows but [`PAID_KEYS`] and [`PAID_LINES`], which outlast a restore.
    pub(crate) fn drop_attachments(&mut self, effects: &mut Effects) {
        let dropped = self.attachments.split_off(&LogIndex(PAID_LINES.0 + 1));
        effects.writes.extend(dropped.keys().map(|index| RowWrite::Attachment(*index, None)));
    }
}
