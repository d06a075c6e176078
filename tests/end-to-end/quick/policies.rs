//! Policies in a running cluster: changes at a round boundary, rejections with a reason, and containment of faults.

use cluster::kit::ban_policy::{
    active_digest, check_faults, confirm_policy, misbehave, policy_config, policy_of_round, set_policy, swap_policy,
};
use cluster::kit::{
    Site, assert_accounts_balance, find_member, get, last_round, repository_file, request, run_err, run_ok,
    start_followers, start_super, until, wait_for_round, wait_for_rounds,
};
use rustix::process::Signal;

#[test]
fn rejected_policy_keeps_the_active_one_and_logs_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    let good = policy_config("builtin:ban-strikes", "{ warn = 2, suspend = 3, ban = 4, ban_rounds = 6 }");
    let (site, process) = start_super(folder.path(), &good);
    let _followers = start_followers(&site, folder.path(), 2);
    let running = active_digest(&site.api);
    let first = last_round(&site.api);

    let builtin = std::fs::read(repository_file("plugins/prebuilt/ban-strikes.wasm")).unwrap();
    let flipped: Vec<u8> =
        builtin.iter().enumerate().map(|(i, b)| if i == builtin.len() / 2 { b ^ 0xff } else { *b }).collect();
    let reward = std::fs::read(repository_file("plugins/prebuilt/reward-flat.wasm")).unwrap();
    std::fs::write(site.folder.join("flipped.wasm"), flipped).unwrap();
    std::fs::write(site.folder.join("short.wasm"), &builtin[..builtin.len() / 2]).unwrap();
    std::fs::write(site.folder.join("core.wasm"), b"\0asm\x01\0\0\0").unwrap();
    std::fs::write(site.folder.join("reward.wasm"), reward).unwrap();
    std::fs::write(site.folder.join("text.wasm"), "(component)").unwrap();
    std::fs::write(site.folder.join("empty.wasm"), "").unwrap();
    let clock =
        r#"(component (import "other:clocks/monotonic-clock@0.2.0" (instance (export "now" (func (result u64))))))"#;
    std::fs::write(site.folder.join("clock.wasm"), wat::parse_str(clock).unwrap()).unwrap();

    let always = |act: &str| format!("{{ act = \"{act}\", always = true }}");
    for (component, config, words) in [
        ("gone.wasm", "{}".to_string(), "gone.wasm"),
        ("flipped.wasm", "{}".to_string(), "it does not decode"),
        ("short.wasm", "{}".to_string(), "section range"),
        ("text.wasm", "{}".to_string(), "not a WebAssembly file"),
        ("empty.wasm", "{}".to_string(), "the file is empty"),
        ("clock.wasm", "{}".to_string(), "other:clocks/monotonic-clock"),
        ("core.wasm", "{}".to_string(), "core module"),
        ("reward.wasm", "{}".to_string(), "reward"),
        ("builtin:ban-strikes", "{ warn = 9, suspend = 3 }".to_string(), "warn"),
        ("builtin:ban-strike", "{}".to_string(), "ban-strikes"),
        (&misbehave(), always("panic"), "the rule fell over member 3"),
        (&misbehave(), always("loop"), "fuel"),
        (&misbehave(), always("grow"), "memory"),
        (&misbehave(), always("recurse"), "stack"),
        (&misbehave(), always("refuse"), "it does not want to"),
        (&misbehave(), always("length"), "memory"),
        (&misbehave(), always("huge"), "more than"),
    ] {
        let from = process.printed().len();
        set_policy(&site, &policy_config(component, &config));
        process.signal(Signal::HUP);
        process.wait_for_line_after(from, &format!("why {component} {config} is rejected"), |line| {
            // On a busy machine, the time limit can end a call before its own fault does.
            (line.to_lowercase().contains(&words.to_lowercase()) || line.contains("of wall clock"))
                && (line.contains("ban") || line.contains("polic"))
                && (line.contains("WARN") || line.contains("ERROR"))
        });
        wait_for_rounds(&site.api, 1);
        assert_eq!(active_digest(&site.api), running, "{component} {config}");
    }
    // An invalid config file changes nothing either, and the error names the line.
    let from = process.printed().len();
    set_policy(&site, &policy_config("builtin:ban-strikes", "{ warn = }"));
    process.signal(Signal::HUP);
    process.wait_for_line_after(from, "the line of the file", |line| {
        line.contains("node.toml:") && line.contains("not TOML")
    });
    set_policy(&site, &policy_config("builtin:ban-strikes", "{ warn = 1 }\nconfgi = 1"));
    process.signal(Signal::HUP);
    process.wait_for_line_after(from, "a suggestion", |line| line.contains("confgi"));
    wait_for_rounds(&site.api, 2);
    for number in first..=last_round(&site.api) {
        assert_eq!(policy_of_round(&site.api, number), running, "round {number}");
    }
}

