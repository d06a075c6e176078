//! Tests the segments: what a batch costs, how disk space returns, and that damage is told from a torn write.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kernel::LogIndex;
use kernel::model::records::SealedBatch;
use test_support::seeds;

use super::{GENESIS, SMALL, batches_of, contents, open, root};
use crate::disk::lossy::{LossyDisk, Power};
use crate::tests::draw::Draw;
use crate::{Disk, FileKind, KEEP_SIGNED_ROOTS, Records, SignPermission, StoreError, inspect, segments_folder};

fn sign(records: &Records, batch: &SealedBatch) {
    assert_eq!(records.persist_pending(batch.number(), 0, root(1), &contents(batch)).unwrap(), SignPermission::Sign);
}

fn sign_and_seal(records: &Records, batch: &SealedBatch) {
    sign(records, batch);
    records.seal(std::slice::from_ref(batch), KEEP_SIGNED_ROOTS).unwrap();
}

/// The files of a node in a temporary folder.
struct Files {
    _folder: tempfile::TempDir,
    index: PathBuf,
}

impl Files {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self { index: folder.path().join(FileKind::Records.name()), _folder: folder }
    }

    /// Several segments, and a tail whose last frame is the signed root of batch 13.
    fn filled() -> Self {
        let files = Self::new();
        let records = files.open().unwrap();
        batches_of(5, 1..=12).iter().for_each(|batch| sign_and_seal(&records, batch));
        drop(records);
        sign(&open(&Disk::file(&files.index)), &batches_of(5, 13..=13)[0]);
        assert!(files.segments().len() > 2);
        files
    }

    fn open(&self) -> Result<Records, StoreError> {
        Records::open_with(&Disk::file(&self.index), GENESIS, SMALL)
    }

    fn segments(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let paths = segments_folder(&self.index, GENESIS).read_dir().unwrap().map(|entry| entry.unwrap().path());
        paths.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect()
    }

    fn segment_bytes(&self) -> usize {
        self.segments().values().map(Vec::len).sum()
    }

    fn assert_refused(&self, segment: &Path, case: &str) {
        for error in [inspect(&self.index, FileKind::Records).err(), self.open().err()] {
            let is_named =
                matches!(&error, Some(StoreError::DamagedFile(damage)) if Path::new(&damage.file) == segment);
            assert!(is_named, "{case} of {}: {error:?}", segment.display());
        }
    }
}

/// `format-2` has the files of [`Files::filled`] as the first release with segments wrote them, compressed with zlib.
#[test]
fn the_files_of_format_2_are_readable() {
    let files = Files::new();
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/records/format-2");
    let segments = segments_folder(&files.index, GENESIS);
    std::fs::create_dir(&segments).unwrap();
    for path in test_support::files(&stored, ".z") {
        let name = path.file_stem().unwrap();
        let to = if name == FileKind::Records.name() { files.index.clone() } else { segments.join(name) };
        let bytes = miniz_oxide::inflate::decompress_to_vec_zlib(&std::fs::read(&path).unwrap()).unwrap();
        std::fs::write(to, bytes).unwrap();
    }

    let records = files.open().unwrap();
    let batches = batches_of(5, 1..=13);
    assert_eq!(records.after(LogIndex(0), usize::MAX, 100).unwrap(), batches[..12]);
    assert_eq!(records.contents(13).unwrap(), Some(contents(&batches[12])));
    super::search::assert_searchable(&records, &batches[..12]);
    for batch in &batches {
        let answer = records.persist_pending(batch.number(), 0, root(2), &contents(batch)).unwrap();
        assert_eq!(answer, SignPermission::ConflictingRoot(root(1)));
        assert_eq!(records.by_digest(&batch.records[4].digest()).unwrap().is_some(), batch.number() < 13);
    }
}

#[test]
fn a_write_is_one_append_one_flush_and_the_note() {
    let power = Arc::new(Power::default());
    let records = open(&Disk::lossy(&LossyDisk::new(&power)));
    let before = power.operations();
    batches_of(3, 1..=100).iter().for_each(|batch| sign_and_seal(&records, batch));
    assert_eq!(power.operations() - before, 200 * 3);
}

#[test]
fn a_validator_writes_the_records_once_unless_others_are_sealed() {
    let files = Files::new();
    let batches = batches_of(200, 1..=2);
    let records = files.open().unwrap();
    sign_and_seal(&records, &batches[0]);

    let author = &batches[0].records[0].author().0;
    let bytes: Vec<u8> = files.segments().into_values().flatten().collect();
    let signed = minicbor::to_vec(contents(&batches[0])).unwrap();
    let count = |bytes: &[u8]| bytes.windows(author.len()).filter(|window| window == author).count();
    assert!(count(&signed) > 0 && count(&bytes) == count(&signed));

    records.persist_pending(2, 0, root(1), &contents(&batches[0])).unwrap();
    records.seal(&batches[1..], KEEP_SIGNED_ROOTS).unwrap();
    assert_eq!(records.after(LogIndex(0), usize::MAX, 9).unwrap(), batches);
}

