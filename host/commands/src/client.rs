//! A small HTTP client for the REST API, over TCP, TLS or the admin socket. A JSON answer has a deadline and a size
//! limit. A download or a stream may take any time, but data must keep arriving.

mod change;
pub(crate) mod tls;

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::time::Duration;

use api::payload::{All, ClaimAmount, ClaimPayload, TransferPayload};
use api::view::{AccountView, Status, to_json};
use bytes::Bytes;
use change::{is_outcome_unknown, no_answer};
use futures_util::future::{BoxFuture, LocalBoxFuture};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, LOCATION};
use http::{Method, Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use kernel::base::envelope::{CLAIM_TYPE, TRANSFER_TYPE};
use kernel::base::id::{ClusterId, NodeId};
use kernel::base::limits::REASON_BYTES;
use kernel::machine::command::Amount;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tls::Tls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use crate::failure::Failure;
use crate::text::note;

/// The API's default address.
pub const DEFAULT_URL: &str = "http://127.0.0.1:8080";

/// The port of an `https://` URL without a port.
const HTTPS_PORT: u16 = 443;
/// Deadline to connect: long enough to resend a lost first packet.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Deadline for an answer: long enough for a claim that waits for a slow disk.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Deadline for an upload: long enough to compile a component, or for a dry run over a hundred rounds of a large
/// cluster.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(90);
/// Largest answer. A page of 1,000 nodes has less than half a MiB.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// How long a signed claim or transfer is valid: long enough for clocks that differ, but short enough that a delayed
/// request is not carried out hours later.
const SIGNED_VALIDITY_MS: u64 = 10 * 60 * 1_000;

/// A client for one node's API.
#[derive(Clone, Debug)]
pub struct ApiClient {
    target: Target,
    tls: Tls,
    token: Option<String>,
    read_level: Option<&'static str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    Tcp { is_tls: bool, host: String, port: u16, prefix: String },
    Unix(PathBuf),
}

impl Target {
    /// The host and port as in a URL, which is also the `Host` header.
    fn authority(&self) -> String {
        match self {
            Self::Tcp { is_tls, host, port, .. } => {
                let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
                // Browsers omit the default port too, and some proxies choose the site by the exact header.
                if *is_tls && *port == HTTPS_PORT { host } else { format!("{host}:{port}") }
            }
            Self::Unix(_) => "localhost".into(),
        }
    }
}

impl ApiClient {
    /// Creates a client over TCP, or over TLS for `https://`. `http://` may be left out. The URL may have a path, under
    /// which a proxy serves the API.
    pub fn url(url: &str) -> Result<Self, Failure> {
        let wrong = |why: &str| Failure::usage(format!("--api {url}: {why}"), format!("write it as {DEFAULT_URL}"));
        let full = if url.contains("://") { url.to_string() } else { format!("http://{url}") };
        let uri: Uri = full.parse().map_err(|_| wrong("this is not a URL"))?;
        let (is_tls, default_port) = match uri.scheme_str() {
            Some("http") => (false, 80),
            Some("https") => (true, HTTPS_PORT),
            Some(_) | None => return Err(wrong("only http:// and https:// are supported")),
        };
        let host = uri.host().filter(|host| !host.is_empty()).ok_or_else(|| wrong("the host is missing"))?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_string();
        let prefix = uri.path().trim_end_matches('/').to_string();
        Ok(Self {
            target: Target::Tcp { is_tls, host, port: uri.port_u16().unwrap_or(default_port), prefix },
            tls: Tls::default(),
            token: None,
            read_level: None,
        })
    }

    /// Creates a client over the node's admin socket.
    pub fn socket(path: &Path) -> Self {
        Self { target: Target::Unix(path.into()), tls: Tls::default(), token: None, read_level: None }
    }

    /// Sends this admin token with every request.
    pub fn with_token(self, token: String) -> Self {
        Self { token: Some(token), ..self }
    }

    /// Sets the read level. `None` = the node's default.
    pub fn with_read_level(self, read: Option<&'static str>) -> Self {
        Self { read_level: read, ..self }
    }

    /// The API's address, for messages.
    pub fn address(&self) -> String {
        match &self.target {
            Target::Tcp { is_tls, prefix, .. } => {
                let scheme = if *is_tls { "https" } else { "http" };
                format!("{scheme}://{}{prefix}", self.target.authority())
            }
            Target::Unix(path) => path.display().to_string(),
        }
    }

    fn location(&self, method: &Method, route: &str) -> String {
        match &self.target {
            Target::Tcp { .. } => format!("{method} {}{route}", self.address()),
            Target::Unix(path) => format!("{method} {route} over {}", path.display()),
        }
    }

    /// Reads a route, and converts the answer to its type of the API.
    pub async fn read<T: DeserializeOwned>(&self, route: &str) -> Result<T, Failure> {
        decode(&self.get(route).await?).map_err(|failure| failure.at(self.location(&Method::GET, route)))
    }

    /// Reads a route. The answer is what the node sent, including fields that this release does not know.
    pub fn get<'a>(&'a self, route: &'a str) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(async move {
            let route_with_level = self
                .read_level
                .map(|read| format!("{route}{}read={read}", if route.contains('?') { '&' } else { '?' }));
            self.request_json(Method::GET, route_with_level.as_deref().unwrap_or(route), None, RESPONSE_TIMEOUT).await
        })
    }

    /// Sends a change as JSON to a route. If the answer is lost, the request is repeated: the change is made once.
    pub fn send<'a>(
        &'a self,
        method: Method,
        route: &'a str,
        body: &impl Serialize,
    ) -> BoxFuture<'a, Result<Value, Failure>> {
        self.send_json(method, route, to_json(body))
    }

    fn send_json<'a>(&'a self, method: Method, route: &'a str, body: Value) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(async move { self.change(method, route, RequestBody::json(&body), RESPONSE_TIMEOUT).await })
    }

    /// Uploads files to a route as a multipart form. Each part is a name with its bytes.
    pub fn upload<'a>(
        &'a self,
        route: &'a str,
        parts: &'a [(&'a str, &'a [u8])],
    ) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(async move {
            let body = form(parts);
            self.request_json(Method::POST, route, Some(body), UPLOAD_TIMEOUT).await
        })
    }

    /// Sends bytes to a route.
    pub fn send_bytes<'a>(&'a self, route: &'a str, bytes: Vec<u8>) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(async move {
            self.change(Method::POST, route, RequestBody::new("application/octet-stream", bytes), UPLOAD_TIMEOUT).await
        })
    }

    async fn request_json(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        time_limit: Duration,
    ) -> Result<Value, Failure> {
        let location = self.location(&method, route);
        let exchange = async {
            let response = self.send_request(method, route, body, "application/json").await?;
            let status = response.status();
            let bytes = collect(response).await?;
            parse_response(status.as_u16(), &bytes)
        };
        match timeout(time_limit, exchange).await {
            Ok(answer) => answer.map_err(|failure| failure.at(location)),
            Err(_) => Err(no_answer(
                format!("no answer within {} s", time_limit.as_secs()),
                "the node is overloaded or stopped: check its log; it may still carry out the request",
            )
            .at(location)),
        }
    }

    /// Opens a stream of server-sent events. Returns as soon as the node has accepted the request.
    pub fn stream<'a>(&'a self, route: &'a str) -> BoxFuture<'a, Result<Incoming, Failure>> {
        Box::pin(async move {
            let location = self.location(&Method::GET, route);
            let opened = timeout(RESPONSE_TIMEOUT, async {
                let response = self.send_request(Method::GET, route, None, "text/event-stream").await?;
                let status = response.status();
                if status.is_success() {
                    return Ok(response.into_body());
                }
                let bytes = collect(response).await?;
                Err(parse_response(status.as_u16(), &bytes)
                    .err()
                    .unwrap_or_else(|| Failure::plain(format!("unexpected status {status}"))))
            });
            match opened.await {
                Ok(opened) => opened.map_err(|failure| failure.at(location)),
                Err(_) => {
                    Err(Failure::new("no answer", "the node is overloaded or stopped: check its log").at(location))
                }
            }
        })
    }

    /// Downloads the bytes of a route and passes each chunk to `write_chunk`. Returns the number of bytes.
    pub fn download<'a>(
        &'a self,
        route: &'a str,
        write_chunk: &'a mut dyn FnMut(&[u8]) -> Result<(), Failure>,
    ) -> LocalBoxFuture<'a, Result<u64, Failure>> {
        Box::pin(async move {
            let location = self.location(&Method::GET, route);
            let stalled = |_| Failure::new("the download stalled", "the node is overloaded or stopped: check its log");
            let download = async {
                let response =
                    timeout(RESPONSE_TIMEOUT, self.send_request(Method::GET, route, None, "application/octet-stream"));
                let response = response.await.map_err(stalled)??;
                let status = response.status();
                if !status.is_success() {
                    let bytes = timeout(RESPONSE_TIMEOUT, collect(response)).await.map_err(stalled)??;
                    let failure = parse_response(status.as_u16(), &bytes).err();
                    return Err(failure.unwrap_or_else(|| Failure::plain(format!("unexpected status {status}"))));
                }
                let (mut body, mut bytes) = (response.into_body(), 0);
                while let Some(frame) = timeout(RESPONSE_TIMEOUT, body.frame()).await.map_err(stalled)? {
                    let frame = frame.map_err(|error| {
                        Failure::new(
                            format!("the answer is incomplete: {error}"),
                            "retry; the node's log may show the cause",
                        )
                    })?;
                    if let Some(chunk) = frame.data_ref() {
                        write_chunk(chunk)?;
                        bytes += chunk.len() as u64;
                    }
                }
                Ok(bytes)
            };
            download
                .await
                .map_err(|failure: Failure| if failure.location.is_some() { failure } else { failure.at(location) })
        })
    }

    async fn send_request(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        accept: &str,
    ) -> Result<Response<Incoming>, Failure> {
        let path = match &self.target {
            Target::Tcp { prefix, .. } => format!("{prefix}{route}"),
            Target::Unix(_) => route.to_string(),
        };
        let host = self.target.authority();
        let mut request = Request::builder().method(method).uri(path).header(HOST, host).header(ACCEPT, accept);
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let bytes = match body {
            Some(body) => {
                request = request.header(CONTENT_TYPE, body.kind);
                if let Some(key) = body.idempotency_key {
                    request = request.header("idempotency-key", key);
                }
                body.bytes
            }
            None => Bytes::new(),
        };
        let request = request
            .body(Full::new(bytes))
            .map_err(|error| Failure::usage(format!("invalid request: {error}"), "check the name and the token"))?;
        let unreachable = |error: &std::io::Error| self.unreachable(error);
        let timed_out = |_| {
            std::io::Error::new(
                std::io::ErrorKind::TimedOut,
                format!("no answer within {} s", CONNECT_TIMEOUT.as_secs()),
            )
        };
        let response = match &self.target {
            Target::Tcp { is_tls, host, port, .. } => {
                let connected =
                    timeout(CONNECT_TIMEOUT, TcpStream::connect((host.as_str(), *port))).await.map_err(timed_out);
                let stream = connected.and_then(|connected| connected).map_err(|error| unreachable(&error))?;
                // Send small requests at once instead of waiting for more data.
                let _ = stream.set_nodelay(true);
                if *is_tls {
                    Box::pin(self.exchange_over_tls(host, stream, request)).await?
                } else {
                    if self.token.is_some() {
                        self.warn_of_readable_token(&stream);
                    }
                    exchange(stream, request).await?
                }
            }
            Target::Unix(path) => {
                let connected = timeout(CONNECT_TIMEOUT, UnixStream::connect(path)).await.map_err(timed_out);
                let stream = connected.and_then(|connected| connected).map_err(|error| unreachable(&error))?;
                exchange(stream, request).await?
            }
        };
        match response.headers().get(LOCATION).filter(|_| response.status().is_redirection()) {
            Some(target) => Err(redirected(&String::from_utf8_lossy(target.as_bytes()), route)),
            None => Ok(response),
        }
    }

    async fn exchange_over_tls(
        &self,
        host: &str,
        stream: TcpStream,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, Failure> {
        let stream = timeout(CONNECT_TIMEOUT, self.tls.connect(host, stream)).await.map_err(|_| {
            Failure::new(
                format!("no TLS handshake with {host} within {} s", CONNECT_TIMEOUT.as_secs()),
                "if the server has no TLS, write http:// instead of https://",
            )
        })??;
        exchange(stream, request).await
    }

    /// Warns once per process if other machines can read the token on its way.
    fn warn_of_readable_token(&self, stream: &TcpStream) {
        static WARNING: Once = Once::new();
        let is_local = stream.local_addr().and_then(|local| Ok(is_same_machine(local.ip(), stream.peer_addr()?.ip())));
        if !is_local.unwrap_or(false) {
            WARNING.call_once(|| {
                note(&format!(
                    "warning: the admin token goes to {} without encryption; use https://, or an SSH tunnel",
                    self.address()
                ));
            });
        }
    }

    fn unreachable(&self, error: &std::io::Error) -> Failure {
        let hint = match &self.target {
            Target::Tcp { .. } => {
                "start a node there (`pingward run --config FILE`, or `pingward demo`), or name another with --api URL"
            }
            Target::Unix(_) => {
                "is the node of this config running, and may you read its data_dir? Over TCP, use --api URL with --token-file FILE"
            }
        };
        Failure::new(format!("cannot reach {}: {error}", self.address()), hint)
    }
}

