//! Batches that are pruned, and then stored again.

use kernel::model::records::SealedBatch;
use kernel::rules::records::filter::RecordFilter;

use super::{batches_of, found, open_with_buffer};
use crate::records::rows;
use crate::{Disk, KEEP_SIGNED_ROOTS, Records, SealResult, Seek};

fn seal(records: &Records, batch: &SealedBatch) -> SealResult {
    records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).unwrap()[0]
}

#[track_caller]
fn assert_indexed(records: &Records, batches: &[SealedBatch]) {
    for batch in batches {
        for (record, sequence) in batch.records.iter().zip(batch.sequences()) {
            assert!(records.by_digest(&record.digest()).unwrap().is_some(), "the digest of {sequence}");
            let filter = RecordFilter { author: Some(record.author()), ..RecordFilter::default() };
            assert_eq!(found(records, &filter, Seek::After(sequence - 1), 1).unwrap(), [sequence]);
        }
    }
}

#[test]
fn refilled_records_are_found_after_a_restart() {
    // In the first case, pruning has deleted a part of the written entries. In the others, it overtakes the writing.
    for (kept, pruned) in [(50, 4), (1, 11), (1, 13), (1, 14)] {
        let disk = Disk::memory();
        let records = open_with_buffer(&disk, 100);
        let batches = batches_of(10, 1..=kept + pruned);
        for batch in &batches {
            seal(&records, batch);
            records.prune(None, Some((batch.number() + 1).saturating_sub(kept))).unwrap();
        }

        records.forget_pruning().unwrap();
        let refilled = &batches[..4];
        for batch in refilled.iter().rev() {
            assert_eq!(seal(&records, batch), SealResult::New);
        }
        drop(records);

        assert_indexed(&open_with_buffer(&disk, 100), refilled);
    }
}

#[test]
fn the_pruning_of_an_earlier_release_refuses_no_batch() {
    let records = open_with_buffer(&Disk::memory(), 100);
    let batches = batches_of(1, 1..=3);
    records.seal(&batches, KEEP_SIGNED_ROOTS).unwrap();
    records.prune(Some(0), None).unwrap();
    assert_eq!(seal(&records, &batches[1]), SealResult::Pruned);

    let removed = records.change(|change| {
        change.remove(rows::LAST_PRUNED);
        Ok(())
    });
    removed.unwrap();
    assert_eq!(records.holdings().unwrap().deleted.len(), 2);
    assert_eq!(seal(&records, &batches[1]), SealResult::New);
}
