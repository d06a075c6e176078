//! Connects to another node over TLS, in which both nodes prove their keys. A follower connects from the port that it
//! declares in its hello.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use config::PeerAddress;
use futures_util::future::BoxFuture;
use http::Uri;
use hyper_util::rt::TokioIo;
use kernel::NodeId;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;
use wire::Io;

use crate::call::CallError;
pub use crate::connect::LocalEndpoint;
use crate::connect::{CONNECT_TIMEOUT, ConnectError, connect};
use crate::keys::NodeKey;
use crate::known_peers::{KnownPeers, KnownPeersError};
use crate::network_faults::NetworkFaults;
use crate::pace::{Download, Upload, Window};
use crate::tls::{self, ClientTls, TlsError};

/// Timeout for each step of a connection.
pub const DIAL_TIMEOUT: Duration = CONNECT_TIMEOUT;
// The server uses the same values, see `listen::http`.
const KEEP_ALIVE: Duration = Duration::from_secs(20);
const KEEP_ALIVE_ANSWER: Duration = Duration::from_secs(10);

/// Why a super could not be reached.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The host name cannot be resolved to an address.
    #[error("{address} cannot be resolved; check the name service, and cluster.supers or the validator's address")]
    Resolve {
        /// The super's `host:port`.
        address: String,
        /// The system's error.
        source: io::Error,
    },
    /// The port from which this node must connect is not free.
    #[error(
        "cannot connect from port {port}, because another program or node on this machine uses it; set \
         follower.connect_port to a free one"
    )]
    Port {
        /// The port from which this node connects.
        port: u16,
        /// The system's error.
        source: io::Error,
    },
    /// No process answers at the address, or the TLS handshake failed.
    #[error("{address} cannot be reached (check that the node runs at this address, and that no firewall blocks it)")]
    Connect {
        /// The super's `host:port`.
        address: String,
        /// The system's error.
        source: io::Error,
    },
    /// The connection was accepted, but the TLS handshake timed out.
    #[error(
        "{address} accepts connections, but does not answer in time; it may be overloaded or paused, or the network \
         loses large packets (check the MTU)"
    )]
    Stalled {
        /// The super's `host:port`.
        address: String,
    },
    /// The super's key differs from the one in the config.
    #[error(
        "{address} has the key {presented}, but {expected} is expected; if that node really has a new key, \
         change cluster.supers for a super, or add a validator again"
    )]
    OtherKey {
        /// The super's `host:port`.
        address: String,
        /// The key in the config.
        expected: NodeId,
        /// The key that the super presented.
        presented: NodeId,
    },
    /// The super's key differs from the stored one.
    #[error(transparent)]
    Known(#[from] KnownPeersError),
    /// A TLS problem of this node.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The node accepts no direct connection, so it has another role.
    #[error("the node at {address} is not a super; put the address of a super into cluster.supers")]
    NotASuper {
        /// The node's `host:port`.
        address: String,
    },
    /// The peer does not speak gRPC.
    #[error("{address} does not speak gRPC (check that this is its listen.grpc)")]
    Grpc {
        /// The super's `host:port`.
        address: String,
        source: tonic::transport::Error,
    },
}

/// Connects to a super and returns the connection and the super's key. `within` is the timeout for each attempt to
/// connect, and for the handshake.
pub fn dial<'a>(
    key: &'a NodeKey,
    known: &'a KnownPeers,
    network_faults: &'a NetworkFaults,
    to: &'a PeerAddress,
    from: LocalEndpoint,
    within: Duration,
) -> BoxFuture<'a, Result<(Channel, NodeId), DialError>> {
    Box::pin(async move {
        let socket = open_tcp(to, from, within).await?;
        let (stream, presented) = open_tls(key, known, network_faults, to, socket, within, |_| ()).await?;
        Ok((open_channel(stream, to, Window::LARGEST).await?, presented))
    })
}

/// A TLS connection to another node.
type TlsConnection = TlsStream<Box<dyn Io>>;

/// Like [`dial`], but opens a [direct connection](crate::frames) for a follower's stream.
pub async fn dial_for_stream(
    key: &NodeKey,
    known: &KnownPeers,
    network_faults: &NetworkFaults,
    to: &PeerAddress,
    from: LocalEndpoint,
    within: Duration,
) -> Result<(Box<dyn Io>, NodeId), DialError> {
    let socket = open_tcp(to, from, within).await?;
    let (stream, presented) = open_tls(key, known, network_faults, to, socket, within, ClientTls::offer_direct).await?;
    if !tls::is_direct(stream.get_ref().1) {
        return Err(DialError::NotASuper { address: host_port(to) });
    }

    let connection: Box<dyn Io> = stream;
    Ok((connection, presented))
}

