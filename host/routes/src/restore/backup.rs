//! Backups: a snapshot of this super's data, with its digest at the end.

use std::io;

use api::change::Changed;
use api::problem::{Code, Problem};
use api::restore::StoredBackup;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use futures_util::stream;
use futures_util::stream::StreamExt as _;
use kernel::model::restore::RecordBackup;
use kernel::{Command, LogIndex};
use net::progress::UNREAD_TIMEOUT;
use net::share::Share;
use rest::capacity::blocking;
use rest::input::{JsonBody, QueryParams, ReadQuery};
use rest::requester::Requester;
use rest::store_failed;
use store::SpoolStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

use crate::App;
use crate::response::ChangeResponse;

/// Shortest time between two recorded backups, ms, so that an auditor cannot fill the log.
const REPORT_INTERVAL_MS: u64 = 60_000;

pub async fn backup(State(app): State<App>, QueryParams(query): QueryParams<ReadQuery>) -> Result<Response, Problem> {
    let part = &*app.part;
    let share = Requester::current().take(&app.capacity.backups, 1);
    let share = share.ok_or_else(|| Problem::new(Code::Busy, "other backups are being read"))?;

    let freshness = app.await_freshness(query.level()).await?;
    // A state that has diverged must not become a cluster. A super that is excluded for another reason has only an old
    // state, which is worth saving.
    if let Some(why) = part.group.divergence() {
        return Err(Problem::new(Code::NotInGroup, why.to_string()).hint("take the backup on another super"));
    }

    let group = part.group.clone();
    let store = part.store.clone();
    let snapshot = blocking(move || {
        let (mark, spool) = store.snapshot(group.spool_location()).map_err(store_failed)?;
        let applied = mark.applied.ok_or_else(|| Problem::of(Code::ClusterNotCreated))?;
        Ok::<_, Problem>((LogIndex(applied.index), spool.into_stream()))
    });
    let (applied, backup) = snapshot.await??;

    let mut response = Response::new(body(backup, share));
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    freshness.set_header(applied, &mut response);
    Ok(response)
}

pub async fn report(
    State(app): State<App>,
    JsonBody(body): JsonBody<StoredBackup>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let now_ms = app.part.group.now_ms();
    let (cluster, age_ms) = app.peek(move |state| (state.group.cluster.clone(), state.backup_age_ms(now_ms))).await?;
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

/// The backup is packed while it is sent, so its length is unknown. An incomplete body therefore ends with an error.
fn body(backup: SpoolStream, share: Share) -> Body {
    let (sender, chunks) = mpsc::channel(1);
    // Unlike the body, a task also runs while the client reads nothing, and so can free the share and the snapshot.
    let sending = tokio::spawn(send(backup, sender, share));

    let failure = stream::once(sending).filter_map(|ended| async move {
        let error = ended.unwrap_or_else(|panic| Err(io::Error::other(panic))).err()?;
        Some(Err(error))
    });
    Body::from_stream(ReceiverStream::new(chunks).map(Ok::<Bytes, io::Error>).chain(failure))
}

/// Sends the bytes as fast as the client accepts them.
async fn send(mut backup: SpoolStream, sender: mpsc::Sender<Bytes>, _share: Share) -> io::Result<()> {
    loop {
        let read = blocking(move || backup.next_piece()).await.map_err(|_| io::Error::other("the node is stopping"))?;
        let next = read.inspect_err(|error| tracing::error!(%error, "cannot pack the backup"))?;
        let Some((chunk, rest)) = next else { return Ok(()) };
        backup = rest;

        if !matches!(timeout(UNREAD_TIMEOUT, sender.send(chunk.into())).await, Ok(Ok(()))) {
            tracing::debug!("backup download ended early");
            return Err(io::Error::other("the client has stopped reading"));
        }
    }
}

#[cfg(test)]
mod tests {
    use net::share::{Client, Shared};
    use store::SpoolLocation;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_stops_reading_frees_the_capacity_and_gets_an_error() {
        let spool = SpoolLocation::memory().create().unwrap();
        spool.append(&vec![7; 1 << 20]).unwrap();
        let capacity = Shared::new("backups", 1);
        let download = async || {
            body(spool.clone().into_stream(), capacity.wait(Client::default(), 2 * UNREAD_TIMEOUT).await.unwrap())
        };

        let unread = download().await;
        let next = download().await;

        assert_eq!(axum::body::to_bytes(next, usize::MAX).await.unwrap().len(), 1 << 20);
        assert!(axum::body::to_bytes(unread, usize::MAX).await.is_err());
    }
}
