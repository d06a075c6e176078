//! The client for the REST API, over TCP, TLS or the admin socket. A JSON answer has a size limit.
//! Requests and answers may take any time, but data must keep moving.

mod batches;
mod body;
mod change;
mod connection;
pub mod deadline;
mod download;
mod key;
pub mod pages;
mod password;
mod response;
mod signed;
pub(crate) mod tls;
mod token;
pub(crate) mod transport;

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use api::json::to_json;
use api::operation::{Call, Read};
use api::policies::{StageBody, StagedView};
use api::problem::Code;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use http::header::{ACCEPT, ETAG, IF_NONE_MATCH};
use http::uri::Authority;
use http::{HeaderName, HeaderValue, Method, StatusCode, Uri};
use kernel::base::format::exact_duration;
use kernel::base::limits::{REASON_BYTES, STAGE_S};
use kernel::base::plain;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Response;
use rest::end_mark;
use rest::input::NOTE_HEADER;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::text::note;
use body::{RequestBody, form};
use change::no_answer;
use key::ReaderKey;
use password::basic_authorization;
use response::{collect, parse_response};
use tls::Tls;

pub(crate) use batches::key_batches;
pub use change::is_outcome_unknown;
pub use download::Download;
pub(crate) use key::key_token;
pub(crate) use password::without_password;
pub(crate) use response::unreadable;
pub use response::{decode, is_bad_request};
pub use signed::{SigningContext, account, claim};
pub(crate) use signed::{claim_payload, unless_private, with_repetition};
pub(crate) use token::{Secret, Token};

/// The API's default address.
pub const DEFAULT_URL: &str = "http://127.0.0.1:8080";

/// The port of an `https://` URL without a port.
const HTTPS_PORT: u16 = 443;
/// Deadline for an answer: long enough for a claim that waits for a slow disk.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Deadline for the answer to records, with time for repetitions that wait for their seal.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(90);
/// Deadline for uploading and compiling a component. It is longer than the node's own, whose error has more details.
const STAGE_TIMEOUT: Duration = UPLOAD_TIMEOUT.saturating_add(Duration::from_secs(STAGE_S));

struct Answered {
    body: Value,
    /// Whether the node says that the request repeats an earlier one.
    is_repeat: bool,
}

/// An answer with its `ETag`, if it has one.
pub type TaggedAnswer = (Value, Option<String>);

/// A call of [`api::op::Stage`].
pub type StageCall = Call<StageBody, StagedView>;

/// A client for one node's API.
#[derive(Clone, Debug)]
pub struct ApiClient {
    target: Target,
    tls: Tls,
    /// The header `Authorization` for a proxy.
    proxy_password: Option<HeaderValue>,
    token: Option<Token>,
    key: Option<ReaderKey>,
    /// Whether tokens may go to another machine without TLS.
    allows_http: bool,
    read_level: Option<&'static str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    Tcp { is_tls: bool, host: String, port: u16, prefix: String },
    Unix(PathBuf),
}

impl Target {
    /// The host and port as in a URL.
    fn authority(&self) -> String {
        match self {
            Self::Tcp { is_tls, host, port, .. } => {
                let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
                if *is_tls && *port == HTTPS_PORT { host } else { format!("{host}:{port}") }
            }
            Self::Unix(_) => "localhost".into(),
        }
    }
}

impl ApiClient {
    /// Creates a client over TCP, or over TLS for `https://`. `http://` may be left out. The URL may have a path, under
    /// which a proxy serves the API, and the user and password for that proxy.
    pub fn url(url: &str) -> Result<Self, Failure> {
        let shown = without_password(url);
        let wrong = |why: &str| Failure::usage(format!("--api {shown}: {why}"), format!("write it as {DEFAULT_URL}"));

        let full = if url.contains("://") { url.to_string() } else { format!("http://{url}") };
        let uri: Uri = full.parse().map_err(|_| wrong("this is not a URL"))?;
        let (is_tls, default_port) = match uri.scheme_str() {
            Some("http") => (false, 80),
            Some("https") => (true, HTTPS_PORT),
            Some(_) | None => return Err(wrong("only http:// and https:// are supported")),
        };

        let proxy_password = basic_authorization(&uri);
        let has_invalid_port = uri.port().is_none() && uri.authority().map(Authority::as_str) != uri.host();
        if url.contains('@') && proxy_password.is_none() && has_invalid_port {
            return Err(wrong("in a password, write / as %2F, ? as %3F and # as %23"));
        }

        let host = uri.host().filter(|host| !host.is_empty()).ok_or_else(|| wrong("the host is missing"))?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_string();
        let prefix = uri.path().trim_end_matches('/').to_string();
        Ok(Self {
            target: Target::Tcp { is_tls, host, port: uri.port_u16().unwrap_or(default_port), prefix },
            tls: Tls::default(),
            proxy_password,
            token: None,
            key: None,
            allows_http: false,
            read_level: None,
        })
    }

