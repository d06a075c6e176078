//! Reads users' records with their certificates. The role of a node decides where they come from.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use api::directory::parse_genesis;
use api::period::Period;
use api::problem::{Code, Problem};
use api::records::{RecordView, RecordsPage};
use axum::Json;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Response};
use kernel::rules::records::filter::RecordFilter;
use kernel::{Digest, Genesis, IdPrefix, NodeId};
use serde::Deserialize;
use store::Seek;
use utoipa::IntoParams;

use crate::access::OnlyAbout;
use crate::capacity::{Reservation, blocking};
use crate::compression::{accepts_gzip, compress_ahead};
use crate::input::{QueryParams, ReadLevel};
use crate::paging::{self, Cursor, HISTORY_PAGE};
use crate::short_ids::single;
use crate::watch::Source;
use crate::{Answer, App};

/// Maximum bytes of the records in a page. A thousand small ones fit with their proofs.
pub const PAGE_BYTES: usize = 2 << 20;

/// The records of a node: those in a super's state, or those that a follower or validator stores.
pub trait RecordReader: Sync {
    /// The digests of this node's records that begin with these digits. If there is none, the error says why.
    fn complete(&self, prefix: IdPrefix) -> Answer<'_, BTreeSet<Digest>>;

    fn get(&self, digest: Digest) -> Answer<'_, RecordView>;

    /// Acquires the reservation before it reads any record.
    fn page<'a>(&'a self, request: PageRequest, reservation: &'a mut Reservation) -> Answer<'a, RecordsPage>;

    /// Reads the records in the order of their seals, for one stream.
    fn source(&self) -> Box<dyn Source>;
}

/// A position in a list or stream. Each cluster incarnation counts from the start, so a position in an earlier one has
/// its genesis and a colon in front.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InIncarnation<T> {
    /// `None` for the current incarnation, or for the one that the request names.
    pub earlier: Option<Genesis>,
    pub position: T,
}

impl<T> InIncarnation<T> {
    pub const fn current(position: T) -> Self {
        Self { earlier: None, position }
    }
}

impl<T: fmt::Display> fmt::Display for InIncarnation<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.earlier {
            Some(genesis) => write!(f, "{genesis}:{}", self.position),
            None => self.position.fmt(f),
        }
    }
}

impl<T: FromStr + fmt::Display> Cursor for InIncarnation<T> {
    fn before_first() -> Option<Self> {
        Self::read(paging::START)
    }

    fn read(text: &str) -> Option<Self> {
        match text.split_once(':') {
            Some((genesis, position)) => {
                Some(Self { earlier: Some(parse_genesis(genesis)?), position: position.parse().ok()? })
            }
            None => text.parse().ok().map(Self::current),
        }
    }

    fn write(&self) -> String {
        self.to_string()
    }
}

/// What a client asks of the list of records.
#[derive(Clone, Copy, Debug)]
pub struct PageRequest {
    /// Only this incarnation; `None` = all.
    pub incarnation: Option<Genesis>,
    pub filter: RecordFilter,
    /// A sequence number; `None` for the newest page.
    pub seek: Option<Seek<InIncarnation<u64>>>,
    pub limit: usize,
}

pub async fn get_record(
    State(app): State<App>,
    OnlyAbout(reader): OnlyAbout,
    text: Result<Path<String>, PathRejection>,
) -> Result<Json<RecordView>, Problem> {
    let Path(text) = text.map_err(|error| Problem::new(Code::BadPath, error.body_text()))?;
    let records = app.context.part.records()?;

    // The error for a record that is waiting names its author, who may read that.
    let is_hidden = |problem: &Problem| {
        reader.is_some_and(|reader| problem.more.get("author").is_none_or(|author| *author != reader.to_string()))
    };
    match find_record(records, &text, reader).await {
        Err(problem) if problem.code == Code::UnknownRecord && is_hidden(&problem) => {
            Err(Problem::new(Code::UnknownRecord, "this node knows no such record by your key").hint(
                "check the digest, and use its author's key: reads are private here. Before its seal, a record is \
                 known only to the supers and the node that accepted it",
            ))
        }
        found => found.map(Json),
    }
}

/// Finds a record by its digest or its first digits. With `author`, the records of other keys count as unknown.
async fn find_record(records: &dyn RecordReader, text: &str, author: Option<NodeId>) -> Result<RecordView, Problem> {
    let author = author.map(|author| author.to_string());
    let mut found = BTreeMap::new();
    for digest in matching_digests(records, text).await? {
        let record = records.get(digest).await?;
        if author.as_ref().is_none_or(|author| *author == record.author) {
            found.insert(digest, record);
        }
    }

    let unknown = || Problem::of(Code::UnknownRecord);
    let ambiguous = || (Code::BadPath, format!("several records begin with {text}"));
    let digest = single(found.keys().copied().collect(), unknown, ambiguous)?;
    found.remove(&digest).ok_or_else(unknown)
}

