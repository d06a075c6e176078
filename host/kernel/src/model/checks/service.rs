//! Where a member's service is: endpoints, and how people write them.

use core::fmt;
use core::net::{IpAddr, SocketAddr};
use std::borrow::Cow;

use minicbor::{Decode, Encode};
use percent_encoding::{AsciiSet, percent_decode_str, percent_encode};

use super::exchange::{RESERVED, Transport, is_plain};
use crate::{Feature, FeatureLevel, Ip};

/// Longest path prefix, bytes.
pub const PATH_BYTES: usize = 128;
/// Longest DNS name, bytes.
pub const NAME_BYTES: usize = 253;

/// A service without its address.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Service {
    #[n(0)]
    pub port: u16,
    /// Put before the path of each HTTP request: empty, or such as `/debian`.
    #[n(1)]
    pub path: String,
    /// The name in the header `Host` and in TLS; it is never resolved. Empty = the host of the endpoint.
    #[n(2)]
    pub name: String,
    /// The scheme of its URL; `None` = that of the check, as always below feature level 7.
    #[n(3)]
    pub scheme: Option<Transport>,
    /// `None` if it makes no difference, for a declared service, and below feature level 8.
    #[n(4)]
    pub spelling: Option<Spelling>,
}

/// What an operator wrote beyond the normal form of an endpoint. It matters to requests, but makes no other service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Spelling {
    /// Whether the path ends with a slash.
    #[n(0)]
    pub has_final_slash: bool,
    /// Whether the host's name ends with a dot, which keeps resolvers from trying their search domains.
    #[n(1)]
    pub has_final_dot: bool,
}

/// Why a service or an endpoint is invalid. The texts say how to write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServiceError {
    Port,
    Path,
    /// The path has `+` or `%`, which supers of earlier releases refuse.
    PathNeedsUpgrade,
    Name,
    Host,
    Endpoint,
    Scheme,
    Url,
}

impl fmt::Display for ServiceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Port => f.write_str("the port must be from 1 to 65535"),
            Self::Path => write!(
                f,
                "the path must be like /debian, with at most {PATH_BYTES} letters, digits and `/-._~+`, and without `..`; \
                 write a space as %20"
            ),
            Self::PathNeedsUpgrade => f.write_str("a path can have `+` or `%` only after all supers are upgraded"),
            Self::Host => f.write_str(
                "the host must be an IP address, or a DNS name with only `a-z`, `0-9`, `-` and dots; write an international \
                 name in its xn-- form",
            ),
            Self::Name => f.write_str("the name must be a DNS name such as mirror.example.org"),
            Self::Endpoint => f.write_str("write HOST:PORT, HOST:PORT/PATH or a URL, and an IPv6 address in brackets"),
            Self::Scheme => f.write_str("checks speak only http, https, ntp, tcp, tls and udp"),
            Self::Url => {
                f.write_str("write a URL such as https://mirror.example.org/debian, without a user or a query")
            }
        }
    }
}

impl core::error::Error for ServiceError {}

impl Service {
    /// Reads the parts as people write them: the path with or without slashes at its ends, the name in any case.
    pub fn new(port: u16, path: &str, name: &str) -> Result<Self, ServiceError> {
        let path = match path.trim_matches('/') {
            "" => String::new(),
            path => format!("/{path}"),
        };
        let service = Self { port, path, name: normal_name(name), ..Self::default() };
        service.check().map(|()| service)
    }

    /// The path of its own URL. That is a folder, unless an operator wrote it without a final slash.
    pub fn written_path(&self) -> String {
        let is_folder = self.path.is_empty() || self.spelling.is_none_or(|spelling| spelling.has_final_slash);
        if is_folder { format!("{}/", self.path) } else { self.path.clone() }
    }

    /// Its path with one spelling for each resource: it has only the escapes that it needs, in capitals. Servers decode a path,
    /// so comparisons use this form. Requests use the path as it was written.
    pub(crate) fn normal_path(&self) -> Cow<'_, str> {
        const ESCAPED: &AsciiSet = &RESERVED.remove(b'/').remove(b'+');

        if !self.path.contains('%') {
            return Cow::Borrowed(&self.path);
        }
        let bytes: Vec<u8> = percent_decode_str(&self.path).collect();
        Cow::Owned(percent_encode(&bytes, ESCAPED).collect())
    }

    /// What the cluster stores of a follower's service. Supers of earlier releases ignore the service or its scheme, so all must
    /// do so until they are upgraded. A follower can offer TLS, but cannot escape a check that demands it.
    pub(crate) fn as_declared_at(&self, level: FeatureLevel) -> Option<Self> {
        let scheme = self.scheme.filter(|scheme| *scheme == Transport::Https && level.has(Feature::EndpointSchemes));
        level.has(Feature::Checks).then(|| Self { scheme, ..self.clone() })
    }

    /// Checks a service that another node sent. Its texts are then safe in requests and in the configs of load balancers.
    pub fn check(&self) -> Result<(), ServiceError> {
        let is_path = self.path.strip_prefix('/').is_some_and(|path| path.split('/').all(is_segment));
        if self.port == 0 {
            Err(ServiceError::Port)
        } else if !self.path.is_empty() && (!is_path || self.path.len() > PATH_BYTES) {
            Err(ServiceError::Path)
        } else if !self.name.is_empty() && !is_dns_name(&self.name) {
            Err(ServiceError::Name)
        } else {
            Ok(())
        }
    }

    /// Checks that all supers of a feature level accept a valid service.
    pub fn check_level(&self, level: FeatureLevel) -> Result<(), ServiceError> {
        if self.path.contains(['+', '%']) && !level.has(Feature::CombinedChecks) {
            return Err(ServiceError::PathNeedsUpgrade);
        }
        Ok(())
    }
}

