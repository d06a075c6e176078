//! Sends one HTTP request for a command or a webhook, and says how far a failed one got.
//!
//! Invariants: no redirect is followed, only `https://` uses a proxy, and no error contains the path or query of the URL.
//! Each request has its own connection, so a closed idle one never makes an outcome unknown.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::iter::successors;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use net::connect::{CONNECT_TIMEOUT, resolve};
use reqwest::redirect::Policy;
use reqwest::{Client, Request, Response, Url};

use super::tls::{Tls, no_connection};
use crate::failure::Failure;

/// It includes the handshake, which takes about 8 s at 8 kbit/s with a chain of certificates. A name's addresses
/// share it, so the second one must get its turn within the 10 s for which `pool watch` waits.
const TLS_CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// How a request reaches its server.
pub(crate) enum Transport<'a> {
    Socket(&'a Path),
    /// The request goes to one of these addresses, so a caller can tell whether it leaves this machine.
    Plain(Vec<SocketAddr>),
    Tls(&'a Tls),
}

/// Why a request has no answer.
#[derive(Debug)]
pub(crate) enum SendError {
    /// It was not sent, because no connection could be opened.
    Unreachable(io::Error),
    /// It was not sent, because the handshake has failed, or the settings of TLS or of the proxy are invalid.
    NotSecured(Failure),
    /// The connection ended, and the server may have carried out the request.
    Lost(String),
    /// The server speaks another protocol.
    NotHttp(String),
}

impl<'a> Transport<'a> {
    pub(crate) async fn for_url(url: &Url, tls: &'a Tls) -> Result<Self, SendError> {
        if url.scheme() == "https" {
            return Ok(Self::Tls(tls));
        }
        let addresses = resolve(host(url), url.port().unwrap_or(80)).await;
        addresses.map(Self::Plain).map_err(SendError::Unreachable)
    }

    /// Returns as soon as the head of the answer has arrived.
    pub(crate) async fn send(&self, request: Request) -> Result<Response, SendError> {
        let host = host(request.url()).to_owned();
        let client = self.client(&host).map_err(SendError::NotSecured)?;
        client.execute(request).await.map_err(|error| self.classify(&host, &error))
    }

    fn client(&self, host: &str) -> Result<Client, Failure> {
        // reqwest takes the algorithms of TLS from the process. Only the first call sets them.
        let _first = Arc::unwrap_or_clone(net::tls::provider()).install_default();

        // Without a list of authorities, reqwest would read those of the system even for plain HTTP.
        let builder = Client::builder()
            .tls_certs_only([])
            .no_proxy()
            .redirect(Policy::none())
            .pool_max_idle_per_host(0)
            .connect_timeout(self.connect_timeout());
        // The default ends a connection whose data waits for 30 s, which is normal on a slow line.
        #[cfg(target_os = "linux")]
        let builder = builder.tcp_user_timeout(None);

        let builder = match self {
            Self::Socket(path) => builder.unix_socket(*path),
            Self::Plain(addresses) => builder.resolve_to_addrs(host, addresses),
            Self::Tls(tls) => tls.configure(builder)?,
        };
        builder.build().map_err(|error| Failure::new(format!("cannot connect: {}", cause(&error)), "check HTTPS_PROXY"))
    }

    const fn connect_timeout(&self) -> Duration {
        if matches!(self, Self::Tls(_)) { TLS_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT }
    }

    fn classify(&self, host: &str, error: &reqwest::Error) -> SendError {
        let mut why = cause(error);
        if !error.is_connect() {
            let is_not_http = find::<hyper::Error>(error).is_some_and(hyper::Error::is_parse);
            return if is_not_http { SendError::NotHttp(why) } else { SendError::Lost(why) };
        }

        let kind = find::<io::Error>(error).map_or(ErrorKind::Other, io::Error::kind);
        if error.is_timeout() {
            why = format!("no answer within {} s", self.connect_timeout().as_secs());
        }
        if let Some(proxy) = error.proxy_url() {
            why = format!("the proxy {proxy} of HTTPS_PROXY cannot be reached: {why}");
        } else if let Self::Tls(tls) = self {
            if let Some(error) = find::<rustls::Error>(error) {
                return SendError::NotSecured(tls.handshake_failure(host, error));
            }
            if matches!(kind, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) {
                return SendError::NotSecured(no_connection(host, &why));
            }
            if tls.proxy().is_some() {
                why.push_str(" (HTTPS_PROXY applies, unless NO_PROXY names this host)");
            }
        }
        SendError::Unreachable(io::Error::new(kind, why))
    }
}

/// The name or address, without the brackets of IPv6.
fn host(url: &Url) -> &str {
    url.host_str().unwrap_or_default().trim_matches(['[', ']'])
}

/// The innermost cause. The text of the error itself says little, and contains the URL.
pub(super) fn cause(error: &reqwest::Error) -> String {
    causes(error).last().map_or_else(|| "the request failed".into(), |cause| cause.to_string())
}

/// The innermost cause of this type.
fn find<T: Error + 'static>(error: &reqwest::Error) -> Option<&T> {
    causes(error).filter_map(|cause| cause.downcast_ref::<T>()).last()
}

fn causes(error: &reqwest::Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    successors(error.source(), |&cause| next_cause(cause))
}

fn next_cause<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a (dyn Error + 'static)> {
    // The source of an I/O error skips the error that it wraps.
    match error.downcast_ref::<io::Error>() {
        Some(error) => Some(error.get_ref()?),
        None => error.source(),
    }
}
