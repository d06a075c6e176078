//! The keys of paid compensations.
//!
//! Every command writes the meta row, so the keys have a row of their own. Keyframes copy that row, so the keys are
//! shortened and their number is limited. Keys from earlier feature levels stay in the meta row.

use crate::base::limits::{COMPENSATION_KEYS, META_COMPENSATION_KEYS};
use crate::model::access::Attachment;
use crate::model::points::PaidKey;
use crate::state::attachments::PAID_KEYS;
use crate::{Digest, Feature, RoundId, State};

/// Bytes of a key that are stored. A new key matches a full list by chance once in 2^52 times, and is then refused.
const STORED_BYTES: usize = 8;

/// Replaces the end of a key with zeros, which take no space once they are compressed.
fn shorten(mut key: Digest) -> Digest {
    key.0.iter_mut().skip(STORED_BYTES).for_each(|byte| *byte = 0);
    key
}

/// The last round in which a dropped key of a list can have been paid; `None` if the list has dropped none.
fn dropped_through(keys: &[PaidKey], limit: usize) -> Option<RoundId> {
    if keys.len() < limit {
        return None;
    }
    keys.first().map(|oldest| oldest.round)
}

impl State {
    pub(crate) fn paid_keys(&self) -> impl Iterator<Item = &PaidKey> {
        self.ledger.compensated.0.iter().chain(self.attached_keys())
    }

    pub(crate) fn find_paid_key(&self, key: Digest) -> Option<&PaidKey> {
        let shortened = shorten(key);
        self.paid_keys().find(|paid| paid.key == key || paid.key == shortened)
    }

    /// The last round in which a compensation can have been paid whose key is no longer stored.
    pub(super) fn keys_dropped_through(&self) -> Option<RoundId> {
        if !self.has(Feature::LongTermLimits) {
            return None;
        }

        let in_meta = dropped_through(&self.ledger.compensated.0, META_COMPENSATION_KEYS);
        in_meta.max(dropped_through(self.attached_keys(), COMPENSATION_KEYS))
    }

    pub(crate) fn add_paid_key(&mut self, paid: PaidKey) {
        if !self.has(Feature::LongTermLimits) {
            return self.ledger.note_early_key(paid);
        }

        // A restore repeats the numbers of rounds, so the latest key need not have the highest one.
        let mut keys = self.attached_keys().to_vec();
        let position = keys.partition_point(|other| other.round <= paid.round);
        keys.insert(position, PaidKey { key: shorten(paid.key), ..paid });
        keys.drain(..keys.len().saturating_sub(COMPENSATION_KEYS));

        self.attachments.attach(PAID_KEYS, Attachment::PaidKeys(keys));
    }

    fn attached_keys(&self) -> &[PaidKey] {
        let row = self.attachments.get(&PAID_KEYS).map(|row| &**row);
        if let Some(Attachment::PaidKeys(keys)) = row { keys.as_slice() } else { &[] }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Compensation, FeatureLevel, Operation, Points, Rejection, Reply, RowWrite, Settings};

    /// A cluster with the member A, after round 1.
    fn cluster(level: FeatureLevel) -> World {
        let mut world = World::at_level(level, Settings::default(), &[]);
        world.apply(Command::Join(world.join("A"))).reply.unwrap();
        world.settle(&SimulatedRound::default());
        world
    }

    fn key(file: usize) -> Digest {
        Digest::of(&file.to_be_bytes())
    }

    fn lines(round: u64) -> Vec<Compensation> {
        vec![Compensation { node: node("A"), points: Points(1), round: RoundId(round), reason: "ours".into() }]
    }

    fn pay(world: &mut World, file: usize, round: u64) -> Result<Reply, Rejection> {
        world.operate("", Operation::CompensateOnce { key: key(file), lines: lines(round) }).reply
    }

    #[test]
    fn a_compensation_is_recognised_after_hundreds_of_others() {
        let mut world = cluster(FeatureLevel::NEWEST);
        for file in 0..300 {
            pay(&mut world, file, 1).unwrap();
        }

        assert_eq!(pay(&mut world, 0, 1), Err(Rejection::PaidBefore { round: RoundId(1), now_ms: world.now_ms }));
        assert!(world.state.ledger.compensated.0.is_empty());
    }

    #[test]
    fn a_compensation_whose_key_was_dropped_is_paid_only_without_a_key() {
        let mut world = cluster(FeatureLevel::NEWEST);
        let paid = |file| PaidKey { key: shorten(key(file)), round: RoundId(1), now_ms: 0 };
        let full = Attachment::PaidKeys((0..COMPENSATION_KEYS).map(paid).collect());
        world.restore([RowWrite::Attachment(PAID_KEYS, Some(full.into()))]);

        world.settle(&SimulatedRound::default());
        pay(&mut world, COMPENSATION_KEYS, 2).unwrap();
        assert_eq!(world.state.paid_keys().count(), COMPENSATION_KEYS);

        assert_eq!(pay(&mut world, 0, 1), Err(Rejection::PossiblyPaid { through: RoundId(1) }));
        world.operate("", Operation::Compensate(lines(1))).reply.unwrap();
    }

    #[test]
    fn no_compensation_of_an_earlier_level_is_paid_again_after_the_upgrade() {
        let mut world = cluster(FeatureLevel(9));
        for file in 0..=META_COMPENSATION_KEYS {
            pay(&mut world, file, 1).unwrap();
        }
        assert_eq!(world.state.preview_compensation(&lines(1), Some(key(0))).refused, None);

        world.raise_level(FeatureLevel::NEWEST);
        assert_eq!(pay(&mut world, 0, 1), Err(Rejection::PossiblyPaid { through: RoundId(1) }));
        assert!(matches!(pay(&mut world, 1, 1), Err(Rejection::PaidBefore { .. })));
    }
}
