//! Backups: a snapshot of this super's data, with its digest at the end.

use std::io;
use std::time::Duration;

use api::problem::{Code, Problem};
use api::request::StoredBackup;
use api::view::Changed;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use kernel::supers::backup::RecordBackup;
use kernel::{Command, Feature, LogIndex};
use rest::capacity::blocking;
use rest::input::{JsonBody, QueryParams, ReadQuery};
use rest::store_failed;
use store::Spool;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use crate::App;
use crate::response::ChangeResponse;

/// Bytes per read. Only a few such chunks are in memory at a time.
const CHUNK_BYTES: usize = 256 << 10;
/// Timeout after which a client that accepts no chunk is disconnected.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// Shortest time between two recorded backups, ms, so that an auditor cannot fill the log.
const REPORT_INTERVAL_MS: u64 = 60_000;

/// Downloads a backup of the cluster, including history.
///
/// `pingward cluster restore` creates a cluster from it. The last 32 bytes are the SHA-256 of the bytes before them.
#[utoipa::path(get, path = "/v1/cluster/backup", tag = "cluster", params(ReadQuery),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>),
        (status = 503, description = "busy: another backup is being read")))]
pub async fn backup(State(app): State<App>, QueryParams(query): QueryParams<ReadQuery>) -> Result<Response, Problem> {
    let (part, backups) = (&*app.part, app.capacity.backups.clone());
    let busy = |_| Problem::new(Code::Busy, "another backup is being read");
    let permit = backups.try_acquire_owned().map_err(busy)?;
    let freshness = app.await_freshness(query.level()).await?;
    // Other excluded supers have an old state, which is worth saving. A wrong one must not become a cluster.
    if let Some(why) = part.group.divergence() {
        return Err(Problem::new(Code::NotInGroup, why.to_string()).hint("take the backup on another super"));
    }
    let (group, store) = (part.group.clone(), part.store.clone());
    let packed = blocking(move || {
        let (mark, spool) = store.snapshot(group.spool_location()).map_err(store_failed)?;
        let applied = mark.applied.ok_or_else(|| Problem::of(Code::ClusterNotCreated))?;
        // The first read packs the backup. Only then is its length known, which the response header needs.
        spool.read(0, 1).map_err(|error| {
            tracing::error!(%error, "cannot pack the backup");
            Problem::of(Code::StoreFailed)
        })?;
        Ok::<_, Problem>((LogIndex(applied.index), spool))
    });
    let (applied, spool) = packed.await??;
    let len = spool.len();
    let (sender, chunks) = mpsc::channel(1);
    tokio::spawn(send(spool, sender, permit));
    let mut response = Response::new(Body::from_stream(ReceiverStream::new(chunks)));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    headers.insert(header::CONTENT_LENGTH, HeaderValue::from(len));
    freshness.set_header(applied, &mut response);
    Ok(response)
}

/// Reports that a backup was just downloaded, verified and stored.
///
/// Only this request renews the age of the last backup in the status and the metrics. `changed` is 0 if that age is below
/// a minute.
#[utoipa::path(post, path = "/v1/cluster/backup/report", operation_id = "report_backup", tag = "cluster",
    params(("Idempotency-Key" = Option<String>, Header, description = "Ignored: a repeated report does no harm")),
    request_body = StoredBackup, responses((status = 200, body = Changed)))]
pub async fn report(
    State(app): State<App>,
    JsonBody(body): JsonBody<StoredBackup>,
) -> Result<ChangeResponse<Changed>, Problem> {
    app.require(Feature::BackupTime).await?;
    let now_ms = app.part.group.now_ms();
    let (cluster, age_ms) = app.peek(move |state| (state.meta.cluster.clone(), state.backup_age_ms(now_ms))).await?;
    if body.cluster != cluster.to_string() {
        let problem = Problem::new(Code::WrongCluster, format!("the backup is not of the cluster {cluster}"));
        return Err(problem.hint("make a new backup"));
    }
    let is_due = age_ms.is_none_or(|age_ms| age_ms >= REPORT_INTERVAL_MS);
    if is_due {
        app.part.group.propose(Command::RecordBackup(RecordBackup { now_ms })).await??;
    }
    Ok(ChangeResponse(StatusCode::OK, Changed::new(is_due.into())))
}

/// Sends the bytes as fast as the client accepts them.
async fn send(spool: Spool, sender: mpsc::Sender<io::Result<Bytes>>, permit: OwnedSemaphorePermit) {
    let mut offset = 0;
    loop {
        let source = spool.clone();
        let chunk = match blocking(move || source.read(offset, CHUNK_BYTES)).await {
            Ok(Ok(chunk)) if chunk.is_empty() => break,
            Ok(Ok(chunk)) => Ok(Bytes::from(chunk)),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(io::Error::other("the node is stopping")),
        };
        offset += chunk.as_ref().map_or(0, |chunk| chunk.len() as u64);
        let has_failed = chunk.is_err();
        if !matches!(timeout(READ_TIMEOUT, sender.send(chunk)).await, Ok(Ok(()))) || has_failed {
            tracing::debug!(at = offset, "backup download ended early");
            break;
        }
    }
    drop(permit);
}