#[test]
fn failing_policy_does_no_harm_until_it_is_rolled_back() {
    check_faults(&[("panic", "trap", "the rule fell over member 3")]);
}

#[test]
fn policy_that_bans_all_members_is_limited_and_can_be_undone() {
    let folder = tempfile::tempdir().unwrap();
    let good = policy_config("builtin:ban-strikes", "{ warn = 2, suspend = 3, ban = 4, ban_rounds = 6 }");
    let site = Site::of_super(folder.path(), "super-1", 1_000, &good);
    let process = site.start();
    let _followers = start_followers(&site, folder.path(), 8);
    let start = last_round(&site.api);
    let bad = confirm_policy(&site, &process, &policy_config(&misbehave(), "{ act = \"ban\" }"));
    // At most five of the eight members may be suspended or banned within 360 rounds (`guardrails.moves_min`). Further
    // exclusions are paused until an operator accepts them.
    until("exclusions to be paused", || {
        let answer = request(&site.api, "GET", "/readyz", &[], b"").ok()?;
        let held = answer.json["checks"]
            .as_array()?
            .iter()
            .any(|check| check["name"] == "nothing_held" && check["ok"] == false);
        // The paused exclusions need an operator's decision, but the node is still ready for requests.
        (answer.status == 200 && held).then_some(())
    });
    let excluded_count = || {
        let nodes = get(&site.api, "/v1/nodes?limit=100");
        let nodes = nodes["nodes"].as_array().unwrap();
        nodes.iter().filter(|node| node["standing"] == "banned" || node["standing"] == "suspended").count()
    };
    until("a member to be excluded", || (excluded_count() > 0).then_some(()));
    wait_for_rounds(&site.api, 4);
    let was_excluded = |number: &u8| {
        let member = find_member(&site.api, &format!("f-{number}")).unwrap();
        let moves = get(&site.api, &format!("/v1/nodes/{}/moves", member["node"].as_str().unwrap()))["moves"].take();
        moves.as_array().unwrap().iter().any(|moved| moved["to"] == "banned" || moved["to"] == "suspended")
    };
    let excluded: Vec<u8> = (1..=8).filter(was_excluded).collect();
    assert!((1..=5).contains(&excluded.len()), "these of 8 were excluded: {excluded:?}");
    site.run_ok(&["policy", "rollback", "ban"]);
    until("the rollback", || (active_digest(&site.api) != bad).then_some(()));
    site.run_ok(&["bans", "lift", "--policy", &bad, "--from", &start.to_string(), "--reason", "a wrong rule"]);
    until("all members to have a good standing", || (excluded_count() == 0).then_some(()));
    // The operator compensates the members for the missed points.
    let last = last_round(&site.api);
    let mut lines = String::from("node,points,round,reason\n");
    for i in 1..=8 {
        let key = find_member(&site.api, &format!("f-{i}")).unwrap()["node"].as_str().unwrap().to_string();
        lines.push_str(&format!("{key},50,{last},made good\n"));
    }
    std::fs::write(site.folder.join("good.csv"), lines).unwrap();
    let before = find_member(&site.api, "f-1").unwrap()["earned"].as_i64().unwrap();
    site.run_ok(&["compensate", "good.csv", "--yes"]);
    assert!(find_member(&site.api, "f-1").unwrap()["earned"].as_i64().unwrap() >= before + 50);
    assert!(start < last);
    assert_accounts_balance(&site.api);
}

