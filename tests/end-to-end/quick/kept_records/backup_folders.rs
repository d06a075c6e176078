//! A folder of backups repairs its records, counts none of another history, and fits its disk.

use std::path::PathBuf;
use std::process::Command;

use cluster::kit::{in_own_network, wait_for_rounds};
use local::disk_space::Space;

use super::*;

fn shell(folder: &Path, line: &str) {
    assert!(Command::new("sh").args(["-c", line]).current_dir(folder).status().unwrap().success(), "{line}");
}

/// Returns the new file, and its numbers of records.
fn back_up(site: &Site, arguments: &str) -> (String, Value) {
    let mut result: Value = site.run_ok(&words(&format!("cluster backup {arguments} --json"))).parse().unwrap();
    (result["file"].as_str().unwrap().into(), result["records"].take())
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.is_file());
    files.sort();
    files
}

#[track_caller]
fn expect_failure(site: &Site, line: &str, text: &str) {
    let (code, error) = run_err(&site.folder, &words(line));
    assert!(code == 1 && error.contains(text), "{line}: {error}");
}

#[test]
fn every_command_finds_a_damaged_record_and_the_next_run_repairs_it() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let (validator, _process) = start_validator(folder.path(), "validator", &site, "");
    for text in ["first receipt", "second receipt", "third receipt"] {
        seal_record(&validator, text);
    }
    wait_for_rounds(&site.api, 2);
    let (older, _) = back_up(&site, "../backups --keep 7");
    let (bare, _) = back_up(&site, "bare.backup --no-records");
    assert!(site.run_ok(&["audit", &bare]).contains("0 of 3 are intact; the backup was made without records"));

    shell(folder.path(), "LC_ALL=C sed -i s/second.receipt/second_receipt/ backups/records/*");
    let spare = Site::of_super(folder.path(), "spare", 500, "");
    let restored = run(&spare.folder, &["cluster", "restore", &older, "--force"]);
    let notes = String::from_utf8(restored.stderr).unwrap();
    assert!(restored.status.success() && notes.contains("lacks 1 sealed record: sequences 2"), "{notes}");
    expect_failure(&site, &format!("audit {older}"), "lacks 1 sealed record: sequences 2");
    expect_failure(&validator, &format!("record import {older}"), "sequences 2: the backup lacks them");

    assert_eq!(back_up(&site, "../backups --keep 7").1, json!({ "saved": 3, "copied": 1, "lacking": 0 }));
    assert!(site.run_ok(&["audit", &older]).contains("3 of 3 are intact"));
    let next = run(&site.folder, &words("cluster backup ../backups --keep 7"));
    assert!(next.status.success() && next.stderr.is_empty(), "the damaged bytes are gone: {next:?}");

    fs::copy(site.folder.join(&older), site.folder.join("alone.backup")).unwrap();
    expect_failure(&site, "audit alone.backup", "lacks 3 sealed records");

    let [oldest, _, newest] = files_in(&folder.path().join("backups")).try_into().unwrap();
    let mut bytes = fs::read(&newest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&newest, bytes).unwrap();
    back_up(&site, "../backups --keep 3");
    assert!(oldest.exists() && !newest.exists(), "a damaged backup goes first");
}

/// The restored state has no root of any batch, so only the validator and the fingerprints can tell the histories apart.
#[test]
fn another_history_is_found_without_the_roots_of_the_state() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (validator, process) = start_validator(folder.path(), "validator", &site, "");
    let restart = |nodes: [Process; 2], line: &str| {
        nodes.into_iter().for_each(|node| drop(node.stop()));
        shell(folder.path(), &format!("for node in super-1 validator; do {line}; done"));
        [site.start(), validator.start()]
    };

    seal_record(&validator, "common");
    let nodes = restart([running, process], "cp -a $node/data $node/snapshot");
    seal_record(&validator, "lost");
    wait_for_rounds(&site.api, 2);
    let (lost, _) = back_up(&site, "../backups --keep 1");

    let [running, process] = restart(nodes, "rm -r $node/data; mv $node/snapshot $node/data");
    expect_failure(&site, "cluster backup ../backups --keep 1 --read local", "this super's own state lacks");
    for options in ["", " --no-records", " --read local"] {
        expect_failure(&site, &format!("cluster backup ../backups --keep 1{options}"), "move the folder away");
    }
    fs::remove_file(files_in(&folder.path().join("backups")).pop().unwrap()).unwrap();
    seal_record(&validator, "real");
    running.stop();
    site.run_ok(&words("cluster restore --replace"));
    let _running = site.start();
    wait_for_copies(&site, 2);
    wait_for_rounds(&site.api, 2);

    process.stop();
    expect_failure(&site, "cluster backup ../backups --keep 1", "could not be compared");
    let (bare, _) = back_up(&site, "../backups --keep 1 --no-records");
    fs::remove_file(site.folder.join(bare)).unwrap();
    let _process = validator.start();
    wait_for_copies(&site, 2);
    for _ in 0..2 {
        expect_failure(&site, "cluster backup ../backups --keep 1", "move the folder away");
    }

    let files = files_in(&folder.path().join("backups"));
    assert_eq!(files.len(), 3, "only the first state of the new history is replaced: {files:?}");
    site.run_ok(&["audit", &lost]);
    expect_failure(&site, &format!("audit {}", files[1].display()), "could not compare");
    expect_failure(&site, &format!("audit {}", files[2].display()), "other records under the same numbers");
    expect_failure(&validator, &format!("record import {}", files[2].display()), "the backup lacks them");

    shell(folder.path(), "mv backups old");
    let (real, records) = back_up(&site, "../backups --keep 1");
    assert_eq!(records, json!({ "saved": 2, "copied": 2, "lacking": 0 }));
    site.run_ok(&["audit", &real]);

    shell(folder.path(), "rm backups/records/* && cp old/records/* backups/records");
    expect_failure(&site, &format!("audit {real}"), "other records under the same numbers");
}

