//! A rolling upgrade from the release whose program `PINGWARD_OLD` names. `.ci/upgrade` builds the first release and
//! runs this test. `quick/formats.rs` tests upgrades without an old program, with the data of earlier releases.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    clippy::print_stderr,
    reason = "a test that fails may panic and print what it saw"
)]

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, WebServer, find_member, get, member_key, program, run, run_err, stretched, try_get, until,
    until_event, wait_for_rounds, wait_until_paid, wait_until_paid_again,
};
use kernel::FeatureLevel;

fn start(with: &Path, site: &Site) -> Process {
    let mut command = Command::new(with);
    // An earlier release would refuse this key in the config file.
    if with == program() && site.name.starts_with("super") {
        command.env("PINGWARD_CHECKS__ALLOW_NETWORKS", "127.0.0.1");
    }
    Process::spawn(&site.name, &site.folder, command.arg("run"), Stdio::piped())
}

fn wait_for_points(api: &str) {
    wait_until_paid_again(api, "old");
    wait_until_paid_again(api, "new");
}

fn assert_new_features_are_refused(site: &Site, service: &WebServer) {
    let approval = format!("nodes set old --endpoint {}", service.address);
    let checks = ["cluster set checks.mode observe", "policy stage check builtin:check-http", &approval];
    let access = [
        "cluster set cluster.admission invited",
        "token create follower --uses 1",
        "operators add alice --role admin",
        "nodes expel old --reason test --yes",
    ];
    let five = checks.into_iter().chain(access).chain(["payout close first --yes"]);
    let six = ["payout close first --rate 0.5 --decimals 2 --yes", "cluster set payouts.addresses ethereum --yes"];
    let level = get(&site.api, "/v1/status")["feature_level"].as_u64();
    let lacks = |needed: FeatureLevel| level < Some(needed.0.into());
    for line in five.filter(|_| lacks(FeatureLevel(5))).chain(six.into_iter().filter(|_| lacks(FeatureLevel(6)))) {
        // While the group elects a leader, the answer is another error.
        until(&format!("`{line}` to ask for an upgrade"), || {
            run_err(&site.folder, &line.split(' ').collect::<Vec<_>>()).1.contains("update all supers").then_some(())
        });
    }
}

/// The follower `new` has declared its service since before the upgrade. The follower `old` cannot declare one.
fn turn_checks_on(site: &Site, declared: &WebServer) {
    let api = &site.api;
    let wait_for_pool = |size: usize| {
        let pool = || try_get(api, "/v1/pool").filter(|pool| pool["entries"].as_array().unwrap().len() == size);
        until_event(api, &format!("a pool of {size}"), pool)
    };
    assert_eq!(declared.connections(), 0);
    site.run_ok(&["policy", "stage", "check", "builtin:check-http", "--wait"]);
    site.run_ok(&["policy", "activate", "check-http"]);
    site.run_ok(&["cluster", "set", "checks.mode", "observe"]);
    assert_eq!(wait_for_pool(1)["entries"][0]["address"], declared.address.to_string());
    wait_for_points(api);

    let approved = WebServer::start(Ipv4Addr::LOCALHOST, "200 OK");
    site.run_ok(&["nodes", "set", "old", "--endpoint", &approved.address.to_string()]);
    wait_for_pool(2);
    site.run_ok(&["cluster", "set", "checks.mode", "enforce", "--yes"]);
    until_event(api, "an enforced check", || {
        find_member(api, "old").filter(|old| old["checks"]["mode"] == "enforce" && old["presence"] == "up")
    });
    wait_for_points(api);
}

/// An earlier release cannot present an invitation, so an operator admits its key.
fn close_the_network(old: &Path, site: &Site) {
    site.run_ok(&["cluster", "set", "cluster.admission", "invited", "--yes"]);
    let late = Site::of_follower(site.folder.parent().unwrap(), "late", site);
    let key = late.run_ok(&["key", "new"]);
    let refused = start(old, &late);
    refused.wait_for_line("the refusal", |line| line.contains("only invited nodes"));
    assert!(member_key(&site.api, "late").is_none());
    wait_for_points(&site.api);

    site.run_ok(&["nodes", "admit", key.trim(), "--class", "2"]);
    refused.stop();
    let admitted = start(old, &late);
    assert_eq!(wait_until_paid(&site.api, "late")["class"], 2);
    admitted.stop();
}

