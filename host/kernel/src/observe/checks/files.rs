//! Recognises the verdicts of a check that samples files. See `reference/checks.md#files`.
//!
//! When most mirrors answer with an error, the few others should get the traffic. When most mirrors have deleted a file,
//! the few others are merely late. Other content in a file may be harmful, however many mirrors serve it. The contract
//! gives reasons no kinds, so only their texts tell these cases apart.
//!
//! Invariant: the pool depends on these texts, so a change of them needs a new feature level.

use std::collections::BTreeMap;

use crate::model::checks::{CheckOutcome, Verdict};

/// How the reason for the status of a file begins. The path follows.
const STATUS_REASON: &str = "answered {number} for ";
/// The texts before and after the path, in the reasons for a file with other content.
const CONTENT_REASONS: [(&str, &str); 2] =
    [("", " has another SHA-256"), ("the first 64 KiB of ", " have another SHA-256")];
/// The statuses for a file that does not exist. Object stores answer 403 to those who may not list their files.
const MISSING_STATUSES: [i64; 3] = [403, 404, 410];

/// What the services answered one super in one round.
#[derive(Debug, Default)]
pub struct FileCounts<'a> {
    /// Number of services that sent a reply.
    pub replies: usize,
    /// By path, the numbers of those that lack or have replaced the file, and of those that have it.
    changed: BTreeMap<&'a str, usize>,
    passed: BTreeMap<&'a str, usize>,
}

impl<'a> FileCounts<'a> {
    pub fn of(verdicts: impl Iterator<Item = Verdict>, reasons: &'a [String]) -> Self {
        let mut counts = Self::default();
        for verdict in verdicts.filter(Verdict::is_by_component) {
            counts.replies += 1;
            if let Some(path) = changed_file(verdict, reasons) {
                *counts.changed.entry(path).or_default() += 1;
            } else if let Some(path) = named_file(verdict, reasons).filter(|_| verdict.outcome == CheckOutcome::Passed)
            {
                *counts.passed.entry(path).or_default() += 1;
            }
        }
        counts
    }

    pub(super) fn lacking(&self, path: &str) -> usize {
        self.changed.get(path).copied().unwrap_or(0)
    }

    /// The file that most services lack or have replaced.
    pub fn mostly_changed(&self) -> Option<&'a str> {
        self.majority(&self.changed)
    }

    /// The file with which most services have passed. A pass names no file if the check also requests a page.
    pub fn mostly_passed(&self) -> Option<&'a str> {
        self.majority(&self.passed)
    }

    fn majority(&self, counts: &BTreeMap<&'a str, usize>) -> Option<&'a str> {
        counts.iter().find(|(_, count)| 2 * **count > self.replies).map(|(path, _)| *path)
    }
}

/// The path of the file that a verdict is about, if it names one. `reasons` are the texts of the component.
fn named_file(verdict: Verdict, reasons: &[String]) -> Option<&str> {
    let text = reason_text(verdict, reasons)?;
    text.strip_prefix(STATUS_REASON).or_else(|| replaced_file(text))
}

/// The path of the file, if the verdict says that it is missing or has other content.
pub fn changed_file(verdict: Verdict, reasons: &[String]) -> Option<&str> {
    if verdict.outcome != CheckOutcome::Failed {
        return None;
    }
    if MISSING_STATUSES.contains(&verdict.value) {
        return named_file(verdict, reasons);
    }
    replaced_file(reason_text(verdict, reasons)?)
}

/// Whether the verdict says that a file has other content.
pub(super) fn is_replaced(verdict: Verdict, reasons: &[String]) -> bool {
    verdict.outcome == CheckOutcome::Failed && reason_text(verdict, reasons).and_then(replaced_file).is_some()
}

/// The paths of the files among which a check with these reasons chooses.
pub fn checked_files(reasons: &[String]) -> impl Iterator<Item = &str> {
    reasons.iter().filter_map(|text| text.strip_prefix(STATUS_REASON))
}

/// The number of those files.
pub fn count_files(reasons: &[String]) -> usize {
    checked_files(reasons).count()
}

fn replaced_file(text: &str) -> Option<&str> {
    CONTENT_REASONS.into_iter().find_map(|(before, after)| text.strip_prefix(before)?.strip_suffix(after))
}

fn reason_text(verdict: Verdict, reasons: &[String]) -> Option<&str> {
    reasons.get(usize::from(verdict.reason).checked_sub(1)?).map(String::as_str)
}
