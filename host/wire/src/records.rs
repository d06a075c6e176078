//! Messages between nodes about records, as plain types, and their conversion from and to protobuf.
//!
//! Invariant: a value that this module returns is well-formed and within its limits. The receiver must still verify its
//! digests and signatures.

mod open_batch;
mod search;
mod signing;

use kernel::base::cbor::{Codec as _, to_bytes, to_bytes_sized};
use kernel::base::limits::{FORWARD_RECORDS, RECORD_BODY, RECORD_HEADER, RECORD_RANGES};
use kernel::model::records::{
    Attestation, Forward, OrderResult, Proof, ProofError, Proofs, Record, RecordSet, SealedBatch, SealedRecord,
    SignedTime,
};
use kernel::rules::records::absence::Unsearched;
use kernel::rules::records::copies::Holdings;
use kernel::{Digest, Genesis, LogIndex, NodeId, Signature};
use minicbor::{Decode, Encode};

use crate::message::Malformed;
use crate::pb;
use crate::rejection::RecordRejection;
use crate::text::Alphabet;

pub use open_batch::OpenBatch;
pub use search::{
    RecordQuery, SearchPage, read_search_answer, read_search_request, write_search_answer, write_search_request,
};
pub use signing::{
    FromValidator, SigningSetup, ToValidator, UnsealedBatch, ValidatorHello, read_super_message,
    read_validator_message, write_super_message, write_validator_message,
};

/// Maximum size of a message about records, in bytes. The largest messages contain a small component, or the largest
/// batch that the settings allow with its certificate.
pub const MESSAGE_BYTES: usize = 10 << 20;
/// Maximum number of keys about which a validator asks a super at once.
pub const READERS: usize = 1_024;
/// Maximum size of an encoded record, in bytes.
const RECORD_BYTES: usize = RECORD_BODY + RECORD_HEADER + 256;
/// Maximum length of a text for people, in bytes.
const TEXT_BYTES: usize = 512;

/// Records that a node forwards to a super.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedRecords {
    /// Number of the call, which the answer repeats.
    pub call: u64,
    /// The node's signed message, which covers all records.
    pub forward: Forward,
    /// The records, in the order of the forward.
    pub records: Vec<Record>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardedRecordsAnswer {
    /// Number of the call.
    pub call: u64,
    /// The result of each record, or why none was accepted.
    pub results: Result<Vec<OrderResult>, RecordRejection>,
}

/// What a super, a validator or a bootstrap node says about itself. Texts have at most [`INFO_BYTES`] printable
/// characters.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct NodeInfo {
    /// `super`, `validator` or `bootstrap`.
    pub role: String,
    /// Display name; may be empty.
    pub name: String,
    /// Its software version.
    pub software: String,
    /// Its protocol version, `major.minor`.
    pub version: String,
    /// Its own REST address.
    pub rest: String,
}

/// Maximum length of each text in a [`NodeInfo`].
pub const INFO_BYTES: usize = 64;

/// Reads what a node says about itself.
pub fn read_node_info(from: pb::NodeInfo) -> Result<NodeInfo, Malformed> {
    let pb::NodeInfo { role, name, software, version, rest } = from;
    let [role, name, software, version, rest] = [role, name, software, version, rest].map(|text| {
        Alphabet::Printable.check(text, INFO_BYTES, "a text about a node that is too long or not printable")
    });
    Ok(NodeInfo { role: role?, name: name?, software: software?, version: version?, rest: rest? })
}

/// Writes what a node says about itself.
pub fn write_node_info(from: &NodeInfo) -> pb::NodeInfo {
    let NodeInfo { role, name, software, version, rest } = from.clone();
    pb::NodeInfo { role, name, software, version, rest }
}

/// A validator's request that another validator sign the same attestation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttestRequest {
    /// The attestation that the caller signed.
    pub attestation: Attestation,
    /// The caller's signature over it.
    pub signature: Signature,
}

/// A validator's signature of the attestation in an [`AttestRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attested {
    pub signature: Signature,
    pub time: SignedTime,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordWithProof {
    #[n(0)]
    pub record: SealedRecord,
    #[n(1)]
    pub proof: Proof,
    /// When it was ordered, ms since 1970.
    #[n(2)]
    pub ordered_ms: u64,
    /// Log index of its seal.
    #[n(3)]
    pub at: LogIndex,
}

impl RecordWithProof {
    /// The cluster incarnation that sealed it.
    pub const fn genesis(&self) -> Genesis {
        self.proof.certificate.attestation.cluster.genesis
    }

