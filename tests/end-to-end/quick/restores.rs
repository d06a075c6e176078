//! A restore harms no working group, a rejoin drops no decision, and only real losses of records are reported.

use std::fs;
use std::process::Command;

use cluster::kit::strikes::assert_no_strike;
use cluster::kit::{
    Process, Site, get, if_present, last_round, run, run_err, seal_record, start_followers, start_group, start_super,
    try_get, until, wait_for_round, wait_for_rounds, wait_until_paid_again,
};
use serde_json::Value;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The names and contents of the files in a node's folder and in its data folder.
fn files(site: &Site) -> Vec<(std::path::PathBuf, Option<Vec<u8>>)> {
    let folders = [site.folder.clone(), site.folder.join("data")];
    let entries = folders
        .iter()
        .filter_map(|folder| if_present(fs::read_dir(folder)))
        .flatten()
        .map(|entry| entry.unwrap().path());
    let mut files: Vec<_> =
        entries.map(|path| (path.clone(), path.is_file().then(|| fs::read(&path).unwrap()))).collect();
    files.sort();
    files
}

/// Runs a command that must fail, name the option that overrides, and change no file. Returns its error.
#[track_caller]
fn refusal_without(option: &str, site: &Site, line: &str) -> String {
    let before = files(site);
    let (code, error) = run_err(&site.folder, &words(line));
    assert!(code == 1 && error.contains(option), "{error}");
    run_err(&site.folder, &words(&format!("{line} --yes")));
    assert!(files(site) == before, "{line} has changed a file");
    error
}

#[track_caller]
fn refusal(site: &Site, line: &str) -> String {
    refusal_without("--force", site, line)
}

fn shell(site: &Site, script: &str) {
    assert!(Command::new("sh").args(["-ec", script]).current_dir(&site.folder).status().unwrap().success());
}

#[test]
fn a_working_group_outranks_a_backup() {
    let folder = tempfile::tempdir().unwrap();
    let ([first, _, broken], mut running) = start_group(folder.path(), "");
    first.run_ok(&words("cluster backup ../lab.backup"));

    // Only the data folder names the others. If this super led, they are in an election.
    let config = broken.config();
    broken.edit_config(config.lines().find(|line| line.starts_with("supers = ")).unwrap(), "");
    broken.edit_config("auto_join = true", "");
    running.pop().unwrap().kill();
    assert!(refusal(&broken, "cluster restore --replace --keep-supers").contains("is working"));

    fs::remove_dir_all(broken.folder.join("data")).unwrap();
    assert!(refusal(&broken, "cluster restore ../lab.backup").contains("replace it"));

    // The manual's rehearsal.
    let spare = Site::of_super(folder.path(), "spare", 500, "");
    refusal(&spare, "cluster restore ../lab.backup");
    spare.run_ok(&words("cluster restore ../lab.backup --force"));
    let _spare = spare.start();
    wait_for_rounds(&first.api, 3);

    // Only the config names this group, which was itself restored.
    running.into_iter().for_each(Process::kill);
    broken.write_config(&config.replace(&first.grpc, &spare.grpc));
    assert!(refusal(&broken, "cluster restore ../lab.backup").contains(&spare.grpc));
}

