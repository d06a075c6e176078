//! Opens a TCP connection to a host. All nodes connect to each other through [`connect`].
//!
//! A name may have addresses that drop packets, most often those of IPv6. So [`dial`] starts the next address after
//! 250 ms, while the earlier ones continue.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::BoxFuture;
use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream, lookup_host};
use tokio::time::timeout;
use wire::stagger::dial;

/// The usual time for one address to answer: long enough to resend a lost first packet.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to resolve a name. The system asks its second name server only after 5 s, so a caller's shorter timeout would
/// never let that one answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of addresses of one name that are tried.
const MAX_ADDRESSES: usize = 16;
/// Most bytes in a TCP segment to a node, in both directions. They fit the smallest MTU of IPv6, so a follower also
/// works behind a tunnel that silently drops large packets. Checks have no such limit, because clients have none.
const SEGMENT_BYTES: u32 = 1_220;

/// The address and port from which to connect.
#[derive(Clone, Copy, Debug, Default)]
pub struct LocalEndpoint {
    /// The address; `None` = the system chooses. An unspecified address chooses only the family.
    pub address: Option<IpAddr>,
    /// The port; 0 = any free one.
    pub port: u16,
}

impl LocalEndpoint {
    /// Any address and port.
    pub const ANY: Self = Self { address: None, port: 0 };
}

/// The step at which a connection failed, with the system's error.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// The name has no address.
    #[error(transparent)]
    Resolve(io::Error),
    /// The port from which to connect is not free.
    #[error(transparent)]
    LocalPort(io::Error),
    /// No address accepted the connection.
    #[error(transparent)]
    Unreachable(io::Error),
}

impl From<ConnectError> for io::Error {
    fn from(error: ConnectError) -> Self {
        let (ConnectError::Resolve(source) | ConnectError::LocalPort(source) | ConnectError::Unreachable(source)) =
            error;
        source
    }
}

/// Connects to the first address of `host` that answers. Each address has the time `within` to do so.
pub fn connect(
    host: &str,
    port: u16,
    from: LocalEndpoint,
    within: Duration,
) -> BoxFuture<'_, Result<TcpStream, ConnectError>> {
    Box::pin(async move {
        let mut addresses = resolve(host, port).await.map_err(ConnectError::Resolve)?;
        if let Some(source) = from.address {
            addresses.retain(|to| to.is_ipv4() == source.is_ipv4());
            if addresses.is_empty() {
                let family = if source.is_ipv4() { "IPv4" } else { "IPv6" };
                let why = format!("it has no {family} address, which follower.connect_from asks for");
                return Err(ConnectError::Unreachable(io::Error::other(why)));
            }
        }

        connect_to_first(&addresses, from, within).await
    })
}

/// The addresses of a host, in the order that the system prefers.
///
/// # Errors
/// The name is unknown, or the name service does not answer.
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let resolved = timeout(LOOKUP_TIMEOUT, lookup_host((host, port))).await;
    let resolved = resolved.map_err(|_| timed_out("the name service gave no answer", LOOKUP_TIMEOUT))??;
    Ok(resolved.collect())
}

async fn connect_to_first(
    addresses: &[SocketAddr],
    from: LocalEndpoint,
    within: Duration,
) -> Result<TcpStream, ConnectError> {
    let has_ipv4 = addresses.iter().any(SocketAddr::is_ipv4);
    let attempt = |to: SocketAddr| async move {
        let connected = timeout(within, open_socket(to, from)?.connect(to)).await;
        connected.unwrap_or_else(|_| Err(timed_out("no answer", within))).map_err(|error| {
            // This port has a connection to the same address already. On Linux, a machine without an IPv6 address
            // reports the same error, so IPv4 decides if the name has both.
            let is_taken = if cfg!(target_os = "linux") {
                error.kind() == io::ErrorKind::AddrNotAvailable && (to.is_ipv4() || !has_ipv4)
            } else {
                error.kind() == io::ErrorKind::AddrInUse
            };
            if is_taken && from.port != 0 { ConnectError::LocalPort(error) } else { ConnectError::Unreachable(error) }
        })
    };

    let stream = dial(addresses, MAX_ADDRESSES, within, attempt).await.map_err(|errors| {
        // An address without a route fails first, and its error says least.
        let most_useful = errors.into_iter().max_by_key(|error| matches!(error, ConnectError::LocalPort(_)));
        most_useful.unwrap_or_else(|| ConnectError::Resolve(io::ErrorKind::NotFound.into()))
    })?;

    // Small messages must not wait for more data.
    let _best_effort = stream.set_nodelay(true);
    Ok(stream)
}

/// Creates a socket at the port from which to connect. Several connections to different addresses can share one port.
fn open_socket(to: SocketAddr, from: LocalEndpoint) -> Result<TcpSocket, ConnectError> {
    let (socket, any) = if to.is_ipv4() {
        (TcpSocket::new_v4(), IpAddr::V4(Ipv4Addr::UNSPECIFIED))
    } else {
        (TcpSocket::new_v6(), IpAddr::V6(Ipv6Addr::UNSPECIFIED))
    };
    let socket = socket.map_err(ConnectError::Unreachable)?;
    socket.set_reuseaddr(true).map_err(ConnectError::Unreachable)?;
    // On macOS, sockets need this option too to share an address and a port.
    if from.port != 0 && !cfg!(target_os = "linux") {
        socket.set_reuseport(true).map_err(ConnectError::Unreachable)?;
    }
    limit_segments(&socket);

    let local = SocketAddr::new(from.address.unwrap_or(any), from.port);
    let bind_error = |error: io::Error| match from.address {
        Some(source) if error.kind() == io::ErrorKind::AddrNotAvailable => {
            let why = format!("{source} is not an address of this machine; correct follower.connect_from");
            ConnectError::Unreachable(io::Error::other(why))
        }
        _ if from.port != 0 => ConnectError::LocalPort(error),
        _ => ConnectError::Unreachable(error),
    };

    if from.port != 0 {
        // Otherwise the system would keep a closed connection for a while, and this port could not connect to the same
        // address again until then.
        socket.set_zero_linger().and_then(|()| socket.bind(local)).map_err(bind_error)?;
    } else if from.address.is_some() {
        socket.bind(local).map_err(bind_error)?;
    }
    Ok(socket)
}

