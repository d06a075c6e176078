//! Selects the members that a load balancer or DNS server can reach as they were checked, and writes their lines.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use api::checks::{
    AddressFamily, Order, PoolEntryView, PoolView, Server, URL, check_transport, mirror_list, sends_name, title,
};
use kernel::model::checks::{Host, Transport};

use super::layout::{FileFormat, Layout};
use super::names::Answers;
use super::weights::with_weights;
use super::{haproxy, removal};

pub const HEADER: &str = "# `pingward pool watch` replaces this file.\n";
/// The beginning of the second line, while the list is not current.
const OLD: &str = "# This list is old: ";
/// Follows a member's name in a comment.
const LEFT_OUT: &str = " is left out: ";
/// nginx refuses an upstream without servers. It never connects to one that is marked as down.
pub const NGINX_PLACEHOLDER: &str = "server 127.0.0.1:1 down; # the pool is empty\n";

/// Why a member of the pool is not in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    /// A balancer would resolve the name without the supers' address filter, and nginx does not start if that fails.
    HostName,
    Family,
    Scheme,
    Path,
    Name,
    /// The file's reader sends one name to all members, and `--name` does not say which.
    OwnName,
    SharedName,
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
            Self::HostName => "the supers have not reported at which address its DNS name passed; wait a few rounds",
            Self::Family => "the address that passed is not of --family",
            Self::Scheme => {
                "it has another scheme than this file; choose one with --scheme, or mix them with haproxy or urls"
            }
            Self::Path => "the path prefix differs from --path; set that option, or use urls without it",
            Self::Name => "the server name differs from --name",
            Self::OwnName => {
                "it has its own server name; set --name or --any-name, or use urls; haproxy takes listed and approved names"
            }
            Self::SharedName => "another server of the backend has its server name; set --name to that name",
            Self::Port => "the port differs from --port",
            Self::NoAddress => "its server name does not resolve; its owner must correct the name or its DNS record",
            Self::OtherAddress => "its server name does not resolve to the address that passed the check",
            Self::Unresolved => "the name service has not answered for its server name yet",
            Self::Repeated => "the file has this node, address or URL already",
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

/// A member of the file.
pub struct Target {
    pub server: Server,
    /// What the file's reader connects to: a line of a mirror list, an address with its port, or an address alone.
    pub text: String,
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

/// Whether a line is one of this command's comments. `--line` can make the list itself look like comments.
pub fn is_remark(line: &str) -> bool {
    let names_omission = line.starts_with("# ") && line.contains(LEFT_OUT);
    line == HEADER || line.starts_with(OLD) || names_omission || removal::is_remark(line)
}

/// Whether two files differ only in this command's comments.
pub fn has_same_list(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(|text| text.split_inclusive('\n').filter(|line| !is_remark(line)));
    one.eq(other)
}

impl Layout {
    /// The names whose addresses [`Layout::render`] needs.
    pub fn names_to_resolve(&self, pool: &PoolView) -> BTreeSet<String> {
        let servers = pool.entries.iter().filter_map(|entry| Server::parse(entry, check_transport(pool)));
        let mut names = BTreeSet::new();
        for server in servers.filter(|server| self.publishes_unchecked_name(server)) {
            names.insert(server.service.name);
            if let Host::Name(approved) = server.host {
                names.insert(approved);
            }
        }
        names
    }

    /// Whether the file would have a name that no super has resolved.
    fn publishes_unchecked_name(&self, server: &Server) -> bool {
        self.format == FileFormat::Urls && server.has_unchecked_name()
    }

    /// `old_text` is the file that the content replaces.
    pub fn render(&self, pool: &PoolView, answers: &Answers, old_text: &str, order: &Order) -> Content {
        let (targets, omitted) = self.select(pool, answers, &old_text.lines().collect());
        let mut servers: Vec<&Server> = targets.iter().map(|target| &target.server).collect();
        let name = self.name.as_deref().unwrap_or_default();

        let list: String = match self.format {
            FileFormat::Nginx if targets.is_empty() => NGINX_PLACEHOLDER.into(),
            FileFormat::Nginx => with_weights(&targets).map(nginx_line).collect(),
            FileFormat::Haproxy => haproxy::backend(self, &targets, check_transport(pool)),
            FileFormat::Hosts => {
                targets.iter().map(|Target { server, text }| format!("{text} {name} # {}\n", server.title)).collect()
            }
            FileFormat::Urls => {
                let lines = mirror_list(servers, self.template(), order);
                servers = lines.iter().map(|(server, _)| *server).collect();
                lines.into_iter().map(|(_, line)| line).collect()
            }
        };

        let mut text = format!("{HEADER}{list}");
        for (why, names) in &omitted {
            text.extend(names.iter().map(|name| format!("# {name}{LEFT_OUT}{}\n", why.text())));
        }
        if let Some(scope) = &pool.scope {
            text.push_str(&removal::record_of(scope, &servers));
        }

        Content { text, members: targets.len(), omitted }
    }