    /// Checks that the certificate covers the record and its time. It does not verify the signatures.
    pub fn check(&self) -> Result<(), ProofError> {
        self.proof.check(self.record.digest())?;
        self.record.check_body(&self.proof.verdict)?;
        self.proof.certificate.check_ordered_ms(self.ordered_ms)
    }

    /// About its size in a message, in bytes.
    pub fn bytes(&self) -> usize {
        /// A validator's key, twice, with its signatures of the attestation and of the times.
        const SIGNER_BYTES: usize = 2 * (32 + 64);
        let proof =
            self.proof.certificate.signatures.len() * SIGNER_BYTES + self.proof.path.len() * size_of::<Digest>();
        proof + self.record.whole().map_or(0, |record| record.payload.len())
    }

    /// Drops the body if the record is refused.
    pub fn withhold_if_refused(&mut self) {
        self.record.withhold_if_refused(&self.proof.verdict);
    }
}

/// A part of a stream of sealed batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SealedPart {
    /// A sealed batch with its records.
    Batch(Box<SealedBatch>),
    /// The validator has reached its limit of streams and sends no batches.
    TooManyStreams,
    /// Everything up to this log index was sent.
    SentUpTo(LogIndex),
}

pub(crate) fn encode<T: Encode<()>>(value: &T) -> Vec<u8> {
    to_bytes(value)
}

pub(crate) fn decode<T: for<'b> Decode<'b, ()>>(bytes: &[u8], what: &'static str) -> Result<T, Malformed> {
    let mut decoder = minicbor::Decoder::new(bytes);
    let value = decoder.decode().map_err(|_| Malformed(what))?;
    if decoder.position() == bytes.len() { Ok(value) } else { Err(Malformed(what)) }
}

pub(crate) fn read_digest(bytes: &[u8]) -> Result<Digest, Malformed> {
    bytes.try_into().map(Digest).map_err(|_| Malformed("a digest that is not 32 bytes"))
}

pub(crate) fn read_signature(bytes: &[u8]) -> Result<Signature, Malformed> {
    bytes.try_into().map(Signature).map_err(|_| Malformed("a signature that is not 64 bytes"))
}

fn check_name(text: String) -> Result<String, Malformed> {
    Alphabet::Plain.check(text, TEXT_BYTES, "a text that is too long or not printable")
}

fn check_error(text: String) -> Result<String, Malformed> {
    Alphabet::Any.check(text, TEXT_BYTES, "a text that is too long")
}

fn read_rejection(code: String, detail: String) -> Result<RecordRejection, Malformed> {
    Ok(RecordRejection { code: check_name(code)?.into(), detail: check_error(detail)? })
}

pub fn write_forwarded_records(from: &ForwardedRecords) -> pb::ForwardRecords {
    pb::ForwardRecords {
        call: from.call,
        forward: encode(&from.forward),
        records: from.records.iter().map(|record| to_bytes_sized(record, record.size_hint()).into()).collect(),
    }
}

/// Reads forwarded records. `sender` is the key of the sender, from TLS.
pub fn read_forwarded_records(from: &pb::ForwardRecords, sender: NodeId) -> Result<ForwardedRecords, Malformed> {
    let forward: Forward = decode(&from.forward, "a forward that cannot be read")?;
    if forward.ingress != sender {
        return Err(Malformed("another node's forward"));
    }
    if from.records.is_empty() || from.records.len() > FORWARD_RECORDS {
        return Err(Malformed("no records, or too many"));
    }
    if from.records.iter().any(|record| record.len() > RECORD_BYTES) {
        return Err(Malformed("a record that is too long"));
    }

    let records = from.records.iter().map(|record| decode(record, "a record that cannot be read"));
    Ok(ForwardedRecords { call: from.call, forward, records: records.collect::<Result<_, _>>()? })
}

pub fn write_forwarded_records_answer(from: &ForwardedRecordsAnswer) -> pb::OrderedRecords {
    use pb::ordered_records::{Answers, Refused, What};
    let what = match &from.results {
        Ok(answers) => What::Answers(Answers { answers: answers.iter().map(encode).collect() }),
        Err(why) => What::Refused(Refused { code: why.code.name().into(), detail: why.detail.clone() }),
    };
    pb::OrderedRecords { call: from.call, what: Some(what) }
}

pub fn read_forwarded_records_answer(from: pb::OrderedRecords) -> Result<ForwardedRecordsAnswer, Malformed> {
    use pb::ordered_records::What;

    let results = match from.what.ok_or(Malformed("no answer"))? {
        What::Answers(answers) if answers.answers.len() <= FORWARD_RECORDS => {
            let answers = answers.answers.iter().map(|answer| decode(answer, "an answer that cannot be read"));
            Ok(answers.collect::<Result<_, _>>()?)
        }
        What::Answers(_) => return Err(Malformed("too many answers")),
        What::Refused(refused) => Err(read_rejection(refused.code, refused.detail)?),
    };

    Ok(ForwardedRecordsAnswer { call: from.call, results })
}

