//! Compiles every built-in policy, and reads those of all releases. Both take too long for the quick tests.

use std::process::Command;

use cluster::kit::{repository, repository_file, run_ok};
use kernel::Digest;

/// `None` if the clone lacks the commit.
fn git(arguments: &[&str]) -> Option<Vec<u8>> {
    let output = Command::new("git").args(arguments).current_dir(repository()).output().unwrap();
    output.status.success().then_some(output.stdout)
}

#[test]
fn every_builtin_is_admitted_with_the_defaults_under_its_own_name() {
    let folder = tempfile::tempdir().unwrap();
    for builtin in &config::builtin::ALL {
        let component = format!("builtin:{}", builtin.name);
        run_ok(folder.path(), &["policy", "check", &component]);
        let inspected = run_ok(folder.path(), &["policy", "inspect", &component, "-o", "json"]);
        let inspected: serde_json::Value = serde_json::from_str(&inspected).unwrap();
        assert_eq!(inspected["describes"]["name"], builtin.name);
        assert_eq!(inspected["slot"], builtin.slot.name());
    }
}

#[test]
fn every_released_builtin_is_known_by_its_digest() {
    let releases = std::fs::read_to_string(repository_file("host/docs/reference/releases.md")).unwrap();
    for commit in releases.split(", commit ").skip(1).filter_map(|rest| rest.split(' ').next()) {
        let Some(files) = git(&["ls-tree", "-r", "--name-only", commit, "plugins/prebuilt"]) else {
            test_support::skip("the builtins of old releases were not compared; run: git fetch --unshallow");
            return;
        };

        let mut compared = 0;
        for file in String::from_utf8(files).unwrap().lines() {
            let name = file.rsplit('/').next().unwrap().trim_end_matches(".wasm");
            if config::builtin::find(name).is_some() {
                let component = git(&["show", &format!("{commit}:{file}")]).unwrap();
                assert!(config::builtin::is_any_version(name, &Digest::of(&component)), "{name} of {commit}");
                compared += 1;
            }
        }
        assert!(compared > 0, "{commit} has no built-in policy");
    }
}
