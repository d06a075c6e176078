//! An import stores all that it can prove, and lists the rest.

use std::process::Command;

use api::directory::Directory;
use api::records::{CertificateView, signature_text};
use cluster::kit::program;
use kernel::base::envelope::ATTESTATION_TYPE;
use kernel::model::records::{Attestation, Record};

use super::*;

/// Runs a command that must fail, and returns its output and its error.
#[track_caller]
fn fail(node: &Site, command: &str) -> (String, String) {
    let output = run(&node.folder, &words(command));
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

fn lose_data(node: &Site, process: Process) {
    process.kill();
    fs::remove_dir_all(node.folder.join("data")).unwrap();
}

#[test]
fn saved_keys_prove_the_sets_that_a_backup_lacks() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (one, one_process) = start_validator(folder.path(), "one", &site, "");
    let keys = || site.run_ok(&["validators", "keys", "--api", &site.api]);
    seal_record(&one, "first set");
    site.run_ok(&words("cluster backup lab.backup"));

    let (two, two_process) = start_validator(folder.path(), "two", &site, "");
    seal_record(&one, "second set");
    fs::write(one.folder.join("keys.json"), keys()).unwrap();
    fs::write(one.folder.join("early.jsonl"), export(&one)).unwrap();

    // The last keys come from a super that the backup does not know.
    site.run_ok(&words("validators remove two"));
    seal_record(&one, "third set");
    fs::write(one.folder.join("all.jsonl"), export(&one)).unwrap();
    let (last, _) = trust::open_directory(keys().as_bytes()).unwrap();
    let foreign = Directory { cluster: format!("lab#{}", "01".repeat(16)), ..last.clone() };
    for (name, directory) in [("last.json", last), ("foreign.json", foreign)] {
        let envelope = NodeKey::from_seed(&[7; 32]).sign_directory(&directory);
        fs::write(folder.path().join(name), json!(envelope).to_string()).unwrap();
    }

    lose_data(&site, running);
    lose_data(&one, one_process);
    lose_data(&two, two_process);
    site.run_ok(&words("cluster restore lab.backup"));
    let _running = [site.start(), one.start(), two.start()];
    site.add_validator(&one);
    site.add_validator(&two);
    seal_record(&one, "restored");

    let (output, error) = fail(&one, "record import early.jsonl --keys ../last.json");
    assert_eq!(output, "imported 1 record\n");
    assert!(error.contains("sequences 2: the node does not know the set") && error.contains("on a super"), "{error}");
    let output = one.run_ok(&words("record import early.jsonl --keys keys.json"));
    assert_eq!(output, "imported 1 record; the node had 1 already\n");

    assert!(fail(&site, "record import --keys ../foreign.json").1.contains("no earlier incarnation"));
    assert!(site.run_ok(&words("record import --keys ../last.json")).starts_with("imported 1 new set"));
    assert!(get(&site.api, "/v1/changes").to_string().contains("imported sets of validators"));
    let output = one.run_ok(&words("record import all.jsonl --keys ../last.json"));
    assert_eq!(output, "imported 1 record; the node had 2 already\n");

    wait_for_copies(&site, 4);
    let (follower, _follower) = start_follower(folder.path(), "follower", &site, "");
    wait_until_complete(&follower, 4);
    let valid = verify(&site, &export(&follower), &[]);
    assert!(valid.starts_with("valid: 4 records") && valid.ends_with("gaps: none\n"), "{valid}");
}

