//! Tests a file of records, against a simple model and through power cuts.

mod cuts;
mod migration;
mod model;
mod refill;
mod search;
mod segments;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use kernel::model::records::{
    Attestation, BatchContents, Certificate, SealedBatch, SealedRecord, SubmittedRecord, Verdict,
};
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::filter::RecordFilter;
use kernel::{ClusterId, Digest, Genesis, IdPrefix, LogIndex};
use redb::{ReadableDatabase as _, ReadableTable as _};

use super::draw::Draw;
use crate::disk::file_format::{self, FileFormat};
use crate::disk::lossy::{Failure, LossyDisk, Power};
use crate::disk::tables::{DIGESTS, UNINDEXED};
use crate::records::rows::{self, SealedLocation};
use crate::records::view::{Key, Table};
use crate::records::{RecordsTransaction, Tuning};
use crate::{
    Direction, Disk, KEEP_SIGNED_ROOTS, PendingBatch, RecordTotals, Records, SealResult, Seek, SignPermission, Store,
    StoreError,
};

pub(super) const GENESIS: Genesis = Genesis([3; 16]);

/// Numbers of a sealed batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BatchNumbers {
    pub(crate) at: u64,
    pub(crate) previous: u64,
    pub(crate) number: u64,
    pub(crate) first_sequence: u64,
    pub(crate) ordered_ms: u64,
}

/// A sealed batch with `records` records. Its signatures are invalid, but the store does not check them.
pub(crate) fn sealed_batch(numbers: &BatchNumbers, records: usize, draw: &mut Draw) -> SealedBatch {
    let attestation = Attestation {
        cluster: ClusterId { id: "lab".into(), genesis: GENESIS },
        batch: numbers.number,
        attempt: 0,
        set_version: 1,
        policy: draw.digest(),
        first_sequence: numbers.first_sequence,
        count: records as u32,
        root: draw.digest(),
    };
    let verdict = |draw: &mut Draw| {
        if draw.coin() { Verdict::Signed } else { Verdict::Refused(draw.text()) }
    };

    SealedBatch {
        log_index: LogIndex(numbers.at),
        previous: LogIndex(numbers.previous),
        ordered_ms: numbers.ordered_ms,
        certificate: Certificate { attestation, signatures: vec![(draw.node(), draw.signature())], times: None },
        verdicts: (0..records).map(|_| verdict(draw)).collect(),
        records: (0..records).map(|_| draw.record().into()).collect(),
    }
}

/// Batches in the order of their seals. Some neighbours are sealed in the reverse order of their numbers.
fn random_batches(seed: u64, batches: u64) -> Vec<SealedBatch> {
    let draw = &mut Draw::new(seed);
    let counts: Vec<u64> = (0..batches).map(|_| 1 + draw.below(3)).collect();
    let mut numbers: Vec<u64> = (1..=batches).collect();
    for at in 1..numbers.len() {
        if draw.coin() {
            numbers.swap(at - 1, at);
        }
    }

    let mut previous = 0;
    let sealed = numbers.into_iter().map(|number| {
        let at = previous + 1 + draw.below(5);
        let first_sequence = 1 + counts[..number as usize - 1].iter().sum::<u64>();
        let numbers = BatchNumbers { at, previous, number, first_sequence, ordered_ms: 1_000 * number };
        previous = at;
        sealed_batch(&numbers, counts[number as usize - 1] as usize, draw)
    });
    sealed.collect()
}

/// The contents of a batch before it was sealed.
pub(super) fn contents(batch: &SealedBatch) -> BatchContents {
    let submitted =
        |record: &SealedRecord| SubmittedRecord { record: record.whole().unwrap().clone(), forward: 0, expires_ms: 5 };
    BatchContents { records: batch.records.iter().map(submitted).collect(), forwards: Vec::new(), authors: None }
}

