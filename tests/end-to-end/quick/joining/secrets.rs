//! Keys and tokens reach neither the list of processes nor Git.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Command, Stdio};

use cluster::kit::{Process, TIMEOUT, free_address, program, run_ok, start_super};
use serde_json::Value;

/// The files that `git add -A` takes in a new repository, whatever this user's settings are.
fn added_by_git(folder: &Path) -> Vec<String> {
    let repository = tempfile::tempdir().unwrap();
    let mut printed = Vec::new();
    for arguments in [&["init", "--quiet"][..], &["add", "-A"], &["ls-files"]] {
        let mut git = Command::new("git");
        git.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("GIT_CONFIG_NOSYSTEM", "1");
        git.env("GIT_DIR", repository.path()).env("GIT_WORK_TREE", folder);
        let output = git.args(arguments).current_dir(folder).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        printed = output.stdout;
    }
    String::from_utf8(printed).unwrap().lines().map(Into::into).collect()
}

fn create(folder: &Path, files: &str) {
    for file in files.split(' ').map(|name| folder.join(name)) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "").unwrap();
    }
}

#[test]
fn a_running_node_has_no_token_in_the_list_of_processes() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _super) = start_super(folder, "");
    let manager = UnixDatagram::bind(folder.join("notify")).unwrap();
    manager.set_read_timeout(Some(TIMEOUT)).unwrap();

    for (role, options) in [("follower", &["--uses", "5"][..]), ("validator", &[])] {
        let token = site.run_ok(&[&["token", "create", role], options].concat());
        let token = token.trim();

        // A later start finds the folder of the first.
        for is_in_variable in [false, true, false] {
            let mut join = Command::new(program());
            join.args(["join", "--dir", role, "--rest", &free_address().to_string()]);
            join.args(["--log", "debug", "--log-format", "json"]).env("NOTIFY_SOCKET", folder.join("notify"));
            if role == "validator" {
                join.args(["--grpc", &free_address().to_string()]);
            }
            if is_in_variable {
                join.env("PINGWARD_JOIN_TOKEN", token);
            } else {
                join.arg(token);
            }

            let node = Process::spawn(role, folder, &mut join, Stdio::piped());
            let mut state = vec![0; 1_000];
            while !String::from_utf8_lossy(&state).contains("READY=1") {
                manager.recv(&mut state).unwrap();
            }
            node.wait_for_line("a debug line in JSON", |line| line.contains(r#""level":"DEBUG""#));

            for file in ["cmdline", "environ"] {
                let shown = fs::read(format!("/proc/{}/{file}", node.id())).unwrap();
                assert!(!shown.is_empty() && !String::from_utf8_lossy(&shown).contains(token), "{role}: {file}");
            }
            assert!(node.stop().0.success(), "a signal to the first process stops the node");
        }
        assert_eq!(added_by_git(&folder.join(role)), [".gitignore", "node.toml"]);
    }
}

#[test]
fn join_prints_the_error_of_its_node_as_json() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let token = site.run_ok(&["token", "create", "follower"]);
    let taken = site.api.trim_start_matches("http://");

    let mut node = Process::start("node", folder.path(), &["join", token.trim(), "--dir=f", "--rest", taken, "--json"]);
    assert_eq!(node.wait_for_exit().code(), Some(1));
    node.wait_for_line("the error", |line| serde_json::from_str::<Value>(line).is_ok() && line.contains(taken));
}

#[test]
fn git_takes_the_config_and_policies_but_no_key_token_or_data() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    run_ok(folder, &["init", "--role", "super"]);
    run_ok(folder, &["init", "--dir", "follower-1", "--set", "node.data_dir=a/[state]", "--set", "node.key_file=a/id"]);

    create(folder, "node.key.cluster owner.key token token.txt dana.token alice.new check.secret lab.backup key.pem");
    create(
        folder,
        "data/admin.token data/known.json data.old/data/known.json keys/pod.key backups/monday mail.netrc ownerkey b1.bak",
    );
    create(folder, "follower-1/invitation follower-1/a/[state]/known.json follower-1/a/[state].old/known.json");
    create(folder, "ban.wasm policies/pay.wasm rule/src/token.rs");

    let expected = ".gitignore ban.wasm follower-1/.gitignore follower-1/node.toml node.toml policies/pay.wasm \
                    rule/src/token.rs";
    assert_eq!(added_by_git(folder).join(" "), expected);
}

