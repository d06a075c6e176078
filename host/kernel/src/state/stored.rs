//! Turns the changes of a state into rows for the store, and rebuilds a state from such rows.

use crate::base::limits::BLOCK_MEMBERS;
use crate::model::members::{Member, NetworkGroup, network};
use crate::model::policies::{MemoryPlace, Slot};
use crate::model::records::RecordIndex;
use crate::{Effects, RowWrite, State};

mod meta;

impl State {
    /// Hands over the changed rows of all parts but the members, whose changes can cause others.
    pub(crate) fn store_changes(&mut self, effects: &mut Effects) {
        self.policies.store_changes(effects);
        self.records.store_changes(effects);
        self.access.0.answered.store_changes(effects, RowWrite::Answered);
        self.attachments.0.store_changes(effects, RowWrite::Attachment);
        self.ledger.0.wallets.store_changes(effects, RowWrite::Wallet);
        self.ledger.0.payouts.store_changes(effects, |_, payout| {
            RowWrite::Payout(Box::new(payout.expect("the ledger drops no payout")))
        });
    }

    /// Adds the rows that many commands change: the meta row, and blocks of members. They are large, and only their last
    /// copy is stored, so commands that are stored together write them once.
    pub fn write_shared(&mut self, writes: &mut Vec<RowWrite>) {
        self.members.write_blocks(writes);
        writes.push(RowWrite::Meta(Box::new(self.meta())));
    }

    /// Loads a stored row. To restore a state, load the latest rows into an empty one, profiles first, and then call
    /// [`State::finish_loading`]. Rows of history change nothing.
    pub fn load(&mut self, row: RowWrite) {
        let members = &mut self.members.0;
        let policies = &mut self.policies.0;
        let records = &mut self.records.0;
        match row {
            RowWrite::Meta(meta) => self.load_meta(*meta),
            RowWrite::Profile(node, Some(profile)) => {
                members.index.update(node, Some(&profile));
                members.numbers.insert(profile.number, node);
                match members.by_key.get_mut(&node) {
                    Some(member) => member.profile = (*profile).into(),
                    None => drop(members.by_key.insert(node, Member::new(*profile))),
                }
            }
            RowWrite::Profile(node, None) => {
                members.index.update(node, None);
                if let Some(member) = members.by_key.remove(&node) {
                    members.numbers.remove(&member.profile.number);
                }
            }
            RowWrite::Hot(_, rows) => {
                for (number, hot) in rows {
                    if let Some(member) = members.numbers.get(&number).and_then(|node| members.by_key.get_mut(node)) {
                        member.hot = hot.into();
                    }
                }
            }
            RowWrite::Pasts(block, rows) => members.pasts.load(block, rows),

            RowWrite::Slot(slot, row) => policies.unmarked_slot(slot).row = *row,
            RowWrite::Policy(digest, row) => policies.by_digest.load(digest, row.map(|row| *row)),
            RowWrite::Component(digest, bytes) => policies.components.load(digest, bytes),
            RowWrite::Upload(digest, offset, Some((size, part))) => {
                let upload = policies.uploads.entry(digest).or_default();
                upload.0 = size;
                upload.1.truncate(offset as usize);
                upload.1.extend(part);
            }
            RowWrite::Upload(digest, _, None) => drop(policies.uploads.remove(&digest)),
            RowWrite::Memory { slot, place, block, bytes } => {
                let slot = policies.unmarked_slot(slot);
                let memory =
                    if place == MemoryPlace::PRESENT { &mut slot.memory } else { slot.saved.entry(place).or_default() };
                if let Some(bytes) = bytes {
                    memory.row_bytes = bytes.len() / BLOCK_MEMBERS as usize;
                    memory.blocks.insert(block, bytes);
                } else {
                    memory.blocks.remove(&block);
                }
            }

            RowWrite::Validators(validators) => records.validators = *validators,
            RowWrite::Batch(number, batch) => records.batches.load(number, batch),
            RowWrite::Contents(number, contents) => records.contents.load(number, contents),
            RowWrite::Usage(key, usage) => records.usage.set(key, usage),

            RowWrite::Wallet(key, wallet) => self.ledger.0.wallets.load(key, wallet),
            RowWrite::Payout(payout) => self.ledger.0.payouts.load(payout.number, Some(*payout)),
            RowWrite::Answered(index, answered) => self.access.0.answered.load(index, answered),
            RowWrite::Attachment(index, attachment) => self.attachments.0.load(index, attachment),
            RowWrite::Round(_)
            | RowWrite::Move(_)
            | RowWrite::Line(_)
            | RowWrite::Change(_)
            | RowWrite::Outage(_)
            | RowWrite::PastOwner(_)
            | RowWrite::Ban(_)
            | RowWrite::PayoutRows(..) => {}
        }
    }

    /// Computes the derived parts of a state, after the last [`State::load`].
    pub fn finish_loading(&mut self) {
        self.settings.0.active.complete();
        if let Some((_, next)) = &mut self.settings.0.next {
            next.complete();
        }

        let records = &mut self.records.0;
        records.index = RecordIndex::default();
        for batch in records.batches.values() {
            records.index.add(batch);
        }

        self.rebuild_network_groups();
        self.members.0.queue = self.queued().map(|(node, _)| *node).collect();
        self.restore_memory_row_sizes();
    }

    fn rebuild_network_groups(&mut self) {
        let members = &mut self.members.0;
        members.network_groups.clear();
        members.network_members.clear();

        for member in members.by_key.values() {
            let group = members
                .network_groups
                .entry(network(&member.profile.ip))
                .or_insert(NetworkGroup { index: member.profile.network_group, members: 0 });
            group.members += 1;
            members.network_members.insert((network(&member.profile.ip), member.profile.number));
        }

        members.group_indexes = members.network_groups.values().map(|group| group.index).collect();
    }

    fn restore_memory_row_sizes(&mut self) {
        for slot in Slot::ALL {
            // The size of saved rows follows from their blocks. The present memory may have none.
            let row_bytes = self.present_layout(slot).map_or(0, |layout| layout.bytes() as usize);
            let state = self.policies.0.unmarked_slot(slot);
            state.memory.row_bytes = row_bytes;
            state.drop_empty_memories();
        }
    }
}

#[cfg(test)]
mod tests;
