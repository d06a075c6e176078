//! Tests the gate with clients that misbehave. The time limits of HTTP have their tests beside that module.

use std::net::Ipv4Addr;

use ::http::Request;
use axum::Router;
use axum::extract::ConnectInfo;
use axum::routing::get;
use http_body_util::BodyExt as _;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::http::serve_http;
use super::http_gate::{HttpGate, HttpLimits};
use super::proxy::TrustedProxies;
use super::*;

const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: a\r\n\r\n";

struct Server {
    address: SocketAddr,
    gate: Arc<HttpGate>,
    rejected: Counter,
    stop: CancellationToken,
    serving: JoinHandle<()>,
}

async fn serve(limits: HttpLimits, router: Router) -> Server {
    serve_behind(TrustedProxies::default(), limits, router.clone(), router).await
}

/// A server that trusts these proxies, and has other routes for gRPC.
async fn serve_behind(proxies: TrustedProxies, limits: HttpLimits, router: Router, grpc: Router) -> Server {
    steady_time::start();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let rejected = Counter::default();
    let stop = CancellationToken::new();
    let gate = HttpGate::new(proxies, limits, rejected.clone());
    let serving = tokio::spawn(serve_http(listener, Arc::clone(&gate), router, grpc, stop.clone()));
    Server { address, gate, rejected, stop, serving }
}

/// Sends a request, and returns the complete answer.
async fn ask(server: &Server, request: &str) -> String {
    let mut socket = TcpStream::connect(server.address).await.unwrap();
    socket.write_all(request.as_bytes()).await.unwrap();
    read_rest(&mut socket).await
}

async fn in_time<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(30), future).await.unwrap()
}

fn hello() -> Router {
    Router::new().route("/", get(|ConnectInfo(from): ConnectInfo<SocketAddr>| async move { from.ip().to_string() }))
}

/// Reads until the server closes the connection.
async fn read_rest(socket: &mut TcpStream) -> String {
    let mut bytes = Vec::new();
    let _reset_or_end = in_time(socket.read_to_end(&mut bytes)).await;
    String::from_utf8_lossy(&bytes).into_owned()
}

type NoBody = http_body_util::Empty<bytes::Bytes>;

fn no_body() -> Request<NoBody> {
    Request::get("http://a/").body(NoBody::new()).unwrap()
}

/// An HTTP/2 connection, and the task that ends with it.
async fn http2(server: &Server) -> (hyper::client::conn::http2::SendRequest<NoBody>, JoinHandle<()>) {
    let socket = TokioIo::new(TcpStream::connect(server.address).await.unwrap());
    let (sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), socket).await.unwrap();
    let connection = tokio::spawn(async move {
        let _however_it_ends = connection.await;
    });
    (sender, connection)
}

#[tokio::test]
async fn a_connection_can_be_closed_during_a_request() {
    let answer = get(async |axum::Extension(closer): axum::Extension<http::ConnectionCloser>| {
        closer.0.cancel();
        std::future::pending::<()>().await;
    });
    let server = serve(HttpLimits::REST, Router::new().route("/", answer)).await;
    let (mut client, _connection) = http2(&server).await;
    assert!(in_time(client.send_request(no_body())).await.is_err());
    assert_eq!(ask(&server, "GET / HTTP/1.0\r\n\r\n").await, "");
    assert_eq!((server.gate.open_connections(), server.rejected.get()), (0, 2));
}

#[tokio::test]
async fn a_client_cannot_close_the_connection_of_a_trusted_proxy() {
    let has_closer = get(async |request: axum::extract::Request| {
        request.extensions().get::<http::ConnectionCloser>().is_some().to_string()
    });
    let router = Router::new().route("/", has_closer);
    let trusted = TrustedProxies::from(vec!["127.0.0.0/8".parse().unwrap()]);

    for (proxies, expected) in [(TrustedProxies::default(), "true"), (trusted, "false")] {
        let server = serve_behind(proxies, HttpLimits::REST, router.clone(), Router::new()).await;
        let (mut client, _connection) = http2(&server).await;
        let answer = in_time(client.send_request(no_body())).await.unwrap();
        assert_eq!(in_time(answer.into_body().collect()).await.unwrap().to_bytes(), expected);
    }
}

