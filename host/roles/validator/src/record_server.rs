//! The record server of a validator. It serves signatures to other validators, streams of sealed batches, single
//! records and searches.
//!
//! The number of streams is limited, because each one carries all records. Followers beyond the limit take [`turns`],
//! and fetch single records meanwhile.

mod stream;
mod turns;

use std::fmt::Display;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ::records::sync::RecordSync;
use api::directory::same_cluster;
use kernel::{ClusterId, Digest, NodeId};
use net::grpc::Peer;
use stream::BatchStream;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use turns::Turns;
use wire::message::Malformed;
use wire::pb;
use wire::pb::keeper_server::Keeper;
use wire::records::{self, Fetched, RecordWithProof, SealedPart, Wanted};

use super::readers::Readers;
use super::signer::Signer;

/// Maximum number of messages that wait for one client.
const OUTBOUND_CAPACITY: usize = 2;
/// Maximum number of searches that read the disk at the same time. The others wait, so that signing does not.
const MAX_SEARCHES: usize = 2;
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
    sync: RecordSync,
    /// The streams of new batches, and those that fill gaps. A follower may need one of each at the same time.
    following: Turns,
    repairing: Turns,
    search_permits: Arc<Semaphore>,
    fetch_permits: Arc<Semaphore>,
    stop: CancellationToken,
}

/// Creates the service, with a maximum number of `streams` of each kind.
pub fn server(
    cluster: ClusterId,
    signer: Signer,
    readers: Readers,
    sync: RecordSync,
    streams: usize,
    stop: CancellationToken,
) -> KeeperServer {
    let following = Turns::new(streams);
    let repairing = Turns::new(streams);
    let search_permits = Arc::new(Semaphore::new(MAX_SEARCHES));
    let fetch_permits = Arc::new(Semaphore::new(MAX_WAITING_FETCHES));
    KeeperServer::new(RecordServer {
        cluster,
        signer,
        readers,
        sync,
        following,
        repairing,
        search_permits,
        fetch_permits,
        stop,
    })
    .max_decoding_message_size(records::MESSAGE_BYTES)
    .max_encoding_message_size(records::MESSAGE_BYTES)
}

fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let peer = request.extensions().get::<Peer>();
    peer.map(Peer::node).ok_or_else(|| Status::internal("the caller's key is unknown"))
}

fn invalid(error: Malformed) -> Status {
    Status::invalid_argument(error.to_string())
}

fn read_failed(error: impl Display) -> Status {
    tracing::error!(%error, "cannot read sealed records");
    Status::internal("the records cannot be read here")
}

impl RecordServer {
    /// Checks that the caller belongs to this incarnation of the cluster and may read.
    async fn admit(&self, node: NodeId, cluster: &str) -> Result<(), Status> {
        if !same_cluster(cluster, &self.cluster) {
            return Err(Status::failed_precondition(format!("this validator belongs to {}", self.cluster)));
        }
        self.readers.check(node).await
    }

    async fn find(&self, digest: Digest) -> Result<Fetched, Status> {
        let sync = self.sync.clone();
        tokio::task::spawn_blocking(move || sync.fetch_stored(digest)).await.map_err(read_failed)?.map_err(read_failed)
    }
}

type FollowStream = Pin<Box<dyn Stream<Item = Result<pb::SealedPart, Status>> + Send>>;

wire::service! {
    impl Keeper => RecordServer {
        type FollowStream = FollowStream;
        fn attest(pb::AttestRequest) -> pb::AttestAnswer;
        fn follow(pb::FollowRequest) -> FollowStream;
        fn fetch(pb::FetchRequest) -> pb::FetchAnswer;
        fn holdings(pb::HoldingsRequest) -> pb::HoldingsAnswer;
        fn search(pb::SearchRequest) -> pb::SearchAnswer;
    }
}

impl RecordServer {
    async fn attest(&self, request: Request<pb::AttestRequest>) -> Result<Response<pb::AttestAnswer>, Status> {
        let from = caller(&request)?;
        let attest_request = records::read_attest_request(request.get_ref()).map_err(invalid)?;
        let answer = self.signer.attest(from, &attest_request).await.map_err(|why| why.to_string());
        Ok(Response::new(records::write_attest_answer(answer)))
    }

