//! The memories of a slot: the *present* one, which the active policy uses, and a few *saved* ones.
//!
//! In the ban slot, the members' strikes are a part of each memory. A saved row ends with them.

use crate::model::policies::{LastUpdate, Layout, MemorySchema, Slot, SlotRow};
use crate::{Feature, RoundId, State};

/// What the active policy has stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PresentMemory {
    /// The schema of the active policy.
    pub schema: MemorySchema,
    pub layout: Layout,
    /// Whether any byte is not zero.
    pub has_bytes: bool,
    /// Number of members with strikes; 0 outside of the ban slot.
    pub members_with_strikes: u64,
    /// The round of its [`LastUpdate`]; `None` once the active policy has decided a round.
    pub updated_round: Option<RoundId>,
    /// The time from its last update to the last settlement, ms; `None` if that is not known.
    pub age_ms: Option<u64>,
}

/// Memory that no policy uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SavedMemory {
    pub layout: Layout,
    /// The round of its [`LastUpdate`].
    pub updated_round: RoundId,
    /// The time from that round to the last settlement, ms; `None` if an earlier release saved it.
    pub age_ms: Option<u64>,
    /// Set if it has only the fields from this byte on. A rollback has given the earlier ones to a version
    /// that adds other fields.
    pub waiting_from: Option<u32>,
}

/// The memories of a slot, without their bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Memories {
    /// `None` if the slot is neutral.
    pub present: Option<PresentMemory>,
    /// The one that was saved last comes first.
    pub saved: Vec<SavedMemory>,
    /// False below feature level 13, where the slot saves only one.
    pub saves_several: bool,
}

impl PresentMemory {
    pub(crate) const fn has_content(&self) -> bool {
        self.has_bytes || self.members_with_strikes > 0
    }
}

impl SlotRow {
    fn earlier_update(&self) -> Option<LastUpdate> {
        self.present.as_ref()?.earlier_update
    }

    /// Notes that the active policy has decided a round.
    pub(crate) const fn note_memory_update(&mut self) {
        if let Some(present) = &mut self.present {
            present.earlier_update = None;
        }
    }
}

impl State {
    pub fn memories(&self, slot: Slot) -> Memories {
        let state = self.slot(slot);
        let age_ms = |update: LastUpdate| update.time_ms.map(|time_ms| self.rounds.settled_ms.saturating_sub(time_ms));

        let members_with_strikes = match slot {
            Slot::Ban => self.members.values().filter(|member| member.hot.strikes > 0).count() as u64,
            Slot::Reward | Slot::Signing | Slot::Check => 0,
        };
        let present = self.active(slot).zip(self.present_layout(slot)).map(|((_, row), layout)| PresentMemory {
            schema: row.schema(),
            layout,
            has_bytes: !state.memory.blocks.is_empty(),
            members_with_strikes,
            updated_round: state.row.earlier_update().map(|update| update.round),
            age_ms: age_ms(self.present_update(slot)),
        });

        let saved = state.saved_rows().into_iter().map(|row| SavedMemory {
            layout: row.layout,
            updated_round: row.updated.round,
            age_ms: age_ms(row.updated),
            waiting_from: row.waiting_from,
        });
        Memories { present, saved: saved.collect(), saves_several: self.has(Feature::SharedMemory) }
    }

    pub(crate) fn present_update(&self, slot: Slot) -> LastUpdate {
        let earlier = self.slot(slot).row.earlier_update();
        earlier.unwrap_or(LastUpdate { round: self.rounds.settled, time_ms: Some(self.rounds.settled_ms) })
    }
}
