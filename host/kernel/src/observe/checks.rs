//! Checks of the services that members provide. See `protocol.md#checks`.
//!
//! A follower declares its [`service`](crate::model::checks::service). Each super that it is connected to checks it once a round ([`walk`]), at an
//! address that [`target`] selects and [`filter`] permits. The component in the slot `check` builds the request and
//! grades the reply ([`exchange`](crate::model::checks::exchange)). The results ([`result`](crate::model::checks::result)) travel in the signed partial reports, and [`report`] merges
//! them. [`failure`](crate::model::checks::failure) remembers a service's failed checks, and [`common_cause`] whether other services share them. The
//! [`pool`](crate::rules::checks::pool) lists the endpoints that serve best, and [`damping`](crate::model::checks::damping) keeps flapping ones out.
//!
//! One check is a [`visit`] to every address of a service. At each, it goes from [`hop`] to hop as far as the component's
//! [`instructions`](crate::model::checks::instructions) allow.
//!
//! Invariants: a super's own trouble is never a member's failure. No bytes of a reply leave the super that read them.
//!
//! Not here: sockets, and the engine that runs the component.

use crate::State;
use crate::model::checks::CheckMode;
use crate::model::policies::{PolicyRow, Slot};

pub(crate) mod addresses;
pub mod common_cause;
pub mod expiry;
pub mod exposure;
pub mod files;
pub mod filter;
pub mod hop;
pub mod report;
pub mod secret;
pub mod target;
pub mod visit;
pub mod walk;

#[cfg(test)]
pub(crate) mod tests;

impl State {
    /// The active check; `None` if there is none, or if checks are off.
    pub fn running_check(&self) -> Option<&PolicyRow> {
        self.active(Slot::Check).filter(|_| self.check_mode() != CheckMode::Off).map(|(_, row)| row)
    }
}
