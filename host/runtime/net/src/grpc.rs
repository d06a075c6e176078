//! The gRPC server for other nodes, over TLS. Its connections count toward the limits of a [`Gate`].
//!
//! Each role lists its services in [`NodeServices`]. A connection carries at most one follower stream, so each limit on
//! connections also limits streams. To end a stream whose client does not read, the server closes the connection.

mod buffers;
mod peer;

use std::convert::Infallible;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join};
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kernel::NodeId;
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::server::NamedService;
use tower::Service;
use tower::util::BoxCloneSyncService;

use crate::listen::http2_limits::http2_bounded;
use crate::listen::{CLOSE_WITHIN, Gate, accept, first_byte};
use crate::{cluster_time, tls};
use buffers::ReceiveBuffers;
pub use peer::Peer;

/// Maximum number of concurrent calls on a node's connection. A node needs up to three: its stream, its records, and a
/// request for the directory.
const NODE_CALLS: u32 = 4;

/// A connection after its handshake.
pub type Connection = Box<TlsStream<TcpStream>>;

/// A gRPC service, as tonic generates it.
pub trait GrpcService:
    Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future: Send + 'static>
    + NamedService
    + Clone
    + Send
    + Sync
    + 'static
{
}

impl<S> GrpcService for S where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future: Send + 'static>
        + NamedService
        + Clone
        + Send
        + Sync
        + 'static
{
}

struct Route {
    name: &'static str,
    service: BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>,
    /// Whether this service carries the stream of a follower.
    is_stream: bool,
}

/// The services that a node offers to every node with a key.
pub struct NodeServices {
    routes: Vec<Route>,
    max_calls: u32,
    time: Option<Box<dyn Fn() -> Option<u64> + Send + Sync>>,
    /// The memory of the large messages that these services receive.
    buffers: ReceiveBuffers,
}

impl Default for NodeServices {
    fn default() -> Self {
        Self { routes: Vec::new(), max_calls: NODE_CALLS, time: None, buffers: ReceiveBuffers::default() }
    }
}

impl NodeServices {
    #[must_use]
    pub fn with<S: GrpcService>(mut self, service: S) -> Self {
        self.routes.push(Route { name: S::NAME, service: BoxCloneSyncService::new(service), is_stream: false });
        self
    }

    /// Adds the service of followers' streams. It must limit its messages itself, and claim the stream of the [`Peer`].
    #[must_use]
    pub fn with_stream<S: GrpcService>(mut self, service: S) -> Self {
        self.routes.push(Route { name: S::NAME, service: BoxCloneSyncService::new(service), is_stream: true });
        self
    }

    /// Sets the maximum number of concurrent calls on a connection.
    #[must_use]
    pub fn with_max_calls(self, max_calls: u32) -> Self {
        Self { max_calls, ..self }
    }

    /// Adds the cluster's time, ms since 1970, to each answer while `time` knows it.
    #[must_use]
    pub fn with_time(self, time: impl Fn() -> Option<u64> + Send + Sync + 'static) -> Self {
        Self { time: Some(Box::new(time)), ..self }
    }

    /// The cluster's time; `None` on a node that is no super, or that does not know it.
    pub fn time_ms(&self) -> Option<u64> {
        self.time.as_ref().and_then(|time| time())
    }

    /// Answers one call.
    pub fn call(self: Arc<Self>, mut request: Request<Incoming>, peer: &Peer) -> Answer {
        request.extensions_mut().insert(peer.clone());
        let name = request.uri().path().split('/').nth(1);
        let route = self.routes.iter().find(|route| name == Some(route.name));

        let request = if route.is_some_and(|route| route.is_stream) {
            request.map(Body::new)
        } else {
            peer.mark_used();
            request.map(|body| self.buffers.track(body, peer))
        };

        let answering = route.map(|route| route.service.clone().call(request));
        Box::pin(async move {
            let mut answer = match answering {
                Some(answering) => answering.await?,
                None => tonic::Status::unimplemented("a node of this role does not offer this service").into_http(),
            };
            if let Some(time_ms) = self.time_ms() {
                cluster_time::add_header(time_ms, answer.headers_mut());
            }
            Ok(answer)
        })
    }

