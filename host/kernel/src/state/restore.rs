//! The backups and restores of the cluster.

use super::Part;
use crate::model::restore::{MissingRounds, RestoreHistory, RestoreReport};
use crate::{NodeId, Super};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Restores {
    /// When the last [`backup`](crate::restore::backup) was reported, ms since 1970.
    pub last_backup_ms: Option<u64>,
    /// Set if the cluster was restored from a backup.
    pub history: Option<RestoreHistory>,
    /// The validators' reports of lost history: at most two of each validator, and one with a certificate. `None` if there
    /// is none, as always before `Feature::MissingHistory`.
    pub missing_rounds: Option<Vec<MissingRounds>>,
}

impl Part<Restores> {
    pub(crate) const fn note_backup(&mut self, now_ms: u64) {
        self.0.last_backup_ms = Some(now_ms);
    }

    /// Begins an incarnation. Without a `history`, the old one stays.
    pub(crate) fn begin(&mut self, history: Option<RestoreHistory>) {
        self.0 = Restores { history: history.or(self.0.history.take()), ..Restores::default() };
    }

    /// The report of a restore that is not confirmed.
    pub(crate) fn report_mut(&mut self) -> Option<&mut RestoreReport> {
        self.0.history.as_mut()?.report.as_mut()
    }

    /// An admin has accepted the report of the restore, and all reports of lost history.
    pub(crate) fn confirm(&mut self, keeps_report: bool) {
        if let Some(history) = self.0.history.as_mut().filter(|history| history.report.is_some()) {
            history.confirmed = history.report.take().filter(|_| keeps_report);
        }
        self.0.missing_rounds.iter_mut().flatten().for_each(|missing| missing.is_confirmed = true);
    }

    pub(crate) fn note_missing_rounds(&mut self, all: Vec<MissingRounds>) {
        self.0.missing_rounds = Some(all);
    }

    pub(crate) fn await_super(&mut self, holder: Super) {
        if let Some(history) = &mut self.0.history {
            history.awaited.get_or_insert_default().push(holder);
        }
    }

    /// A super gets a seat only without its old data, which `cluster rejoin` has compared.
    pub(crate) fn note_rejoined(&mut self, node: NodeId) {
        if let Some(history) = &mut self.0.history {
            super::remove_from(&mut history.awaited, |holder| holder.node == node);
        }
    }

    /// Stops waiting for supers, and returns them.
    pub(crate) fn give_up_supers(&mut self) -> Vec<Super> {
        self.0.history.as_mut().and_then(|history| history.awaited.take()).unwrap_or_default()
    }

    /// Counts a member that enters the queue again after the restore.
    pub(crate) const fn note_return(&mut self) {
        if let Some(history) = &mut self.0.history {
            history.returned = history.returned.saturating_add(1);
        }
    }

    pub(crate) const fn undo_return(&mut self) {
        if let Some(history) = &mut self.0.history {
            history.returned = history.returned.saturating_sub(1);
        }
    }

    pub(crate) const fn forget_returns(&mut self) {
        if let Some(history) = &mut self.0.history {
            history.returned = 0;
        }
    }

    /// The cluster's time goes back by `size_ms`, to `to_ms`.
    pub(crate) fn rewind(&mut self, to_ms: u64, size_ms: u64) {
        if let Some(time_ms) = self.0.last_backup_ms.as_mut().filter(|time_ms| **time_ms > to_ms) {
            *time_ms = time_ms.saturating_sub(size_ms);
        }
    }
}
