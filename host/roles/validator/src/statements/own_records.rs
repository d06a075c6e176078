//! Completes the leader's history with the records that this validator has stored for signing.

use std::sync::Weak;

use kernel::Command;
use kernel::base::cbor::Codec as _;
use kernel::records::outline::OrderOutline;
use kernel::records::record::Record;
use kernel::records::sealed_batch::SealedRecord;
use store::{Records, StoreError, unpack_command};
use wire::pb;
use wire::statements::read_row;

use super::work::Interruption;

/// The reference is weak, because a step of the audit can outlast the node, which must be able to open the file again.
pub(super) struct OwnRecords(pub(super) Weak<Records>);

impl OwnRecords {
    /// The command of a row; `None` if the row is an outline, and one of its records is not stored here. `next_batch` is
    /// the number that the command would give to its batch.
    pub(super) fn command(&self, row: pb::StoredRow, next_batch: u64) -> Result<Option<Command>, Interruption> {
        if !row.is_outline {
            return Ok(Some(unpack_command(&read_row(row))?));
        }

        let outline =
            OrderOutline::from_cbor(&row.row).map_err(|error| Interruption::undecodable(&error.to_string()))?;
        match self.of_batch(next_batch) {
            Ok(records) => Ok(outline.fill(&records).map(|order| Command::Order(Box::new(order)))),
            Err(error) => {
                tracing::warn!(batch = next_batch, %error, "cannot read a batch; getting its records from the leader");
                Ok(None)
            }
        }
    }

    fn of_batch(&self, batch: u64) -> Result<Vec<Record>, StoreError> {
        let Some(store) = self.0.upgrade() else { return Ok(Vec::new()) };

        // In this order, a batch that is sealed between the two reads is still found.
        if let Some(pending) = store.contents(batch)? {
            return Ok(pending.records.into_iter().map(|submitted| submitted.record).collect());
        }
        let Some(sealed) = store.by_batch(batch)? else { return Ok(Vec::new()) };
        Ok(sealed.records.iter().filter_map(SealedRecord::whole).cloned().collect())
    }
}
