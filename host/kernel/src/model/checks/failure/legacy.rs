//! A service's failed checks at feature level 6.

use minicbor::{Decode, Encode};

use super::{CommonCause, PATIENCE_ROUNDS};
use crate::RoundId;
use crate::model::checks::failure;
use crate::model::checks::result::Verdict;
use crate::model::members::Member;

/// The end of an excuse whose cause still shows.
pub(crate) const OPEN_END: RoundId = RoundId(u64::MAX);

/// The failures of a service since it last passed, if they are of a kind that can have a common cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Failure {
    /// The first verdict of the current kind.
    #[n(0)]
    pub(crate) verdict: Verdict,
    /// The round of the first failure.
    #[n(1)]
    pub(crate) since: RoundId,
    /// The last round that is excused; 0 = none.
    #[n(2)]
    pub(crate) excused_until: RoundId,
    /// Whether an operator has decided that the failures count.
    #[n(3)]
    pub(crate) is_accepted: bool,
}

impl Failure {
    /// The same failures at feature level 7.
    pub(crate) fn upgraded(self, settled: RoundId) -> failure::Failure {
        let cause = match self.excused_until {
            OPEN_END => Some(CommonCause::Showing { since: self.since, measured_ms: 0 }),
            until if until >= settled => Some(CommonCause::Ended { until }),
            _ => None,
        };
        let is_own = self.is_accepted || cause.is_none() && settled.since(self.since) >= PATIENCE_ROUNDS.into();

        failure::Failure {
            since: self.since,
            cause,
            is_own,
            is_accepted: self.is_accepted,
            has_replied: self.verdict.is_by_component(),
            is_witnessed: false,
        }
    }

    pub(crate) fn of(member: &Member) -> Option<Self> {
        member.profile.service.as_ref()?.legacy_failure
    }
}
