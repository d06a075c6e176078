//! Flips random bits in each kind of file. Every flip is refused or harmless: no read returns other data, or panics.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use kernel::model::points::Statement;
use kernel::replay::audit::Checkpoint;
use kernel::{ClusterId, Digest, LogIndex, NodeId, RoundId};
use redb::{Database, ReadableDatabase as _, ReadableTable as _, TableDefinition, TableHandle as _};
use test_support::seeds;

use super::draw::Draw;
use super::player::Player;
use super::records::{GENESIS, batches_of, contents};
use super::{PLENTY, commit};
use crate::disk::last_commit::FLAGS_OFFSET;
use crate::records::Tuning;
use crate::{
    Backup, Disk, FileKind, Identity, KEEP_SIGNED_ROOTS, LogChange, LogEntry, LogFile, LogPosition, Payload,
    PendingBatch, Records, SpoolLocation, Store, StoreError, Vote, pack_checkpoint, unpack_checkpoint,
};

const HEADER_BYTES: usize = 320;

fn flips() -> u64 {
    seeds(12, 60, 1_000)
}

/// A file in a temporary folder, as a stop and as `kill -9` leave it.
struct Sample {
    _folder: tempfile::TempDir,
    path: PathBuf,
    images: [Vec<u8>; 2],
}

impl Sample {
    /// `fill` returns the open store.
    fn new<T>(kind: FileKind, fill: impl FnOnce(&Disk) -> T) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(kind.name());
        let store = fill(&Disk::file(&path));
        let killed = std::fs::read(&path).unwrap();
        drop(store);
        Self { images: [std::fs::read(&path).unwrap(), killed], path, _folder: folder }
    }

    fn of(kind: FileKind) -> Self {
        match kind {
            FileKind::State => Self::new(kind, fill_state),
            FileKind::Log => Self::new(kind, fill_log),
            FileKind::Records => Self::new(kind, fill_records),
        }
    }
}

fn fill_state(disk: &Disk) -> Store {
    let store = Store::open(disk, PLENTY).unwrap();
    let (mut player, steps) = Player::with_members(1, 40);
    commit(&store, &steps).unwrap();
    store.store_keyframe().unwrap();
    for _ in 0..30 {
        commit(&store, &[player.step(), player.step(), player.step(), player.settle()]).unwrap();
    }
    store
}

fn fill_log(disk: &Disk) -> LogFile {
    let (log, _) = LogFile::open(disk).unwrap();
    let (mut player, _) = Player::with_members(2, 40);
    let identity = Identity { cluster: player.state.group.cluster.clone(), replica: 2, key: NodeId([2; 32]) };
    log.bind(&identity, Some(Vote { term: 3, replica: 2, committed: true })).unwrap();

    for index in 0..100 {
        let place = LogPosition { term: 3, index };
        let entry = LogEntry { place, payload: Payload::Command(player.step().entry.command.into()) };
        log.write(&[LogChange::Append(vec![(index, entry.to_bytes().unwrap())])], None, Some(place)).unwrap();
    }
    log
}

fn fill_records(disk: &Disk) -> Records {
    let records = Records::open_with(disk, GENESIS, Tuning { buffer_records: 100, ..Tuning::NODE }).unwrap();
    // The index needs many batches, so that most of its pages are in use. The last ones stay pending.
    for batches in batches_of(2, 1..=800).chunks(100) {
        let contents: Vec<_> = batches.iter().map(contents).collect();
        let pending = batches.iter().zip(&contents).map(|(batch, contents)| PendingBatch {
            batch: batch.number(),
            attempt: 0,
            root: batch.certificate.attestation.root,
            contents,
        });
        let sealed = if batches[0].number() < 700 { batches } else { &batches[..97] };
        records.persist_and_seal(&pending.collect::<Vec<_>>(), sealed, KEEP_SIGNED_ROOTS).unwrap();
    }
    records
}

/// A key and its value.
type Row = (Vec<u8>, Vec<u8>);
/// The rows of each table.
type Rows = BTreeMap<String, Vec<Row>>;

