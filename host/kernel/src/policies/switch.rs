//! Replaces the active policy. The new one takes over its memory, starts with an empty memory, or gets back its own
//! saved memory.
//!
//! From feature level 1 on, strikes belong to the ban policy that counted them, as its memory does. A policy that does
//! not inherit them starts with 0 for all members. The earlier strikes are saved with the memory, and both are restored
//! when their policy returns.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Memory, SlotState};
use crate::policies::decide::Slot;
use crate::settlement::guardrails;
use crate::{ClusterEvent, Digest, Effects, Feature, MemberNumber, PolicyEventKind, RoundId, RowWrite, State};

/// Size of the strikes at the end of each row of saved memory, bytes. They are little endian.
pub(crate) const STRIKES_BYTES: usize = 2;

crate::named_enum! {
    /// The memory with which a policy begins when it becomes active.
    pub enum IncomingMemory {
        /// That of the policy which it replaces.
        TakenOver = "taken_over",
        /// Its own, as it was when it was replaced.
        Restored = "restored",
        Empty = "empty",
    }
}

impl State {
    /// The memory with which `policy` would begin in the slot; `None` if it has no memory.
    pub fn incoming_memory(&self, slot: Slot, policy: Digest) -> Option<IncomingMemory> {
        let bytes = self.policies.get(&policy)?.description.memory_bytes as usize;
        (bytes > 0).then(|| match self.restores_memory(slot, Some(policy), bytes) {
            _ if self.would_inherit(slot, policy) => IncomingMemory::TakenOver,
            true => IncomingMemory::Restored,
            false => IncomingMemory::Empty,
        })
    }

    /// Whether the saved memory belongs to `policy`, which has `bytes` for each member.
    fn restores_memory(&self, slot: Slot, policy: Option<Digest>, bytes: usize) -> bool {
        let SlotState { row, saved_memory: saved, .. } = self.slot(slot);
        // Memory that was saved at feature level 0 has no strikes.
        let has_strikes = slot == Slot::Ban && self.has(Feature::StrikesPerPolicy);
        let fits = saved.row_bytes == bytes || has_strikes && saved.row_bytes == bytes + STRIKES_BYTES;
        policy.is_some() && row.previous == policy && fits
    }

    /// Activates the scheduled policy if it is due. `next`: the round after the last settled one.
    pub(crate) fn activate_scheduled(&mut self, slot: Slot, next: RoundId, fx: &mut Effects) {
        let Some(scheduled) = self.slot(slot).row.scheduled.filter(|s| s.round <= next) else { return };
        let policy_row = |digest: Option<Digest>| digest.and_then(|digest| self.policies.get(&digest));
        let old = policy_row(self.slot(slot).row.active);
        let new = policy_row(scheduled.policy);
        let inherits_memory = matches!((old, new), (Some(old), Some(new)) if self.inherits(old, new));
        let bytes = new.map_or(0, |new| new.description.memory_bytes as usize);

        let state = self.slot(slot);
        let row = state.row.clone();
        let before = (state.memory.clone(), state.saved_memory.clone());
        let from = row.active;

        if from != scheduled.policy {
            let restores = self.restores_memory(slot, scheduled.policy, bytes);
            if inherits_memory {
                self.slot_mut(slot).saved_memory = Memory::default();
            } else if slot == Slot::Ban && self.has(Feature::StrikesPerPolicy) {
                self.swap_memory(restores, bytes, fx);
            } else {
                let state = self.slot_mut(slot);
                let next = if restores { core::mem::take(&mut state.saved_memory) } else { Memory::new(bytes) };
                state.saved_memory = core::mem::replace(&mut state.memory, next);
            }

            if slot == Slot::Ban {
                self.forget_pending_bans(fx);
            }
            if slot == Slot::Reward
                && let Some(usage) = &mut self.meta.policy_usage
            {
                usage.most_members = None;
            }
        }

        let raised =
            if self.has(Feature::LoweredLimits) { guardrails::raised_limits(None, &self.meta.settings) } else { None };
        let state = self.slot_mut(slot);
        if scheduled.is_rollback {
            state.saved_memory = Memory::default();
            state.row.previous = None;
        } else if from != scheduled.policy {
            state.row.previous = from;
        }
        if !scheduled.is_rollback {
            state.row.failures = None;
        }

        state.row.active = scheduled.policy;
        state.row.scheduled = None;
        state.row.last_rollback = state.row.completed_rollback().cloned();
        state.row.faults_in_a_row = None;
        // A policy that becomes active needs no shadow run.
        state.row.shadow.take_if(|shadow| Some(shadow.policy) == scheduled.policy);
        state.row.faults.clear();
        state.row.deadline_faults = 0;
        state.row.deadline_leaders = None;
        state.row.has_held_moves = false;
        state.row.limiting_setting = None;
        state.row.raised_limits = raised;

        // A state that is loaded from rows knows the row size of saved memory only from its blocks. Without blocks, the
        // size must therefore be 0 here as well.
        if state.saved_memory.blocks.is_empty() {
            state.saved_memory = Memory::default();
        }

        for (saved, old, new) in [(false, &before.0, &state.memory), (true, &before.1, &state.saved_memory)] {
            let removed = old.blocks.keys().filter(|block| !new.blocks.contains_key(block)).map(|block| (*block, None));
            let changed = new.blocks.iter().filter(|(block, bytes)| old.blocks.get(block) != Some(bytes));
            let changed = changed.map(|(block, bytes)| (*block, Some(bytes.clone())));
            fx.writes.extend(removed.chain(changed).map(|(block, bytes)| RowWrite::Memory {
                slot,
                saved,
                block,
                bytes,
            }));
        }

        fx.writes.push(RowWrite::Slot(slot, Box::new(state.row.clone())));
        self.note_unused(slot, &row, fx);
        let kind = if scheduled.policy.is_some() { PolicyEventKind::Active } else { PolicyEventKind::Neutral };
        fx.events.push(ClusterEvent::Policy {
            slot,
            policy: scheduled.policy,
            kind,
            round: next,
            detail: String::new(),
        });
    }