/// Converts a successful answer to its type of the API.
pub fn decode<T: DeserializeOwned>(answer: &Value) -> Result<T, Failure> {
    T::deserialize(answer).map_err(|error| unreadable(&error))
}

/// The request may have been a change, so the message must not suggest that it failed.
fn unreadable(error: &serde_json::Error) -> Failure {
    let message = format!("the request succeeded, but this release cannot read the answer: {error}");
    Failure::new(printable(&message), "use the same release as the node that you ask")
}

/// Whether a connection between these addresses stays on this machine.
fn is_same_machine(local: IpAddr, peer: IpAddr) -> bool {
    peer.to_canonical().is_loopback() || peer == local
}

/// A proxy sends clients to another address, mostly from http to https. The client does not follow: it would send the
/// token to a server that the user has not named.
fn redirected(target: &str, route: &str) -> Failure {
    let target = printable(target);
    let hint = match target.strip_suffix(route).filter(|base| base.contains("://")) {
        Some(base) => format!("use that address: --api {base}"),
        None => "use the address of the API itself in --api".into(),
    };
    Failure::new(format!("the server redirects to {target}"), hint)
}

/// The parts of a signed payload that come from the cluster: its id and its time. The time is read from a node, because
/// this machine's clock may be wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningContext {
    /// The cluster, `id#genesis`.
    pub cluster: ClusterId,
    /// The cluster's time, ms since 1970.
    pub now_ms: u64,
}

