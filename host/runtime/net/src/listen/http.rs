//! Serves HTTP/1 and HTTP/2, with or without TLS, on connections that passed the gate.
//!
//! The REST routes are the same for both. gRPC needs HTTP/2, and its content type tells it apart.
//!
//! The number of connections is limited. So a client that does not read its answers, or keeps a connection without
//! requests, is disconnected.

use std::convert::Infallible;
use std::future::Future as _;
use std::io::{self, Cursor};
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use api::problem::{Code, Problem};
use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;
use http::header::{CONTENT_TYPE, HOST};
use http::{HeaderName, HeaderValue, Request, Version};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Sleep, sleep, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use super::certificate::ServedCertificate;
use super::half_close::{CurrentRequest, HalfClosable, with_guard};
use super::http_gate::{HttpGate, HttpLimits};
use super::proxy::ForwardedRequest;
use super::{CLOSE_WITHIN, accept_all, https};

/// Maximum number of headers in an HTTP request.
const HEADERS: usize = 64;
/// Maximum size of the head of an HTTP request, bytes.
const HEAD_BYTES: usize = 16 << 10;
/// The first bytes of an HTTP/2 connection. No HTTP/1 request starts with them.
const HTTP2_PREFACE: &[u8; 3] = b"PRI";
/// Maximum number of concurrent calls on an API client's HTTP/2 connection.
const CALLS: u32 = 16;
/// After this time without a byte, an HTTP/2 peer is pinged.
const KEEP_ALIVE: Duration = Duration::from_secs(20);
/// Timeout for the peer's answer to that ping.
const KEEP_ALIVE_ANSWER: Duration = Duration::from_secs(10);
/// Flow-control window, bytes: how much the peer may send before this node has read it.
const WINDOW_BYTES: u32 = 64 << 10;
/// Size of the send buffer for each call, bytes.
const SEND_BYTES: usize = 16 << 10;
/// Maximum size of a call's headers, bytes. gRPC clients may send 8 KiB of metadata, to which HTTP/2 adds 32 bytes for
/// each header.
const HEADER_BYTES: u32 = 16 << 10;
/// Tells clients when the node closes an idle connection, so that they do not send their next request at that moment.
const KEEP_ALIVE_HEADER: HeaderName = HeaderName::from_static("keep-alive");

/// An HTTP/2 server with `calls` concurrent calls per connection, and limited memory.
pub fn http2_bounded(calls: u32) -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE_ANSWER)
        .max_concurrent_streams(calls)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_send_buf_size(SEND_BYTES)
        .max_header_list_size(HEADER_BYTES);
    builder
}

/// The peer of a TCP connection: a client, or a proxy that forwards the requests of its clients.
#[derive(Clone, Debug)]
pub struct Peer {
    address: SocketAddr,
    gate: Arc<HttpGate>,
    must_close: CancellationToken,
}

impl Peer {
    /// Adds what the listener knows of the client to a request: its address as [`ConnectInfo`], a [`ConnectionCloser`],
    /// and behind a trusted proxy a [`ForwardedRequest`].
    fn identify_client(&self, request: &mut Request<Body>) {
        let is_proxy = self.gate.proxies.contains(self.address.ip());
        let mut client = self.address;
        if is_proxy {
            // Proxies do not report the port of their client.
            client = SocketAddr::new(self.gate.proxies.client(self.address.ip(), request.headers()), 0);
            let forwarded = ForwardedRequest::of(request.headers());
            request.extensions_mut().insert(forwarded);
        }
        request.extensions_mut().insert(ConnectInfo(client));

        let has_other_clients = is_proxy && request.version() == Version::HTTP_2;
        if !has_other_clients {
            request.extensions_mut().insert(ConnectionCloser(self.must_close.clone()));
        }
    }
}

/// Serves one request. `peer` is `None` on a socket without addresses.
async fn respond(peer: Option<&Peer>, router: Router, mut request: Request<Body>) -> Response {
    // RFC 9112, section 3.2, also forbids requests without the header. But health checks of some load balancers send
    // none.
    if request.version() == Version::HTTP_11 && request.headers().get_all(HOST).iter().count() > 1 {
        return Problem::of(Code::BadHost).into_response();
    }

    if let Some(peer) = peer {
        peer.identify_client(&mut request);
    }
    router.oneshot(request).await.into_response()
}

