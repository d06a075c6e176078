//! Backs up a cluster to a file and restores it, also on another super.

use std::io::read_to_string;

use cluster::kit::strikes::{LENIENT, assert_no_strike};
use cluster::kit::{
    Process, Site, get, last_round, run, run_err, run_ok, seal_record, send_request, start_super, stretched, until,
    wait_for_round, wait_until_paid, wait_until_paid_again,
};
use serde_json::Value;

fn json(site: &Site, arguments: &[&str]) -> Value {
    serde_json::from_str(&site.run_ok(&[arguments, &["--output", "json"]].concat())).unwrap()
}

#[test]
fn another_super_restores_a_backup() {
    let folder = tempfile::tempdir().unwrap();
    let old = Site::of_super(folder.path(), "super-1", 500, "");
    let follower = Site::of_follower(folder.path(), "follower-1", &old);
    let (super_1, node) = (old.start(), follower.start());
    until("the follower to earn points", || {
        let rewards = get(&old.api, "/v1/rewards");
        rewards["rewards"].as_array()?.first()?["earned"].as_i64().filter(|earned| *earned > 0)
    });
    // Stop the follower, so that points stay the same and can be compared.
    let (status, _) = node.stop();
    assert!(status.success());
    wait_for_round(&old.api, get(&old.api, "/v1/status")["round"].as_u64().unwrap() + 3);

    let members = json(&old, &["cluster", "members"]);
    assert_eq!(members["members"][0]["name"], "super-1");
    let table = old.run_ok(&["cluster", "members", "--read", "local"]);
    assert!(table.contains("voter") && table.contains(&old.grpc), "{table}");
    let key = members["members"][0]["node"].as_str().unwrap().to_string();
    let (code, text) = run_err(&old.folder, &["cluster", "remove", &key[..8], "--yes"]);
    assert!(code == 1 && text.contains("[quorum]") && text.contains("0 of 0 voters"), "{code}: {text}");
    let (code, text) = run_err(&old.folder, &["cluster", "promote", "super-1"]);
    assert!(code == 1 && text.contains("[already_member]"), "{code}: {text}");
    let (code, text) = run_err(&old.folder, &["cluster", "add", "127.0.0.1:7001"]);
    assert!(code == 2 && text.contains("@host:port"), "{code}: {text}");

    old.run_ok(&["cluster", "set", "guardrails.probation_rounds", "7", "--reason", "a test"]);
    let backup = json(&old, &["cluster", "backup", "lab.backup"]);
    assert_eq!(backup["cluster"], get(&old.api, "/v1/status")["cluster"]);
    let file = old.folder.join("lab.backup");
    let bytes = std::fs::read(&file).unwrap();
    assert_eq!(backup["bytes"].as_u64(), Some(bytes.len() as u64));
    let (code, text) = run_err(&old.folder, &["cluster", "backup", "lab.backup"]);
    assert!(code == 1 && text.contains("--force"), "{code}: {text}");
    assert_eq!(std::fs::read(&file).unwrap(), bytes, "the file was changed");
    old.run_ok(&["cluster", "backup", "lab.backup", "--force"]);
    let beside: Vec<_> = std::fs::read_dir(&old.folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(beside.iter().filter(|name| name.to_string_lossy().starts_with("lab.backup")).count(), 1, "{beside:?}");

    let rewards = get(&old.api, "/v1/rewards");
    let cluster = get(&old.api, "/v1/status")["cluster"].clone();
    super_1.stop();

    // The config file differs from the backup. The settings of the backup apply.
    let other = "[policy.reward]\ncomponent = \"builtin:reward-flat\"\nconfig = { points_per_round = 25 }\n";
    let new = Site::of_super(folder.path(), "super-2", 700, other);
    let file = file.to_str().unwrap();
    let restored = json(&new, &["cluster", "restore", file]);
    assert_eq!(restored["from"], cluster);
    let again = run_err(&new.folder, &["cluster", "restore", file]);
    assert!(again.0 == 1 && again.1.contains("already contains a cluster"), "{}", again.1);
    assert!(again.1.contains("--replace") && again.1.contains("--previous"), "{}", again.1);
    let super_2 = new.start();
    let status = get(&new.api, "/v1/status");
    assert_eq!((&status["cluster"], &status["name"]), (&restored["cluster"], &"super-2".into()));
    assert_ne!(status["cluster"], cluster);
    assert_eq!(get(&new.api, "/v1/rewards"), rewards);
    wait_for_round(&new.api, restored["round"].as_u64().unwrap() + 3);
    let settings = get(&new.api, "/v1/settings");
    assert_eq!(settings["settings"]["guardrails.probation_rounds"], 7, "{settings}");
    assert_eq!((&settings["settings"]["round.interval_ms"], &settings["next"]), (&stretched(500).into(), &Value::Null));
    super_2.wait_for_line("the settings that differ", |line| {
        line.contains("config file differs")
            && line.contains(&format!("pingward cluster set round.interval_ms {}", stretched(700)))
    });
    super_2.wait_for_line("which policy applies", |line| line.contains("policy stage reward builtin:reward-flat"));
    assert!(get(&new.api, "/v1/policies").to_string().contains("\"points_per_round\":10"));
    // This super has another key than the old one. A follower accepts the new key only if its config names it.
    let pinned = format!("{}@{}", restored["node"].as_str().unwrap(), new.grpc);
    follower.edit_config(&old.grpc, &pinned);
    let _node = follower.start();
    let before = rewards["rewards"][0]["earned"].as_i64().unwrap();
    until("the follower to earn more points", || {
        let rewards = get(&new.api, "/v1/rewards");
        rewards["rewards"].as_array()?.first()?["earned"].as_i64().filter(|earned| *earned > before)
    });
    // Operator commands work through the admin socket of the new super.
    let listed = run_ok(&new.folder, &["cluster", "members", "--output", "json"]);
    assert!(listed.contains("super-2"), "{listed}");
    assert_eq!(json(&new, &["audit"])["result"], "confirmed", "history continues through the restore");
    let mut flipped = bytes;
    flipped[1_000] ^= 1;
    std::fs::write(new.folder.join("flipped.backup"), flipped).unwrap();
    let (code, text) = run_err(&new.folder, &["audit", "flipped.backup"]);
    assert!(code == 1 && text.contains("not a complete backup"), "{code}: {text}");
    drop(super_2);
}

#[test]
fn nodes_return_automatically_after_a_restore_without_strikes() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), "");
    let followers: Vec<Site> =
        (1..=3).map(|n| Site::of_follower(folder.path(), &format!("follower-{n}"), &site)).collect();
    let mut running: Vec<Process> = followers.iter().map(Site::start).collect();
    let validators: Vec<Site> =
        (1..=2).map(|n| Site::of_validator(folder.path(), &format!("validator-{n}"), &site)).collect();
    let _validators: Vec<Process> = validators.iter().map(Site::start).collect();
    validators.iter().for_each(|validator| site.add_validator(validator));
    let old_record = seal_record(&followers[0], "before");
    until("the follower to store it", || {
        let stored = get(&followers[0].api, "/v1/records");
        stored["records"].as_array()?.iter().any(|record| record["digest"] == old_record.as_str()).then_some(())
    });
    let old_cluster = get(&site.api, "/v1/status")["cluster"].as_str().unwrap().to_owned();
    for follower in &followers {
        wait_until_paid(&site.api, &follower.name);
    }
    let before = last_round(&site.api);
    site.run_ok(&["cluster", "backup", "lab.backup"]);

    // Follow the procedure in `host/docs/restore.md`. One follower is down during the restore.
    process.stop();
    running.remove(2).kill();
    let token = std::fs::read_to_string(followers[0].folder.join("data/admin.token")).unwrap();
    let authorization = format!("Bearer {}", token.trim());
    let waiting_author =
        send_request(&followers[0].api, "POST", "/v1/records", &[("authorization", &authorization)], b"meanwhile")
            .unwrap();
    std::fs::rename(site.folder.join("data"), site.folder.join("data.old")).unwrap();
    site.run_ok(&["cluster", "restore", "lab.backup"]);
    let _process = site.start();
    let restored = last_round(&site.api);
    running[0].wait_for_line("that it restarts", |line| line.contains("restored from a backup; restarting to join it"));
    running[0].wait_for_line("that it is attached", |line| line.contains("attached") && !line.contains(&old_cluster));
    let answer = read_to_string(waiting_author).unwrap();
    assert!(answer.contains(" 503 ") || answer.contains("wrong_cluster"), "{answer}");
    for follower in &followers[..2] {
        wait_until_paid_again(&site.api, &follower.name);
    }
    // If absence counted, the third follower would be banned after these rounds.
    wait_for_round(&site.api, restored + 10);
    let _third = followers[2].start();
    wait_until_paid_again(&site.api, "follower-3");
    for follower in &followers {
        assert_no_strike(&site.api, &follower.name, before..);
    }

    // Records sealed before the restore are still available with valid proofs.
    let write_keys = |name: &str| {
        std::fs::write(site.folder.join(name), run_ok(&site.folder, &["validators", "keys", "--api", &site.api]))
            .unwrap();
    };
    validators.iter().for_each(|validator| site.add_validator(validator));
    let new_record = seal_record(&followers[0], "after");
    write_keys("keys.json");
    for (at, digest) in [(&followers[0], &old_record), (&validators[0], &old_record), (&followers[0], &new_record)] {
        let record = until("the record", || {
            let output = run(&at.folder, &["record", "get", digest, "--api", &at.api, "--output", "json"]);
            output.status.success().then_some(output.stdout)
        });
        std::fs::write(site.folder.join("record.json"), record).unwrap();
        let stdout = run_ok(&site.folder, &["verify", "record.json", "--keys", "keys.json"]);
        assert!(stdout.contains("valid"), "{stdout}");
    }
    let listed = run_ok(&site.folder, &["record", "list", "--cluster", &old_cluster, "--api", &followers[0].api]);
    assert!(listed.contains(&old_record) && !listed.contains(&new_record), "{listed}");
}

