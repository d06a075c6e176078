//! The order of a mirror list. Most clients take the first line, so the order decides who gets the traffic.

use kernel::Digest;

use super::server::Server;

const DAY_MS: u64 = 86_400_000;

/// A random order that stays the same on one machine for one day.
#[derive(Clone, Debug, Default)]
pub struct Order {
    seed: String,
}

impl Order {
    /// `now_ms` is the time since 1970.
    pub fn new(machine: &str, now_ms: u64) -> Self {
        Self { seed: format!("{machine} {}", now_ms / DAY_MS) }
    }

    /// Lower ranks come first. This is weighted rendezvous hashing: a member's chance to come first is proportional to its
    /// weight, and its rank does not depend on the other members.
    pub(super) fn rank(&self, server: &Server) -> u64 {
        let Digest([a, b, c, d, ..]) = Digest::of(format!("{} {}", self.seed, server.node).as_bytes());
        let uniform = (f64::from(u32::from_be_bytes([a, b, c, d])) + 0.5) / (f64::from(u32::MAX) + 1.0);
        // The bits of positive numbers have the same order as the numbers.
        (-uniform.ln() / f64::from(server.weight.unwrap_or(1))).to_bits()
    }
}
