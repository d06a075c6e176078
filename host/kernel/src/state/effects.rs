//! The rows and events that a command produces while it is applied.

use std::sync::Arc;

use crate::model::members::{OutageRow, PastOwner};
use crate::model::points::PayoutRow;
use crate::model::standing::BanRecord;
use crate::{
    Author, ChangeLogEntry, ClusterEvent, LedgerLine, LogIndex, Move, Outcome, Points, Rejection, Reply, RoundRecord,
    RowWrite,
};

/// The purpose for which a command is applied. No decision depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(crate) enum Mode {
    /// The outcome is stored.
    #[default]
    Stored,
    /// The state is exact, but the writes have only rows of history. The columns of a round's record have the order of
    /// the queue.
    Replayed,
    /// Like `Replayed`, but no digests, uptimes and numbers of bans are computed, and changes of memory are not deflated.
    Simulated,
}

/// Collects the effects of one command, apart from the change of the state. Rules add only rows of history.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(crate) index: LogIndex,
    pub(crate) mode: Mode,
    /// Who asked for the command, for its lines in the change log.
    pub(crate) author: Option<Author>,
    pub(crate) events: Vec<ClusterEvent>,
    writes: Vec<RowWrite>,
    round: Option<Box<RoundRecord>>,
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

    /// The changes of standing so far.
    pub(crate) fn moves(&self) -> impl Iterator<Item = &Move> {
        self.writes.iter().filter_map(|write| if let RowWrite::Move(moved) = write { Some(&**moved) } else { None })
    }

    pub(crate) fn add_ban(&mut self, ban: BanRecord) {
        self.writes.push(RowWrite::Ban(Box::new(ban)));
    }

    pub(crate) fn add_outage(&mut self, outage: OutageRow) {
        self.writes.push(RowWrite::Outage(Box::new(outage)));
    }

    pub(crate) fn add_past_owner(&mut self, owner: PastOwner) {
        self.writes.push(RowWrite::PastOwner(Box::new(owner)));
    }

    pub(crate) fn add_payout_rows(&mut self, payout: u32, rows: Arc<[PayoutRow]>) {
        self.writes.push(RowWrite::PayoutRows(payout, rows));
    }

    pub(crate) fn add_round(&mut self, record: RoundRecord) {
        self.round = Some(Box::new(record));
    }

    pub(super) fn is_stored(&self) -> bool {
        self.mode == Mode::Stored
    }

    /// Adds a changed row of the state. A replay does not even build it.
    pub(super) fn store(&mut self, row: impl FnOnce() -> RowWrite) {
        if self.is_stored() {
            self.writes.push(row());
        }
    }

    pub(crate) fn into_outcome(mut self, reply: Result<Reply, Rejection>) -> Outcome {
        // The store dates a replaced key by the record that follows it.
        self.writes.extend(self.round.map(RowWrite::Round));
        Outcome { reply, writes: self.writes, events: self.events }
    }
}
