//! The members that are in the pool or can return to it, and the filters that select among them.

use std::net::IpAddr;

use api::checks::{AddressFamily, EndpointOrigin, PoolCandidate, PoolEntryView};
use api::json::non_empty;
use kernel::model::checks::pool::PASS_ROUNDS;
use kernel::model::checks::{CheckMode, Endpoint, Host, Transport};
use kernel::model::members::{LabelFilter, Member};
use kernel::rules::checks::pool::PoolEntry;
use kernel::{Digest, NodeId, State};
use views::{active_transport, url_of};

use crate::members::labels::LabelFilters;

/// The conditions that all entries must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Filter {
    pub class: Option<u32>,
    pub family: Option<AddressFamily>,
    pub labels: LabelFilters,
    pub list: Option<String>,
}

impl Filter {
    /// Tests all conditions but the family, which depends on the checks.
    fn matches(&self, member: &Candidate) -> bool {
        self.class.is_none_or(|class| class == member.class)
            && (self.list.is_none() || self.list == member.list)
            && self.labels.0.iter().all(|filter| member.has_label(filter))
    }
}

/// The members that clients may publish.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The genesis of the cluster's earliest known incarnation, which outlasts a restore.
    cluster: String,
    /// In order of key.
    in_pool: Vec<Row>,
    /// The members that are outside of the pool, and may stay in a client's earlier list.
    others: Vec<Candidate>,
}

impl Members {
    pub fn of(state: &State) -> Self {
        let check = active_transport(state);
        let in_pool = state.pool().into_iter().filter_map(|entry| Row::new(entry, check, state)).collect();
        let cluster = state.ancestors().first().unwrap_or(&state.group.cluster.genesis).to_string();

        let mut members = Self { cluster, in_pool, others: Vec::new() };
        // A pass shows that the check and the supers work, so a failure is the member's own.
        let has_pass = members.in_pool.iter().any(|row| !row.is_old);
        for (node, member) in state.members.iter() {
            let is_unfit = member.is_banned(state.rounds.settled) || has_pass && state.has_failing_service(member);
            if !is_unfit && !members.is_in_pool(node) {
                members.others.extend(Candidate::new(node, member, state));
            }
        }
        members
    }

    pub const fn pool_size(&self) -> usize {
        self.in_pool.len()
    }

    fn is_in_pool(&self, node: &NodeId) -> bool {
        self.in_pool.binary_search_by_key(&node, |row| &row.member.node).is_ok()
    }

    /// Identifies the cluster, and the conditions that decide which members [`Members::select`] returns at all.
    pub fn scope(&self, filter: &Filter) -> String {
        let mut labels: Vec<_> = filter.labels.0.iter().map(|label| label.to_string().to_lowercase()).collect();
        labels.sort();
        let parts = serde_json::json!([self.cluster, filter.class, filter.list, labels]);
        Digest::of(parts.to_string().as_bytes()).to_string()
    }

    /// Returns the matching members as entries of the pool, and as candidates for it. A member of the pool is only a
    /// candidate if it has no address of the requested family.
    pub fn select(&self, filter: &Filter) -> (Vec<PoolEntryView>, Vec<PoolCandidate>) {
        let mut entries = Vec::new();
        let mut candidates: Vec<_> =
            self.others.iter().filter(|other| filter.matches(other)).map(Candidate::view).collect();

        for row in self.in_pool.iter().filter(|row| filter.matches(&row.member)) {
            let ip = row.first_ip(filter.family);
            if filter.family.is_none() || ip.is_some() {
                entries.push(row.view(ip));
            } else {
                candidates.push(row.member.view());
            }
        }

        candidates.sort_by(|one, other| one.node.cmp(&other.node));
        (entries, candidates)
    }
}

/// Whether a person has taken the member out.
fn is_removed(node: &NodeId, member: &Member, state: &State) -> bool {
    let is_excluded_by_operator = member.hot.standing.is_excluded() && member.profile.decided_by.is_none();
    is_excluded_by_operator || member.is_drained() || !state.may_return(node, member)
}

