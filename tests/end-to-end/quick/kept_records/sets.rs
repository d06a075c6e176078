//! An ended set of validators signs nothing new, and an admin can withdraw it.

use cluster::kit::formats::start_in_cluster_of_four;
use cluster::kit::{forge_record, start_group};

use super::*;

fn last_line(export: &str) -> Value {
    export.lines().last().unwrap().parse().unwrap()
}

/// Runs `verify` on a text that must be refused, and returns the error.
#[track_caller]
fn refusal(site: &Site, text: &str) -> String {
    fs::write(site.folder.join("keys.json"), site.run_ok(&["validators", "keys", "--api", &site.api])).unwrap();
    fs::write(site.folder.join("saved.json"), text).unwrap();
    let (code, error) = run_err(&site.folder, &words("verify saved.json --keys keys.json"));
    assert_eq!(code, 1, "{error}");
    error
}

#[track_caller]
fn wait_for_record(node: &Site, digest: &str, status: u16) {
    let what = format!("status {status} for the record on {}", node.name);
    let route = format!("/v1/records/{digest}");
    until(&what, || request(&node.api, "GET", &route, &[], b"").ok().filter(|answer| answer.status == status));
}

#[test]
fn the_first_validator_cannot_plant_a_record() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (first, _first) = start_validator(folder.path(), "first", &site, "");
    seal_record(&first, "a trial");
    let trial = last_line(&export(&first));
    let others = ["second", "third"].map(|name| start_validator(folder.path(), name, &site, ""));
    seal_record(&first, "real");
    let real = last_line(&export(&first));

    // Set 1 has sealed the first record, and set 2 none.
    for (set, signers) in [(1, vec![&first]), (2, vec![&first, &others[0].0])] {
        let forged = forge_record(&real, &signers, set, 3);
        assert!(refusal(&site, &forged).contains("never sealed this record number"));
        fs::write(first.folder.join("forged.jsonl"), forged).unwrap();
        assert!(run_err(&first.folder, &words("record import forged.jsonl")).1.contains("never sealed them"));
    }

    let valid = verify(&site, &export(&first), &[]);
    assert!(valid.contains("1 record relies on the set 1 (1 validator), which has ended\n"), "{valid}");
    let answer: Value = verify(&site, &trial.to_string(), &["--json"]).parse().unwrap();
    assert_eq!((&answer["earlier_sets"][0]["set"], &answer["earlier_sets"][0]["size"]), (&json!("1"), &json!(1)));

    // Within its tenure the set can still forge, but not beside the real record.
    let within = forge_record(&trial, &[&first], 1, 1);
    let error = refusal(&site, &format!("{trial}\n{real}\n{within}\n"));
    for line in [&trial, &last_line(&within)] {
        assert!(error.contains(line["record"]["digest"].as_str().unwrap()), "{error}");
    }
}

#[test]
fn an_upgraded_cluster_refuses_a_planted_record_and_doctor_leads_to_the_withdrawal() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    let _super = start_in_cluster_of_four(&site);
    let validators =
        [1, 2, 3, 4].map(|number| Site::of_validator(folder.path(), &format!("validator-{number}"), &site));
    let _validators = validators.each_ref().map(start_in_cluster_of_four);
    let [first, second, ..] = &validators;
    // The nodes have new addresses, which starts no new set.
    validators.iter().for_each(|validator| site.add_validator(validator));
    wait_for(first, "/v1/validators/keys", "/validators/tenures/0/sets", &json!({ "first": 1, "last": 3 }));

    let before = export(second);
    let planted = forge_record(&last_line(&before), &[first], 1, 3);
    fs::write(first.folder.join("planted.jsonl"), &planted).unwrap();
    assert!(run_err(&first.folder, &words("record import planted.jsonl")).1.contains("never sealed them"));
    assert!(refusal(&site, &planted).contains("never sealed this record number"));
    seal_record(second, "the next real record");

    // The export relies on set 1, so only the others of the advice are withdrawn at first.
    let advice = site.doctor().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(advice.contains("1 (1 key), 2 (2 keys), 3 (3 keys)"), "{advice}");
    assert!(advice.contains("pingward validators withdraw 1 2 3 --reason"), "{advice}");
    let valid = verify(&site, &second.run_ok(&words("record watch --once --json")), &[]);
    let relied: Vec<&str> = valid.lines().filter(|line| line.contains(" on the set ")).collect();
    assert_eq!(relied, ["1 record relies on the set 1 (1 validator), which has ended, and whose tenure is unknown"]);

    site.run_ok(&words("validators withdraw 2 3 --reason unused --yes"));
    assert!(verify(&site, &export(second), &[]).starts_with("valid: 3 records"));
    let replaced = forge_record(&last_line(&before), &[first], 1, 2);
    assert!(verify(&site, &replaced, &[]).contains("it relies on the set 1 (1 validator)"));

    site.run_ok(&words("validators withdraw 1 --reason trial --yes"));
    assert!(refusal(&site, &replaced).contains("has withdrawn the set 1"));
    assert!(!site.doctor().contains("validators withdraw"));
    wait_for(&site, "/v1/validators/keys", "/validators/given_up/0/last", &json!(1));
    let valid = verify(&site, &export(second), &[]);
    assert!(valid.starts_with("valid: 2 records") && valid.ends_with("gaps: none\n"), "{valid}");
}