/// Writes a request for another validator's signature.
pub fn write_attest_request(from: &AttestRequest) -> pb::AttestRequest {
    pb::AttestRequest {
        batch: from.attestation.batch,
        attestation: from.attestation.payload(),
        signature: from.signature.0.to_vec(),
    }
}

/// Reads a request for this validator's signature.
pub fn read_attest_request(from: &pb::AttestRequest) -> Result<AttestRequest, Malformed> {
    let attestation: Attestation = decode(&from.attestation, "an attestation that cannot be read")?;
    if attestation.batch != from.batch {
        return Err(Malformed("an attestation of another batch"));
    }
    Ok(AttestRequest { attestation, signature: read_signature(&from.signature)? })
}

/// Writes the answer to a request for a signature: a signature over the same attestation, or the reason why the
/// validator does not sign.
pub fn write_attest_answer(from: Result<Attested, String>) -> pb::AttestAnswer {
    use pb::attest_answer::{Not, What};
    let (what, time) = match from {
        Ok(Attested { signature, time }) => (What::Signature(signature.0.to_vec()), Some(encode(&time))),
        Err(why) => (What::Not(Not { why }), None),
    };
    pb::AttestAnswer { what: Some(what), time }
}

/// Reads the answer to a request for a signature.
pub fn read_attest_answer(from: pb::AttestAnswer) -> Result<Result<Attested, String>, Malformed> {
    use pb::attest_answer::What;
    match from.what.ok_or(Malformed("an empty answer"))? {
        What::Signature(bytes) => {
            let time = from.time.ok_or(Malformed("a signature without a time"))?;
            let time = decode(&time, "a time that cannot be read")?;
            Ok(Ok(Attested { signature: read_signature(&bytes)?, time }))
        }
        What::Not(not) => check_error(not.why).map(Err),
    }
}

/// Keeps the last [`RECORD_RANGES`] ranges. The receiver then takes the set for smaller than it is, which is safe.
fn limit_ranges(set: &RecordSet) -> RecordSet {
    set.ranges().rev().take(RECORD_RANGES).collect()
}

fn check_ranges(set: &RecordSet) -> Result<(), Malformed> {
    if set.ranges().len() > RECORD_RANGES { Err(Malformed("too many ranges of records")) } else { Ok(()) }
}

pub fn write_holdings(from: &Holdings) -> Vec<u8> {
    encode(&Holdings {
        stored: limit_ranges(&from.stored),
        deleted: limit_ranges(&from.deleted),
        as_of: from.as_of,
        withdrawn: from.withdrawn.as_ref().map(limit_ranges),
    })
}

pub fn read_holdings(bytes: &[u8]) -> Result<Holdings, Malformed> {
    let holdings: Holdings = decode(bytes, "ranges of records that cannot be read")?;
    [&holdings.stored, &holdings.deleted].into_iter().chain(&holdings.withdrawn).try_for_each(check_ranges)?;
    Ok(holdings)
}

/// The batches that a stream is to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// All batches of the current incarnation after this log index, and each new one.
    After(LogIndex),
    /// The batches of these records.
    Only(RecordSet),
}

pub fn write_follow_request(cluster: &str, wanted: &Wanted) -> pb::FollowRequest {
    let (after, wanted) = match wanted {
        Wanted::After(after) => (after.0, None),
        Wanted::Only(records) => (0, Some(encode(&limit_ranges(records)))),
    };
    pb::FollowRequest { cluster: cluster.into(), after, wanted }
}

pub fn read_follow_request(from: &pb::FollowRequest) -> Result<Wanted, Malformed> {
    let Some(wanted) = &from.wanted else { return Ok(Wanted::After(LogIndex(from.after))) };
    let wanted = decode(wanted, "ranges of records that cannot be read")?;
    check_ranges(&wanted)?;
    Ok(Wanted::Only(wanted))
}

/// Writes the body of a request that imports sealed batches.
pub fn write_import(batches: &[SealedBatch]) -> Vec<u8> {
    encode(&batches)
}

pub fn read_import(bytes: &[u8]) -> Result<Vec<SealedBatch>, Malformed> {
    decode(bytes, "sealed batches that cannot be read")
}

