//! A service's failed checks at feature level 6.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::{CommonCause, PATIENCE_ROUNDS};
use crate::RoundId;
use crate::model::checks::failure;
use crate::model::checks::result::Verdict;
use crate::model::members::Member;

/// Whether a failure has a common cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CauseSeen {
    /// No other service has shown the cause.
    Never,
    /// Other services show it now.
    Showing,
    /// They no longer do. The member may catch up through this round.
    Ended(RoundId),
}

/// It is stored as the last excused round.
impl<C> Encode<C> for CauseSeen {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        let round = match *self {
            Self::Never => RoundId(0),
            Self::Showing => RoundId(u64::MAX),
            Self::Ended(until) => until,
        };
        round.encode(encoder, context)
    }
}

impl<'b, C> Decode<'b, C> for CauseSeen {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        Ok(match RoundId::decode(decoder, context)? {
            RoundId(0) => Self::Never,
            RoundId(u64::MAX) => Self::Showing,
            until => Self::Ended(until),
        })
    }
}

impl CauseSeen {
    pub(crate) fn excuses(self, round: RoundId) -> bool {
        match self {
            Self::Never => false,
            Self::Showing => true,
            Self::Ended(until) => round <= until,
        }
    }
}

/// The failures of a service since it last passed, if they are of a kind that can have a common cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Failure {
    /// The first verdict of the current kind.
    #[n(0)]
    pub(crate) verdict: Verdict,
    /// The round of the first failure.
    #[n(1)]
    pub(crate) since: RoundId,
    #[n(2)]
    pub(crate) cause: CauseSeen,
    /// Whether an operator has decided that the failures count.
    #[n(3)]
    pub(crate) is_accepted: bool,
}

impl Failure {
    /// The same failures at feature level 7.
    pub(crate) fn upgraded(self, settled: RoundId) -> failure::Failure {
        let cause = match self.cause {
            CauseSeen::Showing => Some(CommonCause::Showing { since: self.since, measured_ms: 0 }),
            CauseSeen::Ended(until) if until >= settled => Some(CommonCause::Ended { until }),
            CauseSeen::Ended(_) | CauseSeen::Never => None,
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
