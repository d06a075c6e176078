//! The wait for the pool at feature levels 5 and 6.

use minicbor::{Decode, Encode};

use crate::RoundId;
use crate::model::checks::damping::legacy::STEADY_ROUNDS;

/// The recent wrong replies of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Relapses {
    /// Number of times that it replied wrongly again after a pass.
    #[n(0)]
    pub count: u8,
    /// The round of its first pass after the last wrong reply; `None` before that pass.
    #[n(1)]
    pub passing_since: Option<RoundId>,
}

impl Relapses {
    /// The first round in which a pass lists the member again: its 1st, 4th, 16th or 64th without a wrong reply.
    pub(crate) fn return_round(self) -> Option<RoundId> {
        let rounds = 4_u64.saturating_pow(self.count.into()).min(STEADY_ROUNDS);
        Some(self.passing_since?.plus(rounds - 1))
    }
}
