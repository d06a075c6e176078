//! The address of another node, as people write it.

use std::fmt;
use std::net::IpAddr;

use kernel::base::text::trim_copied;
use kernel::{NodeId, ParseIdError};

/// A node's address, optionally with the key that the node must prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// The pinned key; if `None`, the node trusts the first key that it sees there.
    pub key: Option<NodeId>,
    /// Host name or IP address; IPv6 without brackets.
    pub host: String,
    /// The port, never 0.
    pub port: u16,
}

impl PeerAddress {
    /// Whether the host is `localhost` or a loopback address. `0.0.0.0` is none.
    pub fn is_loopback(&self) -> bool {
        self.host.eq_ignore_ascii_case("localhost") || self.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(key) = self.key {
            write!(f, "{key}@")?;
        }
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Why a text is not the address of a node. The message says how to fix the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    #[error("remove {0}://")]
    HasScheme(String),
    #[error("the key before @: {0}")]
    InvalidKey(#[source] ParseIdError),
    #[error("write host:port, such as 10.0.0.1:7001")]
    MissingPort,
    #[error("the port is a number, 1 to 65535")]
    InvalidPort,
    #[error("put an IPv6 address in brackets: [{host}]:{port}")]
    MissingBrackets { host: String, port: u16 },
    #[error("the host is a name or an IP address")]
    InvalidHost,
}

/// Reads `host:port` or `<64 hex>@host:port`, also with spaces or quotes around it.
pub fn parse_address(text: &str) -> Result<PeerAddress, AddressError> {
    let text = trim_copied(text);
    if let Some((before, _)) = text.split_once("://") {
        // A pinned key can precede the scheme.
        let scheme = before.rsplit_once('@').map_or(before, |(_, scheme)| scheme);
        return Err(AddressError::HasScheme(scheme.into()));
    }

    let (key, rest) = match text.split_once('@') {
        Some((key, rest)) => {
            let key = NodeId::parse(key).map_err(AddressError::InvalidKey)?;
            (Some(key), rest.trim_start())
        }
        None => (None, text),
    };

    let (host, port) = rest.rsplit_once(':').ok_or(AddressError::MissingPort)?;
    let port = port.parse().ok().filter(|port| *port != 0).ok_or(AddressError::InvalidPort)?;
    let without_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if without_brackets.is_none() && host.contains(':') {
        return Err(AddressError::MissingBrackets { host: host.into(), port });
    }

    let host = without_brackets.unwrap_or(host);
    let is_valid = |c: char| c.is_ascii_alphanumeric() || ".-_:%".contains(c);
    if host.is_empty() || host.len() > 253 || !host.chars().all(is_valid) {
        return Err(AddressError::InvalidHost);
    }

    Ok(PeerAddress { key, host: host.into(), port })
}
