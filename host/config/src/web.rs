//! The origins of web pages and the networks of proxies, which the section `rest` names.

use std::net::IpAddr;

use http::Uri;
use http::uri::Authority;
use ipnet::IpNet;

/// Why a text is not an origin. The message says how to fix the text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum OriginError {
    #[error("pages that are opened from a file have no origin; \"*\" allows them, and all others")]
    Null,
    #[error("write scheme, host and port of the page, such as https://dash.example.org")]
    Malformed,
    #[error("write the scheme too: https://{0} or http://{0}")]
    MissingScheme(Authority),
    #[error("an origin has no path: write {scheme}://{authority}")]
    HasPath { scheme: String, authority: Authority },
}

#[derive(Debug, thiserror::Error)]
#[error("write an IP address or a network, such as 10.0.0.5 or 10.0.0.0/8")]
pub struct NetworkError;

/// Reads the origin of web pages in the form in which browsers send it, or `*` for all pages.
pub fn parse_origin(text: &str) -> Result<String, OriginError> {
    let text = text.trim();
    if text == "*" {
        return Ok(text.into());
    }
    if text == "null" {
        return Err(OriginError::Null);
    }

    let uri: Uri = text.parse().map_err(|_| OriginError::Malformed)?;
    let authority =
        uri.authority().filter(|authority| !authority.host().is_empty() && !authority.as_str().contains('@'));
    let authority = authority.ok_or(OriginError::Malformed)?;
    let Some(scheme) = uri.scheme_str() else {
        return Err(OriginError::MissingScheme(authority.clone()));
    };
    if uri.path() != "/" || uri.query().is_some() {
        return Err(OriginError::HasPath { scheme: scheme.into(), authority: authority.clone() });
    }

    let scheme = scheme.to_ascii_lowercase();
    let host = authority.host().to_ascii_lowercase();
    let default_port = match scheme.as_str() {
        "http" => Some(80),
        "https" => Some(443),
        _ => None,
    };
    Ok(match authority.port_u16().filter(|port| Some(*port) != default_port) {
        Some(port) => format!("{scheme}://{host}:{port}"),
        None => format!("{scheme}://{host}"),
    })
}

/// Reads an IP address or a network.
pub fn parse_network(text: &str) -> Result<IpNet, NetworkError> {
    let text = text.trim();
    let network = text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from));
    network.ok_or(NetworkError)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_read_as_browsers_send_it() {
        for (text, origin) in [
            ("*", "*"),
            ("https://dash.example.org", "https://dash.example.org"),
            ("https://Dash.Example.org/", "https://dash.example.org"),
            ("https://dash.example.org:443", "https://dash.example.org"),
            ("http://127.0.0.1:9000", "http://127.0.0.1:9000"),
            ("http://[::1]:443", "http://[::1]:443"),
            ("capacitor://localhost", "capacitor://localhost"),
        ] {
            assert_eq!(parse_origin(text).as_deref(), Ok(origin), "{text}");
        }

        for (text, hint) in [
            ("dash.example.org", "https://dash.example.org"),
            ("localhost:3000", "http://localhost:3000"),
            ("https://dash.example.org/page", "no path: write https://dash.example.org"),
            ("https://me@dash.example.org", "such as https://dash.example.org"),
            ("null", "\"*\""),
            ("", "such as https://dash.example.org"),
        ] {
            let error = parse_origin(text).unwrap_err().to_string();
            assert!(error.contains(hint), "{text}: {error}");
        }
    }

    #[test]
    fn a_network_is_an_address_or_a_range() {
        let is_in = |network: &str, ip: &str| parse_network(network).unwrap().contains(&ip.parse::<IpAddr>().unwrap());
        assert!(is_in("10.0.0.5", "10.0.0.5") && !is_in("10.0.0.5", "10.0.0.6"));
        assert!(is_in("10.0.0.0/8", "10.9.9.9") && !is_in("10.0.0.0/8", "11.0.0.1"));
        assert!(is_in("2001:db8::/32", "2001:db8::1") && !is_in("2001:db8::/32", "10.0.0.1"));
        for text in ["", "proxy.example.org", "10.0.0.0/33", "10.0.0.5:80"] {
            assert!(parse_network(text).unwrap_err().to_string().contains("10.0.0.0/8"), "{text}");
        }
    }
}
