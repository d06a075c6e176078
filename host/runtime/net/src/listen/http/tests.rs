//! Tests the limits of the REST listener as they are shipped, on a paused clock and a simulated line.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::Path;
use axum::routing::{get, post};
use futures_util::{StreamExt as _, stream};
use http::StatusCode;
use http_body_util::BodyExt as _;
use hyper::client::conn as client;
use hyper_util::rt::TokioExecutor;
use prometheus_client::metrics::counter::Counter;
use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::*;
use crate::listen::proxy::TrustedProxies;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);
const VERSIONS: [Version; 2] = [Version::HTTP_11, Version::HTTP_2];
/// What the sockets between the node and the line hold.
const BUFFER_BYTES: usize = 64 << 10;
/// Bytes per second of a line that delays nothing.
const FAST: usize = usize::MAX;

fn router() -> Router {
    let pause = || stream::once(sleep(1_000 * SECOND)).map(|()| Ok::<_, Infallible>("end"));
    Router::new()
        .route("/bytes/{count}", get(async |Path(count): Path<usize>| vec![b'x'; count]))
        .route("/pause", get(async move || Body::from_stream(pause())))
        .route("/length", post(async |body: Bytes| body.len().to_string()))
        .route("/refuse", post(async || StatusCode::PAYLOAD_TOO_LARGE))
}

/// The client's end of a connection, and a task that returns after how many seconds the node has closed it.
fn connect(bytes_per_s: usize, proxies: TrustedProxies) -> (DuplexStream, JoinHandle<u64>) {
    let (node_end, line_start) = duplex(BUFFER_BYTES);
    let (line_end, client_end) = duplex(1 << 10);
    let (from_node, to_node) = tokio::io::split(line_start);
    let (from_client, to_client) = tokio::io::split(line_end);
    tokio::spawn(carry(from_node, to_client, bytes_per_s));
    tokio::spawn(carry(from_client, to_node, bytes_per_s));
    (client_end, serve(node_end, proxies))
}

/// Serves the node's end of a connection. The task returns after how many seconds the node has closed it.
fn serve(node_end: DuplexStream, proxies: TrustedProxies) -> JoinHandle<u64> {
    let gate = HttpGate::new(proxies, HttpLimits::REST, Counter::default());
    let peer = Peer {
        address: ([192, 0, 2, 1], 1).into(),
        gate,
        hosts: ServedHosts::Any,
        must_close: CancellationToken::new(),
    };
    let activity = Activity::new(&HttpLimits::REST, None);
    let routes = ConnectionRoutes { rest: router(), grpc: Router::new() };
    let serving = serve_stream(activity.clone().meter(node_end), peer, routes, activity, CancellationToken::new());
    let opened = Instant::now();
    tokio::spawn(serving.map(move |()| opened.elapsed().as_secs()))
}

fn peer_as_proxy() -> TrustedProxies {
    TrustedProxies::from(vec!["192.0.2.1/32".parse().unwrap()])
}

async fn carry(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, bytes_per_s: usize) {
    let mut packet = [0; 500];
    while let Ok(bytes @ 1..) = from.read(&mut packet).await {
        if bytes_per_s != FAST {
            sleep(SECOND.mul_f64(bytes as f64 / bytes_per_s as f64)).await;
        }
        if to.write_all(&packet[..bytes]).await.is_err() {
            return;
        }
    }
    let _is_closed = to.shutdown().await;
}

enum Client {
    Http1(client::http1::SendRequest<Body>),
    Http2(client::http2::SendRequest<Body>),
}

impl Client {
    async fn new(version: Version, bytes_per_s: usize) -> (Self, JoinHandle<u64>) {
        Self::behind(TrustedProxies::default(), version, bytes_per_s).await
    }

    async fn behind(proxies: TrustedProxies, version: Version, bytes_per_s: usize) -> (Self, JoinHandle<u64>) {
        let (io, closed) = connect(bytes_per_s, proxies);
        if version == Version::HTTP_2 {
            let (sender, connection) = client::http2::handshake(TokioExecutor::new(), TokioIo::new(io)).await.unwrap();
            tokio::spawn(connection);
            (Self::Http2(sender), closed)
        } else {
            let (sender, connection) = client::http1::handshake(TokioIo::new(io)).await.unwrap();
            tokio::spawn(connection);
            (Self::Http1(sender), closed)
        }
    }

