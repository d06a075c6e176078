//! Records and their certificates as JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::model::records::{Certificate, Proof, Record, RecordSet, SignedTime};
use kernel::rules::records::fee::RecordFee;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::records::RecordWithProof;

use crate::directory::parse_genesis;
use crate::kinds::RecordState;
use crate::paging::SinceView;
use crate::typed::Typed;

/// A record with its certificate.
// Files of later releases may have more fields, so unknown ones are ignored. Every field that can be null must be present
// nevertheless: a misspelt `signature` must not make a record look as if it had none.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordView {
    /// Digest that identifies the record: `sha256:` and 64 hex digits.
    pub digest: String,
    /// The author's public key.
    pub author: String,
    /// Sequence number of the record.
    pub sequence: u64,
    /// `ordered`, `signed` or `refused`.
    #[schema(value_type = String)]
    pub state: Typed<RecordState>,
    /// Number of the record's batch. It is absent once the record is sealed, because the certificate contains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<u64>,
    /// Why the record is not sealed yet: which signatures are missing. Only the leader knows the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsealed_reason: Option<String>,
    /// Time at which the record was ordered, ms since 1970. It is proven only if the certificate has `times`.
    pub ordered_ms: u64,
    /// The JSON line that the author signed together with the body; null if it is not stored here.
    #[serde(deserialize_with = "Option::deserialize")]
    pub header: Option<String>,
    /// The body in base64; null if it is not stored here. Only validators have the body of a refused record, for an hour.
    #[serde(deserialize_with = "Option::deserialize")]
    pub body: Option<String>,
    /// The author's signature over header, newline and body, in base64; null if the node that accepted the record
    /// authored it.
    #[serde(deserialize_with = "Option::deserialize")]
    pub signature: Option<String>,
    /// Proof of the verdict; null until the record is sealed.
    #[serde(deserialize_with = "Option::deserialize")]
    pub certificate: Option<CertificateView>,
}

/// The proof that a quorum signed or refused a record. Check it with `pingward verify`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CertificateView {
    /// The cluster, as `id#genesis`.
    pub cluster: String,
    /// Number of the batch.
    pub batch: u64,
    /// Number of the attempt to sign the batch, from 0.
    pub attempt: u32,
    /// Version of the validator set that the signatures belong to.
    pub set_version: u64,
    /// Digest of the signing policy.
    pub policy: String,
    /// Sequence number of the batch's first record.
    pub first_sequence: u64,
    /// Number of records in the batch.
    pub count: u32,
    /// Position of the record in the batch, from 0.
    pub index: u32,
    /// `signed` or `refused`.
    pub verdict: String,
    /// Why the record is refused; empty if it is signed.
    pub reason: String,
    /// The Merkle root that the validators signed.
    pub root: String,
    /// Merkle path from the record's leaf to the root.
    pub path: Vec<String>,
    /// The signatures of a quorum.
    pub signatures: Vec<SignatureView>,
    /// When a quorum saw the record. Absent if supers or validators of a release before 0.10.0 sealed it, or if such a
    /// node has stored it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub times: Vec<SignedTimeView>,
}

/// A validator's signature of a batch's `ordered_ms`, and of its own time.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignedTimeView {
    /// Public key of the validator.
    pub validator: String,
    /// The time of the validator's own clock when it signed, ms since 1970.
    pub seen_ms: u64,
    /// The signature: 64 bytes in base64.
    pub signature: String,
}

impl SignedTimeView {
    fn of(time: &SignedTime) -> Self {
        let signature = STANDARD.encode(time.signature.0);
        Self { validator: time.validator.to_string(), seen_ms: time.seen_ms, signature }
    }
}

/// Records with consecutive sequence numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecordRange {
    /// Genesis of the cluster incarnation that sealed them.
    pub genesis: String,
    /// The first sequence number.
    pub first: u64,
    /// The last sequence number.
    pub last: u64,
}

