//! Checks users' records, and statements, offline, with public keys only.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use api::directory::Directory;
use api::header::Header;
use api::view::{CertificateView, RecordView, SignatureView};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use kernel::records::certificate::{Attestation, Certificate, Proof, Verdict};
use kernel::records::record::Record;
use kernel::{Digest, NodeId, Signature};
use serde_json::Value;

use crate::failure::Failure;
use crate::files::read_text;
use crate::text::pluralize;

#[cfg(test)]
mod protocol_tests;
mod statements;

/// Maximum size of a file, which may contain many records in base64 with their certificates.
const FILE_BYTES: u64 = 256 << 20;

const FILE_HINT: &str =
    "use the output of `pingward record get`, `record list`, `record watch` or `statement get` with --output json";

/// Check a record or a statement offline
///
/// FILE is the output of `record get`, `record list`, `record watch` or `statement get` with --output json. With --keys,
/// the result is "valid" only if a quorum of the validators signed. Without --keys, the signers cannot be identified:
/// the result is "consistent, signers unknown", with exit code 1.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward validators keys > keys.json
  pingward verify record.json --keys keys.json
  pingward statement verify statement.json --keys keys.json")]
pub struct Verify {
    /// One or more records or statements, as JSON
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// The file with the validators' keys: the output of `pingward validators keys`
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    #[command(flatten)]
    output: crate::options::output::OutputOptions,
}

impl Verify {
    pub fn run(self) -> Result<(), Failure> {
        let text = read_text(&self.file, "the file", FILE_BYTES, FILE_HINT)?;
        let is_statement = statements::is_statement(&text);
        let records = if is_statement { Vec::new() } else { parse_records(&self.file, &text)? };
        let keys = self.keys.as_deref().map(read_keys).transpose()?;
        for record in &records {
            verify_record(record, keys.as_ref())?;
        }
        let statements = is_statement.then(|| statements::verify(&text, keys.as_ref())).transpose()?;
        if keys.is_none() {
            return Err(Failure::new(
                "consistent, signers unknown",
                "add --keys FILE, with the output of `pingward validators keys` from a super that you trust",
            ));
        }
        if let Some(all) = statements {
            let answer = serde_json::json!({ "valid": all.len(), "statements": all });
            let texts: Vec<String> = all.iter().map(super::statement::holding_text).collect();
            let count = pluralize(&all.len(), "statement", "statements");
            return self.output.print(&answer, |_| format!("valid: {count}\n{}", texts.join("\n")));
        }
        let answer = serde_json::json!({ "valid": records.len(), "records": records.iter().map(|r| &r.digest).collect::<Vec<_>>() });
        self.output.print(&answer, |_| match records.as_slice() {
            [one] => {
                let certificate = one.certificate.as_ref();
                let verdict = certificate.map_or("", |certificate| certificate.verdict.as_str());
                let signers = certificate.map_or(0, |certificate| certificate.signatures.len());
                format!(
                    "valid: {verdict} by {}, sequence {}\n",
                    pluralize(&signers, "validator", "validators"),
                    one.sequence
                )
            }
            all => format!("valid: {}\n", pluralize(&all.len(), "record", "records")),
        })
    }
}

/// Checks that a quorum of the validators signed a record. Without keys, checks only that the record is consistent.
fn verify_record(record: &RecordView, keys: Option<&Directory>) -> Result<(), Failure> {
    let digest = crate::client::printable(&record.digest);
    let proof = rebuild_proof(record).map_err(|why| invalid(&digest, &why))?;
    let attestation = &proof.certificate.attestation;
    let (set, quorum) = match keys {
        Some(directory)
            if attestation.cluster.to_string() != directory.cluster
                && !directory.is_restored_from(&attestation.cluster.to_string()) =>
        {
            let why = format!("the record belongs to {}, the keys to {}", attestation.cluster, directory.cluster);
            return Err(invalid(&digest, &why));
        }
        Some(directory) => directory
            .set_in(&attestation.cluster.to_string(), attestation.set_version)
            .ok_or_else(|| unknown_set(attestation.set_version))?,
        None => {
            let signers: BTreeSet<NodeId> = proof.certificate.signers();
            let count = signers.len();
            (signers, count)
        }
    };
    proof.certificate.check(&set, quorum).map_err(|why| invalid(&digest, &why.to_string()))
}

fn unknown_set(version: u64) -> Failure {
    Failure::new(
        format!("the keys file has no set of version {version}"),
        "get a newer file with `pingward validators keys`",
    )
}

fn invalid(digest: &str, why: &str) -> Failure {
    Failure::new(format!("INVALID {digest}: {why}"), "do not trust this record; get it again from another node")
}

/// Reads the records of a file: one record, a list, a page of `record list`, or the lines of `record watch`.
fn parse_records(file: &Path, text: &str) -> Result<Vec<RecordView>, Failure> {
    let invalid_record = |error: serde_json::Error| Failure::new(format!("{}: {error}", file.display()), FILE_HINT);
    let mut records = Vec::new();
    for value in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
        collect_records(value.map_err(invalid_record)?, &mut records).map_err(invalid_record)?;
    }
    // An empty file must not count as valid.
    if records.is_empty() {
        return Err(Failure::new(format!("{}: the file has no records", file.display()), FILE_HINT));
    }
    Ok(records)
}

