//! The options `--since` and `--until`.

use api::period::Period;
use clap::Args;
use commands::options::duration::duration_ms;
use store::RoundFilter;

/// The rounds to simulate.
#[derive(Clone, Copy, Debug, Args)]
pub struct PeriodOptions {
    /// Start at a round, a date in UTC, a time such as 2026-01-31T12:00:00Z, or a duration before the end such as 7d
    #[arg(long, value_name = "WHEN", value_parser = since)]
    since: Option<RoundFilter>,
    /// End with a round or a date in UTC, or before a time
    #[arg(long, value_name = "WHEN", value_parser = until)]
    until: Option<RoundFilter>,
}

impl PeriodOptions {
    pub const fn is_given(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    pub fn filter(&self) -> RoundFilter {
        let RoundFilter { last_round, to_ms, .. } = self.until.unwrap_or_default();
        RoundFilter { last_round, to_ms, ..self.since.unwrap_or_default() }
    }
}

fn since(text: &str) -> Result<RoundFilter, &'static str> {
    let from_ms = Period::parse(Some(text), None).ok().map(|period| period.from_ms);
    let filter = RoundFilter {
        first_round: text.parse().ok(),
        from_ms,
        span_ms: duration_ms(text).ok(),
        ..RoundFilter::default()
    };
    Some(filter)
        .filter(|filter| *filter != RoundFilter::default())
        .ok_or("write it like 1200, 2026-01-31, 2026-01-31T12:00:00Z or 7d")
}

fn until(text: &str) -> Result<RoundFilter, &'static str> {
    let to_ms = Period::parse(None, Some(text)).ok().map(|period| period.to_ms);
    let filter = RoundFilter { last_round: text.parse().ok(), to_ms, ..RoundFilter::default() };
    Some(filter)
        .filter(|filter| *filter != RoundFilter::default())
        .ok_or("write it like 1200, 2026-01-31 or 2026-01-31T12:00:00Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_is_a_round_a_date_or_a_duration() {
        let (all, day) = (RoundFilter::default(), Some(86_400_000));
        assert_eq!(since("12"), Ok(RoundFilter { first_round: Some(12), ..all }));
        assert_eq!(since("1d"), Ok(RoundFilter { span_ms: day, ..all }));
        assert_eq!(since("1970-01-02"), Ok(RoundFilter { from_ms: day, ..all }));
        assert_eq!(until("1970-01-01"), Ok(RoundFilter { to_ms: day, ..all }));
        assert!(["yesterday", "0s", "-1d", "12:00:00"].into_iter().all(|text| since(text).is_err()));
    }
}
