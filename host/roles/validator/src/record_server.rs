//! The record server of a validator. It serves signatures to other validators, streams of all sealed batches, and
//! single records.
//!
//! The number of streams is limited, because each one carries all records. A node that is rejected at the limit fetches
//! single records instead.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use api::directory::same_cluster;
use kernel::records::sealed_batch::SealedBatch;
use kernel::{ClusterId, LogIndex, NodeId};
use net::grpc::Peer;
use store::Records;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use wire::pb;
use wire::pb::keeper_server::Keeper;
use wire::records::{self, RecordWithProof, SealedPart, record_with_proof};

use super::readers::Readers;
use super::signer::Signer;

/// Maximum number of messages that wait for one client.
const OUTBOUND_CAPACITY: usize = 2;
/// If no new batch is sealed for this time, the server sends the log index of the last sent batch as a heartbeat.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum time that a fetch waits for a record to be sealed.
const MAX_FETCH_WAIT: Duration = Duration::from_secs(30);
/// Maximum number of waiting fetches.
const MAX_WAITING_FETCHES: usize = 4_096;

/// The gRPC service.
pub type KeeperServer = pb::keeper_server::KeeperServer<RecordServer>;

#[derive(Clone)]
pub struct RecordServer {
    cluster: ClusterId,
    signer: Signer,
    readers: Readers,
    store: Arc<Records>,
    stream_permits: Arc<Semaphore>,
    fetch_permits: Arc<Semaphore>,
    stop: CancellationToken,
}

/// Creates the service, with a maximum number of `streams`.
pub fn server(
    cluster: ClusterId,
    signer: Signer,
    readers: Readers,
    store: Arc<Records>,
    streams: usize,
    stop: CancellationToken,
) -> KeeperServer {
    let stream_permits = Arc::new(Semaphore::new(streams));
    let fetch_permits = Arc::new(Semaphore::new(MAX_WAITING_FETCHES));
    KeeperServer::new(RecordServer { cluster, signer, readers, store, stream_permits, fetch_permits, stop })
        .max_decoding_message_size(records::MESSAGE_BYTES)
        .max_encoding_message_size(records::MESSAGE_BYTES)
}

fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let peer = request.extensions().get::<Peer>();
    peer.map(Peer::node).ok_or_else(|| Status::internal("the caller's key is unknown"))
}

impl RecordServer {
    fn check_cluster(&self, named: &str) -> Result<(), Status> {
        if same_cluster(named, &self.cluster) {
            return Ok(());
        }
        Err(Status::failed_precondition(format!("this validator belongs to {}", self.cluster)))
    }

    /// Streams sealed batches to one client until it disconnects, or may no longer read.
    async fn stream_batches(
        self,
        node: NodeId,
        after: LogIndex,
        out: mpsc::Sender<Result<pb::SealedPart, Status>>,
        _permit: OwnedSemaphorePermit,
    ) {
        let mut reader = self.signer.feed().read_after(after, Arc::clone(&self.store));
        loop {
            let page = tokio::select! {
                () = self.stop.cancelled() => return,
                () = out.closed() => return,
                page = timeout(HEARTBEAT_INTERVAL, reader.next()) => page,
            };
            let parts = match page {
                Ok(Ok(page)) => {
                    page.iter().map(|batch| SealedPart::Batch(Box::new(SealedBatch::clone(batch)))).collect()
                }
                Ok(Err(error)) => {
                    tracing::error!(%error, "cannot read sealed batches");
                    let _gone = out.send(Err(Status::internal("sealed batches cannot be read here"))).await;
                    return;
                }
                // A gap or a slow disk must not pass for the end. Without heartbeats, the client goes elsewhere.
                Err(_) if reader.is_behind() => continue,
                Err(_) => vec![SealedPart::SentUpTo(reader.position())],
            };
            if let Err(refusal) = self.readers.check(node).await {
                let _gone = out.send(Err(refusal)).await;
                return;
            }
            for part in parts {
                if out.send(Ok(records::write_sealed_part(&part))).await.is_err() {
                    return;
                }
            }
        }
    }

    async fn find(&self, digest: kernel::Digest) -> Result<Option<RecordWithProof>, Status> {
        let store = Arc::clone(&self.store);
        let found = tokio::task::spawn_blocking(move || store.by_digest(&digest)).await;
        match found {
            Ok(Ok(found)) => Ok(found.and_then(|(batch, at)| record_with_proof(&batch, at))),
            Ok(Err(error)) => {
                tracing::error!(%error, "cannot read a record");
                Err(Status::internal("this record cannot be read here"))
            }
            Err(_) => Err(Status::internal("reading failed")),
        }
    }
}

type FollowStream = Pin<Box<dyn Stream<Item = Result<pb::SealedPart, Status>> + Send>>;

wire::service! {
    impl Keeper => RecordServer {
        type FollowStream = FollowStream;
        fn attest(pb::AttestRequest) -> pb::AttestAnswer;
        fn follow(pb::FollowRequest) -> FollowStream;
        fn fetch(pb::FetchRequest) -> pb::FetchAnswer;
    }
}

impl RecordServer {
    async fn attest(&self, request: Request<pb::AttestRequest>) -> Result<Response<pb::AttestAnswer>, Status> {
        let from = caller(&request)?;
        let attest_request = records::read_attest_request(request.get_ref())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let answer = self.signer.attest(from, &attest_request).await.map_err(|why| why.to_string());
        Ok(Response::new(records::write_attest_answer(answer)))
    }

    async fn follow(&self, request: Request<pb::FollowRequest>) -> Result<Response<FollowStream>, Status> {
        let node = caller(&request)?;
        self.check_cluster(&request.get_ref().cluster)?;
        self.readers.check(node).await?;
        let (out, parts) = mpsc::channel(OUTBOUND_CAPACITY);
        match Arc::clone(&self.stream_permits).try_acquire_owned() {
            Ok(permit) => {
                let after = LogIndex(request.get_ref().after);
                tokio::spawn(self.clone().stream_batches(node, after, out, permit));
            }
            Err(_) => {
                let _sent = out.try_send(Ok(records::write_sealed_part(&SealedPart::TooManyStreams)));
            }
        }
        Ok(Response::new(Box::pin(ReceiverStream::new(parts))))
    }

    async fn fetch(&self, request: Request<pb::FetchRequest>) -> Result<Response<pb::FetchAnswer>, Status> {
        let node = caller(&request)?;
        self.check_cluster(&request.get_ref().cluster)?;
        self.readers.check(node).await?;
        let digest = records::read_fetch_request(request.get_ref())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let wait = Duration::from_millis(request.get_ref().wait_ms).min(MAX_FETCH_WAIT);
        let deadline = Instant::now() + wait;
        let mut has_waited = false;
        let found = loop {
            let mut new_batches = self.signer.feed().subscribe();
            if let Some(found) = self.find(digest).await? {
                break Some(found);
            }
            // If too many fetches are waiting, answer at once. The client can retry.
            let Ok(_permit) = self.fetch_permits.try_acquire() else { break None };
            has_waited = true;
            match self.stop.run_until_cancelled(timeout_at(deadline, new_batches.wait_for(digest))).await {
                Some(Ok(Some(found))) => break Some(found),
                Some(Ok(None)) => {}
                Some(Err(_)) | None => break None,
            }
        };
        if has_waited && found.is_some() {
            self.readers.check(node).await?;
        }
        Ok(Response::new(records::write_fetch_answer(found.as_ref())))
    }
}