#[test]
fn a_rejoin_names_the_decisions_that_it_would_drop_and_the_way_to_keep_them() {
    let folder = tempfile::tempdir().unwrap();
    let ([first, second, alone], mut running) = start_group(folder.path(), "");
    let (follower, earning) = start_followers(&first, folder.path(), 1).remove(0);
    running.pop().unwrap().kill();
    let receiver = net::keys::NodeKey::from_seed(&[7; 32]).id();
    for line in [
        "claim --yes --amount 5",
        &format!("transfer --amount 2 --to {receiver} --yes"),
        "owner payout-address account-1",
    ] {
        follower.run_ok(&words(&format!("{line} --config node.toml --api {}", first.api)));
    }
    first.run_ok(&words("payout close january --after none --yes"));
    get(&second.api, "/v1/payouts/january");
    // One super has the decisions in its history, and the other one in its log.
    running.pop().unwrap().stop();
    running.pop().unwrap().kill();
    earning.kill();

    let restore = run(&alone.folder, &words("cluster restore --replace --keep-supers"));
    assert!(restore.status.success() && String::from_utf8_lossy(&restore.stderr).contains("did not answer"));
    let restored = alone.start();
    let (_, error) = run_err(&alone.folder, &words("cluster confirm-restore --yes"));
    assert!(error.contains("have not rejoined") && error.contains("super-1") && error.contains("--force"), "{error}");
    alone.run_ok(&words("cluster page --title Restored"));
    for site in [&first, &second] {
        let error = refusal(site, "cluster rejoin");
        for part in ["1 payout", "january", "transfer", "claim", "owner", "--replace --keep-supers --previous DIR"] {
            assert!(error.contains(part), "{error}");
        }
    }
    second.run_ok(&words("cluster rejoin --force"));
    assert!(second.folder.join("data.old/super.redb").exists());

    restored.kill();
    let merged = run(&alone.folder, &words("cluster restore --replace --keep-supers --previous ../super-1/data"));
    let report = String::from_utf8(merged.stderr).unwrap();
    assert!(merged.status.success() && !report.contains("all validators"), "{report}");
    let _restored = alone.start();
    let restored_round = last_round(&alone.api);
    get(&alone.api, "/v1/payouts/january");
    assert_eq!(get(&alone.api, "/v1/page")["title"], "Restored", "only the log had this change");
    for site in [&first, &first, &second] {
        site.run_ok(&words("cluster rejoin"));
    }

    // The follower has been dead since before the restore. If its absence counted, it would have strikes by now.
    wait_for_round(&alone.api, restored_round + 6);
    let _earning = follower.start();
    wait_until_paid_again(&alone.api, "f-1");
    assert_no_strike(&alone.api, "f-1", restored_round + 1..);

    let close = words("payout close february --after january --yes");
    let (_, error) = run_err(&alone.folder, &close);
    assert!(error.contains("confirm-restore"), "{error}");
    alone.run_ok(&words("cluster confirm-restore --yes --force"));
    alone.run_ok(&close);
    assert!(alone.run_ok(&["changes"]).contains("gave up the super super-2"));
    assert!(alone.run_ok(&words("audit --output json")).contains("confirmed"));
}

#[test]
fn a_restore_gives_up_the_payout_of_a_fork_only_with_its_option() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    running.stop();
    shell(&site, "cp -a data copy");

    // Each start begins a term, so the side of the backup gets the longer log.
    for _ in 0..3 {
        let _running = site.start();
        site.run_ok(&words("cluster backup lab.backup --force"));
    }
    shell(&site, "mv data longer; mv copy data");
    let running = site.start();
    site.run_ok(&words("payout close january --after none --yes"));
    running.stop();
    shell(&site, "cp -a data paid");

    for line in ["cluster restore lab.backup --replace", "cluster restore lab.backup --replace --force"] {
        let error = refusal_without("--no-previous", &site, line);
        assert!(error.contains("january") && error.contains("--previous"), "{error}");
    }

    let payouts_after = |line: &str| {
        let restored: Value = serde_json::from_str(&site.run_ok(&words(&format!("{line} --json")))).unwrap();
        restored["contents"]["payouts"].as_u64().unwrap()
    };
    assert_eq!(payouts_after("cluster restore lab.backup --replace --previous data"), 1);
    assert_eq!(payouts_after("cluster restore lab.backup --replace --no-previous"), 0);
    assert_eq!(payouts_after("cluster restore --replace"), 0, "the folder with the payout is rejected");

    // An operator has moved the newer folder aside, and started the old disk.
    shell(&site, "rm -r data*; mv paid data.old; mv longer data");
    let error = refusal_without("--no-previous", &site, "cluster restore --replace");
    assert!(error.contains("january") && error.contains("data.old"), "{error}");
    assert_eq!(payouts_after("cluster restore --replace --previous data.old"), 1);
}

