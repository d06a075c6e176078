//! Completes the leader's history with the records that this validator has stored for signing.

use std::sync::Weak;

use kernel::Command;
use kernel::base::cbor::Codec as _;
use kernel::model::records::{Record, SealedRecord};
use kernel::rules::records::outline::OrderOutline;
use store::{Records, StoreError, unpack_command};
use wire::pb;
use wire::statements::read_row;

use super::work::Interruption;

/// The reference is weak, because a step of the audit can outlast the node, which must be able to open the file again.
pub(super) struct OwnRecords(pub(super) Weak<Records>);

impl OwnRecords {
    /// The command of a row; `None` if the row is an outline, and the stored batch does not have its records. `next_batch` is
    /// the number that the command would give to its batch.
    pub(super) fn command(&self, row: pb::StoredRow, next_batch: u64) -> Result<Option<Command>, Interruption> {
        if !row.is_outline {
            return Ok(Some(unpack_command(&read_row(row))?));
        }

        let outline =
            OrderOutline::from_cbor(&row.row).map_err(|error| Interruption::undecodable(&error.to_string()))?;
        match self.of_batch(next_batch) {
            Ok(records) => Ok(outline.fill(records).map(|order| Command::Order(Box::new(order)))),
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kernel::model::records::{BatchContents, Order, SubmittedRecord};
    use kernel::{Digest, Genesis, NodeId};
    use store::Disk;

    use super::*;

    fn order(bodies: &[&str]) -> Order {
        let records = bodies.iter().map(|body| Record::new(NodeId([1; 32]), body.as_bytes().to_vec(), None));
        let records = records.map(|record| SubmittedRecord { record, forward: 0, expires_ms: 1 });
        Order { records: records.collect(), ..Order::default() }
    }

    fn fill(own: &OwnRecords, bodies: &[&str], next_batch: u64) -> Option<Command> {
        let row = pb::StoredRow { index: 1, row: OrderOutline::of(order(bodies)).to_cbor().into(), is_outline: true };
        let Ok(command) = own.command(row, next_batch) else { panic!("the outline cannot be decoded") };
        command
    }

    #[test]
    fn an_unsealed_batch_fills_only_its_own_outline() {
        let store = Arc::new(Records::open(&Disk::memory(), Genesis([1; 16])).unwrap());
        let contents = BatchContents { records: order(&["a", "b"]).records, ..BatchContents::default() };
        store.persist_pending(7, 0, Digest([2; 32]), &contents).unwrap();
        let own = OwnRecords(Arc::downgrade(&store));

        assert_eq!(fill(&own, &["a", "b"], 7), Some(Command::Order(Box::new(order(&["a", "b"])))));
        assert_eq!(fill(&own, &["a", "c"], 7), None);
        assert_eq!(fill(&own, &["a", "b"], 8), None);

        drop(store);
        assert_eq!(fill(&own, &["a", "b"], 7), None);
    }

    #[test]
    fn an_invalid_outline_is_a_problem() {
        let row = pb::StoredRow { index: 1, row: vec![0xff].into(), is_outline: true };
        let result = OwnRecords(Weak::new()).command(row, 1);
        assert!(matches!(result, Err(Interruption::Local(why)) if why.starts_with("cannot decode")));
    }
}