    async fn send(&mut self, request: Request<Body>) -> hyper::Result<Response<Incoming>> {
        match self {
            Self::Http1(sender) => {
                sender.ready().await?;
                sender.send_request(request).await
            }
            Self::Http2(sender) => sender.send_request(request).await,
        }
    }

    async fn open(&mut self, path: &str) -> hyper::Result<Response<Incoming>> {
        self.send(Request::get(format!("http://a{path}")).body(Body::empty()).unwrap()).await
    }

    /// The length of the answer; `None` if it is cut.
    async fn read(&mut self, path: &str) -> Option<usize> {
        Some(self.open(path).await.ok()?.into_body().collect().await.ok()?.to_bytes().len())
    }
}

#[tokio::test(start_paused = true)]
async fn an_answer_at_8_kbit_arrives_and_one_that_trickles_is_cut() {
    for version in VERSIONS {
        for (bytes_per_s, expected) in [(1_000, Some(1_000_000)), (200, None)] {
            let (mut client, _) = Client::new(version, bytes_per_s).await;
            assert_eq!(client.read("/bytes/1000000").await, expected, "{version:?} at {bytes_per_s} bytes per second");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_head_at_8_kbit_arrives() {
    for version in VERSIONS {
        let (mut client, _) = Client::new(version, 1_000).await;
        assert_eq!(client.read(&format!("/bytes/1?{}", "X".repeat(12_000))).await, Some(1), "{version:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_is_disconnected_within_three_minutes() {
    for version in VERSIONS {
        let (mut client, closed) = Client::new(version, FAST).await;
        let _unread = client.open("/bytes/8000000").await.unwrap();
        assert!(timeout(DAY, closed).await.unwrap().unwrap() <= 180, "{version:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unread_answer_does_not_close_the_connection_that_a_proxy_shares() {
    let (mut proxy, _) = Client::behind(peer_as_proxy(), Version::HTTP_2, FAST).await;
    let _unread = proxy.open("/bytes/8000000").await.unwrap();
    assert_eq!(proxy.read("/pause").await, Some(3));
}

#[tokio::test(start_paused = true)]
async fn a_connection_lasts_during_a_call_and_75_s_after_the_last() {
    for version in VERSIONS {
        let (mut client, closed) = Client::new(version, FAST).await;
        assert_eq!(client.read("/pause").await, Some(3), "{version:?}");
        sleep(74 * SECOND).await;
        assert_eq!(client.read("/bytes/100000").await, Some(100_000), "{version:?}");
        assert_eq!(timeout(DAY, closed).await.unwrap().unwrap(), 1_000 + 74 + 75, "{version:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_connection_has_5_s_for_its_first_request() {
    // HTTP/2 announces the end, and waits as long again for the client to confirm it.
    for (start, expected_s) in
        [("", 5), ("G", 5), ("GET / HTTP/1.1\r\nhost: a\r\n", 5), ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 10)]
    {
        let (mut io, closed) = connect(FAST, TrustedProxies::default());
        io.write_all(start.as_bytes()).await.unwrap();
        let closed_s = timeout(DAY, closed).await.unwrap().unwrap();
        assert!((5..=expected_s).contains(&closed_s), "{start:?}: {closed_s} s");
    }

    let (mut io, closed) = connect(FAST, TrustedProxies::default());
    while io.write_all(b"G").await.is_ok() && !closed.is_finished() {
        sleep(SECOND).await;
    }
    assert_eq!(closed.await.unwrap(), 5, "a trickle gains no time");
}

#[tokio::test(start_paused = true)]
async fn a_client_can_finish_a_request_that_is_refused_early() {
    for version in VERSIONS {
        let (mut client, _) = Client::new(version, FAST).await;
        let (finish, finished) = tokio::sync::oneshot::channel();
        let pieces = stream::iter(0..200).map(|_| Bytes::from(vec![0; 10_000]));
        let last = stream::once(async { finish.send(()) }).map(|_| Bytes::from("end"));
        let body = Body::from_stream(pieces.chain(last).map(Ok::<_, Infallible>));

        let answer = client.send(Request::post("http://a/refuse").body(body).unwrap()).await.unwrap();
        assert_eq!(answer.status(), StatusCode::PAYLOAD_TOO_LARGE);
        assert_eq!(finished.await, Ok(()), "{version:?}");
        assert_eq!(client.read("/bytes/1").await, Some(1), "{version:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_connection_has_a_hundred_calls_at_once() {
    let (Client::Http2(sender), _closed) = Client::new(Version::HTTP_2, FAST).await else { panic!("another version") };
    let began = Instant::now();
    let calls = (0..100).map(|_| async { Client::Http2(sender.clone()).read("/pause").await });

    assert_eq!(futures_util::future::join_all(calls).await, [Some(3); 100]);
    assert!(began.elapsed() < 2_000 * SECOND, "a call has waited for another one");
}

// The kinds of HTTP/2 frames, and their flags.
const DATA: u8 = 0;
const HEAD: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Starts `POST http://a/length`.
fn upload_head(stream: u32) -> Vec<u8> {
    frame(HEAD, END_HEADERS, stream, b"\x83\x86\x04\x07/length\x01\x01a")
}

fn upload(stream: u32, bytes: usize, piece_bytes: usize) -> Vec<u8> {
    let mut frames = upload_head(stream);
    for piece in vec![b'x'; bytes].chunks(piece_bytes) {
        frames.extend(frame(DATA, 0, stream, piece));
    }
    frames.extend(frame(DATA, END_STREAM, stream, &[]));
    frames
}

/// Opens a connection on which the node finds all these frames at once, as after a pause.
async fn connect_with(proxies: TrustedProxies, frames: &[u8]) -> DuplexStream {
    let (node_end, mut client) = duplex(1 << 20);
    client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    client.write_all(&frame(SETTINGS, 0, 0, &[])).await.unwrap();
    client.write_all(frames).await.unwrap();
    let _closed = serve(node_end, proxies);
    client
}

/// The payload of the next frame of this kind, or why the node has ended the connection.
async fn next_frame(client: &mut DuplexStream, kind: u8) -> Result<Vec<u8>, String> {
    loop {
        let mut head = [0; 9];
        client.read_exact(&mut head).await.unwrap();
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        client.read_exact(&mut payload).await.unwrap();
        if head[3] == kind {
            return Ok(payload);
        }
        if head[3] == GOAWAY {
            return Err(String::from_utf8(payload.split_off(8)).unwrap());
        }
    }
}

async fn first_answer(proxies: TrustedProxies, frames: &[u8]) -> Result<String, String> {
    let mut client = connect_with(proxies, frames).await;
    Ok(String::from_utf8(next_frame(&mut client, DATA).await?).unwrap())
}

/// Calls `GET http://a/<` 2,000 times, and waits for each refusal.
async fn call_invalid_paths(proxies: TrustedProxies) -> Result<(), String> {
    let mut client = connect_with(proxies, &[]).await;
    for stream in (1..4_000).step_by(2) {
        let call = frame(HEAD, END_HEADERS | END_STREAM, stream, b"\x82\x86\x04\x02/<\x01\x01a");
        client.write_all(&call).await.unwrap();
        next_frame(&mut client, RESET).await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn invalid_calls_close_no_connection_of_a_proxy() {
    assert_eq!(call_invalid_paths(TrustedProxies::default()).await.unwrap_err(), "too_many_internal_resets");
    assert_eq!(call_invalid_paths(peer_as_proxy()).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn cancelled_calls_close_a_connection_only_beyond_its_limit() {
    let cancel = u32::from(h2::Reason::CANCEL).to_be_bytes();
    for (proxies, count, expected) in [
        (TrustedProxies::default(), 100, Ok("3")),
        (TrustedProxies::default(), 101, Err("too_many_resets")),
        (peer_as_proxy(), 1_000, Ok("3")),
        (peer_as_proxy(), 1_001, Err("too_many_resets")),
    ] {
        let mut frames = Vec::new();
        for stream in (0..count).map(|number| 2 * number + 1) {
            frames.extend(upload_head(stream));
            frames.extend(frame(RESET, 0, stream, &cancel));
        }
        frames.extend(upload(2 * count + 1, 3, 3));

        let answer = first_answer(proxies, &frames).await;
        assert_eq!(answer.as_deref().map_err(String::as_str), expected, "{count} calls");
    }
}

#[tokio::test(start_paused = true)]
async fn an_upload_in_small_pieces_closes_no_connection_of_a_proxy() {
    for (proxies, piece_bytes, expected) in [
        (TrustedProxies::default(), 52, Ok("65535")),
        (TrustedProxies::default(), 1, Err("too_many_data_frames")),
        (peer_as_proxy(), 1, Ok("65535")),
    ] {
        let answer = first_answer(proxies, &upload(1, 65_535, piece_bytes)).await;
        assert_eq!(answer.as_deref().map_err(String::as_str), expected, "pieces of {piece_bytes} bytes");
    }
}
