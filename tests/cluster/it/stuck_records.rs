//! Follows the advice of the alert about records that get no quorum.

use cluster::kit::{Site, get, start_super, until};
use kernel::records::order::BatchContents;
use kernel::{ClusterId, Digest};
use store::{Disk, Records};

use crate::backup::seal_record;

/// Makes a stopped validator remember other roots for these batches, so that only a new attempt can seal them.
fn store_other_roots(validator: &Site, cluster: &ClusterId, batches: impl Iterator<Item = u64>) {
    let records =
        Records::open(&Disk::large_file(validator.folder.join("data/records.redb")), cluster.genesis).unwrap();
    for batch in batches {
        records.persist_pending(batch, 0, Digest::of(b"another root"), &BatchContents::default()).unwrap();
    }
}

#[test]
fn the_command_in_the_alert_gets_all_waiting_batches_sealed() {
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
        std::fs::write(validators[0].folder.join("note.txt"), number.to_string()).unwrap();
        validators[0].run_ok(&["record", "submit", "note.txt", "--wait", "ordered", "--config", "node.toml"]);
    }
    let hint = until("the alert", || {
        let status = get(&site.api, "/v1/status");
        let alert = status["alerts"].as_array()?.iter().find(|alert| alert["code"] == "batch_stuck")?;
        alert["hint"].as_str().map(str::to_owned)
    });
    let follow_hint = || -> String {
        let commands = hint.split('`').filter_map(|text| text.strip_prefix("pingward "));
        commands
            .map(|command| site.run_ok(&command.split(' ').chain(["--config", "node.toml"]).collect::<Vec<_>>()))
            .collect()
    };
    let printed = follow_hint();
    assert!(printed.contains("batches stuck") && printed.contains("retrying 3 batches"), "{printed}");

    wait_until_sealed();
    assert!(follow_hint().contains("nothing to retry"));
}
