//! Without a terminal and without `--yes`, a command that would ask changes nothing, and exits with 2.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::Ipv4Addr;

use cluster::kit::strikes::LENIENT;
use cluster::kit::{
    Site, Website, free_address, get, repeat_during_elections, run_err, start_followers, start_super, until,
    wait_for_round, wait_for_rounds, wait_until_paid_again,
};
use net::keys::NodeKey;
use serde_json::{Value, json};

use super::{assert_none, errors, leaves, process};

/// A line for each question. `@invitation` and `@request` stand for the content of the files with these names.
const LINES: [&str; 29] = [
    "approve @request --key approver.key",
    "bans add f-1 f-2 --for 1h --reason test",
    "bans lift --list mirrors --reason test",
    "claim --key ../f-1/node.key",
    "cluster remove super-1",
    "cluster set round.interval_ms 1m",
    "compensate lost.csv",
    "maintenance add f-1 f-2 --for 1h --reason test",
    "maintenance lift --list mirrors --reason test",
    "nodes expel f-1 --reason test",
    "nodes remove --absent-for 30d",
    "nodes remove mirror",
    "nodes set --from labels.csv --labels rack",
    "nodes sync longer.csv --list mirrors",
    "nodes verify mirror",
    "operators revoke alice",
    "owner replace-key f-2 --owner-key owner.key --new-key new.key",
    "owner set --key ../f-1/node.key --owner-key owner.key",
    "payout close second --after first",
    "payout return first --all --reason test",
    "policy activate reward-table",
    "policy apply policies.toml",
    "policy rollback reward",
    "policy stage reward builtin:reward-table --activate",
    "retire --key ../f-1/node.key",
    "sign unsigned.json --key owner.key",
    "submit signed.json",
    "token revoke @invitation",
    "transfer --key ../f-1/node.key --amount 1 --to f-2",
];
/// This question needs a set of validators that has ended.
const WITHDRAWAL: &str = "validators withdraw 1 --reason test";
/// These need a restore, which ends the payouts and tokens that others need.
const AFTER_RESTORE: [&str; 3] =
    ["cluster confirm-restore", "record import --keys other.json", "validators reopen @set"];

#[test]
fn every_command_with_the_option_yes_has_a_line() {
    let mut without_line = Vec::new();
    for leaf in leaves().into_iter().filter(|leaf| leaf.has("yes")) {
        let mut lines = LINES.iter().chain(&[WITHDRAWAL]).chain(&AFTER_RESTORE);
        if !lines.any(|line| format!("{line} ").starts_with(&format!("{} ", leaf.name))) {
            without_line.push(leaf.name);
        }
    }
    assert_none(&without_line);
}

#[test]
fn no_command_takes_a_missing_terminal_for_a_yes() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), LENIENT);
    let _followers = start_followers(&site, folder.path(), 2);
    prepare_policies(&site);
    prepare_nodes(&site);
    prepare_points(&site);

    let mut findings: Vec<String> = LINES.iter().filter_map(|line| check(&site, line)).collect();

    for name in ["validator-1", "validator-2"] {
        let key = operate(&site, &format!("key new {name}.key"));
        operate(&site, &format!("validators add {}@{} --name {name}", key.trim(), free_address()));
    }
    findings.extend(check(&site, WITHDRAWAL));
    prepare_sets(&site);

    operate(&site, "cluster backup lab.backup");
    running.stop();
    operate(&site, "cluster restore lab.backup --replace");
    let _restored = site.start();
    wait_for_round(&site.api, 1);
    wait_for_rounds(&site.api, 2);
    findings.extend(AFTER_RESTORE.iter().filter_map(|line| check(&site, line)));

    assert_none(&findings);
}

fn operate(site: &Site, line: &str) -> String {
    site.run_ok(&line.split(' ').collect::<Vec<_>>())
}

fn write(site: &Site, name: &str, text: &str) {
    fs::write(site.folder.join(name), text).unwrap();
}

/// Makes a policy with a fee for records the previous one, so that each way back to it has a warning.
fn prepare_policies(site: &Site) {
    for (name, config) in [("reward-table", "record_fee=5"), ("reward-flat", "{}")] {
        operate(
            site,
            &format!("policy stage reward builtin:{name} --policy-config {config} --activate --accept-warnings"),
        );
        until(&format!("{name} to be active"), || {
            (get(&site.api, "/v1/policies")["slots"]["reward"]["active"]["name"] == name).then_some(())
        });
    }
    wait_until_paid_again(&site.api, "f-1");
    write(site, "policies.toml", "[policy.reward]\nconfig = { points_per_round = 12 }\n");
}

