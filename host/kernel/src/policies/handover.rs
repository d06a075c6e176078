//! Decides which memory a policy gets when it becomes active.
//!
//! Memory belongs to its [schema](super::schema), and not to a policy. A slot has two places: the *present* memory, which
//! the active policy uses, and the *saved* memory. A policy gets the present memory if that fits its schema, or else the
//! saved memory if that fits, or else zeros. This holds for an activation, a rollback and an automatic rollback alike.
//!
//! If the new policy has another schema, the present memory is saved, so that a rollback finds it again. That is the only
//! event that deletes the saved memory. Memory that is all zeros needs no place.
//!
//! In the ban slot, the members' strikes are a part of the memory.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use super::schema::{EXTENDS, MemorySchema};
use crate::base::format::{format_duration, pluralize};
use crate::policies::decide::Slot;
use crate::{Digest, Feature, State};

crate::named_enum! {
    /// The memory with which a policy begins when it becomes active.
    pub enum IncomingMemory {
        /// The present memory.
        TakenOver = "taken_over",
        /// The saved memory.
        Restored = "restored",
        Empty = "empty",
    }
}

impl IncomingMemory {
    pub const fn text(self) -> &'static str {
        match self {
            Self::TakenOver => "it takes over the memory of the active policy",
            Self::Restored => "its memory is restored",
            Self::Empty => "its memory starts empty",
        }
    }
}

/// What the active policy has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PresentMemory {
    pub schema: MemorySchema,
    /// Whether any byte is not zero.
    pub has_bytes: bool,
    /// Number of members with strikes; 0 outside of the ban slot.
    pub members_with_strikes: u64,
}

/// Memory that no policy uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedMemory {
    pub schema: MemorySchema,
    /// The time from its saving to the last settlement, ms; `None` if an earlier release saved it.
    pub age_ms: Option<u64>,
}

/// What a slot's row stores about the saved memory.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SavedMemoryRow {
    #[n(0)]
    pub schema: MemorySchema,
    /// When it was saved, ms since 1970; `None` if an earlier release saved it.
    #[n(1)]
    pub saved_ms: Option<u64>,
}

/// The two memories of a slot, without their bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Memories {
    /// `None` if the slot is neutral.
    pub present: Option<PresentMemory>,
    /// `None` if nothing but zeros is saved.
    pub saved: Option<SavedMemory>,
}

/// What happens to the memories of a slot if a policy becomes active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Handover {
    pub(crate) before: Memories,
    pub(crate) incoming: MemorySchema,
    pub source: IncomingMemory,
    /// Whether the memory that is saved now will no longer be saved.
    pub(crate) replaces_saved: bool,
}

impl Memories {
    /// Whether the present memory is saved if a policy with this schema becomes active; `None` is the neutral slot.
    pub(super) fn saves_present(&self, incoming: Option<&MemorySchema>) -> bool {
        self.present.as_ref().is_some_and(|present| {
            let stays_in_use = incoming.is_some_and(|schema| schema.is_same(&present.schema));
            let has_content = present.has_bytes || present.members_with_strikes > 0;
            has_content && !stays_in_use
        })
    }

    pub fn handover(&self, incoming: MemorySchema) -> Handover {
        let source = if self.present.as_ref().is_some_and(|present| incoming.fits(&present.schema)) {
            IncomingMemory::TakenOver
        } else if self.saved.as_ref().is_some_and(|saved| incoming.fits(&saved.schema)) {
            IncomingMemory::Restored
        } else {
            IncomingMemory::Empty
        };

        // A newer layout gets a copy, so the original can stay for a rollback.
        let is_saved_schema = self.saved.as_ref().is_some_and(|saved| incoming.is_same(&saved.schema));
        let moves_saved = source == IncomingMemory::Restored && is_saved_schema;
        let replaces_saved = moves_saved || self.saves_present(Some(&incoming));
        Handover { before: self.clone(), incoming, source, replaces_saved }
    }

    fn saved_age_ms(&self) -> Option<u64> {
        self.saved.as_ref()?.age_ms
    }

    fn when_saved(&self) -> String {
        match self.saved_age_ms() {
            Some(age_ms) => format!("{} ago", format_duration(age_ms)),
            None => "before the last upgrade".into(),
        }
    }
}

impl Handover {
    /// The source of the policy's bytes; `None` if it stores none.
    pub fn incoming_memory(&self) -> Option<IncomingMemory> {
        (self.incoming.bytes > 0).then_some(self.source)
    }

    /// For how long no policy has updated the memory that this one gets, ms. `None` if it gets zeros, or if that is unknown.
    pub fn age_ms(&self) -> Option<u64> {
        match self.source {
            IncomingMemory::TakenOver => Some(0),
            IncomingMemory::Restored => self.before.saved_age_ms(),
            IncomingMemory::Empty => None,
        }
    }

    /// Number of members whose present strikes the policy does not get.
    pub fn strikes_reset(&self) -> u64 {
        let replaced = self.before.present.as_ref().filter(|_| self.source != IncomingMemory::TakenOver);
        replaced.map_or(0, |present| present.members_with_strikes)
    }

    /// Says which memory and strikes the policy gets, and how old they are. `None` if it has no memory, and no strike changes.
    pub fn summary(&self) -> Option<String> {
        let parts = self.memory_text().into_iter().chain(self.strikes_text());
        parts.reduce(|memory, strikes| format!("{memory}; {strikes}"))
    }

