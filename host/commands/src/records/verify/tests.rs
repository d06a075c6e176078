use std::collections::BTreeSet;
use std::path::Path;

use api::directory::{EarlierEntry, SetEntry, ValidatorSet};
use api::header::Header;
use kernel::base::envelope::{ATTESTATION_TYPE, RECORD_TYPE, TIME_TYPE};
use kernel::model::records::certificate::leaves;
use kernel::model::records::{Attestation, Record, SealedBatch, SignedTime, SignedTimes, Verdict, tree};
use kernel::{ClusterId, Digest, Genesis, LogIndex, NodeId};
use net::keys::NodeKey;
use wire::records::record_with_proof;

use super::*;
use crate::text::time;

const ORDERED_MS: u64 = 1_800_000_000_000;

fn read_records(file: &Path) -> Result<Vec<RecordView>, Failure> {
    let mut file = SavedFile::open(file, FILE_HINT)?;
    let mut records = Vec::new();
    while let Some(value) = file.next_value()? {
        records.push(SavedRecord::parse(value).map_err(Failure::plain)?.record);
    }
    Ok(records)
}

pub(super) fn verify_record(record: &RecordView, keys: Option<&Directory>) -> Result<Option<u64>, Failure> {
    RecordVerifier { keys, body: None, last: None }.verify(record).map(|facts| facts.seen_by_ms)
}

fn records_text(records: &[RecordView], times: &[Option<u64>]) -> String {
    let (_, keys) = sample(Verdict::Signed);
    let mut summary = Summary::new(&keys);
    for (record, &seen_by_ms) in records.iter().zip(times) {
        summary.add(
            SavedRecord { record: record.clone(), place: None },
            ProvenFacts { genesis: cluster().genesis, set_version: 2, seen_by_ms },
        );
    }
    summary.text()
}

fn key(number: u8) -> NodeKey {
    NodeKey::from_seed(&[number; 32])
}

fn cluster() -> ClusterId {
    ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) }
}

/// A record in a batch of three, signed by validators 1 to 3 of 4, and the directory.
fn sample(verdict: Verdict) -> (RecordView, Directory) {
    sample_at(verdict, 1, 11)
}

pub(crate) fn sample_at(verdict: Verdict, index: u32, first_sequence: u64) -> (RecordView, Directory) {
    let author = key(9);
    let signed_record = |body: &str| {
        let header = Header { cluster: cluster().to_string(), nonce: body.into(), expires_ms: 5 };
        let payload = header.payload(body.as_bytes());
        let signature = author.sign(RECORD_TYPE, &payload);
        Record::new(author.id(), payload, Some(signature))
    };
    let records: Vec<Record> = ["a", "hello", "c"].map(signed_record).into();
    let verdicts = vec![Verdict::Signed, verdict, Verdict::Signed];

    let root = tree::root(leaves(first_sequence, records.iter().map(Record::digest).zip(&verdicts)));
    let attestation = Attestation {
        cluster: cluster(),
        batch: 4,
        attempt: 0,
        set_version: 2,
        policy: Digest::of(b"policy"),
        first_sequence,
        count: 3,
        root,
    };

    let payload = attestation.payload();
    let mut signatures: Vec<_> =
        [1, 2, 3].map(|number| (key(number).id(), key(number).sign(ATTESTATION_TYPE, &payload))).into();
    signatures.sort_unstable_by_key(|(node, _)| *node);

    let mut signers = [1, 2, 3].map(|number| {
        let seen_ms = ORDERED_MS + 700 * u64::from(number);
        let signature = key(number).sign(TIME_TYPE, &SignedTime::payload(&attestation, ORDERED_MS, seen_ms));
        SignedTime { validator: key(number).id(), seen_ms, signature }
    });
    signers.sort_unstable_by_key(|time| time.validator);
    let times = Some(SignedTimes { ordered_ms: ORDERED_MS, signers: signers.into() });

    let certificate = Certificate { attestation, signatures, times };
    let records = records.into_iter().map(Into::into).collect();
    let at = LogIndex(9);
    let previous = LogIndex(8);
    let batch = SealedBatch { log_index: at, previous, ordered_ms: ORDERED_MS, certificate, verdicts, records };

    let keys = [1, 2, 3, 4].map(|number| key(number).id().to_string());
    let validators = ValidatorSet {
        version: 2,
        quorum: 3,
        set: Vec::new(),
        sets: vec![SetEntry { version: 2, keys: keys.into(), withdrawn_ms: None, reinstated_ms: None }],
        earlier: Vec::new(),
        ..ValidatorSet::default()
    };
    let directory = Directory {
        cluster: cluster().to_string(),
        version: 1,
        time_ms: 1,
        supers: Vec::new(),
        validators,
        ancestors: Vec::new(),
        closed: false,
    };

    (RecordView::of(&record_with_proof(&batch, index).unwrap()), directory)
}

