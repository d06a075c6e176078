//! Rebuilds a state from its stored rows.

use std::collections::BTreeMap;

use super::State;
use crate::RowWrite;
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::members::{Member, NetworkGroup, network};
use crate::model::policies::{MemoryPlace, Slot};
use crate::model::records::RecordIndex;

impl State {
    /// Loads a stored row. To restore a state, load the latest rows into an empty one, profiles first, and then call
    /// [`State::finish_loading`]. Rows of history change nothing.
    pub fn load(&mut self, row: RowWrite) {
        self.member_index.update(&row);
        match row {
            RowWrite::Meta(meta) => self.meta = *meta,
            RowWrite::Profile(node, Some(profile)) => {
                let number = profile.number;
                self.numbers.insert(number, node);
                match self.members.get_mut(&node) {
                    Some(member) => *member.profile = *profile,
                    None => drop(self.members.insert(node, Member::new(*profile))),
                }
            }
            RowWrite::Profile(node, None) => {
                if let Some(member) = self.members.remove(&node) {
                    self.numbers.remove(&member.profile.number);
                }
            }
            RowWrite::Hot(_, rows) => {
                for (number, hot) in rows {
                    if let Some(member) = self.numbers.get(&number).and_then(|node| self.members.get_mut(node)) {
                        member.hot = hot;
                    }
                }
            }
            RowWrite::Pasts(block, rows) => set(&mut self.pasts, block, rows),
            RowWrite::Wallet(key, wallet) => set(&mut self.wallets, key, wallet),
            RowWrite::Slot(slot, row) => self.slot_mut(slot).row = *row,
            RowWrite::Policy(digest, row) => set(&mut self.policies, digest, row.map(|row| *row)),
            RowWrite::Component(digest, bytes) => set(&mut self.components, digest, bytes),
            RowWrite::Upload(digest, offset, Some((size, part))) => {
                let upload = self.uploads.entry(digest).or_default();
                upload.0 = size;
                upload.1.truncate(offset as usize);
                upload.1.extend(part);
            }
            RowWrite::Upload(digest, _, None) => drop(self.uploads.remove(&digest)),
            RowWrite::Memory { slot, place, block, bytes } => {
                let slot = self.slot_mut(slot);
                let memory =
                    if place == MemoryPlace::PRESENT { &mut slot.memory } else { slot.saved.entry(place).or_default() };
                if let Some(bytes) = &bytes {
                    memory.row_bytes = bytes.len() / BLOCK_MEMBERS as usize;
                }
                set(&mut memory.blocks, block, bytes);
            }
            RowWrite::Validators(validators) => self.validators = *validators,
            RowWrite::Batch(number, batch) => set(&mut self.batches, number, batch),
            RowWrite::Contents(number, contents) => set(&mut self.contents, number, contents),
            RowWrite::Usage(key, usage) => self.usage.set(key, usage),
            RowWrite::Answered(index, answered) => set(&mut self.answered_requests, index, answered),
            RowWrite::Attachment(index, attachment) => set(&mut self.attachments, index, attachment),
            RowWrite::Payout(payout) => set(&mut self.payouts, payout.number, Some(*payout)),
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
        self.meta.settings.complete();
        if let Some((_, next)) = &mut self.meta.settings_next {
            next.complete();
        }

        self.record_index = RecordIndex::default();
        for batch in self.batches.values() {
            self.record_index.add(batch);
        }

        self.rebuild_network_groups();
        self.queue =
            self.members.iter().filter(|(_, m)| m.hot.queue_state.is_queued()).map(|(node, _)| *node).collect();
        self.restore_memory_row_sizes();
    }

    fn rebuild_network_groups(&mut self) {
        self.network_groups.clear();
        self.network_members.clear();

        for member in self.members.values() {
            let group = self
                .network_groups
                .entry(network(&member.profile.ip))
                .or_insert(NetworkGroup { index: member.profile.network_group, members: 0 });
            group.members += 1;
            self.network_members.insert((network(&member.profile.ip), member.profile.number));
        }

        self.group_indexes = self.network_groups.values().map(|group| group.index).collect();
    }

    fn restore_memory_row_sizes(&mut self) {
        for slot in Slot::ALL {
            // The size of saved rows follows from their blocks. The present memory may have none.
            let row_bytes = self.present_layout(slot).map_or(0, |layout| layout.bytes() as usize);
            let state = self.slot_mut(slot);
            state.memory.row_bytes = row_bytes;
            state.drop_empty_memories();
        }
    }
}

/// Sets or removes an entry.
fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
