//! Users' records: submitted to a follower or validator, and read with their certificates from any node except a
//! bootstrap.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use api::directory::parse_genesis;
use api::header;
use api::problem::{Code, Problem};
use api::view::{CertificateView, RecordView};
use axum::Json;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::base::id::{ClusterId, Digest};
use kernel::base::limits::RECORD_BODY;
use kernel::records::order::{Batch, BatchContents, OrderResult};
use kernel::records::record::Record;
use kernel::records::sealed_batch::{Proofs, SealedBatch};
use serde::{Deserialize, Serialize};
use store::{Direction, Records, Seek, SequencePosition, StoreError};
use utoipa::{IntoParams, ToSchema};
use wire::records::{RecordWithProof, record_with_proof, record_with_shared_proofs};

use super::App;
use super::access::Caller;
use super::idempotency::IdempotencyKey;
use super::input::{BODY_BYTES, PathParam, PathValue, QueryParams, ReadLevel, body};
use super::paging::{self, HISTORY_PAGE, SinceView};
use super::record_keys::{OrderedRecord, submit_once};
use super::short_ids::find_record;
use super::signed::{UnverifiedPayload, read_envelope};
use crate::context::RecordsPart;
use crate::group::Group;

/// How long a record without the author's signature is valid, unless it has an `Idempotency-Key`.
const UNSIGNED_VALIDITY_MS: u64 = 10 * 60 * 1_000;
/// Maximum wait for a record to be sealed. The response timeout reduces it to 25 s.
const MAX_WAIT: Duration = Duration::from_secs(30);
/// Maximum bytes of the records in a page.
const PAGE_BYTES: usize = 8 << 20;

/// Parameters of a submission.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct SubmitQuery {
    /// `sealed`: respond when a quorum has signed or refused the record, with the certificate, but after at most 25 s.
    #[param(inline)]
    pub wait: Option<Wait>,
}

/// The event to wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Wait {
    /// A quorum has signed or refused the record.
    Sealed,
}

/// An accepted record.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Submitted {
    /// Digest that identifies the record: `sha256:` and 64 hex digits.
    pub digest: String,
    /// Sequence number of the record.
    pub sequence: u64,
    /// Number of the record's batch.
    pub batch: u64,
    /// `ordered`, `signed` or `refused`.
    pub state: &'static str,
    /// Proof of the verdict; null until the record is sealed.
    pub certificate: Option<CertificateView>,
    /// Always null: the fee does not limit how long the record is stored.
    pub expires_ms: Option<u64>,
}

/// Submits a record.
///
/// The body is a DSSE envelope signed by its author, type `application/vnd.pingward.record`. Its payload is one line of
/// JSON, as described by RecordHeader, then a newline and the record's body: any bytes, at most 65,536.
///
/// For any other body, this node is the author and pays the fee. It accepts such bodies only from its operator, unless
/// `records.raw` is `open`.
/// Submitting the same record again gives the same response.
#[utoipa::path(post, path = "/v1/records", tag = "records", params(SubmitQuery,
        ("Idempotency-Key" = Option<String>, Header, description = "For a body without a signature: for an hour, the same key and body give the same record on this node")),
    request_body(description = "An envelope, or the body of a record without a signature",
        content((api::envelope::Envelope = "application/json"), (Vec<u8> = "application/octet-stream"))),
    responses((status = 202, body = Submitted, description = "The record is ordered; with wait=sealed: it is not sealed yet"),
        (status = 201, body = Submitted, description = "wait=sealed: a quorum has signed or refused it"),
        (status = 401, description = "sign_it"), (status = 403, description = "ask_a_node: supers accept no records"),
        (status = 409, description = "insufficient: the fee is above the balance of the author's wallet"),
        (status = 503, description = "no_policy, no_validators, records_full, no_super")))]
