//! The rows and events that a command produces while it is applied.

use std::collections::BTreeSet;

use super::State;
use crate::base::limits::BLOCK_MEMBERS;
use crate::model::members::{Hot, Member};
use crate::model::policies::{MemoryPlace, Slot};
use crate::{Author, ChangeLogEntry, ClusterEvent, LedgerLine, LogIndex, MemberNumber, Move, NodeId, Points, RowWrite};

/// The purpose for which a command is applied. No decision depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) enum Mode {
    /// The outcome is stored.
    #[default]
    Stored,
    /// The state is exact, but the writes are incomplete. The columns of a round's record have the order of the queue.
    Replayed,
    /// Like `Replayed`, but no digests, uptimes and numbers of bans are computed, and changes of memory are not deflated.
    Simulated,
}

/// The rows that many commands change: the meta row, and blocks of members. They are large, and only their last copy is
/// stored, so commands that are stored together write them once.
#[derive(Debug, Default)]
pub struct SharedRows {
    member_blocks: BTreeSet<u32>,
}

/// Collects the effects of one command, apart from the change of the state.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) index: LogIndex,
    pub(crate) mode: Mode,
    /// Who asked for the command, for its lines in the change log.
    pub(crate) author: Option<Author>,
    pub(crate) writes: Vec<RowWrite>,
    pub(crate) events: Vec<ClusterEvent>,
    /// By block: whether [`Effects::store_hot`] has marked one of its members.
    changed_blocks: Vec<bool>,
    /// Blocks of policy memory in which rows were cleared: slot, place and the block's number.
    /// They are stored once, at the end, because one command can clear many rows of a block.
    pub(crate) cleared_blocks: BTreeSet<(Slot, MemoryPlace, u32)>,
    line_count: u32,
    change_count: u32,
}

impl Effects {
    pub(crate) fn new(index: LogIndex, mode: Mode) -> Self {
        Self { index, mode, ..Self::default() }
    }

    /// Whether a command must find the state for which it was made. A simulation differs from that state, and gets only
    /// the commands that the real state has accepted.
    pub(crate) fn checks_tags(&self) -> bool {
        self.mode != Mode::Simulated
    }

    /// Marks a member as changed, so that the part of it that changes each round is stored.
    pub(crate) fn store_hot(&mut self, number: MemberNumber) {
        if self.mode != Mode::Stored {
            return;
        }

        let block = (number.0 / BLOCK_MEMBERS) as usize;
        if let Some(is_changed) = self.changed_blocks.get_mut(block) {
            *is_changed = true;
        } else {
            self.changed_blocks.resize(block, false);
            self.changed_blocks.push(true);
        }
    }

    /// Stores the part of a member that does not change in every round.
    pub(crate) fn store_profile(&mut self, node: NodeId, member: &Member) {
        self.writes.push(RowWrite::Profile(node, Some(Box::new((*member.profile).clone()))));
    }

    /// Adds a line to the ledger. A line without points is skipped.
    pub(crate) fn add_line(&mut self, mut line: LedgerLine) {
        if line.points == Points::ZERO {
            return;
        }
        line.index = self.index;
        line.part = self.line_count;
        self.line_count += 1;
        self.writes.push(RowWrite::Line(line));
    }

    /// Adds a line to the change log.
    pub(crate) fn add_change(&mut self, mut change: ChangeLogEntry) {
        change.index = self.index;
        change.part = self.change_count;
        if let Some(Author { operator, via }) = &self.author {
            (change.operator, change.via) = (operator.as_ref().map(|(name, _)| name.clone()), *via);
        }
        self.change_count += 1;
        self.events.push(ClusterEvent::Changed(change.clone()));
        self.writes.push(RowWrite::Change(change));
    }

    /// Adds a change of standing.
    pub(crate) fn add_move(&mut self, mut moved: Move) {
        moved.index = self.index;
        self.events.push(ClusterEvent::Moved(Box::new(moved.clone())));
        self.writes.push(RowWrite::Move(Box::new(moved)));
    }
}

impl State {
    /// Adds the meta row, and the blocks of members that commands have marked.
    pub fn write_shared(&self, shared: SharedRows, writes: &mut Vec<RowWrite>) {
        let changed = shared.member_blocks;
        // Members are ordered by key, and blocks by number. If most members are needed, one pass over all of them is
        // much faster than a lookup of each.
        if let Some(last) = changed.last().filter(|_| changed.len() * BLOCK_MEMBERS as usize >= self.members.len()) {
            let mut blocks = vec![Vec::new(); *last as usize + 1];
            for member in self.members.values() {
                let number = member.profile.summary().number;
                if let Some(rows) = blocks.get_mut((number.0 / BLOCK_MEMBERS) as usize) {
                    rows.push((number, &member.hot));
                }
            }

            for block in changed {
                let Some(rows) = blocks.get_mut(block as usize) else { continue };
                rows.sort_unstable_by_key(|(number, _)| *number);
                writes.push(RowWrite::Hot(block, rows.iter().map(|(number, hot)| (*number, (*hot).clone())).collect()));
            }
        } else {
            writes.extend(changed.into_iter().map(|block| RowWrite::Hot(block, self.block(block))));
        }

        writes.push(RowWrite::Meta(Box::new(self.meta.clone())));
    }

    /// Once a command is applied, adds the blocks of policy memory that it has marked, and notes those of members.
    pub(crate) fn store_blocks(&self, effects: &mut Effects, shared: &mut SharedRows) {
        let marks = (0..).zip(&effects.changed_blocks);
        shared.member_blocks.extend(marks.filter(|(_, is_changed)| **is_changed).map(|(block, _)| block));
        for (slot, place, block) in core::mem::take(&mut effects.cleared_blocks) {
            let bytes = self.slot(slot).memory_at(place).and_then(|memory| memory.blocks.get(&block)).cloned();
            effects.writes.push(RowWrite::Memory { slot, place, block, bytes });
        }
    }

    fn block(&self, block: u32) -> Vec<(MemberNumber, Hot)> {
        let first = block.saturating_mul(BLOCK_MEMBERS);
        let range = MemberNumber(first)..MemberNumber(first.saturating_add(BLOCK_MEMBERS));
        let nodes = self.numbers.range(range);
        nodes.filter_map(|(number, node)| self.members.get(node).map(|m| (*number, m.hot.clone()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::World;
    use crate::{Command, Settings};

    #[test]
    fn commands_that_are_stored_together_write_each_block_once() {
        let mut world = World::create(Settings { joins_group_round: 1_000, ..Settings::default() }, &[]);
        let mut shared = SharedRows::default();
        let mut writes = Vec::new();
        for number in 0..=BLOCK_MEMBERS {
            let index = LogIndex(100 + u64::from(number));
            let join = world.join(&format!("n{number}"));
            let outcome = world.state.apply_together(index, &Command::Join(join), &mut shared);
            outcome.reply.unwrap();
            writes.extend(outcome.writes);
        }

        world.state.write_shared(shared, &mut writes);
        assert_eq!(writes.iter().filter(|write| matches!(write, RowWrite::Hot(..) | RowWrite::Meta(_))).count(), 3);
        world.stored_rows.store(&writes);
        assert!(world.stored_rows.load() == world.state);
    }
}
