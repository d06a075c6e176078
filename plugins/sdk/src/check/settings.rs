//! Values of a config that appear in the texts of reasons.

use std::fmt;

use crate::Config;
use crate::config::Value;

const SECOND_US: u64 = 1_000_000;
const DAY_US: u64 = 86_400 * SECOND_US;
/// Sizes in µs with their names, largest first. Texts for people use the first name.
const UNITS: [(u64, &[&str]); 6] = [
    (DAY_US, &["days", "day", "d"]),
    (3_600 * SECOND_US, &["h"]),
    (60 * SECOND_US, &["min", "m"]),
    (SECOND_US, &["s"]),
    (1_000, &["ms"]),
    (1, &["µs", "us"]),
];

/// A duration from the config, above 0 and at most 3,650 days. It is displayed exactly, for example as `90 min`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The duration in µs.
    pub us: i64,
}

impl Limit {
    /// Parses numbers with units, such as `6h`, `1h 30m` or `100 ms`.
    #[must_use]
    #[inline]
    pub fn parse(text: &str) -> Option<Self> {
        let mut rest = text.trim_ascii();
        let mut us = 0_u64;
        while !rest.is_empty() {
            let (count, after) = rest.split_at_checked(rest.bytes().position(|byte| !byte.is_ascii_digit())?)?;
            let (unit, after) = after.split_at_checked(after.bytes().take_while(|b| !b.is_ascii_digit()).count())?;
            let (size, _) = UNITS.iter().find(|(_, names)| names.contains(&unit.trim_ascii()))?;
            us = us.checked_add(count.parse::<u64>().ok()?.checked_mul(*size)?)?;
            rest = after;
        }

        Self::from_us(us)
    }

    /// A number of seconds; `None` if it is out of range.
    #[must_use]
    #[inline]
    pub fn from_seconds(seconds: u64) -> Option<Self> {
        Self::from_us(seconds.checked_mul(SECOND_US)?)
    }

    #[inline]
    fn from_us(us: u64) -> Option<Self> {
        (1..=3_650 * DAY_US).contains(&us).then_some(Self { us: us as i64 })
    }
}

impl fmt::Display for Limit {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let us = self.us.unsigned_abs();
        // Like the host, which writes the value beside the limit, this shows one day in hours.
        match UNITS.iter().find(|(size, _)| us.is_multiple_of(*size) && (*size != DAY_US || us != DAY_US)) {
            Some((size, [name, ..])) => write!(f, "{} {name}", us / size),
            _ => Ok(()),
        }
    }
}

impl Config {
    /// Reads a duration with a unit, such as `"6h"` or `"100ms"`. `None` if the key is missing.
    ///
    /// # Errors
    /// The value is not such a text, or is out of range.
    #[inline]
    pub fn duration(&mut self, key: &'static str) -> Result<Option<Limit>, String> {
        let Some(value) = self.take(key) else { return Ok(None) };
        let limit = if let Value::Text(text) = &value { Limit::parse(text) } else { None };
        limit.map(Some).ok_or_else(|| {
            format!("`{key}` must be a duration from \"1us\" to \"3650d\": a whole number with us, ms, s, m, h or d")
        })
    }

    /// Reads a string that has no default. `None` if the key is missing.
    ///
    /// # Errors
    /// The value has another type.
    #[inline]
    pub fn optional_string(&mut self, key: &'static str) -> Result<Option<String>, String> {
        match self.take(key) {
            None => Ok(None),
            Some(Value::Text(text)) => Ok(Some(text)),
            Some(_) => Err(format!("`{key}` must be a text in quotes")),
        }
    }
}

/// A text of the config, made fit for a reason or an error: at most 103 bytes, with invisible characters escaped, and
/// without a word in braces, which the host would take for a placeholder.
#[must_use]
#[inline]
pub fn excerpt(text: &str) -> String {
    let mut shown = String::new();
    for letter in text.chars() {
        if shown.len() > 90 {
            shown.push_str("...");
            break;
        }

        let is_word = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | '-');
        if letter == '}' && shown.trim_end_matches(is_word).ends_with('{') {
            shown.push('\\');
        }

        let is_invisible =
            matches!(letter, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}');
        if letter.is_control() || is_invisible { shown.extend(letter.escape_default()) } else { shown.push(letter) }
    }

    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_shown_exactly() {
        for (given, shown) in [
            ("6h", "6 h"),
            (" 6 h ", "6 h"),
            ("1h30m", "90 min"),
            ("1h 30 min", "90 min"),
            ("1d", "24 h"),
            ("72h", "3 days"),
            ("61s", "61 s"),
            ("1500ms", "1500 ms"),
            ("250us", "250 µs"),
            ("3650d", "3650 days"),
        ] {
            let limit = Limit::parse(given).unwrap();
            assert_eq!((limit.to_string().as_str(), Limit::parse(shown)), (shown, Some(limit)), "{given}");
        }

        for wrong in ["", "6", "h", "0s", "-1s", "1.5h", "6H", "1h30", "3651d", "99999999999999999999s", "é"] {
            assert_eq!(Limit::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn an_excerpt_is_short_and_plain() {
        assert_eq!(excerpt("{\"ok\":é}\r\n"), "{\"ok\":é}\\r\\n");
        assert_eq!(excerpt("a\u{202e}"), "a\\u{202e}");
        assert_eq!(excerpt("{number}"), "{number\\}");

        for letter in ["x", "😀", "\u{9f}", "\u{feff}"] {
            let shown = excerpt(&letter.repeat(500));
            assert!(shown.len() <= 103 && shown.ends_with("..."), "{shown}");
        }
    }
}