#[test]
fn an_older_backup_pays_no_month_twice_and_keeps_the_network_closed() {
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), LENIENT);
    let follower = Site::of_follower(folder.path(), "follower-1", &site);
    let node = follower.start();
    wait_until_paid_again(&site.api, "follower-1");
    site.run_ok(&["cluster", "backup", "lab.backup"]);
    let as_owner = |arguments: &[&str]| {
        follower.run_ok(&[&["owner"], arguments, &["--owner-key", "owner.key", "--api", &site.api]].concat())
    };
    follower.run_ok(&["key", "new", "owner.key"]);
    as_owner(&["set", "--key", "node.key", "--yes"]);
    as_owner(&["payout-address", "account-1", "--node", "follower-1"]);
    as_owner(&["replace-key", "follower-1", "--new-key", "new.key", "--yes"]);
    wait_for_round(&site.api, last_round(&site.api) + 2);
    node.kill();
    site.run_ok(&["cluster", "set", "cluster.admission", "invited", "--reason", "a test", "--yes"]);
    site.run_ok(&["payout", "close", "march", "--after", "none", "--yes"]);
    let rows = get(&site.api, "/v1/payouts/march/rows")["rows"].clone();
    let earnings = || json(&site, &["earnings", "follower-1", "--api", &site.api]).to_string();

    // After a crash, only the log has the last changes.
    process.kill();
    std::fs::rename(site.folder.join("data"), site.folder.join("data.old")).unwrap();
    let (code, text) = run_err(&site.folder, &["cluster", "restore", "lab.backup", "--previous", "none"]);
    assert!(code == 1 && text.contains("--no-previous"), "{code}: {text}");
    site.run_ok(&["cluster", "restore", "lab.backup"]);
    let _process = site.start();
    wait_for_round(&site.api, last_round(&site.api) + 2);
    assert_eq!(get(&site.api, "/v1/payouts/march/rows")["rows"], rows);
    assert_eq!(get(&site.api, "/v1/settings")["settings"]["cluster.admission"], "invited");
    let member = &get(&site.api, "/v1/rewards")["rewards"][0];
    assert_eq!((&member["node"], &member["earned"]), (&rows[0]["node"], &0.into()));
    assert!(earnings().contains("march"), "{}", earnings());

    let (code, text) = run_err(&site.folder, &["payout", "close", "april", "--after", "march", "--yes"]);
    assert!(code == 1 && text.contains("cluster confirm-restore"), "{code}: {text}");
    let listed = site.run_ok(&["cluster", "confirm-restore", "--dry-run"]);
    for line in ["payouts (1):\n    march: ", "key replacements (1)", "cluster.admission = invited", "is not confirmed"]
    {
        assert!(listed.contains(line), "{listed}");
    }
    assert!(site.run_ok(&["cluster", "confirm-restore", "--yes"]).contains("confirmed the restore"));
    let again = site.run_ok(&["cluster", "confirm-restore", "--dry-run"]);
    assert!(again.contains("payouts (1):\n    march: ") && again.contains("has confirmed"), "{again}");
    std::fs::rename(follower.folder.join("new.key"), follower.folder.join("node.key")).unwrap();
    let _node = follower.start();
    wait_until_paid_again(&site.api, "follower-1");
    site.run_ok(&["payout", "close", "april", "--after", "march", "--yes"]);
    let audit = json(&site, &["audit"]);
    assert_eq!((&audit["result"], &audit["payouts"], &audit["restores"]), (&"confirmed".into(), &2.into(), &1.into()));
}

