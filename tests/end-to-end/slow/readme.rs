//! Runs every command of the manual, against the cluster of `first-cluster.md`. [`tour`] does so for the README.
//!
//! The test reads the fenced blocks of the pages. One shell runs the lines of all `sh` blocks, and `pingward run` lines
//! run in the background. The settings of `toml` blocks are written to the super's config or to `policies.toml`, and `python` blocks run as
//! programs. An `output` block must match what the command before it has printed. A command must succeed, unless that
//! block shows an error.
//!
//! Commands on this repository itself (`cargo run`, `cargo test`, benchmarks) do not run here. Instead, the test
//! checks that `.ci/run` contains them.
//!
//! The pages use pingward's default ports. If the machine allows it, the shell therefore gets its own network
//! namespace.

mod readings;
mod tour;

use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cluster::kit::{in_network_namespace, program, repository, until};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::manual::{Block, Shell, blocks};

/// The pages in the order of the test. The last one replaces the cluster with a restored one.
const PAGES: &[&str] = &[
    "first-cluster.md",
    "security.md",
    "reference/excuses.md",
    "records.md",
    "policies.md",
    "reference/policy-changes.md",
    "reference/backtests.md",
    "reference/record-rules.md",
    "reference/record-storage.md",
    "api.md",
    "reference/api-rules.md",
    "owners.md",
    "reference/followers.md",
    "reference/owner-keys.md",
    "payouts.md",
    "reference/payout-rules.md",
    "reference/audit.md",
    "monitoring.md",
    "reference/notifications.md",
    "reference/performance.md",
    "internals/contributing.md",
    "operations.md",
    "restore.md",
];

/// The pages whose commands other tests type, because they need a cluster or a machine of their own.
const TYPED_ELSEWHERE: &[&str] =
    &["mirrors.md", "own-follower.md", "production.md", "readings.md", "reference/stolen-secrets.md"];

/// All pages as one text.
fn pages(repository: &Path) -> String {
    PAGES.iter().map(|page| std::fs::read_to_string(repository.join("host/docs").join(page)).unwrap()).collect()
}

/// A shell in a folder that looks like a checkout of the repository, with `pingward` in its `PATH`.
struct Sandbox {
    shell: Shell,
    /// The parent of the checkout, in which the pages create their folders.
    folder: TempDir,
    /// Without network namespaces, only one test at a time can use the default ports.
    _ports: Option<MutexGuard<'static, ()>>,
}

impl Sandbox {
    fn start() -> Self {
        static PORTS: Mutex<()> = Mutex::new(());
        let folder = tempfile::tempdir().unwrap();
        let (checkout, programs) = (folder.path().join("pingward"), folder.path().join("programs"));
        std::fs::create_dir_all(&checkout).unwrap();
        std::fs::create_dir_all(&programs).unwrap();
        symlink(program(), programs.join("pingward")).unwrap();
        for entry in std::fs::read_dir(repository()).unwrap().map(Result::unwrap) {
            if entry.file_name() != "target" && entry.file_name() != ".git" {
                symlink(entry.path(), checkout.join(entry.file_name())).unwrap();
            }
        }
        let mut ports = None;
        let bash = in_network_namespace(&[], "bash --norc").unwrap_or_else(|| {
            eprintln!("cannot create a network namespace: pingward's default ports must be free on this machine");
            ports = Some(PORTS.lock().unwrap_or_else(PoisonError::into_inner));
            let mut command = Command::new("bash");
            command.arg("--norc");
            command
        });
        Self { shell: Shell::start(bash, &checkout, &programs), folder, _ports: ports }
    }
}

fn without_comment(line: &str) -> &str {
    line.split_once("  #").map_or(line, |(line, _)| line.trim_end())
}

fn is_repository_command(line: &str) -> bool {
    let program = line.split(' ').find(|word| !word.contains('='));
    program == Some("cargo") && !line.contains("--manifest-path")
}

/// Checks that `.ci/run` contains a command on this repository.
fn check_ci_runs(line: &str) {
    let checks = std::fs::read_to_string(repository().join(".ci/run")).unwrap();
    // `.ci/run` may use other values for these options, so only the part before them must be the same.
    let words = [" --count", " --seeds", " --kills"].iter().fold(line, |line, at| line.split(at).next().unwrap());
    let words = words.replace("cargo run --release --bin bench --", "bench");
    assert!(checks.contains(&words), "`.ci/run` does not run `{words}`");
}

