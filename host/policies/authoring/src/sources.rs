//! Finds a source file that was edited after its component was built.

use std::path::{Path, PathBuf};

use crate::build::Language;

/// Most files and folders that are examined. A component may lie in any large folder that has a manifest.
const MAX_ENTRIES: usize = 10_000;
/// Names that begin like this are hidden, tests, tools or generated.
const IGNORED_PREFIXES: [&str; 5] = [".", "test_", "__pycache__", "componentize_py_", "poll_loop."];
const IGNORED_FOLDERS: [&str; 5] = ["target", "tests", "node_modules", "venv", "wit_world"];

/// A source file of the project in `folder` that is newer than `component`.
///
/// `None` if there is none, or if the folder is no project. The result is only advice, so unreadable files are skipped.
pub fn newer_source(folder: &Path, component: &Path) -> Option<PathBuf> {
    let built = component.metadata().ok().filter(|metadata| metadata.is_file())?.modified().ok()?;
    let language = Language::of(folder).ok()?;
    let is_newer = |path: &Path| path.metadata().and_then(|file| file.modified()).is_ok_and(|edited| edited > built);

    let mut folders = vec![folder.to_owned()];
    let mut remaining = MAX_ENTRIES;
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir().into_iter().flatten().flatten() {
            remaining = remaining.checked_sub(1)?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if IGNORED_FOLDERS.contains(&&*name) || IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                continue;
            }

            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(path);
            } else if is_source(language, &name) && is_newer(&path) {
                return Some(path);
            }
        }
    }
    None
}

fn is_source(language: Language, name: &str) -> bool {
    let endings: &[&str] = match language {
        Language::Rust => &[".rs"],
        Language::C => &[".c", ".h"],
        Language::JavaScript => &[".js", ".mjs", ".ts", ".mts"],
        Language::Python => &[".py"],
    };
    name == language.manifest() || endings.iter().any(|ending| name.ends_with(ending))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn only_an_edit_of_the_source_outdates_a_component() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, time_s| {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            File::create(&path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(time_s)).unwrap();
            path
        };
        let component = write("rule.wasm", 100);
        let newer = || newer_source(folder.path(), &component);

        let source = write("src/lib.rs", 101);
        assert_eq!(newer(), None, "a folder without a manifest is no project");
        write("Cargo.toml", 99);
        assert_eq!(newer(), Some(source));

        write("src/lib.rs", 100);
        for name in ["cases.toml", "README.md", "target/generated.rs", "tests/rounds.rs", ".git/old.rs"] {
            write(name, 101);
        }
        assert_eq!(newer(), None);

        let manifest = write("Cargo.toml", 101);
        assert_eq!(newer(), Some(manifest));
    }
}
