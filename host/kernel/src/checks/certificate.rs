//! The warning about a certificate that will soon expire. It changes no pay, strike or place in the pool.
//!
//! The state has what each super saw last, and a super reports only a difference from that. So a warning that lasts adds
//! nothing to the history, even if the supers reach different servers.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::report::CheckReport;
use super::result::{CheckOutcome, HostReason};
use super::visit::Conclusion;
use crate::base::format::format_utc;
use crate::base::limits::REPORT_ADDRESSES;
use crate::members::Member;
use crate::members::warning::{Warning, WarningCause};
use crate::round::Indexed;
use crate::{NodeId, Seat, State};

/// A warning ends after this many rounds with a pass and without the certificate.
const CLEAR_ROUNDS: u8 = 6;
/// The same if the certificate may still be in use. A load balancer can hide an old server for many rounds.
const DOUBTFUL_CLEAR_ROUNDS: u8 = 60;

/// Which certificate of a check expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum CertificateKind {
    #[n(0)]
    Server,
    #[n(1)]
    Intermediate,
    /// Any certificate of another host, to which the service redirects.
    #[n(2)]
    OtherHost,
}

/// The end of a certificate that [needs renewal](crate::base::validity::Validity::needs_renewal). The earliest is the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Expiry {
    /// Ms since 1970.
    #[n(0)]
    pub until_ms: u64,
    #[n(1)]
    pub kind: CertificateKind,
}

impl Expiry {
    /// What expires when, and the cure.
    pub fn text(self, now_ms: u64) -> String {
        let (what, cure) = match self.kind {
            CertificateKind::Server => ("the TLS certificate of its service", "renew it"),
            CertificateKind::Intermediate => ("an intermediate TLS certificate of its service", "install a new chain"),
            CertificateKind::OtherHost => {
                ("a TLS certificate of the host to which its service redirects", "have it renewed")
            }
        };
        let verb = if self.until_ms <= now_ms { "expired" } else { "expires" };
        format!("{what} {verb} at {}; {cure}", format_utc(self.until_ms))
    }
}

/// What a super sees at a member, if the state has something else for that super.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CertificateChange {
    #[n(0)]
    Expiring(#[n(0)] Expiry),
    /// The check has passed without such a certificate.
    #[n(1)]
    Renewed,
}

/// Collects the changes that one super sees in one round.
#[derive(Clone, Debug)]
pub(super) struct CertificateChanges {
    /// For each position in the queue, what the state has for this super.
    known: Vec<Option<Expiry>>,
    /// Ascending by position. Those beyond [`REPORT_ADDRESSES`] follow in later rounds.
    changes: Vec<Indexed<CertificateChange>>,
}

impl CertificateChanges {
    pub(super) fn new(state: &State, queue: &[NodeId], seat: Seat) -> Self {
        let known = |node| state.members.get(node)?.expiring_certificate()?.seen_by(seat);
        Self { known: queue.iter().map(known).collect(), changes: Vec::new() }
    }

    pub(super) fn add(&mut self, at: usize, conclusion: &Conclusion) {
        if self.known.get(at).is_none_or(|known| *known == conclusion.expiry) {
            return;
        }

        let value = match conclusion.expiry {
            Some(expiry) => CertificateChange::Expiring(expiry),
            None if conclusion.result.verdict.outcome == CheckOutcome::Passed => CertificateChange::Renewed,
            None => return,
        };
        if self.changes.len() < REPORT_ADDRESSES
            && let Err(place) = self.changes.binary_search_by_key(&at, |change| change.index as usize)
        {
            self.changes.insert(place, Indexed { index: at as u32, value });
        }
    }

    /// `None` if there is nothing to report.
    pub(super) fn report(&self) -> Option<Vec<Indexed<CertificateChange>>> {
        if self.changes.is_empty() { None } else { Some(self.changes.clone()) }
    }
}

/// The stored warning about a service.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExpiringCertificate {
    /// The earliest in `seen`, or else the last one that it had.
    #[n(0)]
    expiry: Expiry,
    /// The supers that have reported no renewal, in order of seat.
    #[n(1)]
    seen: Vec<(Seat, Expiry)>,
    /// Rounds with a pass since a super last saw the certificate.
    #[n(2)]
    clear_rounds: u8,
    /// Whether the certificate came back after it seemed renewed.
    #[n(3)]
    has_returned: bool,
}

impl ExpiringCertificate {
    fn seen_by(&self, seat: Seat) -> Option<Expiry> {
        self.seen.iter().find(|(other, _)| *other == seat).map(|(_, expiry)| *expiry)
    }

    /// The warning after a round, for the member at a position.
    pub(super) fn after(before: Option<&Self>, checks: &CheckReport, at: usize) -> Option<Self> {
        let mut seen = before.map(|before| before.seen.clone()).unwrap_or_default();
        let mut is_confirmed = false;
        for (seat, columns) in &checks.seats {
            let Some(change) = columns.certificate(at) else { continue };
            seen.retain(|(other, _)| other != seat);
            if let CertificateChange::Expiring(expiry) = change {
                seen.push((*seat, expiry));
                is_confirmed = true;
            }
        }
        seen.sort_unstable();

        let earliest = seen.iter().map(|(_, expiry)| *expiry).min();
        let expiry = earliest.or(before.map(|before| before.expiry))?;
        let mut clear_rounds = before.map_or(0, |before| before.clear_rounds);
        let mut has_returned = before.is_some_and(|before| before.has_returned);

        // A super that passes and reports no change still sees the certificate.
        is_confirmed |= seen.iter().filter_map(|(seat, _)| checks.result_of(*seat, at)).any(|result| {
            result.verdict.outcome == CheckOutcome::Passed
                || result.verdict.reason == HostReason::CertificateExpired.code()
        });
        if is_confirmed {
            has_returned |= before.is_some_and(|before| before.seen.is_empty());
            clear_rounds = 0;
        } else if checks.outcome(at) == CheckOutcome::Passed {
            clear_rounds = clear_rounds.saturating_add(1);
        }

        // A super that has stopped reports no renewal, and must not keep the warning for ever.
        let limit = if seen.is_empty() && !has_returned { CLEAR_ROUNDS } else { DOUBTFUL_CLEAR_ROUNDS };
        if clear_rounds >= limit { None } else { Some(Self { expiry, seen, clear_rounds, has_returned }) }
    }
}

impl Member {
    fn expiring_certificate(&self) -> Option<&ExpiringCertificate> {
        self.profile.service.as_deref()?.certificate.as_ref()
    }
}

impl State {
    /// The certificate that a member is warned about. `None` if no check will see its renewal.
    pub fn certificate_expiry(&self, node: &NodeId, member: &Member) -> Option<Expiry> {
        let expiry = member.expiring_certificate()?.expiry;
        if self.running_check().is_some() && self.may_return(node, member) { Some(expiry) } else { None }
    }

    pub(crate) fn certificate_warning(&self, node: &NodeId, member: &Member) -> Option<Warning> {
        let text = self.certificate_expiry(node, member)?.text(self.meta.settled_ms);
        Some(Warning::new(WarningCause::Certificate, text))
    }
}

#[cfg(test)]
mod tests;
