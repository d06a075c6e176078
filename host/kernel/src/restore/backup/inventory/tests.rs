use super::*;
use crate::testing::unsigned_batch;

const GENESIS: Genesis = Genesis([1; 16]);

fn set(first: u64, last: u64) -> RecordSet {
    RecordSet::of(GENESIS, first..=last)
}

/// The two histories have the first two records in common.
fn batch(history: &str, number: u64) -> SealedBatch {
    unsigned_batch(GENESIS, number, if number <= 2 { "common" } else { history })
}

/// The records 1 to 6 of the history `ours`, of which the state has the last two roots.
fn due() -> DueRecords {
    let roots = (5..=6).map(|number| (number..=number, batch("ours", number).certificate.attestation.root)).collect();
    DueRecords { records: set(1, 6), genesis: GENESIS, sealed: set(1, 6), roots }
}

fn read(parts: &[(&str, RangeInclusive<u64>)]) -> Inventory {
    let mut inventory = Inventory::new(due());
    for (file, (history, numbers)) in parts.iter().enumerate() {
        for number in numbers.clone() {
            inventory.add(&batch(history, number), Source::Shared(file));
        }
    }
    inventory
}

fn concluded(parts: &[(&str, RangeInclusive<u64>)], outcome: Option<Outcome>) -> RecordSet {
    let mut inventory = read(parts);
    inventory.conclude(outcome);
    inventory.intact()
}

fn complete() -> Option<Outcome> {
    Some(Outcome::Complete(read(&[("ours", 1..=6)]).fingerprint()))
}

#[test]
fn each_due_batch_counts_once_in_any_order() {
    assert_eq!(concluded(&[("ours", 4..=9), ("ours", 1..=5)], complete()), set(1, 6));
    assert_eq!(concluded(&[("ours", 1..=2), ("ours", 4..=6)], complete()), set(1, 2).union(&set(4, 6)));
}

#[test]
fn the_roots_of_the_state_expose_another_history() {
    let inventory = read(&[("theirs", 1..=5), ("ours", 6..=6)]);
    assert!(inventory.has_other_history());
    assert_eq!(concluded(&[("theirs", 1..=5), ("ours", 6..=6)], None), set(6, 6));
}

#[test]
fn the_fingerprint_exposes_older_batches_of_another_history() {
    let mixed = [("theirs", 1..=3), ("ours", 4..=6)];
    assert!(!read(&mixed).has_other_history());
    assert_eq!(concluded(&mixed, complete()), set(5, 6));

    // Here the batches of the other history are only beside the right ones.
    assert_eq!(concluded(&[("ours", 1..=6), ("theirs", 3..=6)], complete()), set(1, 6));
}

#[test]
fn a_backup_that_found_another_history_does_not_count_it_later() {
    assert_eq!(concluded(&[("theirs", 1..=4)], Some(Outcome::OtherHistory)), RecordSet::default());
    assert_eq!(concluded(&[("ours", 1..=4)], Some(Outcome::Uncompared)), set(1, 4));
}

#[test]
fn the_newest_batch_is_compared_unless_the_state_has_its_root() {
    assert_eq!(read(&[("ours", 1..=5)]).batches_to_compare(true), []);

    let newest =
        NewestBatch { genesis: GENESIS, sequences: 4..=4, root: batch("theirs", 4).certificate.attestation.root };
    let inventory = read(&[("theirs", 3..=4), ("theirs", 1..=2)]);
    assert_eq!(inventory.batches_to_compare(true), [newest]);
}

#[test]
fn each_file_is_compared_until_a_run_is_complete() {
    let mixed = read(&[("theirs", 1..=3), ("ours", 4..=4), ("ours", 5..=6)]);
    let compared = mixed.batches_to_compare(false);
    assert_eq!(compared.into_iter().map(|batch| batch.sequences).collect::<Vec<_>>(), [3..=3, 4..=4]);
}

#[test]
fn records_beyond_the_state_are_lost_unless_a_restore_has_given_them_up() {
    assert_eq!([6, 7].map(|last| read(&[("ours", 1..=last)]).has_lost_records(false)), [false, true]);

    let mut restored = Inventory::new(DueRecords { genesis: Genesis([2; 16]), ..due() });
    restored.add(&batch("ours", 7), Source::Shared(0));
    assert_eq!([false, true].map(|had_other_history| restored.has_lost_records(had_other_history)), [false, true]);
}

#[test]
fn an_earlier_incarnation_is_compared_until_a_run_is_complete() {
    let mut inventory = Inventory::new(DueRecords { genesis: Genesis([2; 16]), ..due() });
    inventory.add(&batch("ours", 6), Source::Shared(0));
    let compared = [false, true].map(|was_complete| inventory.batches_to_compare(was_complete).len());
    assert_eq!(compared, [1, 0]);
}

#[test]
fn the_roots_say_nothing_about_another_incarnation() {
    assert_eq!(due().has_sealed(&unsigned_batch(Genesis([2; 16]), 5, "theirs")), None);
}
