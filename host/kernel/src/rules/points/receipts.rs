//! Repeats and sequences of signed requests: claims, transfers and the requests of owners. See
//! `protocol.md#sequences`.
//!
//! A key has one sequence for each of these three kinds. The sequence prevents a second effect. The receipts let a
//! client that lost an answer get it again, even after later requests.
//!
//! Invariants: no signed payload takes effect twice, and a key always has a free sequence.

use crate::base::limits::{SEQUENCE_MAX, SIGNED_EXPIRY_MS};
use crate::model::points::{LastTransfer, Receipts};
use crate::{Feature, FeatureLevel, State};

impl State {
    /// Restarts all sequences above [`SEQUENCE_MAX`] at 0, if the cluster has just reached feature level 5. Lower
    /// levels accepted every sequence, so a key may have none left.
    pub(crate) fn restart_high_sequences(&mut self, level_before: FeatureLevel) {
        if level_before.has(Feature::SequenceLimit) || !self.has(Feature::SequenceLimit) {
            return;
        }

        for member in self.members.values_mut() {
            let claims_are_high = member.profile.claim.as_ref().is_some_and(|last| last.sequence > SEQUENCE_MAX);
            if claims_are_high && let Some(last) = &mut member.profile.claim {
                (last.sequence, last.receipts) = (0, Some(Receipts::new(Some(last.expires_ms))));
            }

            let requests_are_high = member.profile.owner().is_some_and(|owner| owner.sequence > SEQUENCE_MAX);
            if requests_are_high && let Some(owner) = &mut member.profile.owner {
                (owner.sequence, owner.receipts) = (0, Some(Receipts::new(Some(owner.expires_ms))));
            }
        }

        let transfers = self.ledger.wallets.iter().filter_map(|(key, wallet)| Some((*key, wallet.transfer.clone()?)));
        for (key, last) in transfers.filter(|(_, last)| last.sequence > SEQUENCE_MAX).collect::<Vec<_>>() {
            // Only the expiry of the last transfer is stored. The earlier ones were applied before that time.
            let fence_ms = last.expires_ms.min(self.clock.stamp_ms).saturating_add(SIGNED_EXPIRY_MS);
            let receipts = Some(Receipts::new(Some(fence_ms)));
            self.ledger.note_transfer(key, LastTransfer { sequence: 0, receipts, ..last });
        }
    }
}

#[cfg(test)]
mod tests;