#[test]
fn an_alert_gets_its_end_after_a_restore() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "[notify]\ncommand = ['tee', '-a', 'seen']\n");
    let wait_for_message = |start: &str| {
        let is_wanted = |part: &str| part.starts_with(start) && part.contains("without a connection");
        until(start, || fs::read_to_string(site.folder.join("seen")).ok().filter(|seen| seen.split('"').any(is_wanted)))
    };

    let validator = Site::of_validator(folder.path(), "validator", &site);
    let stopped = validator.start();
    site.add_validator(&validator);
    stopped.kill();
    wait_for_message("alert on");

    running.stop();
    site.run_ok(&words("cluster restore --replace"));
    let _running = [site.start(), validator.start()];
    wait_for_message("resolved on");
}

#[test]
fn after_the_loss_of_all_disks_no_node_says_that_the_records_are_whole() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let validator = Site::of_validator(folder.path(), "validator", &site);
    let lost = validator.start();
    site.add_validator(&validator);
    let digest = seal_record(&validator, "lost");
    site.run_ok(&words("cluster backup lab.backup"));

    drop((running, lost));
    fs::remove_dir_all(site.folder.join("data")).unwrap();
    assert!(run_err(&site.folder, &["run"]).1.contains("pingward cluster restore"));
    assert!(site.doctor().contains("contains no state"));
    site.run_ok(&words("cluster restore lab.backup"));
    let _restored = site.start();

    // The restored cluster has no validators yet.
    let (follower, _follower) = start_followers(&site, folder.path(), 1).remove(0);
    let ask = |line: &str| run_err(&follower.folder, &words(&format!("record {line} --api {}", follower.api))).1;
    assert!(ask("watch --after 0 --once").contains("incomplete"));
    assert!(ask(&format!("get {digest}")).contains("not_ready"));

    let alerts_with = |code: &str| {
        until(code, || Some(try_get(&site.api, "/v1/status")?["alerts"].to_string()).filter(|it| it.contains(code)))
    };
    alerts_with("records_few_copies");
    site.add_validator(&validator);
    assert!(alerts_with("validators_missing").contains("records_few_copies"), "nobody knows what it stores");
}

#[test]
fn a_seal_that_reached_no_validator_is_no_loss() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let validators = ["kept", "wiped"].map(|name| Site::of_validator(folder.path(), name, &site));
    let [kept, wiped] = &validators;
    let [kept_process, wiped_process] = validators.each_ref().map(Site::start);
    validators.iter().for_each(|validator| site.add_validator(validator));
    seal_record(kept, "delivered");

    // A copy of the folder stands for a validator that has signed a batch, and never gets its seal.
    wiped_process.kill();
    fs::write(kept.folder.join("note.txt"), "undelivered").unwrap();
    kept.run_ok(&words("record submit note.txt --wait ordered"));
    until("the batch on the disk", || {
        let search = Command::new("grep").args(words("-rq undelivered data")).current_dir(&kept.folder).status();
        search.unwrap().success().then_some(())
    });
    kept_process.stop();
    assert!(Command::new("cp").args(words("-a data signed")).current_dir(&kept.folder).status().unwrap().success());

    let wait_for_copies = |stored: u64, lost: u64| {
        until("the copies", || {
            let list = try_get(&site.api, "/v1/validators")?;
            let has_all = list["validators"].as_array()?.iter().all(|row| row["records_stored"] == stored);
            (has_all && list["copies"]["lost"] == lost).then_some(())
        });
    };
    let processes = validators.each_ref().map(Site::start);
    wait_for_copies(2, 0);
    seal_record(kept, "acknowledged, and really lost");
    running.kill();
    processes.into_iter().for_each(Process::kill);
    fs::remove_dir_all(wiped.folder.join("data")).unwrap();
    fs::remove_dir_all(kept.folder.join("data")).unwrap();
    fs::rename(kept.folder.join("signed"), kept.folder.join("data")).unwrap();

    for _ in 0..2 {
        site.run_ok(&words("cluster restore --replace"));
    }
    let _super = site.start();
    let _validators = validators.each_ref().map(Site::start);
    wait_for_copies(2, 1);
}