/// Parameters of the list of records.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RecordsQuery {
    /// Maximum number of items per page, 1 to 1000.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u16>,
    /// Continue after this position, the `next` of the previous page; 0 starts with the oldest record. In the current
    /// incarnation of the cluster, a position is a sequence number. `/v1/records/watch` takes the same positions.
    pub after: Option<String>,
    /// Return the records before this position, the `previous` of the page that follows.
    pub before: Option<String>,
    /// Has no effect on this route.
    pub read: Option<ReadLevel>,
    /// Only records of one incarnation of the cluster: `id#genesis`, or only the genesis. Each restore begins an
    /// incarnation, which has its own sequence numbers.
    pub cluster: Option<String>,
    /// Only records of this author: a public key, 64 hex digits.
    pub author: Option<String>,
    /// Only records that were ordered at this time or later: as in RFC 3339, or a day or month in UTC.
    pub from: Option<String>,
    /// Only records that were ordered before this time. A day or month is included.
    pub to: Option<String>,
    /// Only signed records with this body: `sha256:` and the 64 hex digits of its SHA-256. Supers have no bodies.
    pub body: Option<String>,
}

pub async fn list(
    State(app): State<App>,
    OnlyAbout(reader): OnlyAbout,
    QueryParams(query): QueryParams<RecordsQuery>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let RecordsQuery { limit, after, before, read: _, cluster, author, from, to, body } = query;
    let unreadable = |text: &str| Problem::new(Code::BadQuery, format!("cluster: `{text}` is not `id#genesis`"));
    let period = Period::parse(from.as_deref(), to.as_deref())?;
    let filter = RecordFilter {
        author: permitted_author(parse_parameter("author", author.as_deref())?, reader)?,
        body: parse_parameter("body", body.as_deref())?,
        from_ms: from.map(|_| period.from_ms),
        to_ms: to.map(|_| period.to_ms),
    };

    let request = PageRequest {
        incarnation: cluster.map(|text| parse_genesis(&text).ok_or_else(|| unreadable(&text))).transpose()?,
        filter,
        limit: paging::limit(limit, HISTORY_PAGE)?,
        seek: paging::seek(after.as_deref(), before.as_deref())?,
    };

    let mut reservation = Reservation::new(Arc::clone(&app.capacity), app.capacity_timeout());
    let page = app.context.part.records()?.page(request, &mut reservation).await?;
    // Encoding megabytes would delay the node's other tasks, such as its answer to a ping.
    let response = blocking(move || Json(page).into_response()).await?;
    // Compression is slower than reading. After the turn, the pages of a burst would queue up for it, and be refused.
    if accepts_gzip(&headers) { compress_ahead(&app, response).await } else { Ok(response) }
}

/// The author to search for. `reader` is the key of a client that may read only its own records.
fn permitted_author(wanted: Option<NodeId>, reader: Option<NodeId>) -> Result<Option<NodeId>, Problem> {
    match (wanted, reader) {
        (Some(wanted), Some(reader)) if wanted != reader => {
            Err(Problem::new(Code::NoToken, "in this private network, a key reads only its own records")
                .hint("use the key of that author, or an operator's token")
                .with("needs", "auditor")
                .with("key_token", true))
        }
        (_, Some(reader)) => Ok(Some(reader)),
        (wanted, None) => Ok(wanted),
    }
}

/// Parses an optional key or digest of a query.
pub(crate) fn parse_parameter<T: FromStr<Err: fmt::Display>>(
    name: &str,
    text: Option<&str>,
) -> Result<Option<T>, Problem> {
    text.map(str::parse).transpose().map_err(|error| Problem::new(Code::BadQuery, format!("{name}: {error}")))
}

/// Reads the digest of a record, or completes it. Supers know the records that have not expired, and other nodes those
/// that they store.
///
/// # Errors
/// `bad_path`; `unknown_record` if no record begins with the digits.
async fn matching_digests(records: &dyn RecordReader, text: &str) -> Result<BTreeSet<Digest>, Problem> {
    let error = match text.parse::<Digest>() {
        Ok(digest) => return Ok(BTreeSet::from([digest])),
        Err(error) => error,
    };

    let prefix = IdPrefix::parse(text);
    let prefix = prefix.ok_or_else(|| {
        Problem::new(Code::BadPath, format!("the digest: {error}"))
            .hint("use `sha256:` and 64 hex digits, or at least 8 of the digits")
    })?;
    records.complete(prefix).await
}
