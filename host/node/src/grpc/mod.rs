//! The gRPC server for other nodes, over TLS. Its connections count toward the limits of a [`Gate`].
//!
//! A connection carries at most one follower stream, so each limit on connections also limits streams. To end a stream
//! whose client does not read, the server closes the connection.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kernel::base::id::NodeId;
use net::listen::http::http2_bounded;
use net::listen::{CLOSE_WITHIN, Gate, accept, first_byte};
use net::{cluster_time, tls};
use rustls::ServerConfig;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tower::Service as _;

use crate::joining::service::SetupServer;
use crate::mailbox::FollowerEvent;
use crate::statements::service::StatementsServer;

mod buffers;
mod direct;
pub mod directory;
pub mod records;
pub mod rounds;
pub mod stream;

use buffers::ReceiveBuffers;
use raft::{Caller, RaftServer};
use records::IntakeServer;
use rounds::RoundsServer;
use stream::{AttachService, Peer};

use crate::grpc::directory::DirectoryServer;
use crate::records::record_server::KeeperServer;

const NODE_PATH: &str = "/pingward.v1.Node/";
const INTAKE_PATH: &str = "/pingward.v1.Intake/";
const KEEPER_PATH: &str = "/pingward.v1.Keeper/";

const SETUP_PATH: &str = "/pingward.v1.Setup/";
const STATEMENTS_PATH: &str = "/pingward.v1.Statements/";
/// Maximum number of concurrent calls on a node's connection. A node needs up to three: its stream, its records, and a
/// request for the directory.
const NODE_CALLS: u32 = 4;
/// Maximum number of concurrent calls on a node's connection to a validator. Other validators request signatures for
/// all batches in progress at once, and nodes fetch records.
const KEEPER_CALLS: u32 = 128;
const RAFT_PATH: &str = "/pingward.v1.Raft/";
const ROUNDS_PATH: &str = "/pingward.v1.Super/";
/// Maximum number of concurrent calls on a connection from another super.
const SUPER_CALLS: u32 = 256;
/// Receive window for a super's connection, bytes. An append of the usual maximum size, 1 MiB, fits into it with some
/// later messages.
const SUPER_WINDOW_BYTES: u32 = 4 << 20;
/// Send buffer for each call of a super, bytes. This is hyper's default.
const SUPER_SEND_BYTES: usize = 400 << 10;

/// The services of a super for the other supers.
#[derive(Clone)]
pub struct SuperServices {
    /// The Raft replica.
    pub raft: RaftServer,
    /// Receives the messages of other supers about rounds.
    pub rounds: RoundsServer,
    /// Whether a key belongs to a super.
    pub is_super: Arc<dyn Fn(&NodeId) -> bool + Send + Sync>,
    /// Cancelled when the replica has stopped. Supers are served longer than other nodes, because a stopping super
    /// first disconnects its followers and then transfers its leadership.
    pub stop: CancellationToken,
}

/// The services of a node for nodes other than supers.
#[derive(Clone, Default)]
pub struct NodeServices {
    /// On a super: the streams of followers.
    pub attach: Option<AttachService>,
    /// On a super: new records, the streams of validators, and the directory.
    pub intake: Option<IntakeServer>,
    /// On a super: history for validators, and their signatures of statements.
    pub statements: Option<StatementsServer>,
    /// On a super: describes the cluster to new nodes, and admits them.
    pub setup: Option<SetupServer>,
    /// On a validator: signatures and sealed records.
    pub keeper: Option<KeeperServer>,
    /// On a bootstrap node: the directory.
    pub(crate) directory: Option<DirectoryServer>,
    /// On a super: the cluster's time, ms since 1970, which each answer carries.
    pub(crate) time: Option<Arc<dyn Fn() -> u64 + Send + Sync>>,
    /// The memory of the large messages that these services receive.
    pub(crate) buffers: ReceiveBuffers,
}

impl NodeServices {
    /// The services of a super. Streams are passed to `mailbox`.
    #[must_use]
    pub fn of_super(mailbox: mpsc::Sender<FollowerEvent>, intake: Option<IntakeServer>) -> Self {
        Self { attach: Some(AttachService::new(mailbox)), intake, ..Self::default() }
    }

    /// The services of a validator.
    #[must_use]
    pub fn of_validator(keeper: KeeperServer) -> Self {
        Self { keeper: Some(keeper), ..Self::default() }
    }

    /// The services of a bootstrap node.
    pub(crate) fn of_bootstrap(directory: DirectoryServer) -> Self {
        Self { directory: Some(directory), ..Self::default() }
    }

    const fn max_calls(&self) -> u32 {
        if self.keeper.is_some() { KEEPER_CALLS } else { NODE_CALLS }
    }

    /// Adds the cluster's time to each answer.
    #[must_use]
    pub fn with_time(self, time: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self { time: Some(Arc::new(time)), ..self }
    }

    async fn call(self, request: Request<Incoming>, peer: &Peer) -> Result<http::Response<Body>, Infallible> {
        let time = self.time.clone();
        let mut answer = self.route(request, peer).await?;
        if let Some(time) = time {
            cluster_time::add_header(time(), answer.headers_mut());
        }
        Ok(answer)
    }

