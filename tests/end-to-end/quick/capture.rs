//! `pingward policy capture` writes rounds of a running super as test cases. `pingward policy test` repeats them, and a
//! case with a fault can be reduced to the member that causes it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cluster::kit::ban_policy::{confirm_policy, policy_config};
use cluster::kit::strikes::kill_until_missed;
use cluster::kit::{
    Site, get, last_round, repository_file, run, run_err, run_ok, slot_of_round, until, wait_for_move, wait_for_round,
    wait_until_paid,
};
use serde_json::Value;

fn read(folder: &Path, name: &str) -> String {
    let path: PathBuf = folder.join(name);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The round in the first `policy capture` command of a text.
fn round_in_hint(text: &str) -> u64 {
    let (_, rest) = text.split_once("pingward policy capture --slot ban --round ").unwrap_or_else(|| panic!("{text}"));
    rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap()
}

#[test]
fn captured_round_gives_the_same_decisions() {
    let folder = tempfile::tempdir().unwrap();
    let policy = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                  config = { warn = 1, suspend = 3, ban = 4, ban_rounds = 6 }\n";
    let site = Site::of_super(folder.path(), "super-1", 1_000, policy);
    let _super = site.start();
    let _steady = Site::of_follower(folder.path(), "steady", &site).start();
    let victim = Site::of_follower(folder.path(), "victim", &site);
    let victim_process = victim.start();
    wait_until_paid(&site.api, "steady");
    wait_until_paid(&site.api, "victim");
    kill_until_missed(&site.api, &victim, victim_process);
    let last = wait_for_move(&site.api, "victim", "suspended");
    let called_round =
        (1..=last).rev().find(|number| slot_of_round(&site.api, *number, "ban")["called"] == true).unwrap();
    let number = called_round.to_string();

    let (ban, reward) =
        (repository_file("plugins/prebuilt/ban-strikes.wasm"), repository_file("plugins/prebuilt/reward-flat.wasm"));
    let stdout = site.run_ok(&["policy", "capture", "--slot", "ban", "--round", &number, "--component", &ban]);
    assert!(stdout.contains("with the policy's decisions") && stdout.contains("2 members"), "{stdout}");
    let name = format!("ban-round-{number}.toml");
    let text = read(&site.folder, &name);
    for word in ["name = \"victim\"", "presence = \"down\"", "expect.standing = [", "warn = 1", "sha256:"] {
        assert!(text.contains(word), "{word}:\n{text}");
    }
    assert!(!text.contains("127.0.0.1"), "the case contains an address: {text}");
    let output = run_ok(&site.folder, &["policy", "test", &ban, "--cases", &name]);
    assert!(output.contains("1 case, all as expected"), "{output}");
    // With another config, the results differ.
    let config = r#"{"warn":100,"suspend":200,"ban":300,"ban_rounds":6}"#;
    let (code, _) = run_err(&site.folder, &["policy", "test", &ban, "--cases", &name, "--policy-config", config]);
    assert_eq!(code, 1);
    // Capturing the same round again does not create another file. An explicitly named file is never overwritten.
    site.run_ok(&["policy", "capture", "--slot", "ban", "--round", &number]);
    assert!(!site.folder.join(format!("ban-round-{number}-2.toml")).exists());
    let (code, stderr) =
        run_err(&site.folder, &["policy", "capture", "--slot", "ban", "--round", &number, "--out-file", &name]);
    assert!(code == 1 && stderr.contains("exists already"), "{code}: {stderr}");

    // Capture three rounds of the reward slot, and one of two members in a round of the ban slot.
    let from = called_round.saturating_sub(2).to_string();
    site.run_ok(&[
        "policy",
        "capture",
        "--slot",
        "reward",
        "--round",
        &from,
        "--rounds",
        "3",
        "--out-file",
        "three.toml",
    ]);
    let output = run_ok(&site.folder, &["policy", "test", &reward, "--cases", "three.toml"]);
    assert!(output.contains("3 cases, all as expected"), "{output}");
    site.run_ok(&[
        "policy",
        "capture",
        "--slot",
        "ban",
        "--round",
        &number,
        "--nodes",
        "victim",
        "--out-file",
        "one.toml",
    ]);
    assert!(read(&site.folder, "one.toml").contains("This case has 1 of 2 members"));
    run_ok(&site.folder, &["policy", "test", &ban, "--cases", "one.toml"]);
}

#[test]
fn random_bytes_differ_between_rounds_and_every_tool_repeats_them() {
    let folder = tempfile::tempdir().unwrap();
    let lottery = folder.path().join("lottery.wasm").display().to_string();
    std::fs::write(&lottery, guests::lottery_guest().build()).unwrap();
    let site = Site::of_super(folder.path(), "super-1", 1_000, &policy_config(&lottery, "{}"));
    let _super = site.start();
    let _follower = Site::of_follower(folder.path(), "only", &site).start();
    wait_until_paid(&site.api, "only");
    let first = last_round(&site.api);
    wait_for_round(&site.api, first + 8);
    let first = first.to_string();
    let json = |command: &[&str]| -> Value {
        serde_json::from_str(&site.run_ok(&[command, &["-o", "json"]].concat())).unwrap()
    };

    site.run_ok(&[
        "policy",
        "capture",
        "--slot",
        "ban",
        "--round",
        &first,
        "--rounds",
        "8",
        "--out-file",
        "draws.toml",
    ]);
    let cases = read(&site.folder, "draws.toml");
    let draws: BTreeSet<&str> = cases.lines().filter(|line| line.starts_with("expect.strikes")).collect();
    assert!(draws.len() > 1, "{cases}");
    run_ok(&site.folder, &["policy", "test", &lottery, "--cases", "draws.toml"]);

    assert_eq!(json(&["audit"])["result"], "confirmed");
    site.run_ok(&["explain", "only", "--round", &first, "--reproduce", "decision.json"]);
    run_ok(&site.folder, &["explain", "--replay", "decision.json"]);

    // Another config makes another policy, which draws the same numbers.
    let config = r#"{"copy":true}"#;
    let dry_run = json(&["policy", "stage", "ban", "--policy-config", config, "--dry-run"]);
    assert_eq!(dry_run["differences"]["rounds_otherwise"], 0, "{dry_run}");
    let backtest = json(&["policy", "backtest", &format!("{lottery}={config}"), "--from", &first]);
    let [active, copy] = [&backtest["baseline"], &backtest["candidates"][0]].map(|run| &run["with_guard"]["warnings"]);
    assert!(active.is_u64() && active == copy, "{backtest}");
}

#[test]
fn fault_names_its_capture_command_and_is_reproduced_by_the_case() {
    let folder = tempfile::tempdir().unwrap();
    // The fault limit is high, so that the failing policy is not replaced during the test.
    let good = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n";
    let site = Site::of_super(folder.path(), "super-1", 1_000, good);
    let process = site.start();
    let _followers: Vec<_> =
        (1..=3).map(|i| Site::of_follower(folder.path(), &format!("f-{i}"), &site).start()).collect();
    until("all followers to be in the queue", || {
        let queue = get(&site.api, "/v1/followers/queue?limit=10");
        (queue["queue"].as_array().map(Vec::len) == Some(3)).then_some(())
    });
    let misbehave = repository_file("tests/support/misbehave/misbehave.wasm");
    // The edit waits only if the last round had members.
    wait_until_paid(&site.api, "f-1");
    confirm_policy(&site, &process, &policy_config(&misbehave, "{ act = \"panic\", memory = 2 }"));

    let hint = process
        .wait_for_line("the fault with its hint", |line| line.contains("pingward policy capture --slot ban --round "));
    let number = round_in_hint(&hint).to_string();
    assert!(hint.contains("the rule fell over member 3"), "{hint}");
    let listed = run_ok(&site.folder, &["policy", "list", "--api", &site.api]);
    // The list may have only the latest faults.
    assert_eq!(slot_of_round(&site.api, round_in_hint(&listed), "ban")["fault"]["kind"], "trap", "{listed}");
    until("the fault's event", || {
        let events = run_ok(&site.folder, &["events", "--api", &site.api, "--limit", "200"]);
        events.contains(&format!("--round {number}`")).then_some(())
    });
    wait_for_round(&site.api, number.parse::<u64>().unwrap() + 1);

    // Without `--component`, the case contains all members. With it, only the members that cause the fault.
    let stdout = site.run_ok(&["policy", "capture", "--slot", "ban", "--round", &number, "--out-file", "all.toml"]);
    assert!(stdout.contains("3 members, the policy failed: trap: "), "{stdout}");
    let output = run_ok(&site.folder, &["policy", "test", &misbehave, "--cases", "all.toml"]);
    assert!(output.contains("failed as expected") && output.contains("the rule fell over member 3"), "{output}");
    let stdout = site.run_ok(&[
        "policy",
        "capture",
        "--slot",
        "ban",
        "--round",
        &number,
        "--component",
        &misbehave,
        "--out-file",
        "least.toml",
    ]);
    assert!(stdout.contains("alone causes the fault"), "{stdout}");
    assert_eq!(read(&site.folder, "least.toml").matches("name = \"f-").count(), 1);
    run_ok(&site.folder, &["policy", "test", &misbehave, "--cases", "least.toml"]);
    // The case contains the config of the failed policy, which another policy may reject.
    let another = repository_file("plugins/prebuilt/ban-strikes.wasm");
    let (code, stderr) = run_err(&site.folder, &["policy", "test", &another, "--cases", "least.toml"]);
    assert!(code == 1 && stderr.contains("unknown key `act`") && stderr.contains("--policy-config '{}'"), "{stderr}");
    // With a working policy the case fails, because it expects the fault.
    let (code, _) =
        run_err(&site.folder, &["policy", "test", &another, "--cases", "least.toml", "--policy-config", "{}"]);
    assert_eq!(code, 1);
}

#[test]
fn author_commands_show_the_member_that_causes_a_fault() {
    let folder = tempfile::tempdir().unwrap();
    let misbehave = folder.path().join("my-rule.wasm");
    std::fs::copy(repository_file("tests/support/misbehave/misbehave.wasm"), &misbehave).unwrap();
    let cases = "[[case]]\nname = \"one member is down\"\nconfig = { act = \"panic\" }\n\
                 rounds = [\"+-\"]\nexpect.standing = [\"good\", \"good\"]\n";
    std::fs::write(folder.path().join("cases.toml"), cases).unwrap();
    let output = run(folder.path(), &["policy", "test", "my-rule.wasm"]);
    let stdout = String::from_utf8_lossy(&output.stdout).to_string();
    assert_eq!(output.status.code(), Some(1), "{stdout}");
    for word in [
        "DIFF  one member is down",
        "the rule fell over member 3",
        "alone causes the fault",
        "presence",
        "wrote my-rule.fault.toml",
    ] {
        assert!(stdout.contains(word), "{word}:\n{stdout}");
    }
    let stdout = run_ok(folder.path(), &["policy", "test", "my-rule.wasm", "--cases", "my-rule.fault.toml"]);
    assert!(stdout.contains("failed as expected"), "{stdout}");
    // `policy check` reports faults in its self-test in the same way.
    let config = r#"{"act":"panic","always":true}"#;
    let output = run(folder.path(), &["policy", "check", "my-rule.wasm", "--policy-config", config]);
    let stdout = String::from_utf8_lossy(&output.stdout).to_string();
    assert!(stdout.contains("FAULT in the self-test") && stdout.contains("of 15 alone causes the fault"), "{stdout}");
    assert!(folder.path().join("my-rule.fault-2.toml").exists(), "{stdout}");
    let output = run(
        folder.path(),
        &["policy", "bench", "my-rule.wasm", "--policy-config", r#"{"act":"panic"}"#, "--members", "40"],
    );
    let stdout = String::from_utf8_lossy(&output.stdout).to_string();
    assert!(stdout.contains("FAULT with 40 members") && stdout.contains("of 40 alone causes the fault"), "{stdout}");
}

#[test]
fn a_benchmark_says_when_its_samples_were_refused() {
    let folder = tempfile::tempdir().unwrap();
    let notes = |config: &str| {
        let arguments = ["policy", "bench", "builtin:sign-basic", "--records", "2", "--policy-config", config];
        let output = run(folder.path(), &arguments);
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };

    assert!(notes(r#"{"max_bytes":1}"#).contains("refused 2 of 2 sample records"));
    assert!(!notes("{}").contains("refused"));
}