/// Runs a demo until its policy suspends a follower. Returns its exit code and its output. The duration on the page
/// is replaced, because a busy machine may need longer.
fn run_demo(shell: &mut Shell, line: &str) -> (i32, String) {
    shell.run_ok(&format!("{} >demo.log 2>&1 & demo=$!", line.replace("--for 20s", "--for 300s")));
    until("a suspension in the demo", || shell.run_line("cat demo.log").1.find("-> suspended"));
    let (code, _) = shell.run_line("kill $demo; wait $demo");
    (code, shell.run_ok("cat demo.log"))
}

/// Appends a `toml` block to a config file from `pingward init`. Keys without a section belong to `[follower]`.
fn append_config(file: &Path, lines: &[String]) {
    let text = std::fs::read_to_string(file).unwrap();
    std::fs::write(file, format!("{text}{}\n", lines.join("\n"))).unwrap();
}

/// Prepares for a command: does what the page asks the user to do first, and waits until the command can succeed.
fn prepare_for(shell: &mut Shell, line: &str) {
    if line.starts_with("pingward claim") {
        // The second follower has retired when the first one gets an owner, and has kept its points.
        let nodes =
            if line.contains("--owner-key") { ["follower-1"].as_slice() } else { &["follower-1", "follower-2"] };
        until("nodes with earned points", || {
            let rewards = shell.json("pingward rewards");
            let earned = |row: &Value| row["earned"].as_i64() > Some(0);
            let rows = rewards["rewards"].as_array().unwrap();
            nodes.iter().all(|name| rows.iter().any(|row| row["name"] == *name && earned(row))).then_some(())
        });
    }
    if line.starts_with("pingward object ") {
        shell.run_ok("pingward bans add follower-1 --for 1h --reason 'floods the supers' --config super-1/node.toml");
    }
    if line.starts_with("SEQUENCE=") {
        until("points to claim", || {
            (shell.json("pingward nodes follower-1")["earned"].as_i64() >= Some(10)).then_some(())
        });
    }
    if line == "pingward status" {
        until("the super to answer", || (shell.run_line("pingward status").0 == 0).then_some(()));
        until("both followers", || {
            let nodes = shell.json("pingward nodes");
            let followers = nodes["nodes"].as_array().unwrap().iter().filter(|node| node["role"] == "follower");
            (followers.count() == 2).then_some(())
        });
    }
    if line == "pingward nodes follower-2" {
        let _pid = shell.send_signal("follower-2", Signal::KILL);
        shell.wait_for_ban("follower-2");
    }
    if line.starts_with("pingward payout close") {
        until("points to pay out", || {
            (shell.json("pingward nodes follower-1")["earned"].as_i64() > Some(0)).then_some(())
        });
    }
    if line.starts_with("pingward policy stage ban") && line.contains("--dry-run") {
        until("the new config to be active", || {
            let policies = shell.json("pingward policy list");
            (policies["slots"]["ban"]["active"]["config"]["ban"] == 40).then_some(())
        });

        let mut last_round = || shell.json("pingward status")["round"].as_u64();
        let before = last_round();
        until("a round of the new config", || (last_round() > before).then_some(()));
    }
    if line.starts_with("pingward cluster restore") {
        let pid = shell.send_signal("super-1", Signal::TERM);
        until("the super to stop", || (shell.run_line(&format!("kill -0 {pid}")).0 != 0).then_some(()));
    }
    if line.starts_with("pingward cluster confirm-restore --dry-run") {
        until("the restored super", || (shell.run_line(line).0 == 0).then_some(()));
    }
    if line.starts_with("pingward validators list") || line == "pingward cluster backup restored.backup" {
        until("all validators to connect", || {
            let list = shell.json("pingward validators list");
            list["validators"].as_array().unwrap().iter().all(|validator| validator["connected"] == true).then_some(())
        });
    }
    if line.starts_with("pingward record submit") {
        until("the follower to know all validators", || {
            (shell.json("pingward status --api http://127.0.0.1:8081")["set_version"] == 4).then_some(())
        });
    }
    if line.starts_with("pingward statement get") {
        until("a statement", || shell.json("pingward statement status")["latest"].is_object().then_some(()));
    }
    if line.starts_with("pingward policy shadow ban") {
        until("two rounds with the shadow policy", || {
            let shadow = shell.json(line);
            (shadow["shadow"]["rounds"].as_u64() >= Some(2)).then_some(())
        });
    }
    if line.starts_with("pingward policy rollback ban") {
        until("my-ban-rule to be active", || {
            let policies = shell.json("pingward policy list");
            (policies["slots"]["ban"]["active"]["name"] == "my-ban-rule").then_some(())
        });
    }
}

