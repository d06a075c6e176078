//! Finds the compiled packages that cargo may wrongly take for fresh.
//!
//! Cargo compiles a local package again only if one of its files is newer than the last build. It misses a file that
//! `mv`, `cp -p` or `tar` has put back, and another project of the same name. So the target folder has a record of the
//! files that were compiled there. After an ordinary edit the record leaves the decision to cargo, which is faster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use kernel::Digest;
use serde::{Deserialize, Serialize};

use crate::build::BuildError;

const RECORD_FILE: &str = "sources.json";
const LOCK_FILE: &str = "sources.lock";
/// Backup programs skip a folder with this file. Cargo writes it only into a target folder that cargo has created.
const CACHE_TAG: (&str, &str) = ("CACHEDIR.TAG", "Signature: 8a477f597d28d172789f06886806bc55\n");

/// A package that comes from a folder, and not from a registry or from git.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LocalPackage {
    pub name: String,
    pub folder: PathBuf,
}

impl LocalPackage {
    /// Reads a line of `cargo tree`, such as `rates v0.1.0 (/home/ada/rates)`. `None` for other packages.
    pub(super) fn parse(line: &str) -> Option<Self> {
        let (name, rest) = line.trim_end_matches(" (*)").split_once(' ')?;
        let folder = rest.get(rest.find("(/")? + 1..)?.strip_suffix(')')?;
        Some(Self { name: name.into(), folder: folder.into() })
    }
}

#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct FileState {
    digest: String,
    modified: SystemTime,
}

