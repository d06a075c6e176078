//! Finds the checked files that the origin has deleted or replaced.
//!
//! A super asks all mirrors for one file in a round, so such a file fails only now and then. The alert has to outlast
//! the rounds between.

use api::view::{Alert, AlertCode};
use kernel::base::format::pluralize;
use kernel::checks::files::{FileCounts, checked_files, count_files};
use kernel::checks::report::{CheckColumns, CheckedRound};
use kernel::{Digest, State};

use super::health::reasons_of;

/// A file is forgotten when each super could have chosen it this many times, and it has not failed. A pass does not name
/// its file if the check also requests a page.
const FORGET_CHANCES: u64 = 15;
/// Most files that get their own alert. All others share one.
const NAMED_FILES: usize = 10;
/// What that shared alert is about.
const FURTHER_FILES: &str = "further files";

/// The files that most mirrors lack.
#[derive(Debug, Default)]
pub(super) struct ChangedFiles {
    /// The check whose config has these files.
    policy: Option<Digest>,
    /// The rounds with results of that check that this process has seen. Those that it has missed show nothing.
    rounds: u64,
    /// Each path, with the last of those rounds in which it failed. New ones come last, so that they displace no alert.
    last_failed: Vec<(String, u64)>,
    /// The files that have neither passed nor failed in those rounds.
    unseen: Vec<String>,
}

impl ChangedFiles {
    /// Returns whether most mirrors lack a file in this round.
    pub(super) fn update(&mut self, state: &State, checked: &CheckedRound) -> bool {
        let policy = checked.checks.policy;
        let reasons = reasons_of(state, &checked.checks);
        if policy != self.policy {
            // This super can have missed failures only of the check that ran when it started.
            let unseen = checked_files(reasons).filter(|_| self.policy.is_none()).map(String::from).collect();
            *self = Self { policy, unseen, ..Self::default() };
        }

        self.rounds += u64::from(!checked.checks.seats.is_empty());
        let forget_rounds = FORGET_CHANCES * count_files(reasons) as u64;
        self.last_failed.retain(|(_, round)| self.rounds - round < forget_rounds);
        if self.rounds >= forget_rounds {
            self.unseen.clear();
        }

        let count = |columns: &CheckColumns| FileCounts::of(columns.results().map(|result| result.verdict), reasons);
        let by_super: Vec<FileCounts<'_>> = checked.checks.seats.iter().map(|(_, columns)| count(columns)).collect();
        let most_replies = by_super.iter().map(|counts| counts.replies).max().unwrap_or(0);

        // A super that has only a few of the followers cannot speak for the network.
        let mut has_failed = false;
        for counts in by_super.iter().filter(|counts| 2 * counts.replies > most_replies) {
            if let Some(path) = counts.mostly_changed() {
                match self.last_failed.iter_mut().find(|(known, _)| known == path) {
                    Some((_, round)) => *round = self.rounds,
                    None => self.last_failed.push((path.to_owned(), self.rounds)),
                }
                self.unseen.retain(|known| known != path);
                has_failed = true;
            } else if let Some(path) = counts.mostly_passed() {
                self.last_failed.retain(|(known, _)| known != path);
                self.unseen.retain(|known| known != path);
            }
        }
        has_failed
    }

    /// What the alerts would be about that this super can neither raise nor rule out yet.
    pub(super) fn unknown(&self) -> impl Iterator<Item = &str> {
        let may_have_further = !self.unseen.is_empty() && self.unseen.len() + self.last_failed.len() > NAMED_FILES;
        // After a start, the files fail in another order, so one that had its own alert can be among the further ones.
        let further = self.last_failed.iter().skip(NAMED_FILES).map(|(path, _)| path);
        self.unseen.iter().chain(further).map(String::as_str).chain(may_have_further.then_some(FURTHER_FILES))
    }

    /// Each file has its own alert, because hooks get no message about an alert whose text changes.
    pub(super) fn alerts(&self) -> Vec<Alert> {
        let named = self.last_failed.iter().take(NAMED_FILES);
        let mut alerts: Vec<Alert> = named.map(|(path, _)| alert(path).about(path)).collect();

        let further = self.last_failed.len().saturating_sub(NAMED_FILES);
        if further > 0 {
            alerts.push(alert(&pluralize(&further, "further file", "further files")).about(FURTHER_FILES));
        }
        alerts
    }
}

fn alert(files: &str) -> Alert {
    AlertCode::ChecksExcused.alert(
        format!("most mirrors lack or have replaced {files}"),
        "the origin has probably changed. Remove each such path from `files` in the check's config, or correct its \
         hash, and activate that config with `pingward policy stage check`. Until then, only the mirrors that \
         lost the file before most others leave the pool and get strikes",
    )
}
