//! The addresses that the pool publishes for a name: one for all clients, and one of IPv6.
//!
//! Each stays while it passes at any super, so that load balancers are not reloaded for a name that leads each super
//! elsewhere.

use super::report::CheckReport;
use super::result::{CheckOutcome, HostReason};
use super::service::ServiceData;
use crate::{Feature, Ip, Seat};

/// Of the addresses that passed, IPv4 comes first, because every client reaches it, and then the published one.
pub(super) fn preferred(passed: impl Iterator<Item = Ip>, known: Option<Ip>) -> Option<Ip> {
    passed.min_by_key(|ip| (matches!(ip, Ip::V6(_)), Some(*ip) != known))
}

pub(super) fn preferred_ipv6(passed: impl Iterator<Item = Ip>, known: Option<Ip>) -> Option<Ip> {
    preferred(passed.filter(|ip| matches!(ip, Ip::V6(_))), known)
}

/// The address for a name that has passed. A super reports one only if it differs from `known`.
pub(super) fn resolved(checks: &CheckReport, at: usize, known: Option<Ip>) -> Option<Ip> {
    let passes = checks.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Passed);
    preferred(passes.filter_map(|(seat, _)| checks.address_of(seat, at).or(known)), known)
}

/// Whether any name has passed over IPv6 at any super.
pub(super) fn has_ipv6_pass(checks: &CheckReport) -> bool {
    checks.seats.iter().any(|(_, columns)| columns.ipv6.as_ref().is_some_and(|ipv6| ipv6.passed.count() > 0))
}

/// Like [`resolved`], for IPv6. A silent address stays unless [`has_ipv6_pass`], because the supers may have lost IPv6.
pub(super) fn resolved_ipv6(checks: &CheckReport, at: usize, known: Option<Ip>, has_ipv6_pass: bool) -> Option<Ip> {
    let mut results = checks.seats.iter().filter_map(|(_, columns)| columns.ipv6.as_ref());
    if !has_ipv6_pass {
        return if results.any(|ipv6| ipv6.silent.get(at)) { known } else { None };
    }
    preferred_ipv6(results.filter(|ipv6| ipv6.passed.get(at)).filter_map(|ipv6| ipv6.address(at).or(known)), known)
}

/// Whether a super's failed check met the wrong protocol or certificate at another address of a name than the published
/// one. A pass at another super does not contradict that, because it may not reach this address.
pub(super) fn is_wrong_at_other_address(checks: &CheckReport, seat: Seat, at: usize, data: &ServiceData) -> bool {
    if !checks.level.has(Feature::WrongAtOtherAddress) || data.approved.is_none() {
        return false;
    }
    let reason = checks.result_of(seat, at).and_then(|result| HostReason::from_code(result.verdict.reason));
    let Some(tried) = checks.address_of(seat, at) else { return false };
    reason.is_some_and(HostReason::is_wrong_answer) && resolved(checks, at, data.resolved).is_some_and(|ip| ip != tried)
}

#[cfg(test)]
mod tests;
