//! Stored history replays, and the supers of two releases agree, only while each level keeps its features.
//! `.ci/generate release` freezes them in `tests/tidy/releases/VERSION`, and these tests compare today's table with that
//! folder. A release has the levels of all earlier ones, so only the last is kept.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that fails may panic")]

mod tests;

use std::path::Path;
use std::{fmt, fs};

use crate::features::{Levels, levels};
use crate::root;

const FOLDER: &str = "tests/tidy/releases";
/// Each line has a level and the name of a feature.
const FILE: &str = "rules.txt";

#[derive(Clone, Copy, Debug, PartialEq)]
struct Version(u32, u32, u32);

impl Version {
    /// A pre-release such as `1.0.0-rc.1` counts as its release.
    fn parse(text: &str) -> Self {
        let numbers: Vec<_> = text.split(['.', '-', '+']).take(3).map(str::parse).collect();
        match numbers[..] {
            [Ok(major), Ok(minor), Ok(patch)] => Self(major, minor, patch),
            _ => panic!("`{text}` is not a version such as 1.2.3"),
        }
    }

    fn current() -> Self {
        Self::parse(env!("CARGO_PKG_VERSION"))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

#[derive(Debug, PartialEq)]
struct Release {
    version: Version,
    levels: Levels,
}

impl Release {
    fn last() -> Self {
        Self::read(&root().join(FOLDER))
    }

    /// Reads the only release in `releases`.
    fn read(releases: &Path) -> Self {
        let files = test_support::files(releases, FILE);
        let [file] = files.as_slice() else {
            panic!("{FOLDER} must have only the last release, but has {files:?}: restore it with git");
        };
        let folder_name = file.parent().unwrap().file_name().unwrap().to_str().unwrap();

        let mut levels = Levels::new();
        for line in fs::read_to_string(file).unwrap().lines() {
            let (level, name) = line.split_once(' ').unwrap();
            levels.entry(level.parse().unwrap()).or_default().push(name.into());
        }
        Self { version: Version::parse(folder_name), levels }
    }

    fn write(&self, releases: &Path) {
        let mut lines = Vec::new();
        for (level, names) in &self.levels {
            lines.extend(names.iter().map(|name| format!("{level} {name}\n")));
        }

        let folder = releases.join(self.version.to_string());
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(FILE), lines.concat()).unwrap();
    }
}

/// The error lists each way in which the levels of `today` break the last release.
fn check_levels(last: &Release, today: &Levels) -> Result<(), String> {
    let mut found = Vec::new();
    for (level, features) in &last.levels {
        if today.get(level) != Some(features) {
            found.push(format!("level {level} has changed: restore it, and give a new feature a new level"));
        }
    }
    let open_level = last.levels.keys().max().unwrap() + 1;
    for level in today.keys().filter(|level| **level > open_level) {
        found.push(format!("only one level can be open: move the features of level {level} to {open_level}"));
    }

    if found.is_empty() {
        return Ok(());
    }
    Err(format!("the table of features breaks {FOLDER}/{}/{FILE}:\n{}", last.version, found.join("\n")))
}

/// Only the direct successor of the last release can be under development. Otherwise no list guards the skipped release.
fn check_version(last: Version, version: Version) -> Result<(), String> {
    let Version(major, minor, patch) = last;
    let successors = [Version(major, minor, patch + 1), Version(major, minor + 1, 0), Version(major + 1, 0, 0)];
    if version == last || successors.contains(&version) {
        return Ok(());
    }
    Err(format!(
        "{version} does not directly follow {last}, the frozen release: correct the version, or run `.ci/generate release` \
         at the commit of the release between them, and take {FOLDER} from there"
    ))
}

/// Replaces the last release in `releases` with `new`. A refusal changes no file.
fn freeze(releases: &Path, new: &Release) -> Result<(), String> {
    let last = Release::read(releases);
    if *new == last {
        return Ok(());
    }
    check_version(last.version, new.version)?;
    check_levels(&last, &new.levels)?;
    if new.version == last.version {
        return Err(format!(
            "{} is frozen with other features: raise the version, or revert the commit that froze it if it was never published",
            last.version
        ));
    }

    // The old folder goes last, so that a failed write loses nothing.
    new.write(releases);
    fs::remove_dir_all(releases.join(last.version.to_string())).unwrap();
    Ok(())
}

#[test]
fn released_levels_keep_their_features() {
    let today = Release { version: Version::current(), levels: levels() };
    let result = if std::env::var_os("PINGWARD_FREEZE").is_some() {
        freeze(&root().join(FOLDER), &today)
    } else {
        check_levels(&Release::last(), &today.levels)
    };
    result.unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn the_version_before_this_one_is_frozen() {
    check_version(Release::last().version, Version::current()).unwrap_or_else(|why| panic!("{why}"));
}