/// The sequence numbers of the first records that a search finds.
pub(super) fn found(
    records: &Records,
    filter: &RecordFilter,
    seek: Seek<u64>,
    limit: usize,
) -> Result<Vec<u64>, StoreError> {
    let mut found = Vec::new();
    records.search(filter, seek, &mut |batch, position| {
        found.push(batch.first_sequence() + u64::from(position));
        if found.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(found)
}

fn open(disk: &Disk) -> Records {
    Records::open(disk, GENESIS).unwrap()
}

/// Makes a checkpoint after each write.
fn open_with_buffer(disk: &Disk, buffer_records: usize) -> Records {
    Records::open_with(disk, GENESIS, Tuning { buffer_records, checkpoint_rows: 1, ..Tuning::NODE }).unwrap()
}

/// A segment has a few batches, and a checkpoint follows after a few writes.
pub(super) const SMALL: Tuning = Tuning { buffer_records: 40, checkpoint_rows: 30, segment_bytes: 4_000 };

fn root(number: u8) -> Digest {
    Digest([number; 32])
}

#[test]
fn a_file_belongs_to_one_cluster_incarnation() {
    let disk = Disk::memory();
    drop(open(&disk));
    drop(open(&disk));
    let error = Records::open(&disk, Genesis([0xab; 16])).unwrap_err();
    assert!(matches!(error, StoreError::OtherCluster { found: GENESIS, .. }), "{error}");
    let text = error.to_string();
    assert!(text.contains(&"03".repeat(16)) && text.contains(&"ab".repeat(16)), "{text}");
    drop(open(&disk));
}

#[test]
fn the_error_for_a_file_in_use_names_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("records.redb");
    let first = open(&Disk::file(&path));
    let error = Records::open(&Disk::file(&path), GENESIS).unwrap_err();
    assert!(matches!(&error, StoreError::InUse { path: named } if *named == path), "{error}");
    drop(first);
    open(&Disk::file(&path));
}

/// The disk rejects writes for a while, several times, as if it were full.
#[test]
fn reopening_after_a_rejected_write_finds_all_acknowledged_data() {
    let power = Arc::new(Power::default());
    let lossy = LossyDisk::new(&power);
    let records = open(&Disk::lossy(&lossy));
    let all_batches = consecutive_batches(1..=30);
    records.reopen().unwrap();
    assert_eq!(records.failure(), None);

    for (at, batch) in (1..).zip(&all_batches) {
        power.fail_at(at % 7 + 1, Failure::Refusal);
        while records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).is_ok() {
            // The batch is stored, so sealing it again writes nothing. Write something else until the disk fails.
            if records.set_lost_attempts(&LostAttempts::up_to(at)).is_err() {
                break;
            }
        }

        assert!(records.failure().unwrap().contains("the disk failed"), "{:?}", records.failure());
        for _ in 0..at % 3 {
            let error = records.reopen().unwrap_err();
            assert!(matches!(error, StoreError::MustReopen { .. }), "the disk still fails: {error}");
            assert!(matches!(records.totals(), Err(StoreError::MustReopen { .. })));
        }

        power.restart(&[&lossy], &mut |_| 0);
        records.reopen().unwrap();
        records.skip_to(LogIndex(0)).unwrap();
        assert!(records.failure().is_some() && !records.must_reopen(), "the failure lasts until a write succeeds");
        records.set_lost_attempts(&LostAttempts::up_to(at)).unwrap();
        assert_eq!(records.failure(), None);

        records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).unwrap();
        for kept in &all_batches[..at as usize] {
            assert_eq!(records.sealed_at(kept.log_index).unwrap().as_ref(), Some(kept));
        }
    }
}

#[test]
fn only_another_program_makes_an_open_file_gone() {
    let folder = tempfile::tempdir().unwrap();
    let [path, moved] = ["records.redb", "moved"].map(|name| folder.path().join(name));
    let records = open(&Disk::file(&path));
    records.seal(&consecutive_batches(1..=3), KEEP_SIGNED_ROOTS).unwrap();
    *records.failure.lock() = crate::records::WriteFailure { error: Some("no space left".into()), must_reopen: true };
    records.reopen().unwrap();
    assert!(!records.is_file_gone().unwrap());

    std::fs::rename(&path, &moved).unwrap();
    assert!(records.is_file_gone().unwrap());
    std::fs::copy(&moved, &path).unwrap();
    assert!(records.is_file_gone().unwrap(), "a copy gets no further writes");
    std::fs::rename(&moved, &path).unwrap();
    assert!(!records.is_file_gone().unwrap());

    folder.close().unwrap();
    assert!(records.is_file_gone().unwrap());
    assert!(!open(&Disk::memory()).is_file_gone().unwrap());
}