#[test]
fn pruning_returns_disk_space_although_batches_stay_pending() {
    const LIMIT: u64 = 20_000;
    let files = Files::new();
    let records = files.open().unwrap();
    let unsealed = batches_of(1, 1_001..=1_020);

    for (number, batch) in batches_of(5, 1..=200).iter().enumerate() {
        if number % 10 == 0 {
            sign(&records, &unsealed[number / 10]);
        }
        sign_and_seal(&records, batch);
        while records.prune(Some(LIMIT), None).unwrap() {}
        assert!(files.segment_bytes() < 2 * LIMIT as usize, "{} after batch {number}", files.segment_bytes());
    }

    drop(records);
    let records = files.open().unwrap();
    assert!(unsealed.iter().all(|batch| records.contents(batch.number()).unwrap() == Some(contents(batch))));
}

#[test]
fn a_reader_does_not_miss_a_segment_that_is_being_deleted() {
    let records = Records::open_with(&Disk::memory(), GENESIS, SMALL).unwrap();
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                records.after(LogIndex(0), usize::MAX, 100).unwrap();
            }
        });

        let written = batches_of(20, 1..=100).chunks(1).try_for_each(|batch| {
            records.seal(batch, KEEP_SIGNED_ROOTS)?;
            records.prune(Some(30_000), None).map(drop)
        });
        is_done.store(true, Ordering::Relaxed);
        written.unwrap();
    });
}

#[test]
fn flips_in_a_segment_are_refused_at_a_start() {
    let files = Files::filled();
    let draw = &mut Draw::new(1);
    let flips = seeds(2, 15, 300);
    for (path, bytes) in files.segments() {
        let offsets: Vec<usize> = (0..flips).map(|_| draw.below(bytes.len() as u64) as usize).collect();
        for at in offsets.into_iter().chain([0, 15, bytes.len() - 1]) {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1 << draw.below(8);
            std::fs::write(&path, flipped).unwrap();
            files.assert_refused(&path, &format!("byte {at}"));
        }
        std::fs::write(&path, bytes).unwrap();
    }
    files.open().unwrap();
}

#[test]
fn flips_in_a_segment_are_refused_or_harmless_while_it_is_open() {
    let files = Files::filled();
    let draw = &mut Draw::new(1);
    let mut refused = 0;
    let records = files.open().unwrap();
    let segments = Vec::from_iter(files.segments());
    let expected = (batches_of(5, 1..=12), Some(contents(&batches_of(5, 13..=13)[0])));
    let flips = seeds(12, 60, 60);

    for _ in 0..flips {
        let (path, bytes) = &segments[draw.below(segments.len() as u64) as usize];
        let mut flipped = bytes.clone();
        flipped[draw.below(bytes.len() as u64) as usize] ^= 1 << draw.below(8);
        std::fs::write(path, flipped).unwrap();

        match records.after(LogIndex(0), usize::MAX, 100).and_then(|sealed| Ok((sealed, records.contents(13)?))) {
            Ok(read) => assert_eq!(read, expected),
            Err(error) => {
                refused += 1;
                assert!(matches!(error, StoreError::DamagedFile(_)), "{error}");
                assert!(records.must_reopen() && records.failure().unwrap().contains(".segment is damaged"));
                assert!(records.persist_pending(50, 0, root(1), &draw.contents()).is_err());
            }
        }

        std::fs::write(path, bytes).unwrap();
        records.reopen().unwrap();
    }
    assert!(refused > flips / 4, "{refused}");
}

#[test]
fn a_segment_that_is_short_blank_swapped_or_missing_is_refused() {
    let files = Files::filled();
    let segments = Vec::from_iter(files.segments());
    for (number, (path, bytes)) in segments.iter().enumerate() {
        let other = segments[(number + 1) % segments.len()].1.clone();
        for wrong in [Vec::new(), bytes[..16].to_vec(), bytes[..bytes.len() - 1].to_vec(), vec![0; bytes.len()], other]
        {
            std::fs::write(path, &wrong).unwrap();
            files.assert_refused(path, &format!("{} wrong bytes", wrong.len()));
        }

        std::fs::remove_file(path).unwrap();
        files.assert_refused(path, "the loss");
        std::fs::write(path, bytes).unwrap();
    }
}

#[test]
fn an_index_that_is_older_than_the_segments_is_refused() {
    let files = Files::new();
    drop(files.open().unwrap());
    let old = std::fs::read(&files.index).unwrap();
    let records = files.open().unwrap();
    batches_of(5, 1..=12).iter().for_each(|batch| sign(&records, batch));
    drop(records);
    std::fs::write(&files.index, old).unwrap();
    assert!(files.open().unwrap_err().to_string().contains("its index is missing, or older than this file"));
}

#[test]
fn a_torn_write_is_dropped_by_a_start_and_left_alone_by_an_inspection() {
    let files = Files::filled();
    let (path, before) = files.segments().pop_last().unwrap();
    let next = &batches_of(5, 14..=14)[0];
    sign(&open(&Disk::file(&files.index)), next);
    let frame = std::fs::read(&path).unwrap().split_off(before.len());

    for len in [1, 32, frame.len() - 1] {
        let torn = [&before[..], &frame[..len]].concat();
        std::fs::write(&path, &torn).unwrap();
        inspect(&files.index, FileKind::Records).unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), torn);
        assert_eq!(files.open().unwrap().pending().unwrap(), [13]);
        assert_eq!(std::fs::read(&path).unwrap(), before);
    }
}
