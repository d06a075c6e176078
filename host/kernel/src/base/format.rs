//! Formats counts, durations, times and bytes for people.

use core::fmt::{self, Display};
use core::time::Duration;

use jiff::civil::DateTime;

/// A duration, rounded down to two units; below a minute, to a tenth of a second.
pub fn format_duration(ms: u64) -> String {
    let step = match ms {
        0..1_000 => 1,
        1_000..60_000 => 100,
        60_000..3_600_000 => 1_000,
        3_600_000..86_400_000 => 60_000,
        _ => 3_600_000,
    };
    exact_duration((ms - ms % step).into())
}

/// A duration that is not rounded, for places where two different values must not look the same.
pub fn exact_duration(ms: u128) -> String {
    if (1..1_000).contains(&ms) {
        return format!("{ms} ms");
    }

    let whole = [(ms / 86_400_000, "d"), (ms / 3_600_000 % 24, "h"), (ms / 60_000 % 60, "min")];
    let mut parts: Vec<String> =
        whole.into_iter().filter(|(count, _)| *count > 0).map(|(count, name)| format!("{count} {name}")).collect();
    if parts.is_empty() || !ms.is_multiple_of(60_000) {
        parts.push(format!("{} s", decimal(ms % 60_000, 3)));
    }
    parts.join(" ")
}

/// The number with its last digits as a fraction, without trailing zeros.
pub fn decimal(number: u128, digits: u32) -> String {
    let text = format!("{number:0width$}", width = digits as usize + 1);
    let (whole, fraction) = text.split_at(text.len() - digits as usize);
    format!("{whole}.{fraction}").trim_end_matches('0').trim_end_matches('.').into()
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
    // A `Timestamp` would end a day before the year 9999 does, and stored texts must not change.
    const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
    match EPOCH.checked_add(Duration::from_millis(ms)) {
        Ok(time) => time.strftime("%Y-%m-%d %H:%M:%SZ").to_string(),
        Err(_) => "-".into(),
    }
}

/// Bytes as lowercase hex digits, which are only formatted if they are shown.
pub fn hex(bytes: &[u8]) -> impl Display {
    fmt::from_fn(move |f| f.write_str(&hex::encode(bytes)))
}

/// Joins the first eight items with commas, and counts the others, so that a message stays short.
pub fn abridged_list(items: &[String]) -> String {
    match items.split_at_checked(8) {
        Some((shown, rest @ [_, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => items.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hex_has_two_digits_for_each_byte() {
        let bytes: [u8; 256] = core::array::from_fn(|at| at as u8);
        let mut expected = String::new();
        for byte in bytes {
            expected += &format!("{byte:02x}");
            assert_eq!(format!("{}", hex(&bytes[..=usize::from(byte)])), expected);
        }
    }

    /// The state stores and hashes texts with times, so a new version of the library must write the same ones.
    #[test]
    fn times_have_one_form_up_to_the_year_9999() {
        for (ms, text) in [
            (0, "1970-01-01 00:00:00Z"),
            (951_782_400_999, "2000-02-29 00:00:00Z"),
            (4_107_542_400_000, "2100-03-01 00:00:00Z"),
            (253_402_300_799_999, "9999-12-31 23:59:59Z"),
            (253_402_300_800_000, "-"),
            (u64::MAX, "-"),
        ] {
            assert_eq!(format_utc(ms), text);
        }
    }

    #[test]
    fn a_duration_has_at_most_two_units_unless_it_is_exact() {
        for (ms, rounded, exact) in [
            (0, "0 s", "0 s"),
            (999, "999 ms", "999 ms"),
            (1_250, "1.2 s", "1.25 s"),
            (61_250, "1 min 1 s", "1 min 1.25 s"),
            (3_600_000, "1 h", "1 h"),
            (3_610_000, "1 h", "1 h 10 s"),
            (7_260_000, "2 h 1 min", "2 h 1 min"),
            (90_060_000, "1 d 1 h", "1 d 1 h 1 min"),
        ] {
            assert_eq!([format_duration(ms), exact_duration(ms.into())], [rounded, exact]);
        }
    }

    #[test]
    fn a_count_of_one_takes_the_singular() {
        let counts = [0, 1, 2, 11].map(|count| pluralize(&count, "batch", "batches"));
        assert_eq!(counts, ["0 batches", "1 batch", "2 batches", "11 batches"]);
    }
}