#[test]
fn reopening_does_not_create_a_missing_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("records.redb");
    let records = open(&Disk::file(&path));
    *records.failure.lock() = crate::records::WriteFailure { error: Some("no space left".into()), must_reopen: true };
    std::fs::remove_file(&path).unwrap();
    let error = records.reopen().unwrap_err().to_string();
    assert!(error.contains("is its disk mounted"), "{error}");
    assert!(records.failure().is_some());
    assert!(!path.exists() && records.is_file_gone().unwrap());
}

#[test]
fn the_error_for_a_newer_format_names_its_release() {
    let disk = Disk::memory();
    {
        let records = open(&disk);
        let transaction = crate::disk::begin(&records.files().unwrap().database).unwrap();
        file_format::set_format(&transaction, &FileFormat { format: 4, release: "9.1.0".into() }).unwrap();
        transaction.commit().unwrap();
    }

    let error = Records::open(&disk, GENESIS).unwrap_err();
    assert!(matches!(error, StoreError::TooNew { found: 4, newest: 3, .. }), "{error}");
    assert!(error.to_string().contains("upgrade to 9.1.0 or later"), "{error}");
}

#[test]
fn a_file_without_records_is_rejected() {
    let disk = Disk::memory();
    drop(Store::open(&disk, 1 << 20).unwrap());
    assert!(matches!(Records::open(&disk, GENESIS), Err(StoreError::DamagedFile(_))));
}

#[test]
fn lost_attempts_are_unknown_in_a_new_file_and_survive_a_restart() {
    let disk = Disk::memory();
    for _ in 0..2 {
        assert_eq!(open(&disk).lost_attempts().unwrap(), None);
    }
    for lost in [LostAttempts::up_to(41), LostAttempts { last_batch: 41, open: Some([(40, 2)].into()) }] {
        open(&disk).set_lost_attempts(&lost).unwrap();
        assert_eq!(open(&disk).lost_attempts().unwrap(), Some(lost));
    }
}

#[test]
fn only_one_root_is_signed_for_a_batch_and_attempt() {
    let disk = Disk::memory();
    let all_batches = random_batches(1, 3);
    let one = contents(&all_batches[0]);
    let two = contents(&all_batches[1]);
    {
        let records = open(&disk);
        assert_eq!(records.persist_pending(7, 0, root(1), &one).unwrap(), SignPermission::Sign);
        assert_eq!(
            records.persist_pending(7, 0, root(1), &one).unwrap(),
            SignPermission::Sign,
            "the same root may be signed again"
        );
        assert_eq!(records.persist_pending(7, 0, root(2), &two).unwrap(), SignPermission::ConflictingRoot(root(1)));
    }

    let records = open(&disk);
    assert_eq!(records.persist_pending(7, 0, root(2), &two).unwrap(), SignPermission::ConflictingRoot(root(1)));
    assert_eq!(
        records.persist_pending(7, 1, root(2), &two).unwrap(),
        SignPermission::Sign,
        "another root may be signed in another attempt"
    );
    assert_eq!(records.contents(7).unwrap(), Some(one.clone()), "the contents do not change");

    let pending = |batch, root, contents| PendingBatch { batch, attempt: 0, root, contents };
    let many =
        [pending(3, root(5), &two), pending(3, root(6), &two), pending(3, root(5), &one), pending(9, root(1), &one)];
    let answers = records.persist_pending_many(&many).unwrap();
    assert_eq!(
        answers,
        [SignPermission::Sign, SignPermission::ConflictingRoot(root(5)), SignPermission::Sign, SignPermission::Sign]
    );
    assert_eq!((records.pending().unwrap(), records.contents(3).unwrap()), (vec![3, 7, 9], Some(two)));
    assert_eq!(records.persist_pending_many(&[]).unwrap(), []);
}