#[test]
fn a_record_needs_a_quorum_of_its_set_and_the_keys_to_be_valid() {
    for verdict in [Verdict::Signed, Verdict::Refused("too long".into())] {
        let (record, keys) = sample(verdict);
        verify_record(&record, Some(&keys)).unwrap();
        verify_record(&record, None).unwrap();

        let mut few = record.clone();
        few.certificate.as_mut().unwrap().signatures.pop();
        verify_record(&few, None).unwrap();
        let why = verify_record(&few, Some(&keys)).unwrap_err();
        assert!(why.message.contains("2 signatures of the validator set; 3 are needed"), "{why}");
    }

    let (record, mut keys) = sample(Verdict::Signed);
    keys.validators.sets[0].version = 1;
    assert!(verify_record(&record, Some(&keys)).unwrap_err().message.contains("no set of version 2"));

    let (record, mut keys) = sample(Verdict::Signed);
    keys.cluster = "other#00".into();
    assert!(verify_record(&record, Some(&keys)).is_err());

    // The directory of a restored cluster includes the keys of its earlier incarnations.
    keys.ancestors.push(cluster().to_string());
    assert!(verify_record(&record, Some(&keys)).unwrap_err().message.contains("no set of version 2"));
    let sets = std::mem::take(&mut keys.validators.sets);
    keys.validators.earlier.push(EarlierEntry {
        cluster: cluster().to_string(),
        sets,
        tenures: Vec::new(),
        end: None,
        reopened: Vec::new(),
    });
    verify_record(&record, Some(&keys)).unwrap();

    // After the restore of an older backup, the record's incarnation is no ancestor.
    keys.ancestors.clear();
    verify_record(&record, Some(&keys)).unwrap();

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("record.json");
    std::fs::write(&file, serde_json::to_vec(&record).unwrap()).unwrap();
    let output = crate::options::output::OutputOptions { output: Format::Table };
    let failure = Verify { file: file.clone(), keys: None, body: None, author: AuthorOptions::default(), output }
        .run()
        .unwrap_err();
    assert_eq!((failure.message.as_str(), failure.is_usage_error), ("consistent, signers unknown", false));

    // A page of `record list`, and the lines of `record watch`.
    let value = serde_json::to_value(&record).unwrap();
    let page = serde_json::json!({ "records": [&value, &value], "next": null }).to_string();
    let lines = format!("{0}\n{0}\n{0}\n", serde_json::json!({ "place": "9-1", "record": value }));
    let list = format!("\u{feff}[{value}, {value}]");
    for (text, count) in [(page, 2), (lines, 3), (list, 2)] {
        std::fs::write(&file, text).unwrap();
        assert_eq!(read_records(&file).unwrap().len(), count);
    }

    // A later release may add fields. A field that is missing is an error, even if it can be null.
    let mut newer = value.clone();
    newer["certificate"]["added"] = 1.into();
    newer["added"] = 1.into();
    std::fs::write(&file, newer.to_string()).unwrap();
    verify_record(&read_records(&file).unwrap()[0], Some(&keys)).unwrap();
    newer.as_object_mut().unwrap().remove("signature");
    std::fs::write(&file, newer.to_string()).unwrap();
    assert!(read_records(&file).unwrap_err().message.contains("missing field `signature`"));

    let utf16: Vec<u8> = format!("\u{feff}{}", serde_json::to_string(&keys).unwrap())
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    std::fs::write(&file, utf16).unwrap();
    assert_eq!(read_keys(&file).unwrap().0, keys);

    for empty in ["", r#"{"records": []}"#] {
        std::fs::write(&file, empty).unwrap();
        let failure = Verify { file: file.clone(), keys: None, body: None, author: AuthorOptions::default(), output }
            .run()
            .unwrap_err();
        assert!(failure.message.ends_with("the file has no records"));
    }
}

