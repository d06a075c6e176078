//! Formats counts, durations and times in messages, and reads times that people type.

use std::fmt::Display;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use kernel::base::id::RoundId;
use kernel::policies::decide::Slot;

/// The command that saves a failed policy call as a test case.
pub fn capture_hint(slot: Slot, round: RoundId) -> String {
    format!("`pingward policy capture --slot {slot} --round {round}` saves the call as a test case")
}

/// A duration in at most two units.
pub fn format_duration(ms: u64) -> String {
    let seconds = ms / 1_000;
    match seconds {
        0 => format!("{ms} ms"),
        1..60 => format!("{seconds}.{} s", ms % 1_000 / 100),
        60..3_600 => format!("{} min {} s", seconds / 60, seconds % 60),
        3_600..86_400 => format!("{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
        _ => format!("{} d {} h", seconds / 86_400, seconds % 86_400 / 3_600),
    }
}

/// A count with its noun: `1 batch`, `2 batches`.
pub fn pluralize(count: &dyn Display, singular: &str, plural: &str) -> String {
    let count = count.to_string();
    let noun = if count == "1" { singular } else { plural };
    format!("{count} {noun}")
}

/// A number of rounds.
pub fn rounds(count: u64) -> String {
    pluralize(&count, "round", "rounds")
}

/// A time (ms since 1970) in UTC; `-` beyond the year 9999.
pub fn format_utc(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    time.map_or_else(|| "-".into(), |time| time.to_zoned(TimeZone::UTC).strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

/// Reads a time with its offset: RFC 3339, or with a space before the offset, or with `UTC` or `GMT` as the offset.
#[must_use]
pub fn parse_time(text: &str) -> Option<Timestamp> {
    text.parse().ok().or_else(|| {
        let in_utc = ["UTC", "utc", "GMT", "Z"].into_iter().find_map(|name| text.strip_suffix(name));
        let (time, offset) = match in_utc {
            Some(time) => (time, "Z"),
            None => text.rsplit_once(' ').filter(|(_, offset)| offset.starts_with(['+', '-']))?,
        };
        format!("{}{offset}", time.trim_end()).parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_at_most_two_units() {
        for (ms, text) in [
            (0, "0 ms"),
            (999, "999 ms"),
            (1_250, "1.2 s"),
            (61_000, "1 min 1 s"),
            (7_260_000, "2 h 1 min"),
            (90_000_000, "1 d 1 h"),
        ] {
            assert_eq!(format_duration(ms), text);
        }
    }

    #[test]
    fn a_time_is_read_if_it_has_one_meaning() {
        for text in
            ["1970-01-01T10:00Z", "1970-01-01 10:00 UTC", "1970-01-01 11:00 +01:00", "1970-01-01 05:00:00 -0500"]
        {
            assert_eq!(parse_time(text).map(Timestamp::as_second), Some(36_000), "{text}");
        }
        for text in ["1970-01-01 10:00", "1970-01-01 10:00 CST", "1970-01-01 UTC", "1970-01-01 10:00+01:00 UTC"] {
            assert_eq!(parse_time(text), None, "{text}");
        }
    }

    #[test]
    fn a_count_of_one_takes_the_singular() {
        let counts = [0, 1, 2, 11].map(|count| pluralize(&count, "batch", "batches"));
        assert_eq!(counts, ["0 batches", "1 batch", "2 batches", "11 batches"]);
        assert_eq!(pluralize(&"1", "point", "points"), "1 point");
    }
}
