//! Nodes on real file systems that are small, full or read-only.

use std::fs::{self, File};
use std::process::Command;

use cluster::kit::{
    Process, Site, get, in_network_namespace, request, seal_record, start_super, try_get, until, wait_until_paid,
};
use local::disk_space::Space;
use serde_json::Value;

/// Environment variable of the test process that may mount disks.
const ENTERED: &str = "SMALL_DISKS_OWN_MOUNTS";
const RESERVE_BYTES: u64 = 4 << 20;

/// Runs the current test again in its own namespaces, where it gets a running super.
fn with_own_mounts(test: fn(&Site)) {
    if let Some(folder) = std::env::var_os(ENTERED) {
        // For statements, the validator would download history while a test measures the traffic.
        let (site, _super) = start_super(folder.as_ref(), "[statements]\nrounds = 0\n");
        return test(&site);
    }
    let Some(mut shell) = in_network_namespace(&["--mount"], "sh -e") else {
        return test_support::skip("a small disk needs the right to create namespaces");
    };

    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("script");
    fs::write(&script, format!("exec \"$TESTS\" --exact {}\n", std::thread::current().name().unwrap())).unwrap();

    shell.env(ENTERED, folder.path()).env("TESTS", std::env::current_exe().unwrap());
    let output = shell.stdin(File::open(script).unwrap()).output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(printed.contains("ok. 1 passed"), "{printed}");
}

fn shell(node: &Site, line: &str) {
    assert!(Command::new("sh").args(["-c", line]).current_dir(&node.folder).status().unwrap().success(), "{line}");
}

fn mount_small_disk(node: &Site) {
    shell(node, "mkdir data && mount -t tmpfs -o size=16m,mode=700 tmpfs data");
}

fn new_validator(site: &Site) -> Site {
    let validator = Site::of_validator(site.folder.parent().unwrap(), "validator", site);
    validator.add_config("[records]\nraw = \"open\"\n");
    validator
}

fn start_validator(site: &Site, validator: &Site) -> Process {
    let running = validator.start();
    site.add_validator(validator);
    seal_record(validator, "first");
    running
}

/// Seals records of 64 KiB.
fn seal_large(validator: &Site, count: usize) {
    let headers = [("content-type", "application/octet-stream")];
    let body = vec![7; 64 << 10];
    for _ in 0..count {
        until("a sealed record", || {
            let answer = request(&validator.api, "POST", "/v1/records?wait=sealed", &headers, &body).ok()?;
            (answer.status == 201).then_some(())
        });
    }
}

fn wait_for_status(node: &Site, what: &str, is_reached: impl Fn(&Value) -> bool) -> Value {
    until(what, || try_get(&node.api, "/v1/status").filter(&is_reached))
}

fn wait_until_current(follower: &Site, validator: &Site) {
    wait_for_status(follower, "the newest records", |status| {
        let last = &get(&validator.api, "/v1/status")["last_sequence"];
        status["last_sequence"] == *last && status["records_incomplete"].is_null()
    });
}

/// The traffic of all nodes.
fn loopback_bytes() -> u64 {
    let devices = fs::read_to_string("/proc/net/dev").unwrap();
    devices.split_once("lo:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap()
}

#[test]
fn a_follower_warns_when_a_full_disk_costs_its_records() {
    with_own_mounts(|site| {
        let _validator = start_validator(site, &new_validator(site));
        let home = Site::of_follower(site.folder.parent().unwrap(), "home", site);
        mount_small_disk(&home);
        shell(&home, "echo old >data/records.redb.damaged; cat /dev/zero >data/photos || true");

        let running = home.start();
        let line = running.wait_for_line("the deletion", |line| line.contains("deleted all stored records"));
        assert!(line.contains("WARN") && line.contains("the disk is full"), "{line}");
    });
}

#[test]
fn a_follower_earns_on_a_full_or_read_only_disk() {
    with_own_mounts(|site| {
        for (name, fault) in [("full", "cat /dev/zero >data/photos || true"), ("worn", "mount -o remount,bind,ro data")]
        {
            let home = Site::of_follower(site.folder.parent().unwrap(), name, site);
            mount_small_disk(&home);
            shell(&home, fault);

            let _running = home.start();
            wait_until_paid(&site.api, name);
            assert!(home.run_ok(&["status"]).contains("for records"));
        }
    });
}

#[test]
fn a_validator_with_a_low_disk_raises_an_alert_and_deletes_nothing() {
    with_own_mounts(|site| {
        let validator = new_validator(site);
        mount_small_disk(&validator);
        let _validator = start_validator(site, &validator);
        let has_alert = |status: &Value| status["alerts"].to_string().contains("validator_disk_low");

        let data = validator.folder.join("data");
        let bytes = Space::of(&data).unwrap().free_bytes - RESERVE_BYTES / 2;
        fs::write(data.join("photos"), vec![1; bytes as usize]).unwrap();
        seal_large(&validator, 2);
        wait_for_status(site, "the alert", has_alert);
        assert_eq!(get(&validator.api, "/v1/records")["records"][0]["sequence"], 1);

        fs::remove_file(data.join("photos")).unwrap();
        wait_for_status(site, "the end of the alert", |status| !has_alert(status));
    });
}

/// The unit tests of the budget and of the retention have these rules without a real disk.
mod long {
    use super::*;

    #[test]
    fn a_follower_takes_only_its_budget_and_yields_to_its_owner() {
        with_own_mounts(|site| {
            let validator = new_validator(site);
            let _validator = start_validator(site, &validator);
            seal_large(&validator, 256);

            let home = Site::of_follower(site.folder.parent().unwrap(), "home", site);
            mount_small_disk(&home);
            let free_bytes = || Space::of(&home.folder.join("data")).unwrap().free_bytes;

            let before = loopback_bytes();
            let running = home.start();
            wait_until_current(&home, &validator);
            assert!(loopback_bytes() - before < 12 << 20, "the network has 16 MiB");
            assert!(home.run_ok(&["status"]).contains("2 MiB for records, to keep 4 MiB of the disk free"));

            for _ in 0..200 {
                seal_large(&validator, 1);
                assert!(free_bytes() >= RESERVE_BYTES);
            }

            shell(&home, "cat /dev/zero >data/photos || true");
            wait_for_status(&home, "the deletion", |status| {
                status["records_budget_bytes"] == 0 && status["records_kept"].as_u64().is_some_and(|kept| kept <= 1)
            });
            until("the advice", || home.doctor().contains("earns without records").then_some(()));
            seal_large(&validator, 2);
            shell(&home, "rm data/photos");
            wait_until_current(&home, &validator);

            running.stop();
            home.add_config("[records]\nkeep = \"none\"\n");
            let _running = home.start();
            until("the whole disk", || (free_bytes() > (16 << 20) - 100_000).then_some(()));
        });
    }
}
