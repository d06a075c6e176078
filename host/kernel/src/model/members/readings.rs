//! *Readings* are named numbers that a follower reports in its pongs, such as a temperature. See
//! `followers.md#readings`.
//!
//! A reading is stored in millionths. The setting `readings.names` lists the [names](names::ReadingNames) that supers keep, and
//! a report has one [column](columns::ReadingColumns) for each of them.

pub(super) mod columns;
pub(super) mod names;

#[cfg(test)]
mod tests;

use core::fmt;

pub use names::{NAME_RULE, is_name};

use crate::base::decimal::{BILLION, Decimal};

/// The value of a reading that a member has not reported.
pub const MISSING: i64 = i64::MIN;
/// The reading 1, in millionths.
pub const ONE: i64 = 1_000_000;
/// The largest reading, in millionths; the smallest is its negative. It is below 2⁵³, so JavaScript counts it exactly.
pub const BOUND: i64 = 9_000_000_000 * ONE;
/// Most names in `readings.names`.
pub const MAX_NAMES: usize = 8;
/// Most characters of a name.
pub const NAME_CHARS: usize = 32;
/// Most readings in a pong, including those that supers drop.
pub const MAX_IN_PONG: usize = 64;
/// Highest `guardrails.members` of a cluster with readings. Its settlement then fits the log, whatever followers send.
pub const MAX_MEMBERS: u64 = 100_000;

/// Whether a number of millionths is within the bounds. [`MISSING`] is not.
pub const fn is_in_bounds(millionths: i64) -> bool {
    -BOUND <= millionths && millionths <= BOUND
}

/// Why a text is no reading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadingError {
    NotANumber,
    OutOfBounds,
}

impl fmt::Display for ReadingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotANumber => "not a number such as 7 or -3.5",
            Self::OutOfBounds => "not between -9,000,000,000 and 9,000,000,000",
        })
    }
}

impl core::error::Error for ReadingError {}

/// Reads a decimal number, such as `-3.5` or `1.2e-3`, as millionths. It rounds to the nearest one, and a half away
/// from zero.
pub fn parse(text: &str) -> Result<i64, ReadingError> {
    // `Decimal` also accepts groups of digits, which would make a thousand of the German `1,000`.
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte));
    let number = Decimal::parse(text, '.').filter(|_| is_plain).ok_or(ReadingError::NotANumber)?;

    let step = i64::from(BILLION) / ONE;
    let fraction = (i64::from(number.billionths) + step / 2) / step;
    let whole = number.whole.and_then(|whole| i64::try_from(whole.unsigned_abs()).ok());
    let size = whole.and_then(|whole| whole.checked_mul(ONE)?.checked_add(fraction));
    let size = size.filter(|size| *size <= BOUND).ok_or(ReadingError::OutOfBounds)?;
    Ok(if text.starts_with('-') { -size } else { size })
}

/// The shortest decimal text of a number of millionths, such as `-3.5`.
pub fn format(millionths: i64) -> String {
    let sign = if millionths < 0 { "-" } else { "" };
    let text = format!("{sign}{}.{:06}", (millionths / ONE).abs(), (millionths % ONE).abs());
    text.trim_end_matches('0').trim_end_matches('.').into()
}

/// The readings of one member at one time, as millionths by name. All values are within the bounds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Readings(Vec<(String, i64)>);

impl Readings {
    /// Replaces the reading of that name. A value beyond the bounds, such as [`MISSING`], removes it.
    pub fn set(&mut self, name: &str, millionths: i64) {
        self.0.retain(|(known, _)| known != name);
        if is_in_bounds(millionths) {
            self.0.push((name.into(), millionths));
        }
    }

    /// The reading of that name, or [`MISSING`].
    pub fn get(&self, name: &str) -> i64 {
        self.iter().find(|(known, _)| *known == name).map_or(MISSING, |(_, millionths)| millionths)
    }

    /// The readings in the order in which they were set.
    pub fn iter(&self) -> impl Iterator<Item = (&str, i64)> {
        self.0.iter().map(|(name, millionths)| (name.as_str(), *millionths))
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<S: AsRef<str>> FromIterator<(S, i64)> for Readings {
    fn from_iter<I: IntoIterator<Item = (S, i64)>>(pairs: I) -> Self {
        let mut readings = Self::default();
        for (name, millionths) in pairs {
            readings.set(name.as_ref(), millionths);
        }
        readings
    }
}

/// What a follower reports about its service in a pong.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reported {
    pub data: u64,
    pub readings: Readings,
}
