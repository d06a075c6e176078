//! Connects to a node's API, and sends one request on that connection.

use std::net::IpAddr;
use std::sync::Once;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HOST, LOCATION, WWW_AUTHENTICATE};
use http::{HeaderName, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use net::connect::{CONNECT_TIMEOUT, LocalEndpoint, connect};
use net::progress::limit_unsent;
use rest::access::TOKEN_HEADER;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

use super::body::RequestBody;
use super::change::no_answer;
use super::deadline::meter;
use super::{ApiClient, Target, Token, printable};
use crate::failure::Failure;
use crate::text::note;

/// A handshake with a chain of certificates takes about 8 s at 8 kbit/s.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);

impl ApiClient {
    pub(super) async fn send_request(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        accept: &str,
    ) -> Result<Response<Incoming>, Failure> {
        self.send_with_headers(method, route, body, &[(ACCEPT, accept)]).await
    }

    pub(super) async fn send_with_headers(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        headers: &[(HeaderName, &str)],
    ) -> Result<Response<Incoming>, Failure> {
        loop {
            let response = self.send_with_token(&method, route, body.as_ref(), headers).await?;
            if !asks_for_token(&response) || !self.token.as_ref().is_some_and(|token| token.secret().renew()) {
                return Ok(response);
            }
            tracing::info!("the token was refused; using the new one in its file");
        }
    }

    async fn send_with_token(
        &self,
        method: &Method,
        route: &str,
        body: Option<&RequestBody>,
        headers: &[(HeaderName, &str)],
    ) -> Result<Response<Incoming>, Failure> {
        let text = match &self.token {
            Some(token) => Some(token.secret().text()),
            None if method == Method::GET => Box::pin(self.current_key_token()).await?,
            None => None,
        };
        let (first, second) = match &self.token {
            None | Some(Token::Always(_)) => (text.as_deref(), None),
            Some(Token::UnlessRefused(_)) => (text.as_deref(), Some(None)),
            Some(Token::OnRequest(_)) => (None, Some(text.as_deref())),
        };

        let mut refused = None;
        for token in std::iter::once(first).chain(second) {
            let response = self.send_once(method.clone(), route, body.cloned(), headers, token).await?;
            if !asks_for_token(&response) {
                return Ok(response);
            }
            // The answer to the token says more than the answer to its absence.
            if token.is_some() || refused.is_none() {
                refused = Some(response);
            }
        }

        refused.ok_or_else(|| Failure::plain("no request was sent"))
    }

    fn build_request(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        headers: &[(HeaderName, &str)],
        token: Option<&str>,
    ) -> Result<Request<Full<Bytes>>, Failure> {
        let path = match &self.target {
            Target::Tcp { prefix, .. } => format!("{prefix}{route}"),
            Target::Unix(_) => route.to_string(),
        };
        let host = self.target.authority();

        let mut request = Request::builder().method(method).uri(path).header(HOST, host);
        for (name, value) in headers {
            request = request.header(name, *value);
        }
        if let Some(password) = &self.proxy_password {
            request = request.header(AUTHORIZATION, password).header(TOKEN_HEADER, token.unwrap_or_default());
        } else if let Some(token) = token {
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

        request
            .body(Full::new(bytes))
            .map_err(|error| Failure::usage(format!("invalid request: {error}"), "check the name and the token"))
    }

    /// Every request of every command passes here, so this is the one place that keeps tokens off plain HTTP.
    pub(super) async fn send_once(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        headers: &[(HeaderName, &str)],
        token: Option<&str>,
    ) -> Result<Response<Incoming>, Failure> {
        let response = match &self.target {
            Target::Tcp { is_tls, host, port, .. } => {
                let connected = connect(host, *port, LocalEndpoint::ANY, CONNECT_TIMEOUT).await;
                let stream = connected.map_err(|error| self.unreachable(&error.into()))?;
                limit_unsent(&stream);

                let may_carry_secrets = *is_tls || self.allows_http || stays_on_this_machine(&stream);
                let token = if may_carry_secrets { token } else { self.withhold_secrets(token).map(|()| None)? };
                let request = self.build_request(method, route, body, headers, token)?;
                if *is_tls {
                    Box::pin(self.exchange_over_tls(host, stream, request)).await?
                } else {
                    exchange(stream, request).await?
                }
            }
            Target::Unix(path) => {
                let connected = timeout(CONNECT_TIMEOUT, UnixStream::connect(path)).await;
                let connected = connected.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
                let stream = connected.map_err(|error| self.unreachable(&error))?;
                exchange(stream, self.build_request(method, route, body, headers, token)?).await?
            }
        };

        if response.status().is_redirection()
            && let Some(target) = response.headers().get(LOCATION)
        {
            return Err(redirected(&String::from_utf8_lossy(target.as_bytes()), route));
        }
        Ok(response)
    }

    async fn exchange_over_tls(
        &self,
        host: &str,
        stream: TcpStream,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, Failure> {
        let stream = timeout(HANDSHAKE_TIMEOUT, self.tls.connect(host, stream)).await.map_err(|_| {
            Failure::new(
                format!("no TLS handshake with {host} within {} s", HANDSHAKE_TIMEOUT.as_secs()),
                "if the server has no TLS, write http:// instead of https://",
            )
        })??;
        exchange(stream, request).await
    }

    /// Decides about a request that other machines could read. It goes on without a token that the command has made
    /// from a key. With a secret that the user has given it fails, because a visitor's answer could pass for the full one.
    fn withhold_secrets(&self, token: Option<&str>) -> Result<(), Failure> {
        static NOTE: Once = Once::new();
        let refusal = |secret: &str| {
            let message = format!("{secret} is not sent to another machine over plain HTTP");
            let hint = "use https:// or an SSH tunnel; if you trust the network, add --allow-http or set PINGWARD_ALLOW_HTTP=1";
            Failure::new(message, hint).with("cause", "plain_http")
        };

        if token.is_some() && self.token.is_some() {
            return Err(refusal("a token"));
        }
        if self.has_proxy_password() {
            return Err(refusal("the password of a proxy"));
        }
        if token.is_some() {
            NOTE.call_once(|| {
                note(&format!(
                    "note: reading as a visitor, because {} has no encryption; to read with your key, use https:// or \
                     add --allow-http",
                    self.address()
                ));
            });
        }
        Ok(())
    }

    fn unreachable(&self, error: &std::io::Error) -> Failure {
        // A stop removes the socket's file, and a crash leaves it behind.
        let has_no_server =
            matches!(error.kind(), std::io::ErrorKind::NotFound | std::io::ErrorKind::ConnectionRefused);
        if has_no_server && matches!(self.target, Target::Unix(_)) {
            let message = format!("the node is not running, or is still starting: cannot reach {}", self.address());
            let hint = "start it with `pingward run --config FILE`; if it has stopped, its log says why";
            return Failure::new(message, hint).with("cause", "unreachable");
        }

        let hint = match &self.target {
            Target::Tcp { .. } if self.address() == super::DEFAULT_URL => {
                "name your node with --config FILE, or a super with --api URL; or start a node there \
                 (`pingward run --config FILE`, or `pingward demo`)"
            }
            Target::Tcp { .. } => {
                "check this machine's network, and that a node runs there; or name another with --api URL or --config FILE"
            }
            Target::Unix(_) => {
                "is the node of this config running, and may you read its data_dir? Over TCP, use --api URL with --token-file FILE"
            }
        };
        Failure::new(format!("cannot reach {}: {error}", self.address()), hint).with("cause", "unreachable")
    }
}

/// A node answers 403 in place of 401 if the request has the password of a proxy.
fn asks_for_token(response: &Response<Incoming>) -> bool {
    let status = response.status();
    status == StatusCode::UNAUTHORIZED
        || status == StatusCode::FORBIDDEN && response.headers().contains_key(WWW_AUTHENTICATE)
}

/// The connection's own addresses decide, because a name can lead anywhere.
fn stays_on_this_machine(stream: &TcpStream) -> bool {
    stream.local_addr().is_ok_and(|local| stream.peer_addr().is_ok_and(|peer| is_same_machine(local.ip(), peer.ip())))
}

/// Whether a connection between these addresses stays on this machine.
pub(super) fn is_same_machine(local: IpAddr, peer: IpAddr) -> bool {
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

    let (mut sender, connection) = http1::handshake(TokioIo::new(meter(stream))).await.map_err(broken)?;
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