impl SigningContext {
    /// Reads the id and the time from a node.
    pub fn fetch(api: &ApiClient) -> BoxFuture<'_, Result<Self, Failure>> {
        Box::pin(async move { Self::of(&api.read("/v1/status").await?, system_time_ms()) })
    }

    /// Reads the id and the time from a node's status. `machine_ms` is this machine's time. It is used only if the
    /// status contains neither the cluster's time nor the time of the last settlement.
    fn of(status: &Status, machine_ms: u64) -> Result<Self, Failure> {
        let cluster = status.cluster.as_ref().and_then(|cluster| cluster.parse().ok());
        let cluster = cluster.ok_or_else(|| {
            Failure::new(
                "the node does not know its cluster yet",
                "wait until it is connected, or ask a super with --api URL",
            )
        })?;
        let settled_ms = status.group.as_ref().and_then(|group| group.settled_ms);
        Ok(Self { cluster, now_ms: status.time_ms.or(settled_ms).unwrap_or(machine_ms) })
    }

    /// The default sequence: the cluster's time, or `next`, the lowest free sequence, if that is higher.
    pub(crate) fn sequence(&self, next: Option<u64>) -> u64 {
        self.now_ms.max(next.unwrap_or(0))
    }

    pub(crate) const fn expires_ms(&self) -> u64 {
        self.now_ms.saturating_add(SIGNED_VALIDITY_MS)
    }
}

