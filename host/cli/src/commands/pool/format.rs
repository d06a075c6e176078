//! Selects the members that a load balancer or DNS server can reach as they were checked, and writes their lines.
//!
//! Invariant: every value in a line was parsed here, so no answer of a super can add a directive to the file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use api::view::{PoolEntryView, PoolView};
use clap::{Args, ValueEnum};
use commands::text::short;
use kernel::checks::exchange::Transport;
use kernel::checks::service::{Host, Service, ServiceError};
use kernel::{NodeId, is_name};

use super::names::Answers;

const HEADER: &str = "# `pingward pool watch` replaces this file.\n";
/// The beginning of the second line, while the list is not current.
const OLD: &str = "# This list is old: ";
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
    /// A mirror list: the URL of each member, with its own name and path
    Urls,
}

// The options that decide the file's content.
#[derive(Clone, Debug, Args)]
pub struct Layout {
    /// The program that reads the file
    #[arg(long, value_enum)]
    pub format: FileFormat,
    /// The path prefix that your balancer or clients request; members with another one are left out
    #[arg(long, value_name = "PREFIX", value_parser = path)]
    pub path: Option<String>,
    /// The DNS name that your balancer or clients ask for; members that declare another one are left out
    #[arg(long, value_parser = name, required_if_eq("format", "hosts"))]
    pub name: Option<String>,
    /// Leave out members on other ports, because a hosts file cannot name a port
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..), required_if_eq("format", "hosts"))]
    pub port: Option<u16>,
    /// The name of HAProxy's backend [default: pool]
    #[arg(long, value_name = "NAME", value_parser = backend)]
    pub backend: Option<String>,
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
    NoAddress,
    OtherAddress,
    Unresolved,
    Repeated,
    Invalid,
}

impl Omission {
    pub const fn text(self) -> &'static str {
        match self {
            Self::HostName => {
                "the endpoint is a DNS name, which can lead to an unchecked address; approve an address, or use --format urls"
            }
            Self::Path => "the path prefix differs from --path",
            Self::Name => "the server name differs from --name",
            Self::Port => "the port differs from --port",
            Self::NoAddress => "its server name does not resolve; its owner must correct `service.name` or the DNS",
            Self::OtherAddress => "its server name does not resolve to the address that passed the check",
            Self::Unresolved => "the name service has not answered for its server name yet",
            Self::Repeated => "the file has this member, address or URL already",
            Self::Invalid => "the super sent an invalid entry",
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

/// A file of this command with a notice that its list is old, instead of an earlier one. `None` for any other file.
pub fn marked_as_old(text: &str, why: &str) -> Option<String> {
    let rest = text.strip_prefix(HEADER)?;
    let list = rest.strip_prefix(OLD).and_then(|rest| rest.split_once('\n')).map_or(rest, |(_, list)| list);
    Some(format!("{HEADER}{OLD}{why}.\n{list}"))
}

pub fn is_own_file(text: &str) -> bool {
    text.starts_with(HEADER)
}

/// Whether two files differ only in lines that their reader skips.
pub fn has_same_list(one: &str, other: &str) -> bool {
    let is_read = |line: &&str| !line.starts_with('#');
    one.lines().filter(is_read).eq(other.lines().filter(is_read))
}

/// A transport of a later release gets the strictest rules.
fn transport_of(pool: &PoolView) -> Transport {
    pool.transport.as_deref().and_then(Transport::parse).unwrap_or(Transport::Https)
}

const fn sends_name(transport: Transport) -> bool {
    transport.is_http() || matches!(transport, Transport::Tls)
}

impl Layout {
    /// The names whose addresses [`Layout::render`] needs.
    pub fn names_to_resolve(&self, pool: &PoolView) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for entry in &pool.entries {
            if let Ok((host, service)) = parse(entry)
                && self.publishes_unchecked_name(&host, &service, transport_of(pool))
            {
                names.insert(service.name);
                if let Host::Name(approved) = host {
                    names.insert(approved);
                }
            }
        }
        names
    }

    /// Whether the file would have a name that no super has resolved.
    fn publishes_unchecked_name(&self, host: &Host, service: &Service, transport: Transport) -> bool {
        let is_approved = matches!(host, Host::Name(approved) if *approved == service.name);
        self.format == FileFormat::Urls && sends_name(transport) && !service.name.is_empty() && !is_approved
    }

    /// `old_text` is the file that the content replaces.
    pub fn render(&self, pool: &PoolView, answers: &Answers, old_text: &str) -> Content {
        let published: BTreeSet<&str> = old_text.lines().collect();
        let transport = transport_of(pool);
        let mut content = Content { text: HEADER.into(), ..Content::default() };
        if self.format == FileFormat::Haproxy {
            content.text.push_str(&format!("backend {}\n", self.backend.as_deref().unwrap_or("pool")));
        }
        let (mut nodes, mut targets) = (BTreeSet::new(), BTreeSet::new());
        for entry in &pool.entries {
            let node = NodeId::parse(&entry.node).ok();
            let name = entry.name.clone().filter(|name| is_name(name));
            let name = name.unwrap_or_else(|| node.map_or_else(|| "?".into(), |node| short(&node.to_string())));
            match node
                .ok_or(Omission::Invalid)
                .and_then(|node| Ok((node, self.target(entry, transport, answers, &published)?)))
            {
                Ok((node, target)) if nodes.insert(node) && targets.insert(target.clone()) => {
                    content.text.push_str(&self.line(node, &target, &name));
                    content.members += 1;
                }
                other => content.omitted.entry(other.err().unwrap_or(Omission::Repeated)).or_default().push(name),
            }
        }
        if content.members == 0 && self.format == FileFormat::Nginx {
            content.text.push_str(NGINX_PLACEHOLDER);
        }
        for (why, names) in &content.omitted {
            content.text.extend(names.iter().map(|name| format!("# {name} is left out: {}\n", why.text())));
        }
        content
    }

    /// The options that have no effect with this format, or with the transport of the pool's check.
    pub fn ignored_options(&self, pool: &PoolView) -> Vec<&'static str> {
        let transport = transport_of(pool);
        let options = [
            ("--backend", self.backend.is_some() && self.format != FileFormat::Haproxy),
            ("--path", self.path.is_some() && !transport.is_http()),
            ("--name", self.name.is_some() && !sends_name(transport) && self.format != FileFormat::Hosts),
        ];
        options.into_iter().filter_map(|(option, is_ignored)| is_ignored.then_some(option)).collect()
    }

