//! Selects the members that a load balancer or DNS server can reach as they were checked, and writes their lines.
//!
//! Invariant: every value in a line was parsed here, so no answer of a super can add a directive to the file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use api::view::{PoolEntryView, PoolView};
use clap::{Args, ValueEnum};
use commands::text::short;
use kernel::checks::exchange::Transport;
use kernel::checks::service::{Service, ServiceError};
use kernel::{NodeId, is_name};

const HEADER: &str = "# `pingward pool watch` replaces this file.\n";
/// nginx refuses an upstream without servers. It never connects to one that is marked as down.
const NGINX_PLACEHOLDER: &str = "server 127.0.0.1:1 down; # the pool is empty\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FileFormat {
    /// Lines to `include` in an `upstream`
    Nginx,
    /// A whole `backend`, for a further `-f FILE`
    Haproxy,
    /// A hosts file, for a DNS server such as dnsmasq; needs --name and --port
    Hosts,
}

// The options that decide the file's content.
#[derive(Clone, Debug, Args)]
pub struct Layout {
    /// The program that reads the file
    #[arg(long, value_enum)]
    pub format: FileFormat,
    /// The path prefix that your balancer or clients request; members with another one are left out [default: none]
    #[arg(long, value_name = "PREFIX", value_parser = path)]
    pub path: Option<String>,
    /// The DNS name that your balancer or clients ask for; members that declare another one are left out
    #[arg(long, value_parser = name, required_if_eq("format", "hosts"))]
    pub name: Option<String>,
    /// Leave out members on other ports, because a hosts file cannot name a port
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..), required_if_eq("format", "hosts"))]
    pub port: Option<u16>,
    /// The name of HAProxy's backend
    #[arg(long, value_name = "NAME", value_parser = backend, default_value = "pool")]
    pub backend: String,
}

fn path(text: &str) -> Result<String, ServiceError> {
    Service::new(1, text, "").map(|service| service.path)
}

fn name(text: &str) -> Result<String, ServiceError> {
    Some(Service::new(1, "", text)?.name).filter(|name| !name.is_empty()).ok_or(ServiceError::Name)
}

fn backend(text: &str) -> Result<String, &'static str> {
    let is_word = !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b));
    if is_word { Ok(text.into()) } else { Err("use only letters, digits and `-_.`") }
}

/// Why a member of the pool is not in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    /// A balancer would resolve the name without the supers' address filter, and nginx does not start if that fails.
    HostName,
    Path,
    Name,
    Port,
    Invalid,
}

impl Omission {
    pub const fn text(self) -> &'static str {
        match self {
            Self::HostName => "the endpoint is a DNS name, which can lead to an unchecked address; approve an address",
            Self::Path => "the path prefix differs from --path",
            Self::Name => "the server name differs from --name",
            Self::Port => "the port differs from --port",
            Self::Invalid => "the super sent an invalid or repeated entry",
        }
    }
}

/// The content of the file.
#[derive(Debug, Default)]
pub struct Content {
    pub text: String,
    pub members: usize,
    /// The names, or the beginnings of the keys, of the members that are left out.
    pub omitted: BTreeMap<Omission, Vec<String>>,
}

impl Layout {
    pub fn render(&self, pool: &PoolView) -> Content {
        let transport =
            Transport::ALL.into_iter().find(|transport| Some(transport.name()) == pool.transport.as_deref());
        // A transport of a later release gets the strictest rules.
        let transport = transport.unwrap_or(Transport::Https);
        let mut content = Content { text: HEADER.into(), ..Content::default() };
        if self.format == FileFormat::Haproxy {
            content.text.push_str(&format!("backend {}\n", self.backend));
        }
        let (mut nodes, mut addresses) = (BTreeSet::new(), BTreeSet::new());
        for entry in &pool.entries {
            let name = entry.name.clone().filter(|name| is_name(name));
            match self.select(entry, transport) {
                Ok((node, address)) if nodes.insert(node) && addresses.insert(address) => {
                    content.text.push_str(&self.line(node, address, &name.unwrap_or_else(|| short(&node.to_string()))));
                    content.members += 1;
                }
                other => {
                    let names = content.omitted.entry(other.err().unwrap_or(Omission::Invalid)).or_default();
                    names.push(name.unwrap_or_else(|| short(&entry.node)));
                }
            }
        }
        if content.members == 0 && self.format == FileFormat::Nginx {
            content.text.push_str(NGINX_PLACEHOLDER);
        }
        content
    }

    fn select(&self, entry: &PoolEntryView, transport: Transport) -> Result<(NodeId, SocketAddr), Omission> {
        let node = NodeId::parse(&entry.node).map_err(|_| Omission::Invalid)?;
        let Ok(ip) = entry.host.parse::<IpAddr>().map(|ip| ip.to_canonical()) else {
            return Err(if name(&entry.host).is_ok() { Omission::HostName } else { Omission::Invalid });
        };
        let has_path = entry.path.as_deref().unwrap_or_default() == self.path.as_deref().unwrap_or_default();
        let has_name = entry.server_name == self.name;
        let (path_fits, name_fits) = match transport {
            // A web server that passed without a name has a default site. A certificate is only valid for its names.
            Transport::Http => (has_path, has_name || entry.server_name.is_none()),
            Transport::Https => (has_path, has_name),
            Transport::Tls => (true, has_name),
            Transport::Tcp | Transport::Udp => (true, true),
        };
        // HAProxy reads the address or port 0 as "that of the client's connection".
        if ip.is_unspecified() || entry.port == 0 {
            Err(Omission::Invalid)
        } else if !path_fits {
            Err(Omission::Path)
        } else if !name_fits {
            Err(Omission::Name)
        } else if self.port.is_some_and(|port| port != entry.port) {
            Err(Omission::Port)
        } else {
            Ok((node, SocketAddr::new(ip, entry.port)))
        }
    }

    fn line(&self, node: NodeId, address: SocketAddr, comment: &str) -> String {
        match self.format {
            FileFormat::Nginx => format!("server {address}; # {comment}\n"),
            // Servers need different names, and members can choose equal display names and beginnings of keys.
            FileFormat::Haproxy => format!("    server {node} {address} # {comment}\n"),
            FileFormat::Hosts => format!("{} {} # {comment}\n", address.ip(), self.name.as_deref().unwrap_or_default()),
        }
    }
}
