//! Messages between nodes about records, as plain types, and their conversion from and to protobuf.
//!
//! Invariant: a value that this module returns is well-formed and within its limits. The receiver must still verify its
//! digests and signatures.

use std::collections::BTreeSet;

use kernel::base::limits::{FORWARD_RECORDS, RECORD_BODY, RECORD_HEADER};
use kernel::policies::decide::LimitSettings;
use kernel::records::certificate::{Attestation, Proof};
use kernel::records::order::{Batch, BatchContents, OrderResult};
use kernel::records::record::{Forward, Record};
use kernel::records::seal::Seal;
use kernel::records::sealed_batch::{Proofs, SealedBatch};
use kernel::records::validators::{Evidence, Validators};
use kernel::{Digest, FeatureLevel, LogIndex, NodeId, Signature};
use minicbor::{Decode, Encode};

use crate::message::Malformed;
use crate::pb;
use crate::rejection::RecordRejection;
use crate::text::Alphabet;

/// Maximum size of a message about records, in bytes. The largest messages contain a component, or the largest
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

/// Why a collector got no quorum for a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnsealedBatch {
    pub batch: u64,
    /// The attempt to seal it.
    pub attempt: u32,
    /// Which signatures are missing, and why.
    pub reason: String,
}

impl UnsealedBatch {
    /// Creates the message. Cuts a reason that is too long to be sent.
    pub fn new(batch: u64, attempt: u32, mut reason: String) -> Self {
        reason.truncate(reason.floor_char_boundary(TEXT_BYTES));
        Self { batch, attempt, reason }
    }
}

/// A message from a validator to a super.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromValidator {
    /// The first message, sent once.
    Hello(ValidatorHello),
    /// Log index up to which the validator has stored all sealed batches.
    StoredUpTo(LogIndex),
    /// Whether the validator can run a signing policy.
    PolicyReadiness {
        policy: Digest,
        /// Why it cannot run the policy; `None` if it can.
        error: Option<String>,
    },
    /// A certificate with the signatures that it collected.
    Seal(Box<Seal>),
    /// A keep-alive.
    Alive,
    /// The validator was the collector of a batch and could not seal it.
    Unsealed(UnsealedBatch),
    /// Evidence that another validator signed two roots for one batch (equivocation).
    Evidence(Box<Evidence>),
}

/// The first message of a validator's stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorHello {
    /// `id#genesis`, or only the id on the first contact.
    pub cluster: String,
    /// Whether the validator's file of records is new, so that it does not know which roots it has signed.
    pub lacks_signed_roots: bool,
    /// Log index up to which the validator has stored all sealed batches.
    pub stored_up_to: LogIndex,
    /// Display name.
    pub name: String,
    /// Its software version.
    pub software: String,
    /// The highest feature level that it supports. Releases before level 8 send 0.
    pub level: FeatureLevel,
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

/// A message from a super to a validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToValidator {
    /// The validator is in the set.
    Welcome {
        /// `id#genesis`.
        cluster: String,
        /// Whether the validator was connected before. If its file of records is new, it may have signed roots that it
        /// does not know.
        was_connected: bool,
        /// Number of the last ordered batch.
        last_batch: u64,
    },
    /// The super rejects the validator and closes the stream.
    Refused(RecordRejection),
    /// Whether this super leads.
    IsLeader(bool),
    /// The set of validators, and the settings for signing.
    SigningSetup(Box<SigningSetup>),
    /// A signing policy that is staged or in use.
    Policy {
        digest: Digest,
        component: Vec<u8>,
        /// Its config, exactly in the form that was hashed.
        config: String,
    },
    /// A batch to judge.
    Batch(Box<Batch>, Box<BatchContents>),
    /// Makes the validator the collector of a batch's signatures.
    BecomeCollector { batch: u64, attempt: u32 },
    /// A sealed batch, with its certificate and without its records.
    Sealed(Box<Batch>),
    /// Answers a keep-alive.
    Alive,
}

/// The set of validators, and the settings for signing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningSetup {
    /// The set.
    pub validators: Validators,
    /// Number of signatures that seal a batch.
    pub quorum: u32,
    /// Time that a collector has to gather the signatures, ms.
    pub collect_timeout_ms: u64,
    /// The resource limits of signing policies.
    pub limits: LimitSettings,
    /// The digests of the cluster's signing policies. The validator may delete all others.
    pub policies: BTreeSet<Digest>,
}

