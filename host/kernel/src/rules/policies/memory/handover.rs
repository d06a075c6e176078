//! Decides which of a slot's [memories](super::memories) a policy gets when it becomes active, and which ones stay.
//!
//! Memory belongs to its [schema](crate::model::policies::memory::schema), and not to a policy. An activation takes the fitting memory that a round
//! updated last. A rollback takes the memory of the policy's own schema, if there is one. Without any, the policy gets
//! zeros. The present memory is saved, unless the new policy goes on with it.
//!
//! Invariant: no rollback deletes anything. An activation can, after a [warning](Handover::warnings).

use super::memories::{Memories, PresentMemory, SavedMemory};
use crate::model::policies::memory::layout::{Fit, FitKind};
use crate::model::policies::memory::memories::KEPT_MEMORIES;
use crate::model::policies::{Layout, MemorySchema, Slot};
use crate::{Digest, Feature, RoundId, State};

mod words;

/// Most saved memories of a slot. Below feature level 15, three rollbacks can follow an activation: to the previous policy,
/// to the built-in one, and to the neutral slot. Each saves at most one memory, and the first takes such strikes back.
pub const MAX_MEMORIES: usize = KEPT_MEMORIES + 3;

crate::named_enum! {
    /// The memory with which a policy begins when it becomes active.
    pub enum IncomingMemory {
        /// The present memory.
        TakenOver = "taken_over",
        /// A saved memory.
        Restored = "restored",
        Empty = "empty",
    }
}

/// How a policy becomes active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Switch {
    Activation,
    Rollback,
}

/// One of a slot's memories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Present,
    /// With its position in [`Memories::saved`].
    Saved(usize),
}

/// What happens to the memories of a slot if a policy becomes active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    pub(crate) before: Memories,
    /// `None` if the slot becomes neutral.
    pub(crate) incoming: Option<MemorySchema>,
    /// The memory that the policy gets; `None` if it gets zeros.
    pub(crate) taken: Option<(Source, Fit)>,
    /// Whether the fields of that memory which the policy replaces are saved instead of deleted.
    pub(crate) saves_replaced_fields: bool,
    /// The position of the saved memory from which the policy's own added fields return.
    pub(crate) waiting_fields: Option<usize>,
    /// The positions of the saved memories that the change deletes.
    pub(crate) deleted: Vec<usize>,
}

impl Memories {
    pub fn handover(&self, incoming: MemorySchema, switch: Switch) -> Handover {
        if !self.saves_several {
            return self.handover_with_one_saved(incoming);
        }
        self.plan(Some(incoming), switch)
    }

    pub(crate) fn plan(&self, incoming: Option<MemorySchema>, switch: Switch) -> Handover {
        let mut handover = Handover::of(self.clone(), incoming.clone());
        if let Some(incoming) = &incoming {
            handover.taken = self.choose(incoming, switch);
            handover.waiting_fields = handover.find_waiting_fields(incoming);
        }

        handover.saves_replaced_fields = switch == Switch::Rollback && handover.replaced_fields().is_some();
        handover.deleted = handover.displaced_memories(switch);
        handover
    }

    fn choose(&self, incoming: &MemorySchema, switch: Switch) -> Option<(Source, Fit)> {
        let present = self
            .present
            .iter()
            .map(|present| (Source::Present, &present.layout, present.updated_round.unwrap_or(RoundId(u64::MAX))));
        let saved = self.saved.iter().enumerate().map(|(at, saved)| {
            // Waiting fields lack the first bytes of their rows, so any whole memory is better.
            let round = if saved.waiting_from.is_some() { RoundId(0) } else { saved.updated_round };
            (Source::Saved(at), &saved.layout, round)
        });

        // Of equal candidates the last one wins, and that must be the present memory.
        let candidates = saved.rev().chain(present);
        let fitting = candidates.filter_map(|(source, layout, round)| Some((source, layout.fit(incoming)?, round)));
        let best = fitting.max_by_key(|(_, fit, round)| {
            let is_own = switch == Switch::Rollback && fit.kind != FitKind::Copies;
            (is_own, *round, fit.kind)
        });
        best.map(|(source, fit, _)| (source, fit))
    }
}

impl Handover {
    /// A handover in which the policy gets zeros, and nothing is deleted.
    pub(crate) const fn of(before: Memories, incoming: Option<MemorySchema>) -> Self {
        Self { before, incoming, taken: None, saves_replaced_fields: false, waiting_fields: None, deleted: Vec::new() }
    }

