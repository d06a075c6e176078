//! The schema of a policy's memory, which decides who can read that memory.
//!
//! A description names its schema in `memory-schema`. A new version lists the older layouts that it can read there too,
//! which keeps the contract's types as they are, and works in every language:
//!
//! ```text
//! credit/2 adds to credit/1    the old fields keep their meaning, so both versions share one memory
//! credit/2 extends credit/1    the new version may convert the old fields, so it gets a copy
//! ```
//!
//! A declaration reads as a chain. In `v3 extends v2 adds to v1`, version 3 shares its memory with neither.

use core::fmt;

use minicbor::{Decode, Encode};

use crate::base::format::pluralize;
use crate::model::policies::PolicyRow;
use crate::model::policies::interface::Description;
use crate::{Digest, Feature};

/// Stands before an older layout that a policy shares.
pub(crate) const ADDS_TO: &str = " adds to ";
/// Stands before an older layout that a policy copies.
pub(crate) const EXTENDS: &str = " extends ";

/// Longest `memory-schema` that earlier releases admit, characters.
const EARLIER_MAX_CHARS: usize = 64;

/// The layout of a policy's memory. In the ban slot it also covers the meaning of the strikes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MemorySchema {
    /// The `memory-schema` of the policy's description.
    #[n(0)]
    pub declaration: String,
    /// Bytes per member.
    #[n(1)]
    pub bytes: u32,
    /// The policy's component. It identifies the schema if that has no name.
    #[n(2)]
    pub component: Digest,
}

impl MemorySchema {
    pub fn new(description: &Description, component: Digest) -> Self {
        Self { declaration: description.memory_schema.clone(), bytes: description.memory_bytes, component }
    }

    pub fn name(&self) -> &str {
        let shared = self.shared_part();
        shared.split_once(ADDS_TO).map_or(shared, |(name, _)| name)
    }

    /// The feature that every super needs to understand the declaration.
    pub fn feature(&self) -> Feature {
        if self.declaration.contains(ADDS_TO) {
            return Feature::SharedMemory;
        }
        let is_new = self.declaration.contains(EXTENDS) || self.declaration.chars().count() > EARLIER_MAX_CHARS;
        if is_new { Feature::MemoryBySchema } else { Feature::Original }
    }

    /// Whether both are the same layout, so that one memory serves both.
    pub fn is_same(&self, other: &Self) -> bool {
        let is_identified = !self.name().is_empty() || self.component == other.component;
        is_identified && self.name() == other.name() && self.bytes == other.bytes
    }

    /// Whether the declaration names `older` as a layout whose fields it shares.
    pub(crate) fn adds_to(&self, older: &Self) -> bool {
        self.shared_part().split(ADDS_TO).skip(1).any(|name| name == older.name())
    }

    /// Whether the declaration names `older` as a layout that it shares or copies.
    pub fn declares(&self, older: &Self) -> bool {
        let names = self.declaration.split(EXTENDS).flat_map(|part| part.split(ADDS_TO));
        names.skip(1).any(|name| name == older.name())
    }

    /// Whether the names look like versions of one schema, such as `credit` and `credit/2`. This is a guess, for advice only.
    pub(crate) fn resembles(&self, other: &Self) -> bool {
        self.name_without_version() == other.name_without_version()
    }

    fn name_without_version(&self) -> &str {
        let start = self.name().split(|c: char| c == '/' || c.is_ascii_digit()).next().unwrap_or_default();
        start.trim_end_matches('v').trim_end_matches(['-', '_', '.', ' '])
    }

    /// Whether the declaration names any older layout.
    pub fn has_predecessor(&self) -> bool {
        self.name() != self.declaration
    }

    /// The declaration up to the first layout that is copied.
    fn shared_part(&self) -> &str {
        self.declaration.split_once(EXTENDS).map_or(&self.declaration, |(shared, _)| shared)
    }
}

impl fmt::Display for MemorySchema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` ({} per node)", self.name(), pluralize(&self.bytes, "byte", "bytes"))
    }
}

impl PolicyRow {
    pub fn schema(&self) -> MemorySchema {
        MemorySchema::new(&self.description, self.component)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema(declaration: &str, bytes: u32, component: &str) -> MemorySchema {
        MemorySchema { declaration: declaration.into(), bytes, component: Digest::of(component.as_bytes()) }
    }

    #[test]
    fn a_schema_is_its_name_and_size() {
        let first = schema("answers", 4, "first");
        assert!(schema("answers", 4, "second").is_same(&first));
        assert!(!schema("answers", 8, "first").is_same(&first));
        assert!(!schema("misses", 4, "first").is_same(&first));
    }

    #[test]
    fn strikes_without_a_schema_belong_to_their_component() {
        let first = schema("", 0, "first");
        assert!(schema("", 0, "first").is_same(&first));
        assert!(!schema("", 0, "second").is_same(&first));
    }

    #[test]
    fn a_declaration_is_a_chain_in_which_a_copy_ends_the_sharing() {
        let fourth = schema("v4 adds to v3 extends v2 adds to v1", 8, "fourth");
        let older = ["v4", "v3", "v2", "v1", "v0"].map(|name| schema(name, 4, ""));
        assert_eq!(older.each_ref().map(|older| fourth.adds_to(older)), [false, true, false, false, false]);
        assert_eq!(older.each_ref().map(|older| fourth.declares(older)), [false, true, true, true, false]);
    }

    #[test]
    fn earlier_releases_know_only_short_names() {
        let features = ["a".repeat(64), "a".repeat(65), "b extends a".into(), "b adds to a".into()];
        assert_eq!(
            features.map(|text| schema(&text, 4, "").feature()),
            [Feature::Original, Feature::MemoryBySchema, Feature::MemoryBySchema, Feature::SharedMemory]
        );
    }

    #[test]
    fn a_declaration_is_no_part_of_the_name() {
        for declaration in ["v2 extends v1", "v2 adds to v1"] {
            assert!(schema("v2", 8, "later").is_same(&schema(declaration, 8, "second")));
        }
    }
}
