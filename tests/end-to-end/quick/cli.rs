//! The command line as scripts use it: exit codes, standard output and standard error.

use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use cluster::kit::{
    Content, Process, Site, Website, free_address, last_round, program, run, run_err, run_ok, start_followers,
    start_super, stretched, until,
};
use serde_json::Value;

#[test]
fn invalid_command_line_exits_with_2_and_a_suggestion() {
    let folder = tempfile::tempdir().unwrap();
    for (arguments, expected) in [
        (vec!["statsu"], "status"),
        (vec!["demo", "--follower", "3"], "--followers"),
        (vec!["claim", "--key", "k", "--amount", "0"], "1"),
        (vec!["events", "--kinds", "ban,rounds"], "'round'"),
        (vec!["bans", "lift", "x", "--reason", "y"], "--config"),
    ] {
        let (code, text) = run_err(folder.path(), &arguments);
        assert_eq!(code, 2, "{arguments:?}: {text}");
        assert!(text.contains(expected), "{arguments:?}: {text}");
    }
}

#[test]
fn a_policys_config_in_the_option_for_a_nodes_config_is_not_ignored() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("policy.json"), r#"{"ban":40}"#).unwrap();
    std::fs::write(folder.path().join("admin.token"), "0".repeat(64)).unwrap();
    run_ok(folder.path(), &["key", "new", "alice.key"]);

    let connection = format!("--config policy.json --api {} --token-file admin.token", free_address());
    for command in ["stage ban builtin:ban-strikes", "approve ban builtin:ban-strikes --key alice.key"] {
        let line = format!("policy {command} {connection}");
        let (_, text) = run_err(folder.path(), &line.split(' ').collect::<Vec<_>>());
        assert!(text.contains("policy.json"), "{line}: {text}");
    }
}

#[test]
fn unreachable_node_is_an_error_with_its_address() {
    let folder = tempfile::tempdir().unwrap();
    let api = format!("http://{}", free_address());
    for command in ["status", "queue", "nodes", "rewards", "bans", "rounds", "events"] {
        for output in ["table", "json"] {
            let done = run(folder.path(), &[command, "--api", &api, "--output", output]);
            let text = String::from_utf8_lossy(&done.stderr);
            assert_eq!(done.status.code(), Some(1), "{command}: {text}");
            assert!(done.stdout.is_empty() && text.contains(&api) && text.contains("hint"), "{command}: {text}");
            assert!(!text.contains("demo"), "{command}: {text}");
        }
    }
}

#[test]
fn errors_are_json_on_request() {
    let folder = tempfile::tempdir().unwrap();
    let api = format!("http://{}", free_address());
    std::fs::write(folder.path().join("bad.toml"), "[node]\nrole = \"king\"\n").unwrap();
    for (arguments, code, field) in [
        (vec!["status", "--api", &api, "--output", "json"], 1, "where"),
        (vec!["config", "check", "bad.toml", "--output", "json"], 1, "problems"),
        (vec!["status", "--ouput", "-o", "json"], 2, "hint"),
    ] {
        let (exit_code, text) = run_err(folder.path(), &arguments);
        let problem: Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
        assert_eq!(exit_code, code, "{text}");
        assert!(problem["detail"].is_string() && !problem[field].is_null(), "{text}");
    }
}

#[test]
fn commands_without_a_node_print_json() {
    let folder = tempfile::tempdir().unwrap();
    let json = |arguments: &[&str]| -> Value {
        let text = run_ok(folder.path(), &[arguments, &["--output", "json"]].concat());
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{arguments:?}: {error}\n{text}"))
    };
    let node = json(&["init", "--role", "super", "--dir", "lab"])["node"].clone();
    assert_eq!(node.as_str().unwrap().len(), 64);
    assert_eq!(json(&["key", "show", "lab/node.key"])["node"], node);
    assert_eq!(json(&["config", "check", "lab/node.toml"])["role"], "super");
    let shown = json(&["config", "show", "--config", "lab/node.toml"]);
    assert_eq!((&shown["node.role"]["json"], &shown["node.role"]["value"]), (&"super".into(), &"\"super\"".into()));
    assert!(shown["round.interval_ms"]["json"].is_u64(), "{shown}");
    assert!(json(&["--version"])["version"].is_string());
}

#[test]
fn api_behind_a_tls_proxy_with_a_private_certificate_works() {
    let folder = tempfile::tempdir().unwrap();
    let routes = folder.path().join("pingward/v1");
    std::fs::create_dir_all(&routes).unwrap();
    std::fs::write(routes.join("status"), r#"{"round": 12}"#).unwrap();
    let file = folder.path().join("proxy.pem");
    let proxy = Website::new(Content::Files(folder.path().into())).with_tls("localhost", &file);
    let url = format!("https://localhost:{}/pingward", proxy.start(Ipv4Addr::LOCALHOST).address.port());

    let output = Command::new(program())
        .args(["status", "--output", "json", "--api", &url])
        .env("SSL_CERT_FILE", &file)
        .env("NO_PROXY", "localhost")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).unwrap()["round"], 12);
}

