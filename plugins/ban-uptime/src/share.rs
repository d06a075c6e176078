//! A share of time, which people write as a percentage.

use std::fmt;

use pingward_sdk::Config;
use pingward_sdk::config::Value;

const DECIMALS: usize = 4;
/// One percent, in millionths.
pub(crate) const PERCENT: u32 = 10_000;

/// A share in millionths.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Share(pub u32);

impl Share {
    pub(crate) const ALL: Self = Self(100 * PERCENT);

    /// `part` of `whole`, rounded down.
    pub(crate) fn of(part: u64, whole: u64) -> Self {
        Self((part * u64::from(Self::ALL.0) / whole) as u32)
    }

    /// Reads a percentage such as `"80%"` or `"99.5 %"`. A bare number is refused, because 1 could mean 1 % or all.
    pub(crate) fn read(config: &mut Config, key: &'static str, default_percent: u32) -> Result<Self, String> {
        let Some(value) = config.take(key) else { return Ok(Self(default_percent * PERCENT)) };
        let share = if let Value::Text(text) = &value { Self::parse(text) } else { None };
        share
            .ok_or_else(|| format!("`{key}` must be a percentage in quotes from \"0%\" to \"100%\", such as \"99.5%\""))
    }

    fn parse(text: &str) -> Option<Self> {
        let number = text.trim_ascii().strip_suffix('%')?.trim_ascii();
        let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
        if whole.is_empty() || decimals.len() > DECIMALS {
            return None;
        }
        let share = Self(format!("{whole}{decimals:0<DECIMALS$}").parse().ok()?);
        (share <= Self::ALL).then_some(share)
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = format!("{}.{:0DECIMALS$}", self.0 / PERCENT, self.0 % PERCENT);
        write!(f, "{} %", number.trim_end_matches('0').trim_end_matches('.'))
    }
}
