//! The requests of a check at one address: the first, and those to which redirects lead.
//!
//! Invariants: no hop leaves TLS. Once a hop has left the member's host, no later one carries a credential.
//!
//! Not here: the [filter](super::filter), which tests each address just before it is dialled.

use percent_encoding::utf8_percent_encode;

use crate::model::checks::exchange::NOT_IN_PATH;
use crate::model::checks::{Endpoint, Host, Instructions, NotFollowed, Redirects, Reply, Request, Transport};

/// Most redirects that one request follows.
pub const MAX_REDIRECTS: u8 = 5;
/// Longest target of a redirect, bytes. Web servers accept about as much in a request.
const LOCATION_BYTES: usize = 8 << 10;
/// The headers that another host gets. Any other one may be a credential.
const HARMLESS_HEADERS: [&str; 6] =
    ["accept", "accept-language", "cache-control", "content-type", "range", "user-agent"];

/// One request with its destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hop {
    pub transport: Transport,
    /// Its path does not apply.
    pub endpoint: Endpoint,
    /// Has the whole path, no instructions, and the placeholder instead of the secret.
    pub request: Request,
    pub redirects: Redirects,
    /// Whether a redirect has led to another host. Until then, all hops go to the same address.
    pub has_left_host: bool,
    followed: u8,
}

impl Hop {
    /// The first hop for a component's request, and that for its second path. `check` is the transport of the check.
    pub fn first(check: Transport, endpoint: &Endpoint, request: &Request) -> (Self, Option<Self>) {
        let instructions = Instructions::of(request).unwrap_or_default();
        let service = &endpoint.service;
        let path = if !check.is_http() {
            String::new()
        } else if instructions.is_url_itself {
            service.written_path()
        } else {
            format!("{}{}", service.path, request.path)
        };

        let first = Self {
            transport: endpoint.transport(check),
            endpoint: endpoint.clone(),
            request: Request { path, headers: request.service_headers().cloned().collect(), ..request.clone() },
            redirects: instructions.redirects,
            has_left_host: false,
            followed: 0,
        };

        let second = instructions.second_path.map(|path| {
            let mut second = first.clone();
            second.request.path = format!("{}{path}", service.path);
            second.change_to_get();
            second
        });
        (first, second)
    }

    fn change_to_get(&mut self) {
        self.request.method = "GET".into();
        self.request.body.clear();
        self.request.headers.retain(|(name, _)| !name.eq_ignore_ascii_case("content-type"));
    }

    pub fn url(&self) -> String {
        format!("{}://{}{}", self.transport, self.endpoint.address(), self.request.path)
    }

    /// The hop to which a redirect leads. The secret must be hidden in `reply`.
    pub fn follow(&self, reply: &Reply) -> Result<Self, NotFollowed> {
        let mut next = reply.header("location").and_then(|location| self.at(location)).ok_or(NotFollowed::Invalid)?;

        if self.transport.has_tls() && !next.transport.has_tls() {
            return Err(NotFollowed::LeavesTls);
        }
        if next.has_left_host && self.redirects != Redirects::AnyHost {
            return Err(NotFollowed::OtherHost);
        }
        let only_adds_tls = next.transport != self.transport && next.request.path == self.request.path;
        if self.redirects == Redirects::ToHttps && !only_adds_tls {
            return Err(NotFollowed::OtherUrl);
        }
        if self.followed == MAX_REDIRECTS {
            return Err(NotFollowed::TooMany);
        }

        next.followed += 1;
        // Clients repeat a POST only after 307 and 308.
        if self.request.method == "POST" && reply.status <= 303 {
            next.change_to_get();
        }
        if next.has_left_host {
            next.request.headers.retain(|(name, _)| HARMLESS_HEADERS.iter().any(|own| own.eq_ignore_ascii_case(name)));
            if next.request.needs_secret() {
                return Err(NotFollowed::Credential);
            }
        }
        Ok(next)
    }

    /// The same request for a URL that may be relative to this hop's, as in RFC 3986; `None` if it is invalid.
    fn at(&self, location: &str) -> Option<Self> {
        let location = location.split('#').next()?.trim();
        if location.is_empty() || location.len() > LOCATION_BYTES {
            return None;
        }

        let mut next = self.clone();
        let mut rest = location;
        if let Some((scheme, after)) = location.split_once(':')
            && !scheme.contains(['/', '?'])
        {
            next.transport = Transport::parse(&scheme.to_ascii_lowercase())?;
            if !next.transport.is_http() || !after.starts_with("//") {
                return None;
            }
            rest = after;
        }

        let Some(rest) = rest.strip_prefix("//") else {
            next.request.path = resolve_path(&self.request.path, rest);
            return Some(next);
        };

        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let target = Endpoint::parse_url(&format!("{}://{authority}", next.transport), "").ok()?;
        next.request.path = resolve_path("/", path);
        if matches!(&target.host, Host::Name(name) if *name == self.endpoint.service.name) {
            // A follower chooses this name, so it stands for the follower's address, and is never resolved.
            next.endpoint.service.port = target.service.port;
        } else {
            next.has_left_host |= target.host != self.endpoint.host;
            next.endpoint = target;
        }
        Some(next)
    }
}

/// The path and query that `reference` names from `base`. Like clients, this encodes what the server should have encoded.
fn resolve_path(base: &str, reference: &str) -> String {
    let (base, _) = split_query(base);
    let (path, query) = split_query(reference);
    let joined = if path.is_empty() {
        base.into()
    } else if path.starts_with('/') {
        path.into()
    } else {
        format!("{}{path}", base.trim_end_matches(|c| c != '/'))
    };

    let mut segments = Vec::new();
    for segment in joined.split('/').skip(1) {
        if segment == ".." {
            segments.pop();
        } else if segment != "." {
            segments.push(segment);
        }
    }
    if joined.ends_with("/.") || joined.ends_with("/..") {
        segments.push("");
    }

    utf8_percent_encode(&format!("/{}{query}", segments.join("/")), NOT_IN_PATH).collect()
}

/// The query keeps its question mark.
fn split_query(text: &str) -> (&str, &str) {
    text.split_at(text.find('?').unwrap_or(text.len()))
}

#[cfg(test)]
mod tests;
