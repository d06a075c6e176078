//! The latest checks of a member, and the URL of its service.

use api::checks::{MemberChecks, OldPoolView, OldReason, has_unchecked_name, whole_url};
use kernel::model::checks::{CheckMode, CheckReport, CheckResult, CheckedRound, OldCause, Transport};
use kernel::model::members::Member;
use kernel::model::policies::Slot;
use kernel::rules::checks::pool::OldPool;
use kernel::{Digest, NodeId, RoundId, Seat, State};

use crate::name_of;

/// The age of the cluster's pool; `None` unless it is old.
pub fn old_pool_view(state: &State) -> Option<OldPoolView> {
    let OldPool { since, since_ms, cause } = state.old_pool()?;
    let reason = match cause {
        OldCause::AllFailed => OldReason::AllFailed,
        OldCause::Unchecked => OldReason::Unchecked,
        OldCause::Restored => OldReason::Restored,
    };
    Some(OldPoolView::new(since, since_ms, reason))
}

/// A member's spot check, or else its part of the last settled round; `None` if it has neither.
pub fn latest_checks(node: &NodeId, checked: Option<&CheckedRound>, state: &State) -> Option<MemberChecks> {
    spot_checks(node, state).or_else(|| {
        let checked = checked?;
        Some(checks_at(checked.round, &checked.checks, checked.queue.binary_search(node).ok()?, state))
    })
}

/// A member's spot check, unless a round has a later result.
pub fn spot_checks(node: &NodeId, state: &State) -> Option<MemberChecks> {
    let spot = state.latest_spot_check(state.members.get(node)?)?;
    let round = (state.rounds.settled, state.check_mode(), false);
    let checks = checks_in_state(round, &[(spot.seat, spot.result)], Some(spot.policy), state);
    Some(MemberChecks { spot_ms: Some(spot.time_ms.min(state.clock.stamp_ms)), ..checks })
}

/// The checks of the member at a position of a report. `state` must have the supers and the policies of that round.
pub fn checks_at(round: RoundId, checks: &CheckReport, at: usize, state: &State) -> MemberChecks {
    let results: Vec<_> = checks.by_seat(at).collect();
    checks_in_state((round, checks.mode, checks.excused.get(at)), &results, checks.policy, state)
}

fn checks_in_state(
    round: (RoundId, CheckMode, bool),
    results: &[(Seat, CheckResult)],
    policy: Option<Digest>,
    state: &State,
) -> MemberChecks {
    let policy = policy.and_then(|policy| state.policies.get(&policy));
    let reasons = policy.map_or(&[][..], |row| &row.description.reasons);
    let name = |seat| name_of(state, &state.group.seats.iter().find(|row| row.seat == seat)?.holder.node);
    MemberChecks::of(round, results, name, reasons)
}

/// The URL of a member's service; `None` without a service or a scheme, or if the URL would have an unchecked name.
pub fn url_of(member: &Member, cluster: &State) -> Option<String> {
    let endpoint = member.profile.endpoint()?;
    let scheme = match active_transport(cluster) {
        Some(check) => endpoint.transport(check),
        None => endpoint.service.scheme?,
    };
    if has_unchecked_name(scheme, &endpoint.host, &endpoint.service) {
        return None;
    }

    let is_as_written = endpoint.service.spelling.is_some() && checks_url_itself(cluster);
    Some(whole_url(scheme, &endpoint.host, &endpoint.service, is_as_written))
}

/// Whether the active check requests each URL itself. Otherwise URLs are folders, to which clients append a path.
///
/// A component's description cannot say so. The config is canonical JSON, and too long to parse for each member.
fn checks_url_itself(cluster: &State) -> bool {
    let Some((_, check)) = cluster.active(Slot::Check) else { return false };
    let always_appends = ["0.1.", "0.2.", "0.3."].iter().any(|early| check.description.version.starts_with(early));
    let has_paths = [r#""files":"#, r#""path":"#].iter().any(|key| check.config.contains(key));
    check.description.name == "check-http" && !always_appends && !has_paths
}

/// The transport of the active check; `None` if there is no check.
pub fn active_transport(cluster: &State) -> Option<Transport> {
    cluster.active(Slot::Check).and_then(|(_, row)| row.description.transport)
}