    pub const fn source(&self) -> IncomingMemory {
        match self.taken {
            Some((Source::Present, _)) => IncomingMemory::TakenOver,
            Some((Source::Saved(_), _)) => IncomingMemory::Restored,
            None => IncomingMemory::Empty,
        }
    }

    /// The source of the policy's bytes; `None` if it stores none.
    pub fn incoming_memory(&self) -> Option<IncomingMemory> {
        self.incoming.as_ref().filter(|incoming| incoming.bytes > 0).map(|_| self.source())
    }

    /// For how long no policy has updated the memory that this one gets, ms. `None` if it gets zeros, or if that is unknown.
    pub fn age_ms(&self) -> Option<u64> {
        match self.taken.as_ref()?.0 {
            Source::Present => self.before.present.as_ref()?.age_ms,
            Source::Saved(at) => self.before.saved.get(at)?.age_ms,
        }
    }

    /// Whether the previous policy would get its whole memory, with every round that was decided. Only a policy knows what
    /// its bytes mean, so an older memory of any schema may show something as unpaid that was paid since.
    /// `has_decided`: whether the active policy has decided a round.
    pub(crate) fn is_current(&self, has_decided: bool) -> bool {
        match &self.taken {
            _ if self.incoming_memory().is_none() => true,
            Some((_, fit)) if fit.kind != FitKind::Shares => false,
            Some((Source::Present, _)) => true,
            Some((Source::Saved(_), _)) | None => !has_decided,
        }
    }

    /// Number of members whose present strikes the policy does not get.
    pub fn strikes_reset(&self) -> u64 {
        let replaced = self.before.present.as_ref().filter(|_| self.source() != IncomingMemory::TakenOver);
        replaced.map_or(0, |present| present.members_with_strikes)
    }

    /// Whether a memory is saved after the change, as a whole or in part, unless it is [deleted](Self::deleted).
    pub(crate) fn stays_saved(&self, memory: Source) -> bool {
        let is_worth_saving = |present: &PresentMemory| present.has_content() || present.layout.keeps_zeros();
        let is_empty = memory == Source::Present && !self.before.present.as_ref().is_some_and(is_worth_saving);
        !is_empty && !self.is_moved(memory)
    }

    /// Whether the policy goes on with all of a memory.
    fn is_moved(&self, memory: Source) -> bool {
        let has_returned = self.waiting_fields.is_some_and(|at| memory == Source::Saved(at));
        let is_taken =
            self.taken.as_ref().is_some_and(|(source, fit)| *source == memory && fit.kind != FitKind::Copies);
        has_returned || (is_taken && !self.saves_replaced_fields)
    }

    /// The layout of the memory that the policy gets, before the change.
    fn taken_layout(&self) -> Option<&Layout> {
        match self.taken.as_ref()?.0 {
            Source::Present => Some(&self.before.present.as_ref()?.layout),
            Source::Saved(at) => Some(&self.before.saved.get(at)?.layout),
        }
    }

    /// The schema whose added fields the policy replaces with its own.
    fn replaced_fields(&self) -> Option<&MemorySchema> {
        let (_, fit) = self.taken.as_ref()?;
        let layout = self.taken_layout()?;
        let is_cut = fit.kind == FitKind::Appends && fit.kept_bytes < layout.bytes();
        if is_cut { Some(&layout.newest) } else { None }
    }

    fn find_waiting_fields(&self, incoming: &MemorySchema) -> Option<usize> {
        let (_, fit) = self.taken.as_ref().filter(|(_, fit)| fit.kind == FitKind::Appends)?;
        let follows =
            |saved: &SavedMemory| saved.waiting_from == Some(fit.kept_bytes) && saved.layout.contains(incoming);
        self.before.saved.iter().position(follows)
    }