#[test]
fn the_range_and_the_gaps_of_each_incarnation_are_named() {
    let (record, _) = sample(Verdict::Signed);
    let add = |summary: &mut Summary, genesis, sequence| {
        let saved = SavedRecord { record: RecordView { sequence, ..record.clone() }, place: None };
        summary.add(saved, ProvenFacts { genesis: Genesis([genesis; 16]), set_version: 2, seen_by_ms: None });
    };
    let (_, keys) = sample(Verdict::Signed);
    let mut summary = Summary::new(&keys);
    [2, 9, 3, 5, 3].into_iter().for_each(|sequence| add(&mut summary, 1, sequence));
    assert_eq!(summary.range_lines(), ["sequences: 2 to 9", "gaps: 4, 6 to 8 (4 records)", "repeated: 1 record"]);

    (0..=20_000).for_each(|number| add(&mut summary, 2, 2 * number + 1));
    let lines = summary.range_lines();
    assert_eq!(lines[0], "sequences: 2 to 9 of incarnation 01010101; 1 to 40001 of incarnation 02020202");
    assert!(lines[1].starts_with("gaps: not listed"), "{lines:?}");
}

#[test]
fn a_record_proves_by_when_a_quorum_had_seen_it_unless_it_is_older() {
    let (record, keys) = sample(Verdict::Signed);
    let seen = verify_record(&record, Some(&keys)).unwrap();
    assert_eq!(seen, Some(ORDERED_MS + 2_100));
    let text = records_text(std::slice::from_ref(&record), &[seen]);
    let by = time(ORDERED_MS + 3_000);
    let signatures = record.certificate.iter().flat_map(|certificate| &certificate.signatures);
    let signers: String = signatures.map(|signature| format!("signed by {}\n", signature.validator)).collect();
    let first_lines = format!("valid: signed by 3 validators, sequence 12\na quorum had seen it by {by}");
    assert_eq!(text, format!("{first_lines}\nauthor {}\n{signers}", record.author));

    let moved = RecordView { ordered_ms: 1_000_000_000_000, ..record.clone() };
    assert!(verify_record(&moved, Some(&keys)).unwrap_err().message.contains("the times are not those that"));

    let mut few = record.clone();
    few.certificate.as_mut().unwrap().times.pop();
    assert!(verify_record(&few, Some(&keys)).unwrap_err().message.contains("3 are needed"));

    let mut older = record.clone();
    older.certificate.as_mut().unwrap().times.clear();
    assert_eq!(verify_record(&older, Some(&keys)).unwrap(), None);
    assert!(records_text(std::slice::from_ref(&older), &[None]).contains("it proves no time"));
    let both = records_text(&[record, older], &[seen, None]);
    assert!(both.contains("had seen 1 of them by") && both.contains("1 record proves no time"), "{both}");
}

#[test]
fn a_verified_refusal_is_not_called_signed() {
    let (record, _) = sample(Verdict::Refused("too long".into()));
    let text = records_text(&[record], &[None]);
    assert!(text.contains("refused by") && !text.contains("signed"), "{text}");
}

