//! The route that submits a record.

use std::sync::LazyLock;
use std::time::Duration;

use api::kinds::RecordState;
use api::problem::{Code, Problem};
use api::records::{CertificateView, Submitted, header_text, signature_text};
use api::{header, op};
use axum::Json;
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_ENCODING, TRANSFER_ENCODING};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use kernel::base::limits::RECORD_BODY;
use kernel::model::records::Record;
use kernel::{ClusterId, Digest};
use rest::access::{Caller, reject_cross_site};
use rest::idempotency::IdempotencyKey;
use rest::input::{BODY_BYTES, QueryParams, body};
use rest::repeats::RepeatMark;
use rest::signed::{UnverifiedPayload, is_opaque, read_envelope, read_well_formed_envelope};
use rest::{App, Route, RouteTable, Routes, Served as _};
use serde::Deserialize;
use tokio::time::{Instant, sleep, sleep_until};
use utoipa::{IntoParams, ToSchema};
use wire::records::RecordWithProof;

use crate::reader::find_stored;
use crate::record_keys::{OrderedRecord, order_or_find, other_cluster_hint, submit_once, submit_signed_once};
use crate::{RecordsPart, import};

pub fn routes() -> Vec<Route<RecordsApp>> {
    vec![
        op::SubmitRecord::route(submit).query::<SubmitQuery>(),
        op::ImportRecords::route(import::import_records),
        op::ImportKeys::route(import::import_keys),
    ]
}

/// How long a record without the author's signature is valid, unless it has an `Idempotency-Key` or `expires_ms`.
const UNSIGNED_VALIDITY_MS: u64 = 10 * 60 * 1_000;
/// Maximum wait for a record to be sealed. The response timeout reduces it to 25 s.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// A node whose stream is current waits this long for its own store, before it also asks a validator.
const STORE_WAIT: Duration = Duration::from_secs(2);
/// Wait before the validators are asked again.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// The state of these routes.
#[derive(Clone)]
pub struct RecordsApp {
    app: App,
    pub(crate) part: RecordsPart,
}

impl AsRef<App> for RecordsApp {
    fn as_ref(&self) -> &App {
        &self.app
    }
}

impl RecordsPart {
    /// The routes of a node that accepts records.
    pub fn routes(&self, app: &App) -> Routes {
        static TABLE: LazyLock<RouteTable<RecordsApp>> = LazyLock::new(|| RouteTable::new(routes()));
        TABLE.with_state(RecordsApp { app: app.clone(), part: self.clone() })
    }
}

/// Parameters of a submission.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SubmitQuery {
    /// `sealed`: respond when a quorum has signed or refused the record, with the certificate, but after at most 25 s.
    #[param(inline)]
    pub wait: Option<Wait>,
    /// For a body without a signature: the record's expiry, ms since 1970 and at most 24 hours ahead. With an
    /// `Idempotency-Key` as its nonce, the client then knows the digest, and can repeat the request at any time.
    pub expires_ms: Option<u64>,
}

/// The event to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Wait {
    /// A quorum has signed or refused the record.
    Sealed,
}

