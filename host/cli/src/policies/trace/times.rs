//! Reads the times in the cells of a trace.

use api::text::parse_with_offset;
use clap::ValueEnum;
use commands::failure::Failure;
use commands::spreadsheet::whole_number;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use kernel::Settings;
use kernel::base::plain;

use super::header::{TimeColumn, Unit};
use super::quote;
use super::sheet::Row;

const TIME_HINT: &str = "write times as 2026-01-31 12:00:00, in UTC or with an offset, or as Unix time; a column that \
    counts needs a name such as `round`, `minute` or `hour`";
/// The date that policies see at the start of a trace without dates: 2026-01-01.
const DEFAULT_ORIGIN_MS: u64 = 1_767_225_600_000;
/// Higher counts are mistakes: about 3,000 years.
const MAX_COUNT_MS: u64 = 100_000_000_000_000;

/// The order of the three numbers in a date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DateOrder {
    /// 31/01/2026
    Dmy,
    /// 01/31/2026
    Mdy,
    /// 26/01/31, or 2026013112 with the hour
    Ymd,
}

/// Whether a cell has a date in any order, or a Unix time.
pub fn is_time(text: &str) -> bool {
    [None, Some(DateOrder::Dmy), Some(DateOrder::Mdy)].into_iter().any(|order| time_ms(text, order).is_some())
}

pub fn is_time_of_day(text: &str) -> bool {
    time_of_day(text).is_some()
}

/// Reads the times of a trace. They are all dates, or all counts such as "hour 5".
pub struct Clock {
    round_ms: u64,
    unit_ms: Option<u64>,
    has_read_date: bool,
    /// The date of count 0, if the snapshots name it.
    origin_ms: Option<u64>,
    date_order: Option<DateOrder>,
    /// Whether each date so far can be a Unix time as well as a date with an hour, such as 2026013112.
    has_only_compact_dates: bool,
}

impl Clock {
    pub fn new(round_ms: Option<u64>, date_order: Option<DateOrder>) -> Self {
        let round_ms = round_ms.unwrap_or_else(|| Settings::default().interval_ms);
        Self {
            round_ms,
            unit_ms: None,
            has_read_date: false,
            origin_ms: None,
            date_order,
            has_only_compact_dates: true,
        }
    }

    pub const fn date_order(&self) -> Option<DateOrder> {
        self.date_order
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
        if text.is_empty() {
            return Err(Failure::new("the row has no time", "add the time, or delete the row"));
        }

        let time_ms = if let Some(unit) = column.unit
            && let Some(count) = parse_count(text)
        {
            self.read_count(count, unit).ok_or_else(|| wrong_time(text, "is too large"))?
        } else {
            let day = column.date.map(|date| row.cell(date));
            self.read_date(text, day).map_err(|failure| invalid_count(text, column).unwrap_or(failure))?
        };

        if self.has_read_date && self.unit_ms.is_some() {
            return Err(wrong_time(text, "does not fit the times before it: dates and counts are mixed"));
        }
        Ok(time_ms)
    }

    /// Converts a count to ms; `None` if it is too large.
    fn read_count(&mut self, count: u64, unit: Unit) -> Option<u64> {
        let unit_ms = match unit {
            Unit::Round => self.round_ms,
            Unit::Ms(ms) => ms,
        };
        self.unit_ms = Some(unit_ms);

        count.checked_mul(unit_ms).filter(|ms| *ms <= MAX_COUNT_MS)
    }

    /// Reads a date with its time, or a Unix time. With `day`, the text may be only a time of day.
    pub fn read_date(&mut self, text: &str, day: Option<&str>) -> Result<u64, Failure> {
        self.has_read_date = true;
        self.has_only_compact_dates = self.has_only_compact_dates && text.len() == 10 && compact_time(text).is_some();
        if let Some(time_ms) = time_ms(text, self.date_order) {
            return Ok(time_ms);
        }

        let joined = day.filter(|_| !is_time(text)).map(|day| format!("{day} {text}"));
        let text = joined.as_deref().unwrap_or(text);
        time_ms(text, self.date_order).ok_or_else(|| self.invalid_date(text))
    }

    /// The failure for a text that is not a date. It suggests the orders in which the text is one.
    fn invalid_date(&self, text: &str) -> Failure {
        let fits_dmy = time_ms(text, Some(DateOrder::Dmy)).is_some();
        let fits_mdy = time_ms(text, Some(DateOrder::Mdy)).is_some();
        let hint = match (fits_dmy, fits_mdy) {
            (true, true) => "add --date-order dmy or --date-order mdy",
            (true, false) => "add --date-order dmy",
            (false, true) => "add --date-order mdy",
            (false, false) => return wrong_time(text, "is not a time"),
        };

        let why = match self.date_order {
            Some(_) => "does not have the order of --date-order",
            None => "has a format that begins with the day or the month, depending on the region",
        };
        Failure::new(format!("{} {why}", quote(text)), hint)
    }

    /// Fails if all times were read as Unix times of the 2030s, although they look like dates with an hour.
    pub fn reject_compact_dates(&self) -> Result<(), Failure> {
        if !self.has_read_date || !self.has_only_compact_dates || self.date_order == Some(DateOrder::Ymd) {
            return Ok(());
        }
        Err(Failure::new(
            "the times can be Unix times, or dates with an hour such as 2026013112",
            "for dates, add --date-order ymd; write Unix times in ms",
        ))
    }
}

