//! What the commands that read a backup say about other files, and what they show while they work.

use std::process::{Command, Stdio};

use cluster::kit::{program, wait_for_rounds};

use super::*;

/// Runs a line in which `pingward` is the program under test.
fn bash(site: &Site, line: &str) -> std::process::Output {
    let mut command = Command::new("bash");
    command.args(["-c", &line.replace("pingward", "\"$PROGRAM\"")]).env("PROGRAM", program()).env("TERM", "xterm");
    command.current_dir(&site.folder).stdin(Stdio::null()).output().unwrap()
}

#[test]
fn each_reader_says_to_unpack_what_is_no_plain_backup() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let (validator, _process) = start_validator(folder.path(), "validator", &site, "");
    seal_record(&validator, "a");
    fs::write(site.folder.join("export"), export(&validator)).unwrap();
    assert!(bash(&site, "pingward cluster backup - | gzip > lab.gz && truncate -s 1T disk.img").status.success());

    // Nothing could read the image to its end within the limit of processor time.
    let import = "record import --config ../validator/node.toml";
    for reader in ["audit", "cluster restore", import] {
        for input in ["lab.gz", "<(zcat lab.gz)", "- < <(zcat lab.gz)", "- < lab.gz", "disk.img", "/dev/zero"] {
            let output = bash(&site, &format!("ulimit -t 30; pingward {reader} {input}"));
            let error = String::from_utf8(output.stderr).unwrap();
            let is_explained = error.contains("unpack") && error.contains("into a file") && !error.contains("damaged");
            assert!(!output.status.success() && is_explained, "{reader} {input}: {error}");
        }
    }

    for input in ["export", "<(cat export)", "- < <(cat export)"] {
        assert!(bash(&site, &format!("pingward {import} {input}")).status.success(), "{input}");
    }
}

#[test]
fn a_restore_names_the_files_of_its_config_that_are_missing() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    site.run_ok(&words("cluster backup ../lab.backup"));

    let config = "[checks]\nsecret_file = \"check.secret\"\n[notify]\ncommand = [\"./mail.sh\"]\n";
    let spare = Site::of_super(folder.path(), "spare", 500, config);
    fs::write(spare.folder.join("mail.sh"), "").unwrap();
    let output = run(&spare.folder, &words("cluster restore ../lab.backup --force --json"));

    let notes = String::from_utf8(output.stderr).unwrap();
    assert!(notes.contains("check.secret (checks.secret_file) is missing") && !notes.contains("mail.sh"), "{notes}");
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    let keys: Vec<&Value> = result["missing_files"].as_array().unwrap().iter().map(|file| &file["key"]).collect();
    assert_eq!(keys, ["node.key_file", "checks.secret_file"]);
}

#[test]
fn long_work_shows_its_progress_only_in_a_terminal() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let (validator, _process) = start_validator(folder.path(), "validator", &site, "");
    seal_record(&validator, "a");
    wait_for_rounds(&site.api, 2);
    Site::of_super(folder.path(), "spare", 500, "");
    fs::write(site.folder.join("policies.toml"), "[policy.reward]\nconfig = { points_per_round = 11 }\n").unwrap();

    for (line, steps) in [
        ("cluster backup lab.backup --force", &["downloading the state", "records copied"][..]),
        ("record import lab.backup --config ../validator/node.toml", &["checking the records", "records imported"]),
        (
            "cluster restore lab.backup --force --replace --config ../spare/node.toml",
            &["reading the state", "the records"],
        ),
        ("policy apply policies.toml --dry-run", &["previewing the reward policy"]),
    ] {
        let in_terminal = bash(&site, &format!("script -qec 'pingward {line}' /dev/null"));
        let shown = String::from_utf8_lossy(&in_terminal.stdout);
        assert!(in_terminal.status.success() && steps.iter().all(|step| shown.contains(step)), "{line}: {shown}");

        let logged = bash(&site, &format!("pingward {line}"));
        assert!(!String::from_utf8_lossy(&logged.stderr).contains(steps[0]), "{logged:?}");
    }
}
