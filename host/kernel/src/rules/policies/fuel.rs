//! Notices that a reward or ban policy needs most of its fuel, before further members make it fail.

use crate::base::limits::{FAILING_MS, FAULT_WINDOW_ROUNDS};
use crate::model::policies::{FuelUse, Slot};
use crate::{Feature, PolicyUsage, RoundRecord, State};

/// The share of its limit from which a call's fuel is high.
pub const HIGH_FUEL_PERCENT: u64 = 80;

impl PolicyUsage {
    /// `None` for a slot that decides no rounds.
    pub(super) const fn high_fuel_mut(&mut self, slot: Slot) -> Option<&mut Option<FuelUse>> {
        match slot {
            Slot::Reward => Some(&mut self.high_reward_fuel),
            Slot::Ban => Some(&mut self.high_ban_fuel),
            Slot::Signing | Slot::Check => None,
        }
    }
}

impl State {
    /// The active policy's last call with high fuel, for as long as a fault would be recent. A raised limit ends it at once.
    pub fn high_fuel(&self, slot: Slot) -> Option<FuelUse> {
        let mut usage = self.policies.usage?;
        let used = (*usage.high_fuel_mut(slot)?)?;

        let rounds = self.rounds.settled.since(used.round);
        let is_recent =
            rounds < FAULT_WINDOW_ROUNDS || rounds.saturating_mul(self.settings.active.interval_ms) < FAILING_MS;
        (is_recent && used.percent(&self.settings.active) >= HIGH_FUEL_PERCENT).then_some(used)
    }

    pub(crate) fn note_fuel(&mut self, record: &RoundRecord) {
        if !self.has(Feature::GuardedPolicies) {
            return;
        }

        for call in record.slots.iter().filter(|call| call.called && call.fault.is_none()) {
            let used = FuelUse { round: record.round, fuel: call.fuel, members: record.members.len() as u64 };
            if used.percent(&self.settings.active) >= HIGH_FUEL_PERCENT
                && let Some(last) = self.policies.usage_mut().high_fuel_mut(call.slot)
            {
                *last = Some(used);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::PolicyUpload;
    use crate::transcripts::world::{SimulatedRound, World};
    use crate::{Command, Operation, SettingChange, Settings};

    /// The default limit with one member.
    const LIMIT: u64 = 200_020_000;

    fn cluster() -> World {
        let mut world = World::create(Settings::default(), &["flat", "strikes"]);
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        world.settle(&SimulatedRound::default());
        world
    }

    fn settle(world: &mut World, fuel: u64) -> [bool; 2] {
        let mut settle = world.settlement(&SimulatedRound::default());
        (settle.reward.fuel, settle.ban.fuel) = (fuel, fuel);
        world.apply(Command::Settle(Box::new(settle))).reply.unwrap();
        Slot::OF_ROUNDS.map(|slot| world.state.high_fuel(slot).is_some())
    }

    #[test]
    fn fuel_is_high_from_four_fifths_of_the_limit_on_and_for_fifteen_minutes() {
        let mut world = cluster();
        assert_eq!(settle(&mut world, LIMIT / 5 * 4 - 1), [false; 2]);
        assert_eq!(settle(&mut world, LIMIT / 5 * 4), [true; 2]);

        let rounds = (1..).find(|_| settle(&mut world, 1) == [false; 2]);
        assert_eq!(rounds, Some(90));
    }

    #[test]
    fn another_policy_or_a_higher_limit_ends_the_report() {
        let mut world = cluster();
        settle(&mut world, LIMIT);
        world.stage("all:1", true);
        world.operate("", PolicyUpload::native("all:1").activation()).reply.unwrap();
        settle(&mut world, LIMIT);
        assert!(world.state.high_fuel(Slot::Reward).is_none() && world.state.high_fuel(Slot::Ban).is_some());

        let change = SettingChange { key: "policy_limits.fuel_base".into(), value: (2 * LIMIT).to_string() };
        world.operate("", Operation::ChangeSettings(vec![change])).reply.unwrap();
        assert_eq!(settle(&mut world, LIMIT), [false; 2]);
    }
}