pub async fn submit(
    caller: Caller,
    State(RecordsApp { app, part }): State<RecordsApp>,
    QueryParams(query): QueryParams<SubmitQuery>,
    headers: HeaderMap,
    repeat: RepeatMark,
    request: Request,
) -> Result<Response, Problem> {
    let part = &part;
    reject_encoding(&headers)?;
    // `rest::serve` lets the pages of allowed origins through to this route, but only for signed records.
    let same_site = reject_cross_site(&request);
    let body = body(request, BODY_BYTES).await.map_err(|problem| match problem.code {
        Code::BodyTooLarge => too_large(None),
        _ => problem,
    })?;

    // On a busy node, the sealed batch can arrive before this task sees the super's answer.
    let new_batches = query.wait.map(|Wait::Sealed| part.feed.subscribe());
    let mut may_be_repeated = true;

    let ordered = match read_signed_record(part, &headers, &body)? {
        Some(_) if query.expires_ms.is_some() => {
            let problem = Problem::new(Code::BadQuery, "expires_ms: a signed record has its expiry in its header");
            return Err(problem.hint("leave out this parameter"));
        }
        Some(record) => match IdempotencyKey::read(&headers)? {
            Some(key) => {
                let sent = record.digest();
                let ordered = Box::pin(submit_signed_once(part, app.context().node, &key, record)).await?;
                if ordered.record.digest() != sent {
                    repeat.set();
                }
                ordered
            }
            None => submit_record(part, &app, record).await?,
        },
        None => {
            same_site?;
            check_unsigned(part, caller, &body)?;
            match (IdempotencyKey::read(&headers)?, query.expires_ms) {
                (Some(key), None) => {
                    let author = app.context().node;
                    let now_ms = part.ingress.now_ms();
                    Box::pin(submit_once((part, &*part.keys), author, &key, &body, now_ms)).await?
                }
                (key, expires_ms) => {
                    let nonce = key.map(|key| key.nonce(header::NONCE_CHARS));
                    may_be_repeated = nonce.is_some();
                    submit_record(part, &app, create_record(part, &app, nonce, expires_ms, &body)?).await?
                }
            }
        }
    };

    part.accepted.add(&ordered);
    let OrderedRecord { record, sequence, batch, fee } = ordered;
    let digest = record.digest();
    let mut response = Submitted {
        digest: digest.to_string(),
        sequence,
        batch,
        state: RecordState::Ordered.into(),
        certificate: None,
        fee: fee.map(|fee| fee.0),
        expires_ms: None,
        author: Some(record.author.to_string()),
        header: header_text(&record),
        signature: signature_text(&record),
        ordered_ms: None,
    };

    // A node that is stopping would cut a request that still waits, and the client would not get its sequence number.
    if let Some(new_batches) = new_batches
        && let Some(stopping) = app.context().events.closed()
    {
        let timeout = MAX_WAIT.min(app.response_timeout / 6 * 5);
        let stored = new_batches.wait_or_search(digest, may_be_repeated, move || find_stored(part, digest));
        let sealed = tokio::select! {
            biased;
            sealed = wait_until_sealed(part, digest, stored, timeout) => sealed?,
            () = stopping => None,
        };
        if let Some(sealed) = sealed {
            response.state = RecordState::of(&sealed.proof.verdict).into();
            response.ordered_ms = Some(sealed.ordered_ms);
            response.certificate = Some(CertificateView::of(&sealed.proof));
            return Ok((StatusCode::CREATED, Json(response)).into_response());
        }
    }

    Ok((StatusCode::ACCEPTED, Json(response)).into_response())
}

/// A record is permanent, so compressed bytes must not become one by mistake.
fn reject_encoding(headers: &HeaderMap) -> Result<(), Problem> {
    for (name, harmless) in [(CONTENT_ENCODING, "identity"), (TRANSFER_ENCODING, "chunked")] {
        let lists = headers.get_all(&name).iter().map(|list| String::from_utf8_lossy(list.as_bytes()));
        for list in lists {
            if list.split(',').map(str::trim).any(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case(harmless))
            {
                return Err(Problem::new(Code::BodyEncoded, format!("the header {name} may only be `{harmless}`")));
            }
        }
    }
    Ok(())
}

async fn submit_record(part: &RecordsPart, app: &App, record: Record) -> Result<OrderedRecord, Problem> {
    order_or_find(part, app.context().node, record).await?.map_err(Problem::from)
}

/// `bytes` is the size of the record's body; `None` if the request was too large to be read.
fn too_large(bytes: Option<usize>) -> Problem {
    let size = bytes.map_or_else(|| "more".into(), |bytes| bytes.to_string());
    Problem::new(Code::BodyTooLarge, format!("a record's body has at most {RECORD_BODY} bytes, this one has {size}"))
        .hint("split it into several records, or record its digest and store the data elsewhere")
        .with("limit_bytes", RECORD_BODY as u64)
}

