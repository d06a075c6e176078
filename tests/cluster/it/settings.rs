//! A mistyped setting causes a warning and no permanent damage, and can be undone.

use std::path::Path;

use serde_json::Value;

use crate::support::{Process, Site, find_member, get, get_round, last_round, run, until, wait_for_round};

/// Starts a super with rounds of half a second, and two followers that are paid.
fn start_cluster(parent: &Path) -> (Site, Vec<Site>, Vec<Process>) {
    let site = Site::of_super(parent, "super-1", 500, "");
    let mut processes = vec![site.start()];
    let followers: Vec<Site> = ["f-1", "f-2"].iter().map(|name| Site::of_follower(parent, name, &site)).collect();
    processes.extend(followers.iter().map(Site::start));
    for name in ["f-1", "f-2"] {
        until(&format!("{name} to be paid"), || earned(&site, name).filter(|earned| *earned > 0));
    }
    (site, followers, processes)
}

fn earned(site: &Site, name: &str) -> Option<i64> {
    find_member(&site.api, name)?["earned"].as_i64()
}

/// Changes a setting. Without a terminal, the command does not ask for confirmation. Returns its warnings.
fn change_setting(site: &Site, key: &str, value: &str) -> String {
    let output = run(&site.folder, &["cluster", "set", key, value]);
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && out.contains(&format!("{key} = {value} from round ")), "{out}\n{err}");
    err.to_string()
}

fn wait_for_setting(site: &Site, key: &str, value: u64) {
    until(&format!("{key} = {value}"), || (get(&site.api, "/v1/settings")["settings"][key] == value).then_some(()));
}

#[test]
fn setting_that_stops_payments_is_reported_and_can_be_undone() {
    let folder = tempfile::tempdir().unwrap();
    let (site, followers, _processes) = start_cluster(folder.path());
    let warning = change_setting(&site, "guardrails.points_member", "0");
    assert!(
        warning.contains("warning: guardrails.points_member: ") && warning.contains("Nobody would be paid"),
        "{warning}"
    );
    wait_for_setting(&site, "guardrails.points_member", 0);
    // Three faults of a policy bring the previous one back. Faults that a lowered setting causes must not do so.
    let now = last_round(&site.api);
    wait_for_round(&site.api, now + 6);
    let status = get(&site.api, "/v1/status");
    assert_eq!(status["refused_by"], serde_json::json!(["guardrails.points_member"]), "{status}");
    until("the follower to show the reason", || {
        let status: Value = get(&followers[0].api, "/v1/status");
        status["warning"].as_str().filter(|text| text.contains("guardrails.points_member")).map(drop)
    });

    assert_eq!(change_setting(&site, "guardrails.points_member", "1000"), "");
    wait_for_setting(&site, "guardrails.points_member", 1_000);
    let before = earned(&site, "f-1");
    until("the follower to be paid again", || earned(&site, "f-1").filter(|earned| Some(*earned) > before));
}

#[test]
fn round_of_an_hour_ends_when_the_interval_is_restored() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _, _processes) = start_cluster(folder.path());
    let warning = change_setting(&site, "round.interval_ms", "3600000");
    assert!(warning.contains("A round takes 60 min instead of 500 ms"), "{warning}");
    wait_for_setting(&site, "round.interval_ms", 3_600_000);
    let before = ["f-1", "f-2"].map(|name| earned(&site, name));
    let long_round = last_round(&site.api) + 1;

    change_setting(&site, "round.interval_ms", "500");
    wait_for_round(&site.api, long_round + 3);
    for (name, before) in ["f-1", "f-2"].into_iter().zip(before) {
        let member = find_member(&site.api, name).unwrap();
        assert_eq!((&member["standing"], &member["strikes"]), (&"good".into(), &0.into()), "{member}");
        until("the follower to be paid again", || earned(&site, name).filter(|earned| Some(*earned) > before));
    }
    assert_eq!(get_round(&site.api, long_round)["down"], 0, "{}", get_round(&site.api, long_round));
}

#[test]
fn a_shorter_interval_applies_although_the_long_round_is_settled_already() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 3_600_000, "");
    let _super = site.start();
    // Without members, a round is settled as soon as it opens.
    wait_for_round(&site.api, 1);
    let follower = Site::of_follower(folder.path(), "f-1", &site);
    let _follower = follower.start();
    until("the follower to join", || find_member(&site.api, "f-1"));

    change_setting(&site, "round.interval_ms", "500");
    until("the follower to be paid", || earned(&site, "f-1").filter(|earned| *earned > 0));
}