#[test]
fn a_batch_cannot_be_stored_under_the_numbers_of_other_records() {
    let records = open(&Disk::memory());
    let numbers = BatchNumbers { at: 2, previous: 0, number: 1, first_sequence: 1, ordered_ms: 1 };
    let sealed = sealed_batch(&numbers, 5, &mut Draw::new(1));
    let own = contents(&sealed);
    let other = contents(&sealed_batch(&numbers, 1, &mut Draw::new(2)));
    assert_eq!(records.seal(&[sealed], 5).unwrap(), [SealResult::New]);
    records.persist_pending(3, 0, root(1), &own).unwrap();

    for (case, batch, first_sequence, contents, expected) in [
        ("the sealed batch again", 1, 1, &own, true),
        ("the number of a sealed batch", 1, 6, &other, false),
        ("a sealed sequence number", 2, 5, &other, false),
        ("the next numbers", 2, 6, &other, true),
        ("the pending batch again", 3, 7, &own, true),
        ("the number of a pending batch", 3, 7, &other, false),
    ] {
        assert_eq!(records.can_store(batch, first_sequence, contents).unwrap(), expected, "{case}");
    }
}

#[test]
fn signed_roots_are_deleted_some_batches_after_the_seal() {
    let records = open(&Disk::memory());
    let sealed = |number: u64| {
        let numbers = BatchNumbers {
            at: number * 2,
            previous: number * 2 - 2,
            number,
            first_sequence: number,
            ordered_ms: number,
        };
        sealed_batch(&numbers, 1, &mut Draw::new(number))
    };

    let stuck = contents(&sealed(1));
    let done = contents(&sealed(2));
    records.persist_pending(1, 0, root(1), &stuck).unwrap();
    records.persist_pending(2, 0, root(2), &done).unwrap();
    records.persist_pending(2, 1, root(3), &done).unwrap();

    assert_eq!(records.seal(&[sealed(2)], 5).unwrap(), [SealResult::New]);
    assert_eq!((records.pending().unwrap(), records.contents(2).unwrap()), (vec![1], None));
    let persist = |batch, attempt, root| records.persist_pending(batch, attempt, root, &done).unwrap();
    assert_eq!(
        (persist(2, 1, root(3)), persist(2, 1, root(4))),
        (SignPermission::Sign, SignPermission::ConflictingRoot(root(3)))
    );
    assert_eq!(persist(2, 2, root(3)), SignPermission::AlreadySealed);

    for number in 3..=7 {
        records.seal(&[sealed(number)], 5).unwrap();
    }
    assert_eq!(persist(2, 0, root(9)), SignPermission::ConflictingRoot(root(2)), "five batches later");

    records.seal(&[sealed(8)], 5).unwrap();
    assert_eq!(
        persist(2, 0, root(9)),
        SignPermission::AlreadySealed,
        "the signed root is deleted, the sealed batch is not"
    );
    assert_eq!(
        persist(1, 0, root(9)),
        SignPermission::ConflictingRoot(root(1)),
        "the signed root of a batch that is not sealed is never deleted"
    );
    assert_eq!(records.pending().unwrap(), [1], "nothing was written for sealed batches");

    records.seal(&[sealed(1)], 100).unwrap();
    assert_eq!(
        (records.pending().unwrap(), persist(1, 0, root(9))),
        (vec![], SignPermission::ConflictingRoot(root(1)))
    );

    records.seal(&[sealed(9)], 5).unwrap();
    let view = records.files().unwrap().view();
    assert_eq!(view.rows(Table::Signed, 0..=u64::MAX, Direction::Forward).unwrap().count(), 0);
}

