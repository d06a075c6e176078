//! The replicated state as bytes, for comparing replicas that have applied the same entries.

use minicbor::Encode;

use crate::base::cbor;
use crate::model::policies::{Slot, SlotRow};
use crate::{Digest, State};

impl State {
    /// The replicated state in a fixed order, a few hundred bytes per member. Components are represented by their
    /// digests, batches of records by their numbers and roots. Derived state is left out.
    pub fn canonical_bytes(&self) -> Vec<u8> {
        fn add<T: Encode<()>>(bytes: &mut Vec<u8>, value: &T) {
            bytes.extend(cbor::to_bytes(value));
        }

        let mut all = Vec::with_capacity(1 << 14);
        add(&mut all, &self.meta());
        for (node, member) in self.members.iter() {
            add(&mut all, node);
            add(&mut all, &*member.profile);
            add(&mut all, &*member.hot);
        }
        self.ledger.wallets.iter().for_each(|(node, wallet)| add(&mut all, &(*node, wallet)));

        // Before the first check is staged, the bytes are those of releases without that slot.
        let is_stored = |slot: &Slot| *slot != Slot::Check || self.slot(*slot).row != SlotRow::default();
        for slot in Slot::ALL.into_iter().filter(is_stored).map(|slot| self.slot(slot)) {
            add(&mut all, &slot.row);
            for memory in [&slot.memory].into_iter().chain(slot.saved.values()) {
                memory.blocks.iter().for_each(|(block, bytes)| add(&mut all, &(*block, bytes)));
            }
        }
        self.policies.iter().for_each(|(digest, row)| {
            add(&mut all, digest);
            add(&mut all, row);
        });

        add(&mut all, &self.records.validators);
        for batch in self.records.batches.values() {
            let sealed = batch.sealed.as_ref().map(|sealed| (sealed.log_index, sealed.set_version, sealed.root));
            add(
                &mut all,
                &(
                    batch.number,
                    batch.log_index,
                    batch.attempt,
                    batch.policy,
                    batch.first_sequence,
                    batch.count,
                    sealed,
                ),
            );
        }

        // Before the first key is used, the bytes are those of releases without keys.
        self.access.answered.iter().for_each(|(index, answered)| {
            add(&mut all, index);
            add(&mut all, answered);
        });
        self.ledger.payouts.values().for_each(|payout| add(&mut all, payout));
        self.attachments.iter().for_each(|(index, attachment)| add(&mut all, &(index, &**attachment)));
        self.records.usage.iter().for_each(|(key, usage)| add(&mut all, &(key.day, key.author, usage)));
        all
    }

    /// SHA-256 over [`State::canonical_bytes`]: the same on every replica after the same entry.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.canonical_bytes())
    }
}

#[cfg(test)]
mod tests {
    use crate::model::points::Wallet;
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Points, RowWrite, Settings};

    #[test]
    fn the_digest_is_equal_after_equal_commands_and_changes_with_the_state() {
        let mut one = World::create(Settings::default(), &[]);
        let mut two = World::create(Settings::default(), &[]);
        let mut digests = vec![one.state.digest()];
        for world in [&mut one, &mut two] {
            world.settle(&SimulatedRound::default());
        }
        assert_eq!(one.state.digest(), two.state.digest());

        digests.push(one.state.digest());
        let wallet = Wallet { balance: Points(3), ..Wallet::default() };
        one.restore([RowWrite::Wallet(node("A"), Some(wallet))]);
        digests.push(one.state.digest());
        let distinct: std::collections::BTreeSet<_> = digests.iter().collect();
        assert_eq!(distinct.len(), 3);
    }
}
