//! The host names for which a listener answers.
//!
//! A website can point its own name at 127.0.0.1 (DNS rebinding). The browser then lets the page read a listener on
//! loopback, but its requests still carry the website's name.

use std::net::IpAddr;
use std::sync::Arc;

use http::header::HOST;
use http::uri::Authority;
use http::{Request, Uri};

/// The hosts that a request may name, unless a trusted proxy sends it.
#[derive(Clone, Debug)]
pub enum ServedHosts {
    /// Other machines reach the listener, under names that it cannot know.
    Any,
    /// IP addresses, `localhost`, and the host of the public URL.
    Local { public_host: Option<Arc<str>> },
}

impl ServedHosts {
    /// The hosts of a listener that is bound to `address`.
    pub fn of_listener(address: IpAddr, public_url: Option<&str>) -> Self {
        if !address.to_canonical().is_loopback() {
            return Self::Any;
        }

        let public_url = public_url.and_then(|url| url.parse::<Uri>().ok());
        Self::Local { public_host: public_url.as_ref().and_then(Uri::host).map(Arc::from) }
    }

    /// Whether each host that a request names is served. HTTP/1 has the host in a header, and HTTP/2 in the URI.
    /// Browsers always name one, so a request without a host passes.
    pub(super) fn admits<B>(&self, request: &Request<B>) -> bool {
        let Self::Local { public_host } = self else { return true };

        let headers = request.headers().get_all(HOST).iter().filter(|header| !header.is_empty());
        let in_uri = request.uri().authority().cloned().map(Ok);
        let mut named = headers.map(|header| Authority::try_from(header.as_bytes())).chain(in_uri);
        named.all(|authority| authority.is_ok_and(|authority| is_served(authority.host(), public_host.as_deref())))
    }
}

/// The port does not matter, because a tunnel changes it.
fn is_served(host: &str, public_host: Option<&str>) -> bool {
    let is_address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok();
    let mut names = std::iter::once("localhost").chain(public_host);
    is_address || names.any(|name| name.trim_end_matches('.').eq_ignore_ascii_case(host.trim_end_matches('.')))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(listener: &str) -> ServedHosts {
        ServedHosts::of_listener(listener.parse().unwrap(), Some("https://ward.example.org:8443/super-1"))
    }

    fn request(uri: &str, host: &str) -> Request<()> {
        Request::get(uri).header(HOST, host).body(()).unwrap()
    }

    #[test]
    fn loopback_serves_addresses_localhost_and_the_public_host() {
        let served = ["127.0.0.1:8080", "10.0.0.1", "[::1]:80", "LocalHost:1", "localhost.", "Ward.Example.org", ""];
        let others = ["example.org", "localhost.example.org", "127.0.0.1.example.org", "a.ward.example.org", "a b"];

        for listener in ["127.0.0.1", "127.0.0.2", "::1", "::ffff:127.0.0.1"] {
            for host in served {
                assert!(hosts(listener).admits(&request("/", host)), "{listener} {host}");
            }
            for host in others {
                assert!(!hosts(listener).admits(&request("/", host)), "{listener} {host}");
            }
        }
    }

    #[test]
    fn the_header_and_the_uri_must_both_be_served() {
        let hosts = hosts("127.0.0.1");
        assert!(hosts.admits(&Request::new(())));
        assert!(hosts.admits(&request("http://localhost/", "127.0.0.1")));
        assert!(!hosts.admits(&request("http://example.org/", "localhost")));
        assert!(!hosts.admits(&request("http://localhost/", "example.org")));
    }

    #[test]
    fn other_listeners_serve_any_host() {
        for listener in ["0.0.0.0", "::", "10.0.0.1"] {
            assert!(hosts(listener).admits(&request("/", "example.org")), "{listener}");
        }
    }
}