fn read_all(database: &Database) -> Result<Rows, StoreError> {
    fn read<K: redb::Key + 'static, V: redb::Value + 'static>(
        table: &redb::ReadOnlyTable<K, V>,
    ) -> Result<Vec<Row>, redb::StorageError> {
        let mut rows = Vec::new();
        for row in table.iter()? {
            let (key, value) = row?;
            let key = key.value();
            let value = value.value();
            rows.push((K::as_bytes(&key).as_ref().to_vec(), V::as_bytes(&value).as_ref().to_vec()));
        }
        Ok(rows)
    }

    let reader = database.begin_read()?;
    let mut all = Rows::new();
    for table in reader.list_tables()? {
        let name = table.name();
        let rows = match reader.open_table(TableDefinition::<u64, &[u8]>::new(name)) {
            Ok(table) => read(&table),
            Err(redb::TableError::Storage(error)) => Err(error),
            Err(_) => match reader.open_table(TableDefinition::<(u64, u64, u32), ()>::new(name)) {
                Ok(index) => read(&index),
                Err(redb::TableError::Storage(error)) => Err(error),
                Err(_) => read(&reader.open_table(TableDefinition::<&[u8], &[u8]>::new(name))?),
            },
        };
        all.insert(name.to_owned(), rows?);
    }
    Ok(all)
}

/// Opens a file without a page cache, so that every read comes from the disk.
fn open(path: &Path, kind: FileKind) -> Result<Database, StoreError> {
    Disk::file(path).open(kind, 0, Ok)
}

fn flip(path: &Path, at: usize, bit: u64) {
    let file = File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, at as u64).unwrap();
    file.write_all_at(&[byte[0] ^ 1 << bit], at as u64).unwrap();
}

/// The offsets of bytes near data. Most other bytes of a small file were never written.
fn used_offsets(image: &[u8]) -> Vec<usize> {
    let used = image.chunks(16).enumerate().filter(|(_, bytes)| bytes.iter().any(|byte| *byte != 0));
    used.flat_map(|(number, bytes)| number * 16..number * 16 + bytes.len()).collect()
}

/// Whether the read was refused. Otherwise it must have returned the expected rows.
fn is_refused(read: Result<Rows, StoreError>, expected: &Rows, path: &Path, flip: &str) -> bool {
    match read {
        Ok(rows) => {
            assert!(rows == *expected, "{flip}: other rows were returned");
            false
        }
        Err(StoreError::DamagedFile(damage)) => {
            assert_eq!(damage.file, path.display().to_string());
            true
        }
        Err(error) => panic!("{flip}: {error}"),
    }
}

#[allow(clippy::print_stdout, reason = "`--nocapture` shows the counts")]
fn check_counts(what: &str, refused: u64, all: u64) {
    println!("{what}: {refused} refused, {} harmless", all - refused);
    // The share of a small sample varies more.
    assert!(refused > all / seeds(8, 4, 4), "{what}: only {refused} of {all} flips had an effect");
}

fn check_flips(kind: FileKind) {
    let Sample { path, images, .. } = &Sample::of(kind);
    let expected = read_all(&open(path, kind).unwrap()).unwrap();
    let offsets = images.each_ref().map(|image| used_offsets(image));

    let mut refused_at_start = 0;
    let mut refused_while_open = 0;
    for seed in 0..flips() {
        let draw = &mut Draw::new(seed);
        let image = seed as usize % 2;
        let at = draw.one_of(&offsets[image]);
        let bit = draw.below(8);
        let name = format!("bit {bit} of byte {at} in image {image}");

        std::fs::write(path, &images[image]).unwrap();
        flip(path, at, bit);
        let read = open(path, kind).and_then(|database| read_all(&database));
        refused_at_start += u64::from(is_refused(read, &expected, path, &name));

        std::fs::write(path, &images[image]).unwrap();
        let database = open(path, kind).unwrap();
        flip(path, at, bit);
        refused_while_open += u64::from(is_refused(read_all(&database), &expected, path, &name));
    }

    check_counts(&format!("{} before a start", kind.name()), refused_at_start, flips());
    check_counts(&format!("{} while it is open", kind.name()), refused_while_open, flips());
}

#[test]
fn flips_in_the_state_are_refused_or_harmless() {
    check_flips(FileKind::State);
}

#[test]
fn flips_in_the_log_are_refused_or_harmless() {
    check_flips(FileKind::Log);
}

#[test]
fn flips_in_the_records_are_refused_or_harmless() {
    check_flips(FileKind::Records);
}

/// Random flips rarely hit the header, and parts of it have no checksum. The log's commits have one phase, and those of
/// the records have two.
#[test]
fn flips_in_the_header_are_refused_or_harmless() {
    let step = seeds(997, 61, 1);
    for kind in [FileKind::Log, FileKind::Records] {
        let Sample { path, images, .. } = &Sample::of(kind);
        let expected = read_all(&open(path, kind).unwrap()).unwrap();
        let bits = (0..HEADER_BYTES * 8).filter(|bit| bit % step == 0 || bit / 8 == FLAGS_OFFSET);
        for (bit, image) in bits.flat_map(|bit| [(bit, 0), (bit, 1)]) {
            std::fs::write(path, &images[image]).unwrap();
            flip(path, bit / 8, bit as u64 % 8);
            let read = open(path, kind).and_then(|database| read_all(&database));
            is_refused(read, &expected, path, &format!("bit {bit} in image {image} of {kind:?}"));
        }
    }
}

