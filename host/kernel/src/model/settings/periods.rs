//! Defaults that are counted in rounds and stand for a time. They shrink when rounds are long. Those that count
//! observations, such as misses in a row, do not. See `protocol.md#long-rounds`.

use super::{Purpose, Settings};

/// The longest default period, ms. Rounds of up to a minute shorten none, and the longest rounds leave six of each.
const MAX_PERIOD_MS: u64 = 6 * 3_600_000;

impl Settings {
    /// The settings of a simulation with rounds of this length.
    pub fn for_interval(interval_ms: u64) -> Self {
        let default = Self::default();
        let mut settings = Self { interval_ms, ..default.clone() };
        settings.fit_periods(&default, |_| false);
        settings
    }

    /// The length of a default period that has this many rounds while they are short.
    pub(crate) fn period_rounds(&self, rounds: u64) -> u64 {
        rounds.min(MAX_PERIOD_MS / self.interval_ms.max(1)).max(1)
    }

    /// Gives each period that had its default `before` the default for the present interval. `is_named`: whether an
    /// operator has written a value for the key, which then stays.
    pub fn fit_periods(&mut self, before: &Self, is_named: impl Fn(&str) -> bool) {
        for key in Self::keys_for(Purpose::Period).filter(|key| !is_named(key.name)) {
            let rounds = self.period_rounds(key.default);
            if let Some(value) = self.number_mut(key.name)
                && *value == before.period_rounds(key.default)
            {
                *value = rounds;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::settings::config_file::FileReading;
    use crate::transcripts::world::{World, node};
    use crate::{FeatureLevel, Operation, SettingChange};

    const HOURLY: (&str, &str) = ("round.interval_ms", "3600000");

    fn periods(settings: &Settings) -> [u64; 3] {
        [settings.probation_rounds, settings.moves_rounds, settings.statement_rounds]
    }

    fn set(world: &mut World, changes: &[(&str, &str)]) -> [u64; 3] {
        let changes = changes.iter().map(|&(key, value)| SettingChange { key: key.into(), value: value.into() });
        world.operate("", Operation::ChangeSettings(changes.collect())).reply.unwrap();
        periods(&world.state.latest_settings())
    }

    #[test]
    fn no_default_period_exceeds_six_hours() {
        let all = [500, 60_000, 900_000, 3_600_000].map(|ms| periods(&Settings::for_interval(ms)));
        assert_eq!(all, [[10, 360, 360], [10, 360, 360], [10, 24, 24], [6, 6, 6]]);
    }

    #[test]
    fn defaults_follow_the_interval_from_level_8_on() {
        for (level, hourly) in [(FeatureLevel::SEVEN, [10, 360, 360]), (FeatureLevel::EIGHT, [6, 6, 6])] {
            let mut world = World::at_level(level, Settings::default(), &[]);
            assert_eq!(set(&mut world, &[HOURLY]), hourly);
            assert_eq!(set(&mut world, &[("round.interval_ms", "10000")]), [10, 360, 360]);
        }
    }

    #[test]
    fn the_values_of_operators_stay() {
        let mut world = World::create(Settings::default(), &[]);
        let file = FileReading::new(node("super"), &[("statements.rounds".into(), "360".into())]);
        world.operate("", Operation::ReadFile(file.into())).reply.unwrap();
        set(&mut world, &[("guardrails.probation_rounds", "20")]);
        assert_eq!(set(&mut world, &[HOURLY, ("guardrails.moves_rounds", "360")]), [20, 360, 360]);
    }
}
