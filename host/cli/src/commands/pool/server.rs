//! An entry of the pool with parsed values.
//!
//! Invariant: files get only values that were parsed here, so no answer of a super can add a directive to a file.

use std::net::IpAddr;

use api::view::{PoolEntryView, PoolView};
use commands::text::short;
use kernel::NodeId;
use kernel::checks::exchange::Transport;
use kernel::checks::service::{Host, NAME_BYTES, Service};
use kernel::members::labels::{WEIGHT, parse_weight};

use super::layout::{dns_name, is_word};

#[derive(Clone, Debug)]
pub struct Server {
    pub node: NodeId,
    /// The member's name, for comments.
    pub title: String,
    pub scheme: Transport,
    pub host: Host,
    /// The address that passed; `None` if the super does not say where a name passed.
    pub ip: Option<IpAddr>,
    pub service: Service,
    /// `None` without that label.
    pub weight: Option<u32>,
}

impl Server {
    /// `None` if the entry is invalid. Supers of earlier releases send no scheme, and use `check` for all members.
    pub fn parse(entry: &PoolEntryView, check: Transport) -> Option<Self> {
        let [path, name] = [&entry.path, &entry.server_name].map(|text| text.as_deref().unwrap_or_default());
        let (host, ip) = match (entry.host.parse::<IpAddr>(), &entry.ip) {
            (Ok(ip), _) => (Host::Ip(ip.to_canonical().into()), Some(ip)),
            (Err(_), None) => (Host::Name(dns_name(&entry.host).ok()?), None),
            (Err(_), Some(ip)) => (Host::Name(dns_name(&entry.host).ok()?), Some(ip.parse().ok()?)),
        };
        let ip = ip.map(|ip| ip.to_canonical());
        // HAProxy reads the address or port 0 as "that of the client's connection".
        if ip.is_some_and(|ip| ip.is_unspecified()) {
            return None;
        }
        Some(Self {
            node: NodeId::parse(&entry.node).ok()?,
            title: title(entry),
            scheme: entry.scheme.as_deref().map_or(Some(check), Transport::parse)?,
            host,
            ip,
            service: Service::new(entry.port, path, name).ok()?,
            weight: entry.labels.get(WEIGHT).and_then(|text| parse_weight(text)),
        })
    }

    /// The name that the check has sent as `Host` or in TLS.
    pub fn sent_name(&self) -> Option<&str> {
        Some(self.service.name.as_str()).filter(|name| sends_name(self.scheme) && !name.is_empty())
    }

    /// Whether an operator has approved the sent name as the endpoint, so that the supers resolve it.
    pub fn has_approved_name(&self) -> bool {
        matches!(&self.host, Host::Name(approved) if *approved == self.service.name)
    }

    /// The name or address by which clients call it. An IPv6 address has brackets.
    pub fn url_host(&self) -> String {
        self.sent_name().map_or_else(|| self.host.to_string(), Into::into)
    }

    /// Host and port as in a URL and in the header `Host`.
    pub fn authority(&self) -> String {
        match (self.scheme, self.service.port) {
            (Transport::Http, 80) | (Transport::Https, 443) => self.url_host(),
            (_, port) => format!("{}:{port}", self.url_host()),
        }
    }

    /// The URL has a declared name or path only if the check has sent it.
    pub fn url(&self) -> String {
        let path = if self.scheme.is_http() { format!("{}/", self.service.path) } else { String::new() };
        format!("{}://{}{path}", self.scheme, self.authority())
    }
}

/// The member's name if it is safe in a comment, and otherwise the beginning of its key.
pub fn title(entry: &PoolEntryView) -> String {
    let name = entry.name.clone().filter(|name| name.len() <= NAME_BYTES && is_word(name, b"-.:"));
    name.unwrap_or_else(|| NodeId::parse(&entry.node).map_or_else(|_| "?".into(), |node| short(&node.to_string())))
}

/// The transport of the pool's check. One of a later release gets the strictest rules.
pub fn check_transport(pool: &PoolView) -> Transport {
    pool.transport.as_deref().and_then(Transport::parse).unwrap_or(Transport::Https)
}

pub const fn sends_name(transport: Transport) -> bool {
    transport.is_http() || transport.has_tls()
}
