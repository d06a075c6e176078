//! The extra columns that a policy may request by name.

use alloc::vec::Vec;

use crate::Seat;
use crate::checks::result::CheckResult;
use crate::policies::decide::presence;
use crate::round::{Presence, Report, rtt_us};

/// Extra columns that a policy may request, with their contents. `N` is a seat, 0 to 7. A policy that requests any
/// other column is rejected at admission.
pub const EXTRA: [(&str, &str); 9] = [
    ("observer.N.presence", "presence that the super on seat N observed: 0 down, 1 up, 2 unknown"),
    ("observer.N.rtt-us", "lowest round trip that the super on seat N measured, µs; 0 = none"),
    ("check.result", "merged result of the checks: 0 failed, 1 passed, 2 unknown"),
    ("check.reason", "reason code of that result; codes above 1000 are the host's; 0 = none"),
    ("check.value", "median value of the checks with that result; 0 = none"),
    ("check.us", "duration of the check with that value, µs; 0 = none"),
    ("observer.N.check-result", "result of the check by the super on seat N: 0 failed, 1 passed, 2 unknown"),
    ("observer.N.check-value", "value of the check by the super on seat N; 0 = none"),
    ("member.listed", "1 for a listed member, which has no follower and so neither a round trip nor data; else 0"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Extra {
    Presence(Seat),
    RttUs(Seat),
    Listed,
    /// A part of one super's check, or without a seat of the merged result.
    Check(Option<Seat>, CheckPart),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CheckPart {
    Outcome,
    Reason,
    Value,
    DurationUs,
}

impl Extra {
    fn parse(name: &str) -> Option<Self> {
        if name == "member.listed" {
            return Some(Self::Listed);
        }
        if let Some(part) = name.strip_prefix("check.") {
            let part = match part {
                "result" => CheckPart::Outcome,
                "reason" => CheckPart::Reason,
                "value" => CheckPart::Value,
                "us" => CheckPart::DurationUs,
                _ => return None,
            };
            return Some(Self::Check(None, part));
        }
        let (seat, kind) = name.strip_prefix("observer.")?.split_once('.')?;
        let seat = match seat.as_bytes() {
            [digit @ b'0'..=b'7'] => Seat(digit - b'0'),
            _ => return None,
        };
        match kind {
            "presence" => Some(Self::Presence(seat)),
            "rtt-us" => Some(Self::RttUs(seat)),
            "check-result" => Some(Self::Check(Some(seat), CheckPart::Outcome)),
            "check-value" => Some(Self::Check(Some(seat), CheckPart::Value)),
            _ => None,
        }
    }

    /// The value for the member at a position; `None` if there is no observation.
    fn value(self, report: &Report, at: usize) -> Option<i64> {
        match self {
            Self::Presence(seat) => {
                let (pinged, answered) = report.contacts(at);
                seat.is_in(pinged).then(|| observed_presence(report, seat, at, seat.is_in(answered)).code().into())
            }
            Self::Listed => Some(report.is_listed(at).into()),
            Self::RttUs(seat) => {
                let seat = report.seats.iter().find(|row| row.seat == seat)?;
                seat.rtt.get(at).map(|code| rtt_us(*code).into())
            }
            Self::Check(seat, part) => {
                let checks = report.checks.as_deref()?;
                let CheckResult { verdict, duration_us } =
                    seat.map_or_else(|| checks.result(at), |seat| checks.result_of(seat, at))?;
                Some(match part {
                    CheckPart::Outcome => verdict.outcome.code().into(),
                    CheckPart::Reason => verdict.reason.into(),
                    CheckPart::Value => verdict.value,
                    CheckPart::DurationUs => duration_us.into(),
                })
            }
        }
    }

    fn missing(self) -> i64 {
        let is_code = matches!(self, Self::Presence(_) | Self::Check(_, CheckPart::Outcome));
        if is_code { presence::UNKNOWN.into() } else { 0 }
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

/// Whether an extra column of that name exists.
pub fn is_extra(name: &str) -> bool {
    Extra::parse(name).is_some()
}

/// In a suspect round, members that are not up have no observations.
pub(super) fn extra_column(name: &str, report: &Report) -> Vec<i64> {
    // Admission rejects all other names.
    let Some(extra) = Extra::parse(name) else { return alloc::vec![0; report.len()] };
    let suspect = report.guard_result.is_suspect() && extra != Extra::Listed;
    let visible = |at: usize| extra.value(report, at).filter(|_| !suspect || report.presence(at) == Presence::Up);
    (0..report.len()).map(|at| visible(at).unwrap_or_else(|| extra.missing())).collect()
}
