//! The memory of policies, as JSON.

use kernel::model::policies::{Layout, MemorySchema};
use kernel::rules::policies::IncomingMemory;
use kernel::rules::policies::memory::handover::Handover;
use kernel::rules::policies::memory::memories::{Memories, PresentMemory, SavedMemory};
use kernel::{Digest, RoundId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::typed::Typed;

/// What happens to the memory and the strikes if a policy becomes active now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HandoverView {
    /// Where they come from: `taken_over` from the active policy, `restored` from a saved memory, or `empty`.
    #[schema(value_type = String)]
    pub source: Typed<IncomingMemory>,
    /// For how long no policy has updated them, ms. Null if they are empty, or if an earlier release saved them.
    pub age_ms: Option<u64>,
    /// The same in words; null if the policy has no memory, and no strike changes.
    pub summary: Option<String>,
    /// One warning for each memory that the change would leave unused or delete.
    pub warnings: Vec<String>,
    /// What else to know, such as that the policy gets a copy. No command asks because of a note.
    pub notes: Vec<String>,
}

impl From<Handover> for HandoverView {
    fn from(handover: Handover) -> Self {
        Self {
            source: handover.source().into(),
            age_ms: handover.age_ms(),
            summary: handover.summary(),
            warnings: handover.warnings(),
            notes: handover.notes(),
        }
    }
}

/// The memories of a slot. An activated policy gets the one that fits its schema, and that a round updated last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemoriesView {
    /// The memory of the active policy; null if the slot is neutral.
    pub present: Option<PresentMemoryView>,
    /// The memory that was saved last; null if there is none.
    pub saved: Option<SavedMemoryView>,
    /// The other saved memories, the latest first. Null below feature level 13, where a slot saves only one.
    pub earlier: Option<Vec<SavedMemoryView>>,
}

/// The memory of the active policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PresentMemoryView {
    /// The schema of the active policy.
    pub schema: MemorySchemaView,
    /// All schemas that share its rows, the oldest first. Fields that a later one has added wait for that version.
    pub shared_by: Vec<MemorySchemaView>,
    /// The last round in which a policy decided with it; 0 if there was none. Null once the active policy has done so.
    pub updated_round: Option<u64>,
    /// The time from its last update to the last settlement, ms; 0 once the active policy has decided a round.
    pub age_ms: Option<u64>,
    /// Whether any of its bytes is not zero.
    pub has_bytes: bool,
    /// Number of members with strikes; 0 outside of the ban slot.
    pub members_with_strikes: u64,
}

/// Memory that no policy uses. Only an activation can delete it, after a warning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SavedMemoryView {
    /// Its layout.
    pub schema: MemorySchemaView,
    /// All schemas that share its rows, the oldest first.
    pub shared_by: Vec<MemorySchemaView>,
    /// The last round in which a policy decided with it; null if an earlier release saved it.
    pub updated_round: Option<u64>,
    /// The time from that round to the last settlement, ms; null if a release before 0.13.0 saved it.
    pub age_ms: Option<u64>,
    /// Set if it has only the fields from this byte of each row on. A rollback has given the earlier ones to a version that
    /// adds other fields.
    pub waiting_from: Option<u32>,
}

/// The layout of a memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemorySchemaView {
    /// The `memory_schema` of the policy that wrote it; null if that has none.
    pub name: Option<String>,
    /// Bytes per member.
    pub bytes: u32,
    /// SHA-256 of that policy's component. Strikes without a named schema belong to it.
    #[schema(value_type = String)]
    pub component: Typed<Digest>,
}

impl From<&MemorySchema> for MemorySchemaView {
    fn from(schema: &MemorySchema) -> Self {
        Self {
            name: crate::json::non_empty(&schema.declaration),
            bytes: schema.bytes,
            component: schema.component.into(),
        }
    }
}

impl From<Memories> for MemoriesView {
    fn from(memories: Memories) -> Self {
        let shared_by = |layout: &Layout| layout.schemas().map(MemorySchemaView::from).collect();
        let present = memories.present.map(|present| PresentMemoryView {
            schema: (&present.schema).into(),
            shared_by: shared_by(&present.layout),
            updated_round: present.updated_round.map(|round| round.0),
            age_ms: present.age_ms,
            has_bytes: present.has_bytes,
            members_with_strikes: present.members_with_strikes,
        });

        let mut all_saved = memories.saved.iter().map(|saved| SavedMemoryView {
            schema: (&saved.layout.newest).into(),
            shared_by: shared_by(&saved.layout),
            updated_round: crate::json::nonzero_round(saved.updated_round),
            age_ms: saved.age_ms,
            waiting_from: saved.waiting_from,
        });
        let saved = all_saved.next();
        Self { present, saved, earlier: memories.saves_several.then(|| all_saved.collect()) }
    }
}

impl MemoriesView {
    /// Lets a client apply the kernel's rule to a policy that the cluster does not know. `None` if a digest is invalid.
    pub fn to_memories(&self) -> Option<Memories> {
        let present = match &self.present {
            Some(present) => Some(PresentMemory {
                schema: present.schema.to_schema()?,
                layout: to_layout(&present.shared_by)?,
                has_bytes: present.has_bytes,
                members_with_strikes: present.members_with_strikes,
                updated_round: present.updated_round.map(RoundId),
                age_ms: present.age_ms,
            }),
            None => None,
        };

        let saved = self.saved.iter().chain(self.earlier.iter().flatten()).map(|saved| {
            Some(SavedMemory {
                layout: to_layout(&saved.shared_by)?,
                updated_round: RoundId(saved.updated_round.unwrap_or(0)),
                age_ms: saved.age_ms,
                waiting_from: saved.waiting_from,
            })
        });
        Some(Memories { present, saved: saved.collect::<Option<_>>()?, saves_several: self.earlier.is_some() })
    }
}

impl MemorySchemaView {
    fn to_schema(&self) -> Option<MemorySchema> {
        let declaration = self.name.clone().unwrap_or_default();
        Some(MemorySchema { declaration, bytes: self.bytes, component: self.component.known()? })
    }
}

fn to_layout(shared_by: &[MemorySchemaView]) -> Option<Layout> {
    let (newest, earlier) = shared_by.split_last()?;
    let earlier = earlier.iter().map(MemorySchemaView::to_schema).collect::<Option<_>>()?;
    Some(Layout { newest: newest.to_schema()?, earlier })
}