/// To the engine, a damaged last commit looks like one that a power cut has interrupted.
#[test]
fn a_damaged_last_entry_is_not_dropped_after_a_crash() {
    const LAST: &[u8] = b"the bytes of the last entry";
    let Sample { path, images: [_, killed], .. } = &Sample::new(FileKind::Log, |disk| {
        let log = fill_log(disk);
        log.write(&[LogChange::Append(vec![(100, LAST.to_vec())])], None, None).unwrap();
        log
    });

    std::fs::write(path, killed).unwrap();
    flip(path, killed.windows(LAST.len()).position(|bytes| bytes == LAST).unwrap(), 0);
    for _ in 0..2 {
        let error = LogFile::open(&Disk::file(path)).unwrap_err().to_string();
        assert!(error.contains("raft.redb is damaged (its last commit cannot be read); replace this super"), "{error}");
    }
}

/// Flips a bit in every page of an open file. A second call undoes it.
fn flip_every_page(path: &Path) {
    (4_096..path.metadata().unwrap().len() as usize).step_by(4_096).for_each(|page| flip(path, page + 100, 0));
}

#[test]
fn a_backup_of_a_file_that_was_damaged_while_it_was_open_fails() {
    let Sample { path, .. } = &Sample::of(FileKind::State);
    let disk = Disk::file(path);
    let store = disk.open(FileKind::State, 0, |database| Store::of_database(&disk, database, PLENTY)).unwrap();
    let (_, spool) = store.snapshot(&SpoolLocation::memory()).unwrap();
    flip_every_page(path);
    let error = spool.read(0, 1).unwrap_err().to_string();
    assert!(error.contains("super.redb is damaged") && disk.damage().is_some(), "{error}");
    assert!(spool.read(0, 1).is_err(), "a second read must not return a part of the backup");
}

#[test]
fn records_that_were_damaged_while_they_were_open_fail_until_the_disk_is_right_again() {
    let Sample { path, .. } = &Sample::of(FileKind::Records);
    let records = Records::open(&Disk::file(path), GENESIS).unwrap();

    flip_every_page(path);
    assert!(matches!(records.sealed_at(LogIndex(5)), Err(StoreError::DamagedFile(_))));
    assert!(records.must_reopen() && records.failure().unwrap().contains("records.redb is damaged"));
    assert!(records.persist_pending(900, 0, Digest([1; 32]), &Draw::new(1).contents()).is_err());

    flip_every_page(path);
    records.reopen().unwrap();
    assert_eq!(records.failure(), None);
    assert_eq!(records.sealed_at(LogIndex(5)).unwrap(), batches_of(2, 5..=5).pop());
}

#[test]
fn flips_in_a_backup_are_refused() {
    let store = fill_state(&Disk::memory());
    let (_, spool) = store.snapshot(&SpoolLocation::memory()).unwrap();
    let bytes = spool.read(0, usize::MAX).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, &bytes).unwrap();

    for seed in 0..flips() {
        let draw = &mut Draw::new(seed);
        let at = draw.below(bytes.len() as u64) as usize;
        let bit = draw.below(8);
        flip(file.path(), at, bit);
        assert!(matches!(Backup::read(file.reopen().unwrap()), Err(StoreError::NotASnapshot { .. })), "byte {at}");
        flip(file.path(), at, bit);
    }
    Backup::read(file.reopen().unwrap()).unwrap();
}

#[test]
fn every_flip_in_the_checkpoint_of_a_validator_is_refused() {
    let statement = Statement {
        cluster: ClusterId { id: "lab".into(), genesis: GENESIS },
        round: RoundId(10),
        index: LogIndex(40),
        time_ms: 5_000,
        settlement: Digest([1; 32]),
        set_version: 1,
        count: 3,
        root: Digest([2; 32]),
    };
    let checkpoint = Checkpoint { statement, validators: vec![NodeId([3; 32])] };
    let bytes = pack_checkpoint(&checkpoint).unwrap();
    assert_eq!(unpack_checkpoint(&bytes), Some(checkpoint));

    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(unpack_checkpoint::<Checkpoint>(&flipped).is_none(), "bit {bit}");
    }
}
