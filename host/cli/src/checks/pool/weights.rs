//! Scales the label `weight` for load balancers.

use super::format::Target;

/// HAProxy allows no more. nginx does, but after a failure it restores a server's weight by only 1 per request.
const MAX_WEIGHT: u64 = 256;

/// Each target with its weight, if it has one. The proportions stay as far as the range allows.
pub fn with_weights(targets: &[Target]) -> impl Iterator<Item = (&Target, Option<u64>)> {
    let heaviest = targets.iter().filter_map(|target| target.server.weight).map(u64::from).fold(MAX_WEIGHT, u64::max);
    let scale = move |weight: u32| ((u64::from(weight) * MAX_WEIGHT + heaviest / 2) / heaviest).max(1);
    targets.iter().map(move |target| (target, target.server.weight.map(scale)))
}
