//! Formats counts, durations, times and bytes for people.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt::{self, Display};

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
    let scale = 10_u128.pow(digits);
    let width = digits as usize;
    format!("{}.{:0width$}", number / scale, number % scale).trim_end_matches('0').trim_end_matches('.').into()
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
    // Years are counted from March, so that a leap day is the last day. 400 years have 146,097 days.
    let days = ms / 86_400_000 + 719_468;
    let seconds = ms / 1000 % 86_400;
    let era = days / 146_097;
    let day = days % 146_097;
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;

    let year = 400 * era + year + month / 10;
    let day = day - (153 * month + 2) / 5 + 1;
    let month = (month + 2) % 12 + 1;

    if year > 9999 {
        return "-".into();
    }
    format!("{year}-{month:02}-{day:02} {:02}:{:02}:{:02}Z", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

/// Bytes as lowercase hex digits, which are only formatted if they are shown.
pub fn hex(bytes: &[u8]) -> impl Display {
    let digit = |value: u8| if value < 10 { b'0' + value } else { b'a' + (value - 10) };

    // A key is written in one piece, so that its `String` is allocated once.
    fmt::from_fn(move |f| {
        for piece in bytes.chunks(32) {
            let mut pairs = [[0; 2]; 32];
            for (pair, byte) in pairs.iter_mut().zip(piece) {
                *pair = [digit(byte >> 4), digit(byte & 15)];
            }

            let (digits, _unused) = pairs.as_flattened().split_at(2 * piece.len());
            f.write_str(str::from_utf8(digits).expect("hex digits are ASCII"))?;
        }
        Ok(())
    })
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