#[tokio::test]
async fn http2_serves_the_same_routes_and_only_grpc_calls_have_their_own() {
    let grpc = Router::new().fallback(async || "grpc");
    let server = serve_behind(TrustedProxies::default(), HttpLimits::REST, hello(), grpc).await;
    let (mut client, _connection) = http2(&server).await;

    let metadata = "m".repeat(8 << 10);
    for (content_type, expected) in
        [(None, "127.0.0.1"), (Some("application/json"), "127.0.0.1"), (Some("application/grpc+proto"), "grpc")]
    {
        let mut request = no_body();
        request.headers_mut().insert("metadata", metadata.parse().unwrap());
        if let Some(kind) = content_type {
            request.headers_mut().insert("content-type", kind.parse().unwrap());
        }

        let answer = in_time(client.send_request(request)).await.unwrap();
        assert_eq!(answer.status(), 200, "{content_type:?}");
        assert_eq!(in_time(answer.into_body().collect()).await.unwrap().to_bytes(), expected, "{content_type:?}");
    }
}

#[tokio::test]
async fn a_client_that_closes_its_direction_after_the_request_gets_its_answer() {
    let may_answer = Arc::new(Notify::new());
    let answer = {
        let may_answer = Arc::clone(&may_answer);
        move |body: String| async move {
            may_answer.notified().await;
            body + &"x".repeat(8 << 20)
        }
    };

    let server = serve(HttpLimits::REST, hello().route("/slow", axum::routing::any(answer))).await;
    for request in [
        "GET /slow HTTP/1.1\r\nhost: a\r\n\r\n",
        "POST /slow HTTP/1.1\r\nhost: a\r\ncontent-length: 4\r\n\r\nbody",
        "GET /slow HTTP/1.0\r\n\r\n",
    ] {
        let mut socket = TcpStream::connect(server.address).await.unwrap();
        socket.write_all(request.as_bytes()).await.unwrap();
        socket.shutdown().await.unwrap();

        // When the server has answered another client, it has also seen the end of this one's data.
        assert!(ask(&server, "GET / HTTP/1.0\r\n\r\n").await.ends_with("127.0.0.1"));
        may_answer.notify_one();

        let answer = read_rest(&mut socket).await;
        let body = answer.split_once("\r\n\r\n").unwrap().1;
        let expected = if request.starts_with("POST") { "body" } else { "" };
        assert_eq!((body.len(), &body[..expected.len()]), ((8 << 20) + expected.len(), expected), "{request}");
    }
}

