//! Migrates files of format 1. The tests of whole nodes open such files from real releases.

use std::sync::Arc;

use kernel::LogIndex;
use kernel::model::records::SealedBatch;
use kernel::rules::records::attempts::LostAttempts;
use redb::ReadableDatabase as _;
use test_support::seeds;

use super::search::assert_searchable;
use super::{GENESIS, batches_of, contents, open, root};
use crate::disk::encoding::encode;
use crate::disk::file_format::{self, FileFormat};
use crate::disk::lossy::{Failure, LossyDisk, Power};
use crate::disk::tables;
use crate::records::rows::{self, Head, Tally};
use crate::records::{OpenFiles, Tuning, digest_prefix};
use crate::tests::draw::Draw;
use crate::{Disk, FileKind, KEEP_SIGNED_ROOTS, Records, SignPermission, StoreError};

const TUNING: Tuning = Tuning { segment_bytes: 30_000, ..Tuning::NODE };
const ABSTAIN_TO: u64 = 7;

/// Writes a file in which all batches are signed, and all but the last one are sealed.
fn write_format_1(disk: &Disk, batches: &[SealedBatch]) {
    let database = disk.open(FileKind::Records, 1 << 20, Ok).unwrap();
    let transaction = crate::disk::begin(&database).unwrap();
    let put = |table: tables::U64Table, key: u64, row: &[u8]| {
        transaction.open_table(table).unwrap().insert(key, row).unwrap();
    };
    file_format::set_format(&transaction, &FileFormat { format: 1, release: "0.5.0".into() }).unwrap();
    transaction.open_table(tables::UNINDEXED).unwrap();

    let (pending, sealed) = batches.split_last().unwrap();
    let mut tally = Tally::default();
    for batch in batches {
        let key = rows::signed_key(batch.number(), 0);
        let row = rows::encode_signed_root(&key, root(1));
        transaction.open_table(tables::SIGNED).unwrap().insert(key.as_slice(), row.as_slice()).unwrap();
    }
    put(tables::PENDING_CONTENTS, pending.number(), &rows::encode_contents(&contents(pending)).unwrap());

    for batch in sealed {
        let at = batch.log_index;
        let count = batch.records.len() as u32;
        let first_sequence = batch.first_sequence();
        let previous = batch.previous;
        let ordered_ms = batch.ordered_ms;
        let head = Head { previous, batch: batch.number(), first_sequence, count, ordered_ms, bytes: 9_000 };

        put(tables::SEALED, at.0, &rows::encode_sealed(batch).unwrap());
        put(tables::SEALED_HEADS, at.0, &encode("t", &head).unwrap());
        put(tables::SEALED_BY_BATCH, head.batch, &rows::encode_log_index(at));
        put(tables::SEQUENCES, first_sequence, &rows::encode_pair(at.0, count));
        put(tables::EXPIRING_ROOTS, head.batch, &[]);

        let mut digests = transaction.open_table(tables::DIGESTS).unwrap();
        for (record, position) in batch.records.iter().zip(0..) {
            digests.insert((digest_prefix(&record.digest()), at.0, position), ()).unwrap();
        }

        tally.complete = at;
        tally.newest = head.batch;
        tally.batches += 1;
        tally.records += u64::from(count);
        tally.bytes += head.bytes;
    }

    put(tables::RECORDS_META, rows::GENESIS.number, &GENESIS.0);
    put(tables::RECORDS_META, rows::TALLY.number, &encode("t", &tally).unwrap());
    put(tables::RECORDS_META, rows::ABSTAIN.number, &encode("t", &ABSTAIN_TO).unwrap());
    transaction.commit().unwrap();
}

fn assert_migrated(records: &Records, batches: &[SealedBatch]) {
    let (pending, sealed) = batches.split_last().unwrap();
    assert_eq!(records.after(LogIndex(0), usize::MAX, 1_000).unwrap(), sealed);
    assert_eq!(records.contents(pending.number()).unwrap(), Some(contents(pending)));
    assert_eq!(records.lost_attempts().unwrap(), Some(LostAttempts::up_to(ABSTAIN_TO)));

    for batch in batches {
        let answer = records.persist_pending(batch.number(), 0, root(2), &contents(batch)).unwrap();
        assert_eq!(answer, SignPermission::ConflictingRoot(root(1)));
    }
    assert_eq!(records.by_digest(&sealed[3].records[2].digest()).unwrap(), Some((sealed[3].clone(), 2)));
    assert_searchable(records, sealed);

    let never_migrated = open(&Disk::memory());
    never_migrated.seal(sealed, KEEP_SIGNED_ROOTS).unwrap();
    // The refused bodies of an earlier release stay, and so they count.
    let mut totals = never_migrated.totals().unwrap();
    let refused_bytes: u64 = sealed.iter().map(SealedBatch::refused_bytes).sum();
    assert!(records.totals().unwrap().bytes >= totals.bytes + refused_bytes);
    totals.bytes = records.totals().unwrap().bytes;
    assert_eq!(records.totals().unwrap(), totals);
}

#[test]
fn a_power_cut_during_the_migration_loses_nothing() {
    let power = Arc::new(Power::default());
    let batches = batches_of(20, 1..=40);
    let draw = &mut Draw::new(1);
    let old = LossyDisk::new(&power);
    write_format_1(&Disk::lossy(&old), &batches);
    OpenFiles::verify(&Disk::lossy(&old.copy())).unwrap();
    let start = power.operations();
    assert_migrated(&Records::open_with(&Disk::lossy(&old.copy()), GENESIS, TUNING).unwrap(), &batches);

    let step = seeds(97, 13, 1);
    for at in (1..power.operations() - start).step_by(step) {
        let lossy = old.copy();
        let disk = Disk::lossy(&lossy);
        // The second cut interrupts the start that continues the migration.
        for at in [at, 1 + draw.below(100)] {
            power.fail_at(at, Failure::PowerCut);
            let opened = Records::open_with(&disk, GENESIS, TUNING).map(drop);
            assert!(matches!(opened, Ok(()) | Err(StoreError::MustReopen { .. })), "operation {at}: {opened:?}");
            power.restart(&[&lossy], &mut |end| draw.below(end));
        }
        assert_migrated(&Records::open_with(&disk, GENESIS, TUNING).unwrap(), &batches);
    }
}

#[test]
fn the_migration_survives_a_full_disk_and_needs_no_second_copy() {
    let power = Arc::new(Power::default());
    let batches = batches_of(100, 1..=200);
    let disk = Disk::lossy(&LossyDisk::new(&power));
    write_format_1(&disk, &batches);

    power.set_free_bytes(Some(1_000));
    assert!(matches!(Records::open_with(&disk, GENESIS, TUNING), Err(StoreError::MustReopen { .. })));

    let batch_bytes: usize = batches.iter().map(|batch| rows::encode_sealed(batch).unwrap().len()).sum();
    power.set_free_bytes(Some(batch_bytes as u64 / 2));
    assert_migrated(&Records::open_with(&disk, GENESIS, TUNING).unwrap(), &batches);

    let database = disk.open(FileKind::Records, 0, Ok).unwrap();
    let format = file_format::read(&database.begin_read().unwrap()).unwrap();
    assert_eq!(format, FileFormat::new_records(), "older releases refuse the file, and name this release");
}
