//! Two of three supers are away while the third restores its own state, and then return.

use std::fs;

use cluster::kit::{Process, Site, get, last_round, run, start_group, try_get, until, wait_for_round};
use serde_json::Value;

fn alert(site: &Site, code: &str) -> Option<Value> {
    let status = try_get(&site.api, "/v1/status")?;
    status["alerts"].as_array()?.iter().find(|alert| alert["code"] == code).cloned()
}

#[test]
fn supers_that_return_after_a_restore_stop_and_can_rejoin() {
    let folder = tempfile::tempdir().unwrap();
    let ([restored, lost @ ..], mut running) = start_group(folder.path(), "");
    running.drain(1..).for_each(Process::kill);
    until("the loss of the majority", || alert(&restored, "no_majority"));

    // The tools answer from the local state, and blame no healthy process.
    for command in [["cluster", "members"], ["validators", "list"], ["statement", "status"]] {
        let output = run(&restored.folder, &command);
        let note = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success() && note.contains("no leader"), "{command:?}: {note}");
    }
    let findings = restored.doctor();
    assert!(findings.contains("1 of 3 supers answer") && !findings.contains("hangs"), "{findings}");

    restored.run_ok(&["cluster", "backup", "local.backup", "--read", "local"]);
    running.remove(0).stop();
    fs::rename(restored.folder.join("data"), restored.folder.join("data.old")).unwrap();
    restored.run_ok(&["cluster", "restore", "local.backup"]);
    let _restored = restored.start();
    let cluster = get(&restored.api, "/v1/status")["cluster"].as_str().unwrap().to_owned();
    let returned = lost.each_ref().map(Site::start);
    for site in &lost {
        let alert = until("the old super to stop", || alert(site, "super_excluded"));
        assert!(alert["hint"].as_str().unwrap().contains(&cluster), "{alert}");
    }
    let settled = || lost.each_ref().map(|site| get(&site.api, "/v1/status")["round"].clone());
    let before = settled();
    wait_for_round(&restored.api, last_round(&restored.api) + 3);
    assert_eq!((settled(), alert(&restored, "super_excluded")), (before, None));

    // With `cluster.auto_join`, an empty super needs no further command.
    returned.into_iter().for_each(|process| drop(process.stop()));
    let _rejoined = lost.each_ref().map(|site| {
        fs::rename(site.folder.join("data"), site.folder.join("data.old")).unwrap();
        Process::start(&site.name, &site.folder, &["run"])
    });
    until("three voters", || {
        let group: Value =
            serde_json::from_slice(&run(&restored.folder, &["cluster", "members", "--json"]).stdout).ok()?;
        (group["members"].as_array()?.iter().filter(|member| member["state"] == "voter").count() == 3).then_some(())
    });
    assert!(lost.iter().all(|site| alert(site, "super_excluded").is_none()));
}
