//! Keeps a member that fails again and again out of the [pool](super::pool) for longer each time. A flapping port, or a
//! check that samples the files of a partial mirror, would otherwise reload the balancers in every round.

use minicbor::{Decode, Encode};

use crate::{Feature, Meta, RoundId, Settings};

/// The [period](Settings::period_rounds) without a failure after which a member's earlier ones are forgotten.
/// No wait has more rounds.
pub const STEADY_ROUNDS: u64 = 64;
/// Longest wait, ms.
pub const MAX_WAIT_MS: u64 = 3_600_000;

/// The recent failures of a member that the other members did not share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Damping {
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

impl Damping {
    pub(super) fn after_pass(before: Option<Self>, round: RoundId, meta: &Meta) -> Option<Self> {
        let before = before?;
        if before.is_failing {
            return Some(Self { recoveries: before.recoveries.saturating_add(1), recovered: round, ..Self::default() });
        }

        let steady_rounds = if meta.level.has(Feature::FittedPeriods) {
            meta.settings.period_rounds(STEADY_ROUNDS)
        } else {
            STEADY_ROUNDS
        };
        if round.since(before.recovered) >= steady_rounds {
            return None;
        }
        Some(before)
    }

    pub(super) fn after_own_failure(before: Option<Self>, has_reply: bool) -> Option<Self> {
        Some(Self { is_failing: true, was_silent: !has_reply, ..before.unwrap_or_default() })
    }

    pub(super) fn after_shared_failure(
        before: Option<Self>,
        has_reply: bool,
        round: RoundId,
        meta: &Meta,
    ) -> Option<Self> {
        // While the origin is stopped, a reply is the only recovery that a port can show.
        if has_reply && before.is_some_and(|before| before.was_silent) {
            return Self::after_pass(before, round, meta);
        }
        let before = before.filter(|before| before.recoveries > 0)?;
        Some(Self { is_failing: false, was_silent: false, ..before })
    }

    /// The first round in which it may be in the pool again: the 1st, 4th, 16th or 64th since its recovery.
    pub(crate) fn return_round(self, settings: &Settings) -> RoundId {
        let rounds = 4_u64.saturating_pow(self.recoveries.saturating_sub(1).into());
        let longest = STEADY_ROUNDS.min(MAX_WAIT_MS / settings.interval_ms.max(1));
        self.recovered.plus(rounds.min(longest).saturating_sub(1))
    }

    /// Whether a member with this record need not wait in a round.
    pub(super) fn is_steady(damping: Option<Self>, settings: &Settings, round: RoundId) -> bool {
        damping.is_none_or(|damping| damping.return_round(settings) <= round)
    }
}

#[cfg(test)]
mod tests {
    use crate::scripts::world::World;

    #[test]
    fn a_relapse_is_forgotten_after_six_hours_of_long_rounds() {
        for (steady_rounds, wait) in [(23, 4), (24, 1)] {
            let mut world = World::with_pool("observe", "ABC");
            world.change_meta(|meta| meta.settings.interval_ms = 900_000);
            world.check_round("fpp");
            (0..=steady_rounds).for_each(|_| drop(world.check_round("ppp")));
            world.check_round("fpp");
            assert_eq!((1..9).find(|_| (world.check_round("ppp"), world.pooled()).1 == "ABC"), Some(wait));
        }
    }
}
