//! A backup has the sealed records, and brings everything back after the loss of every machine.

use cluster::kit::{free_address, last_round, repository_file, run_ok, wait_for_round, wait_until_paid_again};
use rustix::process::Signal;

use super::*;

/// The numbers of the backups in a folder.
fn numbers(folder: &Path) -> Vec<u64> {
    let names = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut numbers: Vec<u64> = names.filter_map(|name| name.split('-').next()?.parse().ok()).collect();
    numbers.sort_unstable();
    numbers
}

fn back_up(site: &Site, arguments: &str) -> Value {
    site.run_ok(&words(&format!("cluster backup {arguments} --output json"))).parse().unwrap()
}

/// The commands of the manual for the loss of every machine, without the program's name.
fn commands_of_the_manual() -> Vec<String> {
    let page = fs::read_to_string(repository_file("host/docs/restore.md")).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with("If every machine is lost")).unwrap();
    section.lines().filter_map(|line| line.strip_prefix("pingward ")).map(str::to_owned).collect()
}

fn config_alert(site: &Site) -> Option<String> {
    let status = get(&site.api, "/v1/status");
    status["alerts"].as_array()?.iter().find(|alert| alert["code"] == "config_not_loaded").map(Value::to_string)
}

#[test]
fn the_manual_brings_everything_back_after_the_loss_of_every_machine() {
    let safe = tempfile::tempdir().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let component = fs::read(repository_file("plugins/prebuilt/reward-flat.wasm")).unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "[policy.reward]\ncomponent = \"policies/pay.wasm\"\n");
    fs::create_dir(site.folder.join("policies")).unwrap();
    fs::write(site.folder.join("policies/pay.wasm"), &component).unwrap();
    let running = site.start();

    let (old, old_process) = start_validator(folder.path(), "old", &site, "");
    let (_, follower) = start_follower(folder.path(), "follower", &site, "");
    wait_until_paid_again(&site.api, "follower");
    follower.stop();
    wait_for_round(&site.api, last_round(&site.api) + 3);

    // The timer's command runs on two days, and the second run copies only the new record.
    let into_folder = format!("{} --keep 7", safe.path().display());
    let first = ["a", "b"].map(|text| seal_record(&old, text));
    assert_eq!(back_up(&site, &into_folder)["records"], json!({ "saved": 2, "copied": 2, "lacking": 0 }));
    let third = seal_record(&old, "c");
    let backup = back_up(&site, &into_folder);
    assert_eq!(backup["records"], json!({ "saved": 3, "copied": 1, "lacking": 0 }));
    let backup = backup["file"].as_str().unwrap();

    let rewards = get(&site.api, "/v1/rewards")["rewards"].take();
    let active_policy = || get(&site.api, "/v1/policies")["slots"]["reward"]["active"]["digest"].take();
    let policy = active_policy();

    let kept = ["node.key", "node.toml"].map(|name| (name, fs::read(site.folder.join(name)).unwrap()));
    drop((running, old_process));
    fs::remove_dir_all(folder.path()).unwrap();
    fs::create_dir_all(&site.folder).unwrap();
    for (name, bytes) in kept {
        local::files::write_new(&site.folder.join(name), &bytes).unwrap();
    }

    let lines: Vec<String> = commands_of_the_manual().iter().map(|line| line.replace("$BACKUP", backup)).collect();
    let [restore, start, create_token, join, import, confirm, next_backup] = lines.as_slice() else {
        panic!("the aim is five commands, and two for each validator: {lines:?}");
    };

    let restored = site.run_ok(&words(restore));
    assert!(
        restored.contains("3 sealed records") && restored.contains(&format!("record import {backup}")),
        "{restored}"
    );
    assert!(restored.contains("copy the backup"), "{restored}");
    assert_eq!(restored.lines().nth_back(1), Some("next, start this super:"), "{restored}");
    let running = Process::start("super-1", &site.folder, &words(start));
    until("the restored super", || run(&site.folder, &["health"]).status.success().then_some(()));

    let _validators = ["validator-1", "validator-2"].map(|name| {
        let token = site.run_ok(&words(create_token));
        let line = join.replace("TOKEN", token.trim()).replace("validator-1", name);
        let line = format!("{line} --rest {} --grpc {}", free_address(), free_address());
        let process = Process::start(name, folder.path(), &words(&line));
        process.wait_for_line("its connection", |line| line.contains("connected to a super"));
        process
    });

    // The import is safe to repeat, and the validator may still be opening its stores.
    until("the import", || run(folder.path(), &words(import)).status.success().then_some(()));
    wait_for_copies(&site, 3);
    site.run_ok(&words(&format!("{confirm} --yes")));
    assert!(site.run_ok(&words(next_backup)).contains("it has 3 of 3 sealed records"));

    assert_eq!((get(&site.api, "/v1/rewards")["rewards"].take(), active_policy()), (rewards, policy));
    let second = folder.path().join("validator-2");
    let listed: Value = run_ok(&second, &words("record list --config node.toml --output json")).parse().unwrap();
    assert_eq!(digests(&listed), [&first[0], &first[1], &third]);
    let exported = run_ok(&second, &words("record watch --after 0 --once --config node.toml --output json"));
    assert!(verify(&site, &exported, &[]).starts_with("valid: 3 records"));

    // A single file has all records too, and an audit reads it.
    let again = run_ok(&second, &["record", "import", site.folder.join("restored.backup").to_str().unwrap()]);
    assert_eq!(again, "imported 0 records; the node had 3 already\n");
    site.run_ok(&words("audit restored.backup"));

    let alert = until("the alert", || config_alert(&site));
    assert!(alert.contains("`pingward policy restore-file reward`"), "{alert}");
    site.run_ok(&words("policy restore-file reward"));
    assert_eq!(fs::read(site.folder.join("policies/pay.wasm")).unwrap(), component);
    assert!(run_err(&site.folder, &words("policy restore-file reward")).1.contains("exists already"));
    running.signal(Signal::HUP);
    until("the end of the alert", || config_alert(&site).is_none().then_some(()));
}