    /// Creates a client for a port with TLS on this machine. It checks no certificate, so never give it a token.
    pub(crate) fn own_tls_port(address: SocketAddr) -> Result<Self, Failure> {
        Ok(Self { tls: Tls::for_own_node(), ..Self::url(&format!("https://{address}"))? })
    }

    /// Creates a client over the node's admin socket.
    pub fn socket(path: &Path) -> Self {
        Self {
            target: Target::Unix(path.into()),
            tls: Tls::default(),
            proxy_password: None,
            token: None,
            key: None,
            allows_http: false,
            read_level: None,
        }
    }

    pub(crate) const fn has_proxy_password(&self) -> bool {
        self.proxy_password.is_some()
    }

    pub(crate) fn authorized(self, token: Option<Token>) -> Self {
        Self { token, ..self }
    }

    pub(crate) fn allowing_http(self, allows_http: bool) -> Self {
        Self { allows_http, ..self }
    }

    /// Whether a failure of this client lasts until the program starts with another token, or with another way to send
    /// it. A token in a file can be replaced while it runs.
    pub fn needs_restart(&self, failure: &Failure) -> bool {
        let is_refused = failure.has_code(Code::BadToken) || failure.has_code(Code::NoToken);
        let can_renew = self.token.as_ref().is_some_and(|token| token.secret().can_renew());
        is_refused && !can_renew || failure.needs_encryption()
    }

    #[cfg(test)]
    pub(crate) const fn token(&self) -> Option<&Token> {
        self.token.as_ref()
    }

    /// Whether the client certainly reaches the server that listens at this address on this machine.
    pub(crate) fn is_at(&self, server: SocketAddr) -> bool {
        let Target::Tcp { host, port, .. } = &self.target else { return false };
        let is_its_host = match host.parse::<IpAddr>() {
            // Only an address of this machine can be bound.
            Ok(ip) => ip == server.ip() || (server.ip().is_unspecified() && std::net::UdpSocket::bind((ip, 0)).is_ok()),
            Err(_) => host == "localhost" && (server.ip().is_loopback() || server.ip().is_unspecified()),
        };
        is_its_host && *port == server.port()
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

    /// Reads the answer to a call.
    pub async fn read<A: DeserializeOwned>(&self, call: impl Into<Read<A>>) -> Result<A, Failure> {
        self.read_part(call.into()).await
    }

    /// Like [`Self::read`], into a type that has only some fields of the answer.
    pub async fn read_part<Part: DeserializeOwned, A>(&self, call: impl Into<Read<A>>) -> Result<Part, Failure> {
        let call = call.into();
        let answer = self.get_route(call.route()).await?;
        decode(&answer).map_err(|failure| failure.at(self.location(&Method::GET, call.route())))
    }

    /// Like [`Self::read_part`]; `None` if the node refuses the read, for example because it hides it from this client.
    pub async fn read_if_offered<Part: DeserializeOwned, A>(
        &self,
        call: impl Into<Read<A>>,
    ) -> Result<Option<Part>, Failure> {
        match self.read_part(call).await {
            Err(failure) if failure.is_refusal() => Ok(None),
            answer => answer.map(Some),
        }
    }

    /// Reads the answer as the node sent it, including fields that this release does not know.
    pub fn get<A>(&self, call: impl Into<Read<A>>) -> BoxFuture<'_, Result<Value, Failure>> {
        self.get_route(call.into().route())
    }