/// Adds the records in a value: a record, or a list or object that contains records.
fn collect_records(mut value: Value, records: &mut Vec<RecordView>) -> Result<(), serde_json::Error> {
    if let Value::Array(list) = value {
        return list.into_iter().try_for_each(|item| collect_records(item, records));
    }
    let inner = ["records", "record"].into_iter().find_map(|name| value.get_mut(name).map(Value::take));
    match inner {
        Some(inner) => collect_records(inner, records),
        None => serde_json::from_value(value).map(|record| records.push(record)),
    }
}

/// Reads a cluster's directory, which may be in a signed envelope or not.
fn read_keys(file: &Path) -> Result<Directory, Failure> {
    const HINT: &str = "use the output of `pingward validators keys`";
    let text = read_text(file, "the file with the keys", FILE_BYTES, HINT)?;
    if let Ok((directory, _)) = Directory::open(text.as_bytes()) {
        return Ok(directory);
    }
    serde_json::from_str(&text).map_err(|error| {
        Failure::new(format!("{}: this is not a directory of validators: {error}", file.display()), HINT)
    })
}

/// Rebuilds a record and its proof from the JSON, and checks that they are consistent. Every field except `ordered_ms`
/// is covered by the digest, the Merkle path or the signatures, or is compared with a covered field.
fn rebuild_proof(record: &RecordView) -> Result<Proof, String> {
    let digest: Digest = parse_exact("digest", &record.digest)?;
    let certificate = record.certificate.as_ref().ok_or("it has no certificate, because it is not sealed")?;
    let proof = parse_proof(certificate)?;
    if proof.sequence() != record.sequence {
        return Err("its sequence number does not match its position in the batch".into());
    }
    if proof.verdict.name() != record.state {
        return Err("its state does not match the signed verdict".into());
    }
    proof.check(digest).map_err(|why| why.to_string())?;
    let author: NodeId = parse_exact("author", &record.author)?;
    let (Some(header), Some(body)) = (&record.header, &record.body) else {
        return Err("its header or body is missing, so its digest cannot be checked".into());
    };
    let body = decode_exact(body).ok_or("body: this is not base64")?;
    let payload = [header.as_bytes(), b"\n", &body].concat();
    let signature = record.signature.as_deref().map(|text| {
        let bytes: Option<[u8; 64]> = decode_exact(text).and_then(|bytes| bytes.try_into().ok());
        bytes.map(Signature).ok_or("signature: this is not 64 bytes in base64")
    });
    let parsed = Record::new(author, payload, signature.transpose()?);
    if parsed.digest() != digest {
        return Err("its author, header and body do not match its digest".into());
    }
    if parsed.signature.is_some() && !parsed.is_signed() {
        return Err("its author's signature is invalid".into());
    }
    let signed_header: Header = serde_json::from_str(header).map_err(|error| format!("header: {error}"))?;
    if signed_header.cluster != certificate.cluster {
        return Err("its author signed it for another cluster".into());
    }
    Ok(proof)
}

/// Parses a value and requires the exact text that this program writes. Otherwise a change between upper and lower case
/// would not be detected.
fn parse_exact<T: std::str::FromStr<Err: std::fmt::Display> + ToString>(field: &str, text: &str) -> Result<T, String> {
    let read: T = text.parse().map_err(|error| format!("{field}: {error}"))?;
    if read.to_string() == text { Ok(read) } else { Err(format!("{field}: write it in lower case")) }
}

/// Decodes base64 and requires the exact text that this program writes, so that every changed character is detected.
fn decode_exact(text: &str) -> Option<Vec<u8>> {
    let bytes = STANDARD.decode(text).ok()?;
    (STANDARD.encode(&bytes) == text).then_some(bytes)
}

fn parse_signatures(rows: &[SignatureView]) -> Result<Vec<(NodeId, Signature)>, String> {
    let mut signatures = Vec::new();
    for row in rows {
        let validator = parse_exact("a validator", &row.validator)?;
        let bytes: Option<[u8; 64]> = decode_exact(&row.signature).and_then(|bytes| bytes.try_into().ok());
        signatures.push((validator, Signature(bytes.ok_or("a signature is not 64 bytes in base64")?)));
    }
    Ok(signatures)
}

fn parse_proof(view: &CertificateView) -> Result<Proof, String> {
    let signatures = parse_signatures(&view.signatures)?;
    let verdict = [Verdict::Signed, Verdict::Refused(view.reason.clone())]
        .into_iter()
        .find(|verdict| verdict.name() == view.verdict && verdict.reason() == view.reason)
        .ok_or("its verdict is neither `signed` nor `refused` with a reason")?;
    Ok(Proof {
        certificate: Certificate {
            attestation: Attestation {
                cluster: parse_exact("cluster", &view.cluster)?,
                batch: view.batch,
                attempt: view.attempt,
                set_version: view.set_version,
                policy: parse_exact("policy", &view.policy)?,
                first_sequence: view.first_sequence,
                count: view.count,
                root: parse_exact("root", &view.root)?,
            },
            signatures,
        },
        index: view.index,
        verdict,
        path: view.path.iter().map(|text| parse_exact("path", text)).collect::<Result<_, _>>()?,
    })
}