/// A validator's request that another validator sign the same attestation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttestRequest {
    /// The attestation that the caller signed.
    pub attestation: Attestation,
    /// The caller's signature over it.
    pub signature: Signature,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordWithProof {
    #[n(0)]
    pub record: Record,
    #[n(1)]
    pub proof: Proof,
    /// When it was ordered, ms since 1970.
    #[n(2)]
    pub ordered_ms: u64,
    /// Log index of its seal.
    #[n(3)]
    pub at: LogIndex,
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
    // Encoding into memory does not fail.
    minicbor::to_vec(value).unwrap_or_default()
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
        records: from.records.iter().map(encode).collect(),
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

pub fn write_validator_message(from: &FromValidator) -> pb::FromValidator {
    use pb::from_validator::{Able, Alive, Hello, Unsealed, What};
    let what = match from {
        FromValidator::Hello(hello) => What::Hello(Hello {
            cluster: hello.cluster.clone(),
            fresh: hello.lacks_signed_roots,
            held_to: hello.stored_up_to.0,
            name: hello.name.clone(),
            software: hello.software.clone(),
            level: hello.level.0,
        }),
        FromValidator::StoredUpTo(at) => What::HeldTo(at.0),
        FromValidator::PolicyReadiness { policy, error } => {
            What::Able(Able { policy: policy.0.to_vec(), why_not: error.clone() })
        }
        FromValidator::Seal(seal) => What::Seal(encode(&**seal)),
        FromValidator::Alive => What::Alive(Alive { unsealed: None }),
        FromValidator::Unsealed(UnsealedBatch { batch, attempt, reason }) => {
            let unsealed = Unsealed { batch: *batch, attempt: *attempt, reason: reason.clone() };
            What::Alive(Alive { unsealed: Some(unsealed) })
        }
        FromValidator::Evidence(evidence) => What::Evidence(encode(&**evidence)),
    };
    pb::FromValidator { what: Some(what) }
}

pub fn read_validator_message(from: pb::FromValidator) -> Result<FromValidator, Malformed> {
    use pb::from_validator::What;
    Ok(match from.what.ok_or(Malformed("an empty message"))? {
        What::Hello(hello) => FromValidator::Hello(ValidatorHello {
            cluster: check_name(hello.cluster)?,
            lacks_signed_roots: hello.fresh,
            stored_up_to: LogIndex(hello.held_to),
            name: check_name(hello.name)?,
            software: check_name(hello.software)?,
            level: FeatureLevel(hello.level),
        }),
        What::HeldTo(at) => FromValidator::StoredUpTo(LogIndex(at)),
        What::Able(able) => FromValidator::PolicyReadiness {
            policy: read_digest(&able.policy)?,
            error: able.why_not.map(check_error).transpose()?,
        },
        What::Seal(seal) => FromValidator::Seal(Box::new(decode(&seal, "a certificate that cannot be read")?)),
        What::Alive(pb::from_validator::Alive { unsealed: None }) => FromValidator::Alive,
        What::Alive(pb::from_validator::Alive { unsealed: Some(unsealed) }) => {
            let reason = check_error(unsealed.reason)?;
            FromValidator::Unsealed(UnsealedBatch { batch: unsealed.batch, attempt: unsealed.attempt, reason })
        }
        What::Evidence(bytes) => FromValidator::Evidence(Box::new(decode(&bytes, "evidence that cannot be read")?)),
    })
}

/// Writes a super's message to a validator.
pub fn write_super_message(from: &ToValidator) -> pb::ToValidator {
    use pb::to_validator::{Alive, Batch, Lead, Policy, Refused, Welcome, What};
    let what = match from {
        ToValidator::Welcome { cluster, was_connected, last_batch } => {
            What::Welcome(Welcome { cluster: cluster.clone(), came: *was_connected, last_batch: *last_batch })
        }
        ToValidator::Refused(why) => {
            What::Refused(Refused { code: why.code.name().into(), detail: why.detail.clone() })
        }
        ToValidator::IsLeader(leads) => What::Leading(*leads),
        ToValidator::SigningSetup(set) => What::Set(pb::to_validator::Set {
            validators: encode(&set.validators),
            quorum: set.quorum,
            turn_ms: set.collect_timeout_ms,
            limits: encode(&set.limits),
            policies: set.policies.iter().map(|digest| digest.0.to_vec()).collect(),
        }),
        ToValidator::Policy { digest, component, config } => {
            What::Policy(Policy { digest: digest.0.to_vec(), component: component.clone(), config: config.clone() })
        }
        ToValidator::Batch(batch, contents) => {
            What::Batch(Batch { batch: encode(&**batch), contents: encode(&**contents) })
        }
        ToValidator::BecomeCollector { batch, attempt } => What::Lead(Lead { batch: *batch, attempt: *attempt }),
        ToValidator::Sealed(batch) => What::Sealed(encode(&**batch)),
        ToValidator::Alive => What::Alive(Alive {}),
    };
    pb::ToValidator { what: Some(what) }
}

pub fn read_super_message(from: pb::ToValidator) -> Result<ToValidator, Malformed> {
    use pb::to_validator::What;
    Ok(match from.what.ok_or(Malformed("an empty message"))? {
        What::Welcome(welcome) => ToValidator::Welcome {
            cluster: check_name(welcome.cluster)?,
            was_connected: welcome.came,
            last_batch: welcome.last_batch,
        },
        What::Refused(refused) => ToValidator::Refused(read_rejection(refused.code, refused.detail)?),
        What::Leading(leads) => ToValidator::IsLeader(leads),
        What::Set(set) => ToValidator::SigningSetup(Box::new(SigningSetup {
            validators: decode(&set.validators, "a set that cannot be read")?,
            quorum: set.quorum,
            collect_timeout_ms: set.turn_ms,
            limits: decode(&set.limits, "limits that cannot be read")?,
            policies: set.policies.iter().map(|bytes| read_digest(bytes)).collect::<Result<_, _>>()?,
        })),
        What::Policy(policy) => ToValidator::Policy {
            digest: read_digest(&policy.digest)?,
            component: policy.component,
            config: policy.config,
        },
        What::Batch(batch) => ToValidator::Batch(
            Box::new(decode(&batch.batch, "a batch that cannot be read")?),
            Box::new(decode(&batch.contents, "records that cannot be read")?),
        ),
        What::Lead(lead) => ToValidator::BecomeCollector { batch: lead.batch, attempt: lead.attempt },
        What::Sealed(bytes) => ToValidator::Sealed(Box::new(decode(&bytes, "a batch that cannot be read")?)),
        What::Alive(_) => ToValidator::Alive,
    })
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
pub fn write_attest_answer(from: Result<Signature, String>) -> pb::AttestAnswer {
    use pb::attest_answer::{Not, What};
    let what = match from {
        Ok(signature) => What::Signature(signature.0.to_vec()),
        Err(why) => What::Not(Not { why }),
    };
    pb::AttestAnswer { what: Some(what) }
}

/// Reads the answer to a request for a signature.
pub fn read_attest_answer(from: pb::AttestAnswer) -> Result<Result<Signature, String>, Malformed> {
    use pb::attest_answer::What;
    match from.what.ok_or(Malformed("an empty answer"))? {
        What::Signature(bytes) => read_signature(&bytes).map(Ok),
        What::Not(not) => check_error(not.why).map(Err),
    }
}

/// Writes a part of a stream of sealed batches.
pub fn write_sealed_part(from: &SealedPart) -> pb::SealedPart {
    use pb::sealed_part::{KeepNone, What};
    let what = match from {
        SealedPart::Batch(batch) => What::Batch(encode(&**batch)),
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

/// Writes the answer to a request for one record.
pub fn write_fetch_answer(from: Option<&RecordWithProof>) -> pb::FetchAnswer {
    use pb::fetch_answer::{Missing, What};
    pb::FetchAnswer { what: Some(from.map_or(What::Missing(Missing {}), |found| What::Found(encode(found)))) }
}

/// Reads the answer to a request for one record.
pub fn read_fetch_answer(from: pb::FetchAnswer) -> Result<Option<RecordWithProof>, Malformed> {
    use pb::fetch_answer::What;
    match from.what.ok_or(Malformed("an empty answer"))? {
        What::Found(bytes) => decode(&bytes, "a record that cannot be read").map(Some),
        What::Missing(_) => Ok(None),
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