#[test]
fn a_gap_is_loud_and_costs_no_older_backup() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (validator, process) = start_validator(folder.path(), "validator", &site, "");
    let backups = site.folder.join("backups");
    seal_record(&validator, "saved");
    back_up(&site, "backups --keep 1");

    let piped = run(&site.folder, &words("cluster backup -")).stdout;
    fs::write(site.folder.join("lab.backup"), &piped).unwrap();
    let import = |file: &str| format!("record import ../super-1/{file}");
    assert_eq!(validator.run_ok(&words(&import("lab.backup"))), "imported 0 records; the node had 1 already\n");
    assert!(run_err(&validator.folder, &words(&import("backups"))).1.contains("this is a folder"));
    assert!(run_err(&site.folder, &words(&import("lab.backup"))).1.contains("this node is a super"));

    seal_record(&validator, "unreachable");
    process.kill();
    for (arguments, lacking, left) in [
        ("backups --keep 1", "sequences 2\n", [1, 2]),
        ("backups --keep 1", "sequences 2\n", [1, 3]),
        ("lab.backup --force", "sequences 1 to 2\n", [1, 3]),
    ] {
        let (code, error) = run_err(&site.folder, &words(&format!("cluster backup {arguments}")));
        assert!(code == 1 && error.contains(lacking) && error.contains("validator: "), "{error}");
        assert_eq!(numbers(&backups), left);
    }
    let repeated = run(&site.folder, &words("cluster backup lab.backup --force"));
    assert!(String::from_utf8_lossy(&repeated.stdout).contains("must not replace"), "{repeated:?}");
    assert_eq!(fs::read(site.folder.join("lab.backup")).unwrap(), piped);
    assert!(site.folder.join("lab.backup.incomplete").exists());
    assert_eq!(back_up(&site, "bare.backup --no-records")["records"]["lacking"], 2);

    // A record that is given up is no gap.
    fs::remove_dir_all(validator.folder.join("data")).unwrap();
    let _empty = validator.start();
    wait_for(&site, "/v1/validators", "/copies/lost", &json!(2));
    let (code, error) = run_err(&validator.folder, &words(&import("bare.backup")));
    assert!(code == 1 && error.contains("sequences 1 to 2: the backup lacks them"), "{error}");
    validator.run_ok(&words(&import("lab.backup")));
    wait_for(&site, "/v1/validators", "/copies/lost", &json!(1));
    site.run_ok(&words("record accept-loss --reason gone"));

    let complete = back_up(&site, "backups --keep 1");
    assert_eq!(complete["records"], json!({ "saved": 1, "copied": 0, "lacking": 0 }));
    assert_eq!(numbers(&backups), [4]);

    running.stop();
    fs::remove_dir_all(backups.join("records")).unwrap();
    let output = run(&site.folder, &["cluster", "restore", complete["file"].as_str().unwrap(), "--replace"]);
    let notes = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() && notes.contains("the backup lacks 1 sealed record"), "{notes}");
}

#[test]
fn records_that_a_limit_has_just_deleted_are_no_gap() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let (validator, _process) = start_validator(folder.path(), "small", &site, "[records]\nkeep_bytes = 1\n");

    // The leader logs the first deletion at once, and the second one a minute later.
    seal_record(&validator, "a");
    seal_record(&validator, "b");
    until("the logged deletion", || {
        let (keys, _) = trust::open_directory(site.run_ok(&words("validators keys")).as_bytes()).unwrap();
        (!keys.validators.given_up.is_empty()).then_some(())
    });
    seal_record(&validator, "c");
    wait_for(&site, "/v1/validators", "/copies/given_up_ranges/0/last", &json!(2));

    assert_eq!(back_up(&site, "lab.backup")["records"], json!({ "saved": 1, "copied": 1, "lacking": 0 }));
    let imported = validator.run_ok(&words("record import ../super-1/lab.backup"));
    assert_eq!(imported, "imported 0 records; the node had 1 already\n");
}
