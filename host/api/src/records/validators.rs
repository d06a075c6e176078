//! The set of validators as JSON.

use kernel::NodeId;
use kernel::model::records::SignedAttestation;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::RecordRange;
use crate::envelope::from_base64;
use crate::problem::{Code, Problem};
use crate::typed::Typed;

/// The set of validators, and the state of the records.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ValidatorsView {
    /// Version of the set; 0 if there never was a validator.
    pub version: u64,
    /// Number of signatures that seal a batch.
    pub quorum: usize,
    /// Number of validators that can fail while records are still sealed.
    pub tolerates: usize,
    /// The validators, ordered by public key. The collectors of batches are selected in this order.
    pub validators: Vec<ValidatorView>,
    /// Sequence number of the last ordered record; 0 if there is none.
    pub last_sequence: u64,
    /// Number of records that a quorum signed.
    pub signed: u64,
    /// Number of records that a quorum refused.
    pub refused: u64,
    /// Number of batches that are ordered and not sealed yet.
    pub pending_batches: usize,
    /// Batches that get no quorum. Only the leader knows them.
    pub stuck: Vec<u64>,
    /// Why batches are not sealed yet. Only the leader knows it.
    pub unsealed: Vec<UnsealedView>,
    /// The copies that the validators have of the sealed records.
    pub copies: Option<CopiesView>,
}

/// The copies of the sealed records of all cluster incarnations.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CopiesView {
    /// Number of sealed records.
    pub sealed: u64,
    /// Number of validators that should store each record.
    pub wanted: usize,
    /// Number of records that have a copy, but fewer than wanted.
    pub scarce: u64,
    /// Number of records that no validator stores. Those that validators have deleted by their limits do not count,
    /// nor those whose loss an admin has accepted.
    pub lost: u64,
    /// The lost records.
    pub lost_ranges: Vec<RecordRange>,
    /// The records that have no copy on purpose, by the validators' latest reports. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up_ranges: Vec<RecordRange>,
}

/// Why a batch is not sealed yet.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UnsealedView {
    /// Number of the batch.
    pub batch: u64,
    /// Public key of the validator that tried to collect the signatures last.
    #[schema(value_type = String)]
    pub collector: Typed<NodeId>,
    /// Which signatures are missing, and why.
    pub reason: String,
}

/// A validator.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ValidatorView {
    /// Public key of the validator.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// gRPC address, `host:port`.
    pub address: String,
    /// Whether it is connected to this super.
    pub connected: bool,
    /// Whether it is connected to the leader, which needs it to seal records. Null without fresh word of the leader.
    pub connected_to_leader: Option<bool>,
    /// Whether it has reported that it cannot write its records, so that it signs none. Absent if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cannot_write: bool,
    /// Number of sealed records that it stores, by its last report. Null if it has not connected since this super
    /// started.
    pub records_stored: Option<u64>,
    /// Number of sealed records that it lacks, apart from those beyond its limits; null as above.
    pub records_missing: Option<u64>,
}

/// A validator to add.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddValidator {
    /// Public key of the validator, 64 hex digits.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// gRPC address at which other validators and followers reach it, `host:port`.
    pub address: String,
    /// Display name. If it is empty, a validator of the set keeps its name.
    #[serde(default)]
    pub name: String,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The batches to retry.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RetryBody {
    /// Number of one batch. Give either this or `all`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<u64>,
    /// Retry every unsealed batch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The set of validators to reopen.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReopenSetBody {
    /// A set of an earlier incarnation, as `"GENESIS:3"`.
    pub set: String,
    /// The new end for all sets of that incarnation, ms since 1970. Required if it has no end; otherwise that stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// The sets of validators to withdraw, or to reinstate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetsBody {
    /// Each is a version such as `"3"`, or `"GENESIS:3"` for a set of an earlier incarnation; from 1 to 1,000.
    pub sets: Vec<String>,
    /// Reason for the change log, at most 200 characters.
    pub reason: String,
}

/// Two conflicting attestations of one validator.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EvidenceBody {
    /// Public key of the validator, 64 hex digits.
    #[schema(value_type = String)]
    pub validator: Typed<NodeId>,
    /// The first attestation.
    pub one: AttestedBody,
    /// The second attestation.
    pub other: AttestedBody,
}

/// A signed attestation.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AttestedBody {
    /// The payload, CBOR in base64; its type is `application/vnd.pingward.attestation+cbor`.
    pub payload: String,
    /// The signature: 64 bytes in base64.
    pub signature: String,
}

impl AttestedBody {
    /// `field` is the name by which errors refer to this attestation.
    pub fn decode(&self, field: &str) -> Result<SignedAttestation, Problem> {
        let wrong = |what: &str| Problem::new(Code::BadJson, format!("{field}.{what}"));
        let payload = from_base64(&self.payload).ok_or_else(|| wrong("payload: not valid base64"))?;
        let signature = from_base64(&self.signature).and_then(|bytes| bytes.try_into().ok());
        let signature: [u8; 64] = signature.ok_or_else(|| wrong("signature: expected 64 bytes in base64"))?;
        Ok(SignedAttestation { payload, signature: kernel::Signature(signature) })
    }
}
