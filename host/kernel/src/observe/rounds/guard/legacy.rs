//! The guard's cause `checks`, at feature levels 5 and 6.

use super::{expected_positions, nearly_all};
use crate::base::limits::SEATS;
use crate::model::checks::CheckOutcome;
use crate::model::rounds::{Report, bit, fact};
use crate::{Seat, State};

pub(crate) fn doubts_checks(report: &Report, state: &State) -> bool {
    if report.enforced_checks().is_none() {
        return false;
    }
    let mut seats = SeatChecks::default();
    for at in expected_positions(state) {
        seats.count(report, at);
    }
    seats.has_doubtful_failure(report)
}

/// For each seat, how many of the members that were up passed and failed its enforced checks.
#[derive(Default)]
struct SeatChecks([(u32, u32); SEATS as usize]);

impl SeatChecks {
    fn count(&mut self, report: &Report, at: usize) {
        for (seat, result) in report.enforced_checks().into_iter().flat_map(|checks| checks.by_seat(at)) {
            if let Some((passed, failed)) = self.0.get_mut(usize::from(seat.0)) {
                *passed += u32::from(result.verdict.outcome == CheckOutcome::Passed);
                *failed += u32::from(result.verdict.outcome == CheckOutcome::Failed);
            }
        }
    }

    /// Whether a member is down only by the checks of supers at which nearly all checks fail. Such a super may have a
    /// wrong clock or a firewall. As long as other supers check its members too, it does no harm, and rounds stay trusted.
    fn has_doubtful_failure(&self, report: &Report) -> bool {
        let having = |test: fn(u32, u32) -> bool| {
            let seats = (0..SEATS).zip(self.0).filter(|(_, (passed, failed))| test(*passed, *failed));
            seats.fold(0, |bits, (seat, _)| bits | bit(Seat(seat)))
        };
        let doubtful = having(|passed, failed| failed > 1 && nearly_all(failed, passed + failed));
        // A super at which no check has passed cannot vouch for a doubtful one.
        let reliable = having(|passed, _| passed > 0) & !doubtful;

        let Some(checks) = report.enforced_checks().filter(|_| doubtful != 0) else { return false };
        let failed = report.facts.iter().enumerate().filter(|(_, facts)| *facts & fact::FAILED_CHECK != 0);
        let mut seats = failed.map(|(at, _)| checks.seats_with(CheckOutcome::Failed, at));
        seats.any(|seats| seats & doubtful != 0 && seats & reliable == 0)
    }
}
