//! The streams of followers to a super, one for each follower. The follower sends a hello, the super answers with a
//! welcome or a refusal. Then the super sends pings, and the follower answers with pongs.
//!
//! This module makes no decisions. A session reads the next message only after the mailbox has accepted the last one,
//! so a node that floods the super fills only its own flow-control window.
//!
//! A stream is a gRPC call or a [direct connection](super::direct).

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures_util::stream::{Map, Stream, StreamExt as _};
use kernel::members::HelloRejection;
use net::grpc::Peer;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use wire::codec::MESSAGE_BYTES;
use wire::message::{FromFollower, Hello, Malformed, ToFollower};
use wire::pb::node_server::{Node, NodeServer};
use wire::{convert, pb};

use crate::mailbox::{AttachRequest, FollowerEvent, FollowerSender, StreamId};

/// Maximum number of messages that wait for one node: two pings, an answer to its own ping, its status, and a reserve
/// for a slow network.
const OUTBOUND_CAPACITY: usize = 16;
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
    #[must_use]
    pub fn new(mailbox: mpsc::Sender<FollowerEvent>) -> Self {
        Self { mailbox, streams: Arc::new(AtomicU64::new(1)) }
    }

    /// The service for gRPC.
    pub(super) fn into_server(self) -> NodeServer<Self> {
        NodeServer::new(self).max_decoding_message_size(MESSAGE_BYTES).max_encoding_message_size(MESSAGE_BYTES)
    }

    /// Opens a stream. The caller runs the session and sends the outgoing messages.
    pub(super) fn open(&self, peer: Peer) -> (Session, Outbound) {
        let (out, messages, overflowed) = FollowerSender::new(OUTBOUND_CAPACITY);
        let (answer_tx, answer_rx) = oneshot::channel();
        let (outbound, session_ended) = oneshot::channel();
        let session = Session {
            stream: StreamId(self.streams.fetch_add(1, Ordering::Relaxed)),
            peer,
            mailbox: self.mailbox.clone(),
            senders: Some((out, answer_tx)),
            overflowed,
            outbound,
        };
        (session, Outbound { hello_answer: Some(answer_rx), messages, session: Some(session_ended) })
    }
}

type AttachStream = Map<Outbound, fn(pb::ToFollower) -> Result<pb::ToFollower, Status>>;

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
        let ((session, outbound), mut inbound) = (self.open(peer), request.into_inner());
        // The session must send `Detached` to the mailbox even if the request is dropped, so it runs as its own task.
        tokio::spawn(async move { session.run(&mut inbound).await });
        Ok(Response::new(outbound.map(Ok)))
    }
}

/// Incoming messages of one stream.
pub(super) trait Inbound {
    /// The next message; `None` if the stream has ended or failed.
    fn receive(&mut self) -> impl Future<Output = Option<pb::FromFollower>> + Send;
}

impl Inbound for Streaming<pb::FromFollower> {
    async fn receive(&mut self) -> Option<pb::FromFollower> {
        self.message().await.ok()?
    }
}

/// Reads the messages of one stream.
pub(super) struct Session {
    stream: StreamId,
    peer: Peer,
    mailbox: mpsc::Sender<FollowerEvent>,
    /// The senders of messages and of the answer to the hello, until the session runs.
    senders: Option<(FollowerSender, oneshot::Sender<ToFollower>)>,
    /// Cancelled when the node does not read its messages.
    overflowed: CancellationToken,
    /// Carries no message: the session and its [`Outbound`] each notice when the other drops its end. That is checked
    /// for every message, and costs less than a pair of tokens.
    outbound: oneshot::Sender<Infallible>,
}