#[test]
fn seals_arrive_in_any_order_and_are_streamed_in_log_order() {
    let disk = Disk::memory();
    let all_batches = random_batches(2, 12);
    let at = |index: usize| all_batches[index].log_index;
    let records = open(&disk);

    assert_eq!(records.seal(&all_batches[2..5], KEEP_SIGNED_ROOTS).unwrap(), [SealResult::New; 3]);
    assert_eq!(
        (records.complete_to().unwrap(), records.after(LogIndex(0), 1 << 20, 9).unwrap()),
        (LogIndex(0), vec![])
    );

    assert_eq!(records.seal(&all_batches[..1], KEEP_SIGNED_ROOTS).unwrap(), [SealResult::New]);
    assert_eq!(records.complete_to().unwrap(), at(0));
    assert_eq!(
        records.seal(&all_batches[..3], KEEP_SIGNED_ROOTS).unwrap(),
        [SealResult::AlreadyStored, SealResult::New, SealResult::AlreadyStored]
    );
    assert_eq!(records.complete_to().unwrap(), at(4));

    drop(records);
    let records = open(&disk);
    assert_eq!(records.complete_to().unwrap(), at(4));
    assert_eq!(records.after(LogIndex(0), 1 << 20, 100).unwrap(), all_batches[..5]);
    assert_eq!(records.after(at(1), 1 << 20, 2).unwrap(), all_batches[2..4]);
    assert_eq!(records.after(at(1), 1, 100).unwrap(), all_batches[2..3], "at least one batch");
    assert_eq!(records.after(at(4), 1 << 20, 100).unwrap(), []);
    assert_eq!(records.after(LogIndex(u64::MAX), 1 << 20, 100).unwrap(), []);

    // After a gap is skipped, its batches do not count as missing, but are stored if they arrive.
    records.seal(&all_batches[7..9], KEEP_SIGNED_ROOTS).unwrap();
    records.skip_to(all_batches[7].previous).unwrap();
    assert_eq!(records.complete_to().unwrap(), at(8));
    records.skip_to(at(2)).unwrap();
    assert_eq!(records.complete_to().unwrap(), at(8), "it never decreases");

    assert_eq!(records.seal(&all_batches[6..7], KEEP_SIGNED_ROOTS).unwrap(), [SealResult::New]);
    assert_eq!(records.after(at(3), 1 << 20, 100).unwrap(), [&all_batches[4..5], &all_batches[6..9]].concat());
}

#[test]
fn contradicting_batches_are_rejected() {
    let records = open(&Disk::memory());
    let numbers =
        |at, previous, number, first_sequence| BatchNumbers { at, previous, number, first_sequence, ordered_ms: 1 };
    let make = |numbers: BatchNumbers| sealed_batch(&numbers, 2, &mut Draw::new(numbers.at));
    records.seal(&[make(numbers(10, 5, 2, 3)), make(numbers(20, 10, 4, 7))], KEEP_SIGNED_ROOTS).unwrap();
    let totals = records.totals().unwrap();

    let wrong = [
        ("the log index of another batch", numbers(10, 5, 3, 5)),
        ("another log index of a stored batch", numbers(4, 0, 2, 3)),
        ("sequence numbers that overlap the end of a stored batch", numbers(30, 20, 3, 4)),
        ("sequence numbers that overlap the start of a stored batch", numbers(30, 20, 3, 2)),
        ("its previous seal is not before it", numbers(30, 30, 3, 5)),
    ];
    for (case, numbers) in wrong {
        assert_eq!(records.seal(&[make(numbers)], KEEP_SIGNED_ROOTS).unwrap(), [SealResult::Conflict], "{case}");
    }

    let fine = make(numbers(5, 0, 1, 1));
    let mut short = fine.clone();
    short.records.pop();
    let mut without_verdict = fine.clone();
    without_verdict.verdicts.pop();
    let empty = sealed_batch(&numbers(5, 0, 1, 1), 0, &mut Draw::new(1));
    assert_eq!(records.seal(&[short, without_verdict, empty], KEEP_SIGNED_ROOTS).unwrap(), [SealResult::Conflict; 3]);
    assert_eq!(records.totals().unwrap(), totals, "nothing was written");

    assert_eq!(records.seal(&[fine, make(numbers(30, 20, 3, 5))], KEEP_SIGNED_ROOTS).unwrap(), [SealResult::New; 2]);
    assert_eq!(records.complete_to().unwrap(), LogIndex(30));
}