    /// Saves the memory and strikes of the active ban policy. With `restores`, the next policy gets its own memory
    /// and strikes back. Otherwise it starts with empty memory and no strikes. `bytes`: size of the next
    /// policy's memory per member.
    fn swap_memory(&mut self, restores: bool, bytes: usize, fx: &mut Effects) {
        let [_, ban, ..] = &mut self.slots;
        let memory = core::mem::take(&mut ban.memory);
        let saved = core::mem::take(&mut ban.saved_memory);
        let mut outgoing = Memory::new(memory.row_bytes + STRIKES_BYTES);
        let mut next = Memory::new(bytes);

        for member in self.members.values_mut() {
            let number = member.profile.number;
            let mut row = Vec::with_capacity(outgoing.row_bytes);
            memory.read(number, &mut row);
            row.extend(member.hot.strikes.to_le_bytes());
            store_row(&mut outgoing, number, &row);

            row.clear();
            if restores {
                saved.read(number, &mut row);
            }
            let strikes = match row.get(bytes..) {
                Some([low, high]) => u16::from_le_bytes([*low, *high]),
                _ => 0,
            };

            row.truncate(bytes);
            store_row(&mut next, number, &row);
            if member.hot.strikes != strikes {
                member.hot.strikes = strikes;
                fx.store_hot(number);
            }
        }

        let owner = ban.row.active;
        ban.memory = next;
        ban.saved_memory = if owner.is_some() { outgoing } else { Memory::default() };
    }

    /// Drops deferred bans, because the replaced policy decided them.
    fn forget_pending_bans(&mut self, fx: &mut Effects) {
        for member in self.members.values_mut().filter(|member| member.hot.pending_ban.is_some()) {
            member.hot.pending_ban = None;
            fx.store_hot(member.profile.number);
        }
    }
}

/// Stores a row, unless all its bytes are zero.
fn store_row(memory: &mut Memory, number: MemberNumber, row: &[u8]) {
    if row.iter().any(|byte| *byte != 0)
        && let Some(to) = memory.row_mut(number)
    {
        to.copy_from_slice(row);
    }
}

#[cfg(test)]
mod tests {
    use crate::policies::PolicyRow;
    use crate::policies::decide::Slot;
    use crate::scripts::world::{World, policy};
    use crate::{Digest, FeatureLevel, Settings};

    #[test]
    fn strikes_are_kept_by_the_same_component_or_a_named_schema() {
        let world = World::create(Settings::default(), &["row:3,5"]);
        let row = world.state.policies[&policy("row:3,5")].clone();
        let mut config = row.clone();
        config.config = r#"{"limit":4}"#.into();
        let mut other = row.clone();
        other.component = Digest::of(b"other");
        let named = |schema: &str| {
            let mut named = other.clone();
            named.description.memory_schema = schema.into();
            named
        };

        let older = World::at_level(FeatureLevel(0), Settings::default(), &[]);
        assert!(older.state.inherits(&row, &other), "feature level 0 always keeps strikes");

        let inherits = |old: &PolicyRow, new: &PolicyRow| world.state.inherits(old, new);
        assert!(inherits(&row, &config));
        assert!(!inherits(&row, &other) && !inherits(&row, &named("misses in a row")));
        assert!(inherits(&named("misses in a row"), &named("misses in a row")));
        assert!(!inherits(&named("misses in a row"), &named("score")));
        assert_eq!(world.state.strikes_reset(Slot::Reward, policy("row:3,5")), 0);
    }
}
