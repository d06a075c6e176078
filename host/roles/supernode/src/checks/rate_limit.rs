//! Limits the checks that people ask for, so that nobody can make a super flood a service.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use kernel::NodeId;

const WINDOW: Duration = Duration::from_secs(60);
/// Most checks of one node in a window.
const CHECKS_PER_NODE: u32 = 6;
/// Most nodes with checks in a window.
const NODES: usize = 256;

/// A request over the limit.
#[derive(Debug, thiserror::Error)]
#[error("the limit is {CHECKS_PER_NODE} checks a minute for each of {NODES} nodes; retry in {retry_s} s")]
pub struct OverLimit {
    pub retry_s: u64,
}

/// The checks of each node in the current window.
pub(super) struct RateLimit {
    since: Instant,
    checks: BTreeMap<NodeId, u32>,
}

impl RateLimit {
    pub(super) const fn new(now: Instant) -> Self {
        Self { since: now, checks: BTreeMap::new() }
    }

    pub(super) fn admit(&mut self, node: NodeId, now: Instant) -> Result<(), OverLimit> {
        if self.checks.is_empty() || now.duration_since(self.since) >= WINDOW {
            *self = Self::new(now);
        }

        let is_over = match self.checks.get(&node) {
            Some(checks) => *checks >= CHECKS_PER_NODE,
            None => self.checks.len() >= NODES,
        };
        if is_over {
            return Err(OverLimit { retry_s: WINDOW.as_secs() - now.duration_since(self.since).as_secs() });
        }

        *self.checks.entry(node).or_default() += 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_are_limited_for_each_node_and_for_all_nodes_until_the_window_ends() {
        let start = Instant::now();
        let mut limit = RateLimit::new(start);
        let later = start + Duration::from_secs(20);
        let first = NodeId([0; 32]);
        let other = NodeId(std::array::from_fn(|at| at as u8));

        (0..CHECKS_PER_NODE).for_each(|_| limit.admit(first, start).unwrap());
        assert_eq!(limit.admit(first, later).unwrap_err().retry_s, 40);

        (1..NODES).for_each(|key| limit.admit(NodeId([key as u8; 32]), later).unwrap());
        assert!(limit.admit(other, later).is_err());
        assert!(limit.admit(first, start + WINDOW).is_ok() && limit.admit(other, start + WINDOW).is_ok());
    }
}
