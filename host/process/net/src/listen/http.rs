//! Serves HTTP/1 and HTTP/2, with or without TLS, on connections that passed the gate.
//!
//! The REST routes are the same for both. gRPC needs HTTP/2, and its content type tells it apart.
//!
//! The number of connections is limited. So a client that does not read its answers, or keeps a connection without
//! requests, is disconnected.

use std::convert::Infallible;
use std::future::Future as _;
use std::io::{self, Cursor};
use std::net::{IpAddr, SocketAddr};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use api::problem::{Code, Problem};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::ConnectInfo;
use axum::response::{IntoResponse as _, Response};
use futures_util::future::BoxFuture;
use http::header::{CONTENT_TYPE, HOST};
use http::{HeaderName, HeaderValue, Request, Version};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Sleep, sleep, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use super::certificate::ServedCertificate;
use super::half_close::{CurrentRequest, HalfClosable, with_guard};
use super::proxy::ForwardedRequest;
use super::{CLOSE_WITHIN, Gate, Limits, Permit, TooManyRequests, accept, https};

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
    gate: Arc<Gate>,
}

impl Peer {
    /// Adds the client's address to a request, as [`ConnectInfo`]. For a client behind a trusted proxy, this also adds
    /// a [`ForwardedRequest`] and returns a permit, because the gate counts only the connections of the proxy. REST
    /// requests over HTTP/2 need a permit too, because a connection can have several of them in progress.
    fn identify_client(&self, request: &mut Request<Body>) -> Result<Option<Permit>, Problem> {
        if !self.is_trusted_proxy() {
            request.extensions_mut().insert(ConnectInfo(self.address));
            let needs_permit = request.version() == Version::HTTP_2 && !is_grpc(request);
            return if needs_permit { self.admit_request(self.address.ip()).map(Some) } else { Ok(None) };
        }

        let client = self.gate.proxies.client(self.address.ip(), request.headers());
        let permit = self.admit_request(client)?;

        let forwarded = ForwardedRequest::of(request.headers());
        let extensions = request.extensions_mut();
        extensions.insert(forwarded);
        // Proxies do not report the port of their client.
        extensions.insert(ConnectInfo(SocketAddr::new(client, 0)));
        Ok(Some(permit))
    }

    fn is_trusted_proxy(&self) -> bool {
        self.gate.proxies.contains(self.address.ip())
    }

    fn admit_request(&self, client: IpAddr) -> Result<Permit, Problem> {
        let Limits { connections, per_address, .. } = self.gate.limits();
        self.gate.admit_request(client).map_err(|limit| match limit {
            TooManyRequests::OfAllClients => {
                Problem::new(Code::Busy, format!("this node has {connections} requests in progress"))
            }
            TooManyRequests::OfThisAddress => {
                let detail = format!("{client} has {per_address} connections and requests in progress");
                Problem::new(Code::Busy, detail).hint(
                    "close event streams that are not needed; if this is the address of another proxy, add it to \
                     rest.trusted_proxies in the node's config",
                )
            }
        })
    }
}

