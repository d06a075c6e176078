//! The options `--from` and `--to`.

use api::period::Period;
use clap::Args;
use commands::failure::Failure;
use commands::options::duration::duration_ms;
use jiff::civil::Date;
use store::RoundFilter;

/// The rounds to simulate.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct PeriodOptions {
    /// Start at a round, a date in UTC, a time such as 2026-01-31T12:00:00Z, or a duration before the end such as 7d
    #[arg(long = "from", value_name = "WHEN", value_parser = since)]
    since: Option<RoundFilter>,
    /// End with a round or a date in UTC, or before a time
    #[arg(long = "to", value_name = "WHEN", value_parser = until)]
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

/// Rejects a number in `--to` that is after the last round, and looks like a date or a Unix time.
pub fn check_end(filter: &RoundFilter, last_round: u64) -> Result<(), Failure> {
    let is_time = |number: &u64| {
        *number >= 1_000_000_000 || *number >= 19_700_101 && Date::strptime("%Y%m%d", number.to_string()).is_ok()
    };
    match filter.last_round.filter(|number| *number > last_round).filter(is_time) {
        Some(number) => Err(Failure::usage(
            format!("--to {number} is the number of a round, but the last round is {last_round}"),
            "write a date like 2026-01-31, and a time like 2026-01-31T12:00:00Z",
        )),
        None => Ok(()),
    }
}

fn since(text: &str) -> Result<RoundFilter, &'static str> {
    let from_ms = Period::parse(Some(text), None).ok().map(|period| period.from_ms);
    let filter = RoundFilter {
        first_round: text.parse().ok().filter(|_| from_ms.is_none()),
        from_ms,
        span_ms: duration_ms(text).ok(),
        ..RoundFilter::default()
    };

    if filter == RoundFilter::default() {
        return Err("write it like 1200, 2026-01-31, 2026-01-31T12:00:00Z or 7d");
    }
    Ok(filter)
}

fn until(text: &str) -> Result<RoundFilter, &'static str> {
    let to_ms = Period::parse(None, Some(text)).ok().map(|period| period.to_ms);
    let filter =
        RoundFilter { last_round: text.parse().ok().filter(|_| to_ms.is_none()), to_ms, ..RoundFilter::default() };
    Some(filter)
        .filter(|filter| *filter != RoundFilter::default())
        .ok_or("write it like 1200, 2026-01-31 or 2026-01-31T12:00:00Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_without_dashes_is_not_taken_for_a_round_after_the_end() {
        let is_accepted = |text, last_round| check_end(&until(text).unwrap(), last_round).is_ok();
        assert!(!is_accepted("20260303", 20) && !is_accepted("1772618700", 20));
        assert!(is_accepted("20260303", 20_260_303) && is_accepted("1000", 20) && is_accepted("99999999", 20));
    }

    #[test]
    fn a_bound_is_a_round_a_date_or_a_duration() {
        let all = RoundFilter::default();
        let day = Some(86_400_000);

        assert_eq!(since("12"), Ok(RoundFilter { first_round: Some(12), ..all }));
        assert_eq!(since("1d"), Ok(RoundFilter { span_ms: day, ..all }));
        assert_eq!(since("1970-01-02"), Ok(RoundFilter { from_ms: day, ..all }));
        assert_eq!(until("1970-01-01"), Ok(RoundFilter { to_ms: day, ..all }));
        assert!(["yesterday", "0s", "-1d", "12:00:00"].into_iter().all(|text| since(text).is_err()));
    }
}
