//! A check carries a credential that only the super's file and the service have.

use std::fs;
use std::net::Ipv4Addr;

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{Website, get, request, run, run_err, run_ok, start_super, until, wait_for_round, wait_for_rounds};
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
    let literal = run(&site.folder, &[&stage[..], &[&CONFIG.replace("{secret}", "other")]].concat());
    assert!(String::from_utf8_lossy(&literal.stdout).contains("`authorization` may contain a credential"));
    assert!(String::from_utf8_lossy(&literal.stderr).contains("is public"));
    let printed = site.run_ok(&[&stage[..], &[CONFIG, "--activate", "--yes"]].concat());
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
