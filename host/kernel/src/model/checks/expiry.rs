//! What supers have seen of a certificate that will soon expire.

use minicbor::{Decode, Encode};

use super::report::CheckReport;
use super::result::{CheckOutcome, HostReason, Verdict};
use crate::base::format::format_utc;
use crate::model::members::Member;
use crate::{RoundId, Seat};

/// A warning ends after this many rounds that show the service without the certificate.
const CLEAR_ROUNDS: u8 = 6;
/// The same if the certificate may still be in use. A load balancer can hide an old server for many rounds.
const DOUBTFUL_CLEAR_ROUNDS: u8 = 60;
/// After a certificate has come back, a super reports no renewal for this many rounds.
pub(crate) const HOLD_ROUNDS: u64 = 60;
/// How far the clock of a super that reports a certificate may be from the cluster's time.
pub(crate) const CLOCK_SLACK_MS: u64 = 3_600_000;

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

/// What a super has reported last about a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Sighting {
    #[n(0)]
    pub(crate) seat: Seat,
    /// `None` after a renewal.
    #[n(1)]
    pub(crate) expiry: Option<Expiry>,
    /// The last round in which the super went back to a certificate that ends earlier.
    #[n(2)]
    pub(crate) returned_in: Option<RoundId>,
}

/// `None` stands for certificates that need no renewal.
pub(crate) fn ends_earlier(one: Option<Expiry>, other: Option<Expiry>) -> bool {
    one.is_some_and(|one| other.is_none_or(|other| one < other))
}

/// Whether the service replied, so that the check has seen its certificates.
pub(crate) fn has_reply(verdict: Verdict) -> bool {
    verdict.outcome == CheckOutcome::Passed || verdict.outcome == CheckOutcome::Failed && verdict.is_by_component()
}

/// The stored warning about a service.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExpiringCertificate {
    /// The certificate that the warning names. One that ends later must wait until this one is gone.
    #[n(0)]
    pub(crate) expiry: Expiry,
    /// One for each super that has reported a certificate.
    #[n(1)]
    pub(crate) sightings: Vec<Sighting>,
    /// Rounds that have shown the service without the certificate, since a super last saw it.
    #[n(2)]
    clear_rounds: u8,
}

impl ExpiringCertificate {
    /// The warning after a round, for the member at a position.
    pub(crate) fn after(before: Option<&Self>, round: RoundId, checks: &CheckReport, at: usize) -> Option<Self> {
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
    pub(crate) fn expiring_certificate(&self) -> Option<&ExpiringCertificate> {
        self.profile.service.as_deref()?.certificate.as_ref()
    }
}
