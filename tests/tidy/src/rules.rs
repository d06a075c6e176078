//! Checks rules of this repository that neither Cargo nor the compiler enforces.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, reason = "a test that fails may panic")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use test_support::files;
use toml::{Table, Value};

use crate::root;

fn manifest(path: &Path) -> Table {
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    text.parse().unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn table<'a>(value: &'a Table, key: &str) -> Option<&'a Table> {
    value.get(key).and_then(Value::as_table)
}

/// Names of all dependencies in a manifest, including those for builds and tests.
fn dependencies(manifest: &Table) -> BTreeSet<String> {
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
fn listed_folders(list: &str) -> BTreeSet<String> {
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
fn members() -> Vec<(String, Table)> {
    let with_manifest = |folder: String| {
        let manifest = manifest(&root().join(&folder).join("Cargo.toml"));
        (folder, manifest)
    };
    listed_folders("members").into_iter().map(with_manifest).collect()
}

/// The row of each folder of `host` in the architecture's picture. The top row has the smallest number.
fn rows_of_the_picture() -> BTreeMap<String, usize> {
    let page = std::fs::read_to_string(root().join("host/docs/internals/architecture.md")).unwrap();
    let picture = page.split("```").nth(1).unwrap();
    let mut rows = BTreeMap::new();
    // A border begins each row of boxes.
    for (row, text) in picture.split("\n+-").enumerate() {
        let words = text.lines().filter(|line| line.starts_with('|')).flat_map(str::split_whitespace);
        rows.extend(words.filter_map(|word| word.strip_suffix('/')).map(|folder| (folder.to_owned(), row)));
    }
    rows
}

/// The folder of `host` that contains a crate; `None` for plugins and tests.
fn layer_of(crate_folder: &str) -> Option<&str> {
    crate_folder.strip_prefix("host/")?.split('/').next()
}

/// This also holds for the dependencies of tests and build scripts.
#[test]
fn folders_import_only_lower_rows_of_the_architectures_picture() {
    let rows = rows_of_the_picture();
    let row_of = |layer: &str| *rows.get(layer).unwrap_or_else(|| panic!("architecture.md has no box for {layer}/"));
    let workspace = manifest(&root().join("Cargo.toml"));
    let shared = &workspace["workspace"]["dependencies"];
    for (folder, manifest) in members() {
        let Some(layer) = layer_of(&folder) else { continue };
        let row = row_of(layer);
        for name in dependencies(&manifest) {
            let Some(used) = shared[&name].get("path").and_then(Value::as_str).and_then(layer_of) else { continue };
            assert!(
                used == layer || row_of(used) > row,
                "{folder} may not import {name}: {used}/ is not below {layer}/ in the picture of architecture.md"
            );
        }
    }
}

const ANY_HOST_CRATE: &str = "host/*";

/// The crates of this workspace that each crate may import, as folder and names. This is narrower than the layers: a
/// validator may not import Raft, for example.
const MAY_IMPORT: &[(&str, &[&str])] = &[
    ("host/kernel", &[]),
    ("host/wire/generator", &[]),
    ("host/wire", &["kernel"]),
    ("host/storage/store", &["kernel"]),
    (
        "host/policies/sandbox",
        &[
            "kernel",
            "pingward-sdk",
            "reward-flat",
            "ban-strikes",
            "sign-basic",
            "ntp-pool",
            "cosmos-window",
            "storj-online",
            "ripe-atlas",
            "solana-tvc",
            "oxen-credit",
            "lido-csm",
            "tor-flags",
            "my-check",
            "check-http",
            "check-tcp",
            "check-ntp",
            "check-dns",
            "rpc-lag",
            "rpc-ban",
            "network-share",
        ],
    ),
    (
        "host/policies/authoring",
        &[
            "kernel",
            "policy",
            "pingward-sdk",
            "my-ban-rule",
            "my-reward-rule",
            "my-signing-rule",
            "my-check",
            "cosmos-window",
            "ripe-atlas",
        ],
    ),
    ("host/policies/probe", &["kernel", "wire"]),
    ("host/runtime/profile", &[]),
    ("host/storage/raft", &["kernel", "wire", "store"]),
    ("host/config", &["kernel"]),
    (
        "host/api",
        &[
            "kernel",
            "wire",
            "store",
            "config",
            "pingward-sdk",
            "reward-flat",
            "ban-strikes",
            "sign-basic",
            "sign-quota",
            "check-http",
            "check-tcp",
            "check-ntp",
            "reward-table",
            "tor-flags",
            "solana-tvc",
            "ripe-atlas",
            "network-share",
            "owner-cap",
            "work-share",
            "rpc-lag",
            "ban-uptime",
            "ntp-pool",
            "cosmos-window",
            "storj-online",
            "oxen-credit",
            "lido-csm",
            "rpc-ban",
            "check-dns",
        ],
    ),
    ("host/runtime/local", &["store", "config"]),
    ("host/runtime/net", &["kernel", "wire", "config", "api", "local"]),
    ("host/runtime/rest", &["kernel", "wire", "store", "profile", "config", "api", "local", "net"]),
    ("host/runtime/notify", &["kernel", "config", "api", "local", "net", "rest"]),
    ("host/runtime/server", &["kernel", "store", "config", "api", "local", "net", "rest", "notify"]),
    ("host/runtime/records", &["kernel", "wire", "store", "config", "api", "local", "net", "rest"]),
    (
        "host/roles/follower",
        &["kernel", "wire", "store", "config", "api", "local", "net", "rest", "notify", "server", "records"],
    ),
    ("host/roles/bootstrap", &["wire", "config", "api", "local", "net", "rest", "server"]),
    ("host/policies/setup", &["kernel", "policy", "config", "net"]),
    (
        "host/roles/validator",
        &[
            "kernel", "wire", "store", "policy", "config", "api", "local", "net", "notify", "rest", "server",
            "records", "compiler",
        ],
    ),
    (
        "host/roles/supernode",
        &[
            "kernel", "wire", "store", "policy", "probe", "raft", "config", "api", "local", "net", "rest", "notify",
            "server", "compiler",
        ],
    ),
    (
        "host/roles/super-routes",
        &["kernel", "wire", "store", "policy", "raft", "config", "api", "net", "rest", "supernode"],
    ),
    (
        "host/roles/node",
        &[
            "kernel",
            "wire",
            "store",
            "policy",
            "raft",
            "config",
            "api",
            "local",
            "net",
            "rest",
            "notify",
            "server",
            "records",
            "follower",
            "bootstrap",
            "compiler",
            "validator",
            "supernode",
            "routes",
        ],
    ),
    (
        "host/commands",
        &["kernel", "wire", "store", "config", "api", "local", "net", "rest", "notify", "server", "follower"],
    ),
    ("host/follower-cli", &["kernel", "config", "net", "follower", "supernode", "node", "commands"]),
    (
        "host/cli",
        &[
            "kernel",
            "store",
            "policy",
            "authoring",
            "probe",
            "profile",
            "raft",
            "config",
            "api",
            "local",
            "net",
            "rest",
            "server",
            "records",
            "follower",
            "compiler",
            "validator",
            "supernode",
            "node",
            "commands",
        ],
    ),
    ("plugins/sdk", &[]),
    ("plugins/reward-flat", &["pingward-sdk"]),
    ("plugins/ban-strikes", &["pingward-sdk"]),
    ("plugins/reward-table", &["pingward-sdk"]),
    ("plugins/ban-uptime", &["pingward-sdk"]),
    ("plugins/sign-basic", &["pingward-sdk"]),
    ("plugins/sign-quota", &["pingward-sdk"]),
    ("plugins/check-http", &["pingward-sdk"]),
    ("plugins/check-tcp", &["pingward-sdk"]),
    ("plugins/check-ntp", &["pingward-sdk"]),
    ("plugins/templates/ban-rust", &["pingward-sdk"]),
    ("plugins/templates/reward-rust", &["pingward-sdk"]),
    ("plugins/templates/signing-rust", &["pingward-sdk"]),
    ("plugins/templates/check-rust", &["pingward-sdk"]),
    ("plugins/cookbook/ntp-pool", &["pingward-sdk"]),
    ("plugins/cookbook/cosmos-window", &["pingward-sdk"]),
    ("plugins/cookbook/storj-online", &["pingward-sdk"]),
    ("plugins/cookbook/ripe-atlas", &["pingward-sdk"]),
    ("plugins/cookbook/solana-tvc", &["pingward-sdk"]),
    ("plugins/cookbook/oxen-credit", &["pingward-sdk"]),
    ("plugins/cookbook/lido-csm", &["pingward-sdk"]),
    ("plugins/cookbook/tor-flags", &["pingward-sdk"]),
    ("plugins/cookbook/check-dns", &["pingward-sdk"]),
    ("plugins/cookbook/rpc-lag", &["pingward-sdk"]),
    ("plugins/cookbook/rpc-ban", &["pingward-sdk"]),
    ("plugins/cookbook/network-share", &["pingward-sdk"]),
    ("plugins/cookbook/owner-cap", &["pingward-sdk"]),
    ("plugins/cookbook/work-share", &["pingward-sdk"]),
    ("tests/support", &[]),
    ("tests/steady-time", &[]),
    ("tests/fuzz", &[ANY_HOST_CRATE, "pingward-sdk", "check-http", "check-ntp", "check-dns"]),
    ("tests/tidy", &[]),
    ("tests/misbehave", &["pingward-sdk"]),
    ("tests/sim", &["kernel", "wire", "store", "raft", "config", "api", "net", "follower"]),
    ("tests/api", &[ANY_HOST_CRATE]),
    ("tests/cluster", &[ANY_HOST_CRATE]),
    ("tests/bench", &[ANY_HOST_CRATE, "pingward-sdk", "reward-flat", "ban-strikes"]),
];

#[test]
fn crates_import_only_the_crates_listed_for_them() {
    let members = members();
    // Manifests refer to the crates of this workspace by short names, which are not the names of their packages.
    let workspace = manifest(&root().join("Cargo.toml"));
    let shared = workspace["workspace"]["dependencies"].as_table().unwrap().iter();
    let workspace_crates: BTreeSet<String> =
        shared.filter(|(_, value)| value.get("path").is_some()).map(|(name, _)| name.clone()).collect();
    assert!(workspace_crates.len() > 10, "{workspace_crates:?}");
    for (folder, manifest) in &members {
        let (_, allowed) = MAY_IMPORT
            .iter()
            .find(|(crate_folder, _)| crate_folder == folder)
            .unwrap_or_else(|| panic!("{folder} is missing in MAY_IMPORT of tests/tidy"));
        for used in dependencies(manifest).intersection(&workspace_crates) {
            let is_of_host =
                workspace["workspace"]["dependencies"][used]["path"].as_str().unwrap().starts_with("host/");
            let is_allowed = allowed.contains(&used.as_str())
                || is_of_host && allowed.contains(&ANY_HOST_CRATE)
                || ["test-support", "steady-time", "fuzz", "test-cluster"].contains(&used.as_str());
            assert!(is_allowed, "{folder} may not import {used}: see MAY_IMPORT in tests/tidy");
        }
    }
    // The host may use plugins as crates only in its tests, which compare them with their components and their docs.
    for (folder, manifest) in members.iter().filter(|(folder, _)| folder.starts_with("host/")) {
        for used in table(manifest, "dependencies").into_iter().flat_map(Table::keys) {
            let path = workspace["workspace"]["dependencies"].get(used).and_then(|entry| entry.get("path")?.as_str());
            assert!(!path.is_some_and(|path| path.starts_with("plugins/")), "{folder} may use {used} only in tests");
        }
    }
}

#[test]
fn cargo_run_starts_pingward() {
    let members = members();
    let defaults = members.iter().filter_map(|(_, manifest)| table(manifest, "package")?.get("default-run")?.as_str());
    assert_eq!(defaults.collect::<Vec<_>>(), ["pingward"], "the README needs exactly one `default-run`");
}

/// Otherwise `cargo test` builds that crate a second time after `cargo run`, and also all crates above it.
#[test]
fn the_benchmarks_turn_on_every_feature_that_tests_turn_on() {
    let features = |entry: &Value| entry.get("features").and_then(Value::as_array).cloned().unwrap_or_default();
    let (workspace, bench) = (manifest(&root().join("Cargo.toml")), manifest(&root().join("tests/bench/Cargo.toml")));
    for (folder, manifest) in members() {
        let entries = table(&manifest, "dev-dependencies").into_iter().flatten();
        for (name, entry) in
            entries.filter(|(name, _)| workspace["workspace"]["dependencies"][*name].get("path").is_some())
        {
            let shared = bench["dependencies"].get(name).map(features).unwrap_or_default();
            let missing = features(entry).into_iter().find(|feature| !shared.contains(feature));
            assert_eq!(missing, None, "{folder} uses this feature of {name}: add it in tests/bench/Cargo.toml");
        }
    }
}

#[test]
fn a_library_without_a_test_program_has_no_tests() {
    for (folder, manifest) in members() {
        if table(&manifest, "lib").and_then(|lib| lib.get("test")?.as_bool()) == Some(false) {
            for path in files(&root().join(&folder).join("src"), ".rs") {
                let has_tests = std::fs::read_to_string(&path).unwrap().contains("#[cfg(test)]");
                assert!(!has_tests, "{} has tests: remove `test = false` from {folder}/Cargo.toml", path.display());
            }
        }
    }
}

#[test]
fn the_owners_program_needs_neither_webassembly_nor_raft() {
    let members: BTreeMap<String, Table> = members().into_iter().collect();
    let workspace = manifest(&root().join("Cargo.toml"));
    let (mut pending, mut needed) = (vec!["host/follower-cli"], BTreeSet::new());
    while let Some(folder) = pending.pop() {
        for name in table(&members[folder], "dependencies").unwrap().keys().filter(|name| needed.insert(*name)) {
            pending.extend(workspace["workspace"]["dependencies"][name].get("path").and_then(Value::as_str));
        }
    }
    let needs = |name: &str| needed.contains(&name.to_owned());
    assert!(needs("redb") && !needs("wasmtime") && !needs("openraft"), "{needed:?}");
}

/// The other folders of the kernel add rows and methods to `State`, so they import each other.
#[test]
fn the_kernels_base_imports_no_other_folder_and_none_imports_replay() {
    let kernel = root().join("host/kernel/src");
    for path in files(&kernel, ".rs") {
        let folder =
            path.strip_prefix(&kernel).unwrap().iter().next().unwrap().to_str().unwrap().trim_end_matches(".rs");
        let text = std::fs::read_to_string(&path).unwrap();
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        for used in code.flat_map(|line| line.split("crate::").skip(1)) {
            let is_allowed = if folder == "base" {
                used.starts_with("base") || used.starts_with("named_enum!")
            } else {
                folder == "replay" || !used.starts_with("replay")
            };
            assert!(is_allowed, "{} may not use crate::{used}", path.display());
        }
    }
}

#[test]
fn cargo_test_leaves_out_only_the_generator_and_the_examples() {
    let left_out = ["host/wire/generator", "plugins/templates/", "plugins/cookbook/"];
    let mut expected = listed_folders("members");
    expected.retain(|folder| !left_out.iter().any(|start| folder.starts_with(start)));
    assert_eq!(listed_folders("default-members"), expected, "correct `default-members` in Cargo.toml");
}

#[test]
fn every_crate_inherits_lints_and_versions_from_the_workspace() {
    for (folder, manifest) in members() {
        let lints = table(&manifest, "lints").and_then(|t| t.get("workspace")).and_then(Value::as_bool);
        // Templates are copied to projects outside this workspace, which cannot inherit its lints.
        if !folder.starts_with("plugins/templates/") {
            assert_eq!(lints, Some(true), "{folder}: add [lints] workspace = true");
        }
        for kind in ["dependencies", "dev-dependencies", "build-dependencies"] {
            for (name, value) in table(&manifest, kind).into_iter().flatten() {
                let inherited = value.as_table().and_then(|t| t.get("workspace")).and_then(Value::as_bool);
                let by_path = folder.starts_with("plugins") && value.as_table().is_some_and(|t| t.contains_key("path"));
                // A crate cannot switch off the default features of an inherited entry, and these two need std.
                let without_std = folder == "host/kernel" && ["serde", "serde_json"].contains(&name.as_str());
                assert!(
                    inherited == Some(true) || by_path || without_std,
                    "{folder}: {name}: set the version in the root Cargo.toml, and write `{name}.workspace = true` here"
                );
            }
        }
    }
}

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
fn the_wasm_engine_has_all_security_fixes() {
    // Before 48.0.11, code that the compiler moved out of branches used no fuel, so fuel did not limit a policy.
    // Version 48 has long-term support.
    let [(version, _)] = locked()["wasmtime"].clone().try_into().expect("Cargo.lock has one version of wasmtime");
    let parts: Vec<u64> = version.split('.').map(|part| part.parse().unwrap()).collect();
    assert!(
        parts[0] == 48 && (parts[1], parts[2]) >= (0, 11),
        "wasmtime {version} is older than 48.0.11, or not version 48"
    );
    let engine = std::fs::read_to_string(root().join("host/policies/sandbox/src/engine.rs")).unwrap();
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

#[test]
fn unsafe_code_is_forbidden_in_every_crate() {
    for (folder, manifest) in members() {
        if folder.starts_with("plugins") || folder == "tests/misbehave" {
            // Plugins cannot forbid unsafe code, because their generated bindings and the allocator of the SDK need it.
            continue;
        }
        let library =
            manifest.get("lib").and_then(|lib| lib.get("path")).and_then(Value::as_str).unwrap_or("src/lib.rs");
        let path = root().join(&folder).join(library);
        let path = if path.exists() { path } else { root().join(&folder).join("src/main.rs") };
        let head = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        // The generated bindings of wasmtime allow unsafe code for themselves, which `forbid` would prevent. Profiles
        // need a signal handler and an allocator, and the program sets an option of its allocator.
        let has_unsafe_code = ["host/cli", "host/policies/sandbox", "host/runtime/profile"].contains(&folder.as_str());
        let level = if has_unsafe_code { "deny" } else { "forbid" };
        let wanted = format!("#![{level}(unsafe_code)]");
        assert!(head.contains(&wanted), "{}: add {wanted} at the start", path.display());
    }
}

#[test]
fn commands_read_input_with_a_limit() {
    let unlimited = ["fs::read(", "fs::read_to_string(", ".read_to_string(", ".read_line(", ".read_until("];
    for path in
        ["cli", "commands", "config"].iter().flat_map(|name| files(&root().join("host").join(name).join("src"), ".rs"))
    {
        let name = path.strip_prefix(root()).unwrap().to_str().unwrap();
        if name.contains("test") || name.ends_with("config/src/input.rs") {
            continue;
        }
        let text = std::fs::read_to_string(&path).unwrap();
        let code = text.split("mod tests {").next().unwrap();
        let found =
            code.lines().find(|line| unlimited.iter().any(|call| line.contains(call)) && !line.contains("\"/proc/"));
        assert_eq!(found, None, "{name}: read it with `config::input`");
    }
}

#[test]
fn every_metric_is_updated() {
    let parts = ["host/runtime/", "host/roles/"];
    let crates = members().into_iter().filter(|(folder, _)| parts.iter().any(|part| folder.starts_with(part)));
    let (metrics, sources): (Vec<PathBuf>, Vec<PathBuf>) = crates
        .flat_map(|(folder, _)| files(&root().join(folder).join("src"), ".rs"))
        .partition(|path| path.ends_with("src/metrics.rs"));
    let read = |paths: Vec<PathBuf>| paths.into_iter().map(|path| std::fs::read_to_string(path).unwrap());
    let mut fields = Vec::new();
    for text in read(metrics) {
        for body in text.split("Metrics {\n").skip(1).filter_map(|rest| rest.split("\n}").next()) {
            let lines = body.lines().filter_map(|line| line.strip_prefix("    pub ")?.split_once(": "));
            let metrics = lines.filter(|(_, kind)| ["Counter,", "Gauge,", "Histogram,"].contains(kind));
            fields.extend(metrics.map(|(field, _)| field.to_owned()));
        }
    }
    assert!(fields.len() > 15, "the structs have public metrics: {fields:?}");
    let sources: Vec<String> = read(sources).collect();
    for field in fields {
        let is_updated = sources
            .iter()
            .any(|source| source.match_indices(&field).any(|(at, _)| source[..at].trim_end().ends_with('.')));
        assert!(is_updated, "metrics.{field} is exported, but no code updates it");
    }
}
