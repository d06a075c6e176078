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
