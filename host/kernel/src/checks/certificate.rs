//! The warning about a certificate that will soon expire. It changes no pay, strike or place in the pool.
//!
//! The state has what each super saw last, and a super reports only a difference from that. So a warning that lasts adds
//! nothing to the history, even if the supers reach different servers. A super that reaches them in turn keeps to the
//! older certificate for a while.

use minicbor::{Decode, Encode};

use super::report::CheckReport;
use super::result::{CheckOutcome, HostReason, Verdict};
use super::visit::Conclusion;
use crate::base::format::format_utc;
use crate::base::limits::REPORT_ADDRESSES;
use crate::base::validity::NOTICE_MS;
use crate::members::Member;
use crate::members::warning::Warning;
use crate::round::Indexed;
use crate::{NodeId, RoundId, Seat, State};

/// A warning ends after this many rounds that show the service without the certificate.
const CLEAR_ROUNDS: u8 = 6;
/// The same if the certificate may still be in use. A load balancer can hide an old server for many rounds.
const DOUBTFUL_CLEAR_ROUNDS: u8 = 60;
/// After a certificate has come back, a super reports no renewal for this many rounds.
const HOLD_ROUNDS: u64 = 60;
/// How far the clock of a super that reports a certificate may be from the cluster's time.
const CLOCK_SLACK_MS: u64 = 3_600_000;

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
    /// The check has got far enough to see such a certificate, and there was none.
    #[n(1)]
    Renewed,
}

impl CertificateChange {
    /// Whether a check of the next round can find this. A handshake accepts no expired certificate.
    pub(super) fn is_possible(self, state: &State) -> bool {
        let Self::Expiring(expiry) = self else { return true };
        let slack_ms = CLOCK_SLACK_MS.saturating_add(state.meta.settings.interval_ms);
        let earliest_ms = state.meta.settled_ms.saturating_sub(slack_ms);
        let latest_ms = state.meta.settled_ms.saturating_add(NOTICE_MS).saturating_add(slack_ms);
        (earliest_ms..=latest_ms).contains(&expiry.until_ms)
    }
}

/// What a super has reported last about a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Sighting {
    #[n(0)]
    seat: Seat,
    /// `None` after a renewal.
    #[n(1)]
    expiry: Option<Expiry>,
    /// The last round in which the super went back to a certificate that ends earlier.
    #[n(2)]
    returned_in: Option<RoundId>,
}

/// `None` stands for certificates that need no renewal.
fn ends_earlier(one: Option<Expiry>, other: Option<Expiry>) -> bool {
    one.is_some_and(|one| other.is_none_or(|other| one < other))
}

/// Whether the service replied, so that the check has seen its certificates.
fn has_reply(verdict: Verdict) -> bool {
    verdict.outcome == CheckOutcome::Passed || verdict.outcome == CheckOutcome::Failed && verdict.is_by_component()
}

/// Collects the changes that one super sees in one round.
#[derive(Clone, Debug)]
pub(super) struct CertificateChanges {
    /// For each position in the queue, what the state has for this super.
    known: Vec<Option<Sighting>>,
    settled: RoundId,
    /// Ascending by position. Those beyond [`REPORT_ADDRESSES`] follow in later rounds.
    changes: Vec<Indexed<CertificateChange>>,
}

impl CertificateChanges {
    pub(super) fn new(state: &State, queue: &[NodeId], seat: Seat) -> Self {
        let known = |node| {
            let sightings = &state.members.get(node)?.expiring_certificate()?.sightings;
            sightings.iter().find(|sighting| sighting.seat == seat).copied()
        };
        Self { known: queue.iter().map(known).collect(), settled: state.meta.settled, changes: Vec::new() }
    }

