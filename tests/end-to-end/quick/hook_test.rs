//! `notify test` uses the hooks and the variables of the running node.

use std::process::{Command, Stdio};

use cluster::kit::{Process, Site, program, request, run, run_err, try_get, until};

#[test]
fn the_running_node_sends_the_test() {
    let folder = tempfile::tempdir().unwrap();
    let hook = "[notify]\ncommand = ['sh', '-c', 'test -n \"$OF_SERVICE\"']\n";
    let site = Site::of_super(folder.path(), "super-1", 500, hook);
    let test = ["notify", "test", "--config", "node.toml"];
    let stopped = run(&site.folder, &test);
    assert_eq!(stopped.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&stopped.stderr).contains("the node is not running"));

    let mut command = Command::new(program());
    let _node = Process::spawn("super-1", &site.folder, command.arg("run").env("OF_SERVICE", "1"), Stdio::piped());
    until("the start", || try_get(&site.api, "/v1/problems"));
    assert_eq!(site.run_ok(&test).trim(), "delivered to the command sh by the running node");
    assert_eq!(site.run_ok(&[&test[..], &["--", "true"]].concat()).trim(), "delivered to the command true");
    let in_folder = run(&site.folder, &["notify", "test"]);
    assert_eq!(String::from_utf8_lossy(&in_folder.stdout).trim(), "delivered to the command sh by the running node");
    assert_eq!(request(&site.api, "POST", "/local/notify/test", &[], b"").unwrap().json["code"], "unknown_route");

    site.edit_config("test -n", "test -z");
    assert!(run_err(&site.folder, &test).1.contains("restart the node"));
}
