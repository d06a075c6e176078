//! Finds the checked files that the origin has deleted or replaced.
//!
//! A super asks all mirrors for one file in a round, so such a file fails only now and then. The alert has to outlast
//! the rounds between.

use api::view::{Alert, AlertCode};
use kernel::base::format::pluralize;
use kernel::checks::files::{FileCounts, count_files};
use kernel::checks::report::{CheckColumns, CheckedRound};
use kernel::{Digest, RoundId, State};

use super::health::reasons_of;

/// A file is forgotten when each super could have chosen it this many times, and it has not failed. A pass does not name
/// its file if the check also requests a page.
const FORGET_CHANCES: u64 = 15;
/// Most files that get their own alert. All others share one.
const NAMED_FILES: usize = 10;

/// The files that most mirrors lack.
#[derive(Debug, Default)]
pub(super) struct ChangedFiles {
    /// The check whose config has these files.
    policy: Option<Digest>,
    /// Each path, with the last round in which it failed. New ones come last, so that they displace no alert.
    last_failed: Vec<(String, RoundId)>,
}

impl ChangedFiles {
    /// Returns whether most mirrors lack a file in this round.
    pub(super) fn update(&mut self, state: &State, checked: &CheckedRound) -> bool {
        let policy = checked.checks.policy;
        if policy != self.policy {
            *self = Self { policy, last_failed: Vec::new() };
        }
        let reasons = reasons_of(state, &checked.checks);

        let forget_rounds = FORGET_CHANCES * count_files(reasons) as u64;
        self.last_failed.retain(|(_, round)| checked.round.since(*round) < forget_rounds);

        let count = |columns: &CheckColumns| FileCounts::of(columns.results().map(|result| result.verdict), reasons);
        let by_super: Vec<FileCounts<'_>> = checked.checks.seats.iter().map(|(_, columns)| count(columns)).collect();
        let most_replies = by_super.iter().map(|counts| counts.replies).max().unwrap_or(0);

        // A super that has only a few of the followers cannot speak for the network.
        let mut has_failed = false;
        for counts in by_super.iter().filter(|counts| 2 * counts.replies > most_replies) {
            if let Some(path) = counts.mostly_changed() {
                match self.last_failed.iter_mut().find(|(known, _)| known == path) {
                    Some((_, round)) => *round = checked.round,
                    None => self.last_failed.push((path.to_owned(), checked.round)),
                }
                has_failed = true;
            } else if let Some(path) = counts.mostly_passed() {
                self.last_failed.retain(|(known, _)| known != path);
            }
        }
        has_failed
    }

    /// Each file has its own alert, because hooks get no message about an alert whose text changes.
    pub(super) fn alerts(&self) -> Vec<Alert> {
        let named = self.last_failed.iter().take(NAMED_FILES);
        let mut alerts: Vec<Alert> = named.map(|(path, _)| alert(path).about(path)).collect();

        let further = self.last_failed.len().saturating_sub(NAMED_FILES);
        if further > 0 {
            alerts.push(alert(&pluralize(&further, "further file", "further files")).about("further files"));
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