    fn memory_text(&self) -> Option<String> {
        let text = self.incoming_memory()?.text();
        let (age, stored) = match (self.source, &self.before.present, &self.before.saved) {
            (IncomingMemory::TakenOver, Some(present), _) => (", which is up to date".into(), &present.schema),
            (IncomingMemory::Restored, _, Some(saved)) => {
                (format!(" as it was {}", self.before.when_saved()), &saved.schema)
            }
            _ => return Some(text.into()),
        };

        if stored.bytes == self.incoming.bytes {
            return Some(format!("{text}{age}"));
        }
        Some(format!("{text}{age}, padded with zeros from {} to {} bytes", stored.bytes, self.incoming.bytes))
    }

    fn strikes_text(&self) -> Option<String> {
        let reset = self.strikes_reset();
        // Saved memory without bytes consists of strikes, which return even if no member has one now.
        let has_only_strikes = self.incoming.bytes == 0;
        match self.source {
            IncomingMemory::Restored if reset > 0 || has_only_strikes => {
                Some(format!("strikes return to the values that were saved {}", self.before.when_saved()))
            }
            IncomingMemory::Empty if reset > 0 => {
                Some(format!("strikes of {} start at 0", pluralize(&reset, "node", "nodes")))
            }
            IncomingMemory::TakenOver | IncomingMemory::Restored | IncomingMemory::Empty => None,
        }
    }

    /// One warning for each memory that the change abandons. Strikes alone cause none: a real network always has some, and
    /// the summary names them.
    pub fn warnings(&self) -> Vec<String> {
        self.unused_warning().into_iter().chain(self.deletion_warning()).collect()
    }

    fn unused_warning(&self) -> Option<String> {
        let is_taken_over = self.source == IncomingMemory::TakenOver;
        let unused = &self.before.present.as_ref().filter(|present| present.has_bytes && !is_taken_over)?.schema;
        let warning = format!("the policy does not take over the present memory {unused}, which is saved for later");

        if self.incoming.extends(unused) {
            return Some(format!("{warning}; a layout cannot shrink, so give it at least as many bytes"));
        }

        let could_extend = self.source == IncomingMemory::Empty && self.incoming.bytes >= unused.bytes;
        if !could_extend {
            return Some(warning);
        }
        let declaration = format!("{}{EXTENDS}{}", self.incoming.name(), unused.name());
        Some(format!("{warning}; if it can read these bytes, set its memory schema to `{declaration}`"))
    }

    fn deletion_warning(&self) -> Option<String> {
        let saved = &self.before.saved.as_ref().filter(|saved| self.replaces_saved && saved.schema.bytes > 0)?.schema;

        // The bytes are not lost if they stay in use: they are restored now, or passed on through a series of migrations.
        let has_successor = self.before.present.as_ref().is_some_and(|present| present.schema.fits(saved));
        let is_passed_on = has_successor && self.source == IncomingMemory::TakenOver;
        if self.source == IncomingMemory::Restored || is_passed_on {
            return None;
        }
        let warning = format!("the change deletes the memory {saved} that was saved {}", self.before.when_saved());

        // After a rollback, a second migration comes before the memory that the first one has built up.
        if self.incoming.is_same(saved) {
            return Some(format!(
                "{warning}; to restore that instead, set the memory schema to just `{}`",
                saved.name()
            ));
        }
        Some(warning)
    }
}

impl State {
    pub fn memories(&self, slot: Slot) -> Memories {
        let state = self.slot(slot);
        let members_with_strikes = match slot {
            Slot::Ban => self.members.values().filter(|member| member.hot.strikes > 0).count() as u64,
            Slot::Reward | Slot::Signing | Slot::Check => 0,
        };
        let present = self.active(slot).map(|(_, row)| PresentMemory {
            schema: row.schema(),
            has_bytes: !state.memory.blocks.is_empty(),
            members_with_strikes,
        });

        let saved = state.row.saved.clone().filter(|_| !state.saved_memory.blocks.is_empty());
        let saved = saved.map(|SavedMemoryRow { schema, saved_ms }| SavedMemory {
            schema,
            age_ms: saved_ms.map(|saved_ms| self.meta.settled_ms.saturating_sub(saved_ms)),
        });
        Memories { present, saved }
    }

    /// What would happen if a policy with this digest and schema became active now. It need not be staged.
    pub fn handover_to(&self, slot: Slot, policy: Digest, schema: MemorySchema) -> Handover {
        if !self.has(Feature::MemoryBySchema) {
            return self.legacy_handover(slot, policy, schema);
        }
        self.memories(slot).handover(schema)
    }

    /// What would happen if a stored policy became active now; `None` if it is unknown.
    pub fn handover(&self, slot: Slot, policy: Digest) -> Option<Handover> {
        Some(self.handover_to(slot, policy, self.policies.get(&policy)?.schema()))
    }

    /// Number of members whose strikes would start at 0, or be restored, if `policy` became active in the slot.
    pub fn strikes_reset(&self, slot: Slot, policy: Digest) -> u64 {
        if !self.has(Feature::MemoryBySchema) {
            return self.legacy_strikes_reset(slot, policy);
        }
        self.handover(slot, policy).map_or(0, |handover| handover.strikes_reset())
    }

    /// Number of members whose memory would start empty, or be restored, if `policy` became active in the slot. 0 =
    /// `policy` would take over the memory, or there is none.
    pub fn memory_empty(&self, slot: Slot, policy: Digest) -> u64 {
        let is_kept = self.handover(slot, policy).is_some_and(|handover| handover.source == IncomingMemory::TakenOver);
        if is_kept || self.slot(slot).memory.blocks.is_empty() { 0 } else { self.members.len() as u64 }
    }
}

#[cfg(test)]
mod tests;
