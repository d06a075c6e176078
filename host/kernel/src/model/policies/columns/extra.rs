//! What each extra column contains.

use super::labels::LabelColumn;
use super::table;
use crate::model::checks::{CheckOutcome, CheckResult};
use crate::model::policies::interface::{Description, presence};
use crate::model::rounds::partial::rtt_us;
use crate::model::rounds::{Presence, Report};
use crate::{Feature, Seat};

/// An extra column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Extra {
    Observed(Observed),
    Listed,
    Owner,
    AwayMs,
    LastBanMs,
    LastBanEndMs,
    Label(LabelColumn),
    /// The reading of this name.
    Reading(String),
}

impl Extra {
    pub fn parse(name: &str) -> Option<Self> {
        table::find(name).map(|(column, _)| column)
    }
}

/// A column with observations of the round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Observed {
    Presence(Seat),
    RttUs(Seat),
    ResponseUs,
    /// A field of one super's check, or without a seat of the merged result.
    Check(Option<Seat>, CheckField),
}

impl Observed {
    /// The value for the member at a position; `None` if there is no observation.
    fn value(self, report: &Report, at: usize) -> Option<i64> {
        match self {
            Self::Presence(seat) => {
                let (pinged, answered) = report.contacts(at);
                if !seat.is_in(pinged) {
                    return None;
                }
                Some(observed_presence(report, seat, at, seat.is_in(answered)).code().into())
            }
            Self::ResponseUs if report.is_listed(at) => {
                let result = report.checks.as_deref()?.result(at)?;
                if result.verdict.outcome == CheckOutcome::Passed { Some(result.duration_us.into()) } else { None }
            }
            Self::ResponseUs => Some(report.rtt_us(at).into()),
            Self::RttUs(seat) => {
                let seat = report.seats.iter().find(|row| row.seat == seat)?;
                seat.rtt.get(at).map(|code| rtt_us(*code).into())
            }
            Self::Check(seat, part) => {
                let checks = report.checks.as_deref()?;
                let CheckResult { verdict, duration_us } = match seat {
                    Some(seat) => checks.result_of(seat, at)?,
                    None => checks.result(at)?,
                };
                Some(match part {
                    CheckField::Outcome => verdict.outcome.code().into(),
                    CheckField::Reason => verdict.reason.into(),
                    CheckField::Value => verdict.value,
                    CheckField::DurationUs => duration_us.into(),
                })
            }
        }
    }

    pub(crate) fn values(self, report: &Report) -> Vec<i64> {
        let visible = |at: usize| self.value(report, at).filter(|_| report.is_visible(at));
        (0..report.len()).map(|at| visible(at).unwrap_or_else(|| self.missing())).collect()
    }

    /// The value for a member without an observation.
    pub fn missing(self) -> i64 {
        let is_code = matches!(self, Self::Presence(_) | Self::Check(_, CheckField::Outcome));
        if is_code { presence::UNKNOWN.into() } else { 0 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckField {
    Outcome,
    Reason,
    Value,
    DurationUs,
}

impl Description {
    /// The extra columns that the policy requests.
    pub fn columns(&self) -> impl Iterator<Item = Extra> {
        self.extra.iter().filter_map(|name| Extra::parse(name))
    }

    /// The names of the readings among those columns.
    pub fn readings(&self) -> impl Iterator<Item = String> {
        self.columns().filter_map(|column| if let Extra::Reading(name) = column { Some(name) } else { None })
    }

    /// The features of those columns.
    pub(crate) fn column_features(&self) -> impl Iterator<Item = Feature> {
        self.extra.iter().filter_map(|name| table::find(name)).map(|(_, feature)| feature)
    }
}

/// The presence as one super observed it. Enforced checks count here too, or policies that score each observer would
/// ignore the service.
fn observed_presence(report: &Report, seat: Seat, at: usize, has_answered: bool) -> Presence {
    match report.deciding_checks(at) {
        _ if !has_answered => Presence::Down,
        Some(checks) if checks.excused.get(at) => Presence::Unknown,
        Some(checks) => checks.result_of(seat, at).unwrap_or_default().verdict.outcome.into(),
        None => Presence::Up,
    }
}
