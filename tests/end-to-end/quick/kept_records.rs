//! Sealed records stay, spread and are found while validators come and go.

mod backup_folders;
mod backup_inputs;
mod backups;
mod imports;
mod private;
mod sets;

use std::fs;
use std::path::Path;

use cluster::kit::{Process, Site, get, request, run, run_err, seal_record, start_super, try_get, until};
use kernel::Digest;
use kernel::base::format::format_utc;
use net::keys::NodeKey;
use serde_json::{Value, json};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn start_validator(folder: &Path, name: &str, site: &Site, config: &str) -> (Site, Process) {
    let validator = Site::of_validator(folder, name, site);
    validator.add_config(config);
    let running = validator.start();
    site.add_validator(&validator);
    (validator, running)
}

fn start_follower(folder: &Path, name: &str, site: &Site, config: &str) -> (Site, Process) {
    let follower = Site::of_follower(folder, name, site);
    follower.add_config(config);
    let running = follower.start();
    (follower, running)
}

/// Waits until a field of a node's answer has a value.
#[track_caller]
fn wait_for(node: &Site, route: &str, pointer: &str, wanted: &Value) {
    let what = format!("{pointer} of {}{route} to be {wanted}", node.name);
    until(&what, || try_get(&node.api, route).filter(|answer| answer.pointer(pointer) == Some(wanted)));
}

#[track_caller]
fn wait_until_complete(node: &Site, records: u64) {
    wait_for(node, "/v1/status", "/records_kept", &json!(records));
    wait_for(node, "/v1/status", "/records_incomplete", &Value::Null);
}

/// Waits until the super knows that each validator stores this number of records, and lacks none.
#[track_caller]
fn wait_for_copies(site: &Site, records: u64) {
    until("all copies", || {
        let list = try_get(&site.api, "/v1/validators")?;
        let is_complete = |row: &Value| row["records_stored"] == records && row["records_missing"] == 0;
        list["validators"].as_array()?.iter().all(is_complete).then_some(())
    });
}

fn copies_alert(site: &Site) -> Option<Value> {
    let status = get(&site.api, "/v1/status");
    status["alerts"].as_array()?.iter().find(|alert| alert["code"] == "records_few_copies").cloned()
}

fn export(node: &Site) -> String {
    node.run_ok(&words(&format!("record watch --after 0 --once --output json --api {}", node.api)))
}

/// Runs `verify` on a text, with the super's present keys.
fn verify(site: &Site, text: &str, options: &[&str]) -> String {
    fs::write(site.folder.join("keys.json"), site.run_ok(&["validators", "keys", "--api", &site.api])).unwrap();
    fs::write(site.folder.join("saved.json"), text).unwrap();
    site.run_ok(&[&["verify", "saved.json", "--keys", "keys.json"], options].concat())
}

fn digests(page: &Value) -> Vec<&str> {
    page["records"].as_array().unwrap().iter().map(|record| record["digest"].as_str().unwrap()).collect()
}