impl RecordRange {
    /// Converts a set.
    pub fn all_of(set: &RecordSet) -> Vec<Self> {
        let ranges = set.ranges();
        ranges
            .map(|(genesis, range)| Self { genesis: genesis.to_string(), first: *range.start(), last: *range.end() })
            .collect()
    }

    /// Converts ranges to a set. Leaves out those whose genesis cannot be read.
    pub fn to_set(ranges: &[Self]) -> RecordSet {
        ranges.iter().filter_map(|range| Some((parse_genesis(&range.genesis)?, range.first..=range.last))).collect()
    }
}

/// The result of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportedRecords {
    /// Number of records that the node has verified and stored.
    pub imported: u64,
    /// Number of records that the node had already.
    pub already_stored: u64,
    /// Number of records that are not stored because of `records.keep_bytes` or `records.keep_days`.
    pub beyond_limits: u64,
    /// All records that those limits exclude after this request. They can include records of earlier requests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted: Vec<RecordRange>,
    /// The batches that the node has refused; only in the `result` of the problem `not_imported`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RefusedBatch>,
}

/// A batch of an import that the node has refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RefusedBatch {
    /// The records of the batch.
    pub records: RecordRange,
    /// Why the batch is not stored.
    pub reason: ImportRefusal,
}

/// Why a node refuses a batch of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum ImportRefusal {
    /// The node does not know the incarnation that sealed the batch.
    #[error("the node does not know the cluster or incarnation that sealed them")]
    OtherCluster,
    /// The node does not know the version of the set that the certificate names.
    #[error("the node does not know the set of validators that signed them")]
    UnknownSet,
    /// An admin has withdrawn that set.
    #[error("an admin has withdrawn the set of validators that signed them")]
    WithdrawnSet,
    /// That set has ended, and never sealed these numbers or times.
    #[error("the set of validators that signed them has ended, and never sealed them")]
    OutsideTenure,
    /// No quorum of that set has signed these records.
    #[error("their certificate is not signed by a quorum of the validators")]
    BadCertificate,
    /// The log has not reached the place of the batch, or no super answers.
    #[error("no super confirms that the log has reached their place")]
    UnknownPlace,
    /// The node stores the batch at another place, or another batch at its place.
    #[error("their place contradicts the records that the node stores")]
    Conflict,
    /// A reason of another release.
    #[error("the node has refused them for a reason that this release does not know")]
    #[serde(other)]
    Other,
}

/// A validator's signature of a batch or a statement.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SignatureView {
    /// Public key of the validator.
    pub validator: String,
    /// The signature: 64 bytes in base64.
    pub signature: String,
}

impl CertificateView {
    /// Converts a proof.
    pub fn of(proof: &Proof) -> Self {
        let Certificate { attestation, signatures, times } = &proof.certificate;
        Self {
            cluster: attestation.cluster.to_string(),
            batch: attestation.batch,
            attempt: attestation.attempt,
            set_version: attestation.set_version,
            policy: attestation.policy.to_string(),
            first_sequence: attestation.first_sequence,
            count: attestation.count,
            index: proof.index,
            verdict: proof.verdict.name().into(),
            reason: proof.verdict.reason().into(),
            root: attestation.root.to_string(),
            path: proof.path.iter().map(ToString::to_string).collect(),
            signatures: signatures
                .iter()
                .map(|(validator, signature)| SignatureView {
                    validator: validator.to_string(),
                    signature: STANDARD.encode(signature.0),
                })
                .collect(),
            times: times.iter().flat_map(|times| &times.signers).map(SignedTimeView::of).collect(),
        }
    }
}

impl RecordView {
    /// Converts a record with its proof.
    pub fn of(sealed: &RecordWithProof) -> Self {
        let whole = sealed.record.whole();
        Self {
            digest: sealed.record.digest().to_string(),
            author: sealed.record.author().to_string(),
            sequence: sealed.proof.sequence(),
            state: RecordState::of(&sealed.proof.verdict).into(),
            batch: None,
            unsealed_reason: None,
            ordered_ms: sealed.ordered_ms,
            header: whole.and_then(header_text),
            body: whole.map(|record| STANDARD.encode(record.body())),
            signature: whole.and_then(signature_text),
            certificate: Some(CertificateView::of(&sealed.proof)),
        }
    }
}

