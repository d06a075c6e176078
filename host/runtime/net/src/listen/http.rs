//! Serves HTTP/1 and HTTP/2, with or without TLS. Start at [`serve_https`].
//!
//! [`HttpGate`] admits a connection, `serve_socket` does the TLS handshake, and `serve_stream` detects the version of HTTP.
//! The REST routes are the same for both versions. gRPC needs HTTP/2, and its content type tells it apart.
//!
//! The number of connections is limited. So a client that does not read its answers, or keeps a connection without
//! requests, is disconnected. An `Activity` watches each connection, and *expires* when that is due.

use std::convert::Infallible;
use std::future::ready;
use std::io::Cursor;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use api::problem::{Code, Problem};
use axum::Router;
use axum::body::Body;
use axum::extract::ConnectInfo;
use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::header::{CONTENT_TYPE, HOST};
use http::{HeaderName, HeaderValue, Request, Version};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use super::activity::{Activity, Expiry, Work};
use super::bodies::{AnswerBody, RequestBody};
use super::calls::{CallPlace, OpenCalls};
use super::certificate::ServedCertificate;
use super::half_close::{CurrentRequest, HalfClosable};
use super::hosts::ServedHosts;
use super::http_gate::{HttpGate, HttpLimits};
use super::http2_limits::http2_for_api;
use super::proxy::ForwardedRequest;
use super::{CLOSE_WITHIN, accept_all, https};
use crate::progress::limit_unsent;

/// Maximum number of headers in an HTTP request.
const HEADERS: usize = 64;
/// Maximum size of the head of an HTTP request, bytes.
const HEAD_BYTES: usize = 16 << 10;
/// The first bytes of an HTTP/2 connection. No HTTP/1 request starts with them.
const HTTP2_PREFACE: &[u8; 3] = b"PRI";
/// Tells clients when the node closes an idle connection, so that they do not send their next request at that moment.
const KEEP_ALIVE_HEADER: HeaderName = HeaderName::from_static("keep-alive");

/// The peer of a TCP connection: a client, or a proxy that forwards the requests of its clients.
#[derive(Clone, Debug)]
struct Peer {
    address: SocketAddr,
    gate: Arc<HttpGate>,
    hosts: ServedHosts,
    must_close: CancellationToken,
}

impl Peer {
    /// Adds what the listener knows of the client to a request: its address as [`ConnectInfo`], a [`ConnectionCloser`],
    /// and behind a trusted proxy a [`ForwardedRequest`].
    fn identify_client(&self, request: &mut Request<Body>) {
        let mut client = self.address;
        if self.is_proxy() {
            // Proxies do not report the port of their client.
            client = SocketAddr::new(self.gate.proxies.client(self.address.ip(), request.headers()), 0);
            let forwarded = ForwardedRequest::of(request.headers());
            request.extensions_mut().insert(forwarded);
        }
        request.extensions_mut().insert(ConnectInfo(client));

        if !self.has_other_clients(request.version()) {
            request.extensions_mut().insert(ConnectionCloser(self.must_close.clone()));
        }
    }

    fn is_proxy(&self) -> bool {
        self.gate.proxies.contains(self.address.ip())
    }

    /// Whether the connection carries the requests of several clients at once. None of them may cause it to close.
    fn has_other_clients(&self, version: Version) -> bool {
        version == Version::HTTP_2 && self.is_proxy()
    }
}

/// Serves one request, and counts it as activity until its answer is written.
fn serve_request(
    peer: Option<Peer>,
    router: Router,
    request: Request<Body>,
    activity: &Activity,
    place: Option<CallPlace>,
) -> impl Future<Output = Response> + use<> {
    let call = activity.start(Work::Call);
    let has_other_clients = peer.as_ref().is_some_and(|peer| peer.has_other_clients(request.version()));
    let bytes_count_as = if has_other_clients { Work::Call } else { Work::Unsent };
    async move {
        let response = respond(peer.as_ref(), router, request).await;
        response.map(|body| Body::new(AnswerBody { body, call, bytes_count_as, place }))
    }
}

