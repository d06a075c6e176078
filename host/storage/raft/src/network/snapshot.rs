//! Sends a snapshot of the state, in pieces. It includes history, so no limit here assumes a size.

use std::future::{Future, pending};
use std::io;
use std::time::Duration;

use openraft::errors::{NetworkError, ReplicationClosed, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use store::SpoolStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use wire::message::Malformed;
use wire::pb::SnapshotPart;
use wire::pb::snapshot_part::{Head, What};

use super::Peer;
use super::transfers::RunningTransfer;
use crate::messages;
use crate::types::{self, RaftVote, Snapshot, Types};

/// The receiver gets a second more to install a snapshot for each of these. If it dies, the connection fails earlier.
const INSTALLED_BYTES_PER_SECOND: u64 = 1 << 20;
/// The pause after the first failed transfer has a millisecond for each of these that were sent: ten seconds for a GiB.
const BYTES_PER_PAUSE_MS: u64 = 100 << 10;
/// A receiver that was repaired waits no longer than this.
const MAX_PAUSE: Duration = Duration::from_secs(120);

#[derive(Debug, thiserror::Error)]
enum TransferError {
    #[error("the snapshot cannot be read: {0}")]
    Read(io::Error),
    #[error("{}", .0.message())]
    Call(#[from] Status),
    #[error(transparent)]
    Answer(#[from] Malformed),
    #[error("the receiver has accepted no data for {} s", .0.as_secs())]
    Stalled(Duration),
    #[error("the receiver has not installed the snapshot within {} s", .0.as_secs())]
    NotInstalled(Duration),
}

/// Sends a snapshot and waits until it is installed. Fails if a piece is not accepted `within` this time.
pub(super) async fn send(
    peer: &mut Peer,
    vote: RaftVote,
    snapshot: Snapshot,
    cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
    within: Duration,
) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
    if peer.introducer.progress.exclusion().is_some() || !peer.state_check.allows_snapshot() {
        let error = NetworkError::<Types>::from_string("no majority confirms the state of this super");
        return Err(StreamingError::Unreachable(Unreachable::new(&error)));
    }

    tokio::select! {
        biased;
        closed = cancel => Err(StreamingError::Closed(closed)),
        sent = send_or_pause(peer, vote, snapshot, within) => match sent {
            Ok(vote) => Ok(SnapshotResponse::new(vote)),
            Err(error) => Err(StreamingError::Unreachable(Unreachable::new(&error))),
        },
    }
}

/// Returns an error only after a pause, because openraft starts the next attempt within a second.
async fn send_or_pause(
    peer: &mut Peer,
    vote: RaftVote,
    snapshot: Snapshot,
    within: Duration,
) -> Result<RaftVote, TransferError> {
    let began = Instant::now();
    let index = snapshot.meta.last_log_id.as_ref().map_or(0, |last| last.index);
    let mut transfer = peer.transfers.begin(peer.id, index);

    let answer = call(peer, vote, snapshot, &mut transfer, within).await;
    let bytes = transfer.sent_bytes();
    let Err(error) = &answer else {
        transfer.finish();
        peer.snapshot_failure = None;
        tracing::info!(to = %peer.key, bytes, seconds = began.elapsed().as_secs(), "sent a snapshot");
        return answer;
    };
    drop(transfer);

    // An attempt to reach a super that is down costs nothing, and must not delay its return.
    if bytes > 0 || matches!(error, TransferError::Read(_)) {
        let pause = pause_after(bytes, peer.failed_snapshots);
        peer.failed_snapshots = peer.failed_snapshots.saturating_add(1);
        tracing::warn!(to = %peer.key, bytes, %error, retry_in_s = pause.as_secs(), "sending a snapshot failed");
        // Dropping the earlier entry later would remove the new one.
        peer.snapshot_failure = None;
        peer.snapshot_failure = Some(peer.transfers.show_failure(peer.id, error.to_string()).into());
        sleep(pause).await;
    }
    answer
}

/// The pause grows with the bytes that were sent in vain, and doubles with each failure.
fn pause_after(sent_bytes: u64, earlier_failures: u32) -> Duration {
    let first = Duration::from_millis(1 + sent_bytes / BYTES_PER_PAUSE_MS);
    first.saturating_mul(2_u32.saturating_pow(earlier_failures)).min(MAX_PAUSE)
}

/// Returns the receiver's vote. After a failure the stream ends early, which the receiver detects by the digest.
async fn call(
    peer: &Peer,
    vote: RaftVote,
    snapshot: Snapshot,
    transfer: &mut RunningTransfer<'_>,
    within: Duration,
) -> Result<RaftVote, TransferError> {
    let last_applied = types::last_applied(snapshot.meta.last_log_id.as_ref(), &snapshot.meta.last_membership);
    let mark = last_applied.to_bytes().map_err(|error| TransferError::Read(io::Error::other(error)))?;
    let head = Head { route: Some(peer.route), vote: Some(messages::write_vote(vote)), mark };

    let (sender, parts) = mpsc::channel(1);
    let failure = async {
        if let Err(error) = send_parts(peer, head, snapshot.snapshot.into_stream(), sender, transfer, within).await {
            return error;
        }

        let limit = within + Duration::from_secs(transfer.sent_bytes() / INSTALLED_BYTES_PER_SECOND);
        sleep(limit).await;
        TransferError::NotInstalled(limit)
    };

    let mut client = peer.client.clone();
    tokio::select! {
        biased;
        answer = client.snapshot(ReceiverStream::new(parts)) => Ok(messages::read_vote(answer?.into_inner().vote)?),
        error = failure => Err(error),
    }
}

async fn send_parts(
    peer: &Peer,
    head: Head,
    mut pieces: SpoolStream,
    sender: mpsc::Sender<SnapshotPart>,
    transfer: &mut RunningTransfer<'_>,
    within: Duration,
) -> Result<(), TransferError> {
    reserve(&sender, within).await?.send(SnapshotPart { what: Some(What::Head(head)) });

    loop {
        // Nothing is read until a connection has taken the head.
        let slot = reserve(&sender, within).await?;
        let next = peer.blocking.run(move || pieces.next_piece()).await.map_err(TransferError::Read)?;
        let Some((piece, rest)) = next else { return Ok(()) };

        pieces = rest;
        transfer.add_piece(piece.len());
        slot.send(SnapshotPart { what: Some(What::Piece(piece)) });
    }
}

/// Waits until the connection can take another part.
async fn reserve(
    sender: &mpsc::Sender<SnapshotPart>,
    within: Duration,
) -> Result<mpsc::Permit<'_, SnapshotPart>, TransferError> {
    let slot = async {
        match sender.reserve().await {
            Ok(slot) => slot,
            // The call has ended, and its answer will name the reason.
            Err(_) => pending().await,
        }
    };
    timeout(within, slot).await.map_err(|_| TransferError::Stalled(within))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_grows_with_the_wasted_bytes_and_the_failures() {
        assert!(pause_after(1 << 20, 0) < Duration::from_secs(1));
        assert_eq!([0, 1, 2, 9].map(|failures| pause_after(1 << 30, failures).as_secs()), [10, 20, 41, 120]);
        assert_eq!([0, u64::MAX].map(|bytes| pause_after(bytes, u32::MAX)), [MAX_PAUSE; 2]);
    }
}
