//! Nodes of every role join with one command, and `doctor` finds what keeps a node from working.

mod secrets;

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use cluster::kit::{
    Process, Site, free_address, get, run, run_err, run_ok, start_super, try_get, until, wait_for_rounds,
    wait_until_paid, wait_until_paid_again,
};

fn address() -> String {
    free_address().to_string()
}

fn join(folder: &Path, name: &str, token: &str, more: &[&str]) -> Process {
    Process::start(name, folder, &[&["join", token, "--dir", name, "--rest", &address()], more].concat())
}

#[test]
fn each_role_joins_with_a_token_and_a_permit_works_once() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _first) = start_super(folder, "");
    let token = |arguments: &[&str]| site.run_ok(&[&["token", "create"], arguments].concat());
    let refusal = |token: &str| run_err(folder, &["join", token, "--dir", "refused", "--no-run"]).1;

    let (for_follower, port) = (token(&["follower"]), free_address().port());
    let open = run(folder, &["join", &for_follower, "--dir", "open", "--rest", &format!("0.0.0.0:{port}"), "--no-run"]);
    let notes = String::from_utf8(open.stderr).unwrap();
    assert!(notes.contains(&format!("its console is at http://127.0.0.1:{port}\n")), "{notes}");

    let _follower = join(folder, "anna", &for_follower, &[]);
    // An address at which the supers cannot reach the node does not cost the token.
    let for_validator = token(&["validator"]);
    let hidden = join(folder, "hidden", &for_validator, &["--grpc", &address(), "--advertise", &address()]);
    hidden.wait_for_line("the failed call back", |line| line.contains("cannot reach this node at"));
    let report = String::from_utf8(run(folder, &["doctor", "--config", "hidden/node.toml"]).stdout).unwrap();
    assert!(report.contains("cannot reach this node at"), "{report}");
    hidden.kill();
    let validator = join(folder, "val", &for_validator, &["--grpc", &address()]);
    validator.wait_for_line("the admission", |line| line.contains("has joined the cluster"));
    assert!(get(&site.api, "/v1/validators").to_string().contains("\"val\""));

    assert!(refusal(&for_validator).contains("was used already"));
    assert!(refusal(&for_validator[..80]).contains("incomplete"));
    let revoked = token(&["super"]);
    site.run_ok(&["token", "revoke", &revoked, "--yes"]);
    assert!(refusal(&revoked).contains("was revoked"));
    assert!(!folder.join("refused").exists(), "a refused token leaves no files");

    // The same command starts the node again, also after its token was deleted.
    validator.kill();
    run_ok(folder, &["join", "--from-file", "deleted.txt", "--dir", "val", "--no-run"]);
    assert_eq!(run_err(folder, &["join", "--dir", "refused"]).0, 2);
    assert!(run_err(folder, &["join", &for_validator[..80], "--dir", "val", "--no-run"]).1.contains("incomplete"));
    let _validator = join(folder, "val", &for_validator, &[]);
    until("the validator", || run(&folder.join("val"), &["health"]).status.success().then_some(()));
    wait_until_paid(&site.api, "anna");

    let _second = join(folder, "super-2", &token(&["super"]), &["--grpc", &address()]);
    until("the second seat", || {
        try_get(&site.api, "/v1/validators/keys").filter(|keys| keys["supers"][1]["name"] == "super-2")
    });
    until("the deletion of the secret", || (!folder.join("super-2/data/join.token").exists()).then_some(()));

    // The validator has joined before the second super, and must find it when it leads.
    let first = site.run_ok(&["key", "show"]);
    site.run_ok(&["cluster", "remove", first.trim(), "--yes"]);
    let second = run_ok(&folder.join("super-2"), &["key", "show"]);
    let config = config::load(&folder.join("val/node.toml"), &[]).unwrap();
    until("the new leader", || {
        try_get(&config.rest.to_string(), "/v1/status").filter(|status| status["leader"] == second.trim())
    });
}

#[test]
fn health_waits_for_a_node_that_does_not_exist_yet() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let mut health = Process::start("health", folder, &["health", "--wait", "1h", "--config", "super-1/node.toml"]);
    health.wait_for_line("the reason", |line| line.contains("super-1/node.toml: cannot be read"));

    run_ok(folder, &["init", "--dir", "super-1", "--grpc", &address(), "--rest", &address()]);
    let _super = Process::start("super-1", &folder.join("super-1"), &["run"]);

    assert!(health.wait_for_exit().success());
    assert_eq!(health.printed().last().unwrap(), "ready");
}