#[test]
fn the_last_copy_leaves_only_by_force_and_an_export_brings_it_back() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (old, old_process) = start_validator(folder.path(), "old", &site, "");
    let first = ["a", "b", "c"].map(|text| seal_record(&old, text));
    let backup = export(&old);
    let (code, error) = run_err(&site.folder, &words("validators remove old"));
    assert!(code == 1 && error.contains("[last_copy]") && error.contains("--force"), "{error}");

    let (new, new_process) = start_validator(folder.path(), "new", &site, "");
    wait_for_copies(&site, 3);
    let list = site.run_ok(&words("validators list --config node.toml"));
    assert!(list.contains("stored") && list.contains("missing"), "{list}");
    let metrics = request(&site.api, "GET", "/metrics", &[], b"").unwrap().text;
    let stores_all = |line: &&str| line.starts_with("pingward_validators_records_stored{") && line.ends_with(" 3");
    assert_eq!(metrics.lines().filter(stores_all).count(), 2, "{metrics}");
    old_process.kill();
    site.run_ok(&words("validators remove old"));
    new_process.kill();
    site.run_ok(&words("validators remove new --force"));

    // The gap holds up no newer record, and no node passes for complete.
    fs::remove_dir_all(new.folder.join("data")).unwrap();
    site.add_validator(&new);
    let _empty = new.start();
    let alert = until("the alert", || copies_alert(&site).filter(|alert| alert["hint"].to_string().contains("import")));
    assert!(alert.to_string().contains("no validator stores 3 sealed records"), "{alert}");
    let (follower, _follower) = start_follower(folder.path(), "follower", &site, "");
    let newer = seal_record(&follower, "d");
    // Between hearing of the newer record and storing it, the follower lacks four.
    wait_for(&follower, "/v1/status", "/records_kept", &json!(1));
    wait_for(&follower, "/v1/status", "/records_missing", &json!(3));
    assert_eq!(get(&follower.api, "/v1/records")["complete"], false);
    let advice = follower.doctor();
    assert!(advice.contains("lacks 3 sealed records"), "{advice}");
    let partial = run(&follower.folder, &words(&format!("record watch --after 0 --once --api {}", follower.api)));
    let error = String::from_utf8(partial.stderr).unwrap();
    assert!(!partial.status.success() && error.contains("lacks 3 records: sequences 1 to 3"), "{error}");
    assert!(String::from_utf8(partial.stdout).unwrap().contains(&newer));

    // A backup that was cut off gives what it has. This one was saved as PowerShell saves it.
    let cut = format!("\u{feff}{}", backup[..backup.len() - 20].replace('\n', "\r\n"));
    fs::write(new.folder.join("cut.jsonl"), cut.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    let (code, error) = run_err(&new.folder, &words("record import cut.jsonl"));
    assert!(code == 1 && error.contains("line 3"), "{error}");
    wait_for(&site, "/v1/validators", "/copies/lost", &json!(1));
    let moved = backup.replace("\"ordered_ms\":1", "\"ordered_ms\":2");
    fs::write(new.folder.join("moved.jsonl"), moved).unwrap();
    assert!(run_err(&new.folder, &words("record import moved.jsonl")).1.contains("[not_imported]"));
    assert!(site.run_ok(&words("record accept-loss --reason gone")).contains("accepted the loss of 1 record"));
    until("the end of the alert", || copies_alert(&site).is_none().then_some(()));
    let rest = run(&new.folder, &words(&format!("record watch --after 0 --once --api {}", new.api)));
    let note = String::from_utf8(rest.stderr).unwrap();
    assert!(rest.status.success() && note.contains("given up 1 record: sequence 3"), "{note}");

    fs::write(new.folder.join("all.jsonl"), &backup).unwrap();
    assert_eq!(new.run_ok(&words("record import all.jsonl")), "imported 1 record; the node had 2 already\n");
    wait_for_copies(&site, 4);
    let (late, _late) = start_follower(folder.path(), "late", &site, "");
    wait_until_complete(&late, 4);
    assert_eq!(digests(&get(&late.api, "/v1/records")), [&first[0], &first[1], &first[2], &newer]);
    assert!(
        verify(&site, &export(&late), &[])
            .starts_with("valid: 4 records, 4 signed and 0 refused\na quorum had seen 4 of them by")
    );
}

#[test]
fn a_restore_without_the_old_files_loses_no_record_and_no_signer() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (old, old_process) = start_validator(folder.path(), "old", &site, "");
    let before = seal_record(&old, "before the backup");
    site.run_ok(&words("cluster backup lab.backup"));
    let (kept, kept_process) = start_validator(folder.path(), "kept", &site, "");
    wait_for_copies(&site, 1);
    site.run_ok(&words("validators remove old"));
    old_process.stop();
    let after = seal_record(&kept, "after the backup");
    // The validator is still working on this record when it restarts to join the restored cluster.
    site.run_ok(&["validators", "add", &format!("{}@127.0.0.1:1", NodeKey::from_seed(&[7; 32]).id())]);
    kept.run_ok(&words("record submit note.txt --wait ordered"));
    let is_pending = |line: &str| line == "pingward_validator_pending_batches 1";
    until("a waiting batch", || {
        request(&kept.api, "GET", "/metrics", &[], b"").ok()?.text.lines().any(is_pending).then_some(())
    });
    running.kill();
    fs::remove_dir_all(site.folder.join("data")).unwrap();
    site.run_ok(&words("cluster restore lab.backup"));
    let _super = site.start();
    site.add_validator(&kept);
    wait_for_copies(&site, 2);

    let (new, _new) = start_validator(folder.path(), "new", &site, "");
    wait_for_copies(&site, 2);
    site.run_ok(&words("validators remove kept"));
    kept_process.stop();
    let restored = seal_record(&new, "after the restore");
    let (follower, _follower) = start_follower(folder.path(), "follower", &site, "");
    wait_until_complete(&follower, 3);
    let mut listed = Vec::new();
    let mut next = json!("0");
    while let Some(position) = next.as_str() {
        let page = get(&follower.api, &format!("/v1/records?limit=1&after={position}"));
        listed.extend(digests(&page).into_iter().map(str::to_owned));
        next = page["next"].clone();
    }
    assert_eq!(listed, [before, after.clone(), restored]);
    let found = get(&follower.api, &format!("/v1/records?body={}", Digest::of(b"after the backup")));
    assert_eq!(digests(&found), [&after]);
    assert!(verify(&site, &export(&follower), &[]).starts_with("valid: 3 records"));

    // A super has only the latest records, so its list is complete only if it begins late enough.
    let latest = get(&site.api, "/v1/records");
    assert_eq!(latest["missing"], "unreachable");
    for query in [format!("after={}", latest["records"][0]["sequence"]), "from=2200-01-01".into()] {
        assert_eq!(get(&site.api, &format!("/v1/records?{query}"))["complete"], true, "{query}");
    }
}