#[test]
fn a_record_is_found_by_its_digest() {
    let records = open(&Disk::memory());
    let mut all_batches = random_batches(3, 9);
    // The supers delete the digests of expired records, so two batches can have the same record. A lookup returns the
    // later batch, in whatever order they arrive.
    let repeated_record = all_batches[1].records[0].clone();
    all_batches[6].records[0] = repeated_record.clone();
    records.seal(&all_batches[6..7], KEEP_SIGNED_ROOTS).unwrap();
    records.seal(&all_batches[..4], KEEP_SIGNED_ROOTS).unwrap();

    assert_eq!(records.by_digest(&repeated_record.digest()).unwrap(), Some((all_batches[6].clone(), 0)));
    for batch in [&all_batches[0], &all_batches[3]] {
        for (record, position) in batch.records.iter().zip(0..) {
            assert_eq!(records.by_digest(&record.digest()).unwrap(), Some((batch.clone(), position)));
        }
        assert_eq!(records.by_batch(batch.number()).unwrap().as_ref(), Some(batch));
        assert_eq!(records.sealed_at(batch.log_index).unwrap().as_ref(), Some(batch));
    }
    assert_eq!(records.by_digest(&root(1)).unwrap(), None);

    let digest = repeated_record.digest();
    let digits = digest.to_string().replace("sha256:", "");
    for length in [8, 20, 64] {
        let prefix = IdPrefix::parse(&digits[..length]).unwrap();
        assert_eq!(records.digests_with(&prefix).unwrap(), BTreeSet::from([digest]), "{length} digits");
    }
    assert_eq!(records.digests_with(&IdPrefix::parse("00000000").unwrap()).unwrap(), BTreeSet::new());
    assert_eq!((records.by_batch(99).unwrap(), records.sealed_at(LogIndex(0)).unwrap()), (None, None));
}

/// Batches of one record each, with all values derived from the batch number.
fn consecutive_batches(numbers: std::ops::RangeInclusive<u64>) -> Vec<SealedBatch> {
    batches_of(1, numbers)
}

/// Consecutive batches with this number of records each.
pub(super) fn batches_of(records: u64, numbers: std::ops::RangeInclusive<u64>) -> Vec<SealedBatch> {
    let of = |number| BatchNumbers {
        at: number,
        previous: number - 1,
        number,
        first_sequence: 1 + (number - 1) * records,
        ordered_ms: number,
    };
    numbers.map(|number| sealed_batch(&of(number), records as usize, &mut Draw::new(number))).collect()
}

#[test]
fn digests_are_written_gradually_and_deleted_after_pruning() {
    let disk = Disk::memory();
    let open = || open_with_buffer(&disk, 20);
    let sealed = consecutive_batches(1..=200);
    let rows = |records: &Records| -> Vec<u64> {
        let table = records.files().unwrap().database.begin_read().unwrap().open_table(DIGESTS).unwrap();
        table.iter().unwrap().map(|row| row.unwrap().0.value().1).collect()
    };
    let assert_found = |records: &Records, batches: &[SealedBatch]| {
        for batch in batches {
            assert_eq!(records.by_digest(&batch.records[0].digest()).unwrap(), Some((batch.clone(), 0)));
        }
    };

    let records = open();
    for (batch, count) in sealed[..100].iter().zip(1..) {
        records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).unwrap();
        let written = rows(&records).len();
        assert!(written < count && written + 2 * 20 > count, "{written} of {count}");
    }
    assert_found(&records, &sealed[..100]);

    // Add the row of another digest with the same first bytes.
    let digest = sealed[50].records[0].digest();
    let same_prefix = (crate::records::digest_prefix(&digest), 90, 0);
    let transaction = crate::disk::begin(&records.files().unwrap().database).unwrap();
    transaction.open_table(DIGESTS).unwrap().insert(same_prefix, ()).unwrap();
    transaction.commit().unwrap();
    // Readers see the row after the next checkpoint.
    records.set_lost_attempts(&LostAttempts::up_to(0)).unwrap();
    assert_found(&records, &sealed[50..51]);

    drop(records);
    let records = open();
    assert_found(&records, &sealed[..100]);

    while records.prune(None, Some(91)).unwrap() {}
    for batch in &sealed[100..] {
        records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).unwrap();
    }
    assert_found(&records, &sealed[90..]);
    let left = rows(&records);
    assert!(left.len() > 70 && left.iter().all(|at| *at > 90), "{left:?}");
    assert_eq!(records.by_digest(&sealed[50].records[0].digest()).unwrap(), None);
}