#[test]
fn existing_files_are_not_overwritten_and_keys_are_private() {
    let folder = tempfile::tempdir().unwrap();
    run_ok(folder.path(), &["init", "--role", "follower", "--dir", "f"]);
    let key = folder.path().join("f/node.key");
    let before = std::fs::read(&key).unwrap();
    assert_eq!(std::fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
    let (code, text) = run_err(folder.path(), &["init", "--role", "super", "--dir", "f"]);
    assert!(code == 1 && text.contains("nothing is overwritten"), "{code}: {text}");
    let (code, text) = run_err(folder.path(), &["key", "new", "f/node.key"]);
    assert!(code == 1 && text.contains("f/node.key"), "{code}: {text}");
    assert_eq!(std::fs::read(&key).unwrap(), before);
    let shown = run_ok(folder.path(), &["key", "show", "f/node.key"]);
    assert!(shown.split_whitespace().any(|word| word.len() == 64), "{shown}");
    run_ok(folder.path(), &["config", "check", "f/node.toml"]);
}

#[test]
fn init_warns_of_everything_that_would_keep_the_node_from_starting() {
    let folder = tempfile::tempdir().unwrap();
    let init = |options: &[&str]| {
        let output = run(folder.path(), &[&["init", "--grpc", "127.0.0.1:0"], options].concat());
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let text = init(&["--dir=super-1", "--rest=127.0.0.1:0", "--set=policy.ban.config={ ban = 9 }"]);
    assert!(!text.contains("warning"), "{text}");

    let other_program = TcpListener::bind("127.0.0.1:0").unwrap();
    let text = init(&[
        "--dir=super-2",
        &format!("--rest={}", other_program.local_addr().unwrap()),
        "--set=policy.reward.component=gone.wasm",
        "--set=policy.ban.config={ supsend = 4 }",
    ]);
    assert_eq!(text.matches("warning: ").count(), 3, "{text}");
    for expected in ["is in use", "listen.rest", "gone.wasm", "supsend"] {
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn commands_say_that_a_node_runs_already_or_does_not_run() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    until("the admin socket", || run(&site.folder, &["status"]).status.success().then_some(()));
    let (code, text) = run_err(&site.folder, &["run"]);
    assert!(code == 1 && text.contains("this node is running already"), "{code}: {text}");

    drop(process);
    let (code, text) = run_err(&site.folder, &["status"]);
    assert!(code == 1 && text.contains("error: the node is not running"), "{code}: {text}");
}

#[test]
fn unknown_config_key_is_reported_with_line_and_suggestion() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("node.toml"), "[node]\nrole = \"super\"\n\n[round]\nintervall_ms = 1000\n")
        .unwrap();
    for arguments in [["config", "check", "node.toml"], ["run", "--config", "node.toml"]] {
        let (code, text) = run_err(folder.path(), &arguments);
        assert_eq!(code, 1, "{text}");
        assert!(text.contains("node.toml:5:") && text.contains("interval_ms"), "{text}");
    }
    assert!(!folder.path().join("data").exists(), "the data folder was created");
}

#[test]
fn invalid_policy_config_is_found_by_config_check() {
    let folder = tempfile::tempdir().unwrap();
    let write_config = |policy: &str| {
        let text = format!("[node]\nrole = \"super\"\n[policy.ban]\n{policy}\n");
        std::fs::write(folder.path().join("node.toml"), text).unwrap();
    };
    write_config("config = { warn = 9, suspend = 3 }");
    let (code, text) = run_err(folder.path(), &["config", "check", "node.toml"]);
    assert!(code == 1 && text.contains("[policy.ban]") && text.contains("warn"), "{code}: {text}");
    write_config("component = \"gone.wasm\"");
    let (code, text) = run_err(folder.path(), &["config", "check", "node.toml"]);
    assert!(code == 1 && text.contains("gone.wasm"), "{code}: {text}");
    write_config("config = { warn = 1, suspend = 2 }");
    assert_eq!(run_ok(folder.path(), &["config", "check", "node.toml"]), "ok\n");
}

#[test]
fn completions_exist_for_known_shells_only() {
    let folder = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish"] {
        assert!(run_ok(folder.path(), &["completions", shell]).contains("pingward"), "{shell}");
    }
    assert_eq!(run_err(folder.path(), &["completions", "tcl"]).0, 2);
}

/// A super with one paid follower, `f-1`.
fn small_cluster(folder: &Path) -> (Site, Site, [Process; 2]) {
    let (site, running) = start_super(folder, "");
    let (follower, process) = start_followers(&site, folder, 1).remove(0);
    (site, follower, [process, running])
}

