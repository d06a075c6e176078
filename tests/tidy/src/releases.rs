//! Everything that a release offers must keep working. `.ci/generate release` freezes it in `tests/tidy/releases/VERSION`,
//! and these tests compare today's product with that folder. A release contains all earlier ones, so only the last is kept.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "a test that fails may panic")]

mod surface;
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fmt, fs};

use surface::{FEATURES, Sources, Surface};

use crate::root;

const FOLDER: &str = "tests/tidy/releases";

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

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

#[derive(Debug, PartialEq)]
struct Release {
    version: Version,
    surface: Surface,
}

impl Release {
    fn last() -> Self {
        Self::read(&root().join(FOLDER))
    }

    /// Reads the only release in `releases`.
    fn read(releases: &Path) -> Self {
        let files = test_support::files(releases, ".txt");
        let name = |path: &Path| path.file_name().unwrap().to_str().unwrap().to_owned();
        let versions: BTreeSet<String> = files.iter().map(|file| name(file.parent().unwrap())).collect();
        assert!(
            versions.len() == 1,
            "{FOLDER} must have only the last release, but has {versions:?}: restore it with git"
        );
        Self {
            version: Version::parse(versions.first().unwrap()),
            surface: files.iter().map(|file| (name(file), read(file).lines().map(String::from).collect())).collect(),
        }
    }

    fn write(&self, releases: &Path) {
        let folder = releases.join(self.version.to_string());
        fs::create_dir_all(&folder).unwrap();
        for (file, lines) in &self.surface {
            fs::write(folder.join(file), lines.join("\n") + "\n").unwrap();
        }
    }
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

/// The error lists each way in which `today` breaks the last release.
fn check_compatibility(last: &Release, today: &Surface) -> Result<(), String> {
    let mut found = Vec::new();
    for (file, lines) in &last.surface {
        let present: BTreeSet<&String> = today[file].iter().collect();
        let lost = lines.iter().filter(|line| !present.contains(line));
        found.extend(lost.map(|line| format!("{file}: `{line}` is gone; restore it")));
    }

    // Stored history replays, and the supers of two releases agree, only while a level keeps its meaning.
    let (frozen_levels, levels_today) = (levels(&last.surface), levels(today));
    for (level, features) in &frozen_levels {
        if levels_today.get(level) != Some(features) {
            found.push(format!("{FEATURES}: level {level} has changed; a new feature needs a new level"));
        }
    }
    let open_level = frozen_levels.keys().max().unwrap() + 1;
    for level in levels_today.keys().filter(|level| **level > open_level) {
        found.push(format!("only one level can be open: move the features of level {level} to {open_level}"));
    }

    if found.is_empty() {
        return Ok(());
    }
    Err(format!("the product breaks the release in {FOLDER}/{}:\n{}", last.version, found.join("\n")))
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
    check_compatibility(&last, &new.surface)?;
    if new.version == last.version {
        return Err(format!(
            "{} is frozen with other lines: raise the version, or revert the commit that froze it if it was never published",
            last.version
        ));
    }

    // The old folder goes last, so that a failed write loses nothing.
    new.write(releases);
    fs::remove_dir_all(releases.join(last.version.to_string())).unwrap();
    Ok(())
}

#[test]
fn the_product_has_everything_that_was_released() {
    let today = Release { version: Version::current(), surface: Sources::read().surface() };
    let result = if std::env::var_os("PINGWARD_FREEZE").is_some() {
        freeze(&root().join(FOLDER), &today)
    } else {
        check_compatibility(&Release::last(), &today.surface)
    };
    result.unwrap_or_else(|why| panic!("{why}"));
}

#[test]
fn the_version_before_this_one_is_frozen() {
    check_version(Release::last().version, Version::current()).unwrap_or_else(|why| panic!("{why}"));
}