/// Serves HTTP on a listener until `stop`: `router` to all clients, and `grpc` to gRPC clients. Handlers get the
/// client's address as [`ConnectInfo`].
pub fn serve_http(
    listener: TcpListener,
    gate: Arc<HttpGate>,
    router: Router,
    grpc: Router,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    serve_https(listener, gate, None, router, grpc, stop)
}

/// Like [`serve_http`], but only over TLS if there is a certificate.
pub fn serve_https(
    listener: TcpListener,
    gate: Arc<HttpGate>,
    certificate: Option<ServedCertificate>,
    router: Router,
    grpc: Router,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let shared_gate = Arc::clone(&gate);
    let stopping = stop.clone();
    let admit = move |socket, address: SocketAddr| {
        let gate = Arc::clone(&shared_gate);
        let must_close = CancellationToken::new();
        let share = gate.admit(address.ip(), &must_close)?;

        let peer = Peer { address, gate: Arc::clone(&gate), must_close: must_close.clone() };
        let serving = serve_socket(socket, peer, certificate.clone(), router.clone(), grpc.clone(), stopping.clone());
        // Without the box, the task would have room for this large future twice.
        let serving = Box::pin(serving);
        Some(async move {
            if must_close.run_until_cancelled(serving).await.is_none() {
                gate.count_rejected();
            }
            drop(share);
        })
    };
    let shared_gate = Arc::clone(&gate);
    let is_crowded = move |from| shared_gate.is_crowded_proxy(from);
    Box::pin(accept_all(listener, stop, admit, is_crowded, move || gate.count_exhausted()))
}

/// Serves one connection. Its first bytes tell the version of HTTP.
async fn serve_socket(
    socket: TcpStream,
    peer: Peer,
    certificate: Option<ServedCertificate>,
    router: Router,
    grpc: Router,
    stop: CancellationToken,
) {
    let from = peer.address.ip();
    let limits = peer.gate.limits_for(from);
    let mut socket = match &certificate {
        Some(certificate) => match Box::pin(https::handshake(socket, certificate, &peer.gate, from, &stop)).await {
            Some(encrypted) => Either::Left(Box::new(encrypted)),
            None => return peer.gate.count_rejected(),
        },
        None => Either::Right(socket),
    };

    let mut first_bytes = [0; HTTP2_PREFACE.len()];
    if !matches!(timeout(limits.first_bytes_timeout, socket.read_exact(&mut first_bytes)).await, Ok(Ok(_))) {
        return peer.gate.count_rejected();
    }

    let (reads, writes) = tokio::io::split(socket);
    let io = tokio::io::join(Cursor::new(first_bytes).chain(reads), writes);
    if first_bytes == *HTTP2_PREFACE {
        serve_http2_connection(io, peer, router, grpc, stop).await;
    } else {
        serve_http_connection(io, Some(peer), router, &limits, stop).await;
    }
}

