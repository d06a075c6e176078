//! The five standings, and the changes between them.
//!
//! `good → warned → suspended (pinged, not paid) → banned(until) → probation → good`. The ban policy can set good,
//! warned, suspended and banned. It cannot lift a ban or shorten a probation; it can only exclude a member on probation
//! again. See `protocol.md#standing`.

use minicbor::{Decode, Encode};

crate::named_enum! {
    /// A member's standing. The numbers are the codes in the policies' column.
    #[derive(PartialOrd, Ord, Default, Encode, Decode)]
    #[cbor(index_only)]
    pub enum Standing {
        /// No restrictions. The member may have strikes.
        #[default]
        #[n(0)]
        Good = "good",
        /// A warning without other effects: the member is pinged and paid.
        #[n(1)]
        Warned = "warned",
        /// Still in the queue and pinged, but not paid.
        #[n(2)]
        Suspended = "suspended",
        /// Out of the queue. The member is disconnected, and its hellos are rejected until the ban ends.
        #[n(3)]
        Banned = "banned",
        /// Returned to the queue after a ban; pinged and paid.
        #[n(4)]
        Probation = "probation",
    }
}

impl Standing {
    /// The code in the policies' column.
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// The standing that a ban policy's code asks for; `None` for probation and unknown codes.
    pub const fn from_policy(code: u8) -> Option<Self> {
        match code {
            0 => Some(Self::Good),
            1 => Some(Self::Warned),
            2 => Some(Self::Suspended),
            3 => Some(Self::Banned),
            _ => None,
        }
    }

    /// Good, warned and probation are paid. A member that ends a round suspended or banned gets nothing for it.
    pub const fn is_paid(self) -> bool {
        matches!(self, Self::Good | Self::Warned | Self::Probation)
    }

    /// Suspended or banned. The guardrails limit how many members a policy excludes in this way.
    pub const fn is_excluded(self) -> bool {
        !self.is_paid()
    }

    /// Whether this standing is worse for the member. Probation is as good as good standing.
    pub fn is_worse_than(self, other: Self) -> bool {
        let rank = |standing| if standing == Self::Probation { Self::Good } else { standing };
        rank(self) > rank(other)
    }

    /// The next standing if the policy asks for `wanted`. For a member on probation, good and warned apply only if
    /// `probation_over`. Suspended and banned apply at once.
    #[must_use]
    pub const fn after(self, wanted: Self, probation_over: bool) -> Self {
        match (self, wanted) {
            (Self::Probation, Self::Good | Self::Warned) if !probation_over => Self::Probation,
            _ => wanted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probation_ends_only_when_its_rounds_are_over_or_the_policy_excludes_the_member() {
        use Standing::{Banned, Good, Probation, Suspended, Warned};
        for (from, wanted, over, after) in [
            (Probation, Good, false, Probation),
            (Probation, Warned, false, Probation),
            (Probation, Good, true, Good),
            (Probation, Suspended, false, Suspended),
            (Probation, Banned, false, Banned),
            (Suspended, Good, false, Good),
            (Good, Banned, false, Banned),
        ] {
            assert_eq!(from.after(wanted, over), after, "{from} {wanted} {over}");
        }
    }
}
