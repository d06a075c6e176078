//! A super's gRPC listener. Followers open their [`stream`] here, validators and followers submit [`records`], and the
//! other supers send Raft's messages and the reports of [`rounds`].

mod direct;
pub mod records;
pub mod rounds;
pub mod stream;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use kernel::NodeId;
use net::grpc::{Connection, NodeServices, Peer, accept_nodes};
use net::listen::Gate;
use net::listen::http2_limits::http2_bounded;
use net::tls;
use raft::{Caller, RaftServer};
use rustls::ServerConfig;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tower::Service as _;

use rounds::RoundsServer;
use stream::AttachService;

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
    /// Changes when this super has learned the key of another one.
    pub learned: watch::Receiver<()>,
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

/// Everything that a super's listener serves.
pub struct Services {
    pub followers: AttachService,
    /// The other services for all nodes.
    pub nodes: NodeServices,
    pub supers: Option<SuperServices>,
}

/// Serves nodes until `stop` is cancelled, and supers until [`SuperServices::stop`] is.
pub fn serve(
    listener: TcpListener,
    gate: Arc<Gate>,
    tls: Arc<ServerConfig>,
    services: Services,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let Services { followers, nodes, supers } = services;
    let nodes = Arc::new(nodes.with_stream(followers.clone().into_server()));
    let accept_stop = supers.as_ref().map_or(&stop, |supers| &supers.stop).clone();
    let shared_gate = Arc::clone(&gate);

    let serve = move |tls: Connection, peer: Peer| -> BoxFuture<'static, ()> {
        let nodes = Arc::clone(&nodes);
        if tls::is_direct(tls.get_ref().1) {
            if stop.is_cancelled() {
                return Box::pin(async {});
            }
            return direct::serve(tls, &peer, &followers, nodes);
        }

        match supers.as_ref().filter(|supers| (supers.is_super)(&peer.node())) {
            Some(supers) => {
                shared_gate.add_super_address(peer.address().ip());
                Box::pin(super_connection(tls, peer, nodes, supers.clone()))
            }
            None => {
                let node = peer.node();
                let supers = supers.as_ref().map(|supers| (supers.learned.clone(), Arc::clone(&supers.is_super)));
                let served = nodes.serve_connection(Arc::clone(&shared_gate), tls, peer, stop.clone());
                let Some((mut learned, is_super)) = supers else { return served };

                // This connection lacks the services for supers. Closing it makes a new super connect again.
                Box::pin(async move {
                    let is_learned = async {
                        while learned.changed().await.is_ok() {
                            if is_super(&node) {
                                return true;
                            }
                        }
                        false
                    };
                    tokio::select! {
                        () = served => {}
                        true = is_learned => {}
                    }
                })
            }
        }
    };

    accept_nodes(listener, gate, tls, accept_stop, Arc::new(serve))
}

/// Serves a connection of another super, with many concurrent calls. A super may also call the services for
/// other nodes.
async fn super_connection(tls: Connection, peer: Peer, server: Arc<NodeServices>, super_services: SuperServices) {
    let node = peer.node();
    let stop = super_services.stop.clone();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(Caller(node));
        request.extensions_mut().insert(peer.clone());
        let server = server.clone();
        let mut super_services = super_services.clone();
        let peer = peer.clone();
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
