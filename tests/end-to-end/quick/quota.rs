//! A daily quota of records, with `builtin:sign-quota`.

use std::fs;

use cluster::kit::{Site, repository_file, run, run_err, run_ok, start_super, until, wait_for_rounds, wait_until_paid};
use serde_json::Value;

const QUOTA: &str = r#"
[policy.signing]
component = "builtin:sign-quota"
config = { records_per_day = 2, members_only = true }
"#;

#[test]
fn a_quota_holds_across_a_crash_and_passes_an_audit() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), QUOTA);
    let member = Site::of_follower(folder.path(), "member", &site);
    let validator = Site::of_validator(folder.path(), "validator-1", &site);
    let _others = [member.start(), validator.start()];
    site.add_validator(&validator);
    wait_until_paid(&site.api, "member");
    fs::write(member.folder.join("note.txt"), "some text").unwrap();
    run_ok(&member.folder, &["key", "new", "stranger.key"]);
    let submit = |more: &[&str]| {
        let done = run(&member.folder, &[&["record", "submit", "note.txt", "--config", "node.toml"], more].concat());
        (done.status.success(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
    };
    // This also waits for the nodes' connections, and uses up nothing of the member's quota.
    let refuse_stranger =
        || until("a refused stranger", || submit(&["--key", "stranger.key"]).1.find("only members and their owners"));
    let day = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() / 86_400;

    let first_day = day();
    refuse_stranger();
    assert!(submit(&[]).0);
    running.kill();
    let _running = site.start();
    refuse_stranger();
    assert!(submit(&[]).0);
    let (is_signed, text) = submit(&[]);
    assert!(!is_signed && text.contains("quota of 2 records a day") || day() != first_day, "{text}");

    wait_for_rounds(&site.api, 2);
    let audit: Value = serde_json::from_str(&site.run_ok(&["audit", "--output", "json"])).unwrap();
    assert_eq!(audit["result"], "confirmed", "{audit}");
}

#[test]
fn cases_set_the_facts_about_authors() {
    let folder = tempfile::tempdir().unwrap();
    let cases = repository_file("plugins/sign-quota/cases.toml");
    run_ok(folder.path(), &["policy", "test", "builtin:sign-quota", "--cases", &cases]);
    for (facts, expected) in
        [("standing = 'good'", "add `is_member = true`"), ("is_owner = true, standing = 'god'", "`god`")]
    {
        let case = format!("[[case]]\nname = 'a'\nrecords = [{{ body = '', {facts} }}]\nexpect.verdict = ['sign']");
        fs::write(folder.path().join("wrong.toml"), case).unwrap();
        let (_, error) = run_err(folder.path(), &["policy", "test", "builtin:sign-quota", "--cases", "wrong.toml"]);
        assert!(error.contains(expected), "{error}");
    }
}
