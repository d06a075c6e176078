//! A policy's second version keeps the memory and the config of the first, or the operator is told.

use std::fs;

use cluster::kit::ban_policy::{active_digest, misbehave, policy_config, policy_of_round, swap_policy};
use cluster::kit::{Site, get, run_with_leader, start_followers, start_super, until, wait_for_rounds};
use serde_json::{Value, json};

const UNUSED: &str = "does not take over the present memory `v1` (4 bytes per node)";

/// The exit code and all output of a command in the node's folder, on one line.
fn operate(site: &Site, arguments: &[&str]) -> (i32, String) {
    let done = run_with_leader(&site.folder, arguments);
    let text = String::from_utf8([done.stdout, done.stderr].concat()).unwrap();
    (done.status.code().unwrap(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn ban_slot(site: &Site) -> Value {
    get(&site.api, "/v1/policies")["slots"]["ban"].take()
}

/// Runs a command that must succeed, and waits for the first round of a policy that it may have scheduled.
fn change(site: &Site, arguments: &[&str]) -> String {
    let (code, text) = operate(site, &[arguments, &["--yes"]].concat());
    assert_eq!(code, 0, "{text}");
    let has_decided =
        |slot: &Value| slot["scheduled"].is_null() && slot["memory"]["present"]["updated_round"].is_null();
    until("the swap", || Some(ban_slot(site)).filter(has_decided));
    text
}

fn wait_for_memory(site: &Site) {
    until("a stored byte", || (ban_slot(site)["memory"]["present"]["has_bytes"] == true).then_some(()));
}

#[test]
fn every_entrance_says_which_memory_a_policy_gets() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), &policy_config(&misbehave(), r#"{ memory = 4, schema = "v1" }"#));
    let _followers = start_followers(&site, folder.path(), 1);
    wait_for_memory(&site);
    let stage = |config, option| change(&site, &["policy", "stage", "ban", "--policy-config", config, option]);

    let larger = r#"{ memory = 8, schema = "v2" }"#;
    for text in [stage(larger, "--dry-run"), stage(larger, "--wait")] {
        assert!(text.contains("its memory starts empty") && text.contains(UNUSED), "{text}");
    }
    let (code, text) = operate(&site, &["policy", "activate", "misbehave"]);
    assert!(code == 2 && text.contains("Activate the policy despite the warning?"), "{text}");
    let text = change(&site, &["policy", "activate", "misbehave"]);
    assert!(text.contains("its memory starts empty") && text.contains(UNUSED), "{text}");

    wait_for_memory(&site);
    let text = change(&site, &["policy", "rollback", "ban"]);
    assert!(text.contains("its memory is restored as it was") && text.contains(" ago"), "{text}");

    let migration = r#"{ memory = 6, schema = "v3 extends v1" }"#;
    for text in [stage(migration, "--dry-run"), stage(migration, "--activate")] {
        assert!(text.contains("which is up to date, padded with zeros from 4 to 6 bytes"), "{text}");
        assert!(text.contains("ote: the policy gets a copy of the memory `v1`") && !text.contains("arning"), "{text}");
    }
    let memory = ban_slot(&site)["memory"].take();
    assert_eq!(json!([memory["saved"]["schema"]["name"], memory["earlier"][0]["schema"]["name"]]), json!(["v1", "v2"]));

    let addition = r#"{ memory = 7, schema = "v4 adds to v3" }"#;
    for text in [stage(addition, "--dry-run"), stage(addition, "--activate")] {
        assert!(text.contains("from 6 to 7 bytes") && !text.contains("a copy") && !text.contains("arning"), "{text}");
    }
    let text = change(&site, &["policy", "rollback", "ban"]);
    assert!(text.contains("where the further fields of `v4` wait"), "{text}");
    let text = stage(r#"{ memory = 7, schema = "v5 adds to v3" }"#, "--dry-run");
    assert!(text.contains("deletes the fields of `v4`"), "{text}");

    let from = process.printed().len();
    swap_policy(&site, &process, &policy_config(&misbehave(), r#"{ memory = 4, schema = "v1", always = true }"#));
    process.wait_for_line_after(from, "the age", |line| line.contains("its memory is restored as it was"));
    process.wait_for_line_after(from, "the warning", |line| line.contains("WARN") && line.contains("memory `v3`"));

    let audit = site.run_ok(&["audit"]);
    assert!(audit.contains("confirmed: no"), "{audit}");
}

#[test]
fn a_new_build_keeps_the_config_of_its_name_and_is_compared_with_the_active_policy() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) = start_super(folder.path(), &policy_config(&misbehave(), "{ memory = 4 }"));
    let config = || ban_slot(&site)["active"]["config"].take();
    until("the policy", || (config() == json!({ "memory": 4 })).then_some(()));

    // An empty custom section gives the same code another digest.
    let rebuilt = [fs::read(misbehave()).unwrap(), b"\x00\x08\x07rebuilt".to_vec()].concat();
    fs::write(site.folder.join("rebuilt.wasm"), rebuilt).unwrap();
    for option in ["--dry-run", "--activate", "--wait"] {
        let text = change(&site, &["policy", "stage", "ban", "rebuilt.wasm", option]);
        assert!(text.contains(r#"keeping the active config of misbehave: {"memory":4}"#), "{text}");
    }
    assert_eq!(config(), json!({ "memory": 4 }));

    // Whether the active policy has decided the round before a dry run, and the first round of it.
    let dry_run_start = || {
        wait_for_rounds(&site.api, 2);
        let answer = site.run_ok(&["policy", "stage", "ban", "rebuilt.wasm", "--dry-run", "--output", "json"]);
        let before = serde_json::from_str::<Value>(&answer).unwrap()["differences"]["since_round"].as_u64().unwrap();
        [before, before + 1].map(|round| policy_of_round(&site.api, round) == active_digest(&site.api))
    };
    assert_eq!(dry_run_start(), [true, true], "the run begins with the active policy's memory");

    let text = change(&site, &["policy", "stage", "ban", "builtin:ban-strikes", "--activate"]);
    assert!(!text.contains("config of misbehave"), "another policy gets its defaults: {text}");
    assert_eq!(dry_run_start(), [false, true], "without memory, it has all rounds of the active policy");

    let text = change(&site, &["policy", "stage", "ban", &misbehave(), "--dry-run", "--from", "2"]);
    assert!(text.contains(r#"keeping the last config of misbehave: {"memory":4}"#), "{text}");
    assert!(text.contains("in earlier rounds, the dry run compares with other policies"), "{text}");

    change(&site, &["policy", "stage", "ban", "rebuilt.wasm", "--policy-config", "{}", "--activate"]);
    assert_eq!(config(), json!({}));
}