#[test]
fn only_a_refused_record_is_valid_without_its_body() {
    for (verdict, is_valid) in [(Verdict::Refused("too long".into()), true), (Verdict::Signed, false)] {
        let (record, keys) = sample(verdict);
        let withheld = RecordView { header: None, body: None, signature: None, ..record };
        assert_eq!(verify_record(&withheld, Some(&keys)).is_ok(), is_valid);
    }
}

#[test]
fn a_receipt_is_valid_only_with_its_file() {
    let (record, keys) = sample(Verdict::Signed);
    let mut receipt = serde_json::json!(record);
    receipt.as_object_mut().unwrap().remove("body");
    receipt["batch"] = 4.into();
    receipt["expires_ms"] = Value::Null;

    let check = |json: &Value, body: Option<&[u8]>| {
        let body = body.map(|body| STANDARD.encode(body));
        RecordVerifier { keys: Some(&keys), body, last: None }.verify_entry(json.clone()).map(|(_, facts)| facts)
    };

    for json in [&receipt, &serde_json::json!(record)] {
        check(json, Some(b"hello")).unwrap();
        let message = check(json, Some(b"hello\n")).unwrap_err().message;
        assert!(message.starts_with("INVALID") && message.ends_with("the content of --file"), "{message}");
    }

    assert!(check(&receipt, None).unwrap_err().hint.unwrap().contains("--file"));
    receipt.as_object_mut().unwrap().remove("author");
    assert!(check(&receipt, Some(b"hello")).unwrap_err().message.contains("before 0.10.0"));
}

/// A changed byte makes the record unreadable or invalid, or does not change its content. A certificate whose `times`
/// are not found under that name is valid, but proves no time.
#[test]
fn every_changed_byte_is_detected() {
    let (record, keys) = sample(Verdict::Refused("too long".into()));
    let text = serde_json::to_vec(&record).unwrap();
    let same = |other: &RecordView| serde_json::to_value(other).unwrap() == serde_json::to_value(&record).unwrap();

    for at in 0..text.len() {
        for flip in [1, 2, 0x20, 0x40] {
            let mut changed = text.clone();
            changed[at] ^= flip;
            let Ok(read) = serde_json::from_slice::<RecordView>(&changed) else { continue };
            assert!(
                same(&read) || !matches!(verify_record(&read, Some(&keys)), Ok(Some(_))),
                "byte {at} xor {flip}: {read:?}"
            );
        }
    }
}

#[test]
fn every_changed_byte_of_a_directory_is_detected() {
    let (_, directory) = sample(Verdict::Signed);
    let envelope = serde_json::to_vec(&key(5).sign_directory(&directory)).unwrap();
    let (read, signer) = trust::open_directory(&envelope).unwrap();
    assert_eq!((read, signer), (directory.clone(), key(5).id()));

    for at in 0..envelope.len() {
        let mut changed = envelope.clone();
        changed[at] ^= 1;
        let Ok((read, signer)) = trust::open_directory(&changed) else { continue };
        assert!(read == directory && signer == key(5).id(), "byte {at}");
    }

    let trusts = BTreeSet::from([key(5).id()]);
    let now_ms = 1;
    let check_trust = |named: &str, trusts: &BTreeSet<NodeId>, now_ms| {
        trust::check_directory(&directory, key(5).id(), trusts, named, now_ms).map_err(|error| error.to_string())
    };
    assert_eq!(check_trust("lab", &trusts, now_ms), Ok(()));
    assert_eq!(check_trust(&directory.cluster, &trusts, now_ms), Ok(()));
    assert!(check_trust("lab#00000000000000000000000000000000", &trusts, now_ms).unwrap_err().contains("belongs to"));
    assert!(check_trust("lab", &BTreeSet::new(), now_ms).unwrap_err().contains("does not know"));
    let late = api::directory::VALID_MS + 2;
    assert!(check_trust("lab", &trusts, late).unwrap_err().contains("off by 168 hours"));
}
