//! The upgrade from the previous release, one node at a time.

use std::path::Path;
use std::process::Command;

use cluster::kit::formats::{assert_audit_confirms, assert_supers_agree, wait_for_level};
use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Site, find_member, program, request, seal_record, try_get, until, wait_for_rounds, wait_until_paid,
    wait_until_paid_again,
};
use kernel::FeatureLevel;

use crate::lab::{Lab, feature_level, spawn};

const FOLLOWERS: [&str; 2] = ["old", "new"];
/// The reward policy of a new cluster.
const POLICIES: &str = "[policy.reward]\ncomponent = 'builtin:reward-flat'\nconfig = { points_per_round = 10 }\n";

pub fn upgrade(mut lab: Lab) {
    let (old, new) = (lab.old.clone(), program());
    let first = lab.supers[0].clone();
    let new_follower = Site::of_follower(first.folder.parent().unwrap(), "new", &first);
    lab.nodes.start(&new, &new_follower);
    wait_until_paid(&first.api, &new_follower.name);

    assert_commands_work(&new, &first);
    seal_record(&lab.validator, "old validator, old supers");
    lab.nodes.restart(&new, &lab.validator);
    seal_record(&lab.validator, "new validator, old supers");

    for at in [2, 0] {
        restart_super(&mut lab, at, &new);
        assert_eq!(feature_level(&lab.supers[at]), lab.old_level);
    }
    seal_record(&lab.validator, "new validator, mixed supers");

    // While one super is old, an upgraded one can go back.
    restart_super(&mut lab, 0, &old);
    restart_super(&mut lab, 0, &new);

    restart_super(&mut lab, 1, &new);
    wait_for_level(&first.api, FeatureLevel::NEWEST);
    assert_commands_work(&new, &first);
    seal_record(&lab.validator, "new validator, new supers");
    wait_for_points(&first.api);
    pay_the_old_follower(&first, &lab.follower);
    assert_commands_work(&old, &first);

    for name in FOLLOWERS {
        assert_no_strike(&first.api, name, ..);
    }
    assert_supers_agree(&lab.supers);
    assert_audit_confirms(&first);
    try_a_downgrade(&mut lab);
}

/// The commands of each release read a super of the other.
fn assert_commands_work(program: &Path, site: &Site) {
    std::fs::write(site.folder.join("policies.toml"), POLICIES).unwrap();
    let lines = ["status", "nodes", "nodes old", "rounds", "changes", "rewards", "explain old", "cluster members"];
    for line in lines.into_iter().chain(["policy list", "policy apply policies.toml --check"]) {
        let output = Command::new(program).args(line.split(' ')).current_dir(&site.folder).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

fn wait_for_points(api: &str) {
    for name in FOLLOWERS {
        wait_until_paid_again(api, name);
    }
}

fn restart_super(lab: &mut Lab, at: usize, with: &Path) {
    let site = &lab.supers[at];
    lab.nodes.restart(with, site);
    until("the restarted super", || try_get(&site.api, "/readyz"));
    wait_for_rounds(&site.api, 3);
    wait_for_points(&site.api);
}

/// The owner of the follower `old` uses the new command line, and is also paid for the rounds before the upgrade.
fn pay_the_old_follower(site: &Site, follower: &Site) {
    let earned = find_member(&site.api, "old").unwrap()["earned"].as_i64().unwrap();
    follower.run_ok(&["owner", "payout-address", "account-1", "--key", "node.key", "--api", &site.api]);
    site.run_ok(&["payout", "close", "first", "--after", "none", "--yes"]);
    let token = std::fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let bearer = format!("Bearer {}", token.trim());
    let rows = request(&site.api, "GET", "/v1/payouts/first/rows", &[("authorization", &bearer)], &[]).unwrap().json;
    let [row] = &rows["rows"].as_array().unwrap()[..] else { panic!("{rows}") };
    assert!(row["address"] == "account-1" && row["points"].as_i64().unwrap() >= earned, "{earned}: {row}");
}

fn try_a_downgrade(lab: &mut Lab) {
    // A release without new rules has the level and the format of the one before it.
    if lab.old_level == FeatureLevel::NEWEST {
        let old = lab.old.clone();
        restart_super(lab, 0, &old);
        return;
    }

    let site = &lab.supers[0];
    lab.nodes.stop(site);
    let mut downgraded = spawn(&lab.old, site);
    downgraded.wait_for_line("the reason", |line| line.contains("format") && line.contains(env!("CARGO_PKG_VERSION")));
    assert_eq!(downgraded.wait_for_exit().code(), Some(1));

    lab.nodes.start(&program(), site);
    until("the super after the refused downgrade", || try_get(&site.api, "/readyz"));
}
