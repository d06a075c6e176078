//! The URL at which the owners of nodes reach a super's REST API and console.

use std::net::{IpAddr, SocketAddr};

use http::Uri;

use crate::{Config, parse_address};

/// Maximum length of a public URL. It travels in each welcome.
pub const PUBLIC_URL_BYTES: usize = 200;

/// Why a text is not a public URL. The message says how to fix the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublicUrlError {
    #[error("begin with https:// or http://, as in https://ward.example.org")]
    Scheme,
    #[error("write only scheme, host, port and path, in letters, digits and -._~, as in https://example.org:8443/ward")]
    Malformed,
    #[error("name a host that other machines can connect to, not an address to listen on")]
    Unspecified,
    #[error("use at most {PUBLIC_URL_BYTES} characters")]
    TooLong,
}

/// Checks a public URL, and returns it without a slash at its end. The result has no character that means anything in
/// a chat, a terminal or HTML, so it needs no escaping.
pub fn parse_public_url(text: &str) -> Result<String, PublicUrlError> {
    let (scheme, rest) = text.trim().split_once("://").ok_or(PublicUrlError::Scheme)?;
    let scheme = scheme.to_ascii_lowercase();
    if scheme != "http" && scheme != "https" {
        return Err(PublicUrlError::Scheme);
    }

    let url = format!("{scheme}://{}", rest.trim_end_matches('/'));
    if url.len() > PUBLIC_URL_BYTES {
        return Err(PublicUrlError::TooLong);
    }

    let uri: Uri = url.parse().map_err(|_| PublicUrlError::Malformed)?;
    let authority = uri.authority().ok_or(PublicUrlError::Malformed)?;
    let host = authority.host();
    let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().ok();

    let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte));
    let has_valid_host = ip.is_some() || !host.is_empty() && is_plain(host);
    let has_valid_port = authority.as_str() == host || authority.port_u16().is_some_and(|port| port != 0);
    // `Uri` drops a fragment silently, so the text itself is searched.
    if !has_valid_host || !has_valid_port || !is_plain(uri.path()) || url.contains(['@', '?', '#']) {
        return Err(PublicUrlError::Malformed);
    }

    if ip.is_some_and(|ip| ip.is_unspecified()) { Err(PublicUrlError::Unspecified) } else { Ok(url) }
}

impl Config {
    /// The URL that a super announces: `rest.public_url`, or else that of its REST listener `rest`. `address` is the
    /// `host:port` at which other nodes reach the super. `None` if those nodes cannot reach the listener.
    pub fn announced_url(&self, rest: SocketAddr, address: &str) -> Option<String> {
        if self.public_url.is_some() {
            return self.public_url.clone();
        }

        let advertised = parse_address(address).ok()?;
        let host = match rest.ip() {
            ip if ip.is_loopback() && !advertised.is_loopback() => return None,
            // A certificate is more likely to name the advertised host than an IP address.
            ip if ip.is_unspecified() || ip == self.grpc.ip() => advertised.host,
            ip => ip.to_string(),
        };

        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        parse_public_url(&format!("{scheme}://{host}:{}", rest.port())).ok()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::{Role, TlsFiles};

    #[test]
    fn a_public_url_has_only_scheme_host_port_and_path() {
        for (text, url) in [
            (" HTTPS://ward.example.org/ ", "https://ward.example.org"),
            ("http://10.0.0.1:8080", "http://10.0.0.1:8080"),
            ("http://[2001:db8::1]:8080/ward/", "http://[2001:db8::1]:8080/ward"),
        ] {
            assert_eq!(parse_public_url(text).as_deref(), Ok(url));
        }

        let long = format!("https://a.example/{}", "a".repeat(PUBLIC_URL_BYTES));
        for (text, error) in [
            ("ward.example.org", PublicUrlError::Scheme),
            ("javascript://a.example", PublicUrlError::Scheme),
            ("https://", PublicUrlError::Malformed),
            ("https://me:secret@a.example:443", PublicUrlError::Malformed),
            ("https://a.example/#/nodes", PublicUrlError::Malformed),
            ("https://a.example?x=1", PublicUrlError::Malformed),
            ("https://a.example:99999", PublicUrlError::Malformed),
            ("https://a.example/[a](b)", PublicUrlError::Malformed),
            ("https://a.example/a b", PublicUrlError::Malformed),
            ("http://0.0.0.0:8080", PublicUrlError::Unspecified),
            ("http://[::]:8080", PublicUrlError::Unspecified),
            (&long, PublicUrlError::TooLong),
        ] {
            assert_eq!(parse_public_url(text), Err(error), "{text}");
        }
    }

    #[test]
    fn the_default_is_the_listener_if_other_nodes_can_reach_it() {
        let config = Config::in_memory(Role::Super, "one", Path::new("data"));
        for (grpc, rest, address, url) in [
            ("127.0.0.1:7001", "127.0.0.1:8080", "127.0.0.1:7001", Some("http://127.0.0.1:8080")),
            ("0.0.0.0:7001", "0.0.0.0:8080", "ward.example.org:7001", Some("http://ward.example.org:8080")),
            ("[::]:7001", "[::]:8080", "[2001:db8::1]:7001", Some("http://[2001:db8::1]:8080")),
            ("10.0.0.1:7001", "10.0.0.1:8080", "ward.example.org:7001", Some("http://ward.example.org:8080")),
            ("0.0.0.0:7001", "10.0.0.2:8080", "ward.example.org:7001", Some("http://10.0.0.2:8080")),
            ("0.0.0.0:7001", "127.0.0.1:8080", "ward.example.org:7001", None),
            ("0.0.0.0:7001", "0.0.0.0:8080", "0.0.0.0:7001", None),
        ] {
            let config = Config { grpc: grpc.parse().unwrap(), ..config.clone() };
            assert_eq!(config.announced_url(rest.parse().unwrap(), address).as_deref(), url, "{rest}, {address}");
        }

        let url = |config: &Config| config.announced_url("0.0.0.0:8443".parse().unwrap(), "a.example:7001");
        let with_tls = Config { tls: Some(TlsFiles { cert: "cert".into(), key: "key".into() }), ..config };
        assert_eq!(url(&with_tls).as_deref(), Some("https://a.example:8443"));
        let configured = Config { public_url: Some("https://b.example".into()), ..with_tls };
        assert_eq!(url(&configured).as_deref(), Some("https://b.example"));
    }
}
