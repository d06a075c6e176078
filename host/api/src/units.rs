//! The units of settings and of config keys, and their values in words for people.

use kernel::base::format::{decimal, exact_duration};

/// The unit of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A number of rounds, which people read as a duration.
    Rounds,
    /// Milliseconds.
    Ms,
    /// Minutes.
    Minutes,
    /// Days.
    Days,
    /// Basis points: hundredths of a percent.
    BasisPoints,
    /// Thousandths.
    Thousandths,
    /// Bytes.
    Bytes,
}

/// Each unit with the word by which a key names it.
const WORDS: [(Unit, &str); 7] = [
    (Unit::Rounds, "rounds"),
    (Unit::Ms, "ms"),
    (Unit::Minutes, "minutes"),
    (Unit::Days, "days"),
    (Unit::BasisPoints, "bp"),
    (Unit::Thousandths, "milli"),
    (Unit::Bytes, "bytes"),
];

impl Unit {
    /// The unit that a key names in its last word, as `ban_rounds` and `round.interval_ms` do.
    pub fn of_key(key: &str) -> Option<Self> {
        let last = key.strip_suffix("_max").unwrap_or(key).rsplit(['.', '_']).next()?;
        WORDS.into_iter().find(|(_, word)| *word == last).map(|(unit, _)| unit)
    }

    /// The name in the API.
    pub fn name(self) -> &'static str {
        WORDS.into_iter().find(|(unit, _)| *unit == self).map(|(_, word)| word).unwrap_or_default()
    }

    /// A number of this unit in words. It is never rounded, because two different values must not look the same.
    pub fn readable(self, number: u64, interval_ms: u64) -> String {
        let number = u128::from(number);
        match self {
            Self::Rounds => exact_duration(number * u128::from(interval_ms)),
            Self::Ms => exact_duration(number),
            Self::Minutes => exact_duration(number * 60_000),
            Self::Days => exact_duration(number * 86_400_000),
            Self::BasisPoints => format!("{} %", decimal(number, 2)),
            Self::Thousandths => decimal(number, 3),
            Self::Bytes => {
                let units = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
                match units.into_iter().find(|(size, _)| number > 0 && number.is_multiple_of(*size)) {
                    Some((size, name)) => format!("{} {name}", number / size),
                    None => format!("{number} bytes"),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_names_its_unit_in_its_last_word() {
        for (key, number, expected) in [
            ("ban_rounds", 40, Some("6 min 40 s")),
            ("guardrails.ban_rounds_max", 259_200, Some("30 d")),
            ("statements.rounds", 361, Some("1 h 10 s")),
            ("round.interval_ms", 500, Some("500 ms")),
            ("round.interval_ms", 61_250, Some("1 min 1.25 s")),
            ("records.batch_ms", 0, Some("0 s")),
            ("guardrails.maintenance_minutes", 480, Some("8 h")),
            ("round.suspect_share_bp", 3_000, Some("30 %")),
            ("guardrails.moves_bp", 5, Some("0.05 %")),
            ("forecast.prior_failures_milli", 175, Some("0.175")),
            ("max_bytes", 65_536, Some("64 KiB")),
            ("max_bytes", 65_537, Some("65537 bytes")),
            ("guardrails.joins_round", 500, None),
            ("items", 3, None),
        ] {
            assert_eq!(Unit::of_key(key).map(|unit| unit.readable(number, 10_000)).as_deref(), expected, "{key}");
        }
    }

    #[test]
    fn the_largest_values_do_not_overflow() {
        assert!(Unit::Rounds.readable(u64::MAX, u64::MAX).contains(" d "));
    }
}