/// Gives `f-2` an owner, and adds a listed node, an operator and an invitation.
fn prepare_nodes(site: &Site) {
    let owner = operate(site, "key new owner.key");
    operate(site, "owner set --key ../f-2/node.key --owner-key owner.key --yes");

    let (address, _) = Website::fixed("200 OK", &owner).start_thread(Ipv4Addr::LOCALHOST);
    let list = format!("id,url\nmirror,http://{address}/a/\n");
    write(site, "list.csv", &list);
    write(site, "longer.csv", &format!("{list}other,http://127.0.0.1:1/\n"));
    write(site, "labels.csv", "node,rack\nf-1,a\n");
    operate(site, "nodes sync list.csv --list mirrors --yes");
    operate(site, "bans add mirror --for 1h --reason test");
    operate(site, "maintenance add mirror --for 1h --reason test");

    operate(site, "operators add alice --role auditor");
    write(site, "invitation", &operate(site, "token create follower --uses 1"));
}

/// Writes the name that the first set will have after a restore, and a keys file in which the second set lacks a key.
fn prepare_sets(site: &Site) {
    let (mut keys, _) = trust::open_directory(operate(site, "validators keys").as_bytes()).unwrap();
    write(site, "set", &format!("{}:1", keys.cluster.split_once('#').unwrap().1));
    keys.validators.sets[1].keys.pop();
    write(site, "other.json", &json!(NodeKey::from_seed(&[7; 32]).sign_directory(&keys)).to_string());
}

/// Fills a wallet, closes a payout, writes claims to files, and lets a second payout wait for an approver.
fn prepare_points(site: &Site) {
    operate(site, "claim --key ../f-1/node.key --amount 5 --yes");
    operate(site, "owner payout-address account-1 --key ../f-1/node.key");
    operate(site, "payout close first --after none --yes");
    wait_until_paid_again(&site.api, "f-1");

    let owner = operate(site, "key show owner.key");
    operate(site, &format!("claim --owner-key {} --node f-2 --sign-only unsigned.json", owner.trim()));
    operate(site, "claim --owner-key owner.key --node f-2 --sign-only signed.json");
    write(site, "lost.csv", "node,points,round,reason\nf-1,10,1,outage\n");

    let approver = operate(site, "key new approver.key");
    let approvers = format!("--threshold 1 anna={} --require payouts --key approver.key", approver.trim());
    operate(site, &format!("policy approvers set {approvers}"));
    run_err(&site.folder, &["payout", "close", "second", "--after", "first", "--yes"]);
    let approvers: Value = operate(site, "policy approvers --json").parse().unwrap();
    write(site, "request", &approvers["requests"][0]["number"].to_string());
}

/// Runs a line with `y` as its input, as `ssh` would pass it on. Returns what the command has done wrong.
fn check(site: &Site, line: &str) -> Option<String> {
    let read = |name: &str| fs::read_to_string(site.folder.join(name)).unwrap().trim().to_owned();
    let words: Vec<String> = line.split(' ').map(|word| word.strip_prefix('@').map_or(word.into(), read)).collect();
    write(site, "input", "y\ny\n");
    let before = state(site);

    let output = repeat_during_elections(
        || {
            let mut command = process(&site.folder, &site.api, &words);
            command.env("PINGWARD_TOKEN", read("data/admin.token"));
            command.stdin(File::open(site.folder.join("input")).unwrap()).output().unwrap()
        },
        |output| Some(errors(output)),
    );

    let errors = errors(&output);
    if output.status.code() != Some(2) || !errors.contains("no terminal") || !errors.contains("add --yes") {
        return Some(format!("`{line}` ends with {}: {errors}", output.status));
    }
    let changes: Vec<String> = state(site).symmetric_difference(&before).cloned().collect();
    (!changes.is_empty()).then(|| format!("`{line}` changes {changes:?}"))
}

/// What these commands can change, and rounds do not. The change log has all that operators do.
fn state(site: &Site) -> BTreeSet<String> {
    let mut facts = BTreeSet::new();
    for (command, list, fields) in [
        ("changes", "changes", &["index", "text"][..]),
        ("nodes", "nodes", &["node", "owner"]),
        ("rewards", "rewards", &["node", "claimed"]),
        ("payout list", "payouts", &["name", "returned"]),
        ("policy approvers", "requests", &["number", "approvals"]),
    ] {
        let answer: Value = operate(site, &format!("{command} --json")).parse().unwrap();
        // `policy stage --activate` asks only about the activation.
        for row in answer[list].as_array().unwrap().iter().filter(|row| row["kind"] != "staged") {
            facts.insert(fields.iter().map(|field| row.get(field).expect(field).to_string()).collect());
        }
    }

    let sender = operate(site, "key show ../f-1/node.key");
    facts.insert(format!("wallet {}", get(&site.api, &format!("/v1/accounts/{}", sender.trim()))["wallet"]));
    for file in ["unsigned.json", "new.key"] {
        facts.extend(fs::read_to_string(site.folder.join(file)).ok());
    }
    facts
}