/// After a command that changes the signing policy, waits until the change is active. The next record would otherwise
/// get the verdict of the old policy.
fn wait_for_signing_policy(shell: &mut Shell, line: &str) {
    if line.starts_with("pingward policy ") && line.contains(" signing ") {
        until("the scheduled signing policy", || {
            shell.json("pingward policy list")["slots"]["signing"]["scheduled"].is_null().then_some(())
        });
    }
}

/// Checks that the output of a command contains what the pages show.
fn check_output(line: &str, printed: &str) {
    let expected: &[&str] = match line {
        "pingward nodes follower-2" => &["banned"],
        "pingward bans" => &["follower-2"],
        "pingward nodes" => &["super-1", "follower-1", "follower-2"],
        "pingward explain --config follower-2/node.toml" => &["follower-2 is banned"],
        "pingward cluster settings" => &["round.interval_ms"],
        _ if line.starts_with("pingward explain --replay") => &["byte for byte"],
        _ if line.starts_with("cargo test") => &["test result: ok."],
        _ if line.starts_with("pingward policy bench") => &["ns/member", "100000"],
        _ if line.starts_with("pingward policy test") => &["2 cases, all as expected"],
        _ if line.starts_with("pingward policy check") => &["ok\n", "my-ban-rule"],
        _ if line.starts_with("pingward policy stage ban") && line.contains("--dry-run") => {
            &["nothing was staged", "rounds", "shadow"]
        }
        _ if line.starts_with("pingward policy stage ban") => &["my-ban-rule"],
        _ if line.starts_with("pingward policy backtest") => &["baseline", "newly "],
        _ if line.starts_with("pingward policy status") => &["ready", "my-ban-rule"],
        _ if line.starts_with("pingward policy shadow my") => &["runs beside the active ban policy from round"],
        _ if line.starts_with("pingward policy shadow ban") => &["shadow"],
        _ if line.starts_with("pingward policy activate") => &["decides the ban slot from round"],
        _ if line.starts_with("pingward policy rollback ban") => &["the previous ban policy decides from round"],
        _ if line.starts_with("pingward validators list") => &["validator-4", "quorum           3", "1 failure"],
        _ if line.starts_with("pingward record get") && !line.contains("json") => {
            &["seen at 12:00", "signed by", "signed"]
        }
        _ if line.starts_with("pingward audit") => &["confirmed: no difference"],
        _ if line.starts_with("pingward verify statement") => &["valid: 1 statement", "balance"],
        _ if line.starts_with("pingward verify all") => &["valid: "],
        _ if line.starts_with("pingward verify") => &["valid: signed by"],
        _ if line.starts_with("pingward record list") => &["sequence", "signed", "14"],
        _ if line.starts_with("pingward record import") => &["imported 0 records; the node had "],
        _ if line.starts_with("pingward bans lift") => &["lifted: good standing for 1 node"],
        _ if line.starts_with("pingward cluster restore") => &["restored lab#"],
        _ if line.starts_with("pingward demo") => &["http://127.0.0.1:", "suspended", "missed 3 rounds in a row"],
        _ if line.contains("/v1/policies/ban/accept") => &["\"slot\":\"ban\""],
        _ if line.contains("/v1/rounds/accept") => &["\"up\":"],
        _ if line.contains("/v1/nodes?role=") => &["\"standing\":\"good\"", "\"condition\":"],
        _ if line.contains("/v1/followers/queue") => &["\"standing\":\"good\""],
        "pingward status --config super-1/node.toml" => &["1 of 1 answer"],
        "pingward outages" => &["follower-2"],
        _ if line.contains("/v1/earnings") => &["\"status\":\"open\"", "follower-1"],
        _ if line.contains("after=$NEXT") => &["\"previous\":"],
        _ if line.contains("/v1/pool") || line.contains("/v1/events") => &["\"round\""],
        _ => &[],
    };
    for words in expected {
        assert!(printed.contains(words), "the output of `{line}` does not contain {words}:\n{printed}");
    }
}

#[test]
fn no_page_with_commands_is_left_out() {
    let folder = repository().join("host/docs");
    for path in test_support::files(&folder, ".md") {
        let page = path.strip_prefix(&folder).unwrap().to_str().unwrap();
        let has_commands = blocks(&std::fs::read_to_string(&path).unwrap()).iter().any(|block| block.language == "sh");
        assert!(!has_commands || PAGES.contains(&page) || TYPED_ELSEWHERE.contains(&page), "add {page} to PAGES");
    }
}

