//! Each member's presence below feature level 7. The merge decided it, and excuses for failed checks overwrote it.

use super::is_leaving;
use crate::model::checks::{CheckOutcome, CheckReport};
use crate::model::members::service::ServiceData;
use crate::model::members::{Hot, Member};
use crate::model::rounds::{PartialReport, Presence, Report, fact};
use crate::observe::checks::common_cause::legacy::MAX_EXCUSE_MS;
use crate::observe::rounds::grace::Grace;
use crate::observe::rounds::guard;
use crate::observe::rounds::merge::Pings;
use crate::{Ip, RoundId, State};

/// Most trusted rounds in which a member's failures are excused until it passes again: those at both ends of an outage.
pub(crate) const EXCUSED_ROUNDS: u8 = 2;

pub(crate) fn decide(report: &mut Report, state: &State, base: RoundId, grace: Grace, pings: &[Pings]) {
    for (at, ((_, member), pings)) in state.queued().zip(pings).enumerate() {
        let check = report.enforced_checks().map_or(CheckOutcome::Passed, |checks| checks.outcome(at));
        let mut presence = presence(*pings, member, check, grace, base);
        let Some(facts) = report.facts.get_mut(at) else { continue };

        if presence == Presence::Down && pings.answered != 0 {
            *facts = *facts & !fact::UNCONFIRMED | fact::FAILED_CHECK;
        }
        if presence == Presence::Down && *facts & fact::UNCONFIRMED != 0 && !member.hot.trusted_up {
            presence = Presence::Unknown;
        }
        report.presence.push(presence.code());
    }
}

fn presence(pings: Pings, member: &Member, check: CheckOutcome, grace: Grace, base: RoundId) -> Presence {
    if pings.answered != 0 && check != CheckOutcome::Failed {
        return check.into();
    }
    let is_down = pings.pinged & !pings.answered != 0 || !grace.excuses(pings, &member.hot);
    if pings.answered == 0 && (pings.void != 0 || !is_down) || is_leaving(member, base) {
        return Presence::Unknown;
    }
    Presence::Down
}

/// Whether the settlement overruled a member's absence, because it was not seen since an outage of the supers.
pub(crate) fn overrules_absence(report: &Report, at: usize, hot: &Hot) -> bool {
    hot.is_unseen_since_outage && report.presence(at) == Presence::Down && report.has_fact(at, fact::ABSENT)
}

/// The guard ran again if a failure was excused.
pub(crate) fn guard_and_excuse(
    report: &mut Report,
    state: &State,
    partials: &[&PartialReport],
    to_base: impl Fn(usize) -> Option<usize>,
) {
    report.guard_result = guard::evaluate(report, state);
    let has_common_cause = report.excuse_common_failures(state);
    if report.excuse_failures(state, partials, to_base) || has_common_cause {
        report.guard_result = guard::evaluate(report, state);
    }
}

impl CheckReport {
    /// Whether the member at a position was checked only in another address family than that of its last place.
    fn misses_listed_family(&self, at: usize, data: &ServiceData, state: &State) -> bool {
        let is_recent = |(_, left): &(Ip, RoundId)| {
            state.rounds.settled.since(*left).saturating_mul(state.settings.active.interval_ms) < MAX_EXCUSE_MS
        };
        let former = data.former_place.filter(is_recent).map(|(ip, _)| ip);
        let Some(published) = data.place.map_or(former, |place| place.ip) else { return false };
        let is_other = |tried: Ip| matches!(tried, Ip::V6(_)) != matches!(published, Ip::V6(_));
        data.approved.is_none() && self.by_seat(at).all(|(seat, _)| self.address_of(seat, at).is_some_and(is_other))
    }
}

impl Report {
    /// Excuses the failures of a trusted round that no super confirms, or that miss the published address family. The
    /// arguments are those of [`CheckReport::merge`]. Returns whether there are any.
    fn excuse_failures(
        &mut self,
        state: &State,
        partials: &[&PartialReport],
        to_base: impl Fn(usize) -> Option<usize>,
    ) -> bool {
        if self.guard_result.is_suspect() {
            return false;
        }
        let Some(checks) = self.checks.as_deref_mut() else { return false };

        let members = state.queued().zip(self.presence.iter_mut().zip(&mut self.facts)).enumerate();
        for (at, ((_, member), (presence, facts))) in
            members.filter(|(_, (_, (_, facts)))| **facts & fact::FAILED_CHECK != 0)
        {
            let confirms = |partial: &&PartialReport| {
                let Some(checks) = &partial.checks else { return false };
                let Some(at) = to_base(at) else { return false };
                checks.columns.get(at).is_some() && checks.unconfirmed.binary_search(&(at as u32)).is_err()
            };

            // The end of an outage also hits members that have recovered during it, unseen and without excuses left.
            let data = member.profile.service.as_ref();
            let has_excuse = data.is_some_and(|data| data.patience_used < EXCUSED_ROUNDS || state.rounds.suspect);
            let misses_family = data.is_some_and(|data| checks.misses_listed_family(at, data, state));
            if misses_family || has_excuse && !partials.iter().any(confirms) {
                (*presence, *facts) = (Presence::Unknown.code(), *facts & !fact::FAILED_CHECK);
                checks.excused.set(at);
            }
        }

        checks.excused.count() > 0
    }
}
