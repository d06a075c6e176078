//! The hints about supers that are lost, slow or out of time, and about the nodes that they refuse or miss.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::anyhow;
use api::status::AlertCode;
use api::text::format_utc;
use cluster::kit::{
    Process, Site, get, program, repeat_if_paused, replace_super, run, start_followers, start_group, start_super,
    try_get, until, wait_for_rounds, wait_for_trusted_round, wait_until_paid_again,
};
use cluster::supers::FAKETIME;
use net::cluster_time::system_time_ms;

use super::relay::Relay;
use super::{alerts, command, operate, wait_for, wait_for_end, wait_for_hint, wait_for_voters};

#[test]
pub fn a_lost_super_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let ([site, _, lost], mut running) = start_group(folder.path(), "");
    running.pop().unwrap().kill();
    let alert = until("the alert about super-3", || {
        Some(wait_for(&site, AlertCode::SuperSilent)).filter(|alert| alert.summary.contains("super-3"))
    });
    assert!(operate(&site, &command(&alert, "cluster members", &[])).contains("super-3"));
    assert!(alert.hint.contains("Replace a super"), "{alert:?}");
    let replacement = replace_super(&lost, &site);
    wait_for_voters(&site, 3);
    wait_for_end(&site, AlertCode::SuperSilent);

    // The second loss includes the key.
    replacement.kill();
    operate(&site, &[command(&alert, "cluster remove", &[]), vec!["--yes"]].concat());
    for file in ["node.key", "node.key.cluster"] {
        fs::remove_file(lost.folder.join(file)).unwrap();
    }
    let _replacement = replace_super(&lost, &site);
    wait_for_voters(&site, 3);
}

#[test]
pub fn a_super_on_an_empty_disk_returns_to_its_cluster() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 1);
    site.run_ok(&["cluster", "backup", "cluster.backup"]);

    // A read-only key has no such file beside it.
    running.kill();
    fs::remove_file(site.folder.join("node.key.cluster")).unwrap();
    fs::remove_dir_all(site.folder.join("data")).unwrap();
    let running = site.start();
    let alert = wait_for(&site, AlertCode::OtherCluster);

    running.stop();
    site.run_ok(&command(&alert, "cluster restore", &["cluster.backup"]));
    let _running = site.start();
    wait_until_paid_again(&site.api, "f-1");
    wait_for_end(&site, AlertCode::OtherCluster);
}

#[test]
pub fn a_super_whose_folder_is_deleted_confirms_nothing_and_is_rescued() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    site.run_ok(&["cluster", "set", "guardrails.points_member", "999999", "--yes"]);

    let data = site.folder.join("data");
    until("the deletion", || fs::remove_dir_all(&data).ok());
    let alert = wait_for(&site, AlertCode::SuperFileGone);
    let report = run(&site.folder, &["doctor"]);
    assert!(!report.status.success() && String::from_utf8_lossy(&report.stdout).contains(&alert.summary));

    fs::DirBuilder::new().recursive(true).mode(0o700).create(&data).unwrap();
    operate(&site, &command(&alert, "cluster backup", &["rescue.backup"]));
    let refusal = run(&site.folder, &["cluster", "set", "guardrails.points_member", "888888", "--yes"]);
    assert!(!refusal.status.success() && String::from_utf8_lossy(&refusal.stderr).contains("excluded"));

    running.stop();
    site.run_ok(&["cluster", "restore", "rescue.backup", "--replace"]);
    let _running = site.start();
    assert!(until("the settings", || try_get(&site.api, "/v1/settings")).to_string().contains("999999"));
}