    pub(super) fn add(&mut self, at: usize, conclusion: &Conclusion) {
        let Some(known) = self.known.get(at) else { return };
        let (expiry, returned_in) = known.map_or((None, None), |known| (known.expiry, known.returned_in));
        let is_held = returned_in.is_some_and(|round| self.settled.0 < round.0.saturating_add(HOLD_ROUNDS));
        let is_complete = conclusion.has_handshake || has_reply(conclusion.result.verdict);
        let is_renewal = ends_earlier(expiry, conclusion.expiry) && is_complete && !is_held;
        if !is_renewal && !ends_earlier(conclusion.expiry, expiry) {
            return;
        }

        let value = conclusion.expiry.map_or(CertificateChange::Renewed, CertificateChange::Expiring);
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
    /// The certificate that the warning names. One that ends later must wait until this one is gone.
    #[n(0)]
    expiry: Expiry,
    /// One for each super that has reported a certificate.
    #[n(1)]
    sightings: Vec<Sighting>,
    /// Rounds that have shown the service without the certificate, since a super last saw it.
    #[n(2)]
    clear_rounds: u8,
}

impl ExpiringCertificate {
    /// The warning after a round, for the member at a position.
    pub(super) fn after(before: Option<&Self>, round: RoundId, checks: &CheckReport, at: usize) -> Option<Self> {
        let mut sightings = before.map(|before| before.sightings.clone()).unwrap_or_default();
        for (seat, columns) in &checks.seats {
            let expiry = match columns.certificate(at) {
                Some(CertificateChange::Expiring(expiry)) => Some(expiry),
                Some(CertificateChange::Renewed) => None,
                None => continue,
            };
            if let Some(known) = sightings.iter_mut().find(|known| known.seat == *seat) {
                if ends_earlier(expiry, known.expiry) {
                    known.returned_in = Some(round);
                }
                known.expiry = expiry;
            } else if expiry.is_some() {
                sightings.push(Sighting { seat: *seat, expiry, returned_in: None });
            }
        }

        let Some(before) = before.filter(|before| !ends_earlier(Self::earliest(&sightings), Some(before.expiry)))
        else {
            return Self::begin(sightings);
        };
        Self { sightings, ..*before }.counted(checks, at)
    }

    fn earliest(sightings: &[Sighting]) -> Option<Expiry> {
        sightings.iter().filter_map(|sighting| sighting.expiry).min()
    }

    fn begin(sightings: Vec<Sighting>) -> Option<Self> {
        Some(Self { expiry: Self::earliest(&sightings)?, sightings, clear_rounds: 0 })
    }

    /// Counts a round towards the end of the warning, which then passes to the next certificate.
    fn counted(mut self, checks: &CheckReport, at: usize) -> Option<Self> {
        let expiry = Some(self.expiry);
        let witnesses = || self.sightings.iter().filter(|sighting| sighting.expiry == expiry);
        let has_witness = witnesses().next().is_some();

        // A super that gets a reply and reports no change still sees the certificate.
        let is_confirmed = witnesses()
            .filter_map(|sighting| checks.result_of(sighting.seat, at))
            .any(|result| has_reply(result.verdict) || result.verdict.reason == HostReason::CertificateExpired.code());
        if is_confirmed {
            self.clear_rounds = 0;
        } else if !has_witness || checks.by_seat(at).any(|(_, result)| has_reply(result.verdict)) {
            self.clear_rounds = self.clear_rounds.saturating_add(1);
        }

        // A super that has stopped reports no renewal, and must not keep the warning for ever.
        let has_returned = self.sightings.iter().any(|sighting| sighting.returned_in.is_some());
        let limit = if has_witness || has_returned { DOUBTFUL_CLEAR_ROUNDS } else { CLEAR_ROUNDS };
        if self.clear_rounds < limit {
            return Some(self);
        }
        self.sightings.retain(|sighting| sighting.expiry != expiry);
        Self::begin(self.sightings)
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
        let expiry = self.certificate_expiry(node, member)?;
        Some(Warning::about_certificate(expiry.until_ms, expiry.text(self.meta.settled_ms)))
    }
}

#[cfg(test)]
mod tests;
