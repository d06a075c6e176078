//! An ordered map by key, for the members of a cluster.
//!
//! A round passes over all members several times. They lie side by side in long chunks, so a pass reads memory in
//! order, unlike a pass over a `BTreeMap`. Clones share each chunk until it changes.

use core::fmt;
use core::ops::{Bound, Index, RangeBounds};
use std::collections::BTreeMap;

use crate::NodeId;
use crate::base::shared::Shared;

/// A chunk with more rows is split. An insertion moves half of a chunk on average.
const CHUNK_ROWS: usize = 128;
/// A full chunk grows by this number of rows. Doubling would waste a third of the memory.
const GROWTH_ROWS: usize = 8;
const LOWEST: NodeId = NodeId([0; 32]);

type Chunk<T> = Shared<Vec<(NodeId, T)>>;

/// Rows in ascending order of key.
#[derive(Clone)]
pub struct NodeTable<T> {
    /// Each chunk has the rows from its key up to that of the next chunk. No chunk is empty.
    chunks: BTreeMap<NodeId, Chunk<T>>,
    len: usize,
}

fn search<T>(rows: &[(NodeId, T)], node: &NodeId) -> Result<usize, usize> {
    rows.binary_search_by(|(key, _)| key.cmp(node))
}

impl<T> NodeTable<T> {
    /// The number of rows.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether the table has no rows.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The row of a key.
    pub fn get(&self, node: &NodeId) -> Option<&T> {
        let (_, chunk) = self.chunks.range(..=node).next_back()?;
        chunk.get(search(chunk, node).ok()?).map(|(_, row)| row)
    }

    /// Whether a key has a row.
    pub fn contains_key(&self, node: &NodeId) -> bool {
        self.get(node).is_some()
    }

    /// All keys with their rows.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&NodeId, &T)> + Clone {
        self.chunks.values().flat_map(|chunk| chunk.iter()).map(|(node, row)| (node, row))
    }

    /// All keys.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &NodeId> + Clone {
        self.iter().map(|(node, _)| node)
    }

    /// All rows.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &T> + Clone {
        self.iter().map(|(_, row)| row)
    }

    /// The keys of a range with their rows; none if the range ends before it starts.
    pub fn range(&self, keys: impl RangeBounds<NodeId>) -> impl DoubleEndedIterator<Item = (&NodeId, &T)> {
        let key_of = |bound: Bound<&NodeId>, unbounded| match bound {
            Bound::Included(key) | Bound::Excluded(key) => *key,
            Bound::Unbounded => unbounded,
        };
        let first = self.chunk_key(&key_of(keys.start_bound(), LOWEST));
        let last = key_of(keys.end_bound(), NodeId([u8::MAX; 32])).max(first);
        let rows = self.chunks.range(first..=last).flat_map(|(_, chunk)| chunk.iter());
        rows.filter(move |(node, _)| keys.contains(node)).map(|(node, row)| (node, row))
    }

    /// Whether `other` has the same keys in the same chunks, with rows that `are_alike`. Shared chunks are not read.
    pub(crate) fn matches(&self, other: &Self, are_alike: impl Fn(&T, &T) -> bool) -> bool {
        let mut chunks = self.chunks.values().zip(other.chunks.values());
        self.len == other.len
            && chunks.all(|(ours, theirs)| {
                let mut rows = ours.iter().zip(theirs.iter());
                core::ptr::eq(ours.as_slice(), theirs.as_slice())
                    || ours.len() == theirs.len()
                        && rows.all(|(our, their)| our.0 == their.0 && are_alike(&our.1, &their.1))
            })
    }

    /// The key of the chunk that a node belongs to. The lowest chunk may not exist yet.
    fn chunk_key(&self, node: &NodeId) -> NodeId {
        self.chunks.range(..=node).next_back().map_or(LOWEST, |(key, _)| *key)
    }
}

impl<T: Clone> NodeTable<T> {
    /// The row of a key, to change it.
    pub fn get_mut(&mut self, node: &NodeId) -> Option<&mut T> {
        let (_, chunk) = self.chunks.range_mut(..=node).next_back()?;
        let at = search(chunk, node).ok()?;
        chunk.get_mut(at).map(|(_, row)| row)
    }

