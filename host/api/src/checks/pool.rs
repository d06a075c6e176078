//! The pool as JSON.

use std::collections::BTreeMap;
use std::net::IpAddr;

use kernel::model::checks::Transport;
use kernel::{NodeId, RoundId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed::Typed;

/// Whether a list of the pool can be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum PoolState {
    /// The list is up to date.
    Current,
    /// `checks.mode` is `off`, so the list is empty.
    Off,
    /// The list has entries without a current pass, or this super cannot renew it. The field `old` says since when, and why.
    Stale,
}

impl PoolState {
    /// The name in JSON and in the header `Pingward-Pool`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Current => "current",
            Self::Off => "off",
            Self::Stale => "stale",
        }
    }
}

/// Why a list of the pool is old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum OldReason {
    /// This super has no leader. Another super may have a current list.
    NoLeader,
    /// This super has settled no round for too long. Another super may have a current list.
    NoRounds,
    /// Services are in the pool although they fail, because they do so together. Others may still pass.
    AllFailed,
    /// Services in the pool have had no result for a while, or since an outage of the supers.
    Unchecked,
    /// The list comes from a backup, and has not been current since the restore.
    Restored,
}

impl OldReason {
    /// Whether all supers have the same old list, so that it is of no use to ask another one.
    pub const fn is_shared(self) -> bool {
        !matches!(self, Self::NoLeader | Self::NoRounds)
    }

    /// The reason for people.
    pub const fn text(self) -> &'static str {
        match self {
            Self::NoLeader => "the super has no leader",
            Self::NoRounds => "the super settles no rounds",
            Self::AllFailed => "services in the pool fail together, probably from a common cause",
            Self::Unchecked => "the supers have no current result for services in the pool",
            Self::Restored => "the cluster was restored from a backup, and services in the pool have not passed since",
        }
    }
}

/// The age of a list of the pool that the supers cannot renew.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OldPoolView {
    /// The last round in which the list was renewed.
    pub since_round: u64,
    /// Time of that round's settlement, ms since 1970.
    pub since_ms: u64,
    /// `no_leader` or `no_rounds` for trouble of this super; `all_failed`, `unchecked` or `restored` for the cluster.
    pub reason: OldReason,
    /// The reason for people.
    pub text: String,
}

impl OldPoolView {
    /// Describes a list that was last renewed in a round, which was settled at `since_ms`.
    pub fn new(since: RoundId, since_ms: u64, reason: OldReason) -> Self {
        Self { since_round: since.0, since_ms, reason, text: reason.text().into() }
    }
}

/// The checked endpoints that may get traffic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PoolView {
    /// `current`; `off` if `checks.mode` is `off`; `stale` if the list is old.
    pub state: PoolState,
    /// Since when and why the list is old; null unless `state` is `stale`.
    pub old: Option<OldPoolView>,
    /// The last settled round, 0 before the first.
    pub round: u64,
    /// Time of its settlement, ms since 1970; null before the first round.
    pub settled_ms: Option<u64>,
    /// The last round that was not suspect; null if there was none.
    pub trusted_round: Option<u64>,
    /// How the active check reaches services without a scheme of their own: `http`, `https`, `tcp`, `tls` or `udp`; null if there is no check.
    #[schema(value_type = Option<String>)]
    pub transport: Option<Typed<Transport>>,
    /// Identifies the cluster and the selected class, labels and list. An absence means a removal only between two
    /// answers with the same scope.
    pub scope: Option<String>,
    /// The other members of the selected class, labels and list that have a service, unless they were removed or
    /// banned, have retired, or fail while any member of the cluster passes. A client that keeps an earlier list must
    /// drop each member that is neither here nor in `entries`.
    pub candidates: Option<Vec<PoolCandidate>>,
    /// The endpoints, ordered by the members' public keys.
    pub entries: Vec<PoolEntryView>,
    /// What the parameter `sample` has left out; absent without that parameter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rest: Option<PoolRest>,
}

/// The endpoints that a sample of the pool leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PoolRest {
    /// Their number.
    pub entries: usize,
    /// The number of those that are `old`.
    pub old: usize,
}

