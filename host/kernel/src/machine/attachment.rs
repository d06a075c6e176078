//! Large data that belongs to an entry of the meta row. Every command writes that row, so such data has a table of its own.
//! Its key is the log index of the command that stored it, or [`PAID_KEYS`] or [`PAID_LINES`].

use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::points::compensate::{PaidKey, PaidLine};
use crate::points::payout::{Payout, PayoutRow};
use crate::records::sealed_batch::SealedBatch;
use crate::supers::restore::branches::{Branch, Corrections};
use crate::supers::restore::report::Difference;
use crate::{Effects, LogIndex, Operation, RowWrite, State};

/// The key of [`Attachment::PaidKeys`]. No command has this index.
pub const PAID_KEYS: LogIndex = LogIndex(0);
/// The key of [`Attachment::PaidLines`]. No command that stores a row has this index, because it needs a cluster.
pub const PAID_LINES: LogIndex = LogIndex(1);

/// A row of the table. There are none below feature level 7.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Attachment {
    /// The operation that a request for approvals describes, unless it closes a payout.
    #[n(0)]
    Change(#[n(0)] Box<Operation>),
    /// The payout that a request for approvals shows.
    #[n(1)]
    Close(#[n(0)] Box<Payout>, #[n(1)] Vec<PayoutRow>),
    /// A part of the report of the last restore.
    #[n(2)]
    Differences(#[n(0)] Vec<Difference>),
    /// The points of an earlier incarnation. From feature level 8 on.
    #[n(3)]
    Branch(#[n(0)] Branch),
    /// From feature level 8 on.
    #[n(4)]
    Corrections(#[n(0)] Corrections),
    /// The latest sealed batches of earlier incarnations, without their records. From feature level 10 on.
    #[n(5)]
    Seals(#[n(0)] Vec<SealedBatch>),
    /// The shortened keys of paid compensations, in the order of their rounds. From feature level 10 on.
    #[n(6)]
    PaidKeys(#[n(0)] Vec<PaidKey>),
    /// Ascending. From feature level 11 on.
    #[n(7)]
    PaidLines(#[n(0)] Vec<PaidLine>),
}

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