#[test]
fn all_commands_in_the_docs_work() {
    let page = pages(&repository());
    let mut sandbox = Sandbox::start();
    let (lab, shell) = (sandbox.folder.path().join("lab"), &mut sandbox.shell);
    let has_api_tools = shell.run_line("type curl jq openssl").0 == 0;
    // The last command and its output; `None` if it was skipped.
    let mut last: Option<(String, String)> = None;
    // Whether Rust can compile policies to WebAssembly on this machine.
    let mut has_wasm_target = true;
    let (mut line_count, mut skipped) = (0, Vec::new());
    let mut blocks = blocks(&page).into_iter().peekable();
    while let Some(block) = blocks.next() {
        match block.language.as_str() {
            "sh" => {}
            "toml" if block.lines[0] == "# policies.toml" => {
                std::fs::write(lab.join("policies.toml"), block.lines.join("\n")).unwrap();
                continue;
            }
            "toml" if !block.lines[0].starts_with("[policy.") => {
                // These are settings of a follower, whose service does not exist here.
                shell.run_ok("cp follower-1/node.toml follower-1/example.toml");
                append_config(&lab.join("follower-1/example.toml"), &block.lines);
                shell.run_ok("pingward config check follower-1/example.toml");
                continue;
            }
            "toml" if block.lines.iter().any(|line| line.contains("builtin:")) => {
                // The later commands expect the default policies.
                shell.run_ok("cp super-1/node.toml super-1/example.toml");
                append_config(&lab.join("super-1/example.toml"), &block.lines);
                shell.run_ok("pingward config check super-1/example.toml");
                continue;
            }
            "toml" => {
                if has_wasm_target {
                    append_config(&lab.join("super-1/node.toml"), &block.lines);
                    let _pid = shell.send_signal("super-1", Signal::HUP);
                    until("the policy of the config file", || {
                        let policies = shell.json("pingward policy list");
                        (policies["slots"]["ban"]["active"]["config"]["limit"] == 3).then_some(())
                    });
                }
                continue;
            }
            "python" => {
                last = None;
                std::fs::write(lab.join("example.py"), block.lines.join("\n")).unwrap();
                if shell.run_line("python3 -c 'import cryptography'").0 == 0 {
                    if block.lines.iter().any(|line| line.contains("/v1/claims")) {
                        prepare_for(shell, "pingward claim");
                    }
                    last = Some(("the example in Python".into(), shell.run_ok("python3 example.py")));
                } else {
                    skipped.push("the example in Python, which needs the package cryptography".into());
                }
                continue;
            }
            "output" => {
                if let Some((line, printed)) = &last {
                    shell.expect_output(line, printed, &block.lines);
                }
                continue;
            }
            "text" => continue,
            other => panic!("unknown language `{other}` of a fenced block: handle it here"),
        }
        for line in &block.lines {
            let must_fail = Some(line) == block.lines.last() && blocks.peek().is_some_and(Block::shows_error);
            let line = without_comment(line);
            last = None;
            if is_repository_command(line) {
                check_ci_runs(line);
                continue;
            }
            let needs_api_tools = line.contains("curl ") || line.starts_with("openssl");
            let needs_target = ["my-ban-rule", "policy rollback ban", "policy shadow", "policy status"]
                .iter()
                .any(|part| line.contains(part));
            if needs_api_tools && !has_api_tools || needs_target && !has_wasm_target {
                skipped.push(line.to_string());
                continue;
            }
            line_count += 1;
            if line.starts_with("pingward run") {
                shell.start_background(line);
                continue;
            }
            prepare_for(shell, line);
            let (code, printed) =
                if line.starts_with("pingward demo") { run_demo(shell, line) } else { shell.run_and_agree(line) };
            let builds = line.starts_with("pingward policy build") || line.starts_with("pingward policy apply");
            if builds && printed.contains("rustup target add") {
                has_wasm_target = false;
                skipped.push(line.to_string());
                continue;
            }
            assert_eq!(code, i32::from(must_fail), "`{line}` ended with {code}:\n{printed}");
            check_output(line, &printed);
            wait_for_signing_policy(shell, line);
            last = Some((line.to_string(), printed));
        }
    }
    assert!(line_count > 20, "found only {line_count} commands in the pages");
    if !skipped.is_empty() {
        test_support::skip(&format!("these commands need a program or package; run .ci/install: {skipped:?}"));
    }
}