/// Every process run ends before it has written all collected digests. The next run continues, so that they do not
/// accumulate.
#[test]
fn short_runs_write_the_collected_digests() {
    let disk = Disk::memory();
    let sealed = consecutive_batches(1..=300);
    let mut most = 0;
    for batches in sealed.chunks(5) {
        let records = open_with_buffer(&disk, 20);
        for batch in batches {
            records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).unwrap();
        }
        let table = records.files().unwrap().database.begin_read().unwrap().open_table(UNINDEXED).unwrap();
        most = most.max(table.iter().unwrap().count());
    }
    assert!((20..60).contains(&most), "up to {most} batches are not indexed");

    let records = open_with_buffer(&disk, 20);
    for batch in &sealed {
        assert_eq!(records.by_digest(&batch.records[0].digest()).unwrap(), Some((batch.clone(), 0)));
    }
}

/// A batch is finished only when its highest digest is written, so short runs must reach the high digests too.
#[test]
fn short_runs_finish_batches_of_many_records() {
    let disk = Disk::memory();
    for batch in batches_of(20, 1..=150) {
        let records = open_with_buffer(&disk, 100);
        records.seal(std::slice::from_ref(&batch), KEEP_SIGNED_ROOTS).unwrap();
        let table = records.files().unwrap().database.begin_read().unwrap().open_table(UNINDEXED).unwrap();
        let unindexed = table.iter().unwrap().count();
        assert!(unindexed <= 15, "{unindexed} batches are not indexed after batch {}", batch.number());
    }
}

#[test]
fn the_oldest_batches_are_pruned_and_do_not_count_as_missing() {
    let disk = Disk::memory();
    let records = open(&disk);
    let sealed = consecutive_batches(1..=200);
    records.seal(&sealed, KEEP_SIGNED_ROOTS).unwrap();
    let whole = records.totals().unwrap();
    assert_eq!(
        (whole.records, whole.batches, whole.first_sequence, whole.last_sequence),
        (200, 200, Some(1), Some(200))
    );

    assert!(!records.prune(None, None).unwrap());
    assert!(!records.prune(Some(whole.bytes), Some(1)).unwrap());
    assert_eq!(records.totals().unwrap(), whole);

    // Prune by time, over several calls.
    let mut calls = 1;
    while records.prune(None, Some(151)).unwrap() {
        calls += 1;
    }
    let totals = records.totals().unwrap();
    assert_eq!((calls, totals.batches, totals.first_sequence, totals.pruned_to), (3, 50, Some(151), LogIndex(150)));
    assert_eq!(totals.complete_to, LogIndex(200));
    assert_eq!(records.by_digest(&sealed[149].records[0].digest()).unwrap(), None);
    assert_eq!(records.after(LogIndex(0), 1 << 30, 1_000).unwrap(), sealed[150..]);

    assert_eq!(
        records.seal(&sealed[100..152], KEEP_SIGNED_ROOTS).unwrap()[49..],
        [SealResult::Pruned, SealResult::AlreadyStored, SealResult::AlreadyStored]
    );
    assert_eq!(records.totals().unwrap(), totals);

    // Prune by size. The newest batch is never deleted.
    assert!(!records.prune(Some(totals.bytes / 2), None).unwrap());
    let half = records.totals().unwrap();
    assert!(half.bytes <= totals.bytes / 2 && half.bytes > totals.bytes / 3, "{half:?}");
    assert!(!records.prune(Some(0), Some(u64::MAX)).unwrap());

    drop(records);
    let records = open(&disk);
    let totals = records.totals().unwrap();
    assert_eq!((totals.batches, totals.first_sequence, totals.last_sequence), (1, Some(200), Some(200)));
    assert_eq!(records.complete_to().unwrap(), LogIndex(200));

    // A gap that is older than the pruned batches does not count.
    let later = [consecutive_batches(210..=211), consecutive_batches(220..=220)].concat();
    records.seal(&later, KEEP_SIGNED_ROOTS).unwrap();
    assert_eq!(records.complete_to().unwrap(), LogIndex(200));
    records.prune(Some(0), None).unwrap();
    assert_eq!(records.complete_to().unwrap(), LogIndex(211));
    assert_eq!(records.totals().unwrap().batches, 1);
}

