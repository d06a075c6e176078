//! What one super reports about certificates that will soon expire.

use crate::base::limits::REPORT_ADDRESSES;
use crate::base::validity::NOTICE_MS;
use crate::model::checks::expiry::{CLOCK_SLACK_MS, HOLD_ROUNDS, Sighting, ends_earlier, has_reply};
use crate::model::checks::{CertificateChange, Conclusion};
use crate::model::rounds::Indexed;
use crate::{NodeId, RoundId, Seat, State};

impl CertificateChange {
    /// Whether a check of the next round can find this. A handshake accepts no expired certificate.
    pub(super) fn is_possible(self, state: &State) -> bool {
        let Self::Expiring(expiry) = self else { return true };
        let slack_ms = CLOCK_SLACK_MS.saturating_add(state.settings.active.interval_ms);
        let earliest_ms = state.rounds.settled_ms.saturating_sub(slack_ms);
        let latest_ms = state.rounds.settled_ms.saturating_add(NOTICE_MS).saturating_add(slack_ms);
        (earliest_ms..=latest_ms).contains(&expiry.until_ms)
    }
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
        Self { known: queue.iter().map(known).collect(), settled: state.rounds.settled, changes: Vec::new() }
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
