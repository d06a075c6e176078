//! The checks of one reading, and their config.

use pingward_sdk::check::{Limit, excerpt};
use pingward_sdk::config::Value;

use crate::median::MIN_GROUP;
use crate::number::Millionths;

/// A member's memory for a reading that can be stuck: its last value, and for how long it has reported that, in ms.
pub(crate) const HISTORY_BYTES: usize = 16;

/// Why a reading earns nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flaw {
    Missing,
    TooLow,
    TooHigh,
    Stuck,
    Far,
}

impl Flaw {
    pub(crate) const ALL: [Self; 5] = [Self::Missing, Self::TooLow, Self::TooHigh, Self::Stuck, Self::Far];
}

/// A check is off if its limit is `None`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rule {
    pub(crate) name: String,
    min: Option<Millionths>,
    max: Option<Millionths>,
    pub(crate) max_deviation: Option<Millionths>,
    pub(crate) stuck_after: Option<Limit>,
}

impl Rule {
    /// The rule of an empty config: an air temperature in °C.
    pub(crate) fn temperature() -> Self {
        Self {
            name: "temp".into(),
            min: Some(Millionths(-40_000_000)),
            max: Some(Millionths(80_000_000)),
            max_deviation: Some(Millionths(5_000_000)),
            stuck_after: None,
        }
    }

    pub(crate) fn parse(name: &str, value: &Value) -> Result<Self, String> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
        if !name.starts_with(|c: char| c.is_ascii_alphabetic()) || !name.chars().all(is_allowed) || name.len() > 32 {
            return Err("its name must begin with a letter, and have at most 32 letters, digits, _ and -".into());
        }
        let Value::Object(entries) = value else {
            return Err("its checks must be a table, such as {\"min\":\"-3.5\"}".into());
        };

        let mut rule = Self { name: name.into(), ..Self::default() };
        for (key, value) in entries {
            match key.as_str() {
                "min" => rule.min = Some(number(key, value)?),
                "max" => rule.max = Some(number(key, value)?),
                "max_deviation" => rule.max_deviation = Some(number(key, value)?),
                "stuck_after" => rule.stuck_after = Some(duration(key, value)?),
                _ => {
                    let known = "`min`, `max`, `max_deviation` and `stuck_after`";
                    return Err(format!("unknown key `{}`; the keys are {known}", excerpt(key)));
                }
            }
        }

        if let (Some(min), Some(max)) = (rule.min, rule.max)
            && min > max
        {
            return Err(format!("`min` ({min}) is above `max` ({max}), so no node could be paid"));
        }
        if rule.max_deviation.is_some_and(|limit| limit.0 < 0) {
            return Err("`max_deviation` is a distance, so it must be 0 or more".into());
        }
        Ok(rule)
    }

    /// Runs the checks that need no other member. `held_ms` is the result of [`record`].
    pub(crate) fn check(&self, reading: i64, held_ms: u64) -> Result<i64, Flaw> {
        if self.min.is_some_and(|min| reading < min.0) {
            Err(Flaw::TooLow)
        } else if self.max.is_some_and(|max| reading > max.0) {
            Err(Flaw::TooHigh)
        } else if self.stuck_after.is_some_and(|limit| held_ms.saturating_mul(1_000) >= limit.us.unsigned_abs()) {
            Err(Flaw::Stuck)
        } else {
            Ok(reading)
        }
    }

    /// The reason for a flaw; `None` if its check is off.
    pub(crate) fn reason(&self, flaw: Flaw, label: &str) -> Option<String> {
        let name = &self.name;
        Some(match flaw {
            Flaw::Missing => format!("reported no reading `{name}`"),
            Flaw::TooLow => format!("`{name}` is below {}", self.min?),
            Flaw::TooHigh => format!("`{name}` is above {}", self.max?),
            Flaw::Stuck => format!("`{name}` has not changed for {}", self.stuck_after?),
            Flaw::Far => format!(
                "`{name}` is more than {} away from the median of {MIN_GROUP} or more nodes with the same `{label}`",
                self.max_deviation?
            ),
        })
    }
}

/// Adds a round to a member's history of a reading. Returns for how long it has reported this value before, in ms.
pub(crate) fn record(history: &mut [u8; HISTORY_BYTES], reading: i64, round_ms: u64) -> u64 {
    let stored = u128::from_le_bytes(*history);
    let held_ms = if stored as u64 == reading as u64 { (stored >> 64) as u64 } else { 0 };
    *history = (u128::from(held_ms.saturating_add(round_ms)) << 64 | u128::from(reading as u64)).to_le_bytes();
    held_ms
}

fn number(key: &str, value: &Value) -> Result<Millionths, String> {
    let number = match value {
        Value::Text(text) => Millionths::parse(text),
        Value::Whole(whole) => Millionths::parse(&whole.to_string()),
        Value::Negative(whole) => Millionths::parse(&whole.to_string()),
        _ => None,
    };
    number.ok_or_else(|| {
        format!("`{key}` must be a number in quotes, such as \"-3.5\", within ±9000000000 and with at most 6 decimals")
    })
}

fn duration(key: &str, value: &Value) -> Result<Limit, String> {
    let limit = if let Value::Text(text) = value { Limit::parse(text) } else { None };
    limit.ok_or_else(|| format!("`{key}` must be a duration with its unit, such as \"4h\""))
}