/// `peer` is `None` on a socket without addresses.
async fn respond(peer: Option<&Peer>, router: Router, mut request: Request<Body>) -> Response {
    // RFC 9112, section 3.2, also forbids requests without the header. But health checks of some load balancers send
    // none.
    if request.version() == Version::HTTP_11 && request.headers().get_all(HOST).iter().count() > 1 {
        return Problem::of(Code::BadHost).into_response();
    }

    if let Some(peer) = peer {
        if !peer.is_proxy() && !peer.hosts.admits(&request) {
            return Problem::of(Code::UnknownHost).into_response();
        }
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
    let routes = ConnectionRoutes { rest: router, grpc };
    serve_https(listener, gate, ServedHosts::Any, None, Box::new(move || routes.clone()), stop)
}

/// Like [`serve_http`], but only for `hosts`, and only over TLS if there is a certificate. `routes` is called for each
/// connection.
pub fn serve_https(
    listener: TcpListener,
    gate: Arc<HttpGate>,
    hosts: ServedHosts,
    certificate: Option<ServedCertificate>,
    routes: Box<dyn Fn() -> ConnectionRoutes + Send + Sync>,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let shared_gate = Arc::clone(&gate);
    let stopping = stop.clone();
    let admit = move |socket: TcpStream, address: SocketAddr| {
        let gate = Arc::clone(&shared_gate);
        let must_close = CancellationToken::new();
        let share = gate.admit(address.ip(), &must_close)?;

        limit_unsent(&socket);
        let activity = Activity::new(&gate.limits_for(address.ip()), Some(share.idle_mark()));
        let peer = Peer { address, gate: Arc::clone(&gate), hosts: hosts.clone(), must_close: must_close.clone() };
        let serving = serve_socket(socket, peer, certificate.clone(), routes(), activity, stopping.clone());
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
    let is_crowded = move |from| shared_gate.is_crowded(from);
    Box::pin(accept_all(listener, stop, admit, is_crowded, move || gate.count_exhausted()))
}

/// What a connection serves.
#[derive(Clone, Debug)]
pub struct ConnectionRoutes {
    pub rest: Router,
    pub grpc: Router,
}

/// Serves one connection, after its TLS handshake if there is a certificate.
async fn serve_socket(
    socket: TcpStream,
    peer: Peer,
    certificate: Option<ServedCertificate>,
    routes: ConnectionRoutes,
    activity: Activity,
    stop: CancellationToken,
) {
    let socket = match &certificate {
        Some(certificate) => {
            let handshake = https::handshake(socket, certificate, &peer.gate, peer.address.ip(), &activity, &stop);
            match before_expiry(&activity, Box::pin(handshake)).await {
                Ok(Some(encrypted)) => Either::Left(Box::new(encrypted)),
                Ok(None) | Err(_) => return peer.gate.count_rejected(),
            }
        }
        None => Either::Right(activity.clone().meter(socket)),
    };
    serve_stream(socket, peer, routes, activity, stop).await;
}

/// Serves a connection whose bytes `activity` counts. Its first bytes tell the version of HTTP.
async fn serve_stream<I>(mut io: I, peer: Peer, routes: ConnectionRoutes, activity: Activity, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let mut first_bytes = [0; HTTP2_PREFACE.len()];
    if !matches!(before_expiry(&activity, io.read_exact(&mut first_bytes)).await, Ok(Ok(_))) {
        return peer.gate.count_rejected();
    }

    let (reads, writes) = tokio::io::split(io);
    let io = tokio::io::join(Cursor::new(first_bytes).chain(reads), writes);
    if first_bytes == *HTTP2_PREFACE {
        serve_http2(io, peer, routes, &activity, stop).await;
    } else {
        serve_http1(io, Some(peer), routes.rest, &activity, stop).await;
    }
}

/// Runs `work` until the connection has waited too long. After a pause of this process, the work gets to see the
/// client's progress first.
async fn before_expiry<T>(activity: &Activity, work: impl Future<Output = T>) -> Result<T, Expiry> {
    tokio::select! {
        biased;
        done = work => Ok(done),
        expiry = activity.expired() => Err(expiry),
    }
}

/// Whether this is a gRPC call. All other requests are for the REST routes.
fn is_grpc<B>(request: &Request<B>) -> bool {
    request.headers().get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Serves HTTP/2 on one connection until it ends or expires. After `stop`, only calls in progress are served.
async fn serve_http2<I>(io: I, peer: Peer, routes: ConnectionRoutes, activity: &Activity, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let gate = Arc::clone(&peer.gate);
    let server = http2_for_api(peer.is_proxy());
    let calls = OpenCalls::default();
    // A proxy's connection is never displaced, because it carries the calls of many clients.
    let must_close = if peer.is_proxy() { CancellationToken::new() } else { peer.must_close.clone() };
    let service = service_fn(move |request: Request<Incoming>| {
        let Some(place) = calls.admit(&peer.gate, peer.address.ip(), &must_close) else {
            // This reason tells the client that it may repeat the call.
            return ready(Err(h2::Error::from(h2::Reason::REFUSED_STREAM))).boxed();
        };
        let router = if is_grpc(&request) { routes.grpc.clone() } else { routes.rest.clone() };
        let request = RequestBody::wrap(request, Some(place.clone()));
        serve_request(Some(peer.clone()), router, request, activity, Some(place)).map(Ok).boxed()
    });

    let mut connection = pin!(server.serve_connection(TokioIo::new(io), service));
    match stop.run_until_cancelled(before_expiry(activity, &mut connection)).await {
        Some(Ok(Err(error))) => return tracing::trace!(%error, "an HTTP/2 connection ended"),
        Some(Ok(Ok(())) | Err(Expiry::Unread)) => return,
        Some(Err(Expiry::Silent)) => {
            gate.count_rejected();
            activity.expect_request_within(CLOSE_WITHIN);
        }
        // Buffers may still hold the last answer, which a reset of the connection would destroy.
        Some(Err(Expiry::Idle)) => activity.expect_request_within(activity.time_to_read()),
        None => {}
    }

    // The connection ends when the client confirms the shutdown. A call that it has started before is served.
    connection.as_mut().graceful_shutdown();
    tokio::select! {
        _ = before_expiry(activity, connection) => {}
        () = stop.cancelled().then(|()| sleep(CLOSE_WITHIN)) => {}
    }
}

/// Cancelling this token closes the connection of a request at once. That frees the data which the client has not read;
/// ending the answer would not. A request has none if a proxy's connection also carries the requests of other clients.
#[derive(Clone, Debug)]
pub struct ConnectionCloser(pub CancellationToken);

/// Serves HTTP/1 on a connection without addresses, until it ends or expires.
pub async fn serve_http_connection<I>(io: I, router: Router, limits: &HttpLimits, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let activity = Activity::new(limits, None);
    serve_http1(activity.clone().meter(io), None, router, &activity, stop).await;
}

/// Serves HTTP/1 on one connection until it ends or expires. After `stop`, only the request in progress is served.
async fn serve_http1<I>(io: I, peer: Option<Peer>, router: Router, activity: &Activity, stop: CancellationToken)
where
    I: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let keep_alive = HeaderValue::from_str(&format!("timeout={}", activity.idle_timeout().as_secs())).ok();
    let current = CurrentRequest::default();
    let io = HalfClosable::new(io, current.clone());

    let service = service_fn(move |request: Request<Incoming>| {
        let request = current.track_request(RequestBody::wrap(request, None));
        let responding = serve_request(peer.clone(), router.clone(), request, activity, None);
        let current = current.clone();
        let keep_alive = keep_alive.clone();
        async move {
            let mut response = responding.await;
            response.headers_mut().extend(keep_alive.map(|value| (KEEP_ALIVE_HEADER, value)));
            Ok::<_, Infallible>(current.track_response(response))
        }
    });

    // The activity limits the time for a head. hyper's timeout would be the same for the first request and later ones.
    let connection = http1::Builder::new()
        .header_read_timeout(None)
        .max_headers(HEADERS)
        .max_buf_size(HEAD_BYTES)
        .serve_connection(TokioIo::new(io), service);
    let mut connection = pin!(connection);

    let serving = async {
        tokio::select! {
            ended = &mut connection => ended,
            () = stop.cancelled() => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        }
    };
    if let Ok(Err(error)) = before_expiry(activity, serving).await {
        tracing::trace!(%error, "an HTTP connection ended");
    }
}

#[cfg(test)]
mod tests;
