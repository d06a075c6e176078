//! Sends a snapshot of the state, in pieces.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use futures_util::stream;
use openraft::errors::{NetworkError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::RPCTypes;
use openraft::raft::SnapshotResponse;
use store::Spool;
use tokio::sync::watch;
use tokio::time::timeout;
use wire::pb::SnapshotPart;
use wire::pb::snapshot_part::{Head, What};
use wire::raft::PIECE_BYTES;

use super::Peer;
use crate::blocking::BlockingMode;
use crate::messages;
use crate::types::{self, RaftVote, Snapshot, Types};

/// Sends a snapshot and waits until it is installed. Fails after `within` without progress.
pub(super) async fn send(
    peer: &Peer,
    vote: RaftVote,
    snapshot: Snapshot,
    cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
    within: Duration,
) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
    if peer.introducer.progress.exclusion().is_some() || !peer.state_check.allows_snapshot() {
        let error = NetworkError::<Types>::from_string("no majority confirms the state of this super");
        return Err(StreamingError::Unreachable(Unreachable::new(&error)));
    }
    let last_applied = types::last_applied(snapshot.meta.last_log_id.as_ref(), &snapshot.meta.last_membership);
    let last_applied = last_applied.to_bytes().map_err(|error| StreamingError::Network(NetworkError::new(&error)))?;
    let head = Head { route: Some(peer.route), vote: Some(messages::write_vote(vote)), mark: last_applied };
    let (progress, mut progressed) = watch::channel(0_u64);
    let pieces = SnapshotParts { head: Some(head), spool: snapshot.snapshot, at: 0, blocking: peer.blocking, progress };
    let parts = stream::unfold(pieces, |mut pieces| async move {
        let part = pieces.next().await?;
        Some((SnapshotPart { what: Some(part) }, pieces))
    });
    let mut client = peer.client.clone();
    let mut sending = pin!(client.snapshot(Box::pin(parts)));
    let mut cancel = pin!(cancel);
    let answer = loop {
        let step = async {
            tokio::select! {
                biased;
                closed = &mut cancel => Step::Closed(closed),
                answer = &mut sending => Step::Answer(answer),
                Ok(()) = progressed.changed() => {
                    if *progressed.borrow() == READ_FAILED { Step::ReadFailed } else { Step::Progressed }
                }
            }
        };
        match timeout(within, step).await {
            Ok(Step::Progressed) => {}
            Ok(Step::ReadFailed) => {
                let error = NetworkError::from_string("the snapshot cannot be read");
                return Err(StreamingError::Network(error));
            }
            Ok(Step::Answer(Ok(answer))) => break answer.into_inner(),
            Ok(Step::Answer(Err(status))) => return Err(StreamingError::Unreachable(Unreachable::new(&status))),
            Ok(Step::Closed(closed)) => return Err(StreamingError::Closed(closed)),
            Err(_) => {
                let (id, target) = (peer.route.from, peer.route.to);
                return Err(StreamingError::Timeout(Timeout {
                    action: RPCTypes::InstallSnapshot,
                    id,
                    target,
                    timeout: within,
                }));
            }
        }
    };
    let vote = messages::read_vote(answer.vote).map_err(|error| StreamingError::Network(NetworkError::new(&error)))?;
    Ok(SnapshotResponse::new(vote))
}

enum Step<T> {
    Closed(ReplicationClosed),
    Answer(T),
    Progressed,
    ReadFailed,
}

/// Reported as the progress if the snapshot cannot be read.
const READ_FAILED: u64 = u64::MAX;

/// The parts of a snapshot to send, in order.
struct SnapshotParts {
    head: Option<Head>,
    spool: Spool,
    at: u64,
    blocking: BlockingMode,
    progress: watch::Sender<u64>,
}

impl SnapshotParts {
    /// The next part; `None` at the end. After a disk error this never returns: the other side must not take an
    /// incomplete snapshot for a complete one.
    async fn next(&mut self) -> Option<What> {
        if let Some(head) = self.head.take() {
            return Some(What::Head(head));
        }
        let (spool, at) = (self.spool.clone(), self.at);
        let piece = match self.blocking.run(move || spool.read(at, PIECE_BYTES)).await {
            Ok(piece) => piece,
            Err(error) => {
                tracing::error!(%error, at, "a snapshot cannot be read");
                self.progress.send_replace(READ_FAILED);
                return std::future::pending().await;
            }
        };
        if piece.is_empty() {
            return None;
        }
        self.at += piece.len() as u64;
        self.progress.send_replace(self.at);
        Some(What::Piece(piece))
    }
}
