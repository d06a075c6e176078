//! Builds the requests to a node's API, chooses their token, and explains their failures.

use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Once;

use http::header::{ACCEPT, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, LOCATION, WWW_AUTHENTICATE};
use http::{HeaderName, HeaderValue, Method, StatusCode, Uri};
use percent_encoding::percent_decode_str;
use reqwest::{Request, Response, Url};
use rest::access::TOKEN_HEADER;

use super::body::RequestBody;
use super::change::no_answer;
use super::deadline::metered_body;
use super::transport::{SendError, Transport};
use super::{ApiClient, Target, Token, printable};
use crate::failure::Failure;
use crate::text::note;

impl ApiClient {
    pub(super) async fn send_request(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        accept: &str,
    ) -> Result<Response, Failure> {
        self.send_with_headers(method, route, body, &[(ACCEPT, accept)]).await
    }

    pub(super) async fn send_with_headers(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        headers: &[(HeaderName, &str)],
    ) -> Result<Response, Failure> {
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
    ) -> Result<Response, Failure> {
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

    fn request_url(&self, route: &str) -> Result<Url, Failure> {
        let text = match &self.target {
            Target::Tcp { .. } => format!("{}{route}", self.address()),
            Target::Unix(_) => format!("http://localhost{route}"),
        };
        let written: Uri = text.parse().map_err(invalid_request)?;
        let url = Url::parse(&text).map_err(invalid_request)?;

        // A `Url` resolves `..`, with which a name could lead to another route.
        if percent_decode_str(url.path()).ne(percent_decode_str(written.path())) {
            return Err(invalid_request("a name in its path is `.` or `..`, or contains a backslash"));
        }
        Ok(url)
    }

    fn build_request(
        &self,
        method: Method,
        url: Url,
        body: Option<RequestBody>,
        headers: &[(HeaderName, &str)],
        token: Option<&str>,
    ) -> Result<Request, http::Error> {
        let mut request = Request::new(method, url);
        let all = request.headers_mut();
        for (name, value) in headers {
            all.append(name, HeaderValue::from_str(value)?);
        }
        if let Some(password) = &self.proxy_password {
            all.insert(AUTHORIZATION, password.clone());
            all.insert(TOKEN_HEADER, HeaderValue::from_str(token.unwrap_or_default())?);
        } else if let Some(token) = token {
            all.insert(AUTHORIZATION, HeaderValue::from_str(&format!("Bearer {token}"))?);
        }

        if let Some(body) = body {
            all.insert(CONTENT_TYPE, HeaderValue::from_str(&body.kind)?);
            all.insert(CONTENT_LENGTH, HeaderValue::from(body.bytes.len()));
            if let Some(key) = body.idempotency_key {
                all.insert("idempotency-key", HeaderValue::from_str(&key)?);
            }
            *request.body_mut() = Some(metered_body(body.bytes));
        }
        Ok(request)
    }

    /// Every request of every command passes here, so this is the one place that keeps tokens off plain HTTP.
    pub(super) async fn send_once(
        &self,
        method: Method,
        route: &str,
        body: Option<RequestBody>,
        headers: &[(HeaderName, &str)],
        mut token: Option<&str>,
    ) -> Result<Response, Failure> {
        let url = self.request_url(route)?;
        let mut transport = match &self.target {
            Target::Tcp { .. } => Transport::for_url(&url, &self.tls).await.map_err(|error| self.explain(error))?,
            Target::Unix(path) => Transport::Socket(path),
        };

        let needs_protection = (token.is_some() || self.has_proxy_password()) && !self.allows_http;
        if needs_protection && let Transport::Plain(addresses) = &mut transport {
            let own: Vec<SocketAddr> = addresses.iter().copied().filter(|to| stays_on_this_machine(*to)).collect();
            if own.is_empty() {
                self.withhold_secrets(token.take())?;
            } else {
                *addresses = own;
            }
        }

        let request = self.build_request(method, url, body, headers, token).map_err(invalid_request)?;
        let response = Box::pin(transport.send(request)).await.map_err(|error| self.explain(error))?;
        if response.status().is_redirection()
            && let Some(target) = response.headers().get(LOCATION)
        {
            return Err(redirected(&String::from_utf8_lossy(target.as_bytes()), route));
        }
        Ok(response)
    }

    fn explain(&self, error: SendError) -> Failure {
        match error {
            SendError::Unreachable(error) => self.unreachable(&error),
            SendError::NotSecured(failure) => failure,
            SendError::Lost(_) => no_answer(
                "the server closed the connection before it answered",
                "is it the API of a node, and is the node running? Its log may show why it stopped",
            ),
            SendError::NotHttp(why) => Failure::new(
                format!("this is not the API of a node: {why}"),
                "check the address: the API is the node's `listen.rest`; if the server uses TLS, write https://",
            ),
        }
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
fn asks_for_token(response: &Response) -> bool {
    let status = response.status();
    status == StatusCode::UNAUTHORIZED
        || status == StatusCode::FORBIDDEN && response.headers().contains_key(WWW_AUTHENTICATE)
}

fn invalid_request(why: impl Display) -> Failure {
    Failure::usage(format!("invalid request: {why}"), "check the name and the token")
}

/// Connecting a UDP socket sends nothing, but shows the addresses that a connection would have.
fn stays_on_this_machine(to: SocketAddr) -> bool {
    let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let ends = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect(to)?;
        Ok((socket.local_addr()?, socket.peer_addr()?))
    });
    to.ip().is_loopback() || ends.is_ok_and(|(local, peer)| is_same_machine(local.ip(), peer.ip()))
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
