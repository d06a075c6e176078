//! Rebuilds records and proofs from the JSON in which people save them.

pub mod entries;
pub(super) mod file;
pub(super) mod keys;
pub mod ranges;

use api::header::Header;
use api::kinds::RecordState;
use api::records::{CertificateView, RecordView, SignatureView, SignedTimeView};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::model::records::{Attestation, Certificate, Proof, Record, SealedRecord, SignedTime, SignedTimes, Verdict};
use kernel::{Digest, LogIndex, NodeId, Signature};
use wire::records::RecordWithProof;

/// Rebuilds a record and its proof, and checks that they are consistent. Every field is covered by the digest, the
/// Merkle path or the signatures, or is compared with a covered field. The exceptions are `ordered_ms` without `times`,
/// and the author of a refused record without its body. The caller checks the signatures of the validators.
/// The log index of the seal is left at 0, because nothing proves it.
pub(crate) fn rebuild(view: &RecordView) -> Result<RecordWithProof, String> {
    let digest: Digest = parse_exact("digest", &view.digest)?;
    let certificate = view.certificate.as_ref().ok_or("it has no certificate, because it is not sealed")?;
    let proof = parse_proof(certificate, view.ordered_ms)?;

    if proof.sequence() != view.sequence {
        return Err("its sequence number does not match its position in the batch".into());
    }
    if view.state != RecordState::of(&proof.verdict) {
        return Err("its state does not match the signed verdict".into());
    }
    proof.check(digest).map_err(|why| why.to_string())?;

    let author: NodeId = parse_exact("author", &view.author)?;
    let record = match (&view.header, &view.body, &view.signature) {
        (Some(header), Some(_), _) => {
            let record = with_body(view)?;
            check_whole(&record, header, &certificate.cluster)?;
            SealedRecord::Whole(record)
        }
        (None, None, None) if proof.verdict != Verdict::Signed => SealedRecord::Withheld { author, digest },
        _ => return Err("its header or body is missing, so its digest cannot be checked".into()),
    };

    Ok(RecordWithProof { record, proof, ordered_ms: view.ordered_ms, at: LogIndex(0) })
}

/// The record of a view, if its content has the digest that the view names.
pub(super) fn with_body(view: &RecordView) -> Result<Record, String> {
    matching_record(view)?.ok_or_else(|| "its author, header and body do not match its digest".into())
}

/// Like [`with_body`], but `None` if the view is well-formed and only its digest differs.
pub(super) fn matching_record(view: &RecordView) -> Result<Option<Record>, String> {
    let (header, body) = view.header.as_ref().zip(view.body.as_ref()).ok_or("its header or body is missing")?;
    let body = decode_exact(body).ok_or("body: this is not base64")?;
    let signature = view.signature.as_deref().map(parse_signature).transpose()?;

    let record =
        Record::new(parse_exact("author", &view.author)?, [header.as_bytes(), b"\n", &body].concat(), signature);
    let digest: Digest = parse_exact("digest", &view.digest)?;
    Ok((record.digest() == digest).then_some(record))
}

fn check_whole(record: &Record, header: &str, cluster: &str) -> Result<(), String> {
    if record.signature.is_some() && !record.is_signed() {
        return Err("its author's signature is invalid".into());
    }

    let header: Header = serde_json::from_str(header).map_err(|error| format!("header: {error}"))?;
    if header.cluster != cluster {
        return Err("its author signed it for another cluster".into());
    }
    Ok(())
}

/// Parses a value and requires the exact text that this program writes. Otherwise a change between upper and lower case
/// would not be detected.
pub(super) fn parse_exact<T: std::str::FromStr<Err: std::fmt::Display> + ToString>(
    field: &str,
    text: &str,
) -> Result<T, String> {
    let read: T = text.parse().map_err(|error| format!("{field}: {error}"))?;
    if read.to_string() == text { Ok(read) } else { Err(format!("{field}: write it in lower case")) }
}

/// Decodes base64 and requires the exact text that this program writes, so that every changed character is detected.
fn decode_exact(text: &str) -> Option<Vec<u8>> {
    let bytes = STANDARD.decode(text).ok()?;
    (STANDARD.encode(&bytes) == text).then_some(bytes)
}

fn parse_signature(text: &str) -> Result<Signature, String> {
    let bytes: Option<[u8; 64]> = decode_exact(text).and_then(|bytes| bytes.try_into().ok());
    bytes.map(Signature).ok_or_else(|| "a signature is not 64 bytes in base64".into())
}

pub(super) fn parse_signatures(rows: &[SignatureView]) -> Result<Vec<(NodeId, Signature)>, String> {
    rows.iter().map(|row| Ok((parse_exact("a validator", &row.validator)?, parse_signature(&row.signature)?))).collect()
}

fn parse_time(row: &SignedTimeView) -> Result<SignedTime, String> {
    let validator = parse_exact("a validator", &row.validator)?;
    let signature = parse_signature(&row.signature)?;
    Ok(SignedTime { validator, seen_ms: row.seen_ms, signature })
}

fn parse_proof(view: &CertificateView, ordered_ms: u64) -> Result<Proof, String> {
    let signatures = parse_signatures(&view.signatures)?;
    let signers: Vec<SignedTime> = view.times.iter().map(parse_time).collect::<Result<_, _>>()?;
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
            times: if signers.is_empty() { None } else { Some(SignedTimes { ordered_ms, signers }) },
        },
        index: view.index,
        verdict,
        path: view.path.iter().map(|text| parse_exact("path", text)).collect::<Result<_, _>>()?,
    })
}