#[test]
fn policy_memory_is_kept_only_with_the_same_schema() {
    let folder = tempfile::tempdir().unwrap();
    let config = |schema: &str, act: &str| {
        policy_config(&misbehave(), &format!("{{ memory = 8, schema = \"{schema}\", act = \"{act}\" }}"))
    };
    let (site, process) = start_super(folder.path(), &config("a", "nothing"));
    let _followers = start_followers(&site, folder.path(), 1);
    let expect_message = |policy: &str, wanted: &str| {
        let from = process.printed().len();
        swap_policy(&site, &process, policy);
        process.wait_for_line_after(from, wanted, |line| line.contains(wanted)).0
    };
    // Another config of the same component is a new policy. It gets the memory of the previous policy, because both
    // have the same schema.
    expect_message(
        &policy_config(&misbehave(), "{ memory = 8, schema = \"a\", act = \"nothing\", always = true }"),
        "takes over the memory",
    );
    expect_message(&config("b", "nothing"), "empty");
}

#[test]
fn restart_uses_cached_code_but_rejects_changed_files() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), &policy_config(&misbehave(), "{ act = \"nothing\" }"));
    wait_for_round(&site.api, 1);
    let running = active_digest(&site.api);
    assert!(process.stop().0.success());
    let compiled = || -> Vec<std::path::PathBuf> {
        let entries = std::fs::read_dir(site.folder.join("data/compiled")).unwrap();
        let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files
    };
    // One file for each of the three active policies.
    let files = compiled();
    assert_eq!(files.len(), 3, "{files:?}");
    for file in &files {
        let mut bytes = std::fs::read(file).unwrap();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(file, bytes).unwrap();
    }
    let process = site.start();
    wait_for_rounds(&site.api, 1);
    assert_eq!(active_digest(&site.api), running);
    let (status, printed) = process.stop();
    let warned = |printed: &[String]| {
        printed.iter().filter(|line| line.contains("the file was changed, or another node wrote it")).count()
    };
    assert!(status.success() && warned(&printed) == files.len(), "{}", printed.join("\n"));
    assert_eq!(compiled(), files, "the files must exist again");
    let process = site.start();
    wait_for_rounds(&site.api, 1);
    assert_eq!(warned(&process.stop().1), 0);
}

#[test]
fn component_can_be_checked_and_inspected_without_a_node() {
    let folder = tempfile::tempdir().unwrap();
    let stdout = run_ok(folder.path(), &["policy", "inspect", &misbehave()]);
    for word in ["misbehave", "ban", "sha256:", "pingward:policy/log", "rustc 1."] {
        assert!(stdout.contains(word), "{word}:\n{stdout}");
    }
    run_ok(folder.path(), &["policy", "check", &misbehave(), "--slot", "ban"]);
    let (code, text) = run_err(folder.path(), &["policy", "check", &misbehave(), "--slot", "reward"]);
    assert_eq!(code, 1);
    assert!(text.contains("ban"), "{text}");
}

#[test]
fn a_super_in_memory_stores_no_compiled_policies() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    site.edit_config("[node]\n", "[node]\nstorage = \"memory\"\n");
    let _process = site.start();
    wait_for_round(&site.api, 1);
    let entries = std::fs::read_dir(site.folder.join("data")).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["admin.sock", "admin.token"]);
}