    /// The saved memories that have to go. The present one and the source of a copy stay, because a rollback needs them.
    fn displaced_memories(&self, switch: Switch) -> Vec<usize> {
        let staying = self.before.saved.iter().enumerate().filter(|(at, _)| self.stays_saved(Source::Saved(*at)));

        // Rounds pass between the warning and the switch, so the result must not depend on what the present memory contains.
        let has_bytes = self.before.present.as_ref().is_some_and(|present| present.layout.bytes() > 0);
        let count = staying.clone().count() + usize::from(has_bytes && !self.is_moved(Source::Present));
        let is_taken = |at: usize| self.taken.as_ref().is_some_and(|(source, _)| *source == Source::Saved(at));
        let mut others: Vec<(usize, &SavedMemory)> = staying.filter(|(at, _)| !is_taken(*at)).collect();

        // The policy begins a new history of its schema, so no policy would get an older one that only this schema used.
        let is_rollback = switch == Switch::Rollback;
        let is_outdated = |saved: &SavedMemory| {
            let has_its_schema = self.incoming.as_ref().is_some_and(|incoming| saved.layout.newest.is_same(incoming));
            !is_rollback && has_its_schema && saved.layout.earlier.is_empty()
        };
        let outdated = others.iter().filter(|(_, saved)| is_outdated(saved)).count();

        // Then go those that have only strikes, and then the oldest.
        others.sort_by_key(|(_, saved)| (!is_outdated(saved), saved.layout.bytes() > 0, saved.updated_round));
        let capacity = if is_rollback { MAX_MEMORIES } else { KEPT_MEMORIES };
        others.truncate(outdated.max(count.saturating_sub(capacity)));
        others.into_iter().map(|(at, _)| at).collect()
    }
}

impl State {
    /// What would happen if a policy with this digest and schema became active now. It need not be staged.
    pub fn handover_to(&self, slot: Slot, policy: Digest, schema: MemorySchema, switch: Switch) -> Handover {
        if !self.has(Feature::MemoryBySchema) {
            return self.legacy_handover(slot, policy, schema);
        }

        // Activating the active policy again changes no memory.
        let memories = self.memories(slot);
        if self.slot(slot).row.active == Some(policy) && memories.saves_several {
            let taken = memories.present.as_ref().and_then(|present| present.layout.fit(&schema));
            return Handover { taken: taken.map(|fit| (Source::Present, fit)), ..Handover::of(memories, Some(schema)) };
        }
        memories.handover(schema, switch)
    }

    /// What would happen if a stored policy became active now; `None` if it is unknown.
    pub fn handover(&self, slot: Slot, policy: Digest, switch: Switch) -> Option<Handover> {
        Some(self.handover_to(slot, policy, self.policies.get(&policy)?.schema(), switch))
    }

    /// Whether a reward policy would begin with a memory that lacks the rounds of another policy. That memory may show
    /// credit as unpaid which the other policy has paid.
    pub fn may_pay_credit_again(&self, policy: Digest, schema: &MemorySchema) -> bool {
        let row = &self.slot(Slot::Reward).row;
        let was_previous = self.schema_of(row.previous).is_some_and(|previous| previous.is_same(schema));

        // A rollback can choose another memory than an activation.
        let rollback = (row.rollback_target() == Some(policy)).then_some(Switch::Rollback);
        [Switch::Activation].into_iter().chain(rollback).any(|switch| {
            let handover = self.handover_to(Slot::Reward, policy, schema.clone(), switch);
            let has_run_before = match handover.source() {
                IncomingMemory::TakenOver => false,
                IncomingMemory::Restored => true,
                // A memory that is all zeros is not saved.
                IncomingMemory::Empty => was_previous,
            };
            // Even a policy that has only failed so far may pay before the switch.
            has_run_before && !handover.is_current(true)
        })
    }

    /// Number of members whose strikes would start at 0, or be restored, if `policy` became active in the slot.
    pub fn strikes_reset(&self, slot: Slot, policy: Digest, switch: Switch) -> u64 {
        if !self.has(Feature::MemoryBySchema) {
            return self.legacy_strikes_reset(slot, policy);
        }
        self.handover(slot, policy, switch).map_or(0, |handover| handover.strikes_reset())
    }

    /// Number of members whose memory would start empty, or be restored, if `policy` became active in the slot. 0 =
    /// `policy` would take over the memory, or there is none.
    pub fn memory_empty(&self, slot: Slot, policy: Digest, switch: Switch) -> u64 {
        let handover = self.handover(slot, policy, switch);
        let is_kept = handover.is_some_and(|handover| handover.source() == IncomingMemory::TakenOver);
        if is_kept || self.slot(slot).memory.blocks.is_empty() { 0 } else { self.members.len() as u64 }
    }
}

#[cfg(test)]
mod tests;
