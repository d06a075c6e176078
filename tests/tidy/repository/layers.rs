//! Findings flow in one direction: the parts of a super report them, and only `alerts` and its users read them.

use std::collections::{BTreeMap, BTreeSet};

use test_support::files;
use tidy::root;

use crate::read;

/// The modules that each top module of the super names as `crate::module`, outside its tests and comments.
fn imports() -> BTreeMap<String, BTreeSet<String>> {
    let source = root().join("host/roles/supernode/src");
    let mut all: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();

    for file in files(&source, ".rs").into_iter().filter(|file| !file.ends_with("tests.rs")) {
        let top = file.strip_prefix(&source).unwrap().iter().next().unwrap().to_str().unwrap().trim_end_matches(".rs");
        let text = read(&file);
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();

        let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
        let paths = lines.flat_map(|line| line.split("crate::").skip(1));
        let modules = paths.filter_map(|path| path.split(|c: char| !c.is_ascii_lowercase() && c != '_').next());
        all.entry(top.into()).or_default().extend(modules.filter(|name| *name != top).map(String::from));
    }
    all
}

#[test]
fn the_parts_of_a_super_import_each_other_in_no_circle() {
    let mut left = imports();
    assert!(left["alerts"].contains("checks"));

    while let Some(leaf) = left.keys().find(|name| left[*name].iter().all(|other| !left.contains_key(other))).cloned() {
        left.remove(&leaf);
    }
    assert!(left.is_empty(), "these modules are in a circle, or import one: {left:#?}");
}
