//! The schema of a policy's memory, which decides who can read that memory.
//!
//! A description names its schema in `memory-schema`. A new version lists the older layouts that it can read there too,
//! as in `answers/2 extends answers/1`. That keeps the contract's types as they are, and works in every language.

use alloc::string::String;
use core::fmt;

use minicbor::{Decode, Encode};

use super::PolicyRow;
use crate::base::format::pluralize;
use crate::policies::decide::Description;
use crate::{Digest, Feature};

/// Stands before each older layout in `memory-schema`.
pub(super) const EXTENDS: &str = " extends ";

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
        self.declaration.split_once(EXTENDS).map_or(&self.declaration, |(name, _)| name)
    }

    /// The feature that every super needs to understand the declaration.
    pub fn feature(&self) -> Feature {
        let is_new = self.declaration.contains(EXTENDS) || self.declaration.chars().count() > EARLIER_MAX_CHARS;
        if is_new { Feature::MemoryBySchema } else { Feature::Original }
    }

    /// Whether both are the same layout, so that one memory serves both.
    pub fn is_same(&self, other: &Self) -> bool {
        let is_identified = !self.name().is_empty() || self.component == other.component;
        is_identified && self.name() == other.name() && self.bytes == other.bytes
    }

    /// Whether a policy with this schema can begin with memory of the schema `stored`.
    pub fn fits(&self, stored: &Self) -> bool {
        let has_room = self.bytes >= stored.bytes;
        self.is_same(stored) || (self.extends(stored) && has_room)
    }

    /// Whether the declaration names `stored` as an older layout.
    pub(super) fn extends(&self, stored: &Self) -> bool {
        self.declaration.split(EXTENDS).skip(1).any(|older| older == stored.name())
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
        assert!(schema("answers", 4, "second").fits(&first));
        assert!(!schema("answers", 8, "first").fits(&first));
        assert!(!schema("misses", 4, "first").fits(&first));
    }

    #[test]
    fn strikes_without_a_schema_belong_to_their_component() {
        let first = schema("", 0, "first");
        assert!(schema("", 0, "first").fits(&first));
        assert!(!schema("", 0, "second").fits(&first));
    }

    #[test]
    fn a_version_takes_over_the_layouts_that_it_declares() {
        let third = schema("v3 extends v2 extends v1", 8, "third");
        assert!(third.fits(&schema("v1", 4, "first")));
        assert!(third.fits(&schema("v2 extends v1", 8, "second")));
        assert!(!third.fits(&schema("v0", 4, "earlier")));
        assert!(!third.fits(&schema("v2", 9, "larger")), "no byte is cut off");
        assert!(!schema("v1", 4, "first").fits(&third));
    }

    #[test]
    fn earlier_releases_know_only_short_names() {
        let features =
            ["a".repeat(64), "a".repeat(65), "b extends a".into()].map(|text| schema(&text, 4, "").feature());
        assert_eq!(features, [Feature::Original, Feature::MemoryBySchema, Feature::MemoryBySchema]);
    }

    #[test]
    fn a_declaration_is_no_part_of_the_name() {
        assert!(schema("v2", 8, "later").is_same(&schema("v2 extends v1", 8, "second")));
        assert!(schema("answers extends answers", 8, "second").fits(&schema("answers", 4, "first")));
    }
}
