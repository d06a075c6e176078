//! The streams of followers to a super, one for each follower. The follower sends a hello, the super answers with a
//! welcome or a refusal. Then the super sends pings, and the follower answers with pongs.
//!
//! This module makes no decisions. A session reads the next message only after the mailbox has accepted the last one,
//! so a node that floods the super fills only its own flow-control window.
//!
//! A stream is a gRPC call or a [direct connection](super::direct).

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_util::stream;
use futures_util::stream::{BoxStream, StreamExt as _};
use kernel::NodeId;
use kernel::model::members::HelloRejection;
use net::grpc::Peer;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tonic::{Request, Response, Status, Streaming};
use wire::codec::MESSAGE_BYTES;
use wire::message::{FromFollower, Hello, Malformed, ToFollower};
use wire::pb::node_server::{Node, NodeServer};
use wire::{convert, pb};

use crate::mailbox::{AttachRequest, FollowerEvent, FollowerSender, Outbox, StreamId};

/// Timeout for the hello, from the opening of the stream.
const HELLO_WITHIN: Duration = Duration::from_secs(5);

/// The service for streams of followers. Clones share the numbers of streams.
#[derive(Clone, Debug)]
pub struct AttachService {
    mailbox: mpsc::Sender<FollowerEvent>,
    streams: Arc<AtomicU64>,
}

impl AttachService {
    /// Creates the service, which passes all messages to `mailbox`.
    pub fn new(mailbox: mpsc::Sender<FollowerEvent>) -> Self {
        Self { mailbox, streams: Arc::new(AtomicU64::new(1)) }
    }

    /// The service for gRPC.
    pub(super) fn into_server(self) -> NodeServer<Self> {
        NodeServer::new(self).max_decoding_message_size(MESSAGE_BYTES).max_encoding_message_size(MESSAGE_BYTES)
    }

    /// Opens a stream. The caller runs the session and sends the messages of its outbox.
    pub(super) fn open(&self, peer: &Peer) -> (Session, FollowerSender) {
        let (out, outbox) = FollowerSender::new();
        let stream = StreamId(self.streams.fetch_add(1, Ordering::Relaxed));
        (Session { stream, node: peer.node(), from: peer.address(), mailbox: self.mailbox.clone(), outbox }, out)
    }
}

type AttachStream = BoxStream<'static, Result<pb::ToFollower, Status>>;

wire::service! {
    impl Node => AttachService {
        type AttachStream = AttachStream;
        fn attach(Streaming<pb::FromFollower>) -> AttachStream;
    }
}

impl AttachService {
    async fn attach(&self, request: Request<Streaming<pb::FromFollower>>) -> Result<Response<AttachStream>, Status> {
        let peer = request.extensions().get::<Peer>().cloned().ok_or_else(|| Status::internal("no connection"))?;
        if !peer.claim_stream() {
            return Err(Status::resource_exhausted("a connection carries one stream; open another connection"));
        }

        let (session, out) = self.open(&peer);
        let (answer, answered) = oneshot::channel();
        let mut call = GrpcCall { inbound: request.into_inner(), answer: Some(answer) };
        let outbound = stream::once(answered).flat_map(stream::iter).chain(session.outbox.clone());

        // The session must send `Detached` to the mailbox even if the request is dropped, so it runs as its own task.
        tokio::spawn(async move {
            session.run(out, &mut call).await;
            if session.outbox.has_overflowed() {
                peer.close();
            }
            // If the node reads its messages, the connection stays open for a short time, so that the last ones arrive.
            peer.end_stream();
        });
        Ok(Response::new(outbound.map(Ok).boxed()))
    }
}

/// Carries the messages of one stream.
pub(super) trait Transport {
    /// The next message; `None` if the stream has ended or failed.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Option<pb::FromFollower>>;

    /// Sends the answer to the hello, ahead of the messages of the outbox.
    fn answer(&mut self, message: pb::ToFollower);
}

struct GrpcCall {
    inbound: Streaming<pb::FromFollower>,
    answer: Option<oneshot::Sender<pb::ToFollower>>,
}

impl Transport for GrpcCall {
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Option<pb::FromFollower>> {
        self.inbound.poll_next_unpin(cx).map(|next| next?.ok())
    }

    fn answer(&mut self, message: pb::ToFollower) {
        if let Some(answer) = self.answer.take() {
            let _gone = answer.send(message);
        }
    }
}

/// Passes the messages of one stream to the mailbox.
pub(super) struct Session {
    stream: StreamId,
    node: NodeId,
    from: SocketAddr,
    mailbox: mpsc::Sender<FollowerEvent>,
    pub(super) outbox: Outbox,
}

impl Session {
    /// Runs until either side ends the stream. The outbox is closed afterwards.
    pub(super) async fn run(&self, out: FollowerSender, transport: &mut impl Transport) {
        let lag = Arc::clone(out.lag());
        let running = pin!(async {
            // The box keeps the task small after the hello: a super has thousands of them.
            let Some(is_welcomed) = Box::pin(self.greet(out, transport)).await else { return };
            if is_welcomed {
                self.forward(transport).await;
            }

            self.outbox.close();
            if let Ok(permit) = self.mailbox.reserve().await {
                permit.send(FollowerEvent::Detached { stream: self.stream, node: self.node });
            }
        });
        lag.measure(running).await;
    }

    /// Answers the hello. Returns whether the answer is a welcome, or `None` if the mailbox got no hello.
    async fn greet(&self, out: FollowerSender, transport: &mut impl Transport) -> Option<bool> {
        let first = timeout(HELLO_WITHIN, poll_fn(|cx| transport.poll_receive(cx))).await.ok()??;
        let hello = match read_hello(first) {
            Ok(hello) => hello,
            Err(reason) => {
                let refusal = HelloRejection::Malformed { what: reason.to_string() };
                transport.answer(convert::write_super_message(ToFollower::Refused(refusal.into())));
                return None;
            }
        };

        let (answer, answered) = oneshot::channel();
        let ip = self.from.ip().to_canonical();
        let attach = AttachRequest {
            stream: self.stream,
            node: self.node,
            hello,
            ip,
            source_port: self.from.port(),
            out,
            answer,
        };
        self.mailbox.send(FollowerEvent::Attach(Box::new(attach))).await.ok()?;

        // Messages that the node sends before the welcome wait in its flow-control window.
        let Ok(answer) = answered.await else { return Some(false) };
        let is_welcome = answer.is_ok();
        transport.answer(convert::write_super_message(answer.map_or_else(ToFollower::Refused, ToFollower::Welcome)));
        Some(is_welcome)
    }

    async fn forward(&self, transport: &mut impl Transport) {
        let mut receive = |cx: &mut Context<'_>| match self.outbox.poll_closed(cx) {
            Poll::Ready(()) => Poll::Ready(None),
            Poll::Pending => transport.poll_receive(cx),
        };

        while let Some(message) = poll_fn(&mut receive).await {
            let at = Instant::now();
            let Ok(permit) = self.mailbox.reserve().await else { return };
            let message = convert::read_follower_message(message);
            permit.send(FollowerEvent::Message { stream: self.stream, node: self.node, at, message });
        }
    }
}

fn read_hello(first: pb::FromFollower) -> Result<Hello, Malformed> {
    match convert::read_follower_message(first) {
        FromFollower::Hello(hello) => Ok(hello),
        FromFollower::Malformed(reason) => Err(reason),
        FromFollower::Pong(_)
        | FromFollower::Ping(_)
        | FromFollower::Goodbye
        | FromFollower::Return
        | FromFollower::Alive => Err(Malformed("the first message of a stream must be a hello")),
    }
}