#[test]
fn a_new_file_is_empty() {
    let records = open(&Disk::memory());
    assert_eq!(records.totals().unwrap(), RecordTotals::default());
    assert!(!records.prune(Some(0), Some(u64::MAX)).unwrap());
    assert!(records.pending().unwrap().is_empty());
}

#[test]
fn a_damaged_row_is_an_error() {
    let records = open_with_buffer(&Disk::memory(), 100);
    let all_batches = random_batches(5, 2);
    records.seal(&all_batches, KEEP_SIGNED_ROOTS).unwrap();
    records.persist_pending(9, 0, root(1), &contents(&all_batches[0])).unwrap();

    let at = all_batches[0].log_index;
    let number = all_batches[0].number();
    let first = all_batches[0].first_sequence();
    let digest = all_batches[0].records[0].digest();
    let transaction = crate::disk::begin(&records.files().unwrap().database).unwrap();
    let other = all_batches[1].records[0].digest();
    let wrong = (crate::records::digest_prefix(&other), all_batches[1].log_index.0 + 1, 0);
    transaction.open_table(DIGESTS).unwrap().insert(wrong, ()).unwrap();
    let wrong = (crate::records::digest_prefix(&other), all_batches[1].log_index.0, 99);
    transaction.open_table(DIGESTS).unwrap().insert(wrong, ()).unwrap();
    transaction.commit().unwrap();

    let write_wrong_rows = |change: &mut RecordsTransaction<'_>| {
        let wrong = change.append(&[1, 2])?;
        change.insert(Table::SealedByBatch.key(number), &[1]);
        change.insert(Table::Sequences.key(first), &[1]);
        change.insert(Key { table: Table::Signed, number: 9, attempt: 0 }, &[1; 40]);
        change.put(Table::SealedLocations.key(at.0), &SealedLocation { batch: wrong, contents: None })?;
        change.put(Table::PendingLocations.key(9), &wrong)
    };
    records.change(write_wrong_rows).unwrap();

    let damaged = |error: Option<StoreError>| assert!(matches!(error, Some(StoreError::Damaged { .. })), "{error:?}");
    damaged(records.sealed_at(at).err());
    damaged(records.by_digest(&digest).err());
    damaged(records.by_digest(&other).err());
    damaged(records.by_batch(number).err());
    damaged(found(&records, &RecordFilter::default(), Seek::After(0), 9).err());
    damaged(records.after(LogIndex(0), 1 << 20, 9).err());
    damaged(records.contents(9).err());
    damaged(records.persist_pending(9, 0, root(1), &contents(&all_batches[0])).err());
    damaged(records.seal(&all_batches, KEEP_SIGNED_ROOTS).err());

    let transaction = crate::disk::begin(&records.files().unwrap().database).unwrap();
    transaction
        .open_table(crate::disk::tables::RECORDS_META)
        .unwrap()
        .insert(rows::TALLY.number, [0xff_u8].as_slice())
        .unwrap();
    transaction.commit().unwrap();
    // Readers see the row after the next checkpoint.
    records.set_lost_attempts(&LostAttempts::up_to(0)).unwrap();
    damaged(records.complete_to().err());
    damaged(records.totals().err());
}
