//! Two of three supers are away while the third is restored from its own files, and then return.

use api::status::AlertCode;
use cluster::kit::{Process, Site, get, last_round, run, run_err, seal_record, start_group, until, wait_for_round};

use crate::hints::{alerts, command, operate, wait_for, wait_for_end, wait_for_voters};

/// Where the files of a super end, as text that sorts by time.
fn end_of_files(findings: &str) -> &str {
    findings.lines().find_map(|line| Some(line.split_once("files end at ")?.1)).unwrap_or_else(|| panic!("{findings}"))
}

#[test]
pub fn a_group_returns_after_the_loss_of_its_majority() {
    let folder = tempfile::tempdir().unwrap();
    let (supers, mut running) = start_group(folder.path(), "");
    // As on the production page, the config admits nobody.
    supers.iter().for_each(|site| site.edit_config("auto_join = true", ""));
    let [restored, lost @ ..] = &supers;
    let validators = ["v-1", "v-2", "v-3", "v-4"].map(|name| Site::of_validator(folder.path(), name, restored));
    let _validators = validators.each_ref().map(Site::start);
    validators.iter().for_each(|validator| restored.add_validator(validator));
    let before = seal_record(&validators[0], "before");
    running.pop().unwrap().kill();
    operate(restored, &["cluster", "page", "--title", "Known to two"]);
    running.pop().unwrap().kill();
    let alert = wait_for(restored, AlertCode::NoMajority);
    let silent = wait_for(restored, AlertCode::SuperSilent);
    assert!(!silent.hint.contains("cluster remove"), "that command needs a majority: {silent:?}");

    // The tools answer from the local state, and blame no healthy process.
    for command in [["cluster", "members"], ["validators", "list"], ["statement", "status"]] {
        let output = run(&restored.folder, &command);
        let note = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success() && note.contains("no leader"), "{command:?}: {note}");
    }
    let doctor = |site: &Site| String::from_utf8(run(&site.folder, &command(&alert, "doctor", &[])).stdout).unwrap();
    let findings = doctor(restored);
    assert!(findings.contains("1 of 3 supers answer") && !findings.contains("hangs"), "{findings}");
    assert!(end_of_files(&findings) > end_of_files(&doctor(&lost[1])));

    let restore = command(&alert, "cluster restore", &[]);
    assert!(run_err(&restored.folder, &restore).1.contains("the super is running"));
    running.remove(0).kill();
    let output = run(&restored.folder, &restore);
    let report = String::from_utf8(output.stderr).unwrap();
    // The supers join in any order.
    let warning = report.lines().find(|line| line.contains("may know more")).unwrap_or_default();
    assert!(output.status.success() && lost.iter().all(|site| warning.contains(&site.name)), "{report}");
    assert!(report.contains("pingward cluster rejoin"), "{report}");
    assert!(run_err(&lost[0].folder, &["cluster", "rejoin"]).1.contains("nothing was changed"));
    let _restored = restored.start();
    assert_ne!(seal_record(&validators[3], "after"), before);
    assert_eq!(get(&restored.api, "/v1/page")["title"], "Known to two");

    let cluster = get(&restored.api, "/v1/status")["cluster"].as_str().unwrap().to_owned();
    let returned = lost.each_ref().map(Site::start);
    let exclusions = lost.each_ref().map(|site| wait_for(site, AlertCode::SuperExcluded));
    let settled = || lost.each_ref().map(|site| last_round(&site.api));
    let stopped_at = settled();
    wait_for_round(&restored.api, last_round(&restored.api) + 3);
    assert_eq!((settled(), alerts(restored, AlertCode::SuperExcluded)), (stopped_at, Some(Vec::new())));

    returned.into_iter().for_each(|process| drop(process.stop()));
    let rejoin = |(site, alert): (&Site, _)| {
        assert!(site.run_ok(&command(alert, "cluster rejoin", &[])).contains(&cluster));
        assert!(site.folder.join("data.old/super.redb").exists());
        site.start()
    };
    let _rejoined: Vec<Process> = lost.iter().zip(&exclusions).map(rejoin).collect();
    wait_for_voters(restored, 3);

    let alert = wait_for(restored, AlertCode::RestoreUnconfirmed);
    let mut confirm = command(&alert, "cluster confirm-restore", &[]);
    let report = operate(restored, &confirm);
    assert!(report.contains("validators (4)") && report.contains("validators remove"), "{report}");
    *confirm.last_mut().unwrap() = "--yes";
    operate(restored, &confirm);
    for code in [AlertCode::NoMajority, AlertCode::SuperExcluded, AlertCode::RestoreUnconfirmed] {
        supers.iter().for_each(|site| wait_for_end(site, code));
    }
    until("the audit", || run(&restored.folder, &["audit"]).status.success().then_some(()));
}
