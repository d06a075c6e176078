//! The results of checks, as reward and ban policies get them in extra columns.

use super::Outcome;
use crate::{About, Members, Row};

pub(super) const RESULT: &str = "check.result";
const REASON: &str = "check.reason";
pub(super) const VALUE: &str = "check.value";
const DURATION: &str = "check.us";
pub(super) const COLUMNS: [&str; 4] = [RESULT, REASON, VALUE, DURATION];

/// The results of a round's checks.
///
/// A member's outcome is unknown, and its numbers are 0, if checks are off, if no super checked it, or if it is not up in
/// a suspect round.
#[derive(Clone, Copy, Debug)]
pub struct Results<'a> {
    outcomes: &'a [i64],
    reasons: &'a [i64],
    values: &'a [i64],
    durations: &'a [i64],
}

impl Results<'_> {
    /// Passed if the member passed at any super, and failed only if it failed at all supers that checked it.
    #[must_use]
    #[inline]
    pub fn outcome(&self, row: &Row) -> Outcome {
        match self.outcomes.get(row.index) {
            Some(0) => Outcome::Failed,
            Some(1) => Outcome::Passed,
            _ => Outcome::Unknown,
        }
    }

    /// The code of the reason: 0 = none, up to 1,000 those of the check, and above those of the host.
    #[must_use]
    #[inline]
    pub fn reason(&self, row: &Row) -> u16 {
        self.reasons.get(row.index).map_or(0, |code| *code as u16)
    }

    /// The verdict's value: the median among the supers with the same outcome. Its meaning depends on the reason, so
    /// test the outcome first: after a failure it can be a status or a port instead of a height.
    #[must_use]
    #[inline]
    pub fn value(&self, row: &Row) -> i64 {
        self.values.get(row.index).copied().unwrap_or(0)
    }

    /// Duration of the exchange in µs, rounded to a logarithmic scale; 0 = none.
    #[must_use]
    #[inline]
    pub fn duration_us(&self, row: &Row) -> u32 {
        self.durations.get(row.index).map_or(0, |us| *us as u32)
    }
}

impl About {
    /// Requests the extra columns `check.result`, `check.reason`, `check.value` and `check.us`, for [`Members::checks`].
    #[must_use]
    #[inline]
    pub fn checks(self) -> Self {
        COLUMNS.into_iter().fold(self, Self::extra)
    }

    /// Requests the extra columns `observer.N.check-result` and `observer.N.check-value` of a seat from 0 to 7, for
    /// [`Members::checks_by`]. A policy can request 16 columns.
    #[must_use]
    #[inline]
    pub fn checks_by(self, seat: u8) -> Self {
        let [result, value] = seat_columns(seat);
        self.extra(&result).extra(&value)
    }
}

impl<'a> Members<'a> {
    /// The merged results of all supers.
    ///
    /// # Errors
    /// The policy did not request them with [`About::checks`].
    #[inline]
    pub fn checks(&self) -> Result<Results<'a>, String> {
        let [Some(outcomes), Some(reasons), Some(values), Some(durations)] = COLUMNS.map(|name| self.extra(name))
        else {
            return Err("the results of checks are missing: request them with `About::checks`".into());
        };
        Ok(Results { outcomes, reasons, values, durations })
    }

    /// The outcomes and values of the super in one seat. Reasons and durations are 0.
    ///
    /// # Errors
    /// The policy did not request them with [`About::checks_by`].
    #[inline]
    pub fn checks_by(&self, seat: u8) -> Result<Results<'a>, String> {
        let [Some(outcomes), Some(values)] = seat_columns(seat).map(|name| self.extra(&name)) else {
            return Err(format!("the results of seat {seat} are missing: request them with `About::checks_by`"));
        };
        Ok(Results { outcomes, reasons: &[], values, durations: &[] })
    }
}

#[inline]
fn seat_columns(seat: u8) -> [String; 2] {
    [format!("observer.{seat}.check-result"), format!("observer.{seat}.check-value")]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Column;
    use crate::testing::Cluster;

    #[test]
    fn the_requested_columns_are_read() {
        let mut cluster = Cluster::new(3);
        let error = Members::new(&cluster.members, 3).unwrap().checks().unwrap_err();
        assert_eq!(error, "the results of checks are missing: request them with `About::checks`");

        let names = About::new("rule", "1").checks().checks_by(3).extra;
        assert_eq!(names[4..], ["observer.3.check-result", "observer.3.check-value"]);
        let values = [[1, 0, 2], [1, 2004, 0], [-7, 80, 0], [900, 50, 0], [0, 2, 1], [5, 0, 6]];
        cluster.members.extra =
            names.into_iter().zip(values).map(|(name, values)| Column { name, values: values.into() }).collect();

        let members = Members::new(&cluster.members, 3).unwrap();
        let read = |of: Results<'_>| -> Vec<_> {
            members
                .rows()
                .map(|row| (of.outcome(&row), of.reason(&row), of.value(&row), of.duration_us(&row)))
                .collect()
        };

        let merged = [(Outcome::Passed, 1, -7, 900), (Outcome::Failed, 2004, 80, 50), (Outcome::Unknown, 0, 0, 0)];
        assert_eq!(read(members.checks().unwrap()), merged);

        let by_seat = [(Outcome::Failed, 0, 5, 0), (Outcome::Unknown, 0, 0, 0), (Outcome::Passed, 0, 6, 0)];
        assert_eq!(read(members.checks_by(3).unwrap()), by_seat);
        assert!(members.checks_by(2).is_err());
    }
}
