//! Native policies of the simulated cluster: strikes for misses, and ten points per round for members that are up.
//! [`Scenario::Shipped`](crate::Scenario::Shipped) runs the built-in policies instead.

mod builtin;

use kernel::model::checks::Transport;
use kernel::model::policies::{Policy, Slot};
use kernel::testing::{NativePolicy, PolicyUpload};

use crate::mirrors::{self, CHECK_HTTP};
use crate::services::REASONS;
use builtin::BuiltinPolicy;

pub(crate) use builtin::{BAN_STRIKES, REWARD_FLAT};

/// Points for a round.
pub const POINTS: i64 = 10;

/// The ban or reward policy of a component.
pub(crate) fn load(component: &[u8]) -> Box<dyn Policy> {
    match BuiltinPolicy::load(component) {
        Some(policy) => Box::new(policy),
        None => Box::new(native(component)),
    }
}

/// The policy of a component, whose bytes are `strikes`, `flat` or `check`, and a version after a space. The module
/// `services` gives the verdicts of a check. Any other component is the text of a [`NativePolicy`].
fn native(component: &[u8]) -> NativePolicy {
    let name = str::from_utf8(component).expect("a component is a text");
    let mut policy = match name.split(' ').next() {
        Some("strikes") => NativePolicy::parse("careful-streak:2,3,5,8"),
        Some("flat") => NativePolicy::parse(&format!("flat:{POINTS},0")),
        Some("check") => NativePolicy::parse("check"),
        _ => NativePolicy::parse(name),
    };
    policy.description.name = name.into();
    if policy.description.transport.is_some() {
        policy.description.transport = Some(Transport::Udp);
        policy.description.reasons = REASONS.map(String::from).into();
    }
    policy
}

pub(crate) fn upload(component: &[u8]) -> PolicyUpload {
    let slot = match component {
        CHECK_HTTP => return mirrors::check_upload(),
        BAN_STRIKES => Slot::Ban,
        REWARD_FLAT => Slot::Reward,
        _ => native(component).slot(),
    };
    PolicyUpload::new(slot, component, load(component).description().clone())
}