#[cfg(test)]
mod tests {
    use kernel::base::envelope::{ATTESTATION_TYPE, RECORD_TYPE};
    use kernel::records::certificate::leaves;
    use kernel::records::sealed_batch::SealedBatch;
    use kernel::records::tree;
    use kernel::{ClusterId, Genesis, LogIndex};

    use super::*;

    fn read_records(file: &Path) -> Result<Vec<RecordView>, Failure> {
        parse_records(file, &read_text(file, "the file", FILE_BYTES, FILE_HINT)?)
    }
    use api::directory::{EarlierEntry, SetEntry, ValidatorSet};
    use net::keys::NodeKey;
    use wire::records::record_with_proof;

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

    pub(super) fn sample_at(verdict: Verdict, index: u32, first_sequence: u64) -> (RecordView, Directory) {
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
        let certificate = Certificate { attestation, signatures };
        let (at, previous) = (LogIndex(9), LogIndex(8));
        let batch = SealedBatch { log_index: at, previous, ordered_ms: 1, certificate, verdicts, records };
        let keys = [1, 2, 3, 4].map(|number| key(number).id().to_string());
        let validators = ValidatorSet {
            version: 2,
            quorum: 3,
            set: Vec::new(),
            sets: vec![SetEntry { version: 2, keys: keys.into() }],
            earlier: Vec::new(),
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
        keys.validators.earlier.push(EarlierEntry { cluster: cluster().to_string(), sets });
        verify_record(&record, Some(&keys)).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("record.json");
        std::fs::write(&file, serde_json::to_vec(&record).unwrap()).unwrap();
        let output = crate::options::output::OutputOptions { output: crate::options::output::Format::Table };
        let failure = Verify { file: file.clone(), keys: None, output }.run().unwrap_err();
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
        assert_eq!(read_keys(&file).unwrap(), keys);
        std::fs::write(&file, "").unwrap();
        assert!(read_records(&file).unwrap_err().message.ends_with("the file has no records"));
        std::fs::write(&file, r#"{"records": []}"#).unwrap();
        assert!(read_records(&file).unwrap_err().message.ends_with("the file has no records"));
    }

    /// A changed byte makes the record unreadable or invalid, or does not change its content. Only the time of ordering
    /// is not signed: the supers set it.
    #[test]
    fn every_changed_byte_is_detected() {
        let (record, keys) = sample(Verdict::Refused("too long".into()));
        let text = serde_json::to_vec(&record).unwrap();
        let same = |other: &RecordView| {
            let other = RecordView { ordered_ms: record.ordered_ms, ..other.clone() };
            serde_json::to_value(&other).unwrap() == serde_json::to_value(&record).unwrap()
        };
        for at in 0..text.len() {
            for flip in [1, 2, 0x20, 0x40] {
                let mut changed = text.clone();
                changed[at] ^= flip;
                let Ok(read) = serde_json::from_slice::<RecordView>(&changed) else { continue };
                assert!(same(&read) || verify_record(&read, Some(&keys)).is_err(), "byte {at} xor {flip}: {read:?}");
            }
        }
    }

    #[test]
    fn every_changed_byte_of_a_directory_is_detected() {
        let (_, directory) = sample(Verdict::Signed);
        let envelope = serde_json::to_vec(&key(5).sign_directory(&directory)).unwrap();
        let (read, signer) = Directory::open(&envelope).unwrap();
        assert_eq!((read, signer), (directory.clone(), key(5).id()));
        for at in 0..envelope.len() {
            let mut changed = envelope.clone();
            changed[at] ^= 1;
            let Ok((read, signer)) = Directory::open(&changed) else { continue };
            assert!(read == directory && signer == key(5).id(), "byte {at}");
        }
        let (trusts, now_ms) = (BTreeSet::from([key(5).id()]), 1);
        let check_trust = |named: &str, trusts: &BTreeSet<NodeId>, now_ms| {
            directory.check_trust(key(5).id(), trusts, named, now_ms).map_err(|error| error.to_string())
        };
        assert_eq!(check_trust("lab", &trusts, now_ms), Ok(()));
        assert_eq!(check_trust(&directory.cluster, &trusts, now_ms), Ok(()));
        assert!(
            check_trust("lab#00000000000000000000000000000000", &trusts, now_ms).unwrap_err().contains("belongs to")
        );
        assert!(check_trust("lab", &BTreeSet::new(), now_ms).unwrap_err().contains("does not know"));
        let late = api::directory::VALID_MS + 2;
        assert!(check_trust("lab", &trusts, late).unwrap_err().contains("off by 168 hours"));
    }
}