#[test]
fn an_owner_needs_only_the_config_even_while_the_follower_is_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let (site, follower, [process, _running]) = small_cluster(folder.path());
    let as_owner = |line: &str| {
        let words: Vec<&str> = line.split(' ').chain(["--config", "f-1/node.toml"]).collect();
        run_ok(folder.path(), &words)
    };
    assert!(as_owner("status").contains("follower"));
    process.stop();
    for (line, expected) in [
        ("explain", "f-1"),
        ("accounts", "reward"),
        ("forecast", "Forecasts begin"),
        ("claim --yes", "wallet"),
        ("maintenance declare --for 5m", "quota"),
        ("maintenance list", "quota"),
        ("objections", "the node has no objection"),
        ("nodes list", "super-1"),
    ] {
        let text = as_owner(line);
        assert!(text.contains(expected), "{line}: {text}");
    }
    site.run_ok(&["bans", "add", "f-1", "--for", "1h", "--reason", "a test"]);
    assert!(as_owner("explain").contains("pingward object --reason TEXT --config f-1/node.toml"));
    assert_eq!(run_err(&follower.folder, &["object", "--reason", " "]).0, 2);
    assert!(follower.run_ok(&["object", "--reason", "it was up"]).contains("the objection is open"));

    // The follower's own token opens nothing on a super, so it is not sent there.
    for address in [&[][..], &["--api", site.api.as_str()][..]] {
        let (code, text) =
            run_err(&follower.folder, &[&["bans", "lift", "f-1", "--reason", "mine"][..], address].concat());
        assert!(code == 2 && text.contains("config of a follower"), "{text}");
    }
}

#[test]
fn an_operator_writes_durations_and_sees_what_changes() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _, _running) = small_cluster(folder.path());
    let expect = |line: &str, expected: &str| {
        let text = site.run_ok(&line.split(' ').collect::<Vec<_>>());
        assert!(text.contains(expected), "{line}: {text}");
        text
    };
    let [old_s, new_s] = [5, 2].map(stretched);
    expect(
        &format!("cluster set guardrails.probation_rounds {new_s}s"),
        &format!("guardrails.probation_rounds: 10 → 4 ({old_s} s → {new_s} s)"),
    );
    expect("cluster settings --changed", "round.interval_ms");

    let staged = expect("policy stage ban --policy-config {\"ban\":40} --config node.toml --wait", "→ 40 (");
    let digits = staged.split("policy activate ").nth(1).unwrap().strip_suffix(" --config node.toml\n").unwrap();
    expect("policy stage ban --policy-config {\"ban\":40} --dry-run", "→ 40 (");
    expect(&format!("policy activate {digits}"), "→ 40 (");
    expect("changes list --kind activation --config node.toml", "→ 40 (");

    let before = last_round(&site.api);
    let line = format!("bans add f-1 --for {}m --reason test -o json", stretched(1));
    let ban: Value = serde_json::from_str(&expect(&line, "until_ms")).unwrap();
    assert!((before + 120..=last_round(&site.api) + 120).contains(&ban["until_round"].as_u64().unwrap()), "{ban}");
    expect("changes --node f-1 --config node.toml", "banned f-1");
    let (_, text) = run_err(&site.folder, &["bans", "add", "f-1", "--for", "90d", "--reason", "test"]);
    assert!(text.contains("the longest ban is 30 d"), "{text}");
}

#[test]
fn the_variables_work_for_reads_and_changes() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _, _running) = small_cluster(folder.path());
    let with_token = |token: &str, line: &str| {
        let mut command = Command::new(program());
        command.args(line.split(' ')).env("PINGWARD_API", &site.api).env("PINGWARD_TOKEN", token);
        let output = command.current_dir(folder.path()).output().unwrap();
        serde_json::from_slice::<Value>(if output.status.success() { &output.stdout } else { &output.stderr }).unwrap()
    };
    let token = std::fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    assert_eq!(with_token(&token, "nodes f-1 -o json")["ip"], "127.0.0.1");
    let as_visitor = with_token("of-another-cluster", "nodes f-1 -o json");
    assert!(as_visitor["name"] == "f-1" && as_visitor["ip"].is_null(), "{as_visitor}");
    assert_eq!(with_token(&token, "nodes nobody -o json")["cause"], "unknown_name");
    let change = "cluster set guardrails.wallet_fee 2 -o json";
    assert_eq!(with_token("of-another-cluster", change)["code"], "bad_token");
    assert!(with_token(&token, change)["round"].is_u64());
}

#[test]
fn only_names_that_the_reader_may_see_are_suggested() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "[rest]\npublic = false\n");
    let _running = [site.start(), Site::of_follower(folder.path(), "home-1", &site).start()];
    let ask = |line: &str| run(folder.path(), &line.split(' ').collect::<Vec<_>>());
    until("the follower's join", || ask("explain --config home-1/node.toml").status.success().then_some(()));
    let error = |line: &str| String::from_utf8(ask(line).stderr).unwrap();
    for line in
        ["explain hom-1 --config home-1", "earnings hom-1 --config home-1", "changes --node hom-1 --config super-1"]
    {
        let text = error(&format!("{line}/node.toml"));
        assert!(text.contains("did you mean `home-1`?"), "{line}: {text}");
    }
    assert!(error("nodes supr-1 --config super-1/node.toml").contains("did you mean `super-1`?"));
    for line in ["nodes supr-1 --config home-1/node.toml", &format!("explain hom-1 --api {}", site.api)] {
        let text = error(line);
        assert!(text.contains("[no_token]") && !text.contains("did you mean"), "{line}: {text}");
    }
}