/// Waits until a node gives this status for a digest, and this reason for what a search by body leaves out.
#[track_caller]
fn wait_for_answer(node: &Site, (digest, body): (&str, &str), status: u16, missing: Option<&str>) {
    until(&format!("{} to answer {status} and {missing:?}", node.name), || {
        let record = request(&node.api, "GET", &format!("/v1/records/{digest}"), &[], b"").ok()?;
        let page = try_get(&node.api, &format!("/v1/records?body={}", Digest::of(body.as_bytes())))?;
        (record.status == status && page["missing"] == json!(missing) && page["complete"] == missing.is_none())
            .then_some(())
    });
}

#[test]
fn every_node_tells_unknown_unreachable_and_deleted_records_apart() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (archive, archive_process) = start_validator(folder.path(), "archive", &site, "");
    let (small, _small) = start_validator(folder.path(), "small", &site, "[records]\nkeep_bytes = 1\n");
    let (light, _light) = start_follower(folder.path(), "light", &site, "[records]\nkeep = \"none\"\n");
    let [old, _] = ["old", "new"].map(|text| seal_record(&archive, text));
    wait_for(&small, "/v1/records", "/records/0/sequence", &json!(2));
    for node in [&archive, &small, &light] {
        wait_for_answer(node, (&old, "old"), 200, None);
        wait_for_answer(node, (&Digest::of(b"none").to_string(), "none"), 404, None);
    }
    let found = get(&light.api, "/v1/records?after=1&from=2020-01-01");
    assert!(found["waiting"].is_null(), "a node that stores nothing waits for no record: {found}");

    archive_process.kill();
    for node in [&small, &light] {
        wait_for_answer(node, (&old, "old"), 503, Some("unreachable"));
    }
    fs::write(site.folder.join("old"), "old").unwrap();
    let search = format!("record list --file old --api {}", light.api);
    assert_eq!(run_err(&site.folder, &words(&search)).0, 1);

    fs::remove_dir_all(archive.folder.join("data")).unwrap();
    let _empty = archive.start();
    wait_for(&site, "/v1/validators", "/copies/lost", &json!(1));
    wait_for(&archive, "/v1/status", "/records_missing", &json!(1));
    wait_for_answer(&light, (&old, "old"), 503, Some("unreachable"));

    site.run_ok(&words("record accept-loss --reason gone"));
    for node in [&archive, &small, &light] {
        wait_for_answer(node, (&old, "old"), 410, Some("deleted"));
    }
    wait_until_complete(&archive, 1);
    site.run_ok(&words(&search));
}

#[test]
fn a_validator_that_is_cut_off_does_not_say_that_a_record_never_existed() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (alone, _alone) = start_validator(folder.path(), "a", &site, "");
    // It can stream only from that validator.
    let (follower, _follower) = start_follower(folder.path(), "follower", &site, "");
    seal_record(&alone, "old");
    wait_until_complete(&follower, 1);

    let others = ["b", "c", "d"].map(|name| start_validator(folder.path(), name, &site, ""));
    until("all four in its directory", || {
        let keys = fs::read(alone.folder.join("data/directory.json")).ok()?;
        let (directory, _) = trust::open_directory(&keys).unwrap();
        (directory.validators.set.len() == 4).then_some(())
    });

    let unknown = Digest::of(b"new").to_string();
    wait_for_answer(&alone, (&unknown, "new"), 404, None);

    drop((running, others));
    for node in [&alone, &follower] {
        wait_for_answer(node, (&unknown, "new"), 503, Some("unreachable"));
    }
}

