//! Rejected and banned followers, and messages that say what happened and what to do.

use std::net::{Shutdown, TcpListener, TcpStream};

use cluster::kit::strikes::{LENIENT, assert_no_strike};
use cluster::kit::{
    Site, find_member, free_port, last_round, member_key, repository_file, run_err, run_ok, start_super, stretched,
    until, wait_for_move, wait_for_round, wait_for_rounds, wait_for_standing, wait_until_paid, wait_until_paid_again,
};
use rustix::process::Signal;
use serde_json::Value;

/// The source port of a follower.
fn port(follower: &Site) -> String {
    let text = follower.config();
    text.lines().find_map(|line| line.strip_prefix("connect_port = ")).unwrap().to_string()
}

/// Runs a follower that exits at its first rejection. Returns its standard error.
fn run_until_rejected(follower: &Site) -> String {
    let (code, stderr) = run_err(&follower.folder, &["run", "--once", "--config", "node.toml"]);
    assert_eq!(code, 1, "{stderr}");
    stderr
}

#[test]
fn follower_of_another_cluster_is_rejected_with_both_names() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "stranger", &site);
    follower.edit_config("[cluster]\n", "[cluster]\nid = \"prod\"\n");
    let stderr = run_until_rejected(&follower);
    assert!(stderr.contains("wrong_cluster") && stderr.contains("lab#") && stderr.contains("cluster.id"), "{stderr}");
    assert!(member_key(&site.api, "stranger").is_none(), "a rejected follower became a member");
}

/// Starts a proxy that forwards connections from another port, like a router with NAT. Returns its address.
fn start_nat_proxy(to: &str) -> String {
    let (listener, to) = (TcpListener::bind("127.0.0.1:0").unwrap(), to.to_string());
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for inside in listener.incoming().map_while(Result::ok) {
            let Ok(outside) = TcpStream::connect(&to) else { return };
            for (mut from, mut to) in [(inside.try_clone().unwrap(), outside.try_clone().unwrap()), (outside, inside)] {
                std::thread::spawn(move || {
                    let _ended = std::io::copy(&mut from, &mut to);
                    let _closed = to.shutdown(Shutdown::Write);
                });
            }
        }
    });
    address
}

#[test]
fn follower_behind_nat_is_rejected_with_both_ports() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), LENIENT);
    let follower = Site::of_follower(folder.path(), "natted", &site);
    follower.edit_config(&site.grpc, &start_nat_proxy(&site.grpc));
    let stderr = run_until_rejected(&follower);
    assert!(
        stderr.contains("port_mismatch") && stderr.contains(&format!("declared port {}", port(&follower))),
        "{stderr}"
    );
    assert!(member_key(&site.api, "natted").is_none(), "a rejected follower became a member");
    // The operator can disable this check.
    site.run_ok(&["cluster", "set", "round.require_declared_port", "false"]);
    wait_for_rounds(&site.api, 3);
    let _process = follower.start();
    wait_until_paid(&site.api, "natted");
}

/// On Linux, the super is also reachable at 127.0.0.2. Two followers that use different addresses of the super can
/// connect from the same source address and port.
#[cfg(target_os = "linux")]
#[test]
fn second_node_with_the_same_address_and_port_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    let grpc_port = site.grpc.rsplit_once(':').unwrap().1;
    site.edit_config(&format!("grpc = \"{}\"", site.grpc), &format!("grpc = \"0.0.0.0:{grpc_port}\""));
    let _super = site.start();
    let (first, second) =
        (Site::of_follower(folder.path(), "first", &site), Site::of_follower(folder.path(), "second", &site));
    let _first = first.start();
    wait_until_paid(&site.api, "first");
    second.edit_config(&port(&second), &port(&first));
    second.edit_config(&site.grpc, &format!("127.0.0.2:{grpc_port}"));
    let stderr = run_until_rejected(&second);
    assert!(stderr.contains("port_taken") && stderr.contains("its own follower.connect_port"), "{stderr}");
    assert!(member_key(&site.api, "second").is_none(), "a rejected follower became a member");
    second.edit_config(&port(&second), &free_port().to_string());
    let _second = second.start();
    wait_until_paid(&site.api, "second");
}

