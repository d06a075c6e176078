//! The names of each slot in the contract. Checks, and signing with facts about authors, have packages of their own,
//! which import from `policy.wit`.

use kernel::model::policies::Slot;

/// Path of the package of checks, relative to the folder that contains `policy.wit`.
pub const CHECK_WIT: &str = "check/check.wit";
/// The same for the package with facts about authors.
pub const AUTHORS_WIT: &str = "authors/authors.wit";
/// The interface that a signing policy exports in place of its slot's, to get facts about authors.
pub const AUTHORS_INTERFACE: &str = "pingward:authors/signing";

/// The interface that a policy for the slot exports, without a version.
pub const fn interface(slot: Slot) -> &'static str {
    match slot {
        Slot::Reward => "pingward:policy/reward",
        Slot::Ban => "pingward:policy/ban",
        Slot::Signing => "pingward:policy/signing",
        Slot::Check => "pingward:check/check",
    }
}

/// The slot that an exported interface fills.
pub(crate) fn slot_of(name: &str) -> Option<Slot> {
    if name == AUTHORS_INTERFACE {
        return Some(Slot::Signing);
    }
    Slot::ALL.into_iter().find(|slot| interface(*slot) == name)
}

pub fn world(slot: Slot, reads_authors: bool) -> String {
    if reads_authors { "author-policy".into() } else { format!("{slot}-policy") }
}

/// The file that defines the slot's world, for messages.
pub const fn file(slot: Slot) -> &'static str {
    match slot {
        Slot::Reward | Slot::Ban | Slot::Signing => "wit/policy.wit",
        Slot::Check => "wit/check/check.wit",
    }
}

/// Whether a name belongs to one of the contract's packages, or mentions one.
pub(crate) fn is_named_in(name: &str) -> bool {
    name.contains("pingward:policy/") || name.contains("pingward:check/") || name.contains("pingward:authors/")
}

/// Whether an import belongs to WASI. Standard libraries import it even if the policy never calls it.
pub(crate) fn is_wasi(name: &str) -> bool {
    name.starts_with("wasi:")
}
