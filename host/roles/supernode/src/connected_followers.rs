//! The followers that are connected to this super. Only the super's loop changes this list; any task may read it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use kernel::NodeId;
use parking_lot::RwLock;

/// The followers with a stream to this super, by key. Clones share the list.
#[derive(Clone, Debug, Default)]
pub struct ConnectedFollowers {
    by_node: Arc<RwLock<BTreeMap<NodeId, ConnectionInfo>>>,
}

/// One follower's stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionInfo {
    /// When this super accepted the stream, ms since 1970.
    pub since_ms: u64,
    /// When the last valid pong arrived, ms since 1970; `None` = no pong on this stream yet.
    pub last_pong_ms: Option<u64>,
    /// The round trip of that pong, µs.
    pub rtt_us: Option<u32>,
    /// The follower's IP address.
    pub ip: IpAddr,
    /// Its source port.
    pub port: u16,
    /// The `ip:port` of another machine that connects with the same key; `None` = there is none.
    pub same_key: Option<String>,
}

impl ConnectedFollowers {
    /// One follower's stream; `None` when it is not connected here.
    pub fn get(&self, node: &NodeId) -> Option<ConnectionInfo> {
        self.read(|all| all.get(node).cloned())
    }

    /// Whether a follower is connected here.
    pub fn is_connected(&self, node: &NodeId) -> bool {
        self.read(|all| all.contains_key(node))
    }

    /// The number of connected followers.
    pub fn count(&self) -> usize {
        self.read(BTreeMap::len)
    }

    /// The followers whose key a second machine uses, each with that machine's address.
    pub fn same_keys(&self) -> Vec<(NodeId, String)> {
        self.read(|all| all.iter().filter_map(|(node, stream)| Some((*node, stream.same_key.clone()?))).collect())
    }

    /// Reads all streams under one lock.
    pub fn read<T>(&self, reader: impl FnOnce(&BTreeMap<NodeId, ConnectionInfo>) -> T) -> T {
        reader(&self.by_node.read())
    }

    pub fn write<T>(&self, change: impl FnOnce(&mut BTreeMap<NodeId, ConnectionInfo>) -> T) -> T {
        change(&mut self.by_node.write())
    }
}
