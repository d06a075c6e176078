//! With rounds of an hour, nobody waits for one.

use std::net::Ipv4Addr;

use cluster::kit::{Site, WebServer, find_member, get, run_err, try_get, until};
use serde_json::Value;

const CHECKS: &str = "[checks]\nmode = \"enforce\"\nallow_networks = [\"127.0.0.1\"]\n\
                      [policy.check]\ncomponent = \"builtin:check-http\"\n";

fn sync(site: &Site, rows: &[(&str, &WebServer)]) {
    let rows: Vec<_> = rows.iter().map(|(id, server)| format!("{id},http://{}/{id}", server.address)).collect();
    std::fs::write(site.folder.join("list.csv"), format!("id,url\n{}", rows.join("\n"))).unwrap();
    until("the API", || try_get(&site.api, "/v1/pool"));
    site.run_ok(&["nodes", "sync", "list.csv", "--yes"]);
}

fn wait_for_state(site: &Site, name: &str, state: &str) -> Value {
    until(&format!("{name} to be {state}"), || find_member(&site.api, name).filter(|node| node["state"] == state))
}

#[test]
fn rows_are_checked_at_once_and_on_request() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 3_600_000, CHECKS);
    let [good, broken] = ["200 OK", "404 Not Found"].map(|head| WebServer::start(Ipv4Addr::LOCALHOST, head));
    let _supernode = site.start();
    let refusal = |name| run_err(&site.folder, &["nodes", "check", name]).1;
    let outages = || get(&site.api, "/v1/page/outages");

    sync(&site, &[("one", &good), ("two", &broken)]);
    assert_eq!(wait_for_state(&site, "one", "up")["in_pool"], true);
    assert!(wait_for_state(&site, "two", "down")["state_cause"].as_str().unwrap().contains("answered 404"));
    assert!(site.run_ok(&["explain", "one", "--api", &site.api]).contains("one passed a spot check"));
    assert!(site.run_ok(&["explain", "two", "--api", &site.api]).contains("two failed its check: answered 404"));
    assert!(refusal("two").contains("two failed its check"));

    let before = outages();
    sync(&site, &[("one", &good), ("two", &good)]);
    assert_eq!(wait_for_state(&site, "two", "up")["in_pool"], true);
    assert_ne!(outages(), before);
    assert!(site.run_ok(&["nodes", "check", "two"]).contains("two is in the pool"));

    site.run_ok(&["bans", "add", "one", "--for", "5h", "--reason", "altered packages"]);
    assert!(refusal("one").contains("one gets no traffic until"));
    until("the rate limit", || refusal("one").contains("6 checks a minute").then_some(()));
    assert_eq!(get(&site.api, "/v1/pool")["entries"].as_array().unwrap().len(), 1);
}

#[test]
fn a_restart_hides_no_result() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, CHECKS);
    let supernode = site.start();
    let server = WebServer::start(Ipv4Addr::LOCALHOST, "200 OK");
    sync(&site, &[("one", &server)]);
    let checks = |name: &str| Some(try_get(&site.api, &format!("/v1/nodes/{name}"))?["checks"].clone());
    until("a round's check", || checks("one").filter(|checks| checks.is_object() && checks["spot_ms"].is_null()));

    // With rounds of an hour, no new round can replace a lost result.
    site.run_ok(&["cluster", "set", "round.interval_ms=3600000", "--yes"]);
    until("long rounds", || {
        try_get(&site.api, "/v1/settings").filter(|now| now["settings"]["round.interval_ms"] == 3_600_000)
    });
    sync(&site, &[("one", &server), ("two", &server)]);
    wait_for_state(&site, "two", "up");
    let both = || checks("one").zip(checks("two"));
    let before = until("both results", both);
    assert!(before.0.is_object() && before.1["spot_ms"].is_u64(), "{before:?}");

    supernode.stop();
    let _supernode = site.start();
    assert_eq!(until("the first answer", both), before);
}