#[test]
fn new_records_are_copied_while_the_restored_ones_wait_for_their_import() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (old, process) = start_validator(folder.path(), "old", &site, "");
    seal_record(&old, "before");
    let (restored, _) = back_up(&site, "../backups --keep 7");
    drop((running, process));
    fs::remove_dir_all(site.folder.join("data")).unwrap();

    site.run_ok(&["cluster", "restore", &restored]);
    let _running = site.start();
    let (new, _process) = start_validator(folder.path(), "new", &site, "");
    seal_record(&new, "after");
    let output = run(&site.folder, &words("cluster backup ../backups --keep 7"));
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(said.contains("has copied 1") && said.contains("record import") && !said.contains("accept-loss"), "{said}");

    new.run_ok(&["record", "import", &restored]);
    assert_eq!(back_up(&site, "../backups --keep 7").1, json!({ "saved": 2, "copied": 0, "lacking": 0 }));
}

#[test]
fn a_local_read_from_before_the_first_record_deletes_nothing_and_stops_no_later_run() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    running.stop();
    shell(&site.folder, "cp -a data early");
    let running = site.start();
    let (validator, process) = start_validator(folder.path(), "validator", &site, "");
    seal_record(&validator, "a");
    let (complete, _) = back_up(&site, "backups --keep 1");
    process.stop();
    running.stop();

    shell(&site.folder, "mv data current && mv early data");
    let running = site.start();
    for _ in 0..2 {
        expect_failure(&site, "cluster backup backups --keep 1 --read local", "this super's own state lacks");
    }
    assert!(site.folder.join(complete).exists() && files_in(&site.folder.join("backups")).len() == 2);
    running.stop();

    shell(&site.folder, "rm -r data && mv current data");
    let _running = site.start();
    assert_eq!(back_up(&site, "backups --keep 1").1["saved"], 1);
}

#[test]
fn only_the_disk_of_the_node_keeps_a_reserve() {
    in_own_network("", || {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        shell(root, "mkdir own other unsized && mount -t ramfs none unsized");
        shell(root, "for disk in own other; do mount -t tmpfs -o size=64m tmpfs $disk; done");
        let (site, _running) = start_super(&root.join("own"), "");
        let (validator, _process) = start_validator(root, "validator", &site, "");
        seal_record(&validator, "a");

        // The reserve of these disks would be 16 MiB.
        let leave_mib = |disk: &str, mib: u64| {
            let bytes = Space::of(&root.join(disk)).unwrap().free_bytes - (mib << 20);
            shell(root, &format!("head -c {bytes} /dev/zero >> {disk}/filler"));
        };
        leave_mib("other", 4);
        for disk in ["other", "unsized"] {
            assert_eq!(back_up(&site, &format!("../../{disk}/backups --keep 1")).1["saved"], 1, "{disk}");
        }

        leave_mib("own", 14);
        expect_failure(&site, "cluster backup ../backups --keep 1", "a reserve of 16 MiB");
        let saved = files_in(&root.join("own/backups"));
        assert_eq!(saved.len(), 1, "the state is saved");

        leave_mib("own", 6);
        expect_failure(&site, "cluster backup ../backups --keep 1", "no backup was saved");
        assert_eq!(files_in(&root.join("own/backups")), saved);

        fs::remove_file(root.join("own/filler")).unwrap();
        assert_eq!(back_up(&site, "../backups --keep 1").1["saved"], 1);
    });
}