    /// Serves one connection until it ends, is idle, or `stop` is cancelled.
    pub fn serve_connection(
        self: Arc<Self>,
        gate: Arc<Gate>,
        tls: Connection,
        peer: Peer,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if !stop.is_cancelled() {
                connection(&gate, tls, peer, self, stop).await;
            }
        })
    }

    /// Serves all connections of a listener until `stop` is cancelled.
    pub fn serve(
        self,
        listener: TcpListener,
        gate: Arc<Gate>,
        tls: Arc<ServerConfig>,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        let services = Arc::new(self);
        let shared_gate = Arc::clone(&gate);
        let shared_stop = stop.clone();
        let serve = move |tls, peer| {
            Arc::clone(&services).serve_connection(Arc::clone(&shared_gate), tls, peer, shared_stop.clone())
        };
        accept_nodes(listener, gate, tls, stop, Arc::new(serve))
    }
}

/// The answer to a call.
pub type Answer = BoxFuture<'static, Result<Response<Body>, Infallible>>;

/// Accepts connections until `stop` is cancelled, and passes those to `serve` whose node has proven its key.
pub fn accept_nodes(
    listener: TcpListener,
    gate: Arc<Gate>,
    tls: Arc<ServerConfig>,
    stop: CancellationToken,
    serve: Arc<dyn Fn(Connection, Peer) -> BoxFuture<'static, ()> + Send + Sync>,
) -> BoxFuture<'static, ()> {
    let acceptor = TlsAcceptor::from(tls);
    let shared_gate = Arc::clone(&gate);
    Box::pin(accept(listener, gate, stop, move |socket, from| {
        let gate = Arc::clone(&shared_gate);
        let acceptor = acceptor.clone();
        let serve = Arc::clone(&serve);
        async move {
            // The boxes keep the future of a follower small: a super has thousands of them.
            let Some((tls, node)) = Box::pin(handshake(&gate, &acceptor, socket)).await else { return };
            serve(tls, Peer::new(node, from)).await;
        }
    }))
}

async fn handshake(gate: &Gate, acceptor: &TlsAcceptor, socket: TcpStream) -> Option<(Connection, NodeId)> {
    // Wait for the first byte before taking a handshake slot, so that silent connections do not occupy all slots.
    if !first_byte(&socket, gate.limits().first_bytes_timeout).await {
        gate.count_rejected();
        return None;
    }

    let slot = gate.acquire_handshake(&socket).await?;
    // The slot covers the answer to the client's first message, and one turn of all other tasks. So handshakes that
    // have begun go first, and a client that is far away or stalls occupies no slot.
    let releasing = async move {
        tokio::task::yield_now().await;
        drop(slot);
    };

    match join(timeout(gate.limits().handshake_timeout, acceptor.accept(socket)), releasing).await.0 {
        Ok(Ok(tls)) => match tls::peer(tls.get_ref().1) {
            Ok(node) => return Some((Box::new(tls), node)),
            Err(error) => tracing::debug!(%error, "TLS handshake without a valid key"),
        },
        Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
        Err(_) => tracing::debug!("TLS handshake timed out"),
    }

    gate.count_rejected();
    None
}

async fn connection(gate: &Gate, tls: Connection, peer: Peer, server: Arc<NodeServices>, stop: CancellationToken) {
    let node = peer.node();
    let shared_peer = peer.clone();
    let calls = server.max_calls;
    let service = service_fn(move |request| Arc::clone(&server).call(request, &shared_peer));
    let mut connection = std::pin::pin!(http2_bounded(calls).serve_connection(TokioIo::new(tls), service));

    tokio::select! {
        biased;
        () = peer.wait_until_must_close() => return,
        ended = &mut connection => {
            if let Err(error) = ended {
                tracing::debug!(%node, %error, "connection of a node ended");
            }
            return;
        }
        () = peer.wait_until_stream_ended() => {}
        () = stop.cancelled() => {}
        () = peer.wait_until_idle(gate.limits().first_bytes_timeout) => {
            gate.count_rejected();
            return;
        }
    }

    connection.as_mut().graceful_shutdown();
    // A client that does not read its last messages in time is disconnected.
    tokio::select! {
        () = peer.wait_until_must_close() => {}
        _ = timeout(CLOSE_WITHIN, connection) => {}
    }
}