/// A key's account; `None` if the cluster does not know the key.
pub fn account(api: &ApiClient, key: NodeId) -> BoxFuture<'_, Result<Option<AccountView>, Failure>> {
    Box::pin(async move {
        match api.read(&format!("/v1/accounts/{key}")).await {
            Err(failure) if failure.code.as_deref() == Some("unknown_account") => Ok(None),
            answer => answer.map(Some),
        }
    })
}

/// Claims a node's earned points, signed with its key. The default sequence is the next free one, and at least the
/// cluster's time in ms.
pub fn claim<'a>(
    api: &'a ApiClient,
    key: &'a NodeKey,
    amount: Amount,
    to: Option<NodeId>,
    sequence: Option<u64>,
) -> BoxFuture<'a, Result<Value, Failure>> {
    Box::pin(async move {
        let signing = SigningContext::fetch(api).await?;
        let sequence = match sequence {
            Some(sequence) => sequence,
            None => signing.sequence(account(api, key.id()).await?.and_then(|account| account.next_sequence)),
        };
        let payload = claim_payload(&signing.cluster, sequence, signing.expires_ms(), amount, to);
        let envelope = key.envelope(CLAIM_TYPE, payload.as_bytes());
        api.send(Method::POST, "/v1/claims", &envelope).await.map_err(|failure| with_sequence(failure, sequence))
    })
}

