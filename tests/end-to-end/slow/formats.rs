//! The data that earlier releases wrote: the folders of all storage formats, killed groups of supers, and backups.

use std::path::Path;

use cluster::kit::formats::{
    all_formats, assert_audit_confirms, assert_points_kept, assert_rounds_kept, assert_supers_agree, check_format,
    expected, folders_named, unpack, wait_for_level,
};
use cluster::kit::{Process, Site, get, repository_file, run, stretched, wait_for_rounds, wait_until_paid_again};
use kernel::FeatureLevel;
use serde_json::Value;

// Two tests share the formats, so that they run in parallel.
#[test]
fn all_data_of_the_odd_formats_is_readable() {
    all_formats().into_iter().filter(|number| !number.is_multiple_of(2)).for_each(check_format);
}

#[test]
fn all_data_of_the_even_formats_is_readable() {
    all_formats().into_iter().filter(|number| number.is_multiple_of(2)).for_each(check_format);
}

#[test]
fn a_killed_group_with_unequal_logs_loses_nothing_and_settles_no_round_at_its_old_level() {
    for stored in folders_named("three-supers") {
        check_killed_group(&stored);
    }
}

/// The folder has the files of three supers and a follower, and the rounds and rewards that the group had acknowledged.
/// The supers were killed one after the other: `super-3` lacks some of those rounds, and the leader `super-1` has a log
/// entry that no other super has.
fn check_killed_group(stored: &Path) {
    eprintln!("checking {}", stored.display());
    let folder = tempfile::tempdir().unwrap();
    let timeout = format!("ping_timeout_ms = {}\n", stretched(500));
    let supers = ["super-1", "super-2", "super-3"].map(|name| Site::of_super(folder.path(), name, 1_000, &timeout));
    let group = format!("{:?}", supers.each_ref().map(|site| &site.grpc));
    for site in &supers {
        site.edit_config(&format!("[{:?}]", site.grpc), &group);
        unpack(&stored.join(&site.name), &site.folder);
    }

    let _supers = supers.each_ref().map(|site| Process::start(&site.name, &site.folder, &["run"]));
    let (rounds, rewards) = (expected(stored, "rounds"), expected(stored, "rewards"));
    for site in &supers {
        wait_for_level(&site.api, FeatureLevel::NEWEST);
        assert_rounds_kept(&site.api, &rounds);
        assert_points_kept(&site.api, &rewards);
    }
    assert_level_rose_first(&supers[0].api, &rounds);
    assert_audit_confirms(&supers[0]);

    let follower = Site::of_follower(folder.path(), "follower-1", &supers[0]);
    unpack(&stored.join(&follower.name), &follower.folder);
    let _follower = follower.start();
    wait_until_paid_again(&supers[0].api, &follower.name);
    assert_supers_agree(&supers);
    assert_audit_confirms(&supers[0]);
}

/// A round of the stored term is not new, although its entry may be committed only after the start.
fn assert_level_rose_first(api: &str, stored_rounds: &Value) {
    let stored_term = stored_rounds["rounds"].as_array().unwrap().last().unwrap()["term"].as_u64().unwrap();
    let rounds = get(api, "/v1/rounds?after=0&limit=1000")["rounds"].take();
    let first_new = rounds.as_array().unwrap().iter().find(|round| round["term"].as_u64() > Some(stored_term)).unwrap();

    let raises = get(api, "/v1/changes?kind=feature_level")["changes"].take();
    let oldest_live = FeatureLevel::OLDEST_LIVE.to_string();
    let raise = raises.as_array().unwrap().iter().find(|raise| raise["to"] == oldest_live);
    let raise = raise.unwrap_or_else(|| panic!("no raise to level {oldest_live} in {raises}"));
    assert!(raise["time_ms"].as_u64().unwrap() < first_new["time_ms"].as_u64().unwrap(), "{raise} after {first_new}");
}

#[test]
fn the_backups_of_earlier_releases_restore_points_bans_and_policies() {
    for stored in folders_named("backup") {
        check_backup(&stored);
    }
}

/// The folder has a super's key and backup, and the rewards, bans and policies of the cluster at that time.
fn check_backup(stored: &Path) {
    eprintln!("checking {}", stored.display());
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    unpack(&stored.join(&site.name), &site.folder);

    site.run_ok(&["cluster", "restore", "lab.backup"]);
    let _restored = site.start();
    wait_for_level(&site.api, FeatureLevel::NEWEST);
    wait_for_rounds(&site.api, 2);

    assert_points_kept(&site.api, &expected(stored, "rewards"));
    assert_eq!(lasting_fields_of_bans(&get(&site.api, "/v1/bans")), lasting_fields_of_bans(&expected(stored, "bans")));
    let (policies, stored_policies) = (get(&site.api, "/v1/policies"), expected(stored, "policies"));
    for (slot, was) in stored_policies["slots"].as_object().unwrap() {
        assert_eq!(policies["slots"][slot]["active"]["digest"], was["active"]["digest"], "the {slot} policy");
    }
    assert_audit_confirms(&site);
}

/// A ban can end while the test runs, which changes its other fields.
fn lasting_fields_of_bans(page: &Value) -> Vec<[Value; 4]> {
    let bans = page["bans"].as_array().unwrap().iter();
    bans.map(|ban| ["node", "round", "until_round", "reason"].map(|field| ban[field].clone())).collect()
}

/// The backup is of a cluster with 1 MiB of history, which closed its only payout after more rounds than fit into that.
#[test]
fn an_audit_does_not_confirm_a_payout_whose_rounds_are_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let packed = std::fs::read(repository_file("tests/end-to-end/formats/11/short-history.backup.z")).unwrap();
    let backup = miniz_oxide::inflate::decompress_to_vec_zlib(&packed).unwrap();
    std::fs::write(folder.path().join("backup"), backup).unwrap();

    let output = run(folder.path(), &["audit", "backup"]);
    let report = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{report}");

    let row = |label| report.lines().find_map(|line| line.strip_prefix(label)).unwrap().trim();
    assert!(row("result").starts_with("incomplete") && row("audited").starts_with("only "), "{report}");
}
