//! The merge below feature level 2, which an audit accepts beside the later one.

use crate::model::rounds::{OpenRound, PartialReport, Report, cause, fact};
use crate::{BasisPoints, NodeId, State};

/// The report as release 0.1.0 and early builds of 0.2.0 merged it. They knew no unconfirmed silence, and their guard
/// had no rule for the loss of nearly all members.
pub(crate) fn merge(state: &State, open: &OpenRound, queue: &[NodeId], mut partials: Vec<PartialReport>) -> Report {
    for facts in partials.iter_mut().flat_map(|partial| &mut partial.facts) {
        facts.value &= !fact::UNCONFIRMED;
    }
    let mut report = super::merge(state, open, queue, &partials);

    let result = &mut report.guard_result;
    let settings = &state.settings.active;
    let share = BasisPoints(u32::try_from(settings.suspect_share_bp).unwrap_or(u32::MAX));
    let missing = u64::from(result.missing);
    if missing < settings.suspect_min || !share.reached_by(missing, result.trusted_up.into()) {
        result.causes &= !cause::MISSING;
    }
    report
}
