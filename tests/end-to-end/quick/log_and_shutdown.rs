//! A node keeps running if its log cannot be written, and stops when asked, even during startup.

use std::fs::OpenOptions;
use std::io::pipe;
use std::process::{Command, Stdio};

use cluster::kit::{
    Process, Site, free_address, get, program, request, until, wait_for_round, wait_for_rounds, wait_until_paid,
    wait_until_paid_again,
};
use guests::bombs;
use rustix::process::Signal;

/// Checks that super and follower work without a log: rounds, settings, reload, restart of the super, and shutdown.
/// `log` creates the standard error of a process. After `close_log`, nothing can be written to it.
fn check_without_log(mut log: impl FnMut() -> Stdio, mut close_log: impl FnMut()) {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    let follower = Site::of_follower(folder.path(), "follower-1", &site);
    let node = site.start_with_log(log());
    let follower_process = follower.start_with_log(log());
    wait_until_paid(&site.api, "follower-1");
    close_log();
    // Each of these actions writes a log line.
    site.run_ok(&["cluster", "set", "round.ping_timeout_ms", "200", "--reason", "a line", "--config", "node.toml"]);
    node.signal(Signal::HUP);
    follower_process.signal(Signal::HUP);
    wait_for_rounds(&site.api, 3);
    let (status, _) = node.stop();
    assert!(status.success(), "the super ended with {status}");
    let node = site.start_with_log(log());
    close_log();
    wait_until_paid_again(&site.api, "follower-1");
    for process in [follower_process, node] {
        let (status, _) = process.stop();
        assert!(status.success(), "{status}");
    }
}

#[test]
fn node_runs_after_its_log_pipe_is_closed() {
    let readers = std::cell::RefCell::new(Vec::new());
    let log = || {
        let (reader, writer) = pipe().unwrap();
        readers.borrow_mut().push(reader);
        writer.into()
    };
    check_without_log(log, || readers.borrow_mut().clear());
}

#[cfg(target_os = "linux")]
#[test]
fn node_runs_with_its_log_on_a_full_disk() {
    check_without_log(|| OpenOptions::new().write(true).open("/dev/full").unwrap().into(), || {});
}

#[test]
fn node_runs_with_a_full_log_pipe() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    let (reader, writer) = pipe().unwrap();
    // The trace log is much larger than the capacity of a pipe.
    let arguments = ["run", "--config", "node.toml", "--log", "trace"];
    let process = Process::spawn("super-1", &site.folder, Command::new(program()).args(arguments), writer.into());
    wait_for_round(&site.api, 10);
    let (status, _) = process.stop();
    assert!(status.success(), "{status}");
    drop(reader);
}

fn wait_until_alive(site: &Site) {
    until("the node to be alive", || request(&site.api, "GET", "/livez", &[], b"").ok().filter(|a| a.status == 200));
    let ready = request(&site.api, "GET", "/readyz", &[], b"").unwrap();
    assert_eq!((ready.status, ready.json["code"].as_str()), (503, Some("not_ready")), "{}", ready.text);
}

#[test]
fn follower_stops_while_it_looks_for_a_bootstrap_node() {
    let folder = tempfile::tempdir().unwrap();
    let missing_super = Site::of_super(folder.path(), "nobody", 500, "");
    let site = Site::of_follower(folder.path(), "follower-1", &missing_super);
    let bootstrap = format!("bootstrap = [\"{}\"]", free_address());
    site.edit_config(&format!("supers = [\"{}\"]", missing_super.grpc), &bootstrap);
    for signal in [Signal::TERM, Signal::INT] {
        let mut process = Process::start("follower-1", &site.folder, &["run", "--config", "node.toml"]);
        wait_until_alive(&site);
        process.signal(signal);
        let status = process.wait_for_exit();
        assert!(status.success(), "{status}\n{}", process.printed().join("\n"));
    }
}

#[test]
fn super_stops_while_it_compiles_a_policy() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "[policy.ban]\ncomponent = \"slow.wasm\"\n");
    std::fs::write(site.folder.join("slow.wasm"), bombs::many_functions(600_000)).unwrap();
    let mut process = Process::start("super-1", &site.folder, &["run", "--config", "node.toml"]);
    wait_until_alive(&site);
    process.signal(Signal::INT);
    // Without the signal, the compiler would hit its limit, and the node would exit with an error.
    let status = process.wait_for_exit();
    assert!(status.success(), "{status}\n{}", process.printed().join("\n"));
    // The interrupted start must not affect the next one.
    site.edit_config("slow.wasm", "builtin:ban-strikes");
    let _process = site.start();
    wait_for_round(&site.api, 1);
    assert_eq!(get(&site.api, "/v1/status")["name"], "super-1");
}
