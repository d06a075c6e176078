//! A listed member's entry, and the changes of a list.

use minicbor::{Decode, Encode};

use super::Member;
use super::labels::Labels;
use crate::base::plain;
use crate::model::checks::service::{NAME_BYTES, PATH_BYTES};
use crate::model::checks::{Endpoint, Host, Transport};
use crate::{Digest, NodeId};

pub mod locator;

/// Longest id of a row. The default one is a host, a port and a path.
pub const ID_CHARS: usize = NAME_BYTES + ":65535".len() + PATH_BYTES;

/// A member's row in a list.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListEntry {
    /// The name of the list.
    #[n(0)]
    pub list: String,
    /// Identifies the row within the list.
    #[n(1)]
    pub id: String,
    /// Whether the row has left the list. The member stays until it is forgotten, so that the row can return.
    #[n(2)]
    pub is_dropped: bool,
    #[n(3)]
    pub labels: Labels,
}

/// Whether a text can be the name of a member. That of a listed one may be a host name.
pub fn is_member_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    crate::is_name(text)
        || text.contains('.') && !text.starts_with('.') && text.len() <= NAME_BYTES && text.bytes().all(is_allowed)
}

impl Member {
    pub fn list_entry(&self) -> Option<&ListEntry> {
        if self.is_listed() { self.profile.list_entry.as_deref() } else { None }
    }

    /// Whether it comes from a list, and no follower has taken it over.
    pub fn is_listed(&self) -> bool {
        self.profile.summary().is_listed
    }

    /// Whether its row has left its list.
    pub fn is_dropped(&self) -> bool {
        self.list_entry().is_some_and(|entry| entry.is_dropped)
    }
}

/// See [`Operation::SyncList`](crate::Operation::SyncList).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListSync {
    /// The tag that the list had when the sync was planned.
    #[n(0)]
    pub tag: Digest,
    #[n(1)]
    pub change: ListChange,
    /// The reply. It is true whenever the sync is accepted, because the tag decides the effect of each row.
    #[n(2)]
    pub summary: SyncSummary,
}

/// The numbers of members that a sync has changed. A repeated request gets them again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SyncSummary {
    /// Those on the list afterwards.
    #[n(0)]
    pub members: u64,
    #[n(1)]
    pub added: u64,
    #[n(2)]
    pub returned: u64,
    #[n(3)]
    pub changed: u64,
    #[n(4)]
    pub dropped: u64,
    #[n(5)]
    pub unchanged: u64,
    /// Is the same for two syncs with the same changes.
    #[n(6)]
    pub digest: Digest,
}

/// A valid row.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListRow {
    #[n(0)]
    pub id: String,
    #[n(1)]
    pub endpoint: Endpoint,
    #[n(2)]
    pub labels: Labels,
}

impl ListRow {
    /// Checks a row that another node may have sent.
    pub(crate) fn is_valid(&self) -> bool {
        !self.id.is_empty()
            && plain::check_chars(&self.id, ID_CHARS).is_ok()
            && self.endpoint.check().is_ok()
            && self.labels.is_valid()
    }

    /// The name of its member: the id if that is a name, and otherwise the host.
    pub fn name(&self) -> String {
        let host = match &self.endpoint.host {
            _ if is_member_name(&self.id) => return self.id.clone(),
            Host::Name(name) => name.clone(),
            Host::Ip(ip) => core::net::IpAddr::from(*ip).to_string().trim_matches(':').replace(':', "-"),
        };
        if is_member_name(&host) { host } else { String::new() }
    }

    pub(crate) fn uses_tls(&self) -> bool {
        self.endpoint.service.scheme.is_some_and(Transport::has_tls)
    }
}

/// A difference between a list and its file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListChange {
    #[n(0)]
    pub list: String,
    /// The members whose rows have left the list.
    #[n(1)]
    pub dropped: Vec<NodeId>,
    /// The rows that are new, back or changed.
    #[n(2)]
    pub rows: Vec<ListRow>,
}

impl ListChange {
    pub(crate) const fn size(&self) -> usize {
        self.dropped.len() + self.rows.len()
    }
}
