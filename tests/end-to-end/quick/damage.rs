//! Damages the files of real nodes, while they are stopped and while they run. The crate `store` tests single flips.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use cluster::kit::{Site, run_err, seal_record, start_super, try_get, until, wait_for_round};

/// Flips a bit in every page of a file but the first. A second call undoes it.
fn flip_every_page(path: &Path) {
    let (file, mut byte) = (File::options().read(true).write(true).open(path).unwrap(), [0]);
    for at in (4_096 + 100..file.metadata().unwrap().len()).step_by(4_096) {
        file.read_exact_at(&mut byte, at).unwrap();
        file.write_all_at(&[byte[0] ^ 1], at).unwrap();
    }
}

/// Overwrites the batches in the segments of a node's records.
fn damage_segments(site: &Site) {
    let entries = |folder: &Path| folder.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect::<Vec<_>>();
    let mut folders = entries(&site.folder.join("data"));
    folders.retain(|path| path.extension().is_some_and(|extension| extension == "segments"));
    for path in entries(&folders[0]) {
        let file = File::options().write(true).open(path).unwrap();
        file.write_all_at(&vec![0; file.metadata().unwrap().len() as usize - 16], 16).unwrap();
    }
}

#[test]
fn a_super_names_its_damaged_file_and_the_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    wait_for_round(&site.api, 2);
    assert!(site.doctor().contains("super.redb is in use"));
    running.stop();
    for name in ["super.redb", "raft.redb"] {
        let file = site.folder.join("data").join(name);
        assert!(site.doctor().contains(&format!("{name} is intact")));
        flip_every_page(&file);
        for text in [site.doctor(), run_err(&site.folder, &["run", "--config", "node.toml"]).1] {
            assert!(text.contains(&format!("{name} is damaged")) && text.contains("replace this super"), "{text}");
            assert!(text.contains("Replace a super") && !text.contains("cluster remove"), "{text}");
        }
        flip_every_page(&file);
    }

    // After a start without saved checksums, nothing reads the pages of the components into the cache.
    std::fs::remove_file(site.folder.join("data/super.checksums")).unwrap();
    let mut running = site.start();
    flip_every_page(&site.folder.join("data/super.redb"));
    run_err(&site.folder, &["cluster", "backup", "damaged.backup"]);
    assert!(!site.folder.join("damaged.backup").exists());
    assert!(!running.wait_for_exit().success());
    running.wait_for_line("the reason", |line| {
        line.contains("the node stopped") && line.contains("super.redb is damaged")
    });
}

#[test]
fn validators_and_followers_fetch_damaged_records_again() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), "");
    let validators = ["validator-1", "validator-2"].map(|name| Site::of_validator(folder.path(), name, &site));
    let [first, _second] = validators.each_ref().map(|validator| {
        let running = validator.start();
        site.add_validator(validator);
        running
    });
    let follower = Site::of_follower(folder.path(), "follower-1", &site);
    let running = follower.start();
    let digest = seal_record(&follower, "before");
    // The list has only the records that the node stores itself.
    let wait_until_stored = |node: &Site| {
        until("the record", || try_get(&node.api, "/v1/records").filter(|all| all.to_string().contains(&digest)));
    };
    [&follower, &validators[0], &validators[1]].into_iter().for_each(wait_until_stored);

    running.stop();
    flip_every_page(&follower.folder.join("data/records.redb"));
    assert!(follower.doctor().contains("records.redb is damaged"));
    let running = follower.start();
    wait_until_stored(&follower);
    assert!(follower.doctor().contains("records.redb.damaged"));

    running.stop();
    damage_segments(&follower);
    assert!(follower.doctor().contains("0000000001.segment is damaged"));
    let _follower = follower.start();
    wait_until_stored(&follower);
    assert!(follower.doctor().contains("records.segments.damaged"));

    // The restart empties the validator's cache.
    first.stop();
    let first = validators[0].start();
    damage_segments(&validators[0]);
    wait_until_stored(&validators[0]);
    first.wait_for_line("the abstention", |line| line.contains("has lost its signature table"));
    seal_record(&follower, "after");
}
