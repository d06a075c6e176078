//! The results of spot checks, which one super makes outside of the rounds.

use minicbor::{Decode, Encode};

use super::pool::PASS_ROUNDS;
use super::report::PartialChecks;
use super::result::{CheckOutcome, CheckResult};
use super::service::Endpoint;
use crate::model::members::Member;
use crate::{Digest, Ip, NodeId, RoundId, Seat};

/// See [`Command::SpotChecks`](crate::Command::SpotChecks).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SpotChecks {
    /// The super that checked.
    #[n(0)]
    pub via: Option<NodeId>,
    /// The component and config that checked.
    #[n(1)]
    pub policy: Digest,
    #[n(2)]
    pub results: Vec<SpotResult>,
    /// Time set by the leader, ms since 1970.
    #[n(3)]
    pub now_ms: u64,
}

/// One member's part of [`SpotChecks`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SpotResult {
    #[n(0)]
    pub node: NodeId,
    /// The endpoint that was checked. The member may have another one by now.
    #[n(1)]
    pub endpoint: Endpoint,
    #[n(2)]
    pub result: CheckResult,
    /// The address that was tried, unless the cluster knows it already.
    #[n(3)]
    pub(crate) address: Option<Ip>,
    /// Likewise, the IPv6 address at which a name passed.
    #[n(4)]
    pub(crate) ipv6: Option<Ip>,
}

impl SpotResult {
    /// The result at a position of a walk; `None` unless the published endpoint was checked.
    pub fn of(node: NodeId, endpoint: Endpoint, checks: &PartialChecks, at: usize) -> Option<Self> {
        let columns = &checks.columns;
        let result = columns.get(at).filter(|_| !checks.unpublished.contains(&(at as u32)))?;
        let ipv6 = columns.ipv6.as_ref().and_then(|ipv6| ipv6.address(at));
        Some(Self { node, endpoint, result, address: columns.address(at), ipv6 })
    }
}

/// The last spot check of a member's endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SpotCheck {
    /// The last settled round at that time. A repetition keeps it, so that one super cannot overrule the rounds for long.
    #[n(0)]
    pub(crate) after: RoundId,
    #[n(1)]
    pub(crate) status: Status,
    /// When it was stored, ms since 1970.
    #[n(2)]
    pub time_ms: u64,
    #[n(3)]
    pub seat: Seat,
    #[n(4)]
    pub policy: Digest,
    #[n(5)]
    pub result: CheckResult,
    #[n(6)]
    pub(crate) repetitions: u8,
}

impl SpotCheck {
    pub const fn outcome(&self) -> CheckOutcome {
        self.result.verdict.outcome
    }

    /// Whether a round with this base has surely checked the member later.
    pub(crate) fn precedes(&self, base: RoundId) -> bool {
        self.after < base
    }

    /// What remains of it after a round in which the member had this outcome.
    pub(crate) fn after_round(self, outcome: CheckOutcome, has_place: bool, base: RoundId) -> Option<Self> {
        use CheckOutcome::{Failed, Passed, Unknown};
        let status = match (self.outcome(), outcome) {
            (Passed, Failed) | (Failed, Passed) if !self.precedes(base) => Status::Disputed,
            _ if !self.precedes(base) => self.status,
            (Passed, Passed) if !has_place => Status::Confirmed,
            (Unknown, Unknown) => Status::Confirmed,
            (Passed | Failed, Unknown) if base.since(self.after) < PASS_ROUNDS => self.status,
            _ => return None,
        };
        Some(Self { status, ..self })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Status {
    #[n(0)]
    Latest,
    /// It got no answer, or a round that may be older disagrees. The result applies until the check is repeated.
    #[n(1)]
    Disputed,
    /// A later round had the same outcome, and people read that. A pass still spares the member its
    /// [wait](super::damping), and a check without a verdict is not repeated.
    #[n(2)]
    Confirmed,
}

impl Member {
    pub(crate) fn stored_spot_check(&self) -> Option<&SpotCheck> {
        self.profile.service.as_deref()?.spot.as_ref()
    }
}