#[test]
pub fn a_super_behind_a_faulty_link_catches_up() {
    let folder = tempfile::tempdir().unwrap();
    let ([site, ..], _running) = start_group(folder.path(), "");
    let slow = Site::new(folder.path(), "slow");
    let (link, token) = (Relay::to(&slow.grpc), site.run_ok(&["token", "create", "super"]));
    let (rest, grpc) = (slow.api.trim_start_matches("http://"), &slow.grpc);
    let join = ["join", token.trim(), "--dir", "slow", "--rest", rest, "--grpc", grpc, "--advertise", &link.address];
    let _slow = Process::start("slow", folder.path(), &join);
    wait_for_voters(&site, 4);

    // Heartbeats have their own connection. They and its handshake are smaller than this, and each change is larger.
    link.limit(2_500);
    let token = fs::read_to_string(site.folder.join("data/admin.token")).unwrap();
    let is_behind = AtomicBool::new(false);
    let (behind, late) = std::thread::scope(|scope| {
        let _end = SetOnDrop(&is_behind);
        for client in 0..8 {
            let (api, is_behind, token) = (&site.api, &is_behind, format!("Bearer {}", token.trim()));
            scope.spawn(move || {
                let headers = [("authorization", token.as_str()), ("content-type", "application/json")];
                for number in (0..).take_while(|_| !is_behind.load(Ordering::Relaxed)) {
                    let body = format!(r#"{{"title":"{client} {number}","text":"{}"}}"#, "€".repeat(1_000));
                    let _may_fail = cluster::kit::request(api, "PUT", "/v1/page", &headers, body.as_bytes());
                }
            });
        }
        (wait_for(&site, AlertCode::SuperBehind), wait_for(&slow, AlertCode::NoRounds))
    });
    assert!(operate(&site, &command(&behind, "cluster members", &[])).contains("slow"));
    // The link passes no heartbeats while the test is paused, so the slow super may know no leader for a moment.
    until("the leader's row", || operate(&slow, &command(&late, "cluster members", &[])).find("leader"));
    link.limit(usize::MAX);
    wait_for_end(&site, AlertCode::SuperBehind);
    wait_for_end(&slow, AlertCode::NoRounds);
}

/// Ends the threads of a scope also if the test fails.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
pub fn an_overloaded_super_gets_longer_rounds() {
    let folder = tempfile::tempdir().unwrap();
    let site = Site::of_super(folder.path(), "super-1", 500, "");
    let running = site.start();
    let _followers = start_followers(&site, folder.path(), 3);

    // The super gets a fifth of the time, as under a tight quota. A thread would end the quota while the test is paused.
    let mut quota = Command::new("sh");
    quota.args(["-c", "while kill -STOP $0 && sleep 0.16 && kill -CONT $0; do sleep 0.04; done"]);
    let _quota = Process::spawn("the quota", folder.path(), quota.arg(running.id().to_string()), Stdio::piped());

    let alert = wait_for(&site, AlertCode::SuperOverloaded);
    wait_for_hint(&site, AlertCode::RoundsSuspect, "overloaded");
    operate(&site, &[command(&alert, "cluster set", &["6s"]), vec!["--yes"]].concat());
    wait_for_end(&site, AlertCode::SuperOverloaded);
}

#[test]
pub fn a_jump_of_the_time_is_confirmed_or_taken_back() {
    if !Path::new(FAKETIME).exists() {
        return test_support::skip("the hints about time need the package faketime");
    }
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "");
    wait_for_rounds(&site.api, 3);
    running.stop();
    let mut ahead = Command::new(program());
    ahead.arg("run").env("LD_PRELOAD", FAKETIME).env("FAKETIME", "+48h").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    let running = Process::spawn("ahead", &site.folder, &mut ahead, Stdio::piped());
    operate(&site, &command(&wait_for(&site, AlertCode::TimeJumped), "cluster time confirm", &[]));
    wait_for_end(&site, AlertCode::TimeJumped);

    running.stop();
    let _running = site.start();
    let alert = wait_for_hint(&site, AlertCode::ClockOff, "rewind");
    let now = format_utc(system_time_ms()).replace(' ', "T");
    operate(&site, &command(&alert, "cluster time rewind", &[&now]));
    wait_for_end(&site, AlertCode::ClockOff);
}

