//! What the answers of both policies have in common: their check, their faults, and the change of their memory.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::settle::Settlement;
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::members::Member;
use crate::model::policies::{Description, Fault, Memory, MemoryPlace, Slot};
use crate::{Answer, Digest, Effects, Mode, NodeId, RowWrite, Settings};

/// A policy's answer that has passed its checks.
pub(crate) struct CheckedAnswer<'a, T> {
    pub policy: Digest,
    pub description: &'a Description,
    pub columns: &'a T,
    /// Change of the policy's memory, one row per member.
    pub memory_change: Cow<'a, [u8]>,
}

impl<'a> Settlement<'a> {
    /// Checks a slot's answer; `None` if no policy was called.
    pub(crate) fn check_answer<T>(
        &self,
        policy: Option<Digest>,
        answer: &'a Answer<T>,
        check: impl FnOnce(&'a T, usize, &Description, &Settings, Mode) -> Result<Cow<'a, [u8]>, Fault>,
    ) -> Result<Option<CheckedAnswer<'a, T>>, Fault> {
        let policies = self.policies;
        let Some(policy) = policy else { return Ok(None) };
        let Some(row) = policies.get(&policy) else { return Ok(None) };
        let columns = match answer {
            Answer::Columns(columns) => columns,
            Answer::Fault(fault) => return Err(Fault::new(fault.kind, &fault.message)),
            Answer::NotCalled => return Ok(None),
        };

        // The leader has checked the answer too, but `apply` must be safe with any command that can be decoded.
        let description = &row.description;
        let change = check(columns, self.rows.len(), description, &self.meta.settings, self.mode)?;
        Ok(Some(CheckedAnswer { policy, description, columns, memory_change: change }))
    }

    pub(crate) fn set_fault(&mut self, slot: Slot, fault: Fault) {
        if let Some(part) = self.record.slots.iter_mut().find(|part| part.slot == slot) {
            part.fault = Some(fault);
        }
    }
}

/// Applies the change of a policy's memory to the members that `applies_to` selects. The change is the XOR of the old
/// and the new memory, so it is zero for most members. It does not reach the fields that wait for a later version.
pub(crate) fn apply_memory_change<T>(
    slot: Slot,
    memory: &mut Memory,
    answer: &CheckedAnswer<'_, T>,
    rows: &[(&NodeId, &mut Member)],
    applies_to: impl Fn(&Member) -> bool,
    effects: &mut Effects,
) {
    let row_bytes = memory.row_bytes;
    let policy_bytes = answer.description.memory_bytes as usize;
    if policy_bytes == 0 {
        return;
    }

    let mut changes = answer
        .memory_change
        .chunks_exact(policy_bytes)
        .zip(rows)
        // Unlike `all`, this has no branch for each byte, and so it is vectorised.
        .filter(|(xor, (_, member))| xor.iter().fold(0, |bits, byte| bits | byte) != 0 && applies_to(member))
        .map(|(xor, (_, member))| (member.profile.summary().number.0, xor))
        .peekable();

    let mut changed_blocks = BTreeSet::new();
    // Neighbours in one block share its lookup.
    while let Some(block) = changes.peek().map(|(number, _)| number / BLOCK_MEMBERS) {
        let bytes = memory.block_mut(block);
        while let Some((number, xor)) = changes.next_if(|(number, _)| number / BLOCK_MEMBERS == block) {
            let row = bytes.get_mut((number % BLOCK_MEMBERS) as usize * row_bytes..).unwrap_or_default();
            row.iter_mut().zip(xor).for_each(|(byte, xor)| *byte ^= xor);
        }
        if effects.mode == Mode::Simulated {
            // The handover to another policy depends on whether the memory is empty.
            memory.drop_if_zero(block);
        } else {
            changed_blocks.insert(block);
        }
    }

    effects.writes.extend(changed_blocks.into_iter().map(|block| RowWrite::Memory {
        slot,
        place: MemoryPlace::PRESENT,
        block,
        bytes: memory.block_to_store(block),
    }));
}
