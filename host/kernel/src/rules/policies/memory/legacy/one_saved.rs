//! Memory at feature level 12: it belongs to its schema, but a slot saves only one, and a schema can only extend another.
//!
//! A policy gets the present memory if that fits, or else the saved one if that fits, however it becomes active. If its
//! schema is another, the present memory replaces the saved one.

use crate::model::policies::memory::layout::{Fit, FitKind};
use crate::model::policies::memory::legacy::OnlySavedRow;
use crate::model::policies::memory::schema::EXTENDS;
use crate::model::policies::{LastUpdate, Memory, MemoryPlace, MemorySchema, SavedRow, Slot, SlotState};
use crate::rules::policies::memory::handover::{Handover, Source};
use crate::rules::policies::memory::memories::Memories;
use crate::{Digest, RoundId, State};

impl From<OnlySavedRow> for SavedRow {
    fn from(OnlySavedRow { schema, saved_ms }: OnlySavedRow) -> Self {
        let updated = LastUpdate { round: RoundId(0), time_ms: saved_ms };
        Self { place: MemoryPlace::FIRST_SAVED, layout: schema.into(), updated, waiting_from: None }
    }
}

/// At this level, ` adds to ` is a part of the name.
fn name(schema: &MemorySchema) -> &str {
    schema.declaration.split_once(EXTENDS).map_or(&schema.declaration, |(name, _)| name)
}

fn is_same(one: &MemorySchema, other: &MemorySchema) -> bool {
    let is_identified = !name(one).is_empty() || one.component == other.component;
    is_identified && name(one) == name(other) && one.bytes == other.bytes
}

fn fits(incoming: &MemorySchema, stored: &MemorySchema) -> bool {
    let extends = incoming.declaration.split(EXTENDS).skip(1).any(|older| older == name(stored));
    is_same(incoming, stored) || (extends && incoming.bytes >= stored.bytes)
}

impl Memories {
    pub(crate) fn handover_with_one_saved(&self, incoming: MemorySchema) -> Handover {
        let present = self.present.as_ref().map(|present| (Source::Present, &present.schema));
        let saved = self.saved.first().map(|saved| (Source::Saved(0), &saved.layout.newest));
        let taken = present.into_iter().chain(saved).find(|(_, stored)| fits(&incoming, stored));
        let taken = taken.map(|(source, stored)| {
            let kind = if is_same(&incoming, stored) { FitKind::Shares } else { FitKind::Copies };
            (source, Fit { kind, kept_bytes: stored.bytes, layout: incoming.clone().into() })
        });

        let is_restored = matches!(taken, Some((Source::Saved(_), _)));
        let deletes_saved = saved.is_some() && !is_restored && self.saves_present(Some(&incoming));
        let deleted = if deletes_saved { vec![0] } else { Vec::new() };
        Handover { taken, deleted, ..Handover::of(self.clone(), Some(incoming)) }
    }

    /// Whether the present memory is saved if a policy with this schema becomes active; `None` is the neutral slot.
    fn saves_present(&self, incoming: Option<&MemorySchema>) -> bool {
        self.present.as_ref().is_some_and(|present| {
            present.has_content() && !incoming.is_some_and(|schema| is_same(schema, &present.schema))
        })
    }
}

impl SlotState {
    pub(super) fn only_saved(&self) -> Memory {
        self.saved.get(&MemoryPlace::FIRST_SAVED).cloned().unwrap_or_default()
    }

    /// Returns the memory that was saved before.
    pub(super) fn replace_only_saved(&mut self, memory: Memory) -> Memory {
        self.saved.insert(MemoryPlace::FIRST_SAVED, memory).unwrap_or_default()
    }
}

impl State {
    /// Gives the next policy its memory, and saves the present one. `policy` is `None` if the slot becomes neutral.
    pub(crate) fn move_memory_with_one_saved(&mut self, slot: Slot, policy: Option<Digest>) {
        let memories = self.memories(slot);
        let schema = self.schema_of(policy);
        let taken = schema.clone().and_then(|schema| memories.handover_with_one_saved(schema).taken);

        let present = self.memory_with_strikes(slot);
        let saved = self.slot(slot).only_saved();
        let (source, source_bytes) = match &taken {
            Some((Source::Present, fit)) => (&present, fit.kept_bytes as usize),
            Some((Source::Saved(_), fit)) => (&saved, fit.kept_bytes as usize),
            None => (&Memory::default(), 0),
        };
        let bytes = schema.as_ref().map_or(0, |schema| schema.bytes as usize);
        self.load_memory(slot, source, source_bytes, bytes);

        let moves_saved = matches!(taken, Some((Source::Saved(_), Fit { kind: FitKind::Shares, .. })));
        let saved_ms = Some(self.rounds.settled_ms);
        let state = self.policies.slot_mut(slot);
        if memories.saves_present(schema.as_ref()) {
            state.row.only_saved = memories.present.map(|present| OnlySavedRow { schema: present.schema, saved_ms });
            state.replace_only_saved(present);
        } else if moves_saved {
            state.row.only_saved = None;
            state.replace_only_saved(Memory::default());
        }
    }

    /// Whether the present memory, and the saved one, have a ban policy's schema or extend it.
    pub(super) fn lifted_memories_with_one_saved(&self, policy: Digest) -> (bool, bool) {
        // The schema of a dropped policy is unknown, so either memory may have its bytes.
        let Some(lifted) = self.schema_of(Some(policy)) else { return (true, true) };
        let row = &self.slot(Slot::Ban).row;
        let present = self.schema_of(row.active).is_some_and(|schema| fits(&schema, &lifted));
        let saved = row.only_saved.as_ref().is_some_and(|saved| fits(&saved.schema, &lifted));
        (present, saved)
    }
}
