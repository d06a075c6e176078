//! The mode of the checks, and what a spot check has seen.

use crate::model::checks::spot::Status;
use crate::model::checks::{CheckMode, CheckOutcome, SpotCheck};
use crate::model::members::Member;
use crate::model::rounds::{Condition, Observation, RoundFacts};
use crate::{Feature, Standing, State};

impl State {
    /// The mode of the round after the last settled one. A single super can have the setting before it has feature level 5.
    pub fn check_mode(&self) -> CheckMode {
        if self.has(Feature::Checks) { self.settings.active.check_mode() } else { CheckMode::Off }
    }

    /// The spot check that decides a member's place in the pool.
    pub(crate) fn spot_check<'a>(&self, member: &'a Member) -> Option<&'a SpotCheck> {
        member.stored_spot_check().filter(|_| self.accepts_spot_check(member))
    }

    /// A member's spot check, unless a round has a later result.
    pub fn latest_spot_check<'a>(&self, member: &'a Member) -> Option<&'a SpotCheck> {
        self.spot_check(member).filter(|spot| spot.status != Status::Confirmed)
    }

    /// What the latest spot check saw; `None` if there is none, or if checks do not decide whether the member serves.
    pub fn spot_facts(&self, member: &Member) -> Option<RoundFacts> {
        if !member.is_listed() && self.check_mode() != CheckMode::Enforce {
            return None;
        }

        let spot = self.latest_spot_check(member)?;
        let observation = match spot.outcome() {
            CheckOutcome::Passed => Observation::Served,
            CheckOutcome::Failed => Observation::FailedCheck,
            CheckOutcome::Unknown => Observation::Unobserved,
        };

        // Only rounds test the super's link.
        let is_doubtful = spot.result.verdict.is_silence();
        let condition = Condition::of(observation, None, is_doubtful, self.is_in_maintenance(member, spot.time_ms));
        Some(RoundFacts { observation, condition, excuse: None })
    }

    /// A spot check replaces neither a follower's pong nor the end of a ban.
    pub(crate) fn accepts_spot_check(&self, member: &Member) -> bool {
        if member.hot.standing == Standing::Banned {
            return false;
        }
        if !member.is_listed() {
            return member.keeps_place() && member.has_answered();
        }
        self.members.numbers.get(&member.profile.number).is_some_and(|node| self.may_return(node, member))
    }
}
