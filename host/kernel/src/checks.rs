//! Checks of the services that members provide. See `protocol.md#checks`.
//!
//! A follower declares its [`service`]. Each super that it is connected to checks it once a round ([`walk`]), at an
//! address that [`target`] selects and [`filter`] permits. The component in the slot `check` builds the request and
//! grades the reply ([`exchange`]). The results ([`result`]) travel in the signed partial reports, and [`report`] merges
//! them. [`failure`] remembers a service's failed checks, and [`common_cause`] whether other services share them. The
//! [`pool`] lists the endpoints that serve best, and [`damping`] keeps flapping ones out.
//!
//! One check is a [`visit`] to every address of a service. At each, it goes from [`hop`] to hop as far as the component's
//! [`instructions`] allow.
//!
//! Invariants: a super's own trouble is never a member's failure. No bytes of a reply leave the super that read them.
//!
//! Not here: sockets, and the engine that runs the component.

use core::fmt;

use minicbor::{Decode, Encode};

use crate::policies::PolicyRow;
use crate::policies::interface::Slot;
use crate::{Feature, State};

pub(crate) mod addresses;
pub mod certificate;
pub mod common_cause;
pub mod damping;
pub mod exchange;
pub mod exposure;
pub mod failure;
pub mod files;
pub mod filter;
pub(crate) mod finding;
pub mod hop;
pub mod instructions;
pub mod ipv6;
pub mod pool;
pub mod pool_basis;
pub mod report;
pub mod result;
pub mod secret;
pub mod service;
mod settle;
pub mod spot;
pub mod target;
pub mod visit;
pub mod walk;

#[cfg(test)]
pub(crate) mod tests;

/// What checks do: the setting `checks.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
#[cbor(index_only)]
pub enum CheckMode {
    /// No checks run.
    #[default]
    #[n(0)]
    Off,
    /// Policies can read the results as extra columns.
    #[n(1)]
    Observe,
    /// A member is up only if it answers and passes.
    #[n(2)]
    Enforce,
}

impl CheckMode {
    /// The names, in the order of the setting's numbers.
    pub const NAMES: [&str; 3] = ["off", "observe", "enforce"];

    /// The mode of the setting's number.
    pub const fn from_number(number: u64) -> Self {
        match number {
            0 => Self::Off,
            1 => Self::Observe,
            _ => Self::Enforce,
        }
    }

    /// The name in the config file and the API.
    pub const fn name(self) -> &'static str {
        let [off, observe, enforce] = Self::NAMES;
        match self {
            Self::Off => off,
            Self::Observe => observe,
            Self::Enforce => enforce,
        }
    }
}

impl fmt::Display for CheckMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl State {
    /// The mode of the round after the last settled one. A single super can have the setting before it has feature level 5.
    pub fn check_mode(&self) -> CheckMode {
        if self.has(Feature::Checks) { self.meta.settings.check_mode() } else { CheckMode::Off }
    }

    /// The active check; `None` if there is none, or if checks are off.
    pub fn running_check(&self) -> Option<&PolicyRow> {
        self.active(Slot::Check).filter(|_| self.check_mode() != CheckMode::Off).map(|(_, row)| row)
    }
}
