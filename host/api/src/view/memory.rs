//! The memory of policies, as JSON.

use std::borrow::Cow;

use kernel::policies::handover::{Handover, Memories, PresentMemory, SavedMemory};
use kernel::policies::schema::MemorySchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What happens to the memory and the strikes if a policy becomes active now.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HandoverView {
    /// Where they come from: `taken_over` from the active policy, `restored` from the saved memory, or `empty`.
    pub source: Cow<'static, str>,
    /// For how long no policy has updated them, ms. Null if they are empty, or if an earlier release saved them.
    pub age_ms: Option<u64>,
    /// The same in words; null if the policy has no memory, and no strike changes.
    pub summary: Option<String>,
    /// One warning for each memory that the change would leave unused or delete.
    pub warnings: Vec<String>,
}

impl From<Handover> for HandoverView {
    fn from(handover: Handover) -> Self {
        Self {
            source: handover.source.name().into(),
            age_ms: handover.age_ms(),
            summary: handover.summary(),
            warnings: handover.warnings(),
        }
    }
}

/// The two memories of a slot. A policy gets the present one if that fits its schema, or else the saved one if that fits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemoriesView {
    /// The memory of the active policy; null if the slot is neutral.
    pub present: Option<PresentMemoryView>,
    /// The memory of an earlier schema; null if there is none.
    pub saved: Option<SavedMemoryView>,
}

/// The memory of the active policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PresentMemoryView {
    /// Its layout.
    pub schema: MemorySchemaView,
    /// Whether any of its bytes is not zero.
    pub has_bytes: bool,
    /// Number of members with strikes; 0 outside of the ban slot.
    pub members_with_strikes: u64,
}

/// Memory that no policy uses. It stays until the memory of another schema needs its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SavedMemoryView {
    /// Its layout.
    pub schema: MemorySchemaView,
    /// The time from its saving to the last settlement, ms; null if an earlier release saved it.
    pub age_ms: Option<u64>,
}

/// The layout of a memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemorySchemaView {
    /// The `memory_schema` of the policy that wrote it; null if that has none.
    pub name: Option<String>,
    /// Bytes per member.
    pub bytes: u32,
    /// SHA-256 of that policy's component. Strikes without a named schema belong to it.
    pub component: String,
}

impl From<Memories> for MemoriesView {
    fn from(memories: Memories) -> Self {
        let schema = |schema: MemorySchema| MemorySchemaView {
            name: super::non_empty(&schema.declaration),
            bytes: schema.bytes,
            component: schema.component.to_string(),
        };
        Self {
            present: memories.present.map(|present| PresentMemoryView {
                schema: schema(present.schema),
                has_bytes: present.has_bytes,
                members_with_strikes: present.members_with_strikes,
            }),
            saved: memories.saved.map(|saved| SavedMemoryView { schema: schema(saved.schema), age_ms: saved.age_ms }),
        }
    }
}

impl MemoriesView {
    /// Lets a client apply the kernel's rule to a policy that the cluster does not know. `None` if a digest is invalid.
    pub fn to_memories(&self) -> Option<Memories> {
        let schema = |view: &MemorySchemaView| {
            let declaration = view.name.clone().unwrap_or_default();
            Some(MemorySchema { declaration, bytes: view.bytes, component: view.component.parse().ok()? })
        };
        let present = match &self.present {
            Some(present) => Some(PresentMemory {
                schema: schema(&present.schema)?,
                has_bytes: present.has_bytes,
                members_with_strikes: present.members_with_strikes,
            }),
            None => None,
        };
        let saved = match &self.saved {
            Some(saved) => Some(SavedMemory { schema: schema(&saved.schema)?, age_ms: saved.age_ms }),
            None => None,
        };
        Some(Memories { present, saved })
    }
}
