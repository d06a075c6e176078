//! Durations in options.

use jiff::{Span, SpanRelativeTo};
use kernel::base::text::trim_copied;

/// Longest duration: a hundred years.
const MAX_DURATION_MS: u64 = 36_500 * 86_400_000;

/// Reads a duration such as `90s` or `1d 12h`.
pub fn duration_ms(text: &str) -> Result<u64, &'static str> {
    // `12:00:00` would be a valid duration, but people mean a time of day.
    let span = trim_copied(text).parse::<Span>().ok().filter(|_| !text.contains(':'));
    let duration = span.and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()).ok());
    let ms = duration.and_then(|duration| u64::try_from(duration.as_millis()).ok());
    ms.filter(|ms| (1..=MAX_DURATION_MS).contains(ms)).ok_or("write a duration with its unit, such as 90s, 1h30m or 7d")
}

/// Reads a duration as a whole number of a unit. A number without a unit counts in that unit.
pub fn whole_units(text: &str, unit_ms: u64, unit_name: &str) -> Result<u64, String> {
    if let Ok(count) = text.trim().parse() {
        return Ok(count);
    }
    match duration_ms(text)? {
        ms if ms.is_multiple_of(unit_ms) => Ok(ms / unit_ms),
        _ => Err(format!("write a whole number of {unit_name}")),
    }
}

/// Reads a duration of 1 to `max` seconds.
pub fn seconds(text: &str, max: u64) -> Result<u64, String> {
    let seconds = whole_units(text, 1_000, "seconds")?;
    if (1..=max).contains(&seconds) { Ok(seconds) } else { Err(format!("the limits are 1 s and {max} s")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_without_a_unit_keeps_its_meaning() {
        assert_eq!(["90", "90s", "1m30s"].map(|text| seconds(text, 90)), [Ok(90), Ok(90), Ok(90)]);
        for wrong in ["0", "91", "1500ms", "-1", "soon"] {
            assert!(seconds(wrong, 90).is_err(), "{wrong}");
        }
    }
}