/// Moves points between wallets, signed with the payer's key. The default sequence is chosen as for a [`claim`].
pub fn transfer<'a>(
    api: &'a ApiClient,
    key: &'a NodeKey,
    amount: u64,
    to: NodeId,
    sequence: Option<u64>,
) -> BoxFuture<'a, Result<Value, Failure>> {
    Box::pin(async move {
        let signing = SigningContext::fetch(api).await?;
        let sequence = match sequence {
            Some(sequence) => sequence,
            None => signing.sequence(account(api, key.id()).await?.and_then(|account| account.next_transfer_sequence)),
        };
        let payload = to_json(&TransferPayload {
            cluster: signing.cluster.to_string(),
            sequence,
            expires_ms: signing.expires_ms(),
            to: to.to_string(),
            amount,
        });
        let envelope = key.envelope(TRANSFER_TYPE, payload.to_string().as_bytes());
        api.send(Method::POST, "/v1/transfers", &envelope).await.map_err(|failure| with_sequence(failure, sequence))
    })
}

/// If a signed request may have been carried out, says how to repeat it safely. With another sequence, it would pay
/// again.
fn with_sequence(failure: Failure, sequence: u64) -> Failure {
    if !is_outcome_unknown(&failure) {
        return failure;
    }
    Failure { hint: Some(format!("repeat it with `--sequence {sequence}`: it is carried out once")), ..failure }
}

fn claim_payload(cluster: &ClusterId, sequence: u64, expires_ms: u64, amount: Amount, to: Option<NodeId>) -> String {
    let amount = match amount {
        Amount::All => ClaimAmount::All(All::All),
        Amount::Exactly(points) => ClaimAmount::Exactly(points),
    };
    let (cluster, to) = (cluster.to_string(), to.map(|to| to.to_string()));
    to_json(&ClaimPayload { cluster, sequence, expires_ms, amount, to }).to_string()
}

async fn exchange<S>(stream: S, request: Request<Full<Bytes>>) -> Result<Response<Incoming>, Failure>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let broken = |error: hyper::Error| {
        Failure::new(
            format!("this is not the API of a node: {error}"),
            "check the address: the API is the node's `listen.rest`; if the server uses TLS, write https://",
        )
    };
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    // The connection's task ends after the last byte of the answer, or with this process.
    drop(tokio::spawn(connection));
    sender.send_request(request).await.map_err(|error| {
        if is_connection_lost(&error) {
            let hint = "is it the API of a node, and is the node running? Its log may show why it stopped";
            no_answer("the server closed the connection before it answered", hint)
        } else {
            broken(error)
        }
    })
}