/// Keeps the segments of both ends small. A listener passes the limit on to its connections.
pub fn limit_segments(socket: &TcpSocket) {
    // macOS refuses this before a connection exists. Most paths work without it.
    let _best_effort = SockRef::from(socket).set_tcp_mss(SEGMENT_BYTES);
}

fn timed_out(what: &str, limit: Duration) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("{what} within {} s", limit.as_secs_f32()))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;
    use tokio::time::{Instant, sleep};
    use wire::stagger::first_success;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    /// A listener whose backlog is full, so that the system drops the packets of further connections.
    async fn dropping_listener() -> (TcpListener, TcpStream) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let listener = socket.listen(0).unwrap();
        let waiting = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (listener, waiting)
    }

    #[tokio::test]
    async fn an_address_that_drops_packets_does_not_keep_the_next_one_waiting() {
        let (dropping, _waiting) = dropping_listener().await;
        let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [dropping.local_addr().unwrap(), open.local_addr().unwrap()];

        for port in [0, crate::dial::free_port().unwrap()] {
            let connecting = connect_to_first(&addresses, LocalEndpoint { address: None, port }, HOUR);
            let stream = timeout(Duration::from_secs(60), connecting).await.unwrap().unwrap();
            assert_eq!(stream.peer_addr().unwrap(), addresses[1]);
            assert!(port == 0 || stream.local_addr().unwrap().port() == port);
        }

        let error = connect_to_first(&addresses[..1], LocalEndpoint::ANY, Duration::from_millis(50)).await.unwrap_err();
        assert_eq!(error.to_string(), "no answer within 0.05 s");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn both_ends_send_segments_that_fit_the_smallest_mtu() {
        let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let ours = connect_to_first(&[open.local_addr().unwrap()], LocalEndpoint::ANY, HOUR).await.unwrap();
        let (theirs, _) = open.accept().await.unwrap();

        for end in [ours, theirs] {
            assert!(SockRef::from(&end).tcp_mss().unwrap() <= SEGMENT_BYTES);
        }
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_listener_limits_the_segments_of_any_client() {
        let socket = TcpSocket::new_v4().unwrap();
        limit_segments(&socket);
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let listener = socket.listen(1).unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();

        for end in [client, server] {
            assert!(SockRef::from(&end).tcp_mss().unwrap() <= SEGMENT_BYTES);
        }
    }

    #[tokio::test]
    async fn a_source_address_chooses_the_family_and_must_be_of_this_machine() {
        let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = open.local_addr().unwrap().port();
        let from = async |source: &str| {
            let from = LocalEndpoint { address: source.parse().ok(), port: 0 };
            connect("127.0.0.1", port, from, HOUR).await.map(drop).map_err(|error| error.to_string())
        };

        assert_eq!(from("0.0.0.0").await, Ok(()));
        assert!(from("::").await.unwrap_err().contains("no IPv6 address"));
        assert!(from("192.0.2.1").await.unwrap_err().contains("not an address of this machine"));
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_attempt_starts_after_250_ms_or_after_a_failure() {
        let race = async |attempts: &[(u64, Result<char, char>)]| {
            let attempt = |(ms, result)| async move {
                sleep(Duration::from_millis(ms)).await;
                result
            };
            let began = Instant::now();
            (first_success(attempts.iter().copied().map(attempt).collect()).await, began.elapsed().as_millis())
        };

        assert_eq!(race(&[(9_000, Err('a')), (9_000, Err('b')), (10, Ok('c'))]).await, (Ok('c'), 510));
        assert_eq!(race(&[(20, Err('a')), (10, Ok('b'))]).await, (Ok('b'), 30));
        assert_eq!(race(&[(400, Ok('a')), (400, Ok('b'))]).await, (Ok('a'), 400), "a slow attempt continues");
        assert_eq!(race(&[(900, Err('a')), (10, Err('b'))]).await, (Err(vec!['b', 'a']), 900));
        assert_eq!(race(&[]).await, (Err(Vec::new()), 0));
    }

    #[tokio::test]
    async fn the_families_alternate_and_the_number_of_addresses_is_limited() {
        let v6 = |port| SocketAddr::from((Ipv6Addr::LOCALHOST, port));
        let v4 = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let tried = dial(&[v6(1), v6(2), v6(3), v6(4), v4(5)], 4, HOUR, |to| async move { Err::<(), _>(to) }).await;
        assert_eq!(tried, Err(vec![v6(1), v4(5), v6(2), v6(3)]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_time_limit_starts_the_next_address_earlier() {
        let addresses = [1, 2].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        for (within_ms, next_ms) in [(5_000, 250), (200, 50)] {
            let began = Instant::now();
            let attempt = |to: SocketAddr| async move {
                if to.port() == 1 {
                    sleep(HOUR).await;
                }
                Ok::<_, ()>(began.elapsed().as_millis())
            };
            assert_eq!(dial(&addresses, 2, Duration::from_millis(within_ms), attempt).await, Ok(next_ms));
        }
    }
}
