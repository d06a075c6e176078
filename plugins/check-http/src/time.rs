//! Reads times, in seconds since 1970, in the forms that mirrors publish.
//!
//! A time without a zone is UTC. A zone with another name than UTC is refused, because such names are ambiguous.

use crate::number::{integer, is_digits};

/// A smaller number beside other text is no time, but for example a version or a status.
const EARLIEST: i64 = 100_000_000;

/// Reads the time with which a line begins.
pub fn leading(line: &str) -> Option<i64> {
    numeric_date(line).or_else(|| large_unix(line.split_ascii_whitespace().next()?)).or_else(|| named_date(line))
}

/// Like [`leading`], but a Unix time must be alone, because the lines of a table also begin with numbers.
pub fn whole_line(line: &str) -> Option<i64> {
    numeric_date(line).or_else(|| large_unix(line.trim_ascii_end())).or_else(|| named_date(line))
}

fn large_unix(text: &str) -> Option<i64> {
    unix(text).filter(|time| *time >= EARLIEST)
}

/// Reads a Unix time in s, ms, µs or ns.
pub fn unix(text: &str) -> Option<i64> {
    let mut time = integer(text)?;
    // This many seconds are the year 5138, and this many ms are 1973. So the size of a number shows its unit.
    while time >= 100_000_000_000 {
        time /= 1_000;
    }
    (time >= 0).then_some(time)
}

/// Reads `2026-01-01T00:00:00.5+01:00`, `2026-01-01-00-00` or `20260101000000`. No Unix time of this century has 12 or
/// 14 digits, as such a stamp has.
fn numeric_date(text: &str) -> Option<i64> {
    let (year, rest) = field(text, "", 4, 9_999)?;
    let (month, rest) = field(rest, "-", 2, 12)?;
    let (day, rest) = field(rest, "-", 2, 31)?;
    let (seconds, mut rest) = time_of_day(rest.trim_start_matches(['T', 't', ' ', '-', '_']))?;

    if let Some(fraction) = rest.strip_prefix('.') {
        rest = fraction.trim_start_matches(|letter: char| letter.is_ascii_digit());
    }

    let east = rest.split_ascii_whitespace().next().map_or(Some(0), zone)?;
    Some(midnight(year, month, day)? + seconds - east)
}

/// Reads the output of `date` and `date -R`, whose order depends on the locale: `Thu Jan  1 00:00:00 UTC 2026`,
/// `Thu, 01 Jan 2026 00:00:00 +0000`, `Thu 01 Jan 2026 12:00:00 AM UTC` or `Do 1. Jan 00:00:00 UTC 2026`.
fn named_date(text: &str) -> Option<i64> {
    let mut year = None;
    let mut month = None;
    let mut day = None;
    let mut seconds = None::<i64>;
    let mut east = None;

    let words = text.split([' ', ',']).map(|word| word.trim_end_matches('.')).filter(|word| !word.is_empty());
    for (position, word) in words.enumerate() {
        match word {
            _ if [year, month, day, seconds, east].iter().all(Option::is_some) => break,
            "AM" => seconds = Some(seconds? % 43_200),
            "PM" => seconds = Some(seconds? % 43_200 + 43_200),
            _ if is_digits(word) && word.len() == 4 => year = word.parse().ok(),
            _ if is_digits(word) && word.len() <= 2 => day = word.parse().ok(),
            _ => match (month_number(word), time_of_day(word)) {
                // The weekday `mar` also reads as a month. The real month follows, and replaces it.
                (Some(number), _) => month = Some(number),
                (None, Some((time, ""))) => seconds = Some(time),
                (None, _) if position == 0 && is_weekday(word) => {}
                (None, _) => east = Some(zone(word)?),
            },
        }
    }

    Some(midnight(year?, month?, day?)? + seconds? - east.unwrap_or(0))
}

/// Whether a word can be a weekday: an abbreviation in any language, or an English name.
fn is_weekday(word: &str) -> bool {
    word.ends_with("day") || word.chars().count() <= 3 && !word.contains(|letter: char| letter.is_ascii_digit())
}

/// Reads the name of a month as `date` abbreviates it in English, Dutch, French, German, Italian, Portuguese or
/// Spanish, or in full in English.
fn month_number(word: &str) -> Option<i64> {
    Some(match word.to_ascii_lowercase().as_str() {
        "jan" | "january" | "janv" | "ene" | "gen" => 1,
        "feb" | "february" | "févr" | "fev" => 2,
        "mar" | "march" | "mrt" | "mars" | "mär" => 3,
        "apr" | "april" | "avril" | "abr" => 4,
        "may" | "mei" | "mai" | "mag" => 5,
        "jun" | "june" | "juin" | "giu" => 6,
        "jul" | "july" | "juil" | "lug" => 7,
        "aug" | "august" | "août" | "ago" => 8,
        "sep" | "september" | "sept" | "set" => 9,
        "oct" | "october" | "okt" | "ott" | "out" => 10,
        "nov" | "november" => 11,
        "dec" | "december" | "déc" | "dez" | "dic" => 12,
        _ => return None,
    })
}

/// Reads hours, minutes and optional seconds. Returns the seconds since midnight, and the rest of the text.
fn time_of_day(text: &str) -> Option<(i64, &str)> {
    // Ubuntu pads the hour with a space.
    let hour_digits = if text.get(1..2) == Some(":") { 1 } else { 2 };
    let (hour, rest) = field(text, "", hour_digits, 23)?;
    let (minute, rest) = field(rest, ":-", 2, 59)?;
    let (second, rest) = field(rest, ":-", 2, 60).unwrap_or((0, rest));
    Some((hour * 3_600 + minute * 60 + second, rest))
}

/// Reads `UTC`, `+01:00` or `+0100` as seconds east of Greenwich.
fn zone(word: &str) -> Option<i64> {
    let word = word.trim_end_matches([',', '.', ';', ')']);
    if ["Z", "z", "UTC", "GMT"].contains(&word) {
        return Some(0);
    }

    let (hours, rest) = field(word.strip_prefix(['+', '-'])?, "", 2, 23)?;
    let (minutes, rest) = field(rest, ":", 2, 59)?;
    let sign = if word.starts_with('-') { -1 } else { 1 };
    rest.is_empty().then_some(sign * (hours * 3_600 + minutes * 60))
}

/// Skips one of the separators if it is there, and reads a number of exactly `digits` digits up to `max`.
fn field<'a>(text: &'a str, separators: &str, digits: usize, max: i64) -> Option<(i64, &'a str)> {
    let text = text.strip_prefix(|letter| separators.contains(letter)).unwrap_or(text);
    let (number, rest) = text.split_at_checked(digits).filter(|(number, _)| is_digits(number))?;
    Some((number.parse().ok().filter(|number| *number <= max)?, rest))
}

/// The beginning of a day in UTC; `None` if there is no such day since 1970.
fn midnight(year: i64, month: i64, day: i64) -> Option<i64> {
    let days = days_until(year, month) + day - 1;
    let is_date = year >= 1970 && month >= 1 && day >= 1 && days < days_until(year + month / 12, month % 12 + 1);
    is_date.then_some(days * 86_400)
}

/// Days from 1970 to the first day of a month. It counts years from March, so that a leap day is the last of its year.
const fn days_until(year: i64, month: i64) -> i64 {
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 - 719_468
}
