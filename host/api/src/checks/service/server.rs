//! An entry of the pool with parsed values.
//!
//! Invariant: files get only values that were parsed here, so no answer of a super can add a directive to a file.

use std::net::IpAddr;

use kernel::NodeId;
use kernel::model::checks::service::NAME_BYTES;
use kernel::model::checks::{Host, Service, ServiceError, Spelling, Transport};
use kernel::model::members::labels::{WEIGHT, parse_weight};

use super::{HOST, URL, url};
use crate::checks::pool::{EndpointOrigin, PoolEntryView, PoolView};
use crate::typed::Typed;

/// An entry of the pool whose values are safe in a file.
#[derive(Clone, Debug)]
pub struct Server {
    /// The member's key.
    pub node: NodeId,
    /// The member's name, for comments.
    pub title: String,
    /// How the service is reached.
    pub scheme: Transport,
    /// The address, or a name that an operator has approved.
    pub host: Host,
    /// The address that passed; `None` if the super does not say where a name passed.
    pub ip: Option<IpAddr>,
    /// Port, path and server name.
    pub service: Service,
    /// `None` without that label.
    pub weight: Option<u32>,
    /// Who set the endpoint, and when.
    pub origin: EndpointOrigin,
}

impl Server {
    /// `None` if the entry is invalid. An entry has no scheme if the cluster has no check, and then gets `check`.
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

        let spelling =
            entry.url.as_ref().map(|url| Spelling { has_final_slash: url.ends_with('/'), has_final_dot: false });
        Some(Self {
            node: NodeId::checked(entry.node.known()?.0).ok()?,
            title: title(entry),
            scheme: match &entry.scheme {
                Some(scheme) => scheme.known()?,
                None => check,
            },
            host,
            ip,
            service: Service { spelling, ..Service::new(entry.port, path, name).ok()? },
            weight: entry.labels.get(WEIGHT).and_then(|text| parse_weight(text)),
            origin: entry.origin,
        })
    }

    /// The name that the check has sent as `Host` or in TLS.
    pub fn sent_name(&self) -> Option<&str> {
        url::sent_name(self.scheme, &self.service)
    }

    /// Whether an operator has approved the sent name as the endpoint, so that the supers resolve it.
    pub fn has_approved_name(&self) -> bool {
        url::has_approved_name(&self.host, &self.service)
    }

    /// Whether its URL has a name that no super has resolved, and that can therefore lead anywhere.
    pub fn has_unchecked_name(&self) -> bool {
        url::has_unchecked_name(self.scheme, &self.host, &self.service)
    }

    /// Host and port as in a URL and in the header `Host`.
    pub fn authority(&self) -> String {
        url::authority(self.scheme, &self.host, &self.service)
    }

    /// Fills in [`URL`] and [`HOST`]. Neither value has braces, so no replacement can add a placeholder.
    pub fn mirror_line(&self, template: &str) -> String {
        let is_path = |rest: &str| rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '$');
        let appends_path = template.split(URL).skip(1).any(is_path);
        let line = template.replace(URL, &url::whole_url(self.scheme, &self.host, &self.service, !appends_path));
        line.replace(HOST, url::public_host(self.scheme, &self.host, &self.service).trim_matches(['[', ']']))
    }
}

/// The member's name if it is safe in a comment, and otherwise the beginning of its key.
pub fn title(entry: &PoolEntryView) -> String {
    let name = entry.name.clone().filter(|name| name.len() <= NAME_BYTES && is_word(name, b"-.:"));
    name.unwrap_or_else(|| entry.node.known().map_or_else(|| "?".into(), |node| node.short()))
}

/// The transport of the pool's check. One of a later release gets the strictest rules.
pub fn check_transport(pool: &PoolView) -> Transport {
    pool.transport.as_ref().and_then(Typed::known).unwrap_or(Transport::Https)
}

/// Reads a DNS name, in any case.
pub fn dns_name(text: &str) -> Result<String, ServiceError> {
    Some(Service::new(1, "", text)?.name).filter(|name| !name.is_empty()).ok_or(ServiceError::Name)
}

/// Whether a text has only letters, digits and these signs.
pub fn is_word(text: &str, signs: &[u8]) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || signs.contains(&b))
}

#[cfg(test)]
mod tests {
    use kernel::rules::members::list::key_of;

    use super::*;

    #[test]
    fn a_url_lacks_its_final_slash_only_if_the_super_says_so_and_no_path_follows() {
        let node = key_of("list", "a").into();
        let entry =
            PoolEntryView { node, host: "a.org".into(), port: 80, path: Some("/x".into()), ..Default::default() };

        for (url, template, line) in [
            (None, "{url}", "http://a.org/x/"),
            (Some("http://a.org/x/"), "{url}", "http://a.org/x/"),
            (Some("http://a.org/x"), "rpc = '{url}'", "rpc = 'http://a.org/x'"),
            (Some("http://a.org/x"), "{url}$repo", "http://a.org/x/$repo"),
        ] {
            let entry = PoolEntryView { url: url.map(Into::into), ..entry.clone() };
            assert_eq!(Server::parse(&entry, Transport::Http).unwrap().mirror_line(template), line);
        }
    }
}
