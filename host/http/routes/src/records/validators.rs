//! The set of validators, the directory, and evidence against a validator.

use api::envelope::from_base64;
use api::problem::{Code, Problem};
use api::request::{AddValidator, Reason, RetryBody};
use api::view::{Changed, UnsealedView, ValidatorView, ValidatorsView};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::records::validators::{Evidence, SignedAttestation, Validator};
use kernel::{Command, NodeId, Operation, Reply};
use rest::input::{JsonBody as Body, QueryParams, ReadQuery, parse_id};
use serde::Deserialize;
use supernode::records::hub::CollectorFailure;
use utoipa::ToSchema;

use crate::App;
use crate::conditions::{ChangeAuthor, Tagged};
use crate::operate::{apply_change, unexpected_reply};
use crate::path::PathParam;
use crate::response::ChangeResponse;

/// Returns the set of validators, and the state of the records.
#[utoipa::path(get, path = "/v1/validators", tag = "records", params(ReadQuery), responses((status = 200, body = ValidatorsView)))]
pub async fn validators(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<Tagged<ValidatorsView>, Problem> {
    let (streams, stuck, unsealed) = {
        let hub = &app.part.hub;
        (hub.streams(), hub.stuck(), hub.unsealed())
    };
    let freshness = app.await_freshness(query.level()).await?;
    let read = app.read(freshness, move |state| {
        let set = &state.validators.set;
        let counters = &state.meta.records;
        let view = ValidatorsView {
            version: state.validators.version,
            quorum: state.quorum(),
            tolerates: set.len() - state.quorum(),
            validators: set
                .iter()
                .map(|validator| ValidatorView {
                    node: validator.node.to_string(),
                    name: api::view::non_empty(&validator.name),
                    address: validator.address.clone(),
                    connected: streams.contains(&validator.node),
                })
                .collect(),
            last_sequence: counters.sequence,
            signed: counters.signed,
            refused: counters.refused,
            pending_batches: state.record_index.pending.len(),
            stuck,
            unsealed: unsealed
                .into_iter()
                .map(|(batch, CollectorFailure { collector, reason })| UnsealedView {
                    batch,
                    collector: collector.to_string(),
                    reason,
                })
                .collect(),
        };
        (Some(state.validators_tag()), view)
    });
    Ok(Tagged::uncached(read.await?))
}

/// Adds a validator to the set, or changes the name or address of an existing one.
///
/// The new set signs all batches that are not sealed yet.
#[utoipa::path(post, path = "/v1/validators", operation_id = "add_validator", tag = "records", request_body = AddValidator,
    responses((status = 200, body = Changed), (status = 409, description = "wrong_role, full")))]
pub async fn add(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<AddValidator>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let node: NodeId = parse_id("node", &body.node)?;
    let wrong = |why: &str| Problem::new(Code::BadJson, format!("address: {why}"));
    let address = config::parse_address(&body.address).map_err(|why| wrong(&why.to_string()))?;
    if address.key.is_some_and(|key| key != node) {
        return Err(wrong("its key differs from `node`"));
    }
    let address = config::PeerAddress { key: None, ..address }.to_string();
    let validator = Validator { node, name: body.name, address, has_connected: false };
    apply_change(&app, by, body.reason, Operation::AddValidator(validator)).await
}

/// Removes a validator from the set.
///
/// The new set signs all batches that are not sealed yet.
#[utoipa::path(delete, path = "/v1/validators/{node}", operation_id = "remove_validator", tag = "records", request_body = Reason,
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits")),
    responses((status = 200, body = Changed), (status = 404, description = "unknown_validator")))]
pub async fn remove(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    Body(body): Body<Reason>,
) -> Result<ChangeResponse<Changed>, Problem> {
    apply_change(&app, by, body.reason, Operation::RemoveValidator(node)).await
}

/// Starts another attempt at one unsealed batch or at all of them, under the active signing policy.
#[utoipa::path(post, path = "/v1/records/retry", tag = "records", request_body = RetryBody,
    responses((status = 200, body = Changed), (status = 404, description = "unknown_batch")))]
pub async fn retry(
    by: ChangeAuthor,
    State(app): State<App>,
    Body(body): Body<RetryBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let operation = match (body.batch, body.all) {
        (Some(batch), false) => Operation::RetryBatch(batch),
        (None, true) => Operation::RetryBatches,
        (Some(_), true) | (None, false) => return Err(Problem::new(Code::BadJson, "give either `batch` or `all`")),
    };
    apply_change(&app, by, body.reason, operation).await
}

/// Two conflicting attestations of one validator.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EvidenceBody {
    /// Public key of the validator, 64 hex digits.
    pub validator: String,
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

/// Reports equivocation: a validator signed two roots for the same batch and attempt.
///
/// Any client can report it. The validator is removed from the set.
#[utoipa::path(post, path = "/v1/evidence", tag = "records", request_body = EvidenceBody,
    responses((status = 200, body = Changed),
        (status = 409, description = "unsigned: the evidence does not prove equivocation"),
        (status = 404, description = "unknown_validator")))]
pub async fn evidence(
    State(app): State<App>,
    Body(body): Body<EvidenceBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let group = &app.part.group;
    let attested = |field: &str, body: &AttestedBody| {
        let wrong = |what: &str| Problem::new(Code::BadJson, format!("{field}.{what}"));
        let payload = from_base64(&body.payload).ok_or_else(|| wrong("payload: not valid base64"))?;
        let signature = from_base64(&body.signature).and_then(|bytes| bytes.try_into().ok());
        let signature: [u8; 64] = signature.ok_or_else(|| wrong("signature: expected 64 bytes in base64"))?;
        Ok::<_, Problem>(SignedAttestation { payload, signature: kernel::Signature(signature) })
    };
    let evidence = Evidence {
        validator: parse_id("validator", &body.validator)?,
        first: attested("one", &body.one)?,
        second: attested("other", &body.other)?,
        now_ms: group.now_ms(),
    };
    // Invalid evidence is rejected before it reaches the log.
    evidence.check().map_err(|why| Problem::new(Code::Unsigned, why.to_string()))?;
    let reply = group.propose(Command::Evidence(Box::new(evidence))).await??;
    let Reply::Changed { count } = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, Changed { changed: count }))
}