    /// What the file's reader connects to: a URL, an address with its port, or an address alone.
    fn target(
        &self,
        entry: &PoolEntryView,
        transport: Transport,
        answers: &Answers,
        published: &BTreeSet<&str>,
    ) -> Result<String, Omission> {
        let (host, service) = parse(entry)?;
        let target = match (self.format, &host) {
            (FileFormat::Urls, _) => url(transport, &host, &service),
            (_, Host::Name(_)) => return Err(Omission::HostName),
            (FileFormat::Hosts, Host::Ip(ip)) => IpAddr::from(*ip).to_string(),
            (_, Host::Ip(ip)) => SocketAddr::new((*ip).into(), service.port).to_string(),
        };
        self.check_request(&service, transport)?;
        if self.publishes_unchecked_name(&host, &service, transport) {
            match check_name(&service.name, &host, answers) {
                // A start during an outage of the resolver must not empty the list.
                Err(Omission::Unresolved) if published.contains(target.as_str()) => {}
                checked => checked?,
            }
        }
        Ok(target)
    }

    /// Tests that the service was checked with the request that it will get.
    fn check_request(&self, service: &Service, transport: Transport) -> Result<(), Omission> {
        // A URL has the member's own path and name, so only an option restricts them.
        let fits = |own: &str, wanted: Option<&str>| {
            wanted.map_or(self.format == FileFormat::Urls || own.is_empty(), |wanted| own == wanted)
        };
        // A web server that passed without a name has a default site. A certificate is only valid for its names.
        let has_default_site = transport == Transport::Http && service.name.is_empty();
        if transport.is_http() && !fits(&service.path, self.path.as_deref()) {
            Err(Omission::Path)
        } else if sends_name(transport) && !has_default_site && !fits(&service.name, self.name.as_deref()) {
            Err(Omission::Name)
        } else if self.port.is_some_and(|port| port != service.port) {
            Err(Omission::Port)
        } else {
            Ok(())
        }
    }

    fn line(&self, node: NodeId, target: &str, comment: &str) -> String {
        match self.format {
            FileFormat::Nginx => format!("server {target}; # {comment}\n"),
            // Servers need different names, and members can choose equal display names and beginnings of keys.
            FileFormat::Haproxy => format!("    server {node} {target} # {comment}\n"),
            FileFormat::Hosts => format!("{target} {} # {comment}\n", self.name.as_deref().unwrap_or_default()),
            // Package managers take a comment only at the beginning of a line.
            FileFormat::Urls => format!("{target}\n"),
        }
    }
}

fn parse(entry: &PoolEntryView) -> Result<(Host, Service), Omission> {
    let [path, server_name] = [&entry.path, &entry.server_name].map(|text| text.as_deref().unwrap_or_default());
    // HAProxy reads the address or port 0 as "that of the client's connection".
    let service = Service::new(entry.port, path, server_name).map_err(|_| Omission::Invalid)?;
    let host = match entry.host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) if ip.is_unspecified() => return Err(Omission::Invalid),
        Ok(ip) => Host::Ip(ip.into()),
        Err(_) => Host::Name(name(&entry.host).map_err(|_| Omission::Invalid)?),
    };
    Ok((host, service))
}

/// Tests that a name leads to the host that passed the check.
fn check_name(name: &str, host: &Host, answers: &Answers) -> Result<(), Omission> {
    let addresses = answers.addresses(name).ok_or(Omission::Unresolved)?;
    if addresses.is_empty() {
        return Err(Omission::NoAddress);
    }
    let checked = match host {
        Host::Ip(ip) => vec![IpAddr::from(*ip)],
        Host::Name(approved) => answers.addresses(approved).ok_or(Omission::Unresolved)?.to_vec(),
    };
    if checked.iter().any(|address| addresses.contains(address)) { Ok(()) } else { Err(Omission::OtherAddress) }
}

/// The URL has a declared name or path only if the check has sent it.
fn url(transport: Transport, host: &Host, service: &Service) -> String {
    let host = if sends_name(transport) && !service.name.is_empty() { service.name.clone() } else { host.to_string() };
    let port = match (transport, service.port) {
        (Transport::Http, 80) | (Transport::Https, 443) => String::new(),
        (_, port) => format!(":{port}"),
    };
    let path = if transport.is_http() { format!("{}/", service.path) } else { String::new() };
    format!("{transport}://{host}{port}{path}")
}
