//! The names of each slot in the contract. Checks have a package of their own, which imports `log` from the other.

use kernel::policies::decide::Slot;

/// Path of the package of checks, relative to the folder that contains `policy.wit`.
pub(crate) const CHECK_WIT: &str = "check/check.wit";

/// The interface that a policy for the slot exports, without a version.
pub(crate) const fn interface(slot: Slot) -> &'static str {
    match slot {
        Slot::Reward => "pingward:policy/reward",
        Slot::Ban => "pingward:policy/ban",
        Slot::Signing => "pingward:policy/signing",
        Slot::Check => "pingward:check/check",
    }
}

pub(crate) fn world(slot: Slot) -> String {
    format!("{slot}-policy")
}

/// The file that defines the slot's world, for messages.
pub(crate) const fn file(slot: Slot) -> &'static str {
    match slot {
        Slot::Reward | Slot::Ban | Slot::Signing => "wit/policy.wit",
        Slot::Check => "wit/check/check.wit",
    }
}

/// Whether a name belongs to one of the contract's packages, or mentions one.
pub(crate) fn is_named_in(name: &str) -> bool {
    name.contains("pingward:policy/") || name.contains("pingward:check/")
}
