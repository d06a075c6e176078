//! Repeats and sequences of signed requests: claims, transfers and the requests of owners. See
//! `protocol.md#sequences`.
//!
//! A key has one sequence for each of these three kinds. The sequence prevents a second effect. The receipts let a
//! client that lost an answer get it again, even after later requests.
//!
//! Invariants: no signed payload takes effect twice, and a key always has a free sequence.

use crate::base::limits::{SEQUENCE_MAX, SIGNED_EXPIRY_MS};
use crate::model::points::Receipts;
use crate::{Effects, Feature, FeatureLevel, RowWrite, State};

impl State {
    /// Restarts all sequences above [`SEQUENCE_MAX`] at 0, if the cluster has just reached feature level 5. Lower
    /// levels accepted every sequence, so a key may have none left.
    pub(crate) fn restart_high_sequences(&mut self, level_before: FeatureLevel, effects: &mut Effects) {
        if level_before.has(Feature::SequenceLimit) || !self.has(Feature::SequenceLimit) {
            return;
        }

        for (node, member) in self.members.iter_mut() {
            let claims_are_high = member.profile.claim.as_ref().is_some_and(|last| last.sequence > SEQUENCE_MAX);
            if claims_are_high && let Some(last) = &mut member.profile.claim {
                (last.sequence, last.receipts) = (0, Some(Receipts::new(Some(last.expires_ms))));
            }

            let requests_are_high = member.profile.owner().is_some_and(|owner| owner.sequence > SEQUENCE_MAX);
            if requests_are_high && let Some(owner) = &mut member.profile.owner {
                (owner.sequence, owner.receipts) = (0, Some(Receipts::new(Some(owner.expires_ms))));
            }

            if claims_are_high || requests_are_high {
                effects.store_profile(*node, member);
            }
        }

        for (key, wallet) in &mut self.wallets {
            let Some(last) = wallet.transfer.as_mut().filter(|last| last.sequence > SEQUENCE_MAX) else { continue };
            // Only the expiry of the last transfer is stored. The earlier ones were applied before that time.
            let fence_ms = last.expires_ms.min(self.meta.stamp_ms).saturating_add(SIGNED_EXPIRY_MS);
            (last.sequence, last.receipts) = (0, Some(Receipts::new(Some(fence_ms))));
            effects.writes.push(RowWrite::Wallet(*key, Some(wallet.clone())));
        }
    }
}

#[cfg(test)]
mod tests;
