//! Checks the versions and the users of other people's libraries.

use std::collections::{BTreeMap, BTreeSet};

use test_support::files;
use toml::Value;

use crate::manifests::manifest;
use crate::root;

/// The packages in Cargo.lock by name: their versions, each with the names of its dependencies.
fn locked() -> BTreeMap<String, Vec<(String, BTreeSet<String>)>> {
    let lock = manifest(&root().join("Cargo.lock"));
    let mut all: BTreeMap<String, Vec<(String, BTreeSet<String>)>> = BTreeMap::new();
    for package in lock["package"].as_array().unwrap() {
        let dependencies = package.get("dependencies").and_then(Value::as_array).cloned().unwrap_or_default();
        let names = dependencies.iter().filter_map(Value::as_str);
        let names = names.map(|name| name.split(' ').next().unwrap_or_default().to_string()).collect();
        let version = package["version"].as_str().unwrap().to_string();
        all.entry(package["name"].as_str().unwrap().to_string()).or_default().push((version, names));
    }
    all
}

#[test]
fn banned_crates_are_absent_and_heavy_ones_have_one_user() {
    let deny = manifest(&root().join(".deny.toml"));
    let locked = locked();
    for ban in deny["bans"]["deny"].as_array().unwrap() {
        let name = ban["crate"].as_str().unwrap();
        let Some(wrappers) = ban.get("wrappers").and_then(Value::as_array) else {
            let reason = ban.get("reason").and_then(Value::as_str).unwrap_or_default();
            assert!(!locked.contains_key(name), "{name} is in Cargo.lock: {reason}");
            continue;
        };
        let users = locked.iter().filter(|(_, versions)| versions.iter().any(|(_, uses)| uses.contains(name)));
        for (user, _) in users {
            // The crates of wasmtime may also use each other.
            let allowed = wrappers.iter().any(|wrapper| wrapper.as_str() == Some(user));
            assert!(allowed || user.starts_with("wasmtime"), "{user} uses {name}, but only {wrappers:?} may use it");
        }
    }
}

#[test]
fn settlements_name_the_version_of_the_wasm_engine() {
    let [(version, _)] = locked()["wasmtime"].clone().try_into().expect("Cargo.lock has one version of wasmtime");
    let engine = std::fs::read_to_string(root().join("host/wasm/policy/src/engine.rs")).unwrap();
    assert!(engine.contains(&format!("\"wasmtime {version}\"")), "`engine_name` does not contain wasmtime {version}");
}

/// Any update of utoipa may change these names. Clippy cannot ban them, because utoipa's own macros expand to them.
#[test]
fn the_code_uses_no_private_item_of_utoipa() {
    let sources = ["host", "tests"].into_iter().flat_map(|folder| files(&root().join(folder), ".rs"));
    for path in sources.filter(|path| !path.starts_with(root().join("tests/tidy"))) {
        let text = std::fs::read_to_string(&path).unwrap();
        for name in ["__dev", "__path_"] {
            assert!(
                !text.contains(name),
                "{}: `{name}` is private to utoipa; derive `OpenApi` instead",
                path.display()
            );
        }
    }
}