#[test]
fn operators_ban_closes_the_stream_and_the_follower_logs_the_end_of_the_ban() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "victim", &site);
    let process = follower.start();
    wait_until_paid(&site.api, "victim");
    let seen = process.printed().len();
    site.run_ok(&["bans", "add", "victim", "--rounds", "100000", "--reason", "asked to leave"]);
    let until_round = wait_for_standing(&site.api, "victim", "banned")["ban"]["until_round"].as_u64().unwrap();
    let (line, seen) =
        process.wait_for_line_after(seen, "that it is banned", |line| line.contains("banned through round"));
    assert!(line.contains(&format!("round {until_round}")) && line.contains("asked to leave"), "{line}");
    assert!(line.contains("the node comes back automatically"), "{line}");
    until("its stream to be closed", || (find_member(&site.api, "victim")?["connected"] == false).then_some(()));
    site.run_ok(&["bans", "lift", "victim", "--reason", "it may stay"]);
    let (_, seen) = process.wait_for_line_after(seen, "that it is attached again", |line| line.contains("attached"));

    // After a short ban, the follower returns automatically, but not before its end.
    let ban = site.run_ok(&["bans", "add", "victim", "--rounds", "4", "--reason", "a break", "--json"]);
    let until_round = serde_json::from_str::<Value>(&ban).unwrap()["until_round"].as_u64().unwrap();
    assert!(wait_for_move(&site.api, "victim", "probation") >= until_round);
    process.wait_for_line_after(seen, "that it is attached after the ban", |line| line.contains("attached"));

    let (_, stderr) = run_err(&site.folder, &["bans", "add", "super-1", "--rounds", "8", "--reason", "x"]);
    assert!(stderr.contains("a super cannot be banned"), "{stderr}");
}

#[test]
fn unsupported_version_closes_the_stream_without_strikes() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "old", &site);
    let process = follower.start();
    wait_until_paid(&site.api, "old");
    let from = last_round(&site.api);
    site.run_ok(&["cluster", "set", "cluster.accept_versions", ">=0.7, <0.9", "--yes"]);
    let line = process.wait_for_line("the accepted versions", |line| line.contains("the cluster accepts"));
    assert!(line.contains(">=0.7, <0.9") && line.contains("outdated"), "{line}");
    until("its stream to be closed", || (find_member(&site.api, "old")?["connected"] == false).then_some(()));
    wait_for_rounds(&site.api, 6);
    let out = find_member(&site.api, "old").unwrap();
    assert_eq!(out["outdated"], ">=0.7, <0.9", "{out}");
    let queue = run_ok(&site.folder, &["queue", "--api", &site.api]);
    assert!(queue.contains("accepts only versions >=0.7, <0.9, which excludes 1 node"), "{queue}");

    site.run_ok(&["cluster", "set", "cluster.accept_versions", ">=0.1, <0.2", "--yes"]);
    wait_until_paid_again(&site.api, "old");
    assert_no_strike(&site.api, "old", from..);
}

#[test]
fn reload_reports_applied_and_pending_changes() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "f-1", &site);
    let follower_process = follower.start();
    site.edit_config("name = \"super-1\"", "name = \"another\"");
    site.edit_config(&format!("interval_ms = {}", stretched(500)), "interval_ms = 6000");
    site.add_config("[notify]\ncommand = [\"true\"]\n");
    process.signal(Signal::HUP);
    let pending = process.wait_for_line("the changes that need a restart", |line| {
        line.contains("restart the node to apply these changes")
    });
    assert!(pending.contains("node.name") && pending.contains("notify.command"), "{pending}");
    assert!(!pending.contains("listen"), "{pending}");
    process.wait_for_line("the new pay per day", |line| line.contains("points a day instead of"));
    process.wait_for_line("the changed setting", |line| line.contains("round.interval_ms = 6000"));
    process.wait_for_line("that the file was reloaded", |line| {
        line.contains("config file reloaded") && line.contains("settings=1")
    });
    follower_process.signal(Signal::HUP);
    follower_process.wait_for_line("that there is nothing to reload", |line| line.contains("nothing to reload"));
}

#[test]
fn missing_policy_file_does_not_stop_an_existing_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let policy =
        "[policy.ban]\ncomponent = \"ban.wasm\"\nconfig = { warn = 2, suspend = 3, ban = 5, ban_rounds = 60 }\n";
    let site = Site::of_super(folder.path(), "super-1", 500, policy);
    let builtin = repository_file("plugins/prebuilt/ban-strikes.wasm");
    let file = site.folder.join("ban.wasm");
    // A new cluster cannot be created without the file, and `config check` reports it.
    for command in [["run", "--config"].as_slice(), &["config", "check"]] {
        let (_, stderr) = run_err(&site.folder, &[command, &["node.toml"]].concat());
        assert!(stderr.contains("`policy.ban.component`: there is no file"), "{stderr}");
    }
    std::fs::copy(builtin, &file).unwrap();
    let process = site.start();
    wait_for_round(&site.api, 1);
    std::fs::remove_file(&file).unwrap();
    site.run_ok(&["cluster", "set", "round.second_ping_bp", "500"]);
    let (status, printed) = process.stop();
    assert!(status.success(), "{}", printed.join("\n"));
    let process = site.start();
    let (line, _) =
        process.wait_for_line_after(0, "that the policy is rejected", |line| line.contains("policy rejected"));
    assert!(line.contains("ban.wasm") && line.contains("keeping the active policy"), "{line}");
    wait_for_rounds(&site.api, 2);
    assert!(run_ok(&site.folder, &["policy", "list", "--api", &site.api]).contains("ban-strikes"));
    let (_, stderr) = run_err(&site.folder, &["config", "check", "node.toml"]);
    assert!(stderr.contains("there is no file"), "{stderr}");
}
