//! The Merkle tree over the records of a batch, as in RFC 6962, section 2.1, with SHA-256.
//!
//! Leaves and nodes are hashed with different first bytes, so that no node can pass for a leaf. Other leaves, or
//! another order of them, result in another root.

use crate::Digest;

/// The hash of a leaf.
pub fn leaf(bytes: &[u8]) -> Digest {
    Digest::of_parts(&[&[0], bytes])
}

fn node(left: Digest, right: Digest) -> Digest {
    Digest::of_parts(&[&[1], &left.0, &right.0])
}

/// The largest power of two below `count`. `count` must be at least 2.
const fn split(count: usize) -> usize {
    1 << (usize::BITS - 1 - (count - 1).leading_zeros())
}

/// A tree with all its nodes, so that the paths of many leaves need no further hashing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tree {
    /// From the leaves up to the root.
    levels: Vec<Vec<Digest>>,
}

impl Tree {
    /// Builds the tree over the hashes of leaves.
    pub fn new(leaves: Vec<Digest>) -> Self {
        let mut levels = Vec::from([leaves]);
        while let Some(level) = levels.last().filter(|level| level.len() > 1) {
            // Each pair of nodes gets a parent. Without a sibling, the last node moves up unchanged. This gives the
            // same root as the recursive definition in the RFC.
            let parents = level.chunks(2).map(|pair| match pair {
                [left, right] => node(*left, *right),
                single => single.first().copied().unwrap_or_default(),
            });
            let parents = parents.collect();
            levels.push(parents);
        }
        Self { levels }
    }

    /// The root; without leaves, the hash of an empty string.
    pub fn root(&self) -> Digest {
        self.levels.last().and_then(|level| level.first()).copied().unwrap_or_else(|| Digest::of(&[]))
    }

    /// The sibling hashes from a leaf up to the root; `None` if there is no such leaf.
    pub fn path(&self, mut index: usize) -> Option<Vec<Digest>> {
        self.levels.first()?.get(index)?;
        let mut path = Vec::new();
        for level in &self.levels {
            path.extend((level.len() > 1).then(|| level.get(index ^ 1)).flatten());
            index /= 2;
        }
        Some(path)
    }
}

/// The root over the hashes of leaves; without leaves, the hash of an empty string.
pub fn root(leaves: Vec<Digest>) -> Digest {
    Tree::new(leaves).root()
}

/// Computes the root from a leaf, its index among `count` leaves and its path; `None` if the path's length does not
/// match `index` and `count`.
pub fn root_of(leaf: Digest, index: usize, count: usize, path: &[Digest]) -> Option<Digest> {
    if index >= count {
        return None;
    }
    let Some((sibling, lower)) = path.split_last() else { return if count == 1 { Some(leaf) } else { None } };
    if count == 1 {
        return None;
    }

    let left = split(count);
    match index.checked_sub(left) {
        None => Some(node(root_of(leaf, index, left, lower)?, *sibling)),
        Some(index) => Some(node(*sibling, root_of(leaf, index, count - left, lower)?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaves(count: usize) -> Vec<Digest> {
        (0..count).map(|at| leaf(&[at as u8, (at >> 8) as u8])).collect()
    }

    #[test]
    fn roots_match_the_reference_implementation() {
        // Test vectors of the reference implementation of Certificate Transparency (merkletree/merkle_tree_test).
        assert_eq!(
            root(Vec::new()).to_string(),
            "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );

        let empty = leaf(b"");
        assert_eq!(
            root(Vec::from([empty])).to_string(),
            "sha256:6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d"
        );

        let two = [empty, leaf(&[0])];
        assert_eq!(
            root(two.into()).to_string(),
            "sha256:fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125"
        );

        let three = [empty, leaf(&[0]), leaf(&[0x10])];
        assert_eq!(
            root(three.into()).to_string(),
            "sha256:aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77"
        );
    }

    #[test]
    fn a_path_proves_a_leaf_only_at_its_own_index() {
        for count in 1..=33 {
            let all = leaves(count);
            let tree = Tree::new(all.clone());
            let whole = tree.root();
            for (at, leaf) in all.iter().enumerate() {
                let path = tree.path(at).unwrap();
                assert_eq!(root_of(*leaf, at, count, &path), Some(whole), "{at} of {count}");
                for other in 0..count {
                    assert!(
                        other == at || root_of(*leaf, other, count, &path) != Some(whole),
                        "{at} at {other} of {count}"
                    );
                }

                let longer: Vec<_> = path.iter().copied().chain([whole]).collect();
                assert_ne!(root_of(*leaf, at, count, &longer), Some(whole));
                if let Some((_, shorter)) = path.split_last() {
                    assert_ne!(root_of(*leaf, at, count, shorter), Some(whole));
                }
            }
            assert_eq!(tree.path(count), None);
        }
    }
}
