//! Divides the open files of a super among its followers, its other peers, its API and its own files.

use super::http_gate::HttpLimits;
use super::{Limits, MIN_CONNECTIONS, OWN_DESCRIPTORS};

/// Connections that followers' streams leave free: for supers, validators, bootstrap nodes, records and handshakes. A
/// full super also needs them to tell a follower that it must go to another super.
const OTHER_CONNECTIONS: usize = 1_024;

/// What a super's listener for nodes can serve.
#[derive(Clone, Copy, Debug)]
pub struct Capacity {
    /// Most attached followers.
    pub followers: usize,
    pub limits: Limits,
}

impl Capacity {
    /// The capacity for `max_followers`, or for as many as fit into a process that may open `descriptors` files.
    pub fn new(max_followers: u64, descriptors: u64) -> Self {
        let available = peer_descriptors(descriptors);
        let others = OTHER_CONNECTIONS.min(available / 4);
        let followers = (available - others).min(usize::try_from(max_followers).unwrap_or(usize::MAX));
        Self { followers, limits: Limits { connections: followers + others, ..Limits::GRPC } }
    }
}

/// A limit of open files that suffices for a super with this many followers.
pub const fn descriptors_for(followers: u64) -> u64 {
    followers.saturating_add(OWN_DESCRIPTORS + (OTHER_CONNECTIONS + HttpLimits::REST.connections) as u64)
}

/// How to get the open files for this many followers.
pub fn raise_hint(followers: u64) -> String {
    format!("raise it to {} (LimitNOFILE= in a systemd unit, or `ulimit -Hn`)", descriptors_for(followers))
}

/// The part of the open files that is reserved for clients of the API.
pub fn rest_descriptors(descriptors: u64) -> usize {
    HttpLimits::REST.connections.min(usize::try_from(descriptors / 8).unwrap_or(usize::MAX))
}

/// The limits of the REST listener in a process that may open `descriptors` files.
pub fn rest_limits(descriptors: u64) -> HttpLimits {
    HttpLimits { connections: rest_descriptors(descriptors).max(MIN_CONNECTIONS), ..HttpLimits::REST }
}

/// The part of the open files that remains for connections with nodes and their services.
pub fn peer_descriptors(descriptors: u64) -> usize {
    Limits { connections: usize::MAX, ..Limits::GRPC }.capped_to(descriptors, rest_descriptors(descriptors)).connections
}

#[cfg(test)]
mod tests {
    use kernel::base::limits::{SUPER_FOLLOWERS, VALIDATORS};

    use super::*;

    #[test]
    fn the_recommended_limit_of_open_files_suffices() {
        for wanted in [1, 500, 2_000, 20_000, SUPER_FOLLOWERS] {
            for descriptors in [descriptors_for(wanted), u64::MAX] {
                assert_eq!(Capacity::new(wanted, descriptors).followers as u64, wanted);
            }
        }
        assert_eq!(descriptors_for(SUPER_FOLLOWERS), 127_280);
        assert_eq!(Capacity::new(SUPER_FOLLOWERS, 127_279).followers, 124_999);
    }

    #[test]
    fn followers_leave_open_files_for_other_nodes_the_api_and_the_super() {
        for descriptors in [1_024, 4_096, 20_000, 65_536, 524_288] {
            let Capacity { followers, limits } = Capacity::new(SUPER_FOLLOWERS, descriptors);
            assert!(limits.connections - followers >= 2 * VALIDATORS, "{descriptors}");
            let used = (limits.connections + rest_descriptors(descriptors)) as u64 + OWN_DESCRIPTORS;
            assert!(used <= descriptors, "{descriptors}");
        }
        assert_eq!(Capacity::new(SUPER_FOLLOWERS, 0).followers, 12);
    }
}
