//! A command that prints a new token or key fails if that output is lost.

use std::fs::{self, File};
use std::process::{Output, Stdio};

use cluster::kit::{Site, repeat_during_elections, start_super};
use serde_json::Value;

use super::{Leaf, assert_none, errors, leaves, process};

/// A line for each such command. `@` stands for a new name, and `JOIN` for a join token.
const LINES: [&str; 7] = [
    "demo --validators=0 --for=1s --rest=127.0.0.1:0",
    "init --role=super --dir=@",
    "join JOIN --no-run --dir=@",
    "key new @",
    "operators add @ --role=auditor",
    "owner token owner.key",
    "token create validator",
];

/// These of [`LINES`] write their key to a file, so scripts may discard their output.
const WITH_KEY_FILE: [&str; 3] = ["init", "join", "key"];

/// Their summaries sound like those of [`LINES`], but they print only keys that exist already.
const OTHERS: [&str; 1] = ["validators keys"];

/// A full disk, and a pipe whose reader has gone.
fn lost_outputs() -> [(&'static str, Stdio); 2] {
    let full = File::options().write(true).open("/dev/full").unwrap();
    let (_, pipe) = std::io::pipe().unwrap();
    [("full", full.into()), ("pipe", pipe.into())]
}

/// Writes to these seem to succeed. A program that is started with `>&-` has the first one.
fn discarded_outputs() -> [(&'static str, Stdio); 2] {
    [("null", Stdio::null()), ("read-only", File::open(cluster::kit::program()).unwrap().into())]
}

fn run(site: &Site, token: &str, line: &str, output: Stdio) -> Output {
    let words: Vec<String> = line.split(' ').map(String::from).collect();
    process(&site.folder, &site.api, &words).env("PINGWARD_TOKEN", token.trim()).stdout(output).output().unwrap()
}

fn is_output_failure(output: &Output) -> bool {
    output.status.code() == Some(1) && errors(output).contains("standard output")
}

fn may_print_a_new_key(leaf: &Leaf) -> bool {
    let summary = leaf.command.get_about().map(ToString::to_string).unwrap_or_default().to_lowercase();
    let has_any = |words: &[&str]| summary.split(|c: char| !c.is_alphabetic()).any(|word| words.contains(&word));
    has_any(&["token", "tokens", "key", "keys"]) && has_any(&["print", "create", "write", "generate"])
}

#[test]
fn every_command_with_a_new_key_has_a_line() {
    let has_line = |leaf: &Leaf| LINES.iter().any(|line| line.starts_with(&format!("{} ", leaf.name)));
    let is_missing =
        |leaf: &Leaf| may_print_a_new_key(leaf) && !has_line(leaf) && !OTHERS.contains(&leaf.name.as_str());
    let missing = leaves().into_iter().filter(is_missing);
    assert_none(&missing.map(|leaf| format!("`{}` needs a line in `LINES`", leaf.name)).collect::<Vec<_>>());
}

#[test]
fn a_command_fails_if_its_new_key_is_lost() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let admin = fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let join_token = site.run_ok(&["token", "create", "follower"]);
    cluster::kit::run_ok(&site.folder, &["key", "new", "owner.key"]);

    let mut findings = Vec::new();
    for (number, line) in LINES.iter().enumerate() {
        for (kind, lost) in lost_outputs() {
            let line = line.replace('@', &format!("{kind}-{number}")).replace("JOIN", join_token.trim());
            let output = run(&site, &admin, &line, lost);
            if !is_output_failure(&output) {
                findings.push(format!("`{line}` ({kind}) ends with {}: {}", output.status, errors(&output)));
            }
        }
    }

    // The token of a demo ends with it.
    for (number, line) in LINES.iter().enumerate().filter(|(_, line)| !line.starts_with("demo")) {
        let has_file = WITH_KEY_FILE.iter().any(|name| line.starts_with(name));
        for (kind, discarded) in discarded_outputs() {
            let line = line.replace('@', &format!("{kind}-{number}")).replace("JOIN", join_token.trim());
            let output = run(&site, &admin, &line, discarded);
            let is_right = if has_file { output.status.success() } else { is_output_failure(&output) };
            if !is_right {
                findings.push(format!("`{line}` ({kind}) ends with {}: {}", output.status, errors(&output)));
            }
        }
    }
    assert_none(&findings);
    assert!(!site.run_ok(&["operators", "list"]).contains("null-"));
}

#[test]
fn a_renewal_leaves_its_admin_a_token_that_works() {
    const RENEWAL: &str = "operators add alice --role=admin";
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let old = site.run_ok(&["operators", "add", "alice", "--role", "admin", "--valid-for", "90d"]);
    let works = |token: &str| run(&site, token, "operators list", Stdio::piped()).status.success();
    let printed = |output: &Output| serde_json::from_slice::<Value>(&output.stdout).unwrap();

    for line in [RENEWAL, &format!("{RENEWAL} --json")] {
        for (kind, lost) in lost_outputs().into_iter().chain(discarded_outputs()) {
            let output = run(&site, &old, line, lost);
            assert!(is_output_failure(&output) && works(&old), "{line} ({kind}): {}", errors(&output));
        }
    }

    let refused = run(&site, &old, "operators add alice --role=auditor --json", Stdio::piped());
    assert!(errors(&refused).contains("keep your old one"), "{}", errors(&refused));
    assert!(works(&old) && !works(printed(&refused)["token"].as_str().unwrap()));
    // A refusal has no fields, so these were written before the request.
    assert!(printed(&refused)["name"] == "alice" && printed(&refused)["expires_ms"].is_u64());

    let renew = || run(&site, &old, &format!("{RENEWAL} --json"), Stdio::piped());
    let renewed = printed(&repeat_during_elections(renew, |output| (!output.status.success()).then(|| errors(output))));
    assert!(renewed["name"] == "alice" && renewed["role"] == "admin", "{renewed}");
    assert!(works(renewed["token"].as_str().unwrap()) && !works(&old));

    let listed: Value = serde_json::from_str(&site.run_ok(&["operators", "list", "--json"])).unwrap();
    let stored = &listed["operators"][0];
    assert!(stored.as_object().unwrap().keys().all(|name| renewed.get(name).is_some()), "{renewed}");
    let lifetime = |operator: &Value| operator["expires_ms"].as_u64().unwrap() - operator["added_ms"].as_u64().unwrap();
    assert_eq!(lifetime(&renewed), lifetime(stored));

    let mut token = renewed["token"].as_str().unwrap().to_owned();
    for (asked, is_shortened) in [("90d", false), ("180d", true)] {
        let renew = || run(&site, &token, &format!("{RENEWAL} --valid-for={asked}"), Stdio::piped());
        let output = repeat_during_elections(renew, |output| (!output.status.success()).then(|| errors(output)));
        assert_eq!(errors(&output).contains("was shortened"), is_shortened, "{}", errors(&output));
        token = String::from_utf8(output.stdout).unwrap();
    }
}