#[test]
fn what_a_parent_folder_ignores_stays_ignored() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join(".gitignore"), "node.toml\nprivate/\n*.wasm\n").unwrap();
    run_ok(folder.path(), &["init", "--role", "super", "--dir", "super-1"]);
    create(folder.path(), "super-1/private/dana super-1/ban.wasm");
    assert_eq!(added_by_git(folder.path()), [".gitignore", "super-1/.gitignore"]);
}

#[test]
fn git_does_not_take_a_config_with_a_secret() {
    for secret in ["notify.webhook=https://chat.example/hooks/secret", r#"notify.command=["true", "secret"]"#] {
        let folder = tempfile::tempdir().unwrap();
        run_ok(folder.path(), &["init", "--role", "super", "--set", secret]);
        assert_eq!(added_by_git(folder.path()), [".gitignore"]);
    }
}

#[test]
fn git_takes_no_export_of_a_payout_and_no_config_that_has_got_a_secret() {
    for is_restart in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let site = cluster::kit::Site::of_super(folder.path(), "super-1", 500, "");
        fs::write(site.folder.join(".gitignore"), "").unwrap();
        let mut running = site.start();
        cluster::kit::wait_for_rounds(&site.api, 1);
        site.run_ok(&["payout", "close", "first", "--after", "none", "--yes"]);

        fs::create_dir(site.folder.join("paid")).unwrap();
        site.run_ok(&["payout", "export", "first", "--out-file", "paid/[1].csv"]);
        let redirected = fs::File::create(site.folder.join("first.csv")).unwrap();
        let mut export = Command::new(program());
        export.args(["payout", "export", "first"]).current_dir(&site.folder).stdout(redirected);
        assert!(export.output().unwrap().status.success());
        let added = || added_by_git(&site.folder).join(" ");
        assert!(added().contains("node.toml") && !added().contains(".csv"), "{}", added());

        site.add_config("[notify]\ncommand = [\"true\", \"secret\"]\n");
        if is_restart {
            running.stop();
            running = site.start();
        } else {
            running.signal(rustix::process::Signal::HUP);
        }
        running.wait_for_line("the new rule", |line| line.contains("Git now ignores") && line.contains("/node.toml"));
        assert!(!added().contains("node.toml"));
    }
}

#[test]
fn an_existing_gitignore_keeps_its_rules() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let token = site.run_ok(&["token", "create", "follower"]);
    let folder = &folder.path().join("mine");
    create(folder, "README.md draft.wasm notes/a.txt");
    let own_rules = "*.wasm\r\n/notes";
    fs::write(folder.join(".gitignore"), format!("\u{feff}{own_rules}")).unwrap();

    let join = ["join", token.trim(), "--no-run"];
    run_ok(folder, &join);
    let written = fs::read_to_string(folder.join(".gitignore")).unwrap();
    assert!(written.starts_with(&format!("\u{feff}{own_rules}\n")), "{written}");
    assert_eq!(added_by_git(folder), [".gitignore", "README.md", "node.toml"]);

    run_ok(folder, &join);
    assert_eq!(fs::read_to_string(folder.join(".gitignore")).unwrap(), written, "a second join adds nothing");

    fs::remove_file(folder.join(".gitignore")).unwrap();
    run_ok(folder, &join);
    assert_eq!(added_by_git(folder), [".gitignore", "README.md", "draft.wasm", "node.toml", "notes/a.txt"]);
}
