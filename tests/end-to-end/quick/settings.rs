//! A mistyped setting causes a warning and no permanent damage, and can be undone.

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Site, find_member, get, get_round, last_round, run, start_followers, start_super, stretched, until, wait_for_round,
    wait_for_rounds, wait_until_paid, wait_until_paid_again,
};
use kernel::base::format::format_duration;
use serde_json::Value;

/// Changes a setting. Returns its warnings.
fn change_setting(site: &Site, key: &str, value: &str) -> String {
    let output = run(&site.folder, &["cluster", "set", key, value, "--yes"]);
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
    let (site, _super) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 2);
    let warning = change_setting(&site, "guardrails.points_member", "0");
    assert!(
        warning.contains("warning: guardrails.points_member: ") && warning.contains("Nobody would be paid"),
        "{warning}"
    );
    wait_for_setting(&site, "guardrails.points_member", 0);
    // Three faults of a policy bring the previous one back. Faults that a lowered setting causes must not do so.
    wait_for_rounds(&site.api, 6);
    // After a pause, nobody is up for a round. The policy then pays nothing, so no limit refuses it.
    until("the setting in the status", || {
        (get(&site.api, "/v1/status")["refused_by"] == serde_json::json!(["guardrails.points_member"])).then_some(())
    });
    until("the follower to show the reason", || {
        let status: Value = get(&followers[0].0.api, "/v1/status");
        status["warning"].as_str().filter(|text| text.contains("guardrails.points_member")).map(drop)
    });

    assert_eq!(change_setting(&site, "guardrails.points_member", "1000"), "");
    wait_for_setting(&site, "guardrails.points_member", 1_000);
    wait_until_paid_again(&site.api, "f-1");
}

#[test]
fn round_of_an_hour_ends_when_the_interval_is_restored() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 2);
    let warning = change_setting(&site, "round.interval_ms", "3600000");
    assert!(
        warning.contains(&format!("A round takes 1 h instead of {}", format_duration(stretched(500)))),
        "{warning}"
    );
    wait_for_setting(&site, "round.interval_ms", 3_600_000);
    let long_round = last_round(&site.api) + 1;

    change_setting(&site, "round.interval_ms", &stretched(500).to_string());
    wait_for_round(&site.api, long_round + 3);
    for name in ["f-1", "f-2"] {
        wait_until_paid_again(&site.api, name);
        assert_no_strike(&site.api, name, long_round..);
    }
    assert_eq!(get_round(&site.api, long_round)["down"], 0, "{}", get_round(&site.api, long_round));
}

#[test]
fn a_new_length_of_rounds_shows_operators_and_owners_the_new_date_of_a_policy() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 1);
    let config = r#"{"points_per_round":5}"#;
    site.run_ok(&[
        "policy",
        "stage",
        "reward",
        "builtin:reward-flat",
        "--policy-config",
        config,
        "--activate",
        "--in",
        "7d",
    ]);
    let from_ms = || get(&site.api, "/v1/policies")["slots"]["reward"]["scheduled"]["from_ms"].as_u64().unwrap();
    let announced_ms = from_ms();
    followers[0].1.wait_for_line("the notice", |line| line.contains("the reward rule changes"));

    let warning = change_setting(&site, "round.interval_ms", &stretched(1_000).to_string());
    assert!(warning.contains("points a day instead of"), "{warning}");
    assert!(warning.contains("The scheduled change of the reward policy keeps its round"), "{warning}");

    const DAY_MS: u64 = 86_400_000;
    assert_eq!((from_ms() - announced_ms + DAY_MS / 2) / DAY_MS, 7, "twice as long rounds add a week");
    let list = site.run_ok(&["policy", "list"]);
    assert!(list.contains(" on (about 20"), "{list}");
    let is_renewed = |line: &str| line.contains("about 13 d") || line.contains("about 14 d");
    followers[0].1.wait_for_line("the new notice", is_renewed);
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

    change_setting(&site, "round.interval_ms", &stretched(500).to_string());
    wait_until_paid(&site.api, "f-1");
}