fn wrong_time(text: &str, why: &str) -> Failure {
    Failure::new(format!("{} {why}", quote(text)), TIME_HINT)
}

fn parse_count(text: &str) -> Option<u64> {
    text.parse::<u64>().ok().or_else(|| whole_number(text).ok()?.try_into().ok())
}

/// The failure for a text that seems to be meant as a count, but is not a whole number.
fn invalid_count(text: &str, column: &TimeColumn) -> Option<Failure> {
    let may_be_count = column.unit.is_some() && !text.contains(['/', ':']);
    let is_plain = plain::check(text, 60).is_ok();
    if !may_be_count || !is_plain {
        return None;
    }

    let problem = whole_number(text).err()?;
    Some(Failure::new(problem.to_string(), "write a whole number, such as 1200"))
}

fn time_ms(text: &str, order: Option<DateOrder>) -> Option<u64> {
    // Ten digits can be a Unix time as well as a date with an hour.
    let from_digits = if order == Some(DateOrder::Ymd) {
        compact_ms(text).or_else(|| unix_ms(text))
    } else {
        unix_ms(text).or_else(|| compact_ms(text))
    };
    from_digits.or_else(|| date_ms(text, order))
}

/// A Unix time from 1973 to 2286. Its number of digits shows whether it counts s, ms, µs or ns.
fn unix_ms(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once(['.', ',']).unwrap_or((text, ""));
    if !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }

    let number: u64 = whole.parse().ok()?;
    match whole.len() {
        9 | 10 if fraction.is_empty() => Some(number * 1_000),
        9 | 10 => Some(number * 1_000 + format!("{fraction:0<3.3}").parse::<u64>().ok()?),
        13 => Some(number),
        16 => Some(number / 1_000),
        19 => Some(number / 1_000_000),
        _ => None,
    }
}

/// A date without separators, with an optional hour, minute and second: 20260131 to 20260131120000.
fn compact_time(text: &str) -> Option<DateTime> {
    let is_compact = matches!(text.len(), 8 | 10 | 12 | 14) && text.bytes().all(|byte| byte.is_ascii_digit());
    let time = is_compact.then(|| DateTime::strptime("%Y%m%d%H%M%S", format!("{text:0<14}")).ok());
    time.flatten().filter(|time| (1970..2100).contains(&time.year()))
}

fn compact_ms(text: &str) -> Option<u64> {
    compact_time(text).and_then(utc_ms)
}

fn utc_ms(time: DateTime) -> Option<u64> {
    Offset::UTC.to_timestamp(time).ok()?.as_millisecond().try_into().ok()
}

fn date_ms(text: &str, order: Option<DateOrder>) -> Option<u64> {
    let text = without_zone_name(text);
    if let Some(time) = parse_with_offset(text) {
        return time.as_millisecond().try_into().ok();
    }

    let civil = text.strip_suffix("UTC").or_else(|| text.strip_suffix("GMT")).unwrap_or(text).trim_end();
    utc_ms(civil_time(civil, order)?)
}

/// Go writes the name of the zone after its offset: `+0100 CET`.
fn without_zone_name(text: &str) -> &str {
    if let Some((rest, _)) = text.rsplit_once(' ')
        && let Some((_, offset)) = rest.rsplit_once(' ')
        && offset.starts_with(['+', '-'])
    {
        return rest;
    }
    text
}

/// A date with an optional time of day. Without an order, only formats with one meaning are read.
fn civil_time(text: &str, order: Option<DateOrder>) -> Option<DateTime> {
    if let Ok(time) = text.parse::<DateTime>() {
        return Some(time);
    }

    let (day, time) = match text.split_once(':') {
        Some((head, _)) => text.split_at_checked(head.rfind(' ')?)?,
        None => (text, "0:00"),
    };
    let date = civil_date(day.trim_end_matches([' ', ',']), order)?;
    Some(date.to_datetime(time_of_day(time)?))
}

fn civil_date(text: &str, order: Option<DateOrder>) -> Option<Date> {
    let ordered = match order {
        Some(DateOrder::Dmy) => parse_date(&with_slashes(text), &["%d/%m/%Y", "%d/%m/%y"]),
        Some(DateOrder::Mdy) => parse_date(&with_slashes(text), &["%m/%d/%Y", "%m/%d/%y"]),
        Some(DateOrder::Ymd) => parse_date(&with_slashes(text), &["%Y/%m/%d", "%y/%m/%d"]),
        None => parse_date(text, &["%d.%m.%Y"]),
    };

    let formats = ["%Y-%m-%d", "%Y/%m/%d", "%d-%b-%Y", "%d %b %Y", "%d %B %Y", "%b %d, %Y", "%B %d, %Y"];
    ordered.or_else(|| parse_date(text, &formats))
}

fn with_slashes(date: &str) -> String {
    date.replace(['.', '-'], "/")
}

/// Uses the first format that gives a date since 1970.
fn parse_date(text: &str, formats: &[&str]) -> Option<Date> {
    formats.iter().filter_map(|format| Date::strptime(format, text).ok()).find(|date| date.year() >= 1970)
}

fn time_of_day(text: &str) -> Option<Time> {
    let mut formats = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S %p", "%I:%M %p"].into_iter();
    formats.find_map(|format| Time::strptime(format, text.trim()).ok())
}