    /// The members of the file, and the names of the others. `published` has the lines of the old file.
    fn select(
        &self,
        pool: &PoolView,
        answers: &Answers,
        published: &BTreeSet<&str>,
    ) -> (Vec<Target>, BTreeMap<Omission, Vec<String>>) {
        let check = check_transport(pool);
        let mut omitted = BTreeMap::<_, Vec<_>>::new();
        let mut targets = Vec::new();
        for entry in &pool.entries {
            let server = self.server(entry, check).ok_or(Omission::Invalid);
            match server.and_then(|server| self.target(server, check, answers, published)) {
                Ok(target) => targets.push(target),
                Err(why) => omitted.entry(why).or_default().push(title(entry)),
            }
        }

        // Any follower can declare a name, so it must not displace the member for which that name is approved.
        targets.sort_by_key(|target| !target.server.has_approved_name());
        let mut nodes = BTreeSet::new();
        let mut destinations = BTreeSet::new();
        let mut names = BTreeSet::new();
        targets.retain(|Target { server, text }| {
            // HAProxy can reach several sites at one address.
            let own_name = self.is_called_by_own_name(server).then(|| server.authority());
            let why = if !nodes.insert(server.node) || !destinations.insert((text.clone(), own_name.clone())) {
                Omission::Repeated
            } else if own_name.is_some_and(|name| server.scheme.is_http() && !names.insert(name)) {
                Omission::SharedName
            } else {
                return true;
            };
            omitted.entry(why).or_default().push(server.title.clone());
            false
        });

        (targets, omitted)
    }

    /// Parses an entry. A name that passed over both families gets the address that `--family` asks for.
    fn server(&self, entry: &PoolEntryView, check: Transport) -> Option<Server> {
        if self.family == Some(AddressFamily::Ipv6) && entry.ipv6.is_some() {
            return Server::parse(&PoolEntryView { ip: entry.ipv6.clone(), ..entry.clone() }, check);
        }
        Server::parse(entry, check)
    }

    fn is_called_by_own_name(&self, server: &Server) -> bool {
        self.format == FileFormat::Haproxy && haproxy::sends_own_name(self, server)
    }

    fn target(
        &self,
        server: Server,
        check: Transport,
        answers: &Answers,
        published: &BTreeSet<&str>,
    ) -> Result<Target, Omission> {
        let ip = server.ip.ok_or(Omission::HostName);
        if let Some(family) = self.family
            && !family.has(ip?)
        {
            return Err(Omission::Family);
        }

        let text = match self.format {
            FileFormat::Urls => server.mirror_line(self.template()),
            FileFormat::Hosts => ip?.to_string(),
            FileFormat::Nginx | FileFormat::Haproxy => SocketAddr::new(ip?, server.service.port).to_string(),
        };

        self.check_request(&server, check)?;
        if self.publishes_unchecked_name(&server) {
            match check_name(&server, answers) {
                // A start during an outage of the resolver must not empty the list.
                Err(Omission::Unresolved) if published.contains(text.as_str()) => {}
                checked => checked?,
            }
        }
        Ok(Target { server, text })
    }

    fn template(&self) -> &str {
        self.line.as_deref().unwrap_or(URL)
    }

    /// Tests that the service was checked with the request that it will get.
    fn check_request(&self, server: &Server, check: Transport) -> Result<(), Omission> {
        let Server { scheme, service, .. } = server;
        let wanted_scheme = match self.format {
            FileFormat::Nginx | FileFormat::Hosts => self.scheme.or(Some(check)),
            FileFormat::Haproxy | FileFormat::Urls => self.scheme,
        };
        // A URL has the member's own path, so only the option restricts it.
        let any_path = self.format == FileFormat::Urls && self.path.is_none();

        if wanted_scheme.is_some_and(|wanted| wanted != *scheme) {
            Err(Omission::Scheme)
        } else if scheme.is_http() && !any_path && service.path != self.path.as_deref().unwrap_or_default() {
            Err(Omission::Path)
        } else if !self.fits_name(server) {
            Err(if self.name.is_some() { Omission::Name } else { Omission::OwnName })
        } else if self.port.is_some_and(|port| port != service.port) {
            Err(Omission::Port)
        } else {
            Ok(())
        }
    }

    fn fits_name(&self, server: &Server) -> bool {
        // A web server that passed without a name has a default site. A certificate is only valid for its names.
        let has_default_site = server.scheme == Transport::Http && server.service.name.is_empty();
        if !sends_name(server.scheme) || has_default_site || (self.any_name && self.format != FileFormat::Urls) {
            return true;
        }

        match &self.name {
            Some(wanted) => server.service.name == *wanted,
            None if server.service.name.is_empty() => true,
            // Own names change the whole backend, so one that a follower merely declares must not switch them on.
            None if self.format == FileFormat::Haproxy => server.has_approved_name(),
            None => self.format == FileFormat::Urls,
        }
    }
}

fn nginx_line((Target { server, text }, weight): (&Target, Option<u64>)) -> String {
    let weight = weight.map(|weight| format!(" weight={weight}")).unwrap_or_default();
    format!("server {text}{weight}; # {}\n", server.title)
}

/// Tests that the server's name leads to the host that passed the check.
fn check_name(server: &Server, answers: &Answers) -> Result<(), Omission> {
    let addresses = answers.addresses(&server.service.name).ok_or(Omission::Unresolved)?;
    if addresses.is_empty() {
        return Err(Omission::NoAddress);
    }

    let checked = match &server.host {
        Host::Ip(ip) => vec![IpAddr::from(*ip)],
        Host::Name(approved) => answers.addresses(approved).ok_or(Omission::Unresolved)?.to_vec(),
    };
    if checked.iter().any(|address| addresses.contains(address)) { Ok(()) } else { Err(Omission::OtherAddress) }
}