pub async fn submit(
    caller: Caller,
    State(app): State<App>,
    QueryParams(query): QueryParams<SubmitQuery>,
    headers: HeaderMap,
    request: Request,
) -> Result<Response, Problem> {
    let part = app.records()?;
    let body = body(request, BODY_BYTES).await?;
    let ordered = match read_signed_record(part, &body)? {
        Some(record) => submit_record(part, record).await?,
        None => {
            check_unsigned(part, caller, &body)?;
            match IdempotencyKey::read(&headers)? {
                Some(key) => {
                    let (author, now_ms) = (app.context().node, part.ingress.now_ms());
                    submit_once((part, &app.inner.record_keys), author, &key, &body, now_ms).await?
                }
                None => submit_record(part, create_record(part, &app, &body)?).await?,
            }
        }
    };
    let OrderedRecord { digest, sequence, batch } = ordered;
    let mut response = Submitted {
        digest: digest.to_string(),
        sequence,
        batch,
        state: "ordered",
        certificate: None,
        expires_ms: None,
    };
    if query.wait == Some(Wait::Sealed) {
        let timeout = MAX_WAIT.min(app.inner.response_timeout / 6 * 5);
        if let Some(sealed) = wait_until_sealed(part, digest, timeout).await? {
            response.state = sealed.proof.verdict.name();
            response.certificate = Some(CertificateView::of(&sealed.proof));
            return Ok((StatusCode::CREATED, Json(response)).into_response());
        }
    }
    Ok((StatusCode::ACCEPTED, Json(response)).into_response())
}

async fn submit_record(part: &RecordsPart, record: Record) -> Result<OrderedRecord, Problem> {
    let digest = record.digest();
    match part.ingress.submit(record).await.map_err(Problem::from)? {
        OrderResult::At { sequence, batch } => Ok(OrderedRecord { digest, sequence, batch }),
        OrderResult::Refused(reject) => Err((*reject).into()),
    }
}

