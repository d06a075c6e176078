//! Rules for commits.

use std::process::Command;

use tidy::root;

#[test]
fn commit_subjects_have_at_most_72_characters() {
    /// All commits after the first release. Earlier ones are not checked.
    const SINCE: &str = "8519df2..HEAD";
    let log = Command::new("git").args(["log", "--format=%s", SINCE]).current_dir(root()).output();
    // A copy without the history has no commits to check.
    let Some(log) = log.ok().filter(|log| log.status.success()) else { return };
    for subject in String::from_utf8_lossy(&log.stdout).lines() {
        assert!(subject.chars().count() <= 72, "more than 72 characters: {subject}");
    }
}