/// The owner of the follower `old` uses the new command line, and is also paid for the rounds before the upgrade.
fn pay_the_old_follower(site: &Site, follower: &Site) {
    let earned = find_member(&site.api, "old").unwrap()["earned"].as_i64().unwrap();
    follower.run_ok(&["owner", "payout-address", "account-1", "--key", "node.key", "--api", &site.api]);
    site.run_ok(&["payout", "close", "first", "--after", "none", "--yes"]);
    let rows = get(&site.api, "/v1/payouts/first/rows");
    let [row] = &rows["rows"].as_array().unwrap()[..] else { panic!("{rows}") };
    assert!(row["address"] == "account-1" && row["points"].as_i64().unwrap() >= earned, "{earned}: {row}");
}

fn start_group(old: &Path, sites: &[Site; 3]) -> Vec<Process> {
    let keys = sites.each_ref().map(|site| site.run_ok(&["key", "new"]).trim().to_owned());
    let addresses: Vec<_> = keys.iter().zip(sites).map(|(key, site)| format!("{key}@{}", site.grpc)).collect();
    let mut running = Vec::new();
    for (at, site) in sites.iter().enumerate() {
        let named = if at == 0 { &addresses[..1] } else { &addresses };
        site.edit_config(&format!("[{:?}]", site.grpc), &format!("{named:?}\nheartbeat_ms = 200"));
        running.push(start(old, site));
        until("the start", || try_get(&site.api, "/v1/problems"));
        if at > 0 {
            sites[0].run_ok(&["cluster", "add", &addresses[at]]);
            until("the promotion", || {
                run(&sites[0].folder, &["cluster", "promote", &keys[at]]).status.success().then_some(())
            });
        }
    }
    running
}

#[test]
fn a_group_works_with_mixed_releases_and_changes_its_format_after_the_last_upgrade() {
    let old = PathBuf::from(std::env::var_os("PINGWARD_OLD").expect("PINGWARD_OLD is not set; run .ci/upgrade"));
    let (folder, new) = (tempfile::tempdir().unwrap(), program());
    let timeout = format!("ping_timeout_ms = {}\n", stretched(500));
    let sites = ["super-0", "super-1", "super-2"].map(|name| Site::of_super(folder.path(), name, 1_000, &timeout));
    let mut running = start_group(&old, &sites);
    let service = WebServer::start(Ipv4Addr::LOCALHOST, "200 OK");
    let followers = ["old", "new"].map(|name| Site::of_follower(folder.path(), name, &sites[0]));
    followers[1].add_config(&format!("[service]\nport = {}\n", service.address.port()));
    let _followers = [start(&old, &followers[0]), start(&new, &followers[1])];
    let newest = Some(u64::from(FeatureLevel::NEWEST.0));
    wait_for_points(&sites[0].api);
    // A release without new rules has the level and the format of the one before it.
    let raises_level = get(&sites[0].api, "/v1/status")["feature_level"].as_u64() < newest;

    let mut replace = |at: usize, with: &Path| {
        let api = &sites[at].api;
        running.remove(at).stop();
        running.insert(at, start(with, &sites[at]));
        until("the restarted super", || try_get(api, "/readyz"));
        wait_for_rounds(api, 3);
        wait_for_points(api);
        get(api, "/v1/status")["feature_level"].as_u64()
    };
    assert_eq!(replace(2, &new) < newest, raises_level);
    assert_new_features_are_refused(&sites[2], &service);
    assert_eq!(replace(0, &new) < newest, raises_level);
    assert_new_features_are_refused(&sites[0], &service);
    // While one super is old, an upgraded one can go back.
    replace(0, &old);
    replace(0, &new);
    replace(1, &new);
    let api = &sites[0].api;
    until("the newest level", || {
        try_get(api, "/v1/status").filter(|status| status["feature_level"].as_u64() == newest)
    });
    close_the_network(&old, &sites[0]);
    turn_checks_on(&sites[0], &service);
    pay_the_old_follower(&sites[0], &followers[0]);
    for name in ["old", "new", "late"] {
        assert_no_strike(api, name, ..);
    }
    assert!(sites[0].run_ok(&["audit"]).contains("confirmed: no"));

    running.remove(0).stop();
    let mut downgraded = start(&old, &sites[0]);
    if !raises_level {
        until("the super after the downgrade", || try_get(api, "/readyz"));
        wait_for_points(api);
        return;
    }
    downgraded.wait_for_line("the reason", |line| line.contains("format") && line.contains(env!("CARGO_PKG_VERSION")));
    assert_eq!(downgraded.wait_for_exit().code(), Some(1));
    let _again = start(&new, &sites[0]);
    until("the super after the refused downgrade", || try_get(api, "/readyz"));
}
