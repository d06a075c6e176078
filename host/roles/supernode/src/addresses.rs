//! Determines the address of a super, the other supers, and whether an empty super may create a cluster.
//!
//! An empty super that creates a second cluster splits the network. It may create one only if no other super of its
//! config can have a cluster, and no file beside its key names a cluster.

use std::net::SocketAddr;

use config::{Config, PeerAddress};
use kernel::{NodeId, Super};
use net::addresses::is_own_address;
use net::dial::host_port;
use net::joining::applicant::{others_are_empty, token_file};
use net::joining::token::read_token;
use net::keys::NodeKey;

use crate::group::Group;

/// The address at which others reach this super, and the other supers in its config.
pub(crate) struct SuperAddresses {
    pub(crate) address: String,
    pub(crate) others: Vec<PeerAddress>,
    /// Whether the config names this super before all others.
    is_first: bool,
}

impl SuperAddresses {
    pub(crate) async fn of(config: &Config, node: NodeId, grpc: SocketAddr) -> Self {
        let mut others = Vec::new();
        let mut own = config.advertise.as_ref().map(host_port);
        for address in &config.supers {
            if config.advertise.as_ref() == Some(address) || is_own_address(address, node, grpc).await {
                own.get_or_insert_with(|| PeerAddress { key: None, ..address.clone() }.to_string());
            } else {
                others.push(address.clone());
            }
        }

        if own.is_none() && grpc.ip().is_unspecified() {
            tracing::warn!(
                %grpc,
                "other nodes cannot use the address on which this super listens. Set listen.advertise to its \
                 public address"
            );
        }

        // After a restore, the token may lead to a super that the config does not name.
        let token = read_token(&token_file(&config.data_dir));
        let invited = token.into_iter().flat_map(|token| token.supers).filter(|address| address.key != Some(node));
        let is_first = config.supers.first() != others.first();
        for address in invited {
            others.retain(|named| host_port(named) != host_port(&address));
            others.push(address);
        }

        Self { address: own.unwrap_or_else(|| grpc.to_string()), others, is_first }
    }

    /// Whether this super advertises a loopback address.
    pub(crate) fn is_loopback(&self) -> bool {
        config::parse_address(&self.address).is_ok_and(|address| address.is_loopback())
    }

    /// Whether this super, which is empty, may create a cluster. One that lost its disk must not create a second one.
    /// With `cluster.auto_join`, this waits for the other supers. See `protocol.md#identity`.
    pub(crate) async fn may_create_cluster(&self, config: &Config, key: &NodeKey) -> bool {
        self.is_alone() || config.auto_join && self.is_first && others_are_empty(key, &self.others).await
    }

    /// Whether the config names no other super.
    pub(crate) const fn is_alone(&self) -> bool {
        self.others.is_empty()
    }

    /// Logs why an empty super creates no cluster, and what to do.
    pub(crate) fn log_waiting(&self, config: &Config, node: NodeId) {
        let others = self.others.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        tracing::warn!(cluster = config.cluster_id, others, "{}", empty_super_advice(node, &self.address));
    }
}

/// What an empty super logs while it waits to be added. The commands also repair a super that has lost its disk.
pub fn empty_super_advice(node: NodeId, address: &str) -> String {
    format!(
        "this super is empty and cluster.supers names others: it waits to be added to their cluster. On one of them \
         run `pingward cluster add {node}@{address}` and then `pingward cluster promote {node}`. To create a new \
         cluster instead, name only this super in cluster.supers"
    )
}

/// Warns if the config file names none of the group's other supers. If this super lost its disk, it would then create a
/// second cluster, or wait for supers that are gone.
pub(crate) fn warn_missing_supers(group: &Group, node: NodeId, configured: &[PeerAddress]) {
    let mut others: Vec<Super> = group.read(|state| state.group.seats.iter().map(|row| row.holder.clone()).collect());
    others.retain(|other| other.node != node);
    let is_named = others
        .iter()
        .any(|other| configured.iter().any(|to| to.key == Some(other.node) || host_port(to) == other.address));

    if !others.is_empty() && !is_named {
        let others: Vec<String> = others.iter().map(|other| format!("\"{}@{}\"", other.node, other.address)).collect();
        tracing::warn!(
            supers = format!("[{}]", others.join(", ")),
            "cluster.supers in the config file names no other super of the group. Add these: then this super waits \
             for the group if it ever loses its disk"
        );
    }
}