#[test]
fn init_asks_a_super_and_doctor_repairs_modes_after_showing_them() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, grpc) = (folder.path(), address());
    run_ok(folder, &["init", "--dir", "super-1", "--cluster", "north", "--grpc", &grpc, "--rest", &address()]);
    assert_eq!(run_err(&folder.join("super-1"), &["health", "live"]).0, 1);
    assert_eq!(run_err(&folder.join("super-1"), &["health", "live", "--wait=1s"]).0, 1);
    let _super = Process::start("super-1", &folder.join("super-1"), &["run"]);
    until("the start", || run(&folder.join("super-1"), &["health", "started"]).status.success().then_some(()));
    until("the limit of the running node", || {
        let report = run(&folder.join("super-1"), &["doctor"]).stdout;
        String::from_utf8_lossy(&report).contains("the running node can open").then_some(())
    });

    let own = address();
    run_ok(folder, &["init", "--dir", "validator-1", "--super", &grpc, "--grpc", &own, "--rest", &address()]);
    let (folder, key) = (folder.join("validator-1"), folder.join("validator-1/node.key"));
    std::fs::set_permissions(&key, std::fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(run_err(&folder, &["doctor"]).0, 1);
    assert_eq!(key.metadata().unwrap().permissions().mode() & 0o777, 0o644, "nothing changes without consent");
    let repaired = run(&folder, &["doctor", "--fix"]);
    let (report, notes) = (String::from_utf8_lossy(&repaired.stdout), String::from_utf8_lossy(&repaired.stderr));
    assert!(repaired.status.success() && notes.contains("chmod 600 node.key"), "{notes}{report}");
    assert!(
        report.contains("a validator of `north`") && report.contains(&format!("reaches this node at {own}")),
        "{report}"
    );
}

#[test]
fn a_validator_has_one_stream_to_a_super_with_two_names() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    validator.edit_config(&site.grpc, &site.grpc.replace("127.0.0.1", "localhost"));
    let running = validator.start();
    site.add_validator(&validator);
    let is_connection = |line: &str| line.contains("connected to a super");
    running.wait_for_line("the first stream", is_connection);
    wait_for_rounds(&site.api, 8);
    assert_eq!(running.printed().iter().filter(|line| is_connection(line)).count(), 1);
}

#[test]
fn a_closed_network_takes_invited_followers_and_the_others_learn_why_not() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _supernode) = start_super(folder, "");
    let public = site.run_ok(&["token", "create", "follower"]);
    site.run_ok(&["cluster", "set", "cluster.admission=invited"]);

    let stranger = join(folder, "anna", &public, &[]);
    stranger.wait_for_line("the key to admit", |line| line.contains("pingward nodes admit "));
    stranger.wait_for_line("the refusal", |line| line.contains("not_invited"));
    let report = String::from_utf8(run(folder, &["doctor", "--config", "anna/node.toml"]).stdout).unwrap();
    assert!(report.contains("admits only invited nodes"), "{report}");
    let why = run_err(folder, &["explain", "--config", "anna/node.toml"]).1;
    assert!(why.contains("admits only invited nodes") && why.contains("pingward join"), "{why}");

    let invitation = site.run_ok(&["token", "create", "follower", "--uses", "1"]);
    run_ok(folder, &["join", &invitation, "--dir", "anna", "--no-run"]);
    stranger.wait_for_line("the welcome without a restart", |line| line.contains("attached; pinged"));
    assert!(!folder.join("anna/data/join.token").exists());
    assert!(!stranger.printed().concat().contains(invitation.trim()));

    let refusal = run_err(folder, &["join", &invitation, "--dir", "refused", "--no-run"]).1;
    assert!(refusal.contains("used up") && !folder.join("refused").exists(), "{refusal}");
}

#[test]
fn a_public_token_replaces_a_revoked_invitation_but_no_valid_one() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _super) = start_super(folder, "");
    let public = site.run_ok(&["token", "create", "follower"]);
    let invitation = site.run_ok(&["token", "create", "follower", "--uses", "5"]);
    for token in [&invitation, &public] {
        run_ok(folder, &["join", token, "--dir", "anna", "--rest", &address(), "--no-run"]);
    }
    assert!(folder.join("anna/data/join.token").exists());
    site.run_ok(&["token", "revoke", &invitation, "--yes"]);
    let _follower = join(folder, "anna", &public, &[]);
    wait_until_paid(&site.api, "anna");
}

