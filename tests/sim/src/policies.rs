//! Native policies of the simulated cluster: strikes for misses, and ten points per round for members that are up.

use kernel::checks::exchange::Transport;
use kernel::testing::{NativePolicy, PolicyUpload};

use crate::services::REASONS;

/// Points for a round.
pub const POINTS: i64 = 10;

/// The policy of a component, whose bytes are `strikes`, `flat` or `check`, and a version after a space. The module
/// `services` gives the verdicts of a check.
pub(crate) fn native(component: &[u8]) -> NativePolicy {
    let name = str::from_utf8(component).expect("a component is a text");
    let mut policy = match name.split(' ').next() {
        Some("strikes") => NativePolicy::parse("careful-streak:2,3,5,8"),
        Some("flat") => NativePolicy::parse(&format!("flat:{POINTS},0")),
        _ => NativePolicy::parse("check"),
    };
    policy.description.name = name.into();
    if policy.description.transport.is_some() {
        policy.description.transport = Some(Transport::Udp);
        policy.description.reasons = REASONS.map(String::from).into();
    }
    policy
}

pub(crate) fn upload(component: &[u8]) -> PolicyUpload {
    let policy = native(component);
    PolicyUpload::new(policy.slot(), component, policy.description)
}