#[test]
pub fn nodes_that_fall_silent_together_are_accepted_as_gone() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _running) = start_super(folder.path(), "");
    let followers = start_followers(&site, folder.path(), 5);
    // One command signals them all, so that no pause of the test falls between two signals.
    let signal_all = |signal: &str| {
        let ids = followers.iter().map(|(_, process)| process.id().to_string());
        assert!(Command::new("sh").args(["-c", "kill $@", "sh", signal]).args(ids).status().unwrap().success());
    };
    let connected = || Some(try_get(&site.api, "/v1/nodes?role=follower&connected=true")?["nodes"].as_array()?.len());

    // After a pause, the super disconnects its followers, and then has no pings to doubt.
    let doubt = repeat_if_paused("the silence", || {
        signal_all("-CONT");
        until("all followers", || (connected()? == followers.len()).then_some(()));
        wait_for_trusted_round(&site.api, followers.len());

        signal_all("-STOP");
        until("a doubt, or the end of the connections", || match alerts(&site, AlertCode::LinkDoubted)?.pop() {
            Some(alert) => Some(Ok(alert)),
            None => (connected()? == 0).then(|| Err(anyhow!("the super has not doubted its link"))),
        })
    });

    for alert in [doubt, wait_for_hint(&site, AlertCode::RoundsSuspect, "accept")] {
        operate(&site, &command(&alert, "rounds accept", &[]));
    }
    wait_for_end(&site, AlertCode::LinkDoubted);
    wait_for_end(&site, AlertCode::RoundsSuspect);
}

#[test]
pub fn a_member_behind_a_router_that_changes_ports_is_admitted() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) =
        start_super(folder.path(), "[policy.ban]\nconfig = { warn = 2, suspend = 5000, ban = 5001 }\n");
    let mut followers = start_followers(&site, folder.path(), 3);
    let (home, process) = followers.pop().unwrap();
    process.kill();
    let router = Site { grpc: Relay::to(&site.grpc).address, ..site.clone() };
    // The follower would otherwise remember the direct way.
    fs::remove_dir_all(home.folder.join("data")).unwrap();
    home.edit_config(&site.grpc, &router.grpc);
    let _refused = [home.start(), Site::of_follower(folder.path(), "stranger", &router).start()];

    let alert = wait_for(&site, AlertCode::MembersRefused);
    running.wait_for_line("the stranger", |line| line.contains("refusing a node") && line.contains("stranger"));
    let status = site.run_ok(&["status"]);
    assert_eq!(status.matches("): a router changes its source port").count(), 2, "{status}");
    let explanation = site.run_ok(&["explain", &home.name]).replace('\n', " ");
    assert!(explanation.contains("the supers refuse it") && !explanation.contains("Start the node"), "{explanation}");
    assert_eq!(get(&site.api, "/v1/status")["refusals"]["nodes"][0]["refusal"]["code"], "port_mismatch");

    operate(&site, &command(&alert, "cluster set", &[]));
    wait_for_end(&site, AlertCode::MembersRefused);
    wait_until_paid_again(&site.api, &home.name);
    until("no refusals", || try_get(&site.api, "/v1/status")?["refusals"].is_null().then_some(()));
}

#[test]
pub fn a_missing_backup_is_made() {
    let folder = tempfile::tempdir().unwrap();
    let config = "[backup]\nmax_age_hours = 26\n[notify]\ncommand = [\"sh\", \"-c\", \"cat >> notified\"]\n";
    let (site, _super) = start_super(folder.path(), config);

    let alert = wait_for(&site, AlertCode::BackupOld);
    assert!(site.run_ok(&["status"]).contains("no complete backup"));
    until("the hook", || {
        fs::read_to_string(site.folder.join("notified")).ok()?.contains("no complete backup").then_some(())
    });

    operate(&site, &command(&alert, "cluster backup", &["lab.backup"]));
    wait_for_end(&site, AlertCode::BackupOld);
}