/// Keeps a permit until the body is sent. HTTP/2 takes the bytes of a body long before a slow client has read them.
fn with_permit(body: Body, permit: Permit) -> Body {
    struct Unsent {
        bytes: Bytes,
        _permit: Arc<Permit>,
    }
    impl AsRef<[u8]> for Unsent {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    let permit = Arc::new(permit);
    Body::new(body.map_frame(move |frame| {
        frame.map_data(|bytes| Bytes::from_owner(Unsent { bytes, _permit: Arc::clone(&permit) }))
    }))
}

/// Serves one request. `peer` is `None` on a socket without addresses.
async fn respond(peer: Option<&Peer>, router: Router, mut request: Request<Body>) -> Response {
    // RFC 9112, section 3.2, also forbids requests without the header. But health checks of some load balancers send
    // none.
    if request.version() == Version::HTTP_11 && request.headers().get_all(HOST).iter().count() > 1 {
        return Problem::of(Code::BadHost).into_response();
    }

    let permit = match peer.map(|peer| peer.identify_client(&mut request)) {
        Some(Ok(permit)) => permit,
        Some(Err(busy)) => return busy.into_response(),
        None => None,
    };

    let response = router.oneshot(request).await.into_response();
    match permit {
        Some(permit) => response.map(|body| with_permit(body, permit)),
        None => response,
    }
}

/// Serves HTTP on a listener until `stop`: `router` to all clients, and `grpc` to gRPC clients. Handlers get the
/// client's address as [`ConnectInfo`].
pub fn serve_http(
    listener: TcpListener,
    gate: Arc<Gate>,
    router: Router,
    grpc: Router,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    serve_https(listener, gate, None, router, grpc, stop)
}

/// Like [`serve_http`], but only over TLS if there is a certificate.
pub fn serve_https(
    listener: TcpListener,
    gate: Arc<Gate>,
    certificate: Option<ServedCertificate>,
    router: Router,
    grpc: Router,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let shared_gate = Arc::clone(&gate);
        let stopping = stop.clone();
        accept(listener, gate, stop, move |socket, from| {
            let gate = Arc::clone(&shared_gate);
            let router = router.clone();
            let grpc = grpc.clone();
            let stop = stopping.clone();
            let certificate = certificate.clone();
            async move {
                let limits = gate.limits_for(from.ip());
                let mut socket = match &certificate {
                    Some(certificate) => match Box::pin(https::handshake(socket, certificate, &limits, &stop)).await {
                        Some(encrypted) => Either::Left(Box::new(encrypted)),
                        None => return gate.count_rejected(),
                    },
                    None => Either::Right(socket),
                };

                let mut first_bytes = [0; HTTP2_PREFACE.len()];
                if !matches!(timeout(limits.first_bytes_timeout, socket.read_exact(&mut first_bytes)).await, Ok(Ok(_)))
                {
                    gate.count_rejected();
                    return;
                }

                let (reads, writes) = tokio::io::split(socket);
                let io = tokio::io::join(Cursor::new(first_bytes).chain(reads), writes);
                let peer = Peer { address: from, gate };
                if first_bytes == *HTTP2_PREFACE {
                    serve_http2_connection(io, peer, router, grpc, stop).await;
                } else {
                    serve_http_connection(io, Some(peer), router, &limits, stop).await;
                }
            }
        })
        .await;
    })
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
    let must_close = CancellationToken::new();
    let closer = ConnectionCloser(must_close.clone());

    let service = service_fn(move |mut request: Request<Incoming>| {
        // The connection of a proxy also has the requests of other clients, so one client must not close it.
        if !peer.is_trusted_proxy() {
            request.extensions_mut().insert(closer.clone());
        }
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
        () = must_close.cancelled() => {
            gate.count_rejected();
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
        () = must_close.cancelled() => gate.count_rejected(),
        () = deadline => {}
    }
}

/// Closes the HTTP/2 connection of a request. Handlers use it if the client does not read: the unread data stays in the
/// connection, and ending the answer would not remove it. Requests of a trusted proxy have none.
#[derive(Clone, Debug)]
pub struct ConnectionCloser(CancellationToken);

impl ConnectionCloser {
    /// Closes the connection at once, with all calls in progress.
    pub fn close(&self) {
        self.0.cancel();
    }
}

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
    limits: &Limits,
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

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::counter::Counter;

    use super::*;

    #[test]
    fn requests_over_http2_count_towards_the_limit_of_their_address() {
        let gate = Gate::new(Limits { per_address: 2, ..Limits::HTTP }, Counter::default());
        let identify = |from: &str, version, kind: &'static str| {
            let peer = Peer { address: SocketAddr::new(from.parse().unwrap(), 4711), gate: Arc::clone(&gate) };
            let request = Request::builder().version(version).header(CONTENT_TYPE, kind);
            peer.identify_client(&mut request.body(Body::empty()).unwrap())
        };

        let json = "application/json";
        let mut permits = Vec::new();
        for _ in 0..2 {
            permits.extend(identify("192.0.2.1", Version::HTTP_2, json).unwrap());
        }
        assert_eq!(permits.len(), 2);
        assert_eq!(identify("192.0.2.1", Version::HTTP_2, json).unwrap_err().code, Code::Busy);
        assert!(identify("192.0.2.1", Version::HTTP_11, json).unwrap().is_none(), "its connection counts");
        assert!(identify("192.0.2.1", Version::HTTP_2, "application/grpc").unwrap().is_none());

        for other in ["192.0.2.2", "127.0.0.1", "127.0.0.1", "127.0.0.1"] {
            permits.extend(identify(other, Version::HTTP_2, json).unwrap());
        }
        assert_eq!(permits.len(), 6, "other addresses have their own limit, and loopback has none");

        permits.clear();
        assert!(identify("192.0.2.1", Version::HTTP_2, json).unwrap().is_some());
    }
}