#[test]
fn the_reward_policys_memory_returns_with_the_points() {
    // The policy stores a member's time until that is worth a point, which takes a minute.
    let policy = "[policy.reward]\ncomponent = \"builtin:ripe-atlas\"\nconfig = { credits_per_minute = 1 }\n";
    let folder = tempfile::tempdir().unwrap();
    let (site, process) = start_super(folder.path(), policy);
    let memory = || get(&site.api, "/v1/policies")["slots"]["reward"]["memory"]["present"].take();
    until("the policy", || (memory()["schema"]["name"] == "ripe-atlas/1").then_some(()));
    site.run_ok(&["cluster", "backup", "lab.backup"]);

    let node = Site::of_follower(folder.path(), "follower-1", &site).start();
    until("a stored byte", || (memory()["has_bytes"] == true).then_some(()));
    node.kill();
    process.stop();

    site.run_ok(&["cluster", "restore", "lab.backup", "--replace"]);
    let process = site.start();
    wait_for_round(&site.api, last_round(&site.api) + 1);
    assert_eq!(memory()["has_bytes"], true);

    let listed = site.run_ok(&["cluster", "confirm-restore", "--dry-run"]);
    assert!(listed.contains("reward memory (1):\n    ripe-atlas/1\n"), "{listed}");
    assert!(!listed.contains("credit may be paid again"), "{listed}");
    assert_eq!(json(&site, &["audit"])["result"], "confirmed");

    // After another policy, the backup's one gets its saved memory, which may not fit the points.
    site.run_ok(&["policy", "stage", "reward", "builtin:reward-flat", "--activate", "--accept-warnings"]);
    until("the other policy", || (memory()["schema"]["name"] != "ripe-atlas/1").then_some(()));
    process.stop();
    site.run_ok(&["cluster", "restore", "lab.backup", "--replace"]);
    let _process = site.start();

    let listed = site.run_ok(&["cluster", "confirm-restore", "--dry-run"]);
    assert!(listed.contains("credit may be paid again") && listed.matches("reward memory (").count() == 1, "{listed}");
}

