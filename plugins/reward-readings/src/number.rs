//! A number with a fraction. A config has no fractions, so people write it as text.

use std::fmt;

const DECIMALS: usize = 6;
const ONE: u64 = 1_000_000;
/// The largest reading, in either direction.
const MAX: u64 = 9_000_000_000 * ONE;

/// A number in the unit of the columns `reading.NAME`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Millionths(pub(crate) i64);

impl Millionths {
    /// Reads a text such as `-3.5`; `None` if no reading can have that value.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
        if !whole.ends_with(|last: char| last.is_ascii_digit()) || decimals.len() > DECIMALS {
            return None;
        }

        let number: i64 = format!("{whole}{decimals:0<DECIMALS$}").parse().ok()?;
        (number.unsigned_abs() <= MAX).then_some(Self(number))
    }
}

impl fmt::Display for Millionths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        let size = self.0.unsigned_abs();
        let text = format!("{sign}{}.{:0DECIMALS$}", size / ONE, size % ONE);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}