/// Whether this is a gRPC call. All other requests are for the REST routes.
fn is_grpc<B>(request: &Request<B>) -> bool {
    request.headers().get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Serves HTTP/2 on one connection until it ends or has no call for too long. After `stop`, only calls in progress are
/// served.
async fn serve_http2_connection<I>(io: I, peer: Peer, router: Router, grpc: Router, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let gate = Arc::clone(&peer.gate);
    let limits = gate.limits_for(peer.address.ip());
    let (calls, calls_in_progress) = watch::channel(0);
    let calls_after_shutdown = calls_in_progress.clone();

    let service = service_fn(move |request: Request<Incoming>| {
        let router = if is_grpc(&request) { grpc.clone() } else { router.clone() };
        let call = CallGuard::start(&calls);
        let peer = peer.clone();
        async move {
            let response = respond(Some(&peer), router, request.map(Body::new)).await;
            // The call is in progress until the connection has received the last byte of the answer. So the body owns
            // the guard.
            Ok::<_, Infallible>(response.map(|body| with_guard(body, call)))
        }
    });

    let io = TokioIo::new(WriteTimeout::new(limits.write_timeout, io));
    let mut connection = pin!(http2_bounded(CALLS).serve_connection(io, service));
    let is_idle = tokio::select! {
        ended = &mut connection => {
            if let Err(error) = ended {
                tracing::trace!(%error, "an HTTP/2 connection ended");
            }
            return;
        }
        () = stop.cancelled() => false,
        had_calls = idle(calls_in_progress, limits.first_bytes_timeout) => {
            if !had_calls {
                gate.count_rejected();
            }
            true
        }
    };

    connection.as_mut().graceful_shutdown();
    // The client must read its last messages within `CLOSE_WITHIN`. If it started a call just before the shutdown of an
    // idle connection, that call is served to its end, unless the node stops.
    let deadline = async {
        if is_idle {
            tokio::select! {
                _ = idle(calls_after_shutdown, CLOSE_WITHIN) => return,
                () = stop.cancelled() => {}
            }
        }
        sleep(CLOSE_WITHIN).await;
    };
    tokio::select! {
        _ = connection => {}
        () = deadline => {}
    }
}

/// Cancelling this token closes the connection of a request at once. That frees the data which the client has not read;
/// ending the answer would not. A request has none if a proxy's connection also carries the requests of other clients.
#[derive(Clone, Debug)]
pub struct ConnectionCloser(pub CancellationToken);

/// Counts a call in progress until it is dropped.
struct CallGuard(watch::Sender<usize>);

impl CallGuard {
    fn start(calls: &watch::Sender<usize>) -> Self {
        calls.send_modify(|count| *count += 1);
        Self(calls.clone())
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// Waits until no call was in progress for `within`. Returns whether there was a call before that time.
async fn idle(mut calls: watch::Receiver<usize>, within: Duration) -> bool {
    let mut had_calls = false;
    loop {
        let no_call = timeout(within, calls.wait_for(|count| *count > 0)).await.is_err();
        if no_call || calls.wait_for(|count| *count == 0).await.is_err() {
            return had_calls;
        }
        had_calls = true;
    }
}

/// Serves HTTP/1 on one connection until it ends. After `stop`, only the request in progress is served. `peer` is
/// `None` on a socket without addresses.
pub async fn serve_http_connection<I>(
    io: I,
    peer: Option<Peer>,
    router: Router,
    limits: &HttpLimits,
    stop: CancellationToken,
) where
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let idle_s = limits.first_bytes_timeout.as_secs();
    let keep_alive = HeaderValue::from_str(&format!("timeout={idle_s}")).ok();
    let current = CurrentRequest::default();
    let io = HalfClosable::new(io, current.clone());

    let service = service_fn(move |request: Request<Incoming>| {
        let peer = peer.clone();
        let router = router.clone();
        let current = current.clone();
        let keep_alive = keep_alive.clone();
        async move {
            let request = current.track_request(request.map(Body::new));
            let mut response = respond(peer.as_ref(), router, request).await;
            response.headers_mut().extend(keep_alive.map(|value| (KEEP_ALIVE_HEADER, value)));
            Ok::<_, Infallible>(current.track_response(response))
        }
    });

    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.first_bytes_timeout)
        .max_headers(HEADERS)
        .max_buf_size(HEAD_BYTES)
        .serve_connection(TokioIo::new(WriteTimeout::new(limits.write_timeout, io)), service);
    let mut connection = pin!(connection);

    let ended = tokio::select! {
        ended = &mut connection => ended,
        () = stop.cancelled() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::trace!(%error, "an HTTP connection ended");
    }
}

/// A connection that fails if the peer does not read waiting data. Otherwise a few clients that never read could occupy
/// all connections.
#[derive(Debug)]
pub(super) struct WriteTimeout<I> {
    io: I,
    within: Duration,
    /// Set while data waits to be sent.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<I> WriteTimeout<I> {
    pub(super) const fn new(within: Duration, io: I) -> Self {
        Self { io, within, deadline: None }
    }

    fn check_deadline<T>(&mut self, cx: &mut Context<'_>, wrote: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if wrote.is_ready() {
            self.deadline = None;
            return wrote;
        }
        let deadline = self.deadline.get_or_insert_with(|| Box::pin(sleep(self.within)));
        ready!(deadline.as_mut().poll(cx));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for WriteTimeout<I> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<I> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.io).poll_write(cx, buf);
        self.check_deadline(cx, wrote)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let wrote = Pin::new(&mut self.io).poll_write_vectored(cx, bufs);
        self.check_deadline(cx, wrote)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    // Flushing a socket does nothing, so its success does not mean that the peer reads.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
