//! Detects two machines that connect with one key, for instance because of a copied data folder.
//!
//! The newest stream of a key replaces the one before, which is right for a node that lost its connection or changed
//! its address. Two machines that run at once replace each other repeatedly, each from its earlier address. After
//! [`CHANGES`] replacements the machine that was there first stays. The other one is rejected as long as the first
//! answers.

use std::net::IpAddr;

use kernel::NodeId;

use super::{FollowerLink, FollowerLinks};

/// The address of a machine and the port that it declares.
pub(super) type Endpoint = (IpAddr, u16);

/// After this number of changes between the same two addresses, it is certain that there are two machines. A node whose
/// connection breaks changes its address once.
const CHANGES: u32 = 4;
/// The count of changes starts again if the address does not change for this time, µs.
const COUNT_EXPIRY_US: u64 = 60_000_000;
/// Rounds without an answer after which the first machine is considered gone.
const SILENT_ROUNDS: u64 = 3;
/// Once two machines are certain, the second one is forgotten if it does not connect for this time, µs.
const DUPLICATE_EXPIRY_US: u64 = 300_000_000;

/// Two addresses that use one key.
#[derive(Clone, Copy, Debug)]
pub(super) struct DuplicateKey {
    /// The address that connected first.
    first: Endpoint,
    other: Endpoint,
    changes: u32,
    /// When the key last changed address or was rejected, µs of the loop's clock.
    last_us: u64,
}

impl DuplicateKey {
    const fn is_proven(&self) -> bool {
        self.changes >= CHANGES
    }

    const fn is_recent(&self, now_us: u64) -> bool {
        now_us.saturating_sub(self.last_us) < if self.is_proven() { DUPLICATE_EXPIRY_US } else { COUNT_EXPIRY_US }
    }
}

impl FollowerLinks {
    /// Records that a stream replaced an open one of the same key.
    pub(super) fn record_replacement(&mut self, (node, before): (NodeId, &FollowerLink), now: Endpoint, now_us: u64) {
        let before = (before.ip, before.declared_port);
        if before == now {
            return;
        }

        let new = DuplicateKey { first: before, other: now, changes: 0, last_us: now_us };
        let duplicate = self.duplicate_keys.entry(node).or_insert(new);
        if duplicate.is_recent(now_us) && [(before, now), (now, before)].contains(&(duplicate.first, duplicate.other)) {
            duplicate.changes = duplicate.changes.saturating_add(1);
            duplicate.last_us = now_us;
        } else {
            *duplicate = DuplicateKey { changes: 1, ..new };
        }

        if duplicate.changes == CHANGES {
            tracing::warn!(
                %node,
                first = %endpoint_text(duplicate.first),
                other = %endpoint_text(duplicate.other),
                "two machines connect with the same key; the first one stays, the other one is rejected while the \
                 first answers"
            );
        }
    }

    /// Forgets the replacements that are too old to count. If the key has a stream, [`Self::same_key`] forgets a proven
    /// duplicate, because it must also withdraw the warning.
    pub fn forget_replacements(&mut self, now_us: u64) {
        self.duplicate_keys.retain(|node, duplicate| {
            duplicate.is_recent(now_us) || duplicate.is_proven() && self.links.contains_key(node)
        });
    }

    /// Checks whether a hello comes from a second machine with the key of an attached follower that answers pings. If
    /// so, returns the address of that follower.
    pub fn check_duplicate(&mut self, node: &NodeId, from: Endpoint, now_us: u64, interval_us: u64) -> Option<String> {
        let link = self.links.get(node)?;
        let duplicate = self.duplicate_keys.get_mut(node).filter(|duplicate| duplicate.is_proven())?;
        let silent_us = now_us.saturating_sub(link.answered_us);
        let answers = silent_us < interval_us.saturating_mul(SILENT_ROUNDS);
        if (link.ip, link.declared_port) != duplicate.first || from != duplicate.other || !answers {
            return None;
        }

        duplicate.last_us = now_us;
        Some(endpoint_text(duplicate.first))
    }

    /// The address of another machine that connects with this node's key; `None` once that machine has stopped trying.
    /// Also publishes the result in the list of connected followers.
    pub fn same_key(&mut self, node: &NodeId, now_us: u64) -> Option<String> {
        let duplicate = self.duplicate_keys.get(node).filter(|duplicate| duplicate.is_proven())?;
        let from = duplicate.is_recent(now_us).then(|| endpoint_text(duplicate.other));
        if from.is_none() {
            self.duplicate_keys.remove(node);
        }

        self.streams.write(|all| {
            if let Some(connected) = all.get_mut(node) {
                connected.same_key.clone_from(&from);
            }
        });
        from
    }
}

fn endpoint_text((ip, port): Endpoint) -> String {
    std::net::SocketAddr::new(ip, port).to_string()
}

#[cfg(test)]
mod tests {
    use super::super::tests::link;
    use super::*;

    const SECOND: u64 = 1_000_000;

    fn at(port: u16) -> Endpoint {
        (IpAddr::from([127, 0, 0, 1]), port)
    }

    /// Attaches from each port in turn, a second apart. Returns the time after the last one.
    fn attach(attached: &mut FollowerLinks, node: NodeId, ports: &[u16]) -> u64 {
        let mut now_us = SECOND;
        for port in ports {
            let (mut link, _end) = link(now_us, *port);
            link.answered_us = now_us;
            attached.attach(node, link, now_us / 1_000);
            now_us += SECOND;
        }
        now_us
    }

    #[test]
    fn the_first_of_two_machines_with_one_key_stays() {
        let node = NodeId([1; 32]);
        let mut attached = FollowerLinks::default();
        let now_us = attach(&mut attached, node, &[7101, 7102, 7101, 7102]);
        assert_eq!(attached.check_duplicate(&node, at(7101), now_us, SECOND), None);

        let now_us = now_us + attach(&mut attached, node, &[7101]) - SECOND;
        assert_eq!(attached.same_key(&node, now_us), Some("127.0.0.1:7102".into()));
        attached.record_pong(&node, 0, now_us);
        assert_eq!(attached.check_duplicate(&node, at(7102), now_us, SECOND), Some("127.0.0.1:7101".into()));
        assert_eq!(attached.check_duplicate(&node, at(7101), now_us, SECOND), None, "the first one may connect again");

        let later_us = now_us + 3 * SECOND;
        assert_eq!(
            attached.check_duplicate(&node, at(7102), later_us, SECOND),
            None,
            "the first one stopped answering"
        );
        assert_eq!(attached.same_key(&node, later_us + DUPLICATE_EXPIRY_US), None, "the second one has given up");
    }

    #[test]
    fn a_node_that_moves_or_reconnects_is_no_duplicate() {
        for ports in [&[7101; 9][..], &[7101, 7102], &[7101, 7102, 7103, 7104, 7105, 7106], &[7101, 7102, 7101, 7102]] {
            let node = NodeId([1; 32]);
            let mut attached = FollowerLinks::default();
            let now_us = attach(&mut attached, node, ports);
            assert_eq!(attached.same_key(&node, now_us), None, "{ports:?}");
            assert_eq!(attached.check_duplicate(&node, at(7102), now_us, SECOND), None, "{ports:?}");
        }
    }
}
