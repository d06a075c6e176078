//! What the checks of a round show about a member's place in the pool.

use super::damping::FailedShare;
use super::failure::Symptom;
use crate::Ip;

/// Of the addresses that passed, IPv4 comes first, because every client reaches it, and then the published one.
pub(crate) fn preferred(passed: impl Iterator<Item = Ip>, known: Option<Ip>) -> Option<Ip> {
    passed.min_by_key(|ip| (matches!(ip, Ip::V6(_)), Some(*ip) != known))
}

pub(crate) fn preferred_ipv6(passed: impl Iterator<Item = Ip>, known: Option<Ip>) -> Option<Ip> {
    preferred(passed.filter(|ip| matches!(ip, Ip::V6(_))), known)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// `ip` is the address for its [`PoolPlace`](super::pool::PoolPlace). Its port may have been closed for some supers.
    Passed { ip: Option<Ip>, failed: FailedShare },
    /// It was working, and fails together with most others.
    Shared(Symptom),
    /// It failed together with most others, and these have recovered, or it did so at another address than its last.
    CatchingUp { has_reply: bool },
    /// It failed alone, is to blame for its silence, or has [wrong content](crate::observe::checks::common_cause::Evidence::is_wrong_content).
    Failed { has_reply: bool, has_wrong_content: bool, failed: FailedShare },
    /// It has left the queue, or has no service.
    Gone,
    /// Includes a failure that the supers' links may have caused.
    NoResult,
}

impl Finding {
    pub(crate) const fn failed(has_reply: bool) -> Self {
        Self::Failed { has_reply, has_wrong_content: false, failed: FailedShare::WHOLE }
    }

    /// What the pool remembers of the finding in a window of maintenance.
    pub(crate) const fn without_failure(self) -> Self {
        match self {
            Self::Passed { ip, .. } => Self::Passed { ip, failed: FailedShare::NONE },
            Self::Failed { .. } => Self::NoResult,
            Self::Shared(_) | Self::CatchingUp { .. } | Self::Gone | Self::NoResult => self,
        }
    }

    /// Whether the component could grade a reply of the service.
    pub(crate) fn has_reply(self) -> bool {
        match self {
            Self::Passed { .. } => true,
            Self::Shared(symptom) => symptom != Symptom::NoReply,
            Self::CatchingUp { has_reply } | Self::Failed { has_reply, .. } => has_reply,
            Self::Gone | Self::NoResult => false,
        }
    }
}
