//! Finds the source files of a project, and an edit since its last build.

use std::path::{Path, PathBuf};

use crate::build::{BuildError, Language, read};

/// Most files and folders that are examined. A component may lie in any large folder that has a manifest.
const MAX_ENTRIES: usize = 10_000;
/// Names that begin like this are hidden, tests, tools or generated.
const IGNORED_PREFIXES: [&str; 5] = [".", "test_", "__pycache__", "componentize_py_", "poll_loop."];
const IGNORED_FOLDERS: [&str; 5] = ["target", "tests", "node_modules", "venv", "wit_world"];

/// A source file of the project in `folder` that is newer than `component`. In Rust, that can be a file that the source
/// includes, such as a schema.
///
/// `None` if there is none, or if the folder is no project. The result is only advice, so it is also `None` if
/// the folder cannot be read.
pub fn newer_source(folder: &Path, component: &Path) -> Option<PathBuf> {
    let built = component.metadata().ok().filter(|metadata| metadata.is_file())?.modified().ok()?;
    let language = Language::of(folder).ok()?;
    let (sources, others): (Vec<_>, Vec<_>) =
        files(folder).ok()?.into_iter().partition(|path| is_source(language, path));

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

/// The files of a project and of the folders that it links to, without tests, tools and generated files.
pub(crate) fn files(project: &Path) -> Result<Vec<PathBuf>, BuildError> {
    let mut files = Vec::new();
    let mut folders = vec![project.to_owned()];
    let mut entry_count = 0;
    while let Some(folder) = folders.pop() {
        let folder_error = |source| BuildError::File { path: folder.clone(), source };
        for entry in folder.read_dir().map_err(folder_error)? {
            entry_count += 1;
            if entry_count > MAX_ENTRIES {
                let reason = format!("the folder contains more than {MAX_ENTRIES} files and folders");
                return Err(BuildError::Manifest { dir: project.to_owned(), reason });
            }

            let path = entry.map_err(folder_error)?.path();
            if is_ignored(&path) {
                continue;
            }

            let metadata = path.metadata().map_err(|source| BuildError::File { path: path.clone(), source })?;
            if metadata.is_dir() {
                folders.push(path);
            } else if metadata.is_file() {
                files.push(path);
            }
        }
    }
    files.sort();
    Ok(files)
}

fn is_ignored(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_python_environment = path.join("pyvenv.cfg").exists();
    IGNORED_FOLDERS.contains(&&*name)
        || IGNORED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || is_python_environment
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

    #[test]
    fn a_link_to_nothing_is_an_error() {
        let folder = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("missing", folder.path().join("shared")).unwrap();
        assert!(files(folder.path()).unwrap_err().to_string().contains("shared: "));
    }
}
