use kernel::records::certificate::{Attestation, Certificate, Verdict};
use kernel::records::record::Record;
use kernel::{ClusterId, Genesis, LogIndex, NodeId};

use super::*;

const GENESIS: Genesis = Genesis([1; 16]);

/// A batch with one record, and without signatures.
fn batch(number: u64) -> SealedBatch {
    let attestation = Attestation {
        cluster: ClusterId { id: "lab".into(), genesis: GENESIS },
        batch: number,
        attempt: 0,
        set_version: 1,
        policy: Digest([2; 32]),
        first_sequence: number,
        count: 1,
        root: Digest([3; 32]),
    };
    SealedBatch {
        log_index: LogIndex(number),
        previous: LogIndex(number - 1),
        ordered_ms: 1,
        certificate: Certificate { attestation, signatures: Vec::new(), times: None },
        verdicts: vec![Verdict::Signed],
        records: vec![Record::new(NodeId([4; 32]), number.to_be_bytes().into(), None).into()],
    }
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

fn intact_batches(file: &RecordFile) -> Vec<SealedBatch> {
    file.frames().unwrap().filter_map(|frame| file.batch_at(frame.unwrap().offset).unwrap()).collect()
}

#[test]
fn a_flipped_bit_is_found_and_costs_at_most_one_batch() {
    let folder = tempfile::tempdir().unwrap();
    let bytes = pack();
    let whole = saved(folder.path(), &bytes);
    whole.verify().unwrap();
    assert_eq!(intact_batches(&whole), [3, 2, 1].map(batch));

    for at in SECTION_START.len()..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;
        let file = saved(folder.path(), &flipped);

        let left = intact_batches(&file);
        assert!(left.len() >= 2 && left.iter().all(|read| *read == batch(read.number())), "byte {at}");
        assert!(file.verify().is_err(), "byte {at}");
    }
}

#[test]
fn a_file_that_is_cut_off_lists_only_its_whole_batches() {
    let folder = tempfile::tempdir().unwrap();
    let bytes = pack();
    for len in 0..bytes.len() {
        let file = saved(folder.path(), &bytes[..len]);
        let whole: RecordSet = intact_batches(&file).iter().map(|read| (GENESIS, read.sequences())).collect();
        assert_eq!(file.stored().unwrap(), whole, "{len} bytes");
        assert!(file.verify().is_err(), "{len} bytes");
    }
}
