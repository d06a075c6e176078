//! The wait for the pool at feature levels 7 to 11, which grows fourfold with each failure.

use minicbor::{Decode, Encode};

use super::{Damping, FORGET_ROUNDS, MAX_REMEMBERED_ROUNDS};
use crate::model::checks::finding::Finding;
use crate::{Feature, FeatureLevel, RoundId, Settings};

/// The [period](Settings::period_rounds) without a failure after which a member's earlier ones are forgotten.
/// No wait has more rounds.
pub(crate) const STEADY_ROUNDS: u64 = 64;
/// Longest wait, ms.
const MAX_WAIT_MS: u64 = 3_600_000;

/// The recent failures of a member that the other members did not share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Backoff {
    /// Number of times that it passed again after such a failure.
    #[n(0)]
    pub(crate) recoveries: u8,
    /// The round of the last of these passes.
    #[n(1)]
    pub(crate) recovered: RoundId,
    /// Whether it has failed since. That counts only at its next pass, because a failure can turn out to be shared.
    #[n(2)]
    pub(crate) is_failing: bool,
    /// Whether the service sent no reply in that failure.
    #[n(3)]
    pub(crate) was_silent: bool,
}

impl Backoff {
    pub(crate) fn after(
        before: Option<Self>,
        finding: Finding,
        round: RoundId,
        level: FeatureLevel,
        settings: &Settings,
    ) -> Option<Self> {
        match finding {
            Finding::Passed { .. } => before?.after_pass(round, level, settings),
            Finding::Shared(_) | Finding::CatchingUp { .. } => {
                before?.after_shared_failure(finding.has_reply(), round, level, settings)
            }
            Finding::Failed { has_reply, .. } => {
                Some(Self { is_failing: true, was_silent: !has_reply, ..before.unwrap_or_default() })
            }
            Finding::Gone | Finding::NoResult => before,
        }
    }

    fn after_pass(self, round: RoundId, level: FeatureLevel, settings: &Settings) -> Option<Self> {
        if self.is_failing {
            return Some(Self { recoveries: self.recoveries.saturating_add(1), recovered: round, ..Self::default() });
        }

        let steady_rounds =
            if level.has(Feature::FittedPeriods) { settings.period_rounds(STEADY_ROUNDS) } else { STEADY_ROUNDS };
        if round.since(self.recovered) >= steady_rounds {
            return None;
        }
        Some(self)
    }

    fn after_shared_failure(
        self,
        has_reply: bool,
        round: RoundId,
        level: FeatureLevel,
        settings: &Settings,
    ) -> Option<Self> {
        // While the origin is stopped, a reply is the only recovery that a port can show.
        if has_reply && self.was_silent {
            return self.after_pass(round, level, settings);
        }
        if self.recoveries == 0 {
            return None;
        }
        Some(Self { is_failing: false, was_silent: false, ..self })
    }

    pub(crate) const fn is_failing(self) -> bool {
        self.is_failing
    }

    /// The first round in which it may be in the pool again: the 1st, 4th, 16th or 64th since its recovery.
    pub(crate) fn return_round(self, settings: &Settings) -> RoundId {
        let rounds = self.wait_rounds().min(MAX_WAIT_MS / settings.interval_ms.max(1));
        self.recovered.plus(rounds.saturating_sub(1))
    }

    fn wait_rounds(self) -> u64 {
        4_u64.saturating_pow(self.recoveries.saturating_sub(1).into()).min(STEADY_ROUNDS)
    }

    /// The record of today's rule with which the member returns in the same round, or after that rule's longest wait.
    pub(crate) fn upgraded(self, settled: RoundId) -> Damping {
        let remembered_rounds = match self.recoveries {
            0 => 0,
            1 => FORGET_ROUNDS,
            _ => FORGET_ROUNDS.saturating_add(self.wait_rounds()).min(MAX_REMEMBERED_ROUNDS),
        };
        Damping {
            remembered_rounds,
            recovered: self.recovered,
            failing_since: self.is_failing.then_some(settled),
            was_silent: self.was_silent,
            partial_rounds: None,
            had_wrong_content: false,
        }
    }
}
