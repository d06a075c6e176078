//! What the answers of both policies have in common: their check, their faults, and the change of their memory.

use std::borrow::Cow;

use super::settle::Settlement;
use crate::model::members::Member;
use crate::model::policies::{Description, Fault, Slot};
use crate::state::Part;
use crate::state::policies::Policies;
use crate::{Answer, Digest, Mode, NodeId, Settings};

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
        let Some(policy) = policy else { return Ok(None) };
        let Some(row) = self.staged.get(&policy) else { return Ok(None) };
        let columns = match answer {
            Answer::Columns(columns) => columns,
            Answer::Fault(fault) => return Err(Fault::new(fault.kind, &fault.message)),
            Answer::NotCalled => return Ok(None),
        };

        // The leader has checked the answer too, but `apply` must be safe with any command that can be decoded.
        let description = &row.description;
        let change = check(columns, self.rows.len(), description, self.settings, self.mode)?;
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
    policies: &mut Part<Policies>,
    answer: &CheckedAnswer<'_, T>,
    rows: &[(&NodeId, &mut Member)],
    applies_to: impl Fn(&Member) -> bool,
) {
    let policy_bytes = answer.description.memory_bytes as usize;
    if policy_bytes == 0 {
        return;
    }

    let changes = answer
        .memory_change
        .chunks_exact(policy_bytes)
        .zip(rows)
        // Unlike `all`, this has no branch for each byte, and so it is vectorised.
        .filter(|(xor, (_, member))| xor.iter().fold(0, |bits, byte| bits | byte) != 0 && applies_to(member))
        .map(|(xor, (_, member))| (member.profile.summary().number, xor));
    policies.change_memory(slot, changes);
}
