//! The layout of a stored memory: the [schemas](super::schema) that share its rows.
//!
//! ```text
//! credit/1                     | credit |
//! credit/2 adds to credit/1    | credit | streak |
//! ```
//!
//! A row has the size of the newest schema. An earlier one reads and writes its first bytes, and the rest waits.

use minicbor::{Decode, Encode};

use super::schema::MemorySchema;

/// Most earlier schemas that a layout remembers. A version can add no bytes, so the size of a row does not limit them.
const MAX_EARLIER: usize = 32;

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Layout {
    #[n(0)]
    pub newest: MemorySchema,
    /// The schemas to which it adds, the oldest first.
    #[n(1)]
    pub earlier: Vec<MemorySchema>,
}

/// How a policy can use a stored memory. If several are equally recent, the greatest kind wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FitKind {
    /// It gets a copy of the first bytes.
    Copies,
    /// It appends its fields to the first bytes.
    Appends,
    /// The memory has its schema.
    Shares,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fit {
    pub kind: FitKind,
    /// The bytes of each row that go on. Zeros follow them.
    pub kept_bytes: u32,
    /// The layout with which the policy works.
    pub layout: Layout,
}

impl From<MemorySchema> for Layout {
    fn from(newest: MemorySchema) -> Self {
        Self { newest, earlier: Vec::new() }
    }
}

impl Layout {
    /// The size of a row.
    pub const fn bytes(&self) -> u32 {
        self.newest.bytes
    }

    /// Whether a memory with this layout is saved even if it is all zeros. A later version has then paid its credit, and
    /// must not get an older memory in its place.
    pub(crate) fn keeps_zeros(&self) -> bool {
        self.newest.has_predecessor()
    }

    /// All schemas, the oldest first.
    pub fn schemas(&self) -> impl DoubleEndedIterator<Item = &MemorySchema> {
        self.earlier.iter().chain([&self.newest])
    }

    pub(crate) fn contains(&self, schema: &MemorySchema) -> bool {
        self.schemas().any(|own| own.is_same(schema))
    }

    /// How a policy with this schema can use the memory; `None` if it cannot.
    pub(crate) fn fit(&self, incoming: &MemorySchema) -> Option<Fit> {
        if let Some(layout) = self.shared_with(incoming) {
            return Some(Fit { kind: FitKind::Shares, kept_bytes: self.bytes(), layout });
        }

        let is_base = |own: &MemorySchema| incoming.declares(own) && incoming.bytes >= own.bytes;
        let mut earlier: Vec<MemorySchema> = self.schemas().cloned().collect();
        earlier.truncate(earlier.iter().rposition(is_base)? + 1);
        let base = earlier.last()?;
        let kept_bytes = base.bytes;
        if !incoming.adds_to(base) {
            return Some(Fit { kind: FitKind::Copies, kept_bytes, layout: incoming.clone().into() });
        }

        earlier.drain(..earlier.len().saturating_sub(MAX_EARLIER));
        Some(Fit { kind: FitKind::Appends, kept_bytes, layout: Self { newest: incoming.clone(), earlier } })
    }

    /// The layout if `incoming` is one of its schemas. That includes a declared one which has not used the memory yet.
    fn shared_with(&self, incoming: &MemorySchema) -> Option<Self> {
        if let Some(at) = self.schemas().position(|own| own.is_same(incoming)) {
            // A version that may convert the old fields must not share them, even under the name of one that did.
            let converts = |own: &MemorySchema| incoming.declares(own) && !incoming.adds_to(own);
            if self.earlier.iter().take(at).any(converts) {
                return None;
            }

            // The latest declaration says which older versions can share the memory from now on.
            let mut layout = self.clone();
            if incoming.has_predecessor() {
                *layout.earlier.get_mut(at).unwrap_or(&mut layout.newest) = incoming.clone();
            }
            return Some(layout);
        }

        let declaring = self.schemas().position(|own| own.adds_to(incoming) && own.bytes >= incoming.bytes)?;
        let before = self.earlier.get(..declaring)?;
        let has_other_size = before.iter().any(|own| own.name() == incoming.name());
        if has_other_size || self.earlier.len() >= MAX_EARLIER {
            return None;
        }

        let mut layout = self.clone();
        layout.earlier.insert(before.partition_point(|own| own.bytes <= incoming.bytes), incoming.clone());
        Some(layout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Digest;

    fn schema(declaration: &str, bytes: u32) -> MemorySchema {
        MemorySchema { declaration: declaration.into(), bytes, component: Digest::of(declaration.as_bytes()) }
    }

    /// The kind, the kept bytes and the names of the layout.
    fn fit(layout: &Layout, declaration: &str, bytes: u32) -> Option<(FitKind, u32, String)> {
        let Fit { kind, kept_bytes, layout } = layout.fit(&schema(declaration, bytes))?;
        Some((kind, kept_bytes, layout.schemas().map(MemorySchema::name).collect::<Vec<_>>().join(" ")))
    }

    #[test]
    fn a_policy_shares_appends_or_copies() {
        use FitKind::{Appends, Copies, Shares};
        let layout = Layout { newest: schema("v2 adds to v1", 8), earlier: vec![schema("v1", 4)] };

        assert_eq!(fit(&layout, "v1", 4), Some((Shares, 8, "v1 v2".into())));
        assert_eq!(fit(&layout, "v3 adds to v2", 9), Some((Appends, 8, "v1 v2 v3".into())));
        assert_eq!(fit(&layout, "other adds to v1", 6), Some((Appends, 4, "v1 other".into())));
        assert_eq!(fit(&layout, "v3 extends v2 adds to v1", 9), Some((Copies, 8, "v3".into())));
        assert_eq!(fit(&layout, "v3 extends v1", 4), Some((Copies, 4, "v3".into())));

        for (declaration, bytes) in [("v1", 2), ("v1", 6), ("v3 adds to v2", 7), ("v3 extends v0", 9), ("v3", 8)] {
            assert_eq!(fit(&layout, declaration, bytes), None, "{declaration} with {bytes} bytes");
        }
    }

    #[test]
    fn a_correction_can_change_between_sharing_and_copying() {
        let shared = Layout { newest: schema("v2 adds to v1", 8), earlier: vec![schema("v1", 4)] };
        assert_eq!(fit(&shared, "v2 extends v1", 8), Some((FitKind::Copies, 4, "v2".into())));

        let copied = Layout::from(schema("v2 extends v1", 8));
        assert_eq!(fit(&copied, "v1", 4), None);
        let corrected = copied.fit(&schema("v2 adds to v1", 8)).unwrap().layout;
        assert_eq!(fit(&corrected, "v1", 4), Some((FitKind::Shares, 8, "v1 v2".into())));
    }

    #[test]
    fn a_first_version_shares_the_memory_of_a_second_that_ran_before_it() {
        let layout = Layout::from(schema("v2 adds to v1", 8));
        assert_eq!(fit(&layout, "v1", 4), Some((FitKind::Shares, 8, "v1 v2".into())));
        assert_eq!(fit(&layout, "v1", 9), None);
    }
}