async fn open_tls(
    key: &NodeKey,
    known: &KnownPeers,
    network_faults: &NetworkFaults,
    to: &PeerAddress,
    socket: impl Io,
    within: Duration,
    adjust: fn(&mut ClientTls),
) -> Result<(Box<TlsConnection>, NodeId), DialError> {
    let address = host_port(to);
    let known_key = known.key(&address);
    let socket = network_faults.wrap(socket, key.id(), to.key.or(known_key));
    let mut client_tls = ClientTls::new(key, to.key.or(known_key))?;
    adjust(&mut client_tls);

    let handshake =
        timeout(within, TlsConnector::from(client_tls.config.clone()).connect(client_tls.name.clone(), socket)).await;
    let unreachable = |source| DialError::Connect { address: address.clone(), source };
    let stream = match handshake.map_err(|_| DialError::Stalled { address: address.clone() })? {
        Ok(stream) => stream,
        Err(source) => {
            let expected = to.key.or(known_key);
            if let Some(presented) = client_tls.presented_key().filter(|key| expected.is_some_and(|ours| ours != *key))
            {
                check_key(known, to, presented)?;
            }
            return Err(unreachable(source));
        }
    };

    let presented = tls::peer(stream.get_ref().1).map_err(|error| unreachable(io::Error::other(error)))?;
    check_key(known, to, presented)?;
    Ok((Box::new(stream), presented))
}

/// Compares the key that a node presented with the key in its address, or else with the stored key. Stores the first
/// key that is seen at an address.
pub fn check_key(known: &KnownPeers, to: &PeerAddress, presented: NodeId) -> Result<(), DialError> {
    match to.key {
        Some(expected) if expected == presented => Ok(()),
        Some(expected) => Err(DialError::OtherKey { address: host_port(to), expected, presented }),
        None => Ok(known.pin_key(&host_port(to), presented)?),
    }
}

async fn open_channel(stream: Box<TlsConnection>, to: &PeerAddress, window: Window) -> Result<Channel, DialError> {
    // When the connection ends, the channel tries to reconnect. That must fail, because each new connection must start
    // with a new hello.
    let mut io = Some(TokioIo::new(stream));
    let connector = service_fn(move |_: Uri| {
        let io = io.take();
        async move { io.ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected)) }
    });

    Endpoint::from_static("http://pingward.node")
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_ANSWER)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(window.setting())
        .initial_connection_window_size(window.setting())
        .buffer_size(4)
        .connect_with_connector(connector)
        .await
        .map_err(|source| DialError::Grpc { address: host_port(to), source })
}

/// Finds a free port, for a node without a configured one.
pub fn free_port() -> io::Result<u16> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::UNSPECIFIED, 0).into())?;
    socket.local_addr().map(|address| address.port())
}

/// `host:port`, without the key.
pub fn host_port(of: &PeerAddress) -> String {
    PeerAddress { key: None, ..of.clone() }.to_string()
}

async fn open_tcp(to: &PeerAddress, from: LocalEndpoint, within: Duration) -> Result<TcpStream, DialError> {
    connect(&to.host, to.port, from, within).await.map_err(|error| match error {
        ConnectError::Resolve(source) => DialError::Resolve { address: host_port(to), source },
        ConnectError::LocalPort(source) => DialError::Port { port: from.port, source },
        ConnectError::Unreachable(source) => DialError::Connect { address: host_port(to), source },
    })
}

/// Connects to other nodes.
#[derive(Clone)]
pub struct Dialer {
    pub key: NodeKey,
    /// The keys of other nodes.
    pub known: KnownPeers,
    /// Network faults that tests and the demo simulate.
    pub network_faults: NetworkFaults,
}

impl Dialer {
    pub async fn connect(&self, to: &PeerAddress) -> Result<(Channel, NodeId), CallError> {
        Ok(dial(&self.key, &self.known, &self.network_faults, to, LocalEndpoint::ANY, DIAL_TIMEOUT).await?)
    }

    /// Connects for a download, of which at most `window` is in flight.
    ///
    /// HTTP/2 grants each connection its first 64 KiB. Until those have arrived, each concurrent call has a window of
    /// its own.
    pub async fn connect_paced(&self, to: &PeerAddress, window: Window) -> Result<(Channel, Download), CallError> {
        let (channel, _, download) = self.dial_paced(to, window).await?;
        Ok((channel, download))
    }

    /// Like [`Self::connect_paced`], and also returns the key of the other node.
    pub(crate) fn dial_paced<'a>(
        &'a self,
        to: &'a PeerAddress,
        window: Window,
    ) -> BoxFuture<'a, Result<(Channel, NodeId, Download), DialError>> {
        Box::pin(async move {
            let (socket, download) = Download::measure(open_tcp(to, LocalEndpoint::ANY, DIAL_TIMEOUT).await?, window);
            let (stream, presented) = self.handshake(to, socket).await?;
            Ok((open_channel(stream, to, window).await?, presented, download))
        })
    }

    /// Connects for a paced upload.
    pub fn connect_for_upload<'a>(
        &'a self,
        to: &'a PeerAddress,
    ) -> BoxFuture<'a, Result<(Channel, Upload), CallError>> {
        Box::pin(async move {
            let (socket, upload) = Upload::limit(open_tcp(to, LocalEndpoint::ANY, DIAL_TIMEOUT).await?);
            let (stream, _) = self.handshake(to, socket).await?;
            Ok((open_channel(stream, to, Window::SMALLEST).await?, upload))
        })
    }

    async fn handshake(&self, to: &PeerAddress, socket: impl Io) -> Result<(Box<TlsConnection>, NodeId), DialError> {
        open_tls(&self.key, &self.known, &self.network_faults, to, socket, DIAL_TIMEOUT, |_| ()).await
    }
}