    async fn follow(&self, request: Request<pb::FollowRequest>) -> Result<Response<FollowStream>, Status> {
        let node = caller(&request)?;
        let request = request.into_inner();
        self.admit(node, &request.cluster).await?;
        let wanted = records::read_follow_request(&request).map_err(invalid)?;

        let turns = if matches!(wanted, Wanted::After(_)) { self.following.clone() } else { self.repairing.clone() };
        // The other validators have the copies that count, so followers must not hold them up.
        let permit = match self.signer.validators().get(&node) {
            Some(_) => None,
            None => match turns.take().await {
                Some(permit) => Some(permit),
                None => {
                    let refusal = records::write_sealed_part(&SealedPart::TooManyStreams);
                    return Ok(Response::new(Box::pin(tokio_stream::once(Ok(refusal)))));
                }
            },
        };

        let (out, parts) = mpsc::channel(OUTBOUND_CAPACITY);
        let stream = BatchStream { server: self.clone(), node, out };
        let takes_turns = permit.is_some();
        tokio::spawn(async move {
            tokio::select! {
                () = stream.run(wanted) => {}
                () = turns.wait_for_end(), if takes_turns => {}
                () = stream.out.closed() => {}
                () = stream.server.stop.cancelled() => {}
            }
        });

        // The turn lasts until the node has received the waiting batches, because they take memory.
        Ok(Response::new(Box::pin(ReceiverStream::new(parts).map(move |part| {
            let _held = &permit;
            part
        }))))
    }

    async fn holdings(&self, request: Request<pb::HoldingsRequest>) -> Result<Response<pb::HoldingsAnswer>, Status> {
        self.admit(caller(&request)?, &request.get_ref().cluster).await?;
        let holdings = self.sync.stores().holdings().map_err(read_failed)?;
        Ok(Response::new(pb::HoldingsAnswer { holdings: records::write_holdings(&holdings) }))
    }

    async fn search(&self, request: Request<pb::SearchRequest>) -> Result<Response<pb::SearchAnswer>, Status> {
        self.admit(caller(&request)?, &request.get_ref().cluster).await?;
        let query = records::read_search_request(request.get_ref()).map_err(invalid)?;

        let sync = self.sync.clone();
        let permit = Arc::clone(&self.search_permits).acquire_owned().await;
        let page = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            sync.search_store(&query, ::records::SEARCH_BYTES)
        });

        let mut page = page.await.map_err(read_failed)?.map_err(read_failed)?;
        page.records.iter_mut().for_each(RecordWithProof::withhold_if_refused);
        Ok(Response::new(records::write_search_answer(&page)))
    }

    async fn fetch(&self, request: Request<pb::FetchRequest>) -> Result<Response<pb::FetchAnswer>, Status> {
        let node = caller(&request)?;
        let request = request.into_inner();
        self.admit(node, &request.cluster).await?;
        let digest = records::read_fetch_request(&request).map_err(invalid)?;

        let wait = Duration::from_millis(request.wait_ms).min(MAX_FETCH_WAIT);
        let deadline = Instant::now() + wait;
        let mut has_waited = false;
        let mut fetched = loop {
            let mut new_batches = self.signer.feed().subscribe();
            let stored = self.find(digest).await?;
            if matches!(stored, Fetched::Found(_)) {
                break stored;
            }

            // If too many fetches are waiting, answer at once. The client can retry.
            let Ok(_permit) = self.fetch_permits.try_acquire() else { break stored };
            has_waited = true;
            match self.stop.run_until_cancelled(timeout_at(deadline, new_batches.wait_for(digest))).await {
                Some(Ok(Some(found))) => break Fetched::Found(Box::new(found)),
                Some(Ok(None)) => {}
                Some(Err(_)) | None => break stored,
            }
        };

        if let Fetched::Found(found) = &mut fetched {
            if has_waited {
                self.readers.check(node).await?;
            }
            found.withhold_if_refused();
        }

        Ok(Response::new(records::write_fetch_answer(&fetched)))
    }
}