/// Reads a record that its author has signed; `None` if the body is not an envelope.
fn read_signed_record(part: &RecordsPart, body: &[u8]) -> Result<Option<Record>, Problem> {
    let cluster = known_cluster(part)?;
    let Some(signed) = read_envelope(body) else { return Ok(None) };
    let UnverifiedPayload { signer, payload, signature } = signed?;
    let record = Record::new(signer, payload, Some(signature));
    header::read(&record, &cluster).map_err(|why| match why {
        header::BadRecord::OtherCluster(named) => Problem::new(
            Code::WrongCluster,
            format!("the record is signed for `{named}`, but this cluster is `{cluster}`"),
        )
        .with("cluster", cluster.to_string()),
        why @ (header::BadRecord::NoHeader | header::BadRecord::BadHeader(_) | header::BadRecord::BodyTooLong(_)) => {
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
    if caller.operator.is_none() && !part.accepts_raw {
        return Err(Problem::of(Code::SignIt));
    }
    if body.len() > RECORD_BODY {
        let detail = format!("a record's body has at most {RECORD_BODY} bytes, this one has {}", body.len());
        return Err(Problem::new(Code::BodyTooLarge, detail).with("limit_bytes", RECORD_BODY as u64));
    }
    Ok(())
}

/// Creates a record whose author is this node.
fn create_record(part: &RecordsPart, app: &App, body: &[u8]) -> Result<Record, Problem> {
    let expires_ms = part.ingress.now_ms().saturating_add(UNSIGNED_VALIDITY_MS);
    header::create_record(app.context().node, &known_cluster(part)?, None, expires_ms, body)
        .map_err(|error| Problem::new(Code::Internal, format!("no randomness: {error}")))
}

pub(super) fn known_cluster(part: &RecordsPart) -> Result<ClusterId, Problem> {
    part.cluster.borrow().clone().ok_or_else(|| {
        Problem::new(Code::NoValidators, "this node has not received the validator set from a super yet")
    })
}

/// Waits until a record is sealed; `None` after the timeout.
async fn wait_until_sealed(
    part: &RecordsPart,
    digest: Digest,
    timeout: Duration,
) -> Result<Option<RecordWithProof>, Problem> {
    let deadline = tokio::time::Instant::now() + timeout;
    let mut sealed = part.sealed_index.clone();
    // A node that stores sealed records waits for its own store. Other nodes ask a validator.
    let stores_records = stores_records(part);
    loop {
        sealed.mark_unchanged();
        if let Some(found) = find_stored(part, digest).await? {
            return Ok(Some(found));
        }
        if !stores_records {
            let sync = part.sync.borrow().clone();
            let Some(sync) = sync else { return Ok(None) };
            let remaining = deadline.saturating_duration_since(tokio::time::Instant::now());
            let fetched = tokio::time::timeout(remaining, sync.fetch(digest, remaining)).await;
            return Ok(fetched.ok().and_then(Result::ok).flatten());
        }
        tokio::select! {
            changed = sealed.changed() => if changed.is_err() {
                return Ok(None);
            },
            () = tokio::time::sleep_until(deadline) => return Ok(None),
        }
    }
}

/// Whether this node stores all sealed records.
fn stores_records(part: &RecordsPart) -> bool {
    part.store.borrow().is_some() && part.sync.borrow().as_ref().is_some_and(|sync| sync.follows())
}

/// Finds a record in this node's store or archive.
pub(super) async fn find_stored(part: &RecordsPart, digest: Digest) -> Result<Option<RecordWithProof>, Problem> {
    let (store, archive) = (part.store.borrow().clone(), part.archive.clone());
    let read = super::capacity::blocking(move || {
        let found = store.map(|store| store.by_digest(&digest)).transpose()?.flatten();
        match found.and_then(|(batch, position)| record_with_proof(&batch, position)) {
            Some(found) => Ok(Some(found)),
            None => archive.find(&digest),
        }
    });
    read.await?.map_err(super::store_failed)
}

impl PathValue for Digest {
    fn read(text: &str) -> Result<Self, Problem> {
        text.parse().map_err(|error| Problem::new(Code::BadPath, format!("the digest: {error}")))
    }

    async fn find(text: &str, app: &App) -> Result<Self, Problem> {
        find_record(app, text).await
    }
}

/// Returns a record with its certificate.
///
/// A node that does not store it fetches it from a validator. A super knows records until they expire, and their bodies
/// until they are sealed.
#[utoipa::path(get, path = "/v1/records/{digest}", operation_id = "one", tag = "records",
    params(("digest" = String, Path, description = "`sha256:` and 64 hex digits, or at least 8 of the digits")),
    responses((status = 200, body = RecordView), (status = 404, description = "unknown_record")))]
pub async fn get_record(State(app): State<App>, PathParam(digest): PathParam<Digest>) -> Result<Response, Problem> {
    if let Some(part) = app.context().as_super() {
        let group = part.group.clone();
        let found = super::capacity::blocking(move || {
            let (snapshot, at) = group.read(|state| {
                let (batch, at) = state.batch_of(&digest)?;
                Some((BatchSnapshot::of(state, batch), at))
            })?;
            snapshot.views().find(|(position, _)| *position == at).map(|(_, view)| view)
        });
        let mut found = found.await?;
        if let Some(view) = &mut found {
            let failure = view.batch.and_then(|batch| part.hub.unsealed().remove(&batch));
            view.unsealed_reason = failure.map(|failure| failure.reason);
        }
        return found.map(|view| Json(view).into_response()).ok_or_else(|| Problem::of(Code::UnknownRecord));
    }
    let part = app.records()?;
    if let Some(found) = find_stored(part, digest).await? {
        return Ok(Json(RecordView::of(&found)).into_response());
    }
    let sync = part.sync.borrow().clone();
    let sync = sync.ok_or_else(|| Problem::of(Code::UnknownRecord))?;
    match sync.fetch(digest, Duration::ZERO).await {
        Ok(Some(found)) => Ok(Json(RecordView::of(&found)).into_response()),
        Ok(None) => Err(Problem::of(Code::UnknownRecord)),
        Err(why) => Err(Problem::new(
            Code::UnknownRecord,
            format!("it is not stored here, and fetching it from a validator failed: {why}"),
        )),
    }
}

/// A copy of a batch in a super's state. It exists so that the state is not locked while the batch is formatted.
pub(super) struct BatchSnapshot {
    cluster: ClusterId,
    batch: Arc<Batch>,
    contents: Option<Arc<BatchContents>>,
}

impl BatchSnapshot {
    pub(super) fn of(state: &kernel::machine::state::State, batch: &Arc<Batch>) -> Self {
        let contents = state.contents.get(&batch.number).map(Arc::clone);
        Self { cluster: state.meta.cluster.clone(), batch: Arc::clone(batch), contents }
    }

    /// The batch's records with their positions.
    pub(super) fn views(&self) -> impl Iterator<Item = (u32, RecordView)> {
        let proofs = self.batch.proofs(&self.cluster);
        (0..).zip(&self.batch.records).map(move |(at, entry)| {
            let record = self.contents.as_ref().and_then(|contents| contents.records.get(at as usize));
            let record = record.map(|submitted| &submitted.record);
            let proof = proofs.as_ref().and_then(|proofs| proofs.proof(at));
            let view = RecordView {
                digest: entry.digest.to_string(),
                author: entry.author.to_string(),
                sequence: self.batch.sequence(at),
                state: proof.as_ref().map_or("ordered", |proof| proof.verdict.name()).into(),
                batch: proof.is_none().then_some(self.batch.number),
                unsealed_reason: None,
                ordered_ms: self.batch.ordered_ms,
                header: record.and_then(|r| r.header()).map(|line| String::from_utf8_lossy(line).into_owned()),
                body: record.map(|record| STANDARD.encode(record.body())),
                signature: record.and_then(|record| record.signature).map(|signature| STANDARD.encode(signature.0)),
                certificate: proof.as_ref().map(CertificateView::of),
            };
            (at, view)
        })
    }
}

/// A page of sealed records.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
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

/// Parameters of the list of records.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct RecordsQuery {
    /// Maximum number of items per page, 1 to 1000.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u16>,
    /// Continue after this sequence number, the `next` of the previous page; 0 starts with the oldest record.
    pub after: Option<String>,
    /// Return the records before this sequence number, the `previous` of the page that follows.
    pub before: Option<String>,
    /// Has no effect on this route.
    #[expect(dead_code, reason = "all lists accept it")]
    pub read: Option<ReadLevel>,
    /// Return records of an earlier incarnation of the cluster, from before a restore: `id#genesis`, or only the
    /// genesis. Each incarnation has its own sequence numbers.
    pub cluster: Option<String>,
}