/// Writes a part of a stream of sealed batches.
pub fn write_sealed_part(from: &SealedPart) -> pb::SealedPart {
    use pb::sealed_part::{KeepNone, What};
    let what = match from {
        SealedPart::Batch(batch) => What::Batch(batch.to_cbor()),
        SealedPart::TooManyStreams => What::KeepNone(KeepNone {}),
        SealedPart::SentUpTo(at) => What::ToldTo(at.0),
    };
    pb::SealedPart { what: Some(what) }
}

/// Reads a part of a stream of sealed batches.
pub fn read_sealed_part(from: pb::SealedPart) -> Result<SealedPart, Malformed> {
    use pb::sealed_part::What;
    Ok(match from.what.ok_or(Malformed("an empty part"))? {
        What::Batch(bytes) => SealedPart::Batch(Box::new(decode(&bytes, "a sealed batch that cannot be read")?)),
        What::KeepNone(_) => SealedPart::TooManyStreams,
        What::ToldTo(at) => SealedPart::SentUpTo(LogIndex(at)),
    })
}

/// Writes a request for one record.
pub fn write_fetch_request(cluster: &str, digest: Digest, wait_ms: u64) -> pb::FetchRequest {
    pb::FetchRequest { cluster: cluster.into(), digest: digest.0.to_vec(), wait_ms }
}

/// Reads the digest in a request for one record.
pub fn read_fetch_request(from: &pb::FetchRequest) -> Result<Digest, Malformed> {
    read_digest(&from.digest)
}

/// The answer to a request for one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fetched {
    Found(Box<RecordWithProof>),
    Missing(Unsearched),
}

pub fn write_fetch_answer(from: &Fetched) -> pb::FetchAnswer {
    use pb::fetch_answer::{Missing, What};
    let what = match from {
        Fetched::Found(found) => What::Found(encode(found.as_ref())),
        Fetched::Missing(unsearched) => What::Missing(Missing { unsearched: Some(encode(unsearched)) }),
    };
    pb::FetchAnswer { what: Some(what) }
}

pub fn read_fetch_answer(from: pb::FetchAnswer) -> Result<Fetched, Malformed> {
    use pb::fetch_answer::What;
    match from.what.ok_or(Malformed("an empty answer"))? {
        What::Found(bytes) => Ok(Fetched::Found(Box::new(decode(&bytes, "a record that cannot be read")?))),
        What::Missing(missing) => {
            let unsearched = missing.unsearched.ok_or(Malformed("an answer without the unsearched records"))?;
            Ok(Fetched::Missing(decode(&unsearched, "ranges of records that cannot be read")?))
        }
    }
}

/// A record of a batch with its proof; `None` if `index` is out of range.
pub fn record_with_proof(batch: &SealedBatch, index: u32) -> Option<RecordWithProof> {
    record_with_shared_proofs(batch, &batch.proofs(), index)
}

/// Like [`record_with_proof`], but with the batch's proofs, so that callers compute them only once for several records.
pub fn record_with_shared_proofs(batch: &SealedBatch, proofs: &Proofs, index: u32) -> Option<RecordWithProof> {
    Some(RecordWithProof {
        record: batch.records.get(index as usize)?.clone(),
        proof: proofs.proof(index)?,
        ordered_ms: batch.ordered_ms,
        at: batch.log_index,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_without_a_record_must_say_what_was_not_searched() {
        let records = RecordSet::of(Genesis([1; 16]), 3..=9);
        let missing = Fetched::Missing(Unsearched { records, deleted: RecordSet::default() });
        assert_eq!(read_fetch_answer(write_fetch_answer(&missing)), Ok(missing));

        let bare = pb::fetch_answer::What::Missing(pb::fetch_answer::Missing { unsearched: None });
        let read = read_fetch_answer(pb::FetchAnswer { what: Some(bare) });
        assert_eq!(read, Err(Malformed("an answer without the unsearched records")));
    }

    #[test]
    fn a_super_can_read_the_level_in_a_hello_without_holdings() {
        let hello = pb::from_validator::Hello { cluster: "lab".into(), level: 8, ..Default::default() };
        let read = read_validator_message(pb::FromValidator { what: Some(pb::from_validator::What::Hello(hello)) });
        assert!(matches!(read, Ok(FromValidator::Hello(hello)) if hello.level.0 == 8));
    }

    #[test]
    fn a_signature_must_come_with_a_time() {
        let time = SignedTime { validator: NodeId([1; 32]), seen_ms: 7, signature: Signature([2; 64]) };
        let attested = Attested { signature: Signature([3; 64]), time };
        let answer = write_attest_answer(Ok(attested));
        assert_eq!(read_attest_answer(answer.clone()), Ok(Ok(attested)));

        let read = read_attest_answer(pb::AttestAnswer { time: None, ..answer });
        assert_eq!(read, Err(Malformed("a signature without a time")));
    }
}
