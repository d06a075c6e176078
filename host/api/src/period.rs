//! A period of time in a query.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;

use crate::problem::{Code, Problem};

/// A period from a time until before another one, ms since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    /// The first ms of the period.
    pub from_ms: u64,
    /// The first ms after it.
    pub to_ms: u64,
}

impl Period {
    /// All time.
    pub const ALL: Self = Self { from_ms: 0, to_ms: u64::MAX };

    /// Parses the parameters `from` and `to`. Each is a time in ms or as in RFC 3339, or a day or month in UTC. As
    /// `to`, the whole day or month is included.
    ///
    /// # Errors
    /// `bad_query` if a time is invalid, or if the period is empty.
    pub fn parse(from: Option<&str>, to: Option<&str>) -> Result<Self, Problem> {
        Self::parse_in(from, to, &TimeZone::UTC)
    }

    /// Like [`Period::parse`], with the days and months of a time zone.
    pub fn parse_in(from: Option<&str>, to: Option<&str>, zone: &TimeZone) -> Result<Self, Problem> {
        let from_ms = from.map_or(Ok(0), |text| parse_time("from", text, zone, false))?;
        let to_ms = to.map_or(Ok(u64::MAX), |text| parse_time("to", text, zone, true))?;
        if from_ms >= to_ms {
            return Err(Problem::new(Code::BadQuery, "`from` must be before `to`"));
        }
        Ok(Self { from_ms, to_ms })
    }

    /// Whether a time is in the period.
    pub const fn contains(&self, ms: u64) -> bool {
        self.from_ms <= ms && ms < self.to_ms
    }
}

/// Parses a time. For a day or month, returns its start, or the start of the next one.
///
/// # Errors
/// `bad_query`, which names the `parameter`.
pub fn parse_time(parameter: &str, text: &str, zone: &TimeZone, is_end: bool) -> Result<u64, Problem> {
    let text = text.trim();
    let time = crate::text::parse_time(text).or_else(|| {
        // In a URL, a `+` that is not escaped means a space.
        let (time, offset) = text.rsplit_once(' ')?;
        format!("{time}+{offset}").parse().ok()
    });

    time.or_else(|| parse_date(text, zone, is_end))
        .map(|time| u64::try_from(time.as_millisecond()).unwrap_or(0))
        .ok_or_else(|| {
            Problem::new(Code::BadQuery, format!("{parameter}: `{text}` is not a time"))
                .hint("use a day such as 2026-01-31, a month such as 2026-01, a time such as 2026-01-31T12:00:00Z, or ms since 1970")
        })
}

fn parse_date(text: &str, zone: &TimeZone, is_end: bool) -> Option<Timestamp> {
    let is_month = text.len() == "2026-01".len();
    let text = if is_month { &format!("{text}-01") } else { text };
    // `Date` would also accept a date with a time, and ignore the time.
    let date = text.parse::<Date>().ok().filter(|_| text.len() == "2026-01-31".len())?;
    let day = if is_end { (if is_month { date.last_of_month() } else { date }).tomorrow().ok()? } else { date };
    Some(day.to_zoned_datetime(zone.clone()).ok()?.timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_has_dates_or_times() {
        let period = |from, to| Period::parse(from, to).map(|period| (period.from_ms, period.to_ms));
        let day = 86_400_000;

        assert_eq!(Period::parse(None, None).unwrap(), Period::ALL);
        assert_eq!(period(Some("1970-01-02"), Some("1970-01-03")).unwrap(), (day, 3 * day), "with the whole last day");
        assert_eq!(period(Some("1970-02"), Some("1970-02")).unwrap(), (31 * day, 59 * day), "a month");
        assert_eq!(period(Some("1970-01-01T01:00:00Z"), None).unwrap(), (3_600_000, u64::MAX));
        assert_eq!(
            period(Some("1767225600123"), Some("1767225600124")).unwrap(),
            (1_767_225_600_123, 1_767_225_600_124)
        );
        assert_eq!(period(Some("1970-01-01T02:00:00+01:00"), None).unwrap().0, 3_600_000);
        assert_eq!(period(Some("1970-01-01T02:00:00 01:00"), None).unwrap().0, 3_600_000, "a `+` in a URL");

        for (from, to) in [
            (Some("yesterday"), None),
            (Some("1767225600"), None),
            (Some("20260131"), None),
            (Some("202601311200"), None),
            (Some("2026-13-01"), None),
            (Some("2026-01-01T10:00:00"), None),
            (Some("2026-01-02"), Some("2026-01-01")),
        ] {
            assert_eq!(period(from, to).unwrap_err().code, Code::BadQuery, "{from:?}");
        }
    }
}
