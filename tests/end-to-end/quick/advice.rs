//! The owner of a follower gets from a notification to the cause and its cure, with nothing but the node's config.

use std::path::Path;

use cluster::kit::strikes::kill_until;
use cluster::kit::{
    Process, Site, free_address, get, run, run_err, run_ok, start_super, try_get, until, wait_for_rounds,
    wait_until_paid,
};
use serde_json::Value;

/// A node is warned soon, and stays so for the rest of a test.
const ONLY_WARNINGS: &str = "[policy.ban]\nconfig = { warn = 2, suspend = 5000, ban = 5001 }\n";
/// On a busy machine, an alert could otherwise share a delivery with these kinds, and determine its text.
const HOOK: &str = "[notify]\nkinds = [\"warned\", \"banned\"]\ncommand = [\"tee\", \"-a\", \"seen\"]\n";

/// Waits until the hook in `folder` has received a notification of this kind. Returns its delivery and itself.
fn wait_for_notification(folder: &Path, kind: &str) -> (Value, Value) {
    until(kind, || {
        let seen = std::fs::read_to_string(folder.join("seen")).ok()?;
        seen.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()).find_map(|delivery| {
            let notification = delivery["notifications"].as_array()?.iter().find(|one| one["kind"] == kind)?.clone();
            Some((delivery, notification))
        })
    })
}

fn assert_contains(text: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(text.contains(phrase), "{phrase}: {text}");
    }
}

#[test]
fn a_warned_owner_learns_why_and_what_to_do_and_sees_the_outage_after_the_recovery() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let (site, supernode) = start_super(folder, &format!("{ONLY_WARNINGS}{HOOK}"));
    // With these as witnesses, a busy machine causes no warning for late answers.
    let _others = ["other-1", "other-2"].map(|name| Site::of_follower(folder, name, &site).start());
    let (home, token) = (Site::new(folder, "home"), site.run_ok(&["token", "create", "follower"]));
    let rest = home.api.trim_start_matches("http://");
    let joined = run(folder, &["join", token.trim(), "--dir", "home", "--rest", rest, "--no-run"]);
    let page = format!("{}/#/nodes/{}", site.api, home.run_ok(&["key", "show"]).trim());
    assert_contains(&String::from_utf8_lossy(&joined.stderr), &[&page]);

    let follower = home.start();
    for name in ["home", "other-1", "other-2"] {
        wait_until_paid(&site.api, name);
    }
    assert_contains(&run_err(folder, &["explain", "home", "--api", &home.api]).1, &["wrong_role", &site.api]);
    kill_until(&site.api, &home, follower, |member| member["standing"] == "warned");
    let (delivery, warned) = wait_for_notification(&site.folder, "warned");
    let sentences = ") was not connected. It is warned after 2 misses in a row. Start the node";
    assert_contains(warned["text"].as_str().unwrap(), &[sentences]);
    assert_eq!(warned["link"], page.as_str());
    assert_contains(delivery["text"].as_str().unwrap(), &[&page]);

    let explain = || home.run_ok(&["explain", "--config", "node.toml"]);
    let text = until("the advice", || Some(explain()).filter(|text| text.contains("home was not connected.")));
    let doctor = "pingward doctor --config node.toml";
    assert_contains(&text, &["home is warned after 2 misses in a row.", "Start the node.", doctor]);
    assert!(!text.contains("still paid") && !text.contains("To object"), "{text}");
    let report = run(&home.folder, &["doctor", "--config", "node.toml"]).stdout;
    assert_contains(&String::from_utf8_lossy(&report), &["it is not running", &format!("answer at {}", site.api)]);

    let follower = home.start();
    let last_incident = || Some(get(&home.api, "/v1/status")["last_incident"].clone());
    let incident = until("the end of the incident", || last_incident().filter(|last| last["ended_ms"].is_u64()));
    assert_eq!([&incident["standing"], &incident["reason"]], ["warned", "warned after 2 misses in a row"]);
    until("the end of the outage", || {
        let status = get(&home.api, "/v1/status");
        status["outages"][0]["until_ms"].as_u64().filter(|_| status["state"] == "up")
    });
    assert_contains(&explain(), &["Outages"]);
    assert_contains(&home.run_ok(&["status", "--api", &home.api]), &["\nstate ", "\noutages ", &site.api]);

    // The data folder alone has the history and the URL.
    let _ = follower.stop();
    drop(supernode);
    let _follower = home.start();
    until("the stored incident", || last_incident().filter(|last| last["standing"] == "warned"));
    let status = get(&home.api, "/v1/status");
    assert_eq!([&status["super_url"], &status["state"]], [site.api.as_str(), "unknown"]);
    assert!(status["outages"][0]["from_ms"].is_u64(), "{status}");
}