/// Lists the sealed records that this node stores, ordered by sequence number.
///
/// Without a position, this is the newest page.
#[utoipa::path(get, path = "/v1/records", tag = "records", params(RecordsQuery), responses((status = 200, body = RecordsPage)))]
pub async fn list(State(app): State<App>, QueryParams(query): QueryParams<RecordsQuery>) -> Result<Response, Problem> {
    let RecordsQuery { limit, after, before, read: _, cluster } = query;
    let limit = paging::limit(limit, HISTORY_PAGE)?;
    let seek = paging::seek::<u64>(after.as_deref(), before.as_deref())?;
    if let Some(part) = app.context().as_super() {
        let group = part.group.clone();
        let ours = group.read(|state| state.meta.cluster.genesis);
        if cluster.is_some_and(|cluster| parse_genesis(&cluster) != Some(ours)) {
            return Err(Problem::new(Code::BadQuery, "cluster: a super has only records of the current incarnation")
                .hint("ask a follower or validator that belonged to the earlier incarnation"));
        }
        let page = super::capacity::blocking(move || super_page(&group, seek, limit)).await?;
        return Ok(Json(page).into_response());
    }
    let part = app.records()?;
    let store = match cluster {
        Some(cluster) => records_of_cluster(part, &cluster).await?,
        None => part.store.borrow().clone(),
    };
    let Some(store) = store else {
        return Ok(Json(RecordsPage::default()).into_response());
    };
    let found = super::capacity::blocking(move || page(&store, seek, limit)).await?.map_err(super::store_failed)?;
    Ok(Json(found).into_response())
}

/// The stored records of the current cluster, or of an earlier incarnation.
async fn records_of_cluster(part: &RecordsPart, cluster: &str) -> Result<Option<Arc<Records>>, Problem> {
    let unreadable = || Problem::new(Code::BadQuery, format!("cluster: `{cluster}` is not `id#genesis`"));
    let genesis = parse_genesis(cluster).ok_or_else(unreadable)?;
    if part.cluster.borrow().as_ref().is_some_and(|ours| ours.genesis == genesis) {
        return Ok(part.store.borrow().clone());
    }
    let archive = part.archive.clone();
    let found = super::capacity::blocking(move || archive.records_of(genesis)).await?.map_err(super::store_failed)?;
    found.map(Some).ok_or_else(|| {
        let stored_clusters =
            part.archive.incarnations().iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let stored_clusters = if stored_clusters.is_empty() { "none".to_owned() } else { stored_clusters };
        Problem::new(Code::BadQuery, format!("cluster: no records of {cluster} are stored here"))
            .hint(format!("earlier incarnations with records here: {stored_clusters}"))
    })
}

