//! When a member was last seen, and for how long it has been away.

use minicbor::{Decode, Encode};

use crate::model::rounds::{ConditionCounts, RoundFacts};
use crate::{MemberNumber, RoundRecord};

/// A member's stopwatch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct TimeAway {
    #[n(0)]
    pub is_running: bool,
    /// The measured time. While the stopwatch runs, this is the clock minus that time, which then stays the same.
    #[n(1)]
    pub ms: u64,
}

impl TimeAway {
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }

    /// Starts or stops the stopwatch.
    pub(crate) const fn toggled(self, clock_ms: u64) -> Self {
        Self { is_running: !self.is_running, ms: clock_ms.saturating_sub(self.ms) }
    }
}

/// What the supers saw of a member, from feature level 7 on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct LastSeen {
    /// Its last round in the queue; unobserved from its entry until its first round.
    #[n(0)]
    pub facts: RoundFacts,
    /// When the last round in which it served was settled, ms since 1970; 0 = never.
    #[n(1)]
    pub served_ms: u64,
}

/// The facts in the record of a round.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct RecordedFacts {
    /// The members that have served lately, without retired and expelled ones. If there is none, those that have ever
    /// served, so that a long outage stays visible.
    #[n(0)]
    pub network: ConditionCounts,
    /// The members that neither served nor were simply [out](crate::model::rounds::Condition::Out), in order of number.
    #[n(1)]
    pub others: Vec<(MemberNumber, RoundFacts)>,
    /// All members without retired, expelled and dropped ones, also those that never served. `None` below feature level 8.
    #[n(2)]
    pub all: Option<ConditionCounts>,
    /// The length of the round, ms, which is its weight in every uptime. `None` below feature level 15.
    #[n(3)]
    pub length_ms: Option<u32>,
}

impl RoundRecord {
    /// Whether a member failed a check that counted in this round.
    pub fn has_failed_check(&self, member: MemberNumber) -> bool {
        self.failed_checks.as_ref().is_some_and(|failed| failed.binary_search(&member).is_ok())
    }
}
