//! Finds the members whose rows a command has changed.

use std::collections::BTreeSet;

use super::Members;
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::members::{Hot, Member, Profile};
use crate::state::Part;
use crate::{Effects, MemberNumber, NodeId, RowWrite};

/// If a command reaches more than one in this many members, a pass over all is faster than a lookup of each.
const LOOKUP_RATIO: usize = 16;

/// Where to look for marked rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes {
    accessed: Vec<NodeId>,
    has_accessed_all: bool,
    /// The profiles that the command has changed or deleted so far. History needs the deletions in their order.
    profiles: Vec<(NodeId, Option<Box<Profile>>)>,
    /// By block: whether the part of a member that changes each round waits to be stored.
    blocks: Vec<bool>,
}

impl Changes {
    pub(super) fn note_access(&mut self, node: NodeId, members: usize) {
        if self.accessed.len() > members / LOOKUP_RATIO {
            self.note_access_to_all();
        } else if !self.has_accessed_all && self.accessed.last() != Some(&node) {
            self.accessed.push(node);
        }
    }

    pub(super) const fn note_access_to_all(&mut self) {
        self.has_accessed_all = true;
    }

    #[inline]
    fn take_marks(&mut self, node: NodeId, member: &mut Member) {
        if member.profile.take_mark() {
            self.profiles.push((node, Some(Box::new((*member.profile).clone()))));
        }
        if member.hot.take_mark() {
            let block = (member.profile.summary().number.0 / BLOCK_MEMBERS) as usize;
            self.blocks.resize(self.blocks.len().max(block + 1), false);
            if let Some(is_changed) = self.blocks.get_mut(block) {
                *is_changed = true;
            }
        }
    }
}

impl Part<Members> {
    pub(super) fn insert_row(&mut self, node: NodeId, mut member: Member) {
        member.profile.mark();
        member.hot.mark();
        self.0.changes.0.note_access(node, self.0.by_key.len());
        self.0.numbers.insert(member.profile.number, node);
        self.0.by_key.insert(node, member);
    }

    pub(super) fn remove_row(&mut self, node: &NodeId) -> Option<Member> {
        let mut member = self.0.by_key.remove(node)?;
        member.hot.mark();
        self.0.changes.0.take_marks(*node, &mut member);
        self.0.changes.0.profiles.push((*node, None));
        Some(member)
    }

    /// Hands over the changed profiles, and lets the index follow them. Returns the former and the new owner of each
    /// member that has changed hands.
    pub(crate) fn store_changes(&mut self, effects: &mut Effects) -> Vec<(NodeId, NodeId)> {
        let Members { by_key, index, pasts, changes, .. } = &mut self.0;
        let changes = &mut changes.0;
        let accessed = core::mem::take(&mut changes.accessed);
        if core::mem::take(&mut changes.has_accessed_all) {
            by_key.iter_mut().for_each(|(node, member)| changes.take_marks(*node, member));
        } else {
            for node in accessed {
                by_key.get_mut(&node).into_iter().for_each(|member| changes.take_marks(node, member));
            }
        }

        let mut handovers = Vec::new();
        for (node, profile) in core::mem::take(&mut changes.profiles) {
            handovers.extend(index.update(node, profile.as_deref()));
            effects.store(|| RowWrite::Profile(node, profile));
        }
        if !effects.is_stored() {
            changes.blocks.clear();
        }
        pasts.store_changes(effects, RowWrite::Pasts);
        handovers
    }

    /// Adds the blocks that have changed since the last call.
    pub(in crate::state) fn write_blocks(&mut self, writes: &mut Vec<RowWrite>) {
        let marks = (0..).zip(core::mem::take(&mut self.0.changes.0.blocks));
        let changed: BTreeSet<u32> = marks.filter(|(_, is_changed)| *is_changed).map(|(block, _)| block).collect();

        // Members are ordered by key, and blocks by number. If most members are needed, one pass over all of them is
        // much faster than a lookup of each.
        let Some(last) = changed.last().filter(|_| changed.len() * BLOCK_MEMBERS as usize >= self.len()) else {
            return writes.extend(changed.into_iter().map(|block| RowWrite::Hot(block, self.block(block))));
        };

        let mut blocks = vec![Vec::new(); *last as usize + 1];
        for member in self.values() {
            let number = member.profile.summary().number;
            if let Some(rows) = blocks.get_mut((number.0 / BLOCK_MEMBERS) as usize) {
                rows.push((number, &*member.hot));
            }
        }

        for block in changed {
            let Some(rows) = blocks.get_mut(block as usize) else { continue };
            rows.sort_unstable_by_key(|(number, _)| *number);
            writes.push(RowWrite::Hot(block, rows.iter().map(|(number, hot)| (*number, (*hot).clone())).collect()));
        }
    }

    fn block(&self, block: u32) -> Vec<(MemberNumber, Hot)> {
        let first = block.saturating_mul(BLOCK_MEMBERS);
        let nodes = self.numbers.range(MemberNumber(first)..MemberNumber(first.saturating_add(BLOCK_MEMBERS)));
        nodes.filter_map(|(number, node)| Some((*number, (*self.get(node)?.hot).clone()))).collect()
    }
}