/// Reads a record that its author has signed; `None` if the body is not an envelope.
fn read_signed_record(part: &RecordsPart, headers: &HeaderMap, body: &[u8]) -> Result<Option<Record>, Problem> {
    let signed = if is_opaque(headers) { read_well_formed_envelope(body) } else { read_envelope(body) }.transpose()?;
    let cluster = known_cluster(part)?;
    let Some(UnverifiedPayload { signer, payload, signature }) = signed else { return Ok(None) };
    let record = Record::new(signer, payload, Some(signature));

    header::read(&record, &cluster).map_err(|why| match why {
        header::BadRecord::OtherCluster(named) => Problem::new(
            Code::WrongCluster,
            format!("the record is signed for `{named}`, but this cluster is `{cluster}`"),
        )
        .hint(other_cluster_hint(&record))
        .with("cluster", cluster.to_string()),
        header::BadRecord::BodyTooLong(bytes) => too_large(Some(bytes)),
        why @ (header::BadRecord::NoHeader | header::BadRecord::BadHeader(_)) => {
            Problem::new(Code::BadPayload, why.to_string())
        }
    })?;

    // This verifies the signature on this thread: that takes 0.05 ms, as long as a switch to another thread.
    if !record.is_signed() {
        return Err(Problem::of(Code::BadSignature));
    }
    Ok(Some(record))
}

/// Checks that this node may author a record with this body.
fn check_unsigned(part: &RecordsPart, caller: Caller, body: &[u8]) -> Result<(), Problem> {
    if !caller.is_operator() && !part.accepts_raw {
        return Err(Problem::of(Code::SignIt));
    }
    if body.len() > RECORD_BODY {
        return Err(too_large(Some(body.len())));
    }
    Ok(())
}

/// Creates a record whose author is this node.
fn create_record(
    part: &RecordsPart,
    app: &App,
    nonce: Option<String>,
    expires_ms: Option<u64>,
    body: &[u8],
) -> Result<Record, Problem> {
    let expires_ms = expires_ms.unwrap_or_else(|| part.ingress.now_ms().saturating_add(UNSIGNED_VALIDITY_MS));
    header::create_record(app.context().node, &known_cluster(part)?, nonce, expires_ms, body)
        .map_err(|error| Problem::new(Code::Internal, format!("no randomness: {error}")))
}

pub(super) fn known_cluster(part: &RecordsPart) -> Result<ClusterId, Problem> {
    part.cluster.borrow().clone().ok_or_else(|| {
        Problem::new(Code::NoValidators, "this node has not received the validator set from a super yet")
    })
}

/// Waits until a record is `stored` here, or a validator has its seal; `None` after the timeout.
async fn wait_until_sealed(
    part: &RecordsPart,
    digest: Digest,
    stored: impl Future<Output = Result<RecordWithProof, Problem>>,
    timeout: Duration,
) -> Result<Option<RecordWithProof>, Problem> {
    let deadline = Instant::now() + timeout;

    // The node may have no stream, or one that is behind, or it may have deleted the record.
    let fetched = async {
        let Some(sync) = part.sync.borrow().clone() else { return std::future::pending().await };
        if sync.is_current() {
            sleep(STORE_WAIT).await;
        }
        loop {
            if let Ok(Some(found)) = sync.fetch(digest, deadline.saturating_duration_since(Instant::now())).await {
                return found;
            }
            sleep(ASK_AGAIN).await;
        }
    };

    tokio::select! {
        biased;
        found = stored => found.map(Some),
        found = fetched => Ok(Some(found)),
        () = sleep_until(deadline) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_framing_may_differ_from_the_bytes_of_a_record() {
        for (coding, is_accepted) in [("chunked", true), ("gzip, chunked", false)] {
            let headers = HeaderMap::from_iter([(TRANSFER_ENCODING, coding.parse().unwrap())]);
            assert_eq!(reject_encoding(&headers).is_ok(), is_accepted, "{coding}");
        }
    }
}
