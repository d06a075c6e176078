//! A check carries a credential that only the super's file and the service have, and the cluster stores no other.

use std::fs;
use std::net::Ipv4Addr;

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, Website, find_member, get, request, run, run_err, run_ok, start_super, until, wait_for_round,
    wait_for_rounds,
};
use rustix::process::Signal;

const SECRET: &str = "example-credential";
const CONFIG: &str = r#"{"contains":"hello","headers":{"authorization":"Bearer {secret}"}}"#;

/// Starts a service that requires the secret and repeats it, until the tests end. Returns its URL.
fn serve() -> String {
    let website = Website::fixed(&format!("200 OK\r\nx-token: {SECRET}"), &format!("hello {SECRET}"));
    let server = website.requiring(&format!("authorization: Bearer {SECRET}")).start(Ipv4Addr::LOCALHOST);
    format!("http://{}", server.address)
}

#[test]
fn the_command_check_sends_the_secret_and_does_not_show_it() {
    let (folder, url) = (tempfile::tempdir().unwrap(), serve());
    fs::write(folder.path().join("token"), format!("{SECRET}\r\n")).unwrap();
    fs::write(folder.path().join("list"), &url).unwrap();
    for (target, expected) in
        [(&[&*url][..], "hello {secret}"), (&[&url, "--json"], "x-token"), (&["--from", "list"], "1 passed")]
    {
        let command = [&["check", "--timeout", "1m", "--policy-config", CONFIG], target].concat();
        assert!(run_err(folder.path(), &command).1.contains("--secret-file"));
        let printed = run_ok(folder.path(), &[&command[..], &["--secret-file", "token"]].concat());
        assert!(printed.contains(expected) && !printed.contains(SECRET), "{printed}");
    }
}

#[test]
fn a_super_blames_nobody_without_its_secret_and_never_reveals_it() {
    let folder = tempfile::tempdir().unwrap();
    let checks = "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\nsecret_file = \"token\"\n";
    let (site, process) = start_super(folder.path(), checks);
    wait_for_round(&site.api, 1);
    fs::write(site.folder.join("list.csv"), format!("id,url\nrpc,{}\n", serve())).unwrap();
    site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);
    let stage = ["policy", "stage", "check", "builtin:check-http", "--policy-config"];
    wait_for_rounds(&site.api, 2);
    assert_eq!(run_err(&site.folder, &[&stage[..], &[CONFIG, "--activate", "--yes"]].concat()).0, 1);
    let printed = site.run_ok(&[&stage[..], &[CONFIG, "--activate", "--accept-warnings"]].concat());
    assert!(printed.split_once("decides the check slot").unwrap().0.contains("has no secret"), "{printed}");

    let has_alert = || get(&site.api, "/v1/status").to_string().contains("checks.secret_file");
    until("the alert", || has_alert().then_some(()));
    assert!(site.doctor().contains("cannot read the check's secret"));

    fs::write(site.folder.join("token"), format!("{SECRET}\n")).unwrap();
    process.signal(Signal::HUP);
    until("a pass", || (get(&site.api, "/v1/pool").to_string().contains("rpc") && !has_alert()).then_some(()));
    site.run_ok(&["cluster", "backup", "backup"]);
    let routes = ["policies", "changes", "events?recent=50&follow=false", "nodes/rpc/explain", "status"];
    let read = |route| request(&site.api, "GET", &format!("/v1/{route}"), &[], &[]).unwrap().text;
    let mut texts: Vec<Vec<u8>> = routes.into_iter().map(|route| read(route).into()).collect();
    texts.extend([site.run_ok(&["config", "show"]).into(), site.doctor().into()]);

    fs::remove_file(site.folder.join("token")).unwrap();
    process.signal(Signal::HUP);
    until("the alert to return", || has_alert().then_some(()));
    // The member has passed, so only its first two failed checks would have an excuse.
    wait_for_rounds(&site.api, 3);
    assert_no_strike(&site.api, "rpc", ..);

    texts.push(process.stop().1.concat().into());
    texts.extend(["backup", "data/super.redb", "data/raft.redb"].map(|file| fs::read(site.folder.join(file)).unwrap()));
    assert_eq!(texts.iter().position(|text| String::from_utf8_lossy(text).contains(SECRET)), None);
}

/// Stops the super, and fails if a visitor, its log or its files have the text.
#[track_caller]
fn assert_never_stored(site: &Site, process: Process, secret: &str) {
    let routes = ["policies", "changes", "events?recent=200&follow=false", "nodes", "status"];
    let read = |route| request(&site.api, "GET", &format!("/v1/{route}"), &[], &[]).unwrap().text;
    let mut texts: Vec<Vec<u8>> = routes.into_iter().map(|route| read(route).into()).collect();
    texts.push(process.stop().1.concat().into());
    texts.extend(["data/super.redb", "data/raft.redb"].map(|file| fs::read(site.folder.join(file)).unwrap()));
    assert_eq!(texts.iter().position(|text| String::from_utf8_lossy(text).contains(secret)), None);
}

fn active_check(site: &Site) -> serde_json::Value {
    get(&site.api, "/v1/policies")["slots"]["check"]["active"]["config"].take()
}