#[test]
fn a_raised_limit_refills_a_node_from_the_validators() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (archive, _archive) = start_validator(folder.path(), "archive", &site, "");
    let limit = "[records]\nkeep_days = 9\nkeep_bytes = 1\n";
    let nodes = [
        start_validator(folder.path(), "small", &site, limit),
        start_follower(folder.path(), "follower", &site, limit),
    ];
    for text in ["a", "b", "c"] {
        seal_record(&archive, text);
    }

    for (node, process) in nodes {
        wait_for(&node, "/v1/records", "/records/0/sequence", &json!(3));
        process.stop();
        node.edit_config("keep_bytes = 1\n", "keep_bytes = 1000000\n");
        let _raised = node.start();
        wait_until_complete(&node, 3);
    }
}

#[test]
fn a_refused_body_stays_on_the_validator() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "[policy.signing]\nconfig = { max_bytes = 100 }\n");
    let (validator, _validator) = start_validator(folder.path(), "validator", &site, "");
    let (follower, _follower) = start_follower(folder.path(), "follower", &site, "");
    let (light, _light) = start_follower(folder.path(), "light", &site, "[records]\nkeep = \"none\"\n");
    seal_record(&follower, "small");
    let body = "unwanted ".repeat(1_000);
    fs::write(site.folder.join("large.txt"), &body).unwrap();
    site.run_ok(&words("key new author.key"));
    let submit = format!("record submit large.txt --key author.key --output json --api {}", follower.api);
    let receipt = String::from_utf8(run(&site.folder, &words(&submit)).stdout).unwrap();
    fs::write(site.folder.join("receipt.json"), &receipt).unwrap();
    fs::write(site.folder.join("keys.json"), site.run_ok(&["validators", "keys", "--api", &site.api])).unwrap();
    let (_, refusal) =
        run_err(&site.folder, &words("verify receipt.json --keys keys.json --any-author --file large.txt"));
    assert!(refusal.contains("have refused this file"), "{refusal}");
    let route = format!("/v1/records/{}", serde_json::from_str::<Value>(&receipt).unwrap()["digest"].as_str().unwrap());
    assert!(get(&validator.api, &route)["body"].is_string());
    wait_until_complete(&follower, 2);
    for node in [&follower, &light] {
        let record = get(&node.api, &route);
        assert!(record["body"].is_null() && record["certificate"]["reason"] != "", "{record}");
        assert!(verify(&site, &record.to_string(), &[]).contains("without the body"));
    }
    for file in test_support::files(&follower.folder.join("data"), ".segment") {
        assert!(!String::from_utf8_lossy(&fs::read(file).unwrap()).contains("unwanted"));
    }
}

#[test]
fn followers_beyond_the_streams_take_turns_and_all_nodes_find_records() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (validator, _validator) = start_validator(folder.path(), "validator", &site, "[records]\nstreams = 1\n");
    let followers = [("a", ""), ("b", ""), ("light", "[records]\nkeep = \"none\"\n")]
        .map(|(name, config)| start_follower(folder.path(), name, &site, config));
    followers.iter().for_each(|(follower, _)| drop(seal_record(follower, "own")));
    site.run_ok(&words("key new author.key"));
    let author = site.run_ok(&words("key show author.key")).trim().to_owned();
    let receipts = ["first", "second"].map(|name| {
        fs::write(site.folder.join(name), name).unwrap();
        site.run_ok(&words(&format!("record submit {name} --key author.key --output json --api {}", validator.api)))
    });
    let valid = verify(&site, &receipts[1], &["--file", "second", "--author", &author]);
    assert!(valid.starts_with("valid: signed by 1 validator, sequence 5\na quorum had seen it by"), "{valid}");
    let [first, second] = receipts.map(|text| serde_json::from_str::<Value>(&text).unwrap());
    let ordered_ms = second["ordered_ms"].as_u64().unwrap();
    let time = format_utc(ordered_ms).replace(' ', "T").replace('Z', &format!(".{:03}Z", ordered_ms % 1_000));
    for (follower, _) in &followers[..2] {
        wait_for(follower, "/v1/status", "/records_kept", &json!(5));
    }
    for node in followers.iter().map(|(follower, _)| follower).chain([&validator]) {
        for (options, wanted) in [
            (format!("--author {author}"), vec![&first, &second]),
            (format!("--author {author} --to {time}"), vec![&first]),
            (format!("--from {time}"), vec![&second]),
            ("--file first".to_owned(), vec![&first]),
            (format!("--file first --from {time}"), vec![]),
        ] {
            let page = site.run_ok(&words(&format!("record list {options} --output json --api {}", node.api)));
            let page: Value = serde_json::from_str(&page).unwrap();
            let wanted: Vec<_> = wanted.iter().map(|receipt| receipt["digest"].as_str().unwrap()).collect();
            assert_eq!((digests(&page), &page["complete"]), (wanted, &json!(true)), "{}: {options}", node.name);
        }
    }
}