#[tokio::test]
async fn an_event_stream_ends_when_its_client_disconnects() {
    let stream = async || {
        let silence = tokio_stream::pending::<Result<bytes::Bytes, std::convert::Infallible>>();
        ([("content-type", "text/event-stream")], axum::body::Body::from_stream(silence))
    };
    let server = serve(HttpLimits::REST, Router::new().route("/", get(stream))).await;

    let mut socket = TcpStream::connect(server.address).await.unwrap();
    socket.write_all(REQUEST).await.unwrap();
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(in_time(socket.read_u8()).await.unwrap());
    }
    assert_eq!(server.gate.open_connections(), 1);

    drop(socket);
    in_time(async {
        while server.gate.open_connections() > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

#[tokio::test]
async fn a_request_with_two_host_headers_is_refused() {
    let server = serve(HttpLimits::REST, hello()).await;
    for (request, status) in [
        ("GET / HTTP/1.1\r\nconnection: close\r\n\r\n", "HTTP/1.1 200"),
        ("GET / HTTP/1.1\r\nhost: a\r\nhost: b\r\nconnection: close\r\n\r\n", "HTTP/1.1 400"),
        ("GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n", "HTTP/1.1 200"),
        ("GET / HTTP/1.0\r\n\r\n", "HTTP/1.0 200"),
    ] {
        let answer = ask(&server, request).await;
        assert!(answer.starts_with(status), "{request}: {answer}");
        assert_eq!(answer.contains("\"code\":\"bad_host\""), status.ends_with("400"), "{answer}");
    }
}

fn forwarded(path: &str, client: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: a\r\nx-forwarded-for: {client}\r\nconnection: close\r\n\r\n")
}

#[tokio::test]
async fn only_trusted_proxies_name_their_clients() {
    let request = forwarded("/", "203.0.113.7");
    let server = serve(HttpLimits::REST, hello()).await;
    assert!(ask(&server, &request).await.ends_with("\r\n127.0.0.1"));
    let proxies = TrustedProxies::from(vec!["127.0.0.0/8".parse().unwrap()]);
    let server = serve_behind(proxies, HttpLimits::REST, hello(), Router::new()).await;
    assert!(ask(&server, &request).await.ends_with("\r\n203.0.113.7"));
    assert!(ask(&server, "GET / HTTP/1.0\r\n\r\n").await.ends_with("\r\n127.0.0.1"), "no header");
}

#[tokio::test]
async fn an_idle_connection_makes_room_for_a_new_one() {
    let limits = HttpLimits { connections: 2, first_request_timeout: Duration::from_secs(3_600), ..HttpLimits::REST };
    let server = serve(limits, hello()).await;
    let mut idle = TcpStream::connect(server.address).await.unwrap();
    let mut unused = TcpStream::connect(server.address).await.unwrap();
    idle.write_all(REQUEST).await.unwrap();
    in_time(idle.read_u8()).await.unwrap();

    assert!(ask(&server, "GET / HTTP/1.0\r\n\r\n").await.ends_with("127.0.0.1"));
    assert!(read_rest(&mut idle).await.contains("keep-alive: timeout=75"));
    unused.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
    assert!(read_rest(&mut unused).await.ends_with("127.0.0.1"));
}

#[tokio::test]
async fn an_address_that_has_all_connections_gets_no_more() {
    let server = serve(HttpLimits { connections: 2, ..HttpLimits::REST }, hello()).await;
    let open = [TcpStream::connect(server.address).await.unwrap(), TcpStream::connect(server.address).await.unwrap()];
    let mut third = TcpStream::connect(server.address).await.unwrap();
    assert_eq!(read_rest(&mut third).await, "");
    assert_eq!((server.gate.open_connections(), server.rejected.get()), (2, 1));

    drop(open);
    in_time(async {
        loop {
            let mut next = TcpStream::connect(server.address).await.unwrap();
            let sent = next.write_all(b"GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n").await;
            if sent.is_ok() && read_rest(&mut next).await.starts_with("HTTP/1.1 200") {
                return;
            }
        }
    })
    .await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_address_that_has_all_connections_makes_room_for_another() {
    let limits = HttpLimits { connections: 2, first_request_timeout: Duration::from_secs(3_600), ..HttpLimits::REST };
    let server = serve(limits, hello()).await;
    let mut oldest = TcpStream::connect(server.address).await.unwrap();
    let mut newest = TcpStream::connect(server.address).await.unwrap();

    let other = tokio::net::TcpSocket::new_v4().unwrap();
    other.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    let mut other = other.connect(server.address).await.unwrap();
    assert_eq!(read_rest(&mut newest).await, "");

    for (socket, address) in [(&mut other, "127.0.0.2"), (&mut oldest, "127.0.0.1")] {
        socket.write_all(b"GET / HTTP/1.0\r\n\r\n").await.unwrap();
        assert!(read_rest(socket).await.ends_with(address));
    }
}

#[test]
fn one_address_cannot_use_all_connections_for_nodes() {
    let gate = Gate::new(Limits { connections: 100, per_address: 2, ..Limits::GRPC }, Counter::default());
    let mut permits = Vec::new();
    for (from, is_accepted) in [
        ("192.0.2.1", true),
        ("192.0.2.1", true),
        ("192.0.2.1", false),
        ("::ffff:192.0.2.1", false),
        ("192.0.2.2", true),
        ("2001:db8::1", true),
        ("2001:db8::2", true),
        ("2001:db8::3", false),
        ("2001:db8:0:1::3", true),
        ("127.0.0.1", true),
        ("127.0.0.1", true),
        ("127.0.0.1", true),
        ("::1", true),
    ] {
        let permit = gate.admit(from.parse().unwrap());
        assert_eq!(permit.is_some(), is_accepted, "{from}");
        permits.extend(permit);
    }
    assert_eq!((gate.open_connections(), gate.overloaded(), gate.rejected.get()), (10, 0, 3));

    permits.clear();
    assert_eq!(gate.open_connections(), 0);
    assert!(gate.admit("192.0.2.1".parse().unwrap()).is_some());
    assert_eq!(gate.open.lock().by_network.len(), 0, "closed connections leave no entry");
}

#[test]
fn a_trusted_proxy_keeps_its_connections() {
    let proxies = TrustedProxies::from(vec!["10.0.0.5/32".parse().unwrap()]);
    let gate = HttpGate::new(proxies, HttpLimits::REST, Counter::default());
    let must_close = CancellationToken::new();
    let connect =
        |from: &str| -> Vec<_> { std::iter::from_fn(|| gate.admit(from.parse().unwrap(), &must_close)).collect() };
    let open = [connect("10.0.0.5"), connect("10.0.0.6")];
    assert!(open.iter().all(|open| open.len() == 1_000) && !must_close.is_cancelled());

    let first_request_s = |from: &str| gate.limits_for(from.parse().unwrap()).first_request_timeout.as_secs();
    assert_eq!((first_request_s("10.0.0.5"), first_request_s("10.0.0.6")), (75, 5));
}

#[tokio::test]
async fn stopping_finishes_requests_in_progress() {
    let requested = Arc::new(Notify::new());
    let may_answer = Arc::new(Notify::new());
    let router = Router::new().route("/", {
        let requested = Arc::clone(&requested);
        let may_answer = Arc::clone(&may_answer);
        get(|| async move {
            requested.notify_one();
            may_answer.notified().await;
            "done"
        })
    });

    let server = serve(HttpLimits::REST, router).await;
    let mut busy = TcpStream::connect(server.address).await.unwrap();
    busy.write_all(REQUEST).await.unwrap();
    in_time(requested.notified()).await;

    server.stop.cancel();
    may_answer.notify_one();
    assert!(read_rest(&mut busy).await.ends_with("done"));
    in_time(server.serving).await.unwrap();
    assert!(TcpStream::connect(server.address).await.is_err());
}

#[tokio::test]
async fn dropping_the_loop_ends_its_connections() {
    let server = serve(HttpLimits::REST, hello()).await;
    let mut socket = TcpStream::connect(server.address).await.unwrap();
    socket.write_all(REQUEST).await.unwrap();
    in_time(socket.read(&mut [0])).await.unwrap();
    server.serving.abort();
    read_rest(&mut socket).await;
}

#[tokio::test]
async fn a_handshake_over_the_limit_counts_as_overload() {
    let limits = Limits { handshakes: 1, handshake_timeout: Duration::from_millis(50), ..Limits::GRPC };
    let gate = Gate::new(limits, Counter::default());
    let (_client, socket) = client_with_first_byte().await;
    let permit = gate.acquire_handshake(&socket).await.unwrap();
    assert!(gate.acquire_handshake(&socket).await.is_none());
    assert_eq!(gate.overloaded(), 1);
    drop(permit);
    assert!(gate.acquire_handshake(&socket).await.is_some());
}

async fn client_with_first_byte() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    client.write_all(&[0x16]).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

#[tokio::test]
async fn a_client_that_has_left_neither_waits_for_a_handshake_nor_gets_one() {
    let limits = Limits { handshakes: 1, handshake_timeout: Duration::from_secs(3_600), ..Limits::GRPC };
    let gate = Gate::new(limits, Counter::default());
    let (client, socket) = client_with_first_byte().await;
    let permit = gate.acquire_handshake(&socket).await.unwrap();

    client.set_zero_linger().unwrap();
    drop(client);
    assert!(in_time(gate.acquire_handshake(&socket)).await.is_none());

    drop(permit);
    assert!(gate.acquire_handshake(&socket).await.is_none());
}

#[test]
fn the_limit_stays_below_the_number_of_descriptors() {
    assert_eq!(Limits::GRPC.capped_to(1_024, 100).connections, 1_024 - 256 - 100);
    assert_eq!(Limits::GRPC.capped_to(u64::MAX, 100).connections, Limits::GRPC.connections);
    assert_eq!(Limits::GRPC.capped_to(10, 100).connections, 16, "enough for an operator to find the cause");
    assert!(raise_descriptor_limit() > 0);
    assert!(is_exhausted(&io::Error::from_raw_os_error(24)) && !is_exhausted(&io::ErrorKind::ConnectionAborted.into()));
    assert_eq!(network(IpAddr::V4(Ipv4Addr::LOCALHOST)), IpAddr::V4(Ipv4Addr::LOCALHOST));
}
