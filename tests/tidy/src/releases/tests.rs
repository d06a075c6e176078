//! Changes a copy of today's levels, and expects the guards to notice.

use tempfile::TempDir;

use super::*;

fn check_after(level: u32, change: impl FnOnce(&mut Vec<String>)) -> Result<(), String> {
    let mut today = levels();
    change(today.entry(level).or_default());
    check_levels(&Release::last(), &today)
}

fn add_feature(names: &mut Vec<String>) {
    names.push("Added".into());
}

#[test]
fn a_frozen_level_neither_gains_nor_loses_a_feature() {
    for result in [check_after(8, add_feature), check_after(8, |names| names.retain(|name| name != "PageLink"))] {
        let why = result.unwrap_err();
        assert!(why.contains("level 8 has changed"), "{why}");
    }
}

#[test]
fn only_one_level_is_open() {
    let open_level = Release::last().levels.keys().last().unwrap() + 1;
    assert_eq!(check_after(open_level, add_feature), Ok(()));
    let why = check_after(open_level + 1, add_feature).unwrap_err();
    assert!(why.contains("only one level can be open"), "{why}");
}

#[test]
fn a_version_cannot_skip_a_release() {
    let follows = |version| check_version(Version(0, 9, 0), Version::parse(version)).is_ok();
    assert_eq!(["0.9.0", "0.9.1", "0.10.0", "0.10.0-rc.1", "1.0.0"].map(follows), [true; 5]);
    assert_eq!(["0.8.0", "0.9.2", "0.10.1", "0.11.0", "1.1.0"].map(follows), [false; 5]);
}

/// A release with one feature at each level, from level 0 on.
fn release(version: &str, features: &[&str]) -> Release {
    let levels = (0..).zip(features).map(|(level, name)| (level, vec![(*name).to_owned()])).collect();
    Release { version: Version::parse(version), levels }
}

fn folder_with(release: &Release) -> TempDir {
    let folder = TempDir::new().unwrap();
    release.write(folder.path());
    folder
}

#[test]
fn a_new_release_replaces_the_last() {
    let folder = folder_with(&release("0.9.0", &["Old"]));
    let new = release("0.10.0", &["Old", "Added"]);
    assert_eq!(freeze(folder.path(), &new), Ok(()));
    assert!(!folder.path().join("0.9.0").exists());
    assert_eq!(freeze(folder.path(), &new), Ok(()), "a second run has nothing to do");
    assert_eq!(Release::read(folder.path()), new);
}

#[test]
fn a_refused_release_leaves_the_last_unchanged() {
    let last = release("0.9.0", &["First", "Second"]);
    let folder = folder_with(&last);
    for (new, expected) in [
        (release("0.10.0", &["First"]), "level 1 has changed"),
        (release("0.9.0", &["First", "Second", "Added"]), "raise the version"),
        (release("0.11.0", &["First", "Second"]), "does not directly follow"),
        (release("0.8.0", &["First", "Second"]), "does not directly follow"),
    ] {
        let why = freeze(folder.path(), &new).unwrap_err();
        assert!(why.contains(expected), "expected {expected}, found: {why}");
        assert_eq!(Release::read(folder.path()), last);
    }
}

#[test]
#[should_panic(expected = "must have only the last release")]
fn a_deleted_release_is_not_taken_for_an_empty_one() {
    let folder = TempDir::new().unwrap();
    freeze(folder.path(), &release("0.10.0", &["Added"])).unwrap();
}