/// Servers decode a path before they resolve it, so no escape may hide a separator, a `..` or a further escape.
fn is_segment(segment: &str) -> bool {
    const REFUSED: &AsciiSet = &RESERVED.remove(b'+').remove(b'%');

    if !is_plain(segment, REFUSED) {
        return false;
    }

    // A malformed escape keeps its `%`.
    let bytes: Vec<u8> = percent_decode_str(segment).collect();
    let is_name = !matches!(*bytes, [] | [b'.'] | [b'.', b'.']);
    is_name && bytes.iter().all(|byte| !byte.is_ascii_control() && !b"/\\%".contains(byte))
}

fn normal_name(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

/// The last label must begin with a letter, because resolvers read texts such as `127.1` and `0x7f000001` as addresses.
fn is_dns_name(name: &str) -> bool {
    let ends_in_word = name.rsplit('.').next().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_lowercase()));
    name.len() <= NAME_BYTES && name.split('.').all(is_dns_label) && ends_in_word
}

fn is_dns_label(label: &str) -> bool {
    (1..=63).contains(&label.len())
        && label.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
        && label.trim_matches('-') == label
}

/// The machine of a service.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Host {
    #[n(0)]
    Ip(#[n(0)] Ip),
    /// Only an operator can approve a name. A super resolves it once for each check.
    #[n(1)]
    Name(#[n(0)] String),
}

/// As in a URL: an IPv6 address has brackets.
impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip @ Ip::V4(_)) => IpAddr::from(*ip).fmt(f),
            Self::Ip(ip @ Ip::V6(_)) => write!(f, "[{}]", IpAddr::from(*ip)),
            Self::Name(name) => f.write_str(name),
        }
    }
}

/// The text of a check's result with the address that was tried, such as `answered 404, at [2001:db8::1]`.
pub fn text_with_address(text: &str, tried: Option<Ip>) -> String {
    match tried.map(Host::Ip) {
        Some(host) if text.is_empty() => format!("at {host}"),
        Some(host) => format!("{text}, at {host}"),
        None => text.into(),
    }
}

/// The scheme of a URL.
struct Scheme {
    name: &'static str,
    transport: Transport,
    usual_port: Option<u16>,
}

const SCHEMES: [Scheme; 6] = [
    Scheme { name: "http", transport: Transport::Http, usual_port: Some(80) },
    Scheme { name: "https", transport: Transport::Https, usual_port: Some(443) },
    Scheme { name: "ntp", transport: Transport::Udp, usual_port: Some(123) },
    Scheme { name: "tcp", transport: Transport::Tcp, usual_port: None },
    Scheme { name: "tls", transport: Transport::Tls, usual_port: None },
    Scheme { name: "udp", transport: Transport::Udp, usual_port: None },
];

/// Host, port and [normal path](Service::normal_path).
pub(crate) type EndpointKey<'a> = (&'a Host, u16, Cow<'a, str>);

/// A service with its address.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Endpoint {
    #[n(0)]
    pub host: Host,
    #[n(1)]
    pub service: Service,
}

impl Endpoint {
    /// Reads `HOST:PORT`, `HOST:PORT/PATH` or a URL. `name` is that of the [`Service`], and may be empty.
    pub fn parse(text: &str, name: &str) -> Result<Self, ServiceError> {
        if text.contains("://") {
            return Self::parse_url(text, name);
        }

        let (address, path) = text.split_once('/').unwrap_or((text, ""));
        let (host, port) = address.rsplit_once(':').ok_or(ServiceError::Endpoint)?;
        let port = port.parse().map_err(|_| ServiceError::Port)?;
        let mut service = Service::new(port, path, name)?;

        let has_path = !service.path.is_empty();
        let has_final_dot = host.ends_with('.');
        if has_path || has_final_dot {
            service.spelling = Some(Spelling { has_final_slash: has_path && path.ends_with('/'), has_final_dot });
        }

        let host = match address.parse::<SocketAddr>() {
            Ok(address) => Host::Ip(address.ip().into()),
            Err(_) => Host::Name(normal_name(host)),
        };
        let endpoint = Self { host, service };
        endpoint.check().map(|()| endpoint)
    }