#[test]
fn verify_and_import_continue_past_damage_and_name_what_is_missing() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (node, process) = start_validator(folder.path(), "node", &site, "");
    let sealed = ["a", "b", "c", "d", "e", "f"].map(|text| seal_record(&node, &text.repeat(60_000)));
    let lines: Vec<Value> = export(&node).lines().map(|line| line.parse().unwrap()).collect();
    let [a, b, c, d, e, f] = &lines[..] else { panic!("{} lines", lines.len()) };

    let partial = format!("{a}\n{d}\n");
    let expected =
        "sequences: 1 to 4\ngaps: 2 to 3 (2 records)\nalso sealed, but not in the file: 5 to 6 (2 records)\n";
    assert!(verify(&site, &partial, &[]).ends_with(expected));
    let answer: Value = verify(&site, &partial, &["--json"]).parse().unwrap();
    assert_eq!((&answer["valid"], &answer["records"]), (&json!(2), &json!([sealed[0], sealed[3]])));
    assert!(answer["seen_by_ms"][&sealed[3]].is_u64() && answer["gaps"][0]["last"] == 3, "{answer}");

    // Line 2 is torn, and the next export follows. Record 4 has the place of another, and 5 is signed by a stranger.
    let misplaced = json!({ "place": c["place"], "record": d["record"] });
    let damaged = format!("{a}\n{}{c}\n{misplaced}\n{}\n{f}\n{a}\n", &b.to_string()[..300], signed_by_stranger(e));
    fs::write(folder.path().join("damaged.jsonl"), damaged).unwrap();
    let (output, error) = fail(&site, "verify ../damaged.jsonl --keys keys.json");
    assert!(output.is_empty() && error.contains("line 2: ") && error.contains("gaps: 2, 5"), "{error}");

    lose_data(&node, process);
    let process = node.start();
    let (output, error) = fail(&node, "record import ../damaged.jsonl");
    assert_eq!(output, "imported 3 records\n");
    for part in ["line 2: the text is damaged", "sequences 4: their place", "sequences 5: their certificate"] {
        assert!(error.contains(part), "{error}");
    }

    let formatted = node.folder.join("formatted.json");
    fs::write(&formatted, format!("{:#}", json!(lines))).unwrap();
    let mut piped = Command::new(program());
    piped.args(words("record import -")).current_dir(&node.folder).stdin(fs::File::open(formatted).unwrap());
    let output = piped.output().unwrap();
    assert!(output.status.success() && output.stdout == b"imported 3 records; the node had 3 already\n", "{output:?}");

    lose_data(&node, process);
    node.add_config("[records]\nkeep_bytes = 200_000\n");
    let _small = node.start();
    let (_, error) = fail(&node, "record import formatted.json");
    assert!(error.contains("sequences 1 to ") && error.contains("beyond the node's records.keep_bytes"), "{error}");
}

#[test]
fn a_follower_exports_deleted_records_that_an_import_has_brought_back() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (node, process) = start_validator(folder.path(), "node", &site, "[records]\nkeep_bytes = 1\n");
    let old = seal_record(&node, "old");
    fs::write(node.folder.join("old.jsonl"), export(&node)).unwrap();
    seal_record(&node, "new");
    wait_for(&node, "/v1/records", "/records/0/sequence", &json!(2));

    let (follower, _follower) = start_follower(folder.path(), "follower", &site, "");
    wait_until_complete(&follower, 1);
    let command = format!("record watch --after 0 --once --api {}", follower.api);
    let watch = || run(&follower.folder, &words(&command));
    until("the deletion", || String::from_utf8_lossy(&watch().stderr).contains("given up").then_some(()));

    process.stop();
    node.edit_config("keep_bytes = 1\n", "keep_bytes = 1000000\n");
    let _raised = node.start();
    node.run_ok(&words("record import old.jsonl"));
    until("the imported record", || String::from_utf8_lossy(&watch().stdout).contains(&old).then_some(()));
}

/// A line whose only signature is intact, but not that of a validator.
fn signed_by_stranger(line: &Value) -> Value {
    let mut line = line.clone();
    let certificate = &mut line["record"]["certificate"];
    let view: CertificateView = serde_json::from_value(certificate.clone()).unwrap();
    let attestation = Attestation {
        cluster: view.cluster.parse().unwrap(),
        batch: view.batch,
        attempt: view.attempt,
        set_version: view.set_version,
        policy: view.policy.parse().unwrap(),
        first_sequence: view.first_sequence,
        count: view.count,
        root: view.root.parse().unwrap(),
    };

    let key = NodeKey::from_seed(&[7; 32]);
    let signature = key.sign(ATTESTATION_TYPE, &attestation.payload());
    let signature = signature_text(&Record::new(key.id(), Vec::new(), Some(signature)));
    certificate["signatures"] = json!([{ "validator": key.id().to_string(), "signature": signature }]);
    line
}
