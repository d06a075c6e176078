//! An export of records is whole, or it fails.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use cluster::kit::{Process, Site, get, program, run, seal_record, start_super, until};
use serde_json::Value;

#[derive(Debug)]
struct Export {
    is_whole: bool,
    places: Vec<String>,
    digests: Vec<String>,
    notes: String,
}

fn export(node: &Site, after: &str) -> Export {
    let output = run(&node.folder, &["record", "watch", "--after", after, "--once", "--json", "--api", &node.api]);
    let text = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let column = |path| lines.iter().map(|line| line.pointer(path).unwrap().as_str().unwrap().into()).collect();

    Export {
        is_whole: output.status.success(),
        places: column("/place"),
        digests: column("/record/digest"),
        notes: String::from_utf8(output.stderr).unwrap(),
    }
}

#[track_caller]
fn whole(node: &Site, after: &str) -> Export {
    let export = export(node, after);
    assert!(export.is_whole, "{export:?}");
    export
}

#[track_caller]
fn failed(node: &Site, after: &str, why: &str) -> Export {
    let export = export(node, after);
    assert!(!export.is_whole && export.notes.contains(why), "{export:?}");
    export
}

fn start_validator(folder: &Path, site: &Site, config: &str) -> (Site, Process) {
    let validator = Site::of_validator(folder, "validator", site);
    validator.add_config(config);
    let running = validator.start();
    site.add_validator(&validator);
    (validator, running)
}

#[test]
fn a_place_keeps_its_meaning_across_a_restore() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let (validator, _validator) = start_validator(folder.path(), &site, "");
    let mut digests = vec![seal_record(&validator, "a"), seal_record(&validator, "b")];
    let place = whole(&validator, "0").places.remove(0);

    running.stop();
    site.run_ok(&["cluster", "restore", "--replace"]);
    let _super = site.start();
    digests.push(seal_record(&validator, "c"));

    let rest = whole(&validator, &place);
    assert_eq!((&rest.digests[..], rest.notes.as_str()), (&digests[1..], ""));
    assert!(whole(&validator, &rest.places[1]).digests.is_empty());

    let (_, of_earlier_release) = place.split_once(':').unwrap();
    assert_eq!(whole(&validator, of_earlier_release).digests, digests[1..]);
    let unknown = whole(&validator, &format!("{}:{of_earlier_release}", "0".repeat(32)));
    assert!(unknown.digests == digests && unknown.notes.contains("may come again"), "{unknown:?}");

    let (current, _) = rest.places[1].split_once(':').unwrap();
    failed(&validator, &format!("{current}:999999-0"), "beyond the last record");
    failed(&site, &place, "before a restore");
}

#[test]
fn exports_under_traffic_add_up_and_a_node_that_cannot_know_fails() {
    let folder = tempfile::tempdir().unwrap();
    let (site, super_process) = start_super(folder.path(), "");
    // In a closed network, a validator answers no follower while the super is down.
    site.run_ok(&["cluster", "set", "cluster.admission=open", "--yes"]);
    let (validator, validator_process) = start_validator(folder.path(), &site, "");
    let follower = Site::of_follower(folder.path(), "follower", &site);
    let _follower = follower.start();
    seal_record(&follower, "first");

    let mut places = vec!["0".to_owned()];
    std::thread::scope(|scope| {
        let traffic = scope.spawn(|| (0..40).for_each(|_| drop(seal_record(&validator, "more"))));
        for node in [&follower, &validator].iter().cycle().take_while(|_| !traffic.is_finished()) {
            places.extend(whole(node, places.last().unwrap()).places);
        }
    });
    places.extend(whole(&follower, places.last().unwrap()).places);
    assert_eq!(places[1..], whole(&validator, "0").places);
    failed(&site, "0", "lacks the bodies");

    super_process.kill();
    whole(&follower, "0");
    validator_process.kill();
    assert_eq!(failed(&follower, "0", "cannot tell whether it lacks records").places, places[1..]);
}

#[test]
fn deleted_records_are_named_and_unreadable_ones_fail() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let (validator, _validator) = start_validator(folder.path(), &site, "[records]\nkeep_bytes = 150000\n");
    let light = Site::of_follower(folder.path(), "light", &site);
    light.add_config("[records]\nkeep = \"none\"\n");
    let _light = light.start();
    for letter in ["a", "b", "c", "d"] {
        seal_record(&light, &letter.repeat(60_000));
    }
    failed(&light, "0", "stores no records");

    until("a deletion", || (get(&validator.api, "/v1/status")["records_kept"].as_u64()? <= 2).then_some(()));
    let rest = whole(&validator, "0");
    assert!(rest.notes.contains("storage limits have deleted") && rest.notes.contains("sequences 1 to"), "{rest:?}");
    assert_eq!(whole(&validator, &rest.places[0]).notes, "");

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut piped = Command::new(program());
    piped.args(["record", "watch", "--after", "0", "--once", "--api", &validator.api]);
    assert_eq!(piped.stdout(writer).stderr(Stdio::null()).status().unwrap().code(), Some(1));

    for path in test_support::files(&validator.folder.join("data"), ".segment") {
        if let Some(at) = fs::read(&path).unwrap().windows(64).rposition(|bytes| bytes == [b'd'; 64]) {
            File::options().write(true).open(&path).unwrap().write_all_at(b"x", at as u64).unwrap();
        }
    }
    failed(&validator, "0", "is incomplete");
}
