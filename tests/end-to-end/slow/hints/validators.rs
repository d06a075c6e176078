//! The hints about validators, their records and their statements.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use api::status::AlertCode;
use cluster::kit::{Process, Site, get, program, seal_record, start_followers, start_super, until};
use cluster::supers::FAKETIME;
use kernel::model::records::BatchContents;
use kernel::{ClusterId, Digest};
use store::{Disk, Records};

use super::{command, operate, wait_for, wait_for_end};

/// Makes a stopped validator remember other roots for these batches, so that only a new attempt can seal them.
fn store_other_roots(validator: &Site, cluster: &ClusterId, batches: impl Iterator<Item = u64>) {
    let records =
        Records::open(&Disk::large_file(validator.folder.join("data/records.redb")), cluster.genesis).unwrap();
    for batch in batches {
        records.persist_pending(batch, 0, Digest::of(b"another root"), &BatchContents::default()).unwrap();
    }
}

#[test]
pub fn all_waiting_batches_get_sealed() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[records]\nturn_ms = 300\nstuck_turns = 1\nhanded_out = 2\n");
    let validators = ["validator-1", "validator-2"].map(|name| Site::of_validator(folder.path(), name, &site));
    let [_first, second] = validators.each_ref().map(|validator| {
        let running = validator.start();
        site.add_validator(validator);
        running
    });
    let digest = seal_record(&validators[0], "before");
    let wait_until_sealed =
        || until("all seals", || (get(&site.api, "/v1/validators")["pending_batches"] == 0).then_some(()));
    wait_until_sealed();
    let record = get(&site.api, &format!("/v1/records/{digest}"));
    let cluster = record["certificate"]["cluster"].as_str().unwrap().parse().unwrap();
    let last = record["certificate"]["batch"].as_u64().unwrap();
    second.stop();
    store_other_roots(&validators[1], &cluster, last + 1..=last + 3);
    let _second = validators[1].start();
    for number in 0..3 {
        fs::write(validators[0].folder.join("note.txt"), number.to_string()).unwrap();
        validators[0].run_ok(&["record", "submit", "note.txt", "--wait", "ordered", "--config", "node.toml"]);
    }
    let alert = wait_for(&site, AlertCode::BatchStuck);
    assert!(site.run_ok(&command(&alert, "validators list", &[])).contains("batches stuck"));
    let retry = command(&alert, "record retry", &[]);
    assert!(site.run_ok(&retry).contains("retrying 3 batches"));
    wait_until_sealed();
    wait_for_end(&site, AlertCode::BatchStuck);
    assert!(site.run_ok(&retry).contains("nothing to retry"));
}

#[test]
pub fn a_lost_validator_is_removed_and_its_records_are_imported() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let [lost, new] = ["lost", "new"].map(|name| Site::of_validator(folder.path(), name, &site));
    let process = lost.start();
    site.add_validator(&lost);
    seal_record(&lost, "exported");
    let export = lost.run_ok(&["record", "watch", "--after", "0", "--once", "--output", "json"]);
    fs::write(new.folder.join("all.jsonl"), export).unwrap();
    seal_record(&lost, "gone for good");
    process.kill();
    let _new = new.start();
    site.add_validator(&new);

    let alert = wait_for(&site, AlertCode::ValidatorsMissing);
    assert!(site.run_ok(&command(&alert, "validators list", &[])).contains("lost"));
    // The refusal of the plain command names this flag, because no other validator has the records.
    operate(&site, &[command(&alert, "validators remove", &["lost"]), vec!["--force"]].concat());
    wait_for_end(&site, AlertCode::ValidatorsMissing);

    let lacks = |text| {
        until(text, || Some(wait_for(&site, AlertCode::RecordsFewCopies)).filter(|it| it.summary.contains(text)))
    };
    operate(&new, &command(&lacks("no validator stores 2"), "record import", &["all.jsonl"]));
    operate(&site, &command(&lacks("no validator stores 1"), "record accept-loss", &["burnt"]));
    wait_for_end(&site, AlertCode::RecordsFewCopies);
}

#[test]
pub fn the_only_validator_keeps_its_records_without_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    let process = validator.start();
    site.add_validator(&validator);
    let digest = seal_record(&validator, "the last copy");
    fs::remove_file(validator.folder.join("data/records.redb")).unwrap();

    let alert = wait_for(&site, AlertCode::ValidatorFileGone);
    process.wait_for_line("its advice", |line| {
        line.contains("was deleted or replaced") && line.contains("cluster backup")
    });
    for advice in [alert.hint.to_string(), validator.doctor()] {
        assert!(advice.find("cluster backup").unwrap() < advice.find("estart").unwrap(), "{advice}");
    }

    operate(&site, &command(&alert, "cluster backup", &["../lab.backup"]));
    process.stop();
    let _restarted = validator.start();
    operate(&validator, &command(&alert, "record import", &["../lab.backup"]));
    wait_for_end(&site, AlertCode::ValidatorFileGone);
    assert_eq!(get(&validator.api, "/v1/records")["records"][0]["digest"], digest);
}

#[test]
pub fn a_wrong_clock_of_a_validator_is_set() {
    if !Path::new(FAKETIME).exists() {
        return test_support::skip("a wrong clock was not tested: run apt-get install faketime");
    }
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    let first = validator.start();
    site.add_validator(&validator);
    first.stop();

    let mut ahead = Command::new(program());
    ahead.arg("run").env("LD_PRELOAD", FAKETIME).env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("FAKETIME", "+5m");
    let ahead = Process::spawn(&validator.name, &validator.folder, &mut ahead, Stdio::piped());
    let alert = wait_for(&site, AlertCode::ValidatorClockOff);
    assert!(alert.summary.contains("validator v-1 is") && alert.summary.contains("ahead of"), "{alert:?}");

    ahead.stop();
    let _set = validator.start();
    wait_for_end(&site, AlertCode::ValidatorClockOff);
}

#[test]
pub fn a_validator_with_a_broken_disk_checks_again() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[statements]\nrounds = 1\n");
    let _followers = start_followers(&site, folder.path(), 1);
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    let process = validator.start();
    // No file can replace a folder.
    let checkpoint = validator.folder.join("data/statements.checkpoint");
    fs::create_dir(&checkpoint).unwrap();
    site.add_validator(&validator);
    let alert = wait_for(&site, AlertCode::StatementUnchecked);
    assert!(site.run_ok(&command(&alert, "statement status", &[])).contains("v-1"));
    process.wait_for_line("the cure", |line| line.contains("not signing statements") && line.contains("checkpoint"));
    fs::remove_dir(checkpoint).unwrap();
    wait_for_end(&site, AlertCode::StatementUnchecked);
}
