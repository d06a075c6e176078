//! Finds the checked files that the origin has deleted or replaced.
//!
//! A super asks all mirrors for one file in a round, so such a file fails only now and then. The alert has to outlast
//! the rounds between.
//!
//! Mirrors that refuse a super answer it as if each file were missing. So while other supers pass, a super's failures
//! count against the files only once it passes again.

use std::collections::{BTreeMap, BTreeSet};

use kernel::model::checks::{CheckOutcome, CheckedRound};
use kernel::observe::checks::files::{FileCounts, checked_files, count_files};
use kernel::{Digest, Seat, State};

use super::facts::{CheckProblem, FURTHER_FILES};
use super::problems::reasons_of;
use super::super_name;

/// A file is forgotten when each super could have chosen it this many times, and it has not failed. A pass does not name
/// its file if the check also requests a page.
const FORGET_CHANCES: u64 = 15;
/// Most files that get their own alert. All others share one.
const NAMED_FILES: usize = 10;

/// A super counts as refused if others have passed in this many rounds while it got no file. Missing files alone would
/// hardly ever cause that.
const REFUSED_ROUNDS: u32 = 12;

/// The rounds in which one super has got no file.
#[derive(Debug, Default)]
struct Streak {
    /// The files that are not blamed yet.
    paths: BTreeSet<String>,
    /// The rounds among them in which another super has passed.
    rounds_with_other_passes: u32,
    /// Whether another super has since got one of those files.
    is_refuted: bool,
}

impl Streak {
    const fn is_refused(&self) -> bool {
        self.is_refuted || self.rounds_with_other_passes >= REFUSED_ROUNDS
    }
}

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
    streaks: BTreeMap<Seat, Streak>,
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

        let members = checked.queue.iter().map(|node| state.members.get(node));
        let has_window: Vec<bool> =
            members.map(|member| member.is_some_and(|it| state.expects_maintenance(it, 1))).collect();

        let mut by_super = Vec::new();
        for (seat, columns) in &checked.checks.seats {
            let unplanned = has_window.iter().enumerate().filter_map(|(at, has_window)| {
                let verdict = columns.get(at)?.verdict;
                (verdict.outcome == CheckOutcome::Passed || !has_window).then_some(verdict)
            });
            let counts = FileCounts::of(unplanned, reasons);
            let passes = columns.results().filter(|result| result.verdict.outcome == CheckOutcome::Passed).count();
            by_super.push((*seat, 2 * passes > counts.replies, counts));
        }

        // A super that has only a few of the followers cannot speak for the network.
        let most_replies = by_super.iter().map(|(.., counts)| counts.replies).max().unwrap_or(0);
        by_super.retain(|(.., counts)| 2 * counts.replies > most_replies);
        let has_any_passed = by_super.iter().any(|(_, has_passed, _)| *has_passed);

        self.streaks.retain(|seat, _| state.group.seats.iter().any(|row| row.seat == *seat));
        for (seat, has_passed, counts) in &by_super {
            if let Some(path) = counts.mostly_changed() {
                self.note_failure(*seat, path, has_any_passed);
            } else if *has_passed && let Some(streak) = self.streaks.remove(seat).filter(|it| !it.is_refused()) {
                // Several files in a row look like a short refusal. One that is really gone fails again.
                streak.paths.first().filter(|_| streak.paths.len() == 1).into_iter().for_each(|path| self.blame(path));
            }
        }
        by_super.iter().filter_map(|(.., counts)| counts.mostly_passed()).for_each(|path| self.note_pass(path));
        by_super.iter().any(|(.., counts)| counts.mostly_changed().is_some())
    }

    fn note_failure(&mut self, seat: Seat, path: &str, has_other_passed: bool) {
        let streak = self.streaks.entry(seat).or_default();
        streak.rounds_with_other_passes = streak.rounds_with_other_passes.saturating_add(has_other_passed.into());

        // A file that is blamed already explains the failure.
        if streak.rounds_with_other_passes == 0 || self.last_failed.iter().any(|(known, _)| known == path) {
            self.blame(path);
        } else {
            streak.paths.insert(path.to_owned());
        }
    }

    fn note_pass(&mut self, path: &str) {
        self.last_failed.retain(|(known, _)| known != path);
        self.unseen.retain(|known| known != path);
        for streak in self.streaks.values_mut() {
            streak.is_refuted |= streak.paths.remove(path);
        }
    }

    fn blame(&mut self, path: &str) {
        match self.last_failed.iter_mut().find(|(known, _)| known == path) {
            Some((_, round)) => *round = self.rounds,
            None => self.last_failed.push((path.to_owned(), self.rounds)),
        }
        self.unseen.retain(|known| known != path);
    }

    /// The supers that get no file, while the others do.
    pub(super) fn refused_supers(&self, state: &State) -> Vec<CheckProblem> {
        let refused = self.streaks.iter().filter(|(_, streak)| streak.is_refused());
        refused.map(|(seat, _)| CheckProblem::RefusedSuper { name: super_name(state, *seat) }).collect()
    }

    /// The supers that got no file lately, so they may be refused.
    pub(super) fn failing_supers(&self) -> impl Iterator<Item = Seat> {
        self.streaks.keys().copied()
    }

    /// What the alerts would be about that this super can neither raise nor rule out yet.
    pub(super) fn unknown(&self) -> impl Iterator<Item = &str> {
        let may_have_further = !self.unseen.is_empty() && self.unseen.len() + self.last_failed.len() > NAMED_FILES;
        // After a start, the files fail in another order, so one that had its own alert can be among the further ones.
        let further = self.last_failed.iter().skip(NAMED_FILES).map(|(path, _)| path);
        let unblamed = self.streaks.values().flat_map(|streak| &streak.paths);
        self.unseen
            .iter()
            .chain(further)
            .chain(unblamed)
            .map(String::as_str)
            .chain(may_have_further.then_some(FURTHER_FILES))
    }

    /// Each file has its own alert, because hooks get no message about an alert whose text changes.
    pub(super) fn problems(&self) -> impl Iterator<Item = CheckProblem> {
        let named = self.last_failed.iter().take(NAMED_FILES).map(|(path, _)| CheckProblem::ChangedFile(path.clone()));
        let further = self.last_failed.len().saturating_sub(NAMED_FILES);
        named.chain((further > 0).then_some(CheckProblem::FurtherFiles(further)))
    }
}