impl PoolView {
    /// Keeps at most `size` entries, the first ones by name, and adds the others to `rest`. A sample has no candidates,
    /// because an absence from it means no removal.
    #[must_use]
    pub fn sample(self, size: usize) -> Self {
        let mut entries = crate::text::by_name(self.entries, |entry| entry.name.as_deref());
        let mut rest = self.rest.unwrap_or_default();
        for entry in entries.split_off(size.min(entries.len())) {
            rest.entries += 1;
            rest.old += usize::from(entry.old);
        }
        Self { entries, rest: Some(rest), scope: None, candidates: None, ..self }
    }
}

/// An endpoint in the pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PoolEntryView {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none. Its owner chooses the text.
    pub name: Option<String>,
    /// Class that the operator assigned.
    pub class: u32,
    /// How its service is reached: `http`, `https`, `tcp`, `tls` or `udp`; null if there is no check.
    #[schema(value_type = Option<String>)]
    pub scheme: Option<Typed<Transport>>,
    /// `host:port`, with an IPv6 address in brackets.
    pub address: String,
    /// An IP address without brackets, or a DNS name that an operator approved or listed.
    pub host: String,
    /// The IP address at which the service passed, without brackets; null if that is not known for a name.
    pub ip: Option<String>,
    /// The IPv6 address at which its name passed too; absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<String>,
    /// The URL for clients; null if it would have a name that no super has resolved.
    pub url: Option<String>,
    /// The port.
    pub port: u16,
    /// The prefix of HTTP paths, such as `/debian`; null if there is none.
    pub path: Option<String>,
    /// The name that checks send in the header `Host` and in TLS; null if they send only the address.
    pub server_name: Option<String>,
    /// Whether it is in the pool without a current pass, because no service does better or it could not be checked.
    pub old: bool,
    /// The member's labels. A value may be a list with commas.
    pub labels: BTreeMap<String, String>,
    /// Who set the endpoint, and when.
    pub origin: EndpointOrigin,
}

/// A member that is not among the entries of the pool, but may stay in an earlier list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PoolCandidate {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Who set its endpoint, and when.
    pub origin: EndpointOrigin,
    /// Whether its approved endpoint is so new that the first check may still be to come.
    pub pending: bool,
}

/// Who set a member's endpoint, and when. It shows a change of the endpoint without revealing the address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EndpointOrigin {
    /// Whether the endpoint comes from an operator or a list. Otherwise the follower declares it.
    pub approved: bool,
    /// The last settled round when the endpoint last changed.
    pub round: u64,
}

/// A version of IP.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum AddressFamily {
    /// Addresses such as `192.0.2.1`.
    Ipv4,
    /// Addresses such as `2001:db8::1`.
    Ipv6,
}

impl AddressFamily {
    /// The name in JSON and in queries.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ipv4 => "ipv4",
            Self::Ipv6 => "ipv6",
        }
    }

    /// Whether the address is of this family.
    pub const fn has(self, address: IpAddr) -> bool {
        address.is_ipv4() == matches!(self, Self::Ipv4)
    }
}

/// An endpoint in the format `http_sd`.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct TargetGroup {
    /// One `host:port`.
    pub targets: Vec<String>,
    /// Labels whose names begin with `__meta_pingward_`.
    pub labels: BTreeMap<String, String>,
}

impl From<&PoolEntryView> for TargetGroup {
    fn from(entry: &PoolEntryView) -> Self {
        let fields = [
            ("node", Some(entry.node.to_string())),
            ("name", entry.name.clone()),
            ("class", Some(entry.class.to_string())),
            ("scheme", entry.scheme.clone().map(String::from)),
            ("ip", entry.ip.clone()),
            ("path", entry.path.clone()),
            ("server_name", entry.server_name.clone()),
        ];

        let mut labels = BTreeMap::new();
        for (name, value) in fields {
            if let Some(value) = value {
                labels.insert(format!("__meta_pingward_{name}"), value);
            }
        }
        for (key, value) in &entry.labels {
            labels.insert(format!("__meta_pingward_label_{key}"), value.clone());
        }

        Self { targets: vec![entry.address.clone()], labels }
    }
}

/// The pool as JSON. Its form depends on `format`.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub enum PoolAnswer {
    /// The default.
    Pool(PoolView),
    /// With `http_sd`.
    Targets(Vec<TargetGroup>),
}
