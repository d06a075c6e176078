//! Reads numbers and times from the text of a reply.

/// The text without the quotes of a JSON string.
pub fn unquote(text: &str) -> &str {
    text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text)
}

/// A number in decimal, or in hex after `0x`. A fraction is dropped.
pub fn integer(text: &str) -> Option<i64> {
    if let Some(hex) = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        return i64::from_str_radix(hex, 16).ok().filter(|_| !hex.starts_with(['+', '-']));
    }
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    whole.parse().ok().filter(|_| is_digits(fraction))
}

/// A time in seconds since 1970, from RFC 3339 or from a Unix time in s, ms, µs or ns.
pub fn unix_seconds(text: &str) -> Option<i64> {
    let Some(mut time) = integer(text) else { return rfc_3339(text) };
    // This many seconds are the year 5138, and this many ms are 1973. So the size of a number shows its unit.
    while time >= 100_000_000_000 {
        time /= 1_000;
    }
    (time >= 0).then_some(time)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Reads `2026-01-01T00:00:00.5+01:00`. The zone is required: a local time could be a day off.
fn rfc_3339(text: &str) -> Option<i64> {
    let (year, rest) = field(text, 4, 9_999, "-")?;
    let (month, rest) = field(rest, 2, 12, "-")?;
    let (day, rest) = field(rest, 2, 31, "Tt ")?;
    let (hour, rest) = field(rest, 2, 23, ":")?;
    let (minute, rest) = field(rest, 2, 59, ":")?;
    let (second, mut zone) = field(rest, 2, 60, "")?;
    if let Some(fraction) = zone.strip_prefix('.') {
        zone = fraction.trim_start_matches(|letter: char| letter.is_ascii_digit());
    }
    let east = match zone.split_at_checked(1)? {
        ("Z" | "z", "") => 0,
        ("+", offset) => offset_seconds(offset)?,
        ("-", offset) => -offset_seconds(offset)?,
        _ => return None,
    };
    let first = days_until(year, month);
    let is_date = month >= 1 && day >= 1 && first + day <= days_until(year + month / 12, month % 12 + 1);
    is_date.then_some((first + day - 1) * 86_400 + hour * 3_600 + minute * 60 + second - east)
}

/// Reads `01:00`, or `0100` as `date +%z` prints it.
fn offset_seconds(text: &str) -> Option<i64> {
    let (hours, rest) = field(text, 2, 23, "")?;
    let (minutes, rest) = field(rest.strip_prefix(':').unwrap_or(rest), 2, 59, "")?;
    rest.is_empty().then_some(hours * 3_600 + minutes * 60)
}

/// Reads a number of exactly `digits` digits up to `max`, and then one of the separators if there are any.
fn field<'a>(text: &'a str, digits: usize, max: i64, separators: &str) -> Option<(i64, &'a str)> {
    let (number, rest) = text.split_at_checked(digits).filter(|(number, _)| is_digits(number))?;
    let rest = if separators.is_empty() { rest } else { rest.strip_prefix(|letter| separators.contains(letter))? };
    Some((number.parse().ok().filter(|number| *number <= max)?, rest))
}

/// Days from 1970 to the first day of a month. It counts years from March, so that a leap day is the last of its year.
const fn days_until(year: i64, month: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 - 719_468
}