impl FileState {
    /// `None` if the file cannot be read, which makes its packages count as stale.
    fn of(path: &Path) -> Option<Self> {
        let modified = path.metadata().ok()?.modified().ok()?;
        Some(Self { digest: Digest::of(&fs::read(path).ok()?).to_string(), modified })
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Record {
    /// The packages whose compiled code cargo judges correctly.
    trusted: BTreeSet<LocalPackage>,
    /// All files that were compiled into these packages.
    files: BTreeMap<PathBuf, FileState>,
}

impl Record {
    /// `None` if the record is missing or damaged, or if a file has changed in a way that cargo can miss.
    fn read_if_valid(path: &Path) -> Option<Self> {
        let written = path.metadata().ok()?.modified().ok()?;
        let mut record: Self = serde_json::from_slice(&fs::read(path).ok()?).ok()?;

        for (file, recorded) in &mut record.files {
            let current = FileState::of(file)?;
            if current != *recorded && current.modified <= written {
                return None;
            }
            *recorded = current;
        }
        Some(record)
    }
}

/// A target folder that no other build of a policy uses until this value is dropped.
pub(super) struct TargetFolder {
    record_path: PathBuf,
    record: Record,
    _lock: File,
}

impl TargetFolder {
    /// Waits for other builds in the folder.
    pub(super) fn lock(folder: &Path) -> Result<Self, BuildError> {
        let lock = create_and_lock(folder).map_err(|source| BuildError::File { path: folder.to_path_buf(), source })?;

        // An empty record trusts no package, which costs only time.
        let record_path = folder.join(RECORD_FILE);
        let record = Record::read_if_valid(&record_path).unwrap_or_default();
        Ok(Self { record_path, record, _lock: lock })
    }

    /// Returns the names of the packages whose compiled code must be deleted before the build.
    ///
    /// A failed or interrupted build does not tell which files it has read. So no package of the build is trusted until
    /// [`Self::finish_build`].
    pub(super) fn begin_build(&mut self, packages: &[LocalPackage]) -> Result<BTreeSet<String>, BuildError> {
        let stale = packages.iter().filter(|package| !self.record.trusted.contains(*package));
        let stale = stale.map(|package| package.name.clone()).collect();

        self.record.trusted.retain(|trusted| packages.iter().all(|package| package.name != trusted.name));
        self.save()?;
        Ok(stale)
    }

    /// Records a successful build. `dep_info` is the text of cargo's `.d` file for the module.
    pub(super) fn finish_build(&mut self, packages: &[LocalPackage], dep_info: &str) -> Result<(), BuildError> {
        let states = listed_files(dep_info).into_iter().map(|file| FileState::of(&file).map(|state| (file, state)));
        let Some(states) = states.collect::<Option<Vec<_>>>() else { return Ok(()) };
        self.record.files.extend(states);

        // A build script can read files that cargo does not list.
        let without_script = packages.iter().filter(|package| !package.folder.join("build.rs").exists());
        self.record.trusted.extend(without_script.cloned());
        self.save()
    }

    fn save(&self) -> Result<(), BuildError> {
        let json = serde_json::to_vec(&self.record).map_err(io::Error::other);
        let written = json.and_then(|json| fs::write(&self.record_path, json));
        written.map_err(|source| BuildError::File { path: self.record_path.clone(), source })
    }
}

fn create_and_lock(folder: &Path) -> io::Result<File> {
    fs::create_dir_all(folder)?;
    let file = File::create(folder.join(LOCK_FILE))?;
    file.lock()?;
    fs::write(folder.join(CACHE_TAG.0), CACHE_TAG.1)?;
    Ok(file)
}

/// Reads a rule such as `pay.wasm: /src/lib.rs /my\ rates/lib.rs`.
fn listed_files(dep_info: &str) -> Vec<PathBuf> {
    // No path contains a zero byte, so it can stand for an escaped space.
    let rule = dep_info.trim_end().replace("\\ ", "\0");
    rule.split(' ').skip(1).map(|file| file.replace('\0', " ").into()).collect()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    const OLD: Duration = Duration::from_secs(100);
    /// Later than any record.
    const NEW: Duration = Duration::from_secs(4_000_000_000);

    /// A package with one file, and a target folder.
    struct Fixture {
        folder: tempfile::TempDir,
        packages: [LocalPackage; 1],
    }

    impl Fixture {
        fn built() -> Self {
            let folder = tempfile::tempdir().unwrap();
            let packages = [LocalPackage { name: "pay".into(), folder: folder.path().into() }];
            let fixture = Self { folder, packages };
            fixture.write("one", OLD);
            assert!(fixture.build_is_clean());
            fixture
        }

        fn write(&self, text: &str, time: Duration) {
            let path = self.folder.path().join("lib.rs");
            fs::write(&path, text).unwrap();
            File::open(path).unwrap().set_modified(UNIX_EPOCH + time).unwrap();
        }

        fn lock(&self) -> TargetFolder {
            TargetFolder::lock(&self.folder.path().join("target")).unwrap()
        }

        /// Whether a successful build has to delete the package first.
        fn build_is_clean(&self) -> bool {
            let mut target = self.lock();
            let stale = target.begin_build(&self.packages).unwrap();
            let dep_info = format!("pay.wasm: {}\n", self.folder.path().join("lib.rs").display());
            target.finish_build(&self.packages, &dep_info).unwrap();
            stale.contains("pay")
        }
    }

    #[test]
    fn only_a_change_that_cargo_can_miss_needs_a_clean_build() {
        let fixture = Fixture::built();
        assert!(!fixture.build_is_clean());

        fixture.write("two", OLD);
        assert!(fixture.build_is_clean(), "the file has another text, but its size and time");
        fixture.write("six", NEW);
        assert!(!fixture.build_is_clean());
        fixture.write("two", OLD);
        assert!(fixture.build_is_clean(), "the file is restored");
        assert!(!fixture.build_is_clean());
    }

    #[test]
    fn a_failed_build_or_a_damaged_record_needs_a_clean_build() {
        let fixture = Fixture::built();
        assert!(fixture.lock().begin_build(&fixture.packages).unwrap().is_empty());
        assert!(fixture.build_is_clean());

        fs::write(fixture.folder.path().join("target").join(RECORD_FILE), "{").unwrap();
        assert!(fixture.build_is_clean());
    }

    #[test]
    fn a_package_of_the_same_name_replaces_the_trusted_one() {
        let fixture = Fixture::built();
        let other = [LocalPackage { name: "pay".into(), folder: "/other".into() }];
        assert!(fixture.lock().begin_build(&other).unwrap().contains("pay"));
        assert!(fixture.build_is_clean());
    }

    #[test]
    fn a_package_with_a_build_script_is_never_trusted() {
        let fixture = Fixture::built();
        fs::write(fixture.folder.path().join("build.rs"), "").unwrap();
        fixture.build_is_clean();
        assert!(fixture.build_is_clean());
    }

    #[test]
    fn paths_from_cargo_may_have_spaces() {
        assert_eq!(listed_files("/a\\ b/pay.wasm: /a\\ b/lib.rs /c.rs\n"), ["/a b/lib.rs", "/c.rs"].map(PathBuf::from));

        let local = LocalPackage { name: "rates".into(), folder: "/a (b)/rates".into() };
        assert_eq!(LocalPackage::parse("rates v0.1.0 (proc-macro) (/a (b)/rates) (*)"), Some(local));
        for line in ["syn v2.0.1 (*)", "derive v1.0.0 (proc-macro)", "rates v0.1.0 (https://example.org/rates#1f)"] {
            assert_eq!(LocalPackage::parse(line), None);
        }
    }
}
