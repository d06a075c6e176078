//! Proxies in front of the node, and what they report about the requests that they forward.
//!
//! A proxy names its client in the headers `X-Forwarded-*`, or `Forwarded` (RFC 7239). Any client can send these
//! headers, so only those of trusted proxies are used.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http::HeaderMap;
use ipnet::IpNet;

/// The addresses of the proxies whose headers are used.
#[derive(Clone, Debug, Default)]
pub struct TrustedProxies(Arc<[IpNet]>);

impl From<Vec<IpNet>> for TrustedProxies {
    fn from(networks: Vec<IpNet>) -> Self {
        Self(networks.into())
    }
}

impl TrustedProxies {
    /// Whether this is the address of a trusted proxy.
    pub fn contains(&self, ip: IpAddr) -> bool {
        let ip = ip.to_canonical();
        self.0.iter().any(|network| network.contains(&ip))
    }

    /// The address of the client whose request the trusted proxy `proxy` forwards.
    ///
    /// Each proxy appends the address of its own client to the list. So the last entry that is not a trusted proxy is
    /// the client. The entries before it are the client's own text.
    pub fn client(&self, proxy: IpAddr, headers: &HeaderMap) -> IpAddr {
        let mut hops = list_items(headers, "x-forwarded-for");
        if hops.is_empty() {
            hops = forwarded_values(headers, "for");
        }

        let mut client = proxy;
        for hop in hops.into_iter().rev() {
            // A proxy may hide its client, as `unknown` or `_name`. Then the last known hop stands for the client.
            let Some(address) = parse_hop(hop) else { break };
            client = address;
            if !self.contains(address) {
                break;
            }
        }
        client
    }
}

/// How a client addressed a request that a trusted proxy forwarded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForwardedRequest {
    /// The host that the client used, with the port if it is not the default one.
    pub host: Option<String>,
    /// The start of the client's path that the proxy removed, such as `/node`. Empty if it removed nothing.
    pub prefix: String,
}

impl ForwardedRequest {
    /// Reads the headers of a trusted proxy.
    pub fn of(headers: &HeaderMap) -> Self {
        // If there are several proxies, the first one knows the host that the client used.
        let first = |items: Vec<&str>| items.first().map(ToString::to_string);
        let host = first(list_items(headers, "x-forwarded-host")).or_else(|| first(forwarded_values(headers, "host")));

        let prefix = first(list_items(headers, "x-forwarded-prefix")).unwrap_or_default();
        let prefix = prefix.trim_end_matches('/');
        // The prefix is written into pages, so it may only have characters that mean nothing there. `//` would start
        // the address of another host.
        let is_path = prefix.starts_with('/')
            && !prefix.starts_with("//")
            && prefix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~%".contains(&byte));
        Self { host, prefix: if is_path { prefix.into() } else { String::new() } }
    }
}

/// The items of a header that is a list. A repeated header is one list.
///
/// An item that is not ASCII becomes `?`. If it were left out, a client could hide the items that proxies appended to
/// its own text.
fn list_items<'a>(headers: &'a HeaderMap, name: &str) -> Vec<&'a str> {
    let items = headers.get_all(name).iter().flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let texts = items.map(|item| std::str::from_utf8(item).ok().filter(|text| text.is_ascii()).unwrap_or("?").trim());
    texts.filter(|text| !text.is_empty()).collect()
}

/// The values of a parameter of `Forwarded`, one for each proxy that sets it.
fn forwarded_values<'a>(headers: &'a HeaderMap, parameter: &str) -> Vec<&'a str> {
    let hops = list_items(headers, "forwarded").into_iter();
    let pairs = hops.flat_map(|hop| hop.split(';')).filter_map(|pair| pair.split_once('='));
    let values = pairs.filter(|(name, _)| name.trim().eq_ignore_ascii_case(parameter));
    values.map(|(_, value)| value.trim().trim_matches('"')).collect()
}

/// Reads an IP address, which can have a port. An IPv6 address can have brackets.
fn parse_hop(text: &str) -> Option<IpAddr> {
    let text = text.trim_matches('"');
    let without_brackets = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
    let address = without_brackets.parse().ok();
    address.or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip())).map(|ip| ip.to_canonical())
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};

    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter();
        pairs.map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
    }

    #[test]
    fn the_client_is_the_last_address_that_is_not_a_trusted_proxy() {
        let proxies = TrustedProxies::from(vec!["10.0.0.0/8".parse().unwrap(), "2001:db8::5/128".parse().unwrap()]);
        assert!(proxies.contains("::ffff:10.0.0.5".parse().unwrap()) && !proxies.contains("::1".parse().unwrap()));

        let cases: [(&[(&'static str, &'static str)], &str); 9] = [
            (&[], "10.0.0.5"),
            (&[("x-forwarded-for", "203.0.113.7")], "203.0.113.7"),
            (&[("x-forwarded-for", "198.51.100.1, 203.0.113.7, 10.0.0.9")], "203.0.113.7"),
            (&[("x-forwarded-for", "198.51.100.1"), ("x-forwarded-for", "203.0.113.7")], "203.0.113.7"),
            (&[("x-forwarded-for", "203.0.113.7:4711")], "203.0.113.7"),
            (&[("x-forwarded-for", "198.51.100.1, unknown, 10.0.0.9")], "10.0.0.9"),
            (&[("forwarded", "for=198.51.100.1, For=\"[2001:db8::7]:4711\";proto=https")], "2001:db8::7"),
            (&[("forwarded", "for=\"[2001:db8::7]\", for=\"[2001:db8::5]\"")], "2001:db8::7"),
            (&[("forwarded", "for=198.51.100.1"), ("x-forwarded-for", "203.0.113.7")], "203.0.113.7"),
        ];
        for (pairs, client) in cases {
            let found = proxies.client("10.0.0.5".parse().unwrap(), &headers(pairs));
            assert_eq!(found, client.parse::<IpAddr>().unwrap(), "{pairs:?}");
        }
    }

    #[test]
    fn a_client_cannot_hide_what_its_proxy_reports() {
        let proxies = TrustedProxies::from(vec!["10.0.0.5/32".parse().unwrap()]);
        for (value, client) in [(&b"\xff, 203.0.113.7"[..], "203.0.113.7"), (&b"\xff"[..], "10.0.0.5")] {
            let mut headers = headers(&[("forwarded", "for=198.51.100.1")]);
            headers.insert("x-forwarded-for", HeaderValue::from_bytes(value).unwrap());
            let found = proxies.client("10.0.0.5".parse().unwrap(), &headers);
            assert_eq!(found, client.parse::<IpAddr>().unwrap(), "{value:?}");
        }
    }

    #[test]
    fn a_prefix_that_is_not_a_path_is_ignored() {
        let read = |pairs: &[(&'static str, &'static str)]| ForwardedRequest::of(&headers(pairs));
        let request = read(&[("x-forwarded-host", "ward.example.org"), ("x-forwarded-prefix", "/node/")]);
        assert_eq!((request.host.as_deref(), request.prefix.as_str()), (Some("ward.example.org"), "/node"));
        assert_eq!(read(&[("forwarded", "for=_a;host=\"ward.example.org:81\"")]).host.unwrap(), "ward.example.org:81");
        for prefix in ["node", "//evil.example", "/\"><script>", "/"] {
            assert_eq!(read(&[("x-forwarded-prefix", prefix)]).prefix, "", "{prefix}");
        }
    }
}