    /// All keys with their rows, to change the rows.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&NodeId, &mut T)> {
        self.chunks.values_mut().flat_map(|chunk| chunk.iter_mut()).map(|(node, row)| (&*node, row))
    }

    /// All rows, to change them.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.iter_mut().map(|(_, row)| row)
    }

    /// Sets the row of a key, and returns the row that it replaces.
    pub fn insert(&mut self, node: NodeId, row: T) -> Option<T> {
        let chunk: &mut Vec<_> = self.chunks.entry(self.chunk_key(&node)).or_default();
        let at = match search(chunk, &node) {
            Ok(at) => return chunk.get_mut(at).map(|(_, old)| core::mem::replace(old, row)),
            Err(at) => at,
        };

        if chunk.len() == chunk.capacity() {
            chunk.reserve_exact(GROWTH_ROWS);
        }
        chunk.insert(at, (node, row));
        self.len += 1;

        if chunk.len() > CHUNK_ROWS
            && let Some(&(middle, _)) = chunk.get(CHUNK_ROWS / 2)
        {
            let upper = chunk.split_off(CHUNK_ROWS / 2);
            chunk.shrink_to_fit();
            self.chunks.insert(middle, upper.into());
        }
        None
    }

    /// Removes the row of a key, and returns it.
    pub fn remove(&mut self, node: &NodeId) -> Option<T> {
        let (&key, chunk) = self.chunks.range_mut(..=node).next_back()?;
        let at = search(chunk, node).ok()?;
        let (_, row) = chunk.remove(at);
        self.len -= 1;

        if chunk.is_empty() {
            self.chunks.remove(&key);
        } else if chunk.len() * 2 < chunk.capacity() {
            chunk.shrink_to_fit();
        }
        Some(row)
    }
}

impl<T> Default for NodeTable<T> {
    fn default() -> Self {
        Self { chunks: BTreeMap::new(), len: 0 }
    }
}

impl<T: Clone> FromIterator<(NodeId, T)> for NodeTable<T> {
    fn from_iter<I: IntoIterator<Item = (NodeId, T)>>(rows: I) -> Self {
        let mut table = Self::default();
        for (node, row) in rows {
            table.insert(node, row);
        }
        table
    }
}

/// The limits of chunks depend on the order of insertion, so only the rows are compared.
impl<T: PartialEq> PartialEq for NodeTable<T> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<T: fmt::Debug> fmt::Debug for NodeTable<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<T> Index<&NodeId> for NodeTable<T> {
    type Output = T;

    fn index(&self, node: &NodeId) -> &T {
        self.get(node).expect("the key has no row")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Digest;
    use crate::base::random::Random;

    #[test]
    fn a_comparison_with_a_clone_reads_only_the_changed_chunk() {
        let key = |number: u32| NodeId(Digest::of(&number.to_be_bytes()).0);
        let table: NodeTable<u32> = (0..5_000).map(|number| (key(number), number)).collect();
        let mut copy = table.clone();
        *copy.get_mut(&key(7)).unwrap() += 1;
        assert!(!table.matches(&copy, |one, other| one == other));

        let compared = core::cell::Cell::new(0);
        assert!(table.matches(&copy, |_, _| {
            compared.set(compared.get() + 1);
            true
        }));
        assert!((1..=CHUNK_ROWS).contains(&compared.get()));

        copy.remove(&key(7));
        copy.insert(key(5_000), 7);
        assert!(!table.matches(&copy, |_, _| true));
    }

    #[test]
    fn a_table_behaves_like_a_btree_map_and_its_clones_do_not_change() {
        let mut keys: Vec<_> = (0..1_000_u32).map(|number| NodeId(Digest::of(&number.to_be_bytes()).0)).collect();
        keys.extend([LOWEST, NodeId([u8::MAX; 32])]);
        let mut table = NodeTable::default();
        let mut model = BTreeMap::new();
        let mut random = Random::new(1);

        // Out of ten changes, this number are insertions. The table fills up, loses whole chunks, and fills up again.
        for insertions in [9, 5, 0, 1, 9] {
            let copy = table.clone();
            let before = model.clone();
            for step in 0..5_000 {
                let [key, other] = [(); 2].map(|()| keys[random.below(keys.len() as u64) as usize]);
                if random.below(10) < insertions {
                    assert_eq!(table.insert(key, step), model.insert(key, step));
                } else {
                    assert_eq!(table.remove(&key), model.remove(&key));
                }
                assert_eq!((table.get(&other), table.len()), (model.get(&other), model.len()));
                assert_eq!(table.get_mut(&other).map(|row| *row += 1), model.get_mut(&other).map(|row| *row += 1));

                let bounds = |key| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded];
                let range = (bounds(key)[step % 3], bounds(other)[step / 3 % 3]);
                assert!(table.range(range).rev().eq(model.iter().filter(|(key, _)| range.contains(*key)).rev()));
            }

            table.values_mut().chain(model.values_mut()).for_each(|row| *row += 1);
            assert_eq!(table, model.clone().into_iter().collect());
            assert!(copy.iter().eq(&before));
        }
    }
}
