//! A command or a node that continues after a failed read says what it lacks.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};

use cluster::kit::{Site, run_err, run_with_leader, start_super, wait_until_paid};

/// Starts a proxy that answers 503 if the request line contains `broken`. Returns its URL.
fn start_proxy(api: &str, broken: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let target = api.trim_start_matches("http://").to_owned();
    let broken = broken.to_owned();

    std::thread::spawn(move || {
        for mut client in listener.incoming().map_while(Result::ok) {
            let mut line = Vec::new();
            let mut byte = [0];
            while !line.ends_with(b"\n") && client.read_exact(&mut byte).is_ok() {
                line.extend(byte);
            }

            if String::from_utf8_lossy(&line).contains(&broken) {
                client.write_all(b"HTTP/1.1 503 Busy\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").unwrap();
                std::thread::spawn(move || std::io::copy(&mut client, &mut std::io::sink()));
                continue;
            }

            let mut node = TcpStream::connect(&target).unwrap();
            node.write_all(&line).unwrap();
            for (mut from, mut to) in [(client.try_clone().unwrap(), node.try_clone().unwrap()), (node, client)] {
                std::thread::spawn(move || {
                    std::io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Write))
                });
            }
        }
    });
    url
}

#[test]
fn commands_warn_about_a_request_that_failed() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "home", &site);
    let _follower = follower.start();
    wait_until_paid(&site.api, "home");

    let staged = site.run_ok(&[
        "policy",
        "stage",
        "reward",
        "--policy-config",
        r#"{"points_per_round":7}"#,
        "--wait",
        "--output",
        "json",
    ]);
    let staged: serde_json::Value = serde_json::from_str(&staged).unwrap();
    let activate = format!("policy activate {}", staged["digest"].as_str().unwrap());

    for (command, broken, code, warning) in [
        ("status", "/summary", 0, "cannot read the health of the network"),
        ("nodes", "/uptimes", 0, "cannot read the uptimes"),
        ("nodes home", "/days", 0, "cannot read the node's daily uptime"),
        ("cluster set guardrails.probation_rounds 7", "/preview", 2, "cannot be checked"),
        ("cluster set guardrails.probation_rounds 7 --yes", "/preview", 0, "were not checked"),
        (&format!("{activate} --yes"), "/warnings", 1, "the policy was not tried"),
        (&format!("{activate} --accept-warnings"), "/warnings", 0, "the policy was not tried"),
    ] {
        let line = format!("{command} --api {} --token-file data/admin.token", start_proxy(&site.api, broken));
        let output = run_with_leader(&site.folder, &line.split(' ').collect::<Vec<_>>());

        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(code) && stderr.contains(warning), "{command}: {stderr}");
    }
}

#[test]
fn a_stopped_node_is_a_failure_and_no_question() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");

    let (code, error) = run_err(&site.folder, &["cluster", "set", "guardrails.probation_rounds", "7"]);
    assert!(code == 1 && error.contains("not running") && !error.contains("--yes"), "{error}");
}

#[test]
fn the_log_and_the_doctor_name_a_damaged_join_token() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "home", &site);
    let token = follower.folder.join("data/join.token");
    local::files::replace_file(&token, b"pingward-follower.cut").unwrap();

    let findings = follower.doctor();
    assert!(findings.contains("join.token"), "{findings}");

    follower.start().wait_for_line("the warning", |line| line.contains("ignoring the stored token"));
}