#[test]
fn the_manuals_commands_restore_backups_in_any_order_with_each_point_once() {
    let folder = tempfile::tempdir().unwrap();
    let (site, mut process) = start_super(folder.path(), "");
    site.run_ok(&["cluster", "backup", "empty.backup"]);
    let node = Site::of_follower(folder.path(), "follower-1", &site).start();
    wait_until_paid_again(&site.api, "follower-1");
    site.run_ok(&["cluster", "backup", "old.backup"]);
    wait_until_paid_again(&site.api, "follower-1");
    node.stop();
    wait_for_round(&site.api, last_round(&site.api) + 3);
    site.run_ok(&["cluster", "backup", "new.backup"]);
    let earned = || get(&site.api, "/v1/rewards")["rewards"][0]["earned"].as_i64().unwrap();
    let due = earned();
    for backup in ["old.backup", "new.backup", "empty.backup", "old.backup"] {
        process.stop();
        if backup == "empty.backup" {
            // The folder of the restore before has the points too.
            std::fs::write(site.folder.join("data/super.redb"), "damaged").unwrap();
        }
        let moved = std::process::Command::new("mv").args(["data", "data.old"]).current_dir(&site.folder).status();
        assert!(moved.unwrap().success());
        site.run_ok(&["cluster", "restore", backup]);
        process = site.start();
        assert_eq!(earned(), due, "{backup}");
    }
    assert_eq!(json(&site, &["audit"])["result"], "confirmed");
}

#[test]
fn nodes_follow_repeated_restores_and_a_token_leads_them_to_a_new_super() {
    let folder = tempfile::tempdir().unwrap();
    let (site, mut process) = start_super(folder.path(), "");
    let follower = Site::of_follower(folder.path(), "follower-1", &site);
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let (node, signer) = (follower.start(), validator.start());
    site.add_validator(&validator);
    signer.wait_for_line("its connection", |line| line.contains("connected to a super"));
    wait_until_paid_again(&site.api, "follower-1");
    site.run_ok(&["cluster", "backup", "lab.backup"]);
    let first_token = site.run_ok(&["token", "create", "follower"]);
    for _ in 0..2 {
        process.stop();
        std::fs::remove_dir_all(site.folder.join("data")).unwrap();
        let restored = json(&site, &["cluster", "restore", "lab.backup"]);
        assert_eq!(restored["dropped_validators"][0]["address"], validator.grpc.as_str());
        let cluster = restored["cluster"].as_str().unwrap();
        process = site.start();
        node.wait_for_line("that it is attached", |line| line.contains("attached;") && line.contains(cluster));
        signer.wait_for_line("its restart", |line| line.contains("starting validator") && line.contains(cluster));
    }

    // The follower knows neither the key nor the address of this super.
    node.stop();
    process.stop();
    let other = Site::of_super(folder.path(), "super-2", 500, "");
    let restored = json(&other, &["cluster", "restore", site.folder.join("lab.backup").to_str().unwrap()]);
    let _other = other.start();
    for token in [other.run_ok(&["token", "create", "follower"]), first_token] {
        follower.run_ok(&["join", token.trim(), "--dir", ".", "--no-run"]);
    }
    let (node, cluster) = (follower.start(), restored["cluster"].as_str().unwrap());
    node.wait_for_line("that it is attached", |line| line.contains("attached;") && line.contains(cluster));
}
