//! Checks which of our crates and folders import each other.

use std::collections::{BTreeMap, BTreeSet};

use toml::{Table, Value};

use crate::manifests::{dependencies, manifest, members, table};
use crate::root;

/// The row of each folder of `host` in the picture of its README. The top row has the smallest number.
fn rows_of_the_picture() -> BTreeMap<String, usize> {
    let page = std::fs::read_to_string(root().join("host/README.md")).unwrap();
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
fn folders_import_only_lower_rows_of_the_picture() {
    let rows = rows_of_the_picture();
    let row_of = |layer: &str| *rows.get(layer).unwrap_or_else(|| panic!("host/README.md has no box for {layer}/"));
    let workspace = manifest(&root().join("Cargo.toml"));
    let shared = &workspace["workspace"]["dependencies"];
    for (folder, manifest) in members() {
        let Some(layer) = layer_of(&folder) else { continue };
        let row = row_of(layer);
        for name in dependencies(&manifest) {
            let Some(used) = shared[&name].get("path").and_then(Value::as_str).and_then(layer_of) else { continue };
            assert!(
                used == layer || row_of(used) > row,
                "{folder} may not import {name}: {used}/ is not below {layer}/ in the picture of host/README.md"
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
        "host/wasm/policy",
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
        "host/wasm/authoring",
        &[
            "kernel",
            "config",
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
    ("host/runtime/probe", &["kernel", "wire"]),
    ("host/runtime/profile", &[]),
    ("host/storage/raft", &["kernel", "wire", "store"]),
    ("host/config", &["kernel"]),
    (
        "host/api",
        &[
            "kernel",
            "wire",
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
            "reward-readings",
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
            "fail2ban-repeat",
            "rpc-ban",
            "check-dns",
        ],
    ),
    ("host/views", &["kernel", "wire", "store", "config", "api"]),
    ("host/runtime/trust", &["kernel", "api", "views"]),
    ("host/runtime/local", &["store", "config"]),
    ("host/runtime/net", &["kernel", "wire", "config", "api", "trust", "local"]),
    ("host/runtime/rest", &["kernel", "wire", "store", "profile", "config", "api", "views", "local", "net"]),
    ("host/runtime/notify", &["kernel", "config", "api", "views", "local", "net", "rest"]),
    ("host/runtime/lifecycle", &["kernel", "store", "config", "api", "local", "net", "rest", "notify"]),
    ("host/runtime/records", &["kernel", "wire", "store", "config", "api", "trust", "views", "local", "net", "rest"]),
    (
        "host/roles/follower",
        &["kernel", "wire", "store", "config", "api", "local", "net", "rest", "notify", "server", "records"],
    ),
    ("host/roles/bootstrap", &["wire", "config", "api", "local", "net", "rest", "server"]),
    ("host/wasm/compiler", &["kernel", "policy", "config", "net"]),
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
            "kernel", "wire", "store", "policy", "probe", "raft", "config", "api", "trust", "views", "local", "net",
            "rest", "notify", "server", "compiler",
        ],
    ),
    (
        "host/routes",
        &["kernel", "wire", "store", "policy", "raft", "config", "api", "trust", "views", "net", "rest", "supernode"],
    ),
    (
        "host/node",
        &[
            "kernel",
            "wire",
            "store",
            "policy",
            "raft",
            "config",
            "api",
            "views",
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
        &[
            "kernel", "wire", "store", "config", "api", "trust", "views", "local", "net", "rest", "notify", "server",
            "follower",
        ],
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
            "trust",
            "views",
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
    ("plugins/reward-readings", &["pingward-sdk"]),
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
    ("plugins/cookbook/fail2ban-repeat", &["pingward-sdk"]),
    ("plugins/cookbook/owner-cap", &["pingward-sdk"]),
    ("plugins/cookbook/work-share", &["pingward-sdk"]),
    ("tests/support", &[]),
    ("tests/support/guests", &["kernel", "policy", "pingward-sdk"]),
    ("tests/support/native", &["kernel", "pingward-sdk"]),
    ("tests/support/steady-time", &[]),
    ("tests/fuzz", &[ANY_HOST_CRATE, "pingward-sdk", "check-http", "check-ntp", "check-dns"]),
    ("tests/tidy", &[]),
    ("tests/support/misbehave", &["pingward-sdk"]),
    (
        "tests/sim",
        &[
            "kernel",
            "wire",
            "store",
            "raft",
            "config",
            "api",
            "views",
            "net",
            "follower",
            "pingward-sdk",
            "ban-strikes",
            "reward-flat",
            "check-http",
        ],
    ),
    ("tests/api", &[ANY_HOST_CRATE]),
    ("tests/nodes", &[ANY_HOST_CRATE]),
    ("tests/end-to-end", &[ANY_HOST_CRATE]),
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
                || ["test-support", "guests", "native", "steady-time", "fuzz", "test-cluster"].contains(&used.as_str());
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
