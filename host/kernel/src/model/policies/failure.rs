//! The faults of a slot's policies, and their use of fuel.

use minicbor::{Decode, Encode};

use super::interface::fault::FaultKind;
use crate::{Digest, RoundId, Settings};

/// The latest fault of one kind that a policy has had.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PolicyFailure {
    #[n(0)]
    pub policy: Digest,
    /// The policy's name, copied because a replaced policy is dropped later.
    #[n(1)]
    pub name: String,
    /// `None` for a signing policy, because a seal does not contain the kind.
    #[n(2)]
    pub kind: Option<FaultKind>,
    /// The round of the fault; for a signing policy, the last settled round at the seal.
    #[n(3)]
    pub round: RoundId,
    /// The cluster's time at the settlement of that round.
    #[n(4)]
    pub time_ms: u64,
    /// Whether a fault of this kind made the cluster replace the policy, which happens only below feature level 16.
    #[n(5)]
    pub caused_rollback: bool,
    /// The series that ends with this fault. `None` for a signing policy, and below feature level 16.
    #[n(6)]
    pub series: Option<FaultSeries>,
}

/// Faults of any kind, each of which came while the one before was still [recent](crate::State::recent_failure).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FaultSeries {
    #[n(0)]
    pub first_round: RoundId,
    /// Number of rounds with a fault.
    #[n(1)]
    pub rounds: u64,
}

/// The fuel of one call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FuelUse {
    #[n(0)]
    pub round: RoundId,
    #[n(1)]
    pub fuel: u64,
    /// The members of the call, on which its limit depends.
    #[n(2)]
    pub members: u64,
}

impl FuelUse {
    pub fn limit(self, settings: &Settings) -> u64 {
        settings.policy_limits().scaled(self.members, 0, 0).fuel
    }

    /// The share of the limit, rounded down.
    pub fn percent(self, settings: &Settings) -> u64 {
        self.fuel.saturating_mul(100) / self.limit(settings).max(1)
    }
}