#[test]
fn the_only_follower_is_banned_and_is_not_told_to_start_once_it_runs_again() {
    let folder = tempfile::tempdir().unwrap();
    let long_ban = "[policy.ban]\nconfig = { ban_rounds = 1000 }\n";
    let (site, _super) = start_super(folder.path(), &format!("{long_ban}{}", HOOK.replace("warned", "up")));
    let home = Site::of_follower(folder.path(), "home", &site);
    let follower = home.start();
    wait_until_paid(&site.api, "home");

    kill_until(&site.api, &home, follower, |member| member["standing"] == "banned");
    wait_for_notification(&site.folder, "banned");
    // If the follower had to be killed twice, its first return may have caused an `up`.
    std::fs::remove_file(site.folder.join("seen")).unwrap();
    assert_contains(&site.run_ok(&["explain", "home"]), &["Start the node."]);
    assert_contains(&site.run_ok(&["nodes", "--state", "down"]), &["no nodes"]);
    assert_contains(&site.run_ok(&["nodes", "--state", "not_up"]), &["home"]);
    assert_eq!(get(&site.api, "/v1/nodes?state=down")["nodes"].to_string(), "[]");

    let _follower = home.start();
    let (_, up) = wait_for_notification(&site.folder, "up");
    assert_contains(up["text"].as_str().unwrap(), &["is back after", "but banned", "until about"]);
    for path in ["/v1/nodes", "/v1/nodes/home", "/v1/nodes/home/explain", "/v1/bans"] {
        assert_contains(&get(&site.api, path).to_string(), &["runs again, and is banned until"]);
    }
    for text in [site.run_ok(&["explain", "home"]), get(&site.api, "/v1/bans").to_string()] {
        assert!(!text.contains("Start the node"), "{text}");
    }
}

#[test]
fn the_commands_of_a_stopped_follower_find_a_super_whose_url_it_has_never_seen() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let proxy = format!("http://{}/ward", free_address());
    let (site, _first) = start_super(folder, &format!("[rest]\npublic_url = \"{proxy}/\"\n"));
    assert_eq!(get(&site.api, "/v1/status")["public_url"], proxy.as_str());
    let home = Site::of_follower(folder, "home", &site);
    home.add_config(HOOK);
    let follower = home.start();
    wait_until_paid(&site.api, "home");
    site.run_ok(&["bans", "add", "home", "--rounds", "1000", "--reason", "a test"]);
    let link = wait_for_notification(&home.folder, "banned").1["link"].clone();
    assert!(link.as_str().unwrap().starts_with(&format!("{proxy}/#/nodes/")), "{link}");
    until("the incident", || (get(&home.api, "/v1/status")["last_incident"]["by_operator"] == true).then_some(()));
    follower.kill();
    assert_contains(&run_err(&home.folder, &["explain", "--config", "node.toml"]).1, &[&proxy]);

    let (second, token) = (Site::new(folder, "super-2"), site.run_ok(&["token", "create", "super"]));
    let rest = second.api.trim_start_matches("http://");
    let arguments = ["join", token.trim(), "--dir", "super-2", "--rest", rest, "--grpc", &second.grpc];
    let _second = Process::start("super-2", folder, &arguments);
    until("the second super", || try_get(&second.api, "/readyz").filter(|ready| ready["ready"] == true));
    wait_for_rounds(&site.api, 1);
    home.edit_config(&format!("{:?}", site.grpc), &format!("{:?}, {:?}", site.grpc, second.grpc));
    let text = run_ok(&home.folder, &["explain", "--config", "node.toml"]);
    assert_contains(&text, &["home is banned: \"a test\".", "An operator made this decision", "pingward object"]);
}

#[test]
fn config_check_reports_a_public_url_and_a_tls_key_that_cannot_be_used() {
    let folder = tempfile::tempdir().unwrap();
    let refusal = |rest: &str| {
        let site = Site::of_super(folder.path(), "super-1", 500, &format!("[rest]\n{rest}"));
        run_err(&site.folder, &["config", "check"]).1
    };
    assert_contains(&refusal("public_url = \"ward.example.org\""), &["rest.public_url", "begin with https://"]);
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(folder.path().join("super-1/cert.pem"), made.cert.pem()).unwrap();
    assert_contains(&refusal("tls_cert = \"cert.pem\"\ntls_key = \"cert.pem\""), &["rest.tls_key", "cert.pem"]);
}
