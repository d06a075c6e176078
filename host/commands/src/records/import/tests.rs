use api::records::{ImportRefusal, RefusedBatch};
use kernel::Genesis;
use kernel::model::records::Verdict;

use super::*;
use crate::records::verify::tests::sample_at;

fn set(first: u64, last: u64) -> RecordSet {
    RecordSet::of(Genesis([7; 16]), first..=last)
}

/// A line of an export whose batches have three records each.
fn line(sequence: u64) -> SavedRecord {
    let index = (sequence - 1) % 3;
    let (record, _) = sample_at(Verdict::Signed, index as u32, sequence - index);
    SavedRecord { record, place: Some(format!("{}-{index}", sequence - index)) }
}

#[test]
fn a_batch_is_joined_from_overlapping_parts_in_any_order() {
    let mut batches = Batches::default();
    let mut joined = Vec::new();
    for sequence in [3, 4, 5, 4, 5, 6, 7, 1, 2] {
        batches.add(&line(sequence), 1).unwrap();
        joined.extend(batches.whole.take().map(|(_, batch)| batch.sequences()));
    }
    assert_eq!((joined, batches.read), (vec![4..=6, 1..=3], set(1, 7)));
}

#[test]
fn one_intact_certificate_proves_its_whole_batch() {
    for intact in 1..=3 {
        let mut batches = Batches::default();
        for sequence in 1..=3 {
            let mut saved = line(sequence);
            saved.record.certificate.as_mut().unwrap().set_version += u64::from(sequence != intact);
            assert_eq!(batches.add(&saved, sequence).is_ok(), sequence == intact);
        }

        let (_, batch) = batches.whole.unwrap();
        batch.check(&batch.certificate.signers(), 3).unwrap();
    }
}

#[test]
fn each_record_is_stored_or_left_out_for_one_reason() {
    let conflict = RefusedBatch { records: RecordRange::all_of(&set(5, 6)).remove(0), reason: ImportRefusal::Conflict };
    let mut tally = Tally::default();
    tally.add(set(1, 6), &ImportedRecords { imported: 4, refused: vec![conflict], ..ImportedRecords::default() });

    // This request has a better copy of record 6, and displaces the oldest records.
    let deleted = RecordRange::all_of(&set(1, 2));
    tally.add(set(6, 8), &ImportedRecords { imported: 2, already_stored: 1, deleted, ..ImportedRecords::default() });

    assert_eq!(to_json(&tally.totals()), json!({ "imported": 4, "already_stored": 1, "beyond_limits": 2 }));
    let (reasons, records): (Vec<_>, Vec<_>) =
        tally.left_out(&set(1, 9), Omission::IncompleteBatch).into_iter().unzip();
    assert_eq!(to_json(&reasons), json!(["beyond_limits", "conflict", "incomplete_batch"]));
    assert_eq!(records, [set(1, 2), set(5, 5), set(9, 9)]);
}

#[test]
fn an_empty_file_a_stop_and_the_limits_of_the_node_fail() {
    let file = SavedFile::open(Path::new("/dev/null"), HINT).unwrap();
    let mut outcome =
        Outcome { file, read: RecordSet::default(), tally: Tally::default(), keys_failure: None, stop: None };
    assert!(outcome.result().unwrap_err().message.ends_with("the file has no records"));

    outcome.read = set(1, 3);
    let deleted = RecordRange::all_of(&set(1, 1));
    let answer = ImportedRecords { imported: 2, beyond_limits: 1, deleted, ..ImportedRecords::default() };
    outcome.tally.add(set(1, 3), &answer);
    assert!(outcome.result().unwrap_err().hint.unwrap().contains("limits"));

    outcome.read = set(1, 5);
    outcome.stop = Some((4, Failure::plain("no answer")));
    let message = outcome.result().unwrap_err().message;
    assert!(message.contains("from line 4 on: no answer\n"), "{message}");
    assert!(message.contains("\n  sequences 4 to 5: the node has not confirmed"), "{message}");
}
