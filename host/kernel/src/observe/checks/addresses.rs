//! The addresses that the pool publishes for a DNS name: one for all clients, and one of IPv6.
//!
//! A published address stays while its check passes at any super. Otherwise a name that resolves differently at each
//! super would make load balancers reload in every round.

use crate::model::checks::finding::{preferred, preferred_ipv6};
use crate::model::checks::{CheckOutcome, CheckReport, HostReason};
use crate::model::members::service::ServiceData;
use crate::{Feature, Ip, Seat};

/// The address for a name that has passed. A super reports one only if it differs from `published`.
pub(crate) fn resolved(checks: &CheckReport, at: usize, published: Option<Ip>) -> Option<Ip> {
    let passes = checks.by_seat(at).filter(|(_, result)| result.verdict.outcome == CheckOutcome::Passed);
    preferred(passes.filter_map(|(seat, _)| checks.address_of(seat, at).or(published)), published)
}

/// Whether any name has passed over IPv6 at any super.
pub(crate) fn has_ipv6_pass(checks: &CheckReport) -> bool {
    checks.seats.iter().any(|(_, columns)| columns.ipv6.as_ref().is_some_and(|ipv6| ipv6.passed.count() > 0))
}

/// Like [`resolved`], for IPv6. An address that did not answer stays unless [`has_ipv6_pass`], because the supers may have lost IPv6.
pub(crate) fn resolved_ipv6(checks: &CheckReport, at: usize, published: Option<Ip>, has_ipv6_pass: bool) -> Option<Ip> {
    let mut results = checks.seats.iter().filter_map(|(_, columns)| columns.ipv6.as_ref());
    if !has_ipv6_pass {
        return if results.any(|ipv6| ipv6.silent.get(at)) { published } else { None };
    }
    preferred_ipv6(
        results.filter(|ipv6| ipv6.passed.get(at)).filter_map(|ipv6| ipv6.address(at).or(published)),
        published,
    )
}

/// Whether a super's failed check met the wrong protocol or certificate at another address of a name than the published
/// one. A pass at another super does not contradict that, because it may not reach this address.
pub(crate) fn is_wrong_at_other_address(checks: &CheckReport, seat: Seat, at: usize, data: &ServiceData) -> bool {
    if !checks.level.has(Feature::WrongAtOtherAddress) || data.approved.is_none() {
        return false;
    }
    let reason = checks.result_of(seat, at).and_then(|result| HostReason::from_code(result.verdict.reason));
    let Some(tried) = checks.address_of(seat, at) else { return false };
    reason.is_some_and(HostReason::is_wrong_answer) && resolved(checks, at, data.resolved).is_some_and(|ip| ip != tried)
}

#[cfg(test)]
mod tests;
