//! What a policy remembers about each member, and the changes of it that a settlement carries.
//!
//! A memory belongs to a [`schema`], and schemas that share rows form a [`layout`]. A slot has several [`memories`](crate::rules::policies::memory::memories), and
//! [`handover`](crate::rules::policies::memory::handover) decides which of them a policy gets.

use std::collections::BTreeMap;

use crate::MemberNumber;
use crate::base::limits::BLOCK_MEMBERS;

pub mod layout;
pub mod legacy;
pub mod memories;
pub mod schema;

/// A policy's memory: one row of fixed size per member, in blocks of 256 members by number. An absent block is all
/// zero.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Memory {
    /// Bytes per member.
    pub row_bytes: usize,
    /// Blocks by number / 256.
    pub blocks: BTreeMap<u32, Vec<u8>>,
}

impl Memory {
    /// Empty memory with rows of `row_bytes` bytes.
    pub const fn new(row_bytes: usize) -> Self {
        Self { row_bytes, blocks: BTreeMap::new() }
    }

    fn locate(&self, number: MemberNumber) -> (u32, core::ops::Range<usize>) {
        let start = (number.0 % BLOCK_MEMBERS) as usize * self.row_bytes;
        (number.0 / BLOCK_MEMBERS, start..start + self.row_bytes)
    }

    /// Appends a member's row to `out`; zeros if no row is stored.
    pub fn read(&self, number: MemberNumber, out: &mut Vec<u8>) {
        self.read_rows([number].into_iter(), self.row_bytes, out);
    }

    /// The first `len` bytes of these members' rows, one after the other. Neighbours in one block share its lookup.
    pub(crate) fn read_rows(&self, numbers: impl Iterator<Item = MemberNumber>, len: usize, out: &mut Vec<u8>) {
        let mut last = None;
        for number in numbers {
            let (block, range) = self.locate(number);
            last.take_if(|(last, _)| *last != block);
            let (_, bytes) = last.get_or_insert_with(|| (block, self.blocks.get(&block)));
            match bytes.and_then(|bytes| bytes.get(range)?.get(..len)) {
                Some(row) => out.extend_from_slice(row),
                None => out.resize(out.len() + len, 0),
            }
        }
    }

    /// A member's row, for writing. Creates the row's block if necessary.
    pub fn row_mut(&mut self, number: MemberNumber) -> Option<&mut [u8]> {
        let (block, range) = self.locate(number);
        self.block_mut(block).get_mut(range)
    }

    /// Stores a row of a new memory. A row of zeros creates no block.
    pub(crate) fn store(&mut self, number: MemberNumber, row: &[u8]) {
        if row.iter().any(|byte| *byte != 0)
            && let Some(to) = self.row_mut(number)
        {
            to.copy_from_slice(row);
        }
    }

    /// A memory with rows of `row_bytes`, which begin with these rows. They go on with the later bytes of the rows of
    /// `rest`, or with zeros.
    pub(crate) fn followed_by(&self, rest: Option<&Self>, row_bytes: usize) -> Self {
        let mut joined = Self::new(row_bytes);
        let mut row = Vec::with_capacity(row_bytes);
        let mut other = Vec::new();
        let blocks = self.blocks.keys().chain(rest.iter().flat_map(|rest| rest.blocks.keys()));
        for number in blocks.flat_map(|block| block * BLOCK_MEMBERS..(block + 1) * BLOCK_MEMBERS).map(MemberNumber) {
            row.clear();
            self.read(number, &mut row);
            if let Some(rest) = rest {
                other.clear();
                rest.read(number, &mut other);
                row.extend(other.iter().skip(self.row_bytes));
            }

            row.resize(row_bytes, 0);
            joined.store(number, &row);
        }
        joined
    }

    /// Sets all bytes of each row to zero, except for those in a range.
    pub(crate) fn keep_only(&mut self, kept: core::ops::Range<usize>) {
        for bytes in self.blocks.values_mut() {
            let dropped = bytes.iter_mut().enumerate().filter(|(at, _)| !kept.contains(&(at % self.row_bytes)));
            dropped.for_each(|(_, byte)| *byte = 0);
        }
        self.blocks.retain(|_, bytes| bytes.iter().any(|byte| *byte != 0));
    }

    /// The rows of a block, for writing. Creates the block if necessary.
    pub(crate) fn block_mut(&mut self, block: u32) -> &mut [u8] {
        let size = self.row_bytes * BLOCK_MEMBERS as usize;
        let bytes = self.blocks.entry(block).or_default();
        bytes.resize(size, 0);
        bytes
    }

    /// Drops a block if it is all zero, so that members that have left take no space.
    pub(crate) fn drop_if_zero(&mut self, block: u32) {
        if self.blocks.get(&block).is_some_and(|bytes| bytes.iter().all(|byte| *byte == 0)) {
            self.blocks.remove(&block);
        }
    }

    /// Clears a member's row; `true` if it was not zero before.
    pub fn clear(&mut self, number: MemberNumber) -> bool {
        let (block, range) = self.locate(number);
        let Some(row) = self.blocks.get_mut(&block).and_then(|bytes| bytes.get_mut(range)) else { return false };
        let was_set = row.iter().any(|byte| *byte != 0);
        row.fill(0);
        was_set
    }
}

/// Encodes a change of memory: the deflated XOR of `before` and `after`; empty if nothing changed.
pub fn encode_delta(before: &[u8], after: &[u8]) -> Vec<u8> {
    if before == after {
        return Vec::new();
    }
    deflate_delta(&xor(before, after))
}

pub(crate) fn xor(before: &[u8], after: &[u8]) -> Vec<u8> {
    before.iter().zip(after).map(|(a, b)| a ^ b).collect()
}

pub(crate) fn deflate_delta(xor: &[u8]) -> Vec<u8> {
    // The XOR is nearly all zeros. The fastest level compresses it as well as the other levels do, in a tenth of the
    // time.
    miniz_oxide::deflate::compress_to_vec(xor, 1)
}

/// Decodes a delta to its XOR of exactly `len` bytes; `None` if the delta is malformed or has another length.
pub fn inflate_delta(delta: &[u8], len: usize) -> Option<Vec<u8>> {
    if delta.is_empty() {
        return Some(vec![0; len]);
    }
    miniz_oxide::inflate::decompress_to_vec_with_limit(delta, len).ok().filter(|xor| xor.len() == len)
}