#[test]
fn a_new_token_finds_a_super_that_has_moved_and_doctor_advises_one() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, supernode) = start_super(folder, "");
    let old_token = site.run_ok(&["token", "create", "follower"]);
    let follower = join(folder, "anna", &old_token, &[]);
    wait_until_paid(&site.api, "anna");
    follower.stop();

    supernode.stop();
    let moved = address();
    site.edit_config(&site.grpc, &moved);
    let _super = site.start();
    until("the new address", || try_get(&site.api, "/v1/validators/keys")?.to_string().find(&moved));
    let doctor = || String::from_utf8(run(&folder.join("anna"), &["doctor"]).stdout).unwrap();
    assert!(doctor().contains("pingward join NEW_TOKEN --no-run"));

    let new_token = site.run_ok(&["token", "create", "follower"]);
    run_ok(folder, &["join", &new_token, "--dir", "anna", "--no-run"]);
    // A container starts with its first token.
    let _follower = join(folder, "anna", &old_token, &[]);
    wait_until_paid_again(&site.api, "anna");
    until("a report without that advice", || doctor().find("answers only at another address"));
}

#[test]
fn nodes_that_do_not_run_yet_get_different_ports_and_health_knows_who_answers() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _super) = start_super(folder, "");
    let token = site.run_ok(&["token", "create", "follower"]);

    let [first, second] = ["anna", "bert"].map(|name| {
        run_ok(folder, &["join", &token, "--dir", name, "--no-run"]);
        config::load(&folder.join(name).join("node.toml"), &[]).unwrap().rest
    });
    assert_ne!(first, second);

    run_ok(folder, &["join", &token, "--dir", "carl", "--no-run", "--rest", site.api.trim_start_matches("http://")]);
    let (_, error) = run_err(&folder.join("carl"), &["health", "live"]);
    assert!(error.contains("another node, super-1,"), "{error}");
}

#[test]
fn join_says_when_a_copied_config_gets_a_new_key() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _super) = start_super(folder, "");
    let token = site.run_ok(&["token", "create", "follower"]);

    run_ok(folder, &["join", &token, "--dir", "old", "--no-run"]);
    std::fs::create_dir_all(folder.join("new")).unwrap();
    std::fs::copy(folder.join("old/node.toml"), folder.join("new/node.toml")).unwrap();

    for (name, is_new) in [("old", false), ("new", true)] {
        let notes = String::from_utf8(run(folder, &["join", &token, "--dir", name, "--no-run"]).stderr).unwrap();
        assert_eq!(notes.contains("this is a new node"), is_new, "{notes}");
    }
}

#[test]
fn a_follower_moves_with_its_key_and_returns_without_it() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, _super) = start_super(folder, "");
    let token = site.run_ok(&["token", "create", "follower"]);
    let follower = join(folder, "anna", &token, &[]);
    follower.wait_for_line("the advice", |line| line.contains("back up") && line.contains("node.key"));
    let before = wait_until_paid(&site.api, "anna");
    run_ok(folder, &["key", "new", "owner.key"]);
    // The config beside the key leads to the super.
    run_ok(folder, &["owner", "set", "--key", "anna/node.key", "--owner-key", "owner.key", "--yes"]);
    follower.stop();

    std::fs::create_dir(folder.join("moved")).unwrap();
    std::fs::copy(folder.join("anna/node.key"), folder.join("moved/node.key")).unwrap();
    let follower = join(folder, "moved", &token, &[]);
    assert_eq!(wait_until_paid_again(&site.api, "moved")["node"], before["node"]);
    follower.stop();

    run_ok(folder, &["join", &token, "--dir", "new", "--rest", &address(), "--no-run"]);
    let replace = ["owner", "replace-key", "moved", "--owner-key", "../owner.key", "--new-key", "node.key", "--yes"];
    assert!(run_ok(&folder.join("new"), &replace).contains("start the node at once"));
    let _follower = Process::start("new", &folder.join("new"), &["run"]);
    assert_eq!(wait_until_paid_again(&site.api, "new")["joined_round"], before["joined_round"]);
}
