//! Reads the times and statuses in the cells of a trace.

use commands::failure::Failure;
use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use kernel::machine::settings::Settings;
use kernel::round::Presence;

use super::header::{TimeColumn, Unit};
use super::sheet::Row;
use crate::spreadsheet::whole_number;

pub const STATUS_HINT: &str = "write up or 1, down or 0, and unknown or nothing";
const TIME_HINT: &str = "write times as 2026-01-31 12:00:00, in UTC or with an offset, or as Unix time; a column that \
    counts needs a name such as `round`, `minute` or `hour`";
/// The date that policies see at the start of a trace without dates: 2026-01-01.
const DEFAULT_ORIGIN_MS: u64 = 1_767_225_600_000;
/// Higher counts are mistakes: about 3,000 years.
const MAX_COUNT_MS: u64 = 100_000_000_000_000;

const UP: &[&str] = &["1", "up", "true", "t", "yes", "y", "online", "ok", "success", "1.0", "1.00", "1,0", "1,00"];
const DOWN: &[&str] = &[
    "0", "down", "false", "f", "no", "n", "offline", "fail", "failed", "failure", "timeout", "0.0", "0.00", "0,0",
    "0,00",
];
const UNKNOWN: &[&str] = &["unknown", "?", "paused", "pending", "maintenance"];
const MISSING: &[&str] = &["", "null", "none", "nan", "na", "n/a", "#n/a", "\\n"];

fn is_any(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// Whether a cell has no value.
pub fn is_missing(text: &str) -> bool {
    is_any(text, MISSING)
}

pub fn presence(text: &str) -> Result<Presence, Failure> {
    let lists =
        [(UP, Presence::Up), (DOWN, Presence::Down), (UNKNOWN, Presence::Unknown), (MISSING, Presence::Unknown)];
    let found = lists.into_iter().find(|(words, _)| is_any(text, words)).map(|(_, presence)| presence);
    found.ok_or_else(|| Failure::new(format!("{} is not a status", quote(text)), STATUS_HINT))
}

/// The beginning of a cell, for a message.
pub fn quote(text: &str) -> String {
    format!("`{}`", text.chars().take(60).map(|c| if c.is_control() { ' ' } else { c }).collect::<String>())
}

/// Reads the times of a trace. They are all dates, or all counts such as "hour 5".
pub struct Clock {
    round_ms: u64,
    unit_ms: Option<u64>,
    has_read_date: bool,
    /// The date of count 0, if the snapshots name it.
    origin_ms: Option<u64>,
}

impl Clock {
    pub fn new(round_ms: Option<u64>) -> Self {
        let round_ms = round_ms.unwrap_or_else(|| Settings::default().interval_ms);
        Self { round_ms, unit_ms: None, has_read_date: false, origin_ms: None }
    }

    /// The unit, if the times are counts.
    pub const fn unit_ms(&self) -> Option<u64> {
        self.unit_ms
    }

    pub const fn has_dates(&self) -> bool {
        self.has_read_date || self.origin_ms.is_some()
    }

    /// The date from which the results of [`Clock::read`] count, ms since 1970.
    pub fn origin_ms(&self) -> u64 {
        if self.has_read_date { 0 } else { self.origin_ms.unwrap_or(DEFAULT_ORIGIN_MS) }
    }

    /// Notes the date of a count. The earliest origin applies, so that the order of rows has no effect.
    pub fn align(&mut self, count_ms: u64, date_ms: u64) {
        self.origin_ms = self.origin_ms.into_iter().chain(date_ms.checked_sub(count_ms)).min();
    }

    /// The time of a row, ms.
    pub fn read(&mut self, row: &Row<'_>, column: &TimeColumn) -> Result<u64, Failure> {
        let text = row.cell(column.position);
        let wrong = |why: &str| Failure::new(format!("{} {why}", quote(text)), TIME_HINT);
        if text.is_empty() {
            return Err(Failure::new("the row has no time", "add the time, or delete the row"));
        }
        let count = || text.parse::<u64>().ok().or_else(|| whole_number(text).ok()?.try_into().ok());
        let time_ms = if let Some((unit, count)) = column.unit.and_then(|unit| Some((unit, count()?))) {
            let unit_ms = match unit {
                Unit::Round => self.round_ms,
                Unit::Ms(ms) => ms,
            };
            self.unit_ms = Some(unit_ms);
            count.checked_mul(unit_ms).filter(|ms| *ms <= MAX_COUNT_MS).ok_or_else(|| wrong("is too large"))?
        } else {
            self.has_read_date = true;
            let with_date = || date_ms(&format!("{} {text}", row.cell(column.date?)));
            unix_ms(text).or_else(|| date_ms(text)).or_else(with_date).ok_or_else(|| {
                if let Some(problem) = column
                    .unit
                    .filter(|_| !text.contains(['/', ':']))
                    .and_then(|_| whole_number(text).err())
                    .filter(|_| text.len() <= 60 && !text.contains(char::is_control))
                {
                    return Failure::new(problem.to_string(), "write a whole number, such as 1200");
                }
                let is_ambiguous = text.find('/').is_some_and(|at| at <= 2);
                wrong(if is_ambiguous {
                    "has a format that begins with the day or the month, depending on the region"
                } else {
                    "is not a time"
                })
            })?
        };
        if self.has_read_date && self.unit_ms.is_some() {
            return Err(wrong("does not fit the times before it: dates and counts are mixed"));
        }
        Ok(time_ms)
    }
}

/// A Unix time from 1973 to 2286. Its number of digits shows whether it counts s, ms, µs or ns.
fn unix_ms(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    let number: u64 = whole.parse().ok().filter(|_| fraction.bytes().all(|byte| byte.is_ascii_digit()))?;
    match whole.len() {
        9 | 10 if fraction.is_empty() => Some(number * 1_000),
        9 | 10 => Some(number * 1_000 + format!("{fraction:0<3.3}").parse::<u64>().ok()?),
        13 => Some(number),
        16 => Some(number / 1_000),
        19 => Some(number / 1_000_000),
        _ => None,
    }
}

fn date_ms(text: &str) -> Option<u64> {
    let text = text.strip_suffix("UTC").or_else(|| text.strip_suffix("GMT")).unwrap_or(text).trim_end();
    let time = text.parse::<Timestamp>().ok().or_else(|| Offset::UTC.to_timestamp(civil_time(text)?).ok());
    time.or_else(|| Timestamp::strptime("%Y-%m-%d %H:%M:%S%.f %z", text).ok())?.as_millisecond().try_into().ok()
}

/// A date with an optional time of day, in a format that has only one meaning.
fn civil_time(text: &str) -> Option<DateTime> {
    text.parse().ok().or_else(|| {
        let (date, time) = match text.split_once(':') {
            Some((head, _)) => text.split_at_checked(head.rfind(' ')?)?,
            None => (text, "0:00"),
        };
        let date = date.trim_end_matches([' ', ',']);
        let dates = ["%Y-%m-%d", "%Y/%m/%d", "%d.%m.%Y", "%d-%b-%Y", "%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y"]
            .into_iter();
        let date = dates.filter_map(|format| Date::strptime(format, date).ok()).find(|date| date.year() >= 1970)?;
        let mut times = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"].into_iter();
        Some(date.to_datetime(times.find_map(|format| Time::strptime(format, time.trim()).ok())?))
    })
}
