//! The folders have the entries that the architecture and `.gitattributes` name.

use std::collections::BTreeSet;
use std::path::Path;

use tidy::root;

use crate::{FOLDERS, project_files, read};

/// The names that `ls` prints.
fn visible_entries(folder: &Path) -> BTreeSet<String> {
    let names = folder.read_dir().unwrap().map(|entry| entry.unwrap().file_name().display().to_string());
    names.filter(|name| !name.starts_with('.')).collect()
}

fn visible_folders(parent: &str) -> BTreeSet<String> {
    let parent = root().join(parent);
    visible_entries(&parent).into_iter().filter(|name| parent.join(name).is_dir()).collect()
}

#[test]
fn the_root_folder_has_only_known_entries() {
    let allowed = [FOLDERS.as_slice(), &["Cargo.toml", "Cargo.lock", "LICENSE", "README.md", "target"]].concat();
    for name in visible_entries(&root()) {
        assert!(allowed.contains(&name.as_str()), "{name} does not belong in the root folder");
    }
}

#[test]
fn the_map_of_host_shows_its_folders() {
    let page = read(&root().join("host/README.md"));
    let (_, after) = page.split_once("```text\n").unwrap();
    let (picture, _) = after.split_once("```").unwrap();
    let words = picture.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '/');
    // A name may stand in the border of a box.
    let folders = words.filter_map(|word| word.trim_matches('-').strip_suffix('/'));
    let shown: BTreeSet<String> = folders.filter(|name| !["", "host"].contains(name)).map(String::from).collect();
    assert_eq!(shown, visible_folders("host"), "the picture must show each folder of host as `name/`");
}

#[test]
fn the_map_of_tests_names_their_folders() {
    let page = read(&root().join("tests/README.md"));
    for name in visible_folders("tests").union(&visible_folders("tests/support")).filter(|name| *name != "src") {
        assert!(page.contains(&format!("[`{name}`]")), "add `{name}` to tests/README.md");
    }
}

#[test]
fn the_architecture_names_every_crate_of_host() {
    let page = read(&root().join("host/docs/internals/architecture.md"));
    for part in visible_folders("host") {
        let folder = root().join("host").join(&part);
        if folder.join("Cargo.toml").exists() {
            continue;
        }
        for name in visible_entries(&folder).iter().filter(|name| folder.join(name).join("Cargo.toml").exists()) {
            let is_named = page.contains(&format!("`{name}`")) || page.contains(&format!("`{part}/{name}`"));
            assert!(is_named, "add `{part}/{name}` to the crates in host/docs/internals/architecture.md");
        }
    }
}

/// Compares only the text before the first star and after the last one, which is enough to notice a move.
fn is_match(pattern: &str, path: &str) -> bool {
    match (pattern.split_once('*'), pattern.rsplit_once('*')) {
        (Some((start, _)), Some((_, end))) => path.starts_with(start) && path.ends_with(end),
        _ => path == pattern,
    }
}

#[test]
fn every_pattern_of_the_git_attributes_matches_a_file() {
    let files = project_files("");
    let paths: Vec<&str> = files.iter().map(|file| file.strip_prefix(root()).unwrap().to_str().unwrap()).collect();
    let text = read(&root().join(".gitattributes"));
    for pattern in text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_whitespace().next())
    {
        assert!(paths.iter().any(|path| is_match(pattern, path)), "{pattern} in .gitattributes matches no file");
    }
}