/// Whether the server closed the connection after the request was sent. It may have carried out the request.
fn is_connection_lost(error: &hyper::Error) -> bool {
    let is_io_error = std::error::Error::source(error).is_some_and(|source| source.is::<std::io::Error>());
    error.is_incomplete_message() || error.is_canceled() || is_io_error
}

async fn collect(response: Response<Incoming>) -> Result<Bytes, Failure> {
    let collected = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
    collected.map(http_body_util::Collected::to_bytes).map_err(|error| {
        if error.is::<LengthLimitError>() {
            Failure::new(format!("the answer is longer than {MAX_RESPONSE_BYTES} bytes"), "ask for less with --limit N")
        } else {
            no_answer(format!("the answer is incomplete: {error}"), "retry; the node's log may show the cause")
        }
    })
}

/// A request body with its content type and the request's idempotency key.
#[derive(Clone)]
struct RequestBody {
    kind: String,
    bytes: Bytes,
    idempotency_key: Option<String>,
}

impl RequestBody {
    fn new(kind: impl Into<String>, bytes: impl Into<Bytes>) -> Self {
        Self { kind: kind.into(), bytes: bytes.into(), idempotency_key: None }
    }

    fn json(body: &Value) -> Self {
        Self::new("application/json", body.to_string())
    }
}

/// A form of files (RFC 7578). The boundary must not occur in any part.
fn form(parts: &[(&str, &[u8])]) -> RequestBody {
    let mut boundary = String::from("pingward-part");
    while parts.iter().any(|(_, bytes)| bytes.windows(boundary.len()).any(|window| window == boundary.as_bytes())) {
        boundary.push('-');
    }
    let mut bytes = Vec::new();
    for (name, part) in parts {
        let head = format!(
            "--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"; filename=\"{name}\"\r\n\
             Content-Type: application/octet-stream\r\n\r\n"
        );
        bytes.extend_from_slice(head.as_bytes());
        bytes.extend_from_slice(part);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes.extend_from_slice(format!("--{boundary}--\r\n").as_bytes());
    RequestBody::new(format!("multipart/form-data; boundary={boundary}"), bytes)
}

/// The body of a successful answer, or the failure that an RFC 9457 problem describes.
fn parse_response(status: u16, bytes: &[u8]) -> Result<Value, Failure> {
    let success = (200..300).contains(&status);
    let body: Result<Value, _> = if bytes.is_empty() { Ok(Value::Null) } else { serde_json::from_slice(bytes) };
    let text = |value: &Value, name: &str| value.get(name).and_then(Value::as_str).map(printable);
    match body {
        Ok(body) if success => Ok(body),
        Ok(body) => Err(Failure {
            message: text(&body, "detail")
                .or_else(|| text(&body, "title"))
                .unwrap_or_else(|| format!("rejected with status {status}")),
            location: None,
            hint: text(&body, "hint"),
            code: Some(text(&body, "code").unwrap_or_else(|| status.to_string())),
            more: body.as_object().cloned().map(Box::new),
            is_usage_error: false,
            output_closed: false,
        }),
        // Web servers answer a request without TLS on a TLS port with such a page.
        Err(_) if status == 400 && String::from_utf8_lossy(bytes).contains("HTTPS") => {
            Err(Failure::new("the server expects TLS on this port", "write https:// instead of http://"))
        }
        Err(_) => {
            let message = format!("the answer is not JSON (status {status})");
            let proxy_hint = "a proxy answered: check that the node behind it runs";
            Err(match status {
                // The node may have received the request before the proxy lost the connection.
                502 | 504 => no_answer(message, proxy_hint),
                503 => Failure::new(message, proxy_hint),
                _ => Failure::new(
                    message,
                    "check the address: the API is the node's `listen.rest`, or a proxy's URL with its path",
                ),
            })
        }
    }
}

/// Text from another node, made safe for a terminal and cut to a maximum length.
pub fn printable(text: &str) -> String {
    let max_chars = 8 * REASON_BYTES;
    text.chars().take(max_chars).map(|c| if c.is_control() && c != '\n' { '\u{fffd}' } else { c }).collect()
}

#[cfg(test)]
mod tests;