#[test]
fn a_withdrawn_set_is_neither_sent_nor_missed_until_that_is_undone() {
    let folder = tempfile::tempdir().unwrap();
    let (supers, _supers) = start_group(folder.path(), "");
    let site = &supers[0];
    let (first, _first) = start_validator(folder.path(), "first", site, "");
    let (early, _early) = start_follower(folder.path(), "early", site, "");
    let trial = seal_record(&first, "a trial");
    let saved = export(&first);
    let (second, second_process) = start_validator(folder.path(), "second", site, "");
    seal_record(&first, "real");
    wait_for_copies(site, 2);
    wait_until_complete(&early, 2);

    // The removal names the command, which refuses the present set.
    let removed = run(&site.folder, &words("validators remove first"));
    let warning = String::from_utf8(removed.stderr).unwrap();
    assert!(removed.status.success() && warning.contains("validators withdraw 1 --reason"), "{warning}");
    assert!(run_err(&site.folder, &words("validators withdraw 1 3 --reason r --yes")).1.contains("the present one"));
    let output = site.run_ok(&words("validators withdraw 1 --reason trial --yes"));
    assert!(output.contains("record 1") && output.contains("withdrew 1 set"), "{output}");
    assert!(get(&site.api, "/v1/changes").to_string().contains("withdrew the set"));
    assert!(refusal(site, &saved).contains("has withdrawn the set 1"));

    second_process.kill();
    let _second = second.start();
    let (third, _third) = start_validator(folder.path(), "third", site, "");
    let (late, _late) = start_follower(folder.path(), "late", site, "");
    let nodes = [&early, &second, &third, &late];
    wait_for_copies(site, 1);
    for node in supers.iter().chain(nodes) {
        wait_for_record(node, &trial, 410);
        assert!(!digests(&get(&node.api, "/v1/records")).contains(&trial.as_str()), "{}", node.name);
    }
    for node in nodes {
        wait_for(node, "/v1/status", "/records_incomplete", &Value::Null);
        assert!(verify(site, &export(node), &[]).starts_with("valid: signed by 2 validators, sequence 2"));
    }
    assert_eq!(get(&site.api, "/v1/validators")["copies"]["lost"], 0);

    fs::write(third.folder.join("saved.jsonl"), &saved).unwrap();
    assert!(run_err(&third.folder, &words("record import saved.jsonl")).1.contains("has withdrawn"));

    site.run_ok(&words("validators withdraw 1 --undo --reason needed --yes"));
    wait_for_copies(site, 2);
    for node in nodes {
        wait_for_record(node, &trial, 200);
    }
    assert!(verify(site, &export(&third), &[]).starts_with("valid: 2 records"));
}

#[test]
fn after_a_restore_an_import_names_its_changes_and_an_admin_reopens_a_set() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (first, first_process) = start_validator(folder.path(), "first", &site, "");
    seal_record(&first, "real");
    let real = export(&first);
    let (_, second_process) = start_validator(folder.path(), "second", &site, "");
    site.run_ok(&words("cluster backup lab.backup"));

    // These keys have a later withdrawal, and another second set.
    site.run_ok(&words("validators withdraw 1 --reason trial --yes"));
    let (mut keys, _) = trust::open_directory(site.run_ok(&words("validators keys")).as_bytes()).unwrap();
    let dropped_key = keys.validators.sets[1].keys.pop().unwrap();
    let envelope = NodeKey::from_seed(&[7; 32]).sign_directory(&keys);
    fs::write(site.folder.join("other.json"), json!(envelope).to_string()).unwrap();
    let genesis = keys.cluster.split_once('#').unwrap().1;

    for process in [first_process, second_process, running] {
        process.kill();
    }
    fs::remove_dir_all(site.folder.join("data")).unwrap();
    site.run_ok(&words("cluster restore lab.backup"));
    let _restored = site.start();

    let output = site.run_ok(&words("record import --keys other.json --yes"));
    for expected in [format!("withdrew the set {genesis}:1"), dropped_key, format!("keys of the set {genesis}:2")] {
        assert!(output.contains(&expected), "{output}");
    }
    site.run_ok(&words(&format!("validators withdraw {genesis}:1 --undo --reason real --yes")));

    // This is how a real record looks whose set an old disk has ended too early.
    let later = forge_record(&last_line(&real), &[&first], 1, 2);
    let error = refusal(&site, &later).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(error.contains("old disk") && error.contains(&format!("validators reopen {genesis}:1")), "{error}");
    site.run_ok(&words(&format!("validators reopen {genesis}:1 --yes")));
    assert!(verify(&site, &later, &[]).contains("which an admin has reopened"));
    assert!(get(&site.api, "/v1/changes").to_string().contains("reopened the set"));

    let shortened = site.run_ok(&words(&format!("validators reopen {genesis}:1 --until 2020-01-01T00:00Z --yes")));
    assert!(shortened.contains("warning: ") && shortened.contains("become invalid"), "{shortened}");
    assert!(refusal(&site, &real).contains("proves no time"));
}
