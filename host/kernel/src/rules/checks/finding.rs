//! What the checks of a round show about a member's place in the [pool](super::pool).

use crate::model::checks::damping::FailedShare;
use crate::model::checks::finding::Finding;
use crate::model::checks::{CheckOutcome, CheckReport, CheckResult, HostReason};
use crate::model::members::service::ServiceData;
use crate::model::members::{Member, Profile};
use crate::model::rounds::{Presence, Report};
use crate::observe::checks::addresses::is_wrong_at_other_address;
use crate::observe::checks::common_cause::Evidence;
use crate::{Feature, Ip, Seat};

impl Finding {
    /// The finding for the member at a position of the queue.
    pub(super) fn of(report: &Report, evidence: &Evidence<'_>, at: usize, member: &Member) -> Self {
        let Some(checks) = report.checks.as_deref() else { return Self::NoResult };
        let Some(data) = member.profile.service.as_deref() else { return Self::Gone };

        let outcome = checks.outcome(at);
        if outcome == CheckOutcome::Failed
            && !checks.is_doubted(at)
            && let Some(failure) = evidence.failure(at, member)
        {
            // A common cause still excuses the strike, but clients must not get that content.
            if checks.failures(at).any(|(seat, result)| evidence.is_wrong_content(seat, result)) {
                return Self::Failed { has_reply: true, has_wrong_content: true, failed: FailedShare::WHOLE };
            }

            // A member that has moved must not keep a place at its old address. Only the supers at which it passed can
            // tell, because another super may use another address family.
            let last_ip = data.last_place().and_then(|place| place.ip);
            let is_elsewhere = evidence.witnesses(at, member).map(|(seat, _)| !was_tried_at(checks, seat, at, last_ip));
            let has_moved = is_elsewhere.reduce(|one, other| one && other).unwrap_or(false);
            if let Some((_, result)) = evidence.deciding_failures(at, member).next()
                && !has_moved
                && failure.is_shared()
                && !failure.is_own
            {
                return Self::Shared(evidence.symptom(result));
            }

            let has_reply = evidence.has_reply(at);
            if failure.is_explained(report.round, has_reply) && !failure.is_own {
                return Self::CatchingUp { has_reply };
            }
            return Self::failed(has_reply);
        }

        if report.presence(at) == Presence::Down && !report.guard_result.is_suspect() {
            return Self::failed(false);
        }
        if outcome != CheckOutcome::Passed {
            return Self::NoResult;
        }

        let Some(ip) = pool_address(member, data, checks, at) else {
            // The pass may be too early for a new endpoint, or at an address that the supers did not report. A failure
            // beside it counts only at the published address, because another super may use another address family.
            // In a suspect round, a cut can hit the member's ping and one of its checks.
            let may_be_cut_off = checks.level.has(Feature::CutOffKeepsPlace) && report.presence(at) == Presence::Down;
            let mut failures =
                checks.failures(at).filter(|(_, result)| !(may_be_cut_off && result.verdict.is_silence()));
            let has_failed =
                data.place.is_some_and(|place| failures.any(|(seat, _)| was_tried_at(checks, seat, at, place.ip)));
            if has_failed {
                return Self::failed(true);
            }
            return Self::NoResult;
        };
        Self::of_pass(checks, evidence, at, member, data, ip)
    }

    /// The finding for a member that has passed at some super, at the address `ip`. It may have failed at others.
    fn of_pass(
        checks: &CheckReport,
        evidence: &Evidence<'_>,
        at: usize,
        member: &Member,
        data: &ServiceData,
        ip: Option<Ip>,
    ) -> Self {
        let is_own_failure = |seat: Seat, result: CheckResult| {
            was_tried_at(checks, seat, at, ip)
                && (evidence.is_wrong_content(seat, result)
                    || evidence.is_common_at(seat, at, member, result) == Some(false))
        };

        // Each super asks for another sample, so a pass at one does not contradict a wrong reply at another.
        let is_wrong_reply = |(seat, result): &(Seat, CheckResult)| {
            (result.verdict.is_by_component() || is_wrong_at_other_address(checks, *seat, at, data))
                && is_own_failure(*seat, *result)
        };
        let wrong = checks.failures(at).filter(is_wrong_reply).count();

        let failed = if checks.level.has(Feature::CombinedChecks) {
            // With many supers, a flapping port is open for one of them in nearly every round. Other silences can come
            // from a route, and so can a refusal at a super where the member did not pass last.
            let is_refusal = |(seat, result): &(Seat, CheckResult)| {
                result.verdict.reason == HostReason::Refused.code() && is_own_failure(*seat, *result)
            };
            let refused = evidence.witnesses(at, member).filter(is_refusal).count();
            let passes = checks.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Passed);
            FailedShare::of(wrong + refused, passes.count())
        } else {
            FailedShare::of(wrong, 0)
        };

        if wrong == 0 {
            return Self::Passed { ip, failed };
        }
        let has_wrong_content = checks.failures(at).any(|(seat, result)| evidence.is_wrong_content(seat, result));
        Self::Failed { has_reply: true, has_wrong_content, failed }
    }
}

/// Whether a super's failed check may have been at the address of a place, which is `None` for an approved endpoint.
fn was_tried_at(checks: &CheckReport, seat: Seat, at: usize, ip: Option<Ip>) -> bool {
    ip.is_none() || checks.address_of(seat, at).is_none_or(|tried| Some(tried) == ip)
}

/// The address for the place of a member that has passed at some super; `None` if that pass gives it no place.
pub(crate) fn pool_address(member: &Member, data: &ServiceData, checks: &CheckReport, at: usize) -> Option<Option<Ip>> {
    let has_place = data.place.is_some();
    let is_present = match member.hot.presence {
        Presence::Up => true,
        Presence::Unknown => has_place,
        Presence::Down => false,
    };

    // The round may have opened before the endpoint changed. A member loses its place with any change other than
    // a move of that place.
    let is_same_endpoint = data.since < checks.base;
    if !is_present || !(is_same_endpoint || has_place) {
        return None;
    }
    passed_address(&member.profile, checks, at, is_same_endpoint)
}

/// Of the addresses at which a member passed, IPv4 comes first, because every client reaches it, and then the address
/// that is published already.
fn passed_address(profile: &Profile, checks: &CheckReport, at: usize, is_same_endpoint: bool) -> Option<Option<Ip>> {
    let is_confirmed = is_same_endpoint && checks.confirmed.get(at);
    if profile.approved_endpoint().is_some() {
        return if is_confirmed { Some(None) } else { None };
    }
    let published = if is_confirmed { Some(profile.service_ip()) } else { None };
    let passes = checks.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Passed);
    let others = passes.filter_map(|(seat, _)| checks.address_of(seat, at));
    published.into_iter().chain(others).min_by_key(|ip| matches!(ip, Ip::V6(_))).map(Some)
}
