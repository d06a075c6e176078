//! Checks rules of this repository that neither Cargo nor the compiler enforces.

use std::path::PathBuf;

use test_support::files;
use toml::Value;

use crate::manifests::{listed_folders, manifest, members, table};
use crate::root;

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
                assert!(
                    inherited == Some(true) || by_path,
                    "{folder}: {name}: set the version in the root Cargo.toml, and write `{name}.workspace = true` here"
                );
            }
        }
    }
}

/// Clippy reads only the nearest file, so a setting that the kernel's file lacks would not apply there.
#[test]
fn the_kernel_has_all_clippy_settings_and_bans_clocks_and_io() {
    let common = std::fs::read_to_string(root().join(".clippy.toml")).unwrap();
    let kernel = std::fs::read_to_string(root().join("host/kernel/.clippy.toml")).unwrap();
    for line in common.lines().filter(|line| !line.starts_with('#')) {
        assert!(kernel.contains(line), "add this line to host/kernel/.clippy.toml: {line}");
    }
    for path in ["std::time::SystemTime", "jiff::Timestamp::now", "std::fs::File", "std::collections::HashMap"] {
        assert!(kernel.contains(&format!("path = \"{path}\"")), "host/kernel/.clippy.toml must ban {path}");
    }
}

#[test]
fn unsafe_code_is_forbidden_in_every_crate() {
    for (folder, manifest) in members() {
        if folder.starts_with("plugins") || folder == "tests/support/misbehave" {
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
        let has_unsafe_code = ["host/cli", "host/wasm/policy", "host/runtime/profile"].contains(&folder.as_str());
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
