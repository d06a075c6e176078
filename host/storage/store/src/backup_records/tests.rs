use kernel::Genesis;
use kernel::testing::unsigned_batch;

use super::*;

const GENESIS: Genesis = Genesis([1; 16]);

fn batch(number: u64) -> SealedBatch {
    unsigned_batch(GENESIS, number, "")
}

/// A pack with the records 3, 2 and 1.
fn pack() -> Vec<u8> {
    let summary = Summary { stored: RecordSet::of(GENESIS, 1..=3), ..Summary::default() };
    [SECTION_START.to_vec(), write_frames(&[3, 2, 1].map(batch)), summary.to_bytes()].concat()
}

fn saved(folder: &Path, bytes: &[u8]) -> RecordFile {
    let path = folder.join("pack.records");
    fs::write(&path, bytes).unwrap();
    RecordFile { path, start: 0 }
}

fn read(file: &RecordFile) -> (Vec<SealedBatch>, Section) {
    let mut batches = Vec::new();
    let section = file.read(&mut |frame, batch| {
        assert_eq!(file.batch_at(frame.offset)?.as_ref(), Some(&batch));
        batches.push(batch);
        Ok(())
    });
    (batches, section.unwrap())
}

#[test]
fn a_flipped_bit_is_found_and_costs_at_most_one_batch() {
    let folder = tempfile::tempdir().unwrap();
    let bytes = pack();
    let whole = Section { records: RecordSet::of(GENESIS, 1..=3), is_damaged: false };
    assert_eq!(read(&saved(folder.path(), &bytes)), ([3, 2, 1].map(batch).into(), whole));

    for at in SECTION_START.len()..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;

        let (left, section) = read(&saved(folder.path(), &flipped));
        assert!(left.len() >= 2 && left.iter().all(|read| *read == batch(read.number())), "byte {at}");
        assert!(section.is_damaged && section.records.len() == left.len() as u64, "byte {at}");
    }
}

#[test]
fn a_file_that_is_cut_off_has_only_its_whole_batches() {
    let folder = tempfile::tempdir().unwrap();
    let bytes = pack();
    let frame_bytes = write_frames(&[batch(1)]).len();
    for len in 0..bytes.len() {
        let (_, section) = read(&saved(folder.path(), &bytes[..len]));
        let whole = (len.saturating_sub(SECTION_START.len()) / frame_bytes).min(3);
        assert!(section.is_damaged && section.records.len() == whole as u64, "{len} bytes");
    }
}

#[test]
fn files_of_other_programs_are_no_packs() {
    let folder = tempfile::tempdir().unwrap();
    let records = folder.path().join(PACK_FOLDER);
    fs::create_dir(&records).unwrap();
    for name in ["pack.01.records", "._pack.01.records", "my.records", "pack.01"] {
        fs::write(records.join(name), "").unwrap();
    }
    assert_eq!(
        RecordFile::packs_of(folder.path()).unwrap(),
        [RecordFile { path: records.join("pack.01.records"), start: 0 }]
    );
}