/// A page of stored records, with at most `limit` records and about [`PAGE_BYTES`].
fn page(store: &Records, seek: Option<Seek<u64>>, limit: usize) -> Result<RecordsPage, StoreError> {
    let totals = store.totals()?;
    let stored = totals.first_sequence.unwrap_or(0)..=totals.last_sequence.unwrap_or(0);
    let seek = seek.unwrap_or_else(|| Seek::Before(stored.end().saturating_add(1)));
    let mut positions = match seek {
        Seek::After(after) => store.by_sequence(after, limit)?,
        Seek::Before(before) => store.before_sequence(before, limit)?,
    };
    let is_backward = seek.direction() == Direction::Backward;
    if is_backward {
        positions.reverse();
    }
    let (mut records, mut bytes, mut batch) = (Vec::new(), 0, None::<(SealedBatch, Proofs)>);
    for SequencePosition { at, position, .. } in positions {
        if batch.as_ref().is_none_or(|(batch, _)| batch.log_index != at) {
            batch = store.sealed_at(at)?.map(|batch| {
                let proofs = batch.proofs();
                (batch, proofs)
            });
        }
        let record = batch.as_ref().and_then(|(batch, proofs)| record_with_shared_proofs(batch, proofs, position));
        let Some(record) = record else { continue };
        bytes += record.record.payload.len();
        records.push(RecordView::of(&record));
        if bytes > PAGE_BYTES {
            break;
        }
    }
    if is_backward {
        records.reverse();
    }
    Ok(RecordsPage::of(records, &stored, seek, store.oldest_ms()?))
}

impl RecordsPage {
    /// Adds the neighbouring pages. `stored` has the first and the last sequence number, `oldest_ms` the time of the
    /// first record.
    fn of(records: Vec<RecordView>, stored: &RangeInclusive<u64>, seek: Seek<u64>, oldest_ms: Option<u64>) -> Self {
        let (first, last) = (records.first(), records.last());
        let (first, last) = (first.map(|record| record.sequence), last.map(|record| record.sequence));
        Self {
            next: last.filter(|last| last < stored.end()).map(|last| last.to_string()),
            previous: first.filter(|first| first > stored.start()).map(|first| first.to_string()),
            since: oldest_ms.map(|time_ms| SinceView { round: None, time_ms }),
            ends_at: matches!(seek, Seek::After(after) if after > *stored.end()).then(|| stored.end().to_string()),
            records,
        }
    }
}

/// A page of the records that a super still has in its state.
fn super_page(group: &Group, seek: Option<Seek<u64>>, limit: usize) -> RecordsPage {
    let (stored, seek, oldest_ms, batches) = group.read(|state| {
        let with_records = || state.batches.values().filter(|batch| !batch.records.is_empty());
        let (oldest, last) = (with_records().next(), state.meta.records.sequence);
        let stored = oldest.map_or(last, |oldest| oldest.first_sequence)..=last;
        let seek = seek.unwrap_or(Seek::Before(last.saturating_add(1)));
        let in_reading_order: Box<dyn Iterator<Item = &Arc<Batch>>> = match seek {
            Seek::After(after) => {
                let follows = |batch: &&Arc<Batch>| batch.sequence(batch.count) > after.saturating_add(1);
                let first = with_records().rev().take_while(follows).last();
                Box::new(state.batches.range(first.map_or(u64::MAX, |first| first.number)..).map(|(_, batch)| batch))
            }
            Seek::Before(_) => Box::new(with_records().rev()),
        };
        let (mut batches, mut count) = (Vec::new(), 0);
        for batch in in_reading_order {
            // The position may be within a batch.
            count += batch.records.iter().zip(0..).filter(|(_, at)| is_on_side(batch.sequence(*at), seek)).count();
            batches.push(BatchSnapshot::of(state, batch));
            if count >= limit {
                break;
            }
        }
        if seek.direction() == Direction::Backward {
            batches.reverse();
        }
        (stored, seek, oldest.map(|batch| batch.ordered_ms), batches)
    });
    let views = batches.iter().flat_map(BatchSnapshot::views).map(|(_, view)| view);
    let views: Vec<RecordView> = views.filter(|view| is_on_side(view.sequence, seek)).collect();
    let records = seek.direction().take(views.into_iter(), limit);
    RecordsPage::of(records, &stored, seek, oldest_ms)
}

/// Whether a record belongs to the page at this position, or to those that follow in its direction.
const fn is_on_side(sequence: u64, seek: Seek<u64>) -> bool {
    match seek {
        Seek::After(after) => sequence > after,
        Seek::Before(before) => sequence < before,
    }
}

impl App {
    /// The record service of this node, or an error that names a node to ask.
    pub(super) fn records(&self) -> Result<&RecordsPart, Problem> {
        self.context().records().ok_or_else(|| {
            if self.context().as_super().is_some() {
                return Problem::of(Code::AskANode);
            }
            Problem::new(Code::WrongRole, "a bootstrap node has no records").hint("ask a follower or a validator")
        })
    }
}
