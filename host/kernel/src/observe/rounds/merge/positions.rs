//! Finds the members of a partial report in the current queue.
//!
//! A round can open before the previous one is settled. That settlement can add or remove members, so a position in a
//! partial report may differ from the member's position now.

use crate::NodeId;

/// Maps positions between two queues. Both are in ascending order of key.
pub(super) struct PositionMap {
    /// The position in the base queue for each position in the current one; empty if both queues are the same.
    base: Vec<Option<u32>>,
    /// The inverse of `base`.
    current: Vec<Option<u32>>,
    /// The length of the current queue.
    pub(super) len: usize,
}

impl PositionMap {
    pub(super) fn between(base: &[NodeId], current: &[NodeId]) -> Self {
        let mut map = Self { base: Vec::new(), current: Vec::new(), len: current.len() };
        if base == current {
            return map;
        }

        // Both queues are sorted, so one pass finds the members that they share.
        map.base = vec![None; current.len()];
        map.current = vec![None; base.len()];
        let mut position = 0;
        for (at, node) in current.iter().enumerate() {
            while base.get(position).is_some_and(|old| old < node) {
                position += 1;
            }
            if base.get(position) == Some(node)
                && let Some(to_base) = map.base.get_mut(at)
                && let Some(to_current) = map.current.get_mut(position)
            {
                *to_base = Some(position as u32);
                *to_current = Some(at as u32);
                position += 1;
            }
        }
        map
    }

    fn is_same(&self) -> bool {
        self.base.is_empty() && self.current.is_empty()
    }

    /// `None` if the member has entered the queue since the round opened.
    pub(super) fn to_base(&self, at: usize) -> Option<usize> {
        if self.is_same() {
            return Some(at);
        }
        let position = self.base.get(at).copied().flatten()?;
        Some(position as usize)
    }

    /// `None` if the member has left the queue since the round opened.
    pub(super) fn to_current(&self, position: u32) -> Option<usize> {
        let position = position as usize;
        if self.is_same() {
            return if position < self.len { Some(position) } else { None };
        }
        let at = self.current.get(position).copied().flatten()?;
        Some(at as usize)
    }

    /// A column of the base queue, in the order of the current one. New members get 0.
    pub(super) fn column(&self, column: &[u16]) -> Vec<u16> {
        if self.is_same() {
            return column.to_vec();
        }
        (0..self.len)
            .map(|at| self.to_base(at).and_then(|position| column.get(position)).copied().unwrap_or_default())
            .collect()
    }
}