    /// Reads a URL. Its port may be left out if the scheme has a usual one.
    pub fn parse_url(text: &str, name: &str) -> Result<Self, ServiceError> {
        let (scheme_name, rest) = text.split_once("://").ok_or(ServiceError::Url)?;
        let known = SCHEMES.iter().find(|scheme| scheme.name.eq_ignore_ascii_case(scheme_name));
        let scheme = known.ok_or(ServiceError::Scheme)?;
        if rest.contains(['@', '?', '#']) || rest.contains("://") {
            return Err(ServiceError::Url);
        }

        let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
        let address = match scheme.usual_port {
            _ if address.contains(':') && !address.ends_with(']') => address.into(),
            Some(port) => format!("{address}:{port}"),
            None => return Err(ServiceError::Port),
        };

        let mut endpoint = match Self::parse(&format!("{address}/{path}"), name) {
            Ok(endpoint) => endpoint,
            Err(ServiceError::Endpoint) => return Err(ServiceError::Host),
            Err(error) => return Err(error),
        };
        endpoint.service.scheme = Some(scheme.transport);
        Ok(endpoint)
    }

    /// Whether both differ at most in their [`Spelling`] and their escapes.
    pub fn is_same_service(&self, other: &Self) -> bool {
        self.key() == other.key()
            && self.service.name == other.service.name
            && self.service.scheme == other.service.scheme
    }

    /// The name to resolve; `None` for an address.
    pub fn lookup_name(&self) -> Option<String> {
        let Host::Name(name) = &self.host else { return None };
        let has_final_dot = self.service.spelling.unwrap_or_default().has_final_dot;
        Some(if has_final_dot { format!("{name}.") } else { name.clone() })
    }

    /// How a check with this transport reaches the endpoint. Its scheme decides only whether TLS is used.
    pub fn transport(&self, check: Transport) -> Transport {
        let Some(scheme) = self.service.scheme.filter(|scheme| *scheme != Transport::Udp) else { return check };
        match (check, scheme.has_tls()) {
            (Transport::Http | Transport::Https, true) => Transport::Https,
            (Transport::Http | Transport::Https, false) => Transport::Http,
            (Transport::Tcp | Transport::Tls, true) => Transport::Tls,
            (Transport::Tcp | Transport::Tls, false) => Transport::Tcp,
            (Transport::Udp, _) => Transport::Udp,
        }
    }

    /// Whether a check with this transport speaks the protocol of the endpoint's scheme.
    pub fn fits(&self, check: Transport) -> bool {
        self.service.scheme.is_none_or(|scheme| self.transport(check) == scheme)
    }

    /// The name of its scheme, if its port is the usual one of that.
    fn scheme_of_usual_port(&self) -> Option<&'static str> {
        let transport = self.service.scheme?;
        let port = Some(self.service.port);
        let scheme = SCHEMES.iter().find(|scheme| scheme.transport == transport && scheme.usual_port == port)?;
        Some(scheme.name)
    }

    /// Its host, port and path, without a usual port. One server has the same place over HTTP and HTTPS, however it is written.
    pub fn place(&self) -> String {
        self.server() + self.service.normal_path().as_ref()
    }

    /// Its [place](Self::place) without the path.
    pub(crate) fn server(&self) -> String {
        let has_usual_port = SCHEMES.iter().any(|scheme| scheme.usual_port == Some(self.service.port));
        if has_usual_port { self.host.to_string() } else { self.address() }
    }

    /// What no two approved endpoints have in common.
    pub(crate) fn key(&self) -> EndpointKey<'_> {
        (&self.host, self.service.port, self.service.normal_path())
    }

    pub(crate) fn check(&self) -> Result<(), ServiceError> {
        match &self.host {
            Host::Name(name) if !is_dns_name(name) => Err(ServiceError::Endpoint),
            Host::Name(_) | Host::Ip(_) => self.service.check(),
        }
    }

    /// Whether both have the same host and port. Other paths and names can still lead to the same server.
    pub(crate) fn shares_address(&self, other: &Self) -> bool {
        self.host == other.host && self.service.port == other.service.port
    }

    /// `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.service.port)
    }

    /// The name for the header `Host` and for TLS; `None` if there is only an address.
    pub fn server_name(&self) -> Option<&str> {
        match (self.service.name.as_str(), &self.host) {
            ("", Host::Name(name)) => Some(name),
            ("", Host::Ip(_)) => None,
            (name, _) => Some(name),
        }
    }
}

/// As [`Endpoint::parse`] reads it.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(scheme) = self.scheme_of_usual_port().or(self.service.scheme.map(Transport::name)) {
            write!(f, "{scheme}://")?;
        }

        let spelling = self.service.spelling.unwrap_or_default();
        write!(f, "{}{}", self.host, if spelling.has_final_dot { "." } else { "" })?;
        if self.scheme_of_usual_port().is_none() {
            write!(f, ":{}", self.service.port)?;
        }
        write!(f, "{}{}", self.service.path, if spelling.has_final_slash { "/" } else { "" })
    }
}

#[cfg(test)]
mod tests;
