//! Reads users' records with their certificates. The role of a node decides where they come from.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use api::problem::{Code, Problem};
use api::view::{RecordView, RecordsPage, SinceView};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use kernel::{Digest, IdPrefix};
use serde::Deserialize;
use store::Seek;
use utoipa::IntoParams;

use crate::input::{QueryParams, ReadLevel};
use crate::paging::{self, HISTORY_PAGE};
use crate::short_ids::single;
use crate::watch::Source;
use crate::{Answer, App};

/// The records of a node: those in a super's state, or those that a follower or validator stores.
pub trait RecordReader: Sync {
    /// The digests of this node's records that begin with these digits.
    fn complete(&self, prefix: IdPrefix) -> Answer<'_, BTreeSet<Digest>>;

    fn get(&self, digest: Digest) -> Answer<'_, RecordView>;

    /// At most `limit` records. `cluster` names an incarnation; without `seek`, this is the newest page.
    fn page(&self, cluster: Option<String>, seek: Option<Seek<u64>>, limit: usize) -> Answer<'_, RecordsPage>;

    /// Reads the records in the order of their seals, for one stream.
    fn source(&self) -> Box<dyn Source>;
}

/// Returns a record with its certificate.
///
/// A node that does not store it fetches it from a validator. A super knows records until they expire, and their bodies
/// until they are sealed.
#[utoipa::path(get, path = "/v1/records/{digest}", operation_id = "one", tag = "records",
    params(("digest" = String, Path, description = "`sha256:` and 64 hex digits, or at least 8 of the digits")),
    responses((status = 200, body = RecordView), (status = 404, description = "unknown_record")))]
pub async fn get_record(
    State(app): State<App>,
    text: Result<Path<String>, PathRejection>,
) -> Result<Json<RecordView>, Problem> {
    let Path(text) = text.map_err(|error| Problem::new(Code::BadPath, error.body_text()))?;
    let records = app.context.part.records()?;
    Ok(Json(records.get(find_digest(records, &text).await?).await?))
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
    Ok(Json(app.context.part.records()?.page(cluster, seek, limit).await?).into_response())
}

/// Adds the neighbouring pages. `stored` has the first and the last sequence number, `oldest_ms` the time of the
/// first record.
pub fn records_page(
    records: Vec<RecordView>,
    stored: &RangeInclusive<u64>,
    seek: Seek<u64>,
    oldest_ms: Option<u64>,
) -> RecordsPage {
    let (first, last) = (records.first(), records.last());
    let (first, last) = (first.map(|record| record.sequence), last.map(|record| record.sequence));
    RecordsPage {
        next: last.filter(|last| last < stored.end()).map(|last| last.to_string()),
        previous: first.filter(|first| first > stored.start()).map(|first| first.to_string()),
        since: oldest_ms.map(|time_ms| SinceView { round: None, time_ms }),
        ends_at: matches!(seek, Seek::After(after) if after > *stored.end()).then(|| stored.end().to_string()),
        records,
    }
}

/// Reads the digest of a record, or completes it. Supers know the records that have not expired, and other nodes those
/// that they store.
///
/// # Errors
/// `bad_path`, also if several records begin with the digits; `unknown_record` if none does.
async fn find_digest(records: &dyn RecordReader, text: &str) -> Result<Digest, Problem> {
    let error = match text.parse::<Digest>() {
        Ok(digest) => return Ok(digest),
        Err(error) => error,
    };
    let prefix = IdPrefix::parse(text);
    let prefix = prefix.ok_or_else(|| {
        Problem::new(Code::BadPath, format!("the digest: {error}"))
            .hint("use `sha256:` and 64 hex digits, or at least 8 of the digits")
    })?;
    let digits = prefix.digits().to_owned();
    let found = records.complete(prefix).await?;
    let unknown = || {
        Problem::new(Code::UnknownRecord, format!("no record that is stored here begins with {digits}"))
            .hint("use all 64 digits: the node then asks the validators")
    };
    single(found, unknown, || (Code::BadPath, format!("several records begin with {digits}")))
}
