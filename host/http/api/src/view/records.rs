//! Records and their certificates as JSON.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use kernel::records::certificate::{Certificate, Proof};
use wire::records::RecordWithProof;

use super::SinceView;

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
    pub state: String,
    /// Number of the record's batch. It is absent once the record is sealed, because the certificate contains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<u64>,
    /// Why the record is not sealed yet: which signatures are missing. Only the leader knows the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsealed_reason: Option<String>,
    /// Time at which the record was ordered, ms since 1970.
    pub ordered_ms: u64,
    /// The JSON line that the author signed together with the body; null if it is not stored here.
    #[serde(deserialize_with = "Option::deserialize")]
    pub header: Option<String>,
    /// The body in base64; null if it is not stored here.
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
        let Certificate { attestation, signatures } = &proof.certificate;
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
        }
    }
}

impl RecordView {
    /// Converts a record with its proof.
    pub fn of(sealed: &RecordWithProof) -> Self {
        let record = &sealed.record;
        Self {
            digest: record.digest().to_string(),
            author: record.author.to_string(),
            sequence: sealed.proof.sequence(),
            state: sealed.proof.verdict.name().into(),
            batch: None,
            unsealed_reason: None,
            ordered_ms: sealed.ordered_ms,
            header: record.header().map(|line| String::from_utf8_lossy(line).into_owned()),
            body: Some(STANDARD.encode(record.body())),
            signature: record.signature.map(|signature| STANDARD.encode(signature.0)),
            certificate: Some(CertificateView::of(&sealed.proof)),
        }
    }
}

/// An accepted record.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Submitted {
    /// Digest that identifies the record: `sha256:` and 64 hex digits.
    pub digest: String,
    /// Sequence number of the record.
    pub sequence: u64,
    /// Number of the record's batch.
    pub batch: u64,
    /// `ordered`, `signed` or `refused`.
    pub state: Cow<'static, str>,
    /// Proof of the verdict; null until the record is sealed.
    pub certificate: Option<CertificateView>,
    /// Always null: the fee does not limit how long the record is stored.
    pub expires_ms: Option<u64>,
}

/// A page of sealed records.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RecordsPage {
    /// The records, ordered by sequence number. Missing numbers belong to batches that are not sealed or not stored
    /// here.
    pub records: Vec<RecordView>,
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