/// The field `header` of a record.
pub fn header_text(record: &Record) -> Option<String> {
    record.header().map(|line| String::from_utf8_lossy(line).into_owned())
}

/// The field `signature` of a record.
pub fn signature_text(record: &Record) -> Option<String> {
    record.signature.map(|signature| STANDARD.encode(signature.0))
}

/// The price of a record, which the reward policy sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RecordFeeView {
    /// Points for each record.
    pub each: u32,
    /// Further points for each started KiB of its body.
    pub per_kib: u32,
}

impl RecordFeeView {
    /// The fee in words, such as `5 points plus 2 per KiB`; `None` if records are free.
    pub fn text(self) -> Option<String> {
        (self != Self::default()).then(|| RecordFee { each: self.each, per_kib: self.per_kib }.to_string())
    }
}

/// An accepted record. Once it has a certificate, `pingward verify` checks this receipt together with the body.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Submitted {
    /// Digest that identifies the record: `sha256:` and 64 hex digits.
    pub digest: String,
    /// Sequence number of the record.
    pub sequence: u64,
    /// Number of the record's batch.
    pub batch: u64,
    /// `ordered`, `signed` or `refused`.
    #[schema(value_type = String)]
    pub state: Typed<RecordState>,
    /// Proof of the verdict; null until the record is sealed.
    pub certificate: Option<CertificateView>,
    /// Points that the author has paid, once, and also for a refused record. Null if it is not known: for a repetition
    /// after the record's expiry.
    #[serde(default)]
    pub fee: Option<i64>,
    /// Always null: the fee does not limit how long the record is stored.
    pub expires_ms: Option<u64>,
    /// The author's public key.
    #[serde(default)]
    pub author: Option<String>,
    /// The JSON line that the author signed together with the body.
    #[serde(default)]
    pub header: Option<String>,
    /// The author's signature, in base64; null if the node that accepted the record authored it.
    #[serde(default)]
    pub signature: Option<String>,
    /// Time at which the record was ordered, ms since 1970; null until the record is sealed.
    #[serde(default)]
    pub ordered_ms: Option<u64>,
}

/// A page of sealed records.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RecordsPage {
    /// The records, ordered by cluster incarnation and then by sequence number.
    pub records: Vec<RecordView>,
    /// `false` if sealed records that belong on this page may be missing, because this node does not have them.
    pub complete: Option<bool>,
    /// Why the page is not complete; absent if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<super::MissingRecords>,
    /// Sequence number of the first record before the end of this page that is not sealed yet, or that this node
    /// has yet to fetch. To get it, continue before this number. Absent on a super, whose list has the waiting records too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u64>,
    /// Value of `after` for the next page; null on the last one.
    pub next: Option<String>,
    /// Value of `before` for the previous page, which has older records; absent on the oldest one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<String>,
    /// Since when records are stored here; absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<SinceView>,
    /// Position of the last item. Only present if `after` is beyond it, because the cluster was restored from a backup
    /// or this super is behind. Reload the list, then continue after this position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<String>,
}

/// The recent flow of records.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct RecordSummary {
    /// Number of records that are ordered and not sealed yet.
    pub waiting: u64,
    /// Sealed records per second, by the time of their ordering. It covers the last minute, or the latest 256 sealed
    /// batches if they took less time.
    pub sealed_per_second: f64,
    /// Number of records that `refusals` covers: those of the latest 256 sealed batches whose verdicts are still stored.
    pub examined: u64,
    /// The 100 most frequent reasons for which these records were refused, most frequent first.
    pub refusals: Vec<RefusalCount>,
}

/// How often records were refused for one reason.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct RefusalCount {
    /// The signing policy's reason.
    pub reason: String,
    /// Number of records.
    pub records: u64,
}