impl Session {
    /// Runs until the stream ends.
    pub(super) async fn run(mut self, inbound: &mut impl Inbound) {
        let Some((out, answer_tx)) = self.senders.take() else { return };
        match self.hello(inbound).await {
            Some(Ok(hello)) => {
                let (stream, node) = (self.stream, self.peer.node());
                if self.attach(hello, out, answer_tx).await {
                    self.read(inbound).await;
                }
                let _closed = self.mailbox.send(FollowerEvent::Detached { stream, node }).await;
            }
            Some(Err(reason)) => {
                let _gone =
                    answer_tx.send(ToFollower::Refused(HelloRejection::Malformed { what: reason.to_string() }.into()));
            }
            None => drop(answer_tx),
        }
        if self.overflowed.is_cancelled() {
            self.peer.close();
        }
        // If the node reads its messages, the connection stays open for a short time, so that the last ones arrive.
        self.peer.end_stream();
    }

    async fn hello(&mut self, inbound: &mut impl Inbound) -> Option<Result<Hello, Malformed>> {
        let first = tokio::select! {
            () = self.outbound.closed() => return None,
            first = timeout(HELLO_WITHIN, inbound.receive()) => first,
        };
        match convert::read_follower_message(first.ok()??) {
            FromFollower::Hello(hello) => Some(Ok(hello)),
            FromFollower::Malformed(reason) => Some(Err(reason)),
            FromFollower::Pong(_)
            | FromFollower::Ping(_)
            | FromFollower::Goodbye
            | FromFollower::Return
            | FromFollower::Alive => Some(Err(Malformed("the first message of a stream must be a hello"))),
        }
    }

    /// Asks the super whether the node may connect. Returns `true` after the welcome was sent.
    async fn attach(&mut self, hello: Hello, out: FollowerSender, answer_tx: oneshot::Sender<ToFollower>) -> bool {
        let (answer, answered) = oneshot::channel();
        let attach = AttachRequest {
            stream: self.stream,
            node: self.peer.node(),
            hello,
            ip: self.peer.address().ip().to_canonical(),
            source_port: self.peer.address().port(),
            out,
            answer,
        };
        if self.mailbox.send(FollowerEvent::Attach(Box::new(attach))).await.is_err() {
            return false;
        }
        // Don't read messages before the welcome. They wait in the node's flow-control window.
        tokio::select! {
            () = self.outbound.closed() => false,
            answer = answered => match answer {
                Ok(Ok(welcome)) => answer_tx.send(ToFollower::Welcome(welcome)).is_ok(),
                Ok(Err(refusal)) => {
                    let _gone = answer_tx.send(ToFollower::Refused(refusal));
                    false
                }
                Err(_) => false,
            }
        }
    }

    async fn read(&mut self, inbound: &mut impl Inbound) {
        let mut overflowed = pin!(self.overflowed.cancelled());
        loop {
            let message = tokio::select! {
                biased;
                () = self.outbound.closed() => return,
                () = &mut overflowed => return,
                message = inbound.receive() => message,
            };
            let at = Instant::now();
            let Some(message) = message else { return };
            let message = convert::read_follower_message(message);
            let event = FollowerEvent::Message { stream: self.stream, node: self.peer.node(), at, message };
            if self.mailbox.send(event).await.is_err() {
                return;
            }
        }
    }
}

/// Outgoing messages of one stream: the answer to the hello, then the super's messages, until either side ends it.
#[derive(Debug)]
pub struct Outbound {
    hello_answer: Option<oneshot::Receiver<ToFollower>>,
    messages: mpsc::Receiver<Box<ToFollower>>,
    /// Closes when the session ends, and ends the session when dropped; `None` after the last message.
    session: Option<oneshot::Receiver<Infallible>>,
}

impl Stream for Outbound {
    type Item = pb::ToFollower;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        let Some(session) = &mut this.session else { return Poll::Ready(None) };
        let next = match &mut this.hello_answer {
            Some(hello_answer) => {
                let answer = ready!(Pin::new(hello_answer).poll(cx)).ok();
                this.hello_answer = None;
                answer
            }
            None => match this.messages.poll_recv(cx) {
                Poll::Ready(next) => next.map(|next| *next),
                Poll::Pending => {
                    let Err(_ended) = ready!(Pin::new(session).poll(cx));
                    None
                }
            },
        };
        if matches!(next, None | Some(ToFollower::Refused(_))) {
            this.session = None;
        }
        Poll::Ready(next.map(convert::write_super_message))
    }
}
