//! Replays history once for all runs of a backtest.

use super::Step;
use crate::{Command, LogIndex, Outcome, State};

/// The real cluster on its way through history.
#[derive(Debug)]
pub struct Recording {
    state: State,
    has_suspect_round: bool,
}

/// An entry of history, with what it did in the real cluster.
#[derive(Clone, Debug)]
pub struct RecordedEntry {
    pub command: Command,
    pub(super) index: LogIndex,
    pub(super) outcome: Outcome,
    /// The rows that runs read, after the entry.
    pub(super) after: State,
    /// The whole state before the first suspect round, from which the recorded run continues without the guard.
    pub(super) before_first_suspect: Option<State>,
}

impl Recording {
    pub const fn new(state: State) -> Self {
        Self { state, has_suspect_round: false }
    }

    /// Applies the next entry of history.
    pub fn replay(&mut self, index: LogIndex, command: Command) -> Step {
        let is_first_suspect = !self.has_suspect_round && settles_suspect_round(&command);
        self.has_suspect_round |= is_first_suspect;
        let before_first_suspect = is_first_suspect.then(|| self.state.clone());

        let outcome = self.state.replay(index, &command);
        let after = self.state.copy_for_shadows();
        Step::Entry(Box::new(RecordedEntry { command, index, outcome, after, before_first_suspect }))
    }
}

pub(super) fn settles_suspect_round(command: &Command) -> bool {
    matches!(command, Command::Settle(settle) if settle.report.guard_result.is_suspect())
}
