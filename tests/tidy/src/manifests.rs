//! Reads the manifests of the workspace.

use std::collections::BTreeSet;
use std::path::Path;

use toml::{Table, Value};

use crate::root;

pub fn manifest(path: &Path) -> Table {
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    text.parse().unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

pub fn table<'a>(value: &'a Table, key: &str) -> Option<&'a Table> {
    value.get(key).and_then(Value::as_table)
}

/// Names of all dependencies in a manifest, including those for builds and tests.
pub fn dependencies(manifest: &Table) -> BTreeSet<String> {
    let kinds = ["dependencies", "dev-dependencies", "build-dependencies"];
    let mut names: BTreeSet<String> =
        kinds.iter().filter_map(|kind| table(manifest, kind)).flat_map(|t| t.keys().cloned()).collect();
    if let Some(targets) = table(manifest, "target") {
        for target in targets.values().filter_map(Value::as_table) {
            names.extend(kinds.iter().filter_map(|kind| table(target, kind)).flat_map(|t| t.keys().cloned()));
        }
    }
    names
}

/// The folders in the workspace's list `members` or `default-members`, with its patterns expanded.
pub fn listed_folders(list: &str) -> BTreeSet<String> {
    let workspace = manifest(&root().join("Cargo.toml"));
    let mut folders = BTreeSet::new();
    for entry in workspace["workspace"][list].as_array().unwrap() {
        let entry = entry.as_str().unwrap();
        if let Some(parent) = entry.strip_suffix("/*") {
            let children = root().join(parent).read_dir().unwrap().map(Result::unwrap);
            let crates = children.filter(|child| child.path().is_dir());
            folders.extend(crates.map(|child| format!("{parent}/{}", child.file_name().display())));
        } else {
            folders.insert(entry.to_owned());
        }
    }
    folders
}

/// The folder and manifest of each crate in the workspace.
pub fn members() -> Vec<(String, Table)> {
    let with_manifest = |folder: String| {
        let manifest = manifest(&root().join(&folder).join("Cargo.toml"));
        (folder, manifest)
    };
    listed_folders("members").into_iter().map(with_manifest).collect()
}
