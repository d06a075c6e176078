//! Everything that a release offers must keep working. `.ci/generate release` freezes it in `tests/tidy/releases/VERSION`,
//! and these tests compare today's product with each of those folders.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "a test that fails may panic")]

mod surface;
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fmt, fs};

use surface::{FEATURES, Sources, Surface};

use crate::root;

const FOLDER: &str = "tests/tidy/releases";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn frozen_releases() -> BTreeMap<Version, Surface> {
    let mut releases = BTreeMap::<Version, Surface>::new();
    for file in test_support::files(&root().join(FOLDER), ".txt") {
        let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
        let surface = releases.entry(Version::parse(&name(file.parent().unwrap()))).or_default();
        surface.insert(name(&file), read(&file).lines().map(String::from).collect());
    }
    releases
}

/// The names of each level's features, in their order.
fn levels(surface: &Surface) -> BTreeMap<u32, Vec<&str>> {
    let mut levels = BTreeMap::<u32, Vec<&str>>::new();
    for line in &surface[FEATURES] {
        let (level, name) = line.split_once(' ').unwrap();
        levels.entry(level.parse().unwrap()).or_default().push(name);
    }
    levels
}

/// Describes each way in which `today` breaks a release.
fn breaches(releases: &BTreeMap<Version, Surface>, today: &Surface) -> Vec<String> {
    let mut found = Vec::new();
    let levels_today = levels(today);
    let mut first_open_level = 0;
    for (version, frozen) in releases {
        for (file, lines) in frozen {
            let present: BTreeSet<&String> = today[file].iter().collect();
            let lost = lines.iter().filter(|line| !present.contains(line));
            found.extend(lost.map(|line| format!("{version}/{file}: `{line}` is gone; restore it")));
        }
        // Stored history replays, and the supers of two releases agree, only while a level keeps its meaning.
        for (level, features) in levels(frozen) {
            if levels_today.get(&level) != Some(&features) {
                found.push(format!("{version}/{FEATURES}: level {level} has changed; a new feature needs a new level"));
            }
            first_open_level = first_open_level.max(level + 1);
        }
    }
    for level in levels_today.keys().filter(|level| **level > first_open_level) {
        found.push(format!("only one level can be open: move the features of level {level} to {first_open_level}"));
    }
    found
}

/// Only the direct successor of the newest frozen release can be under development.
fn may_follow(newest_frozen: Version, version: Version) -> bool {
    let Version(major, minor, patch) = newest_frozen;
    let successors = [Version(major, minor, patch + 1), Version(major, minor + 1, 0), Version(major + 1, 0, 0)];
    version == newest_frozen || successors.contains(&version)
}

/// Whether `version` still has to be written. A frozen release is never replaced.
fn needs_freezing(releases: &BTreeMap<Version, Surface>, version: Version, today: &Surface) -> Result<bool, String> {
    match releases.get(&version) {
        None => Ok(true),
        Some(frozen) if frozen == today => Ok(false),
        Some(_) => Err(format!(
            "{version} is frozen with other lines: raise the version, or delete {FOLDER}/{version} if it was never published"
        )),
    }
}

fn freeze(version: Version, today: &Surface) {
    let folder = root().join(FOLDER).join(version.to_string());
    fs::create_dir(&folder).unwrap();
    for (file, lines) in today {
        fs::write(folder.join(file), lines.join("\n") + "\n").unwrap();
    }
}

#[test]
fn the_product_has_everything_that_was_released() {
    let (releases, today) = (frozen_releases(), Sources::read().surface());
    // The first release to be frozen has nothing to be compared with.
    let found = if releases.is_empty() { Vec::new() } else { breaches(&releases, &today) };
    assert!(found.is_empty(), "the product breaks a release in {FOLDER}:\n{}", found.join("\n"));
    if std::env::var_os("PINGWARD_FREEZE").is_some() {
        match needs_freezing(&releases, Version::current(), &today) {
            Ok(true) => freeze(Version::current(), &today),
            Ok(false) => {}
            Err(why) => panic!("{why}"),
        }
    }
}

#[test]
fn the_version_before_this_one_is_frozen() {
    let (newest, version) = (*frozen_releases().keys().last().unwrap(), Version::current());
    assert!(
        may_follow(newest, version),
        "{version} does not directly follow {newest}, the newest frozen release: run `.ci/generate release` at the \
         commit of the release between them, and add its folder to {FOLDER}"
    );
}