#[test]
fn a_new_credential_in_a_header_is_refused_and_a_declared_one_stays() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    let stage = ["policy", "stage", "check", "--activate", "--yes", "--policy-config"];
    let refuse = |arguments: &[&str]| {
        let (code, error) = run_err(&site.folder, &[&stage[..], arguments].concat());
        assert!(code == 1 && error.contains("{secret}") && error.contains("--declare-public"), "{error}");
        assert!(!error.contains(SECRET) && !error.contains("is public"), "{error}");
    };
    refuse(&[&CONFIG.replace("{secret}", SECRET), "builtin:check-http"]);

    let declared = r#"{"headers":{"x-api-key":"demo"}}"#;
    site.run_ok(&[&stage[..], &[declared, "builtin:check-http", "--declare-public"]].concat());
    until("the check", || (active_check(&site)["headers"]["x-api-key"] == "demo").then_some(()));
    refuse(&[&format!(r#"{{"headers":{{"cookie":"{SECRET}","authorization":"{{secret}}"}}}}"#)]);
    site.run_ok(&[&stage[..], &[r#"{"path":"/health"}"#]].concat());
    assert_never_stored(&site, process, SECRET);
}

#[test]
fn a_config_file_stores_no_new_credential_and_an_active_one_stops_no_start() {
    let folder = tempfile::tempdir().unwrap();
    let section = |value| {
        format!(
            "[policy.check]\ncomponent = \"builtin:check-http\"\nconfig = {{ headers = {{ x-api-key = \"{value}\" }} }}\n"
        )
    };
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    let without_check = site.config();
    site.add_config(&section(SECRET));
    let (_, error) = run_err(&site.folder, &["run"]);
    assert!(error.contains("`x-api-key` seems to contain a credential") && !error.contains(SECRET), "{error}");
    let warning = String::from_utf8(run(&site.folder, &["config", "check"]).stderr).unwrap();
    assert!(warning.contains("`x-api-key` seems to contain a credential") && !warning.contains(SECRET), "{warning}");

    site.write_config(&without_check);
    let process = site.start();
    let declared = r#"{"headers":{"x-api-key":"demo"}}"#;
    let stage = ["policy", "stage", "check", "builtin:check-http", "--activate", "--yes", "--declare-public"];
    site.run_ok(&[&stage[..], &["--policy-config", declared]].concat());
    until("the check", || (active_check(&site)["headers"]["x-api-key"] == "demo").then_some(()));
    site.add_config(&section("demo"));
    process.stop();

    let process = site.start();
    site.edit_config("demo", SECRET);
    process.signal(Signal::HUP);
    let has_alert = || get(&site.api, "/v1/status").to_string().contains("seems to contain a credential");
    until("the alert after a reload", || has_alert().then_some(()));
    assert_never_stored(&site, process, SECRET);

    let process = site.start();
    until("the alert after a start", || has_alert().then_some(()));
    assert_eq!(active_check(&site)["headers"]["x-api-key"], "demo");
    assert_never_stored(&site, process, SECRET);
}

#[test]
fn a_new_url_with_a_key_is_refused_and_a_declared_one_stays() {
    const KEY: &str = "0123456789abcdef0123456789abcdef";
    const DECLARED: &str = "http://127.0.0.1/fedcba9876543210fedcba9876543210";
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    let write = |rows: &str| fs::write(site.folder.join("list.csv"), format!("id,url,country\n{rows}\n")).unwrap();
    let refuse = |arguments: &[&str]| {
        let output = run(&site.folder, &[arguments, &["--config", "node.toml"]].concat());
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(1) && text.contains("--declare-public") && !text.contains(KEY), "{text}");
    };
    let sync = ["nodes", "sync", "list.csv", "--yes"];
    let url = format!("http://127.0.0.1/v3/{KEY}");

    write(&format!("old,http://127.0.0.1/old,DE\nopen,{DECLARED},DE"));
    site.run_ok(&[&sync[..], &["--declare-public"]].concat());
    write(&format!("old,{url}/a,FR\nopen,{DECLARED},FR\nnew,{url}/b,FR\n,{url}/c,FR\nplain,http://127.0.0.1/plain,FR"));
    refuse(&sync);
    let country = |name| find_member(&site.api, name).map(|member| member["labels"]["country"].to_string());
    assert_eq!(["old", "open", "plain"].map(|name| country(name).unwrap()), [r#""DE""#, r#""FR""#, r#""FR""#]);
    assert_eq!(get(&site.api, "/v1/lists")["lists"][0]["members"], 3);

    let key = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";
    for command in [&["nodes", "set", "old"], &["nodes", "admit", key], &["token", "create", "follower"]] {
        refuse(&[&command[..], &["--endpoint", &url]].concat());
    }
    site.run_ok(&["nodes", "admit", key, "--endpoint", &format!("{DECLARED}/1"), "--declare-public"]);
    site.run_ok(&["token", "create", "follower", "--endpoint", &format!("{DECLARED}/2"), "--declare-public"]);
    assert_never_stored(&site, process, KEY);
}
