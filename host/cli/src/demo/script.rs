//! The script of a flaky follower: earn, stop answering, get banned, return, claim too much, claim correctly, and
//! repeat.
//!
//! The script follows the cluster's decisions, not the clock. Another ban policy or round length changes the time of
//! its steps, not their order.

use kernel::Standing;

/// Points that an over-claim requests beyond the earned ones. The resulting penalty is visible, but does not cost all
/// points.
pub const EXCESS: u64 = 50;
/// Rounds between the starts of two flaky followers, so that their steps do not overlap.
const STAGGER_ROUNDS: u64 = 2;
/// Rounds for which a flaky follower waits for a ban. Then it answers again, because the policy may never ban.
const SILENT_ROUNDS: u64 = 30;
/// Rounds of good behaviour before the script repeats. The pool must forget the last failure first, or it would keep
/// the follower out for longer each time.
const GOOD_ROUNDS: u64 = 66;
/// Rounds before the next attempt if no ban came, as on a machine that was too busy to give strikes.
const RETRY_ROUNDS: u64 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptStep {
    StopAnswering,
    /// Answers again, or tries to return after a ban.
    Return {
        /// Whether the follower is still banned.
        banned: bool,
    },
    /// Claims more than it earned.
    Overclaim,
    /// Claims all earned points.
    ClaimAll,
}

/// A follower's public state after a settled round.
#[derive(Clone, Copy, Debug)]
pub struct FollowerState {
    pub standing: Standing,
    /// Earned points.
    pub earned: i64,
    /// Whether it is in the queue.
    pub is_queued: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Earning { rounds: u64 },
    Silent { rounds: u64 },
    Banned,
    Claiming,
}

/// One flaky follower.
#[derive(Clone, Debug)]
pub struct FlakyFollower {
    name: String,
    phase: Phase,
}

impl FlakyFollower {
    /// Creates the script for the flaky follower number `at`, from 0. Higher numbers start later.
    pub fn new(name: String, at: usize) -> Self {
        let at = u64::try_from(at).unwrap_or(u64::MAX);
        Self { name, phase: Phase::Earning { rounds: at.saturating_mul(STAGGER_ROUNDS) } }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// The next step after a settled round, if there is one.
    pub fn step(&mut self, state: FollowerState) -> Option<ScriptStep> {
        let (phase, step) = match self.phase {
            // With an existing data folder, the demo may start during a ban.
            Phase::Earning { .. } if state.standing == Standing::Banned => (Phase::Banned, None),
            Phase::Earning { rounds: 0 } if state.is_queued && state.earned > 0 => {
                (Phase::Silent { rounds: SILENT_ROUNDS }, Some(ScriptStep::StopAnswering))
            }
            Phase::Earning { rounds } if state.is_queued => (Phase::Earning { rounds: rounds.saturating_sub(1) }, None),
            Phase::Earning { rounds } => (Phase::Earning { rounds }, None),
            Phase::Silent { .. } if state.standing == Standing::Banned => {
                (Phase::Banned, Some(ScriptStep::Return { banned: true }))
            }
            Phase::Silent { rounds: 0 } => {
                (Phase::Earning { rounds: RETRY_ROUNDS }, Some(ScriptStep::Return { banned: false }))
            }
            Phase::Silent { rounds } => (Phase::Silent { rounds: rounds - 1 }, None),
            Phase::Banned if state.is_queued && state.standing != Standing::Banned => {
                (Phase::Claiming, Some(ScriptStep::Overclaim))
            }
            Phase::Banned => (Phase::Banned, None),
            Phase::Claiming if state.earned > 0 => (Phase::Earning { rounds: GOOD_ROUNDS }, Some(ScriptStep::ClaimAll)),
            Phase::Claiming => (Phase::Claiming, None),
        };

        self.phase = phase;
        step
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::checks::damping::FORGET_ROUNDS;

    use super::*;

    fn seen(standing: Standing, earned: i64) -> FollowerState {
        FollowerState { standing, earned, is_queued: standing != Standing::Banned }
    }

    #[test]
    fn a_banned_follower_returns_and_claims_twice() {
        let mut flaky = FlakyFollower::new("f".into(), 0);
        let mut steps = Vec::new();
        let mut round = |flaky: &mut FlakyFollower, n: u32, seen: FollowerState| {
            steps.extend(flaky.step(seen).map(|step| (n, step)))
        };

        round(&mut flaky, 1, seen(Standing::Good, 0));
        round(&mut flaky, 2, seen(Standing::Good, 10));
        for (n, standing) in [(3, Standing::Warned), (4, Standing::Suspended), (5, Standing::Suspended)] {
            round(&mut flaky, n, seen(standing, 20));
        }
        for n in 6..=11 {
            round(&mut flaky, n, seen(Standing::Banned, 20));
        }
        round(&mut flaky, 12, seen(Standing::Probation, 20));
        round(&mut flaky, 13, seen(Standing::Probation, 30));
        round(&mut flaky, 14, seen(Standing::Probation, 35));

        assert_eq!(
            steps,
            [
                (2, ScriptStep::StopAnswering),
                (6, ScriptStep::Return { banned: true }),
                (12, ScriptStep::Overclaim),
                (13, ScriptStep::ClaimAll)
            ]
        );
    }

    #[test]
    fn a_policy_that_never_bans_does_not_stop_the_script() {
        let mut flaky = FlakyFollower::new("f".into(), 0);
        let steps: Vec<ScriptStep> = (0..100).filter_map(|_| flaky.step(seen(Standing::Good, 10))).collect();
        assert!(
            steps.starts_with(&[
                ScriptStep::StopAnswering,
                ScriptStep::Return { banned: false },
                ScriptStep::StopAnswering
            ]),
            "{steps:?}"
        );
    }

    #[test]
    fn the_script_repeats_only_after_the_pool_has_forgotten_the_failure() {
        let mut flaky = FlakyFollower { name: "f".into(), phase: Phase::Claiming };
        assert_eq!(flaky.step(seen(Standing::Probation, 10)), Some(ScriptStep::ClaimAll));

        let next_failure = (0..200).find(|_| flaky.step(seen(Standing::Good, 10)).is_some());
        assert!(next_failure > Some(FORGET_ROUNDS), "{next_failure:?}");
    }

    #[test]
    fn flaky_followers_start_one_after_the_other() {
        let first = |at| {
            let mut flaky = FlakyFollower::new("f".into(), at);
            (0..50).position(|_| flaky.step(seen(Standing::Good, 10)).is_some())
        };
        assert_eq!((first(0), first(1), first(2)), (Some(0), Some(2), Some(4)));
    }
}