    fn get_route(&self, route: &str) -> BoxFuture<'_, Result<Value, Failure>> {
        let route = self.with_level(route);
        Box::pin(async move { self.request_json(Method::GET, &route, None, RESPONSE_TIMEOUT).await })
    }

    /// Like [`Self::get`], for commands that alerts name. Without a leader and a read level, it reads the super's own
    /// state, and says so.
    pub async fn get_even_without_leader<A>(&self, call: impl Into<Read<A>>) -> Result<Value, Failure> {
        let call = call.into();
        match self.get(call.clone()).await {
            Err(failure) if failure.has_code(Code::NoLeader) && self.read_level.is_none() => {
                note("the supers have no leader, so this is the state of one super, which may be old");
                self.get(call.with("read=local")).await
            }
            answer => answer,
        }
    }

    /// Like [`Self::get`], but returns `None` if the answer still has this `etag`.
    pub fn get_if_changed<'a, A>(
        &'a self,
        call: &Read<A>,
        etag: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Option<TaggedAnswer>, Failure>> {
        let route = self.with_level(call.route());
        Box::pin(async move {
            let mut headers = vec![(ACCEPT, "application/json")];
            headers.extend(etag.map(|etag| (IF_NONE_MATCH, etag)));

            let exchange = async {
                let response = self.send_with_headers(Method::GET, &route, None, &headers).await?;
                let status = response.status();
                if status == StatusCode::NOT_MODIFIED {
                    return Ok(None);
                }
                let etag = response.headers().get(ETAG).and_then(|etag| etag.to_str().ok()).map(Into::into);
                Ok(Some((parse_response(status.as_u16(), &collect(response).await?)?, etag)))
            };

            within(RESPONSE_TIMEOUT, exchange).await.map_err(|failure| failure.at(self.location(&Method::GET, &route)))
        })
    }

    fn with_level(&self, route: &str) -> String {
        self.read_level.map_or_else(|| route.into(), |read| with_parameter(route, &format!("read={read}")))
    }

    /// Sends a change as JSON. If the answer is lost, the request is repeated: the change is made once.
    pub fn send<B: Serialize, A>(
        &self,
        call: impl Into<Call<B, A>>,
        body: &B,
    ) -> BoxFuture<'_, Result<Value, Failure>> {
        self.send_body(&call.into(), RequestBody::json(&to_json(body)), RESPONSE_TIMEOUT)
    }

    /// Like [`Self::send`], for an envelope that the cluster recognises by its sequence.
    pub fn send_without_key<B: Serialize, A>(
        &self,
        call: &Call<B, A>,
        envelope: &B,
    ) -> BoxFuture<'_, Result<Value, Failure>> {
        self.send_body(call, RequestBody { omits_key: true, ..RequestBody::json(&to_json(envelope)) }, RESPONSE_TIMEOUT)
    }

    /// Sends records as bytes, with a new idempotency key, or with one that the caller can use again.
    pub fn send_bytes<B, A>(
        &self,
        call: impl Into<Call<B, A>>,
        bytes: Vec<u8>,
        key: Option<&str>,
    ) -> BoxFuture<'_, Result<Value, Failure>> {
        let idempotency_key = key.map(Into::into);
        let body = RequestBody { idempotency_key, ..RequestBody::new("application/octet-stream", bytes) };
        self.send_body(&call.into(), body, UPLOAD_TIMEOUT)
    }

    fn send_body<B, A>(
        &self,
        call: &Call<B, A>,
        body: RequestBody,
        time_limit: Duration,
    ) -> BoxFuture<'_, Result<Value, Failure>> {
        self.change(call.method(), call.route().to_owned(), body, time_limit)
    }

    /// Uploads a policy as a multipart form, and waits while the node compiles it. Each part is a name with its bytes.
    pub fn upload<'a>(
        &'a self,
        call: &'a StageCall,
        parts: &'a [(&'a str, &'a [u8])],
    ) -> BoxFuture<'a, Result<Value, Failure>> {
        Box::pin(async move { self.request_json(call.method(), call.route(), Some(form(parts)), STAGE_TIMEOUT).await })
    }

    /// Sends a POST without a body, and never repeats it.
    pub(crate) async fn post_once(&self, route: &str, time_limit: Duration) -> Result<Value, Failure> {
        Box::pin(self.request_json(Method::POST, route, None, time_limit)).await
    }

    async fn request_json(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        time_limit: Duration,
    ) -> Result<Value, Failure> {
        Ok(self.exchange_json(method, route, body, time_limit).await?.body)
    }

    async fn exchange_json(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        time_limit: Duration,
    ) -> Result<Answered, Failure> {
        let location = self.location(&method, route);
        let exchange = async {
            let response = self.send_request(method, route, body, "application/json").await?;
            let status = response.status();
            let is_repeat = response.headers().contains_key(rest::repeats::HEADER);
            let bytes = collect(response).await?;
            Ok(Answered { body: parse_response(status.as_u16(), &bytes)?, is_repeat })
        };
        within(time_limit, exchange).await.map_err(|failure| failure.at(location))
    }

    /// Opens a stream of server-sent events. Returns as soon as the node has accepted the request. `after` is the id of
    /// an earlier event, and takes precedence over a start in the route.
    pub(crate) fn stream<'a>(
        &'a self,
        call: &'a Read<String>,
        after: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Download, Failure>> {
        Box::pin(async move {
            let route = call.route();
            let location = self.location(&Method::GET, route);
            let opened = timeout(RESPONSE_TIMEOUT, self.open(route, "text/event-stream", after)).await;
            let silent = |_| Err(Failure::new("no answer", "the node is overloaded or stopped: check its log"));
            opened.unwrap_or_else(silent).map(Download::new).map_err(|failure| failure.at(location))
        })
    }

    /// Like [`Self::stream`], but the answer ends after the events that the node has stored.
    pub(crate) async fn stored_events(&self, call: Read<String>, after: Option<&str>) -> Result<Download, Failure> {
        self.stream(&call.with("follow=false"), after).await
    }

    /// Requests a route whose successful answer the caller reads as it arrives.
    async fn open(&self, route: &str, accept: &str, after: Option<&str>) -> Result<Response, Failure> {
        let mut headers = vec![(ACCEPT, accept), (end_mark::HEADER, "true")];
        headers.extend(after.map(|id| (HeaderName::from_static("last-event-id"), id)));
        let response = self.send_with_headers(Method::GET, route, None, &headers).await?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let failure = parse_response(status.as_u16(), &collect(response).await?).err();
        Err(failure.unwrap_or_else(|| Failure::plain(format!("unexpected status {status}"))))
    }

    /// Downloads the bytes of an answer, and passes each chunk to `write_chunk`. Returns the number of bytes.
    pub fn download<'a, A>(
        &'a self,
        call: impl Into<Read<A>>,
        write_chunk: &'a mut dyn FnMut(&[u8]) -> Result<(), Failure>,
    ) -> LocalBoxFuture<'a, Result<u64, Failure>> {
        self.download_route(call.into().route().to_owned(), write_chunk)
    }

    fn download_route<'a>(
        &'a self,
        route: String,
        write_chunk: &'a mut dyn FnMut(&[u8]) -> Result<(), Failure>,
    ) -> LocalBoxFuture<'a, Result<u64, Failure>> {
        Box::pin(async move {
            let location = self.location(&Method::GET, &route);
            let stalled = |_| Failure::new("the download stalled", "the node is overloaded or stopped: check its log");

            let download = async {
                let opened = timeout(RESPONSE_TIMEOUT, self.open(&route, "application/octet-stream", None));
                let response = opened.await.map_err(stalled)??;
                for text in response.headers().get_all(NOTE_HEADER).iter().filter_map(|text| text.to_str().ok()) {
                    note(&format!("note: {}", printable(text)));
                }

                let mut body = Download::new(response);
                let mut bytes = 0;
                while let Some(chunk) = timeout(RESPONSE_TIMEOUT, body.next_chunk()).await.map_err(stalled)?? {
                    write_chunk(&chunk)?;
                    bytes += chunk.len() as u64;
                }
                Ok(bytes)
            };

            download
                .await
                .map_err(|failure: Failure| if failure.location.is_some() { failure } else { failure.at(location) })
        })
    }
}

async fn within<T>(time_limit: Duration, exchange: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    deadline::while_progressing(time_limit, exchange).await.unwrap_or_else(|| {
        Err(no_answer(
            format!("no answer within {}", exact_duration(time_limit.as_millis())),
            "the node is overloaded or stopped: check its log; it may still carry out the request",
        ))
    })
}

fn with_parameter(route: &str, parameter: &str) -> String {
    let separator = if route.contains('?') { '&' } else { '?' };
    format!("{route}{separator}{parameter}")
}

/// A text as the value of a parameter in a URL.
pub fn query_text(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// The parameters that have a value, each as `&name=value`.
pub fn query_parameters(all: &[(&str, &Option<String>)]) -> String {
    all.iter().filter_map(|(name, value)| Some(format!("&{name}={}", query_text(value.as_ref()?)))).collect()
}

/// Text from another node, made safe for a terminal and cut to a maximum length.
pub fn printable(text: &str) -> String {
    plain::lines(&text.chars().take(8 * REASON_BYTES).collect::<String>()).into_owned()
}

#[cfg(test)]
mod tests;