/// Whether clients see this node in the pool: the kernel's pool has it, and nobody has removed it.
pub(crate) fn is_published(node: &NodeId, state: &State) -> bool {
    state.pool_entry(node).is_some_and(|entry| !is_removed(node, entry.member, state))
}

/// A member with a service, in the pool or outside of it, with the fields that filters test.
#[derive(Debug, PartialEq, Eq)]
struct Candidate {
    node: NodeId,
    class: u32,
    list: Option<String>,
    labels: Vec<(String, String)>,
    origin: EndpointOrigin,
    /// Whether its approved endpoint is so new that the first check may still be to come.
    is_pending: bool,
}

impl Candidate {
    /// `None` if the member has no service, or was removed.
    fn new(node: &NodeId, member: &Member, state: &State) -> Option<Self> {
        let service = member.profile.service.as_deref()?;
        if is_removed(node, member, state) {
            return None;
        }

        Some(Self {
            node: *node,
            class: member.profile.class,
            list: member.list_entry().map(|entry| entry.list.clone()),
            labels: member.labels().into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
            origin: EndpointOrigin { approved: service.approved.is_some(), round: service.since.0 },
            is_pending: service.approved.is_some()
                && service.spot.is_none()
                && state.check_mode() != CheckMode::Off
                && state.rounds.settled.since(service.since) < PASS_ROUNDS,
        })
    }

    fn has_label(&self, filter: &LabelFilter) -> bool {
        self.labels.iter().any(|(key, value)| *key == filter.key && filter.matches_value(value))
    }

    fn view(&self) -> PoolCandidate {
        PoolCandidate { node: self.node.into(), origin: self.origin, pending: self.is_pending }
    }
}

/// A member in the pool, with the endpoint at which it passed its check.
#[derive(Debug, PartialEq, Eq)]
struct Row {
    member: Candidate,
    name: String,
    scheme: Option<Transport>,
    endpoint: Endpoint,
    url: Option<String>,
    ip: Option<IpAddr>,
    /// Set if its name passed over both families.
    ipv6: Option<IpAddr>,
    is_old: bool,
}

impl Row {
    /// `check` is the transport of the active check.
    fn new(entry: PoolEntry<'_>, check: Option<Transport>, state: &State) -> Option<Self> {
        let PoolEntry { node, member, endpoint, address, is_old } = entry;
        Some(Self {
            member: Candidate::new(node, member, state)?,
            name: member.profile.name.clone(),
            scheme: check.map(|check| endpoint.transport(check)),
            endpoint,
            url: url_of(member, state),
            ip: address.map(Into::into),
            ipv6: member.profile.service.as_deref()?.resolved_ipv6.map(Into::into),
            is_old,
        })
    }

    /// The first address of this family; without a family, the first of all.
    fn first_ip(&self, family: Option<AddressFamily>) -> Option<IpAddr> {
        self.ip.into_iter().chain(self.ipv6).find(|ip| family.is_none_or(|family| family.has(*ip)))
    }

    fn view(&self, ip: Option<IpAddr>) -> PoolEntryView {
        let endpoint = &self.endpoint;
        PoolEntryView {
            node: self.member.node.into(),
            name: non_empty(&self.name),
            class: self.member.class,
            scheme: self.scheme.map(Into::into),
            address: endpoint.address(),
            host: match &endpoint.host {
                Host::Ip(ip) => IpAddr::from(*ip).to_string(),
                Host::Name(name) => name.clone(),
            },
            url: self.url.clone(),
            ip: ip.map(|ip| ip.to_string()),
            ipv6: self.ipv6.map(|ip| ip.to_string()),
            port: endpoint.service.port,
            path: non_empty(&endpoint.service.path),
            server_name: endpoint.server_name().map(Into::into),
            old: self.is_old,
            labels: self.member.labels.iter().cloned().collect(),
            origin: self.member.origin,
        }
    }
}