    async fn route(mut self, request: Request<Incoming>, peer: &Peer) -> Result<http::Response<Body>, Infallible> {
        if request.uri().path().starts_with(NODE_PATH)
            && let Some(service) = self.attach
        {
            return service.into_server().call(request).await;
        }
        peer.mark_used();
        let request = request.map(|body| self.buffers.track(body, peer));
        let path = request.uri().path();
        if path.starts_with(INTAKE_PATH)
            && let Some(server) = &mut self.intake
        {
            return server.call(request).await;
        }
        if path.starts_with(INTAKE_PATH)
            && let Some(server) = &mut self.directory
        {
            return server.call(request).await;
        }
        if path.starts_with(STATEMENTS_PATH)
            && let Some(server) = &mut self.statements
        {
            return server.call(request).await;
        }
        if path.starts_with(SETUP_PATH)
            && let Some(server) = &mut self.setup
        {
            return server.call(request).await;
        }
        if path.starts_with(KEEPER_PATH)
            && let Some(server) = &mut self.keeper
        {
            return server.call(request).await;
        }
        Ok(tonic::Status::unimplemented("a node of this role does not offer this service").into_http())
    }
}

/// Serves nodes until `stop` is cancelled, and supers until [`SuperServices::stop`] is.
pub async fn serve(
    listener: TcpListener,
    gate: Arc<Gate>,
    tls: Arc<ServerConfig>,
    services: NodeServices,
    super_services: Option<SuperServices>,
    stop: CancellationToken,
) {
    let acceptor = TlsAcceptor::from(tls);
    let accept_stop =
        super_services.as_ref().map_or_else(|| stop.clone(), |super_services| super_services.stop.clone());
    let (shared_gate, services) = (Arc::clone(&gate), Arc::new((services, super_services)));
    accept(listener, gate, accept_stop, move |socket, from| {
        let (gate, acceptor) = (Arc::clone(&shared_gate), acceptor.clone());
        let (services, stop) = (Arc::clone(&services), stop.clone());
        async move {
            // The boxes keep the future of a follower small: a super has thousands of them.
            let Some((tls, node)) = Box::pin(handshake(&gate, &acceptor, socket)).await else { return };
            let (server, super_services) = &*services;
            if tls::is_direct(tls.get_ref().1) {
                if let Some(service) = server.attach.clone().filter(|_| !stop.is_cancelled()) {
                    let time_ms = || server.time.as_ref().map(|time| time());
                    Box::pin(direct::serve(tls, Peer::new(node, from), service, time_ms, stop)).await;
                }
                return;
            }
            match super_services.as_ref().filter(|services| (services.is_super)(&node)) {
                Some(super_services) => {
                    gate.add_super_address(from.ip());
                    Box::pin(super_connection(tls, Peer::new(node, from), server.clone(), super_services.clone()))
                        .await;
                }
                None if stop.is_cancelled() => {}
                None => Box::pin(connection(&gate, tls, node, from, server.clone(), stop)).await,
            }
        }
    })
    .await;
}

/// Serves a connection of another super, with many concurrent calls. A super may also call the services for
/// other nodes.
async fn super_connection(
    tls: Box<TlsStream<TcpStream>>,
    peer: Peer,
    server: NodeServices,
    super_services: SuperServices,
) {
    let node = peer.node();
    let stop = super_services.stop.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(Caller(node));
        request.extensions_mut().insert(peer.clone());
        let (server, mut super_services, peer) = (server.clone(), super_services.clone(), peer.clone());
        async move {
            let path = request.uri().path();
            if path.starts_with(RAFT_PATH) {
                super_services.raft.call(request).await
            } else if path.starts_with(ROUNDS_PATH) {
                super_services.rounds.call(request).await
            } else {
                server.call(request, &peer).await
            }
        }
    });
    let connection = http2_bounded(SUPER_CALLS)
        .initial_stream_window_size(SUPER_WINDOW_BYTES)
        .initial_connection_window_size(SUPER_WINDOW_BYTES)
        .max_send_buf_size(SUPER_SEND_BYTES)
        .serve_connection(TokioIo::new(tls), service);
    let ended = tokio::select! {
        biased;
        () = stop.cancelled() => return,
        ended = connection => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%node, %error, "connection of a super ended");
    }
}

async fn handshake(
    gate: &Gate,
    acceptor: &TlsAcceptor,
    socket: TcpStream,
) -> Option<(Box<TlsStream<TcpStream>>, NodeId)> {
    // Wait for the first byte before taking a handshake slot, so that silent connections do not occupy all slots.
    if !first_byte(&socket, gate.limits().first_bytes_timeout).await {
        gate.count_rejected();
        return None;
    }
    let _permit = gate.acquire_handshake().await?;
    match timeout(gate.limits().handshake_timeout, acceptor.accept(socket)).await {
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

async fn connection(
    gate: &Gate,
    tls: Box<TlsStream<TcpStream>>,
    node: NodeId,
    from: SocketAddr,
    server: NodeServices,
    stop: CancellationToken,
) {
    let peer = Peer::new(node, from);
    let shared_peer = peer.clone();
    let calls = server.max_calls();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(shared_peer.clone());
        let (server, peer) = (server.clone(), shared_peer.clone());
        async move { server.call(request, &peer).await }
    });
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

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
