//! Finds the source files of a project, and an edit since its last build.

use std::path::{Path, PathBuf};

use crate::build::{Language, read};

/// Most files and folders that are examined. A component may lie in any large folder that has a manifest.
const MAX_ENTRIES: usize = 10_000;
/// Names that begin like this are hidden, tests, tools or generated.
const IGNORED_PREFIXES: [&str; 5] = [".", "test_", "__pycache__", "componentize_py_", "poll_loop."];
const IGNORED_FOLDERS: [&str; 5] = ["target", "tests", "node_modules", "venv", "wit_world"];

/// A source file of the project in `folder` that is newer than `component`. In Rust, that can be a file that the source
/// includes, such as a schema.
///
/// `None` if there is none, or if the folder is no project. The result is only advice, so unreadable files are skipped.
pub fn newer_source(folder: &Path, component: &Path) -> Option<PathBuf> {
    let built = component.metadata().ok().filter(|metadata| metadata.is_file())?.modified().ok()?;
    let language = Language::of(folder).ok()?;
    let (sources, others): (Vec<_>, Vec<_>) = files(folder).into_iter().partition(|path| is_source(language, path));

    let mut candidates = sources.clone();
    if language == Language::Rust {
        let included: Vec<String> = sources.iter().flat_map(|path| included_names(path)).collect();
        candidates.extend(others.into_iter().filter(|path| included.iter().any(|name| path.ends_with(name))));
    }
    candidates
        .into_iter()
        .find(|path| path.metadata().and_then(|file| file.modified()).is_ok_and(|edited| edited > built))
}

/// The names of the files in the calls of `include_str!` and `include_bytes!`, without their folders.
fn included_names(source: &Path) -> Vec<String> {
    let text = read(source).unwrap_or_default();
    let calls = text.split("include_str!").skip(1).chain(text.split("include_bytes!").skip(1));
    calls.filter_map(|call| call.split('"').nth(1)?.rsplit('/').next()).map(String::from).collect()
}

/// The files of a project, without tests, tools and generated files.
pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    let mut remaining = MAX_ENTRIES;
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir().into_iter().flatten().flatten().take(remaining) {
            remaining -= 1;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if IGNORED_FOLDERS.contains(&&*name) || IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
                continue;
            }

            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(entry.path());
            } else {
                files.push(entry.path());
            }
        }
    }
    files.sort();
    files
}

fn is_source(language: Language, path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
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

        let schema = write("schema.json", 101);
        assert_eq!(newer(), None);
        fs::write(folder.path().join("src/lib.rs"), r#"const SCHEMA: &str = include_str!("../schema.json");"#).unwrap();
        File::open(folder.path().join("src/lib.rs")).unwrap().set_modified(UNIX_EPOCH).unwrap();
        assert_eq!(newer(), Some(schema));

        let manifest = write("Cargo.toml", 101);
        assert_eq!(newer(), Some(manifest));
    }
}
