//! An operator swaps policies with one command, or by their name.

use cluster::kit::{Site, get, run_err, run_with_leader, start_group, start_super, until, wait_for_round};
use serde_json::{Value, json};

fn stage(site: &Site, ban: u32, options: &[&str]) -> Value {
    let config = format!(r#"{{"ban":{ban}}}"#);
    let command = ["policy", "stage", "ban", "--policy-config", &config, "--json"];
    serde_json::from_str(&site.run_ok(&[&command, options].concat())).unwrap()
}

fn slot(site: &Site) -> Value {
    get(&site.api, "/v1/policies")["slots"]["ban"].take()
}

fn wait_until_active(site: &Site, ban: u32) {
    // The view of the memory changes once more, when the policy has decided its first round.
    let has_decided = |slot: &Value| slot["memory"]["present"]["updated_round"].is_null();
    let is_final =
        |slot: &Value| slot["active"]["config"]["ban"] == ban && slot["scheduled"].is_null() && has_decided(slot);
    until(&format!("ban = {ban} to be active"), || Some(slot(site)).filter(is_final));
}

#[test]
fn one_command_activates_what_it_staged_and_can_be_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) = start_super(folder.path(), "");
    wait_for_round(&site.api, 1);
    let answer = stage(&site, 40, &["--activate"]);
    wait_until_active(&site, 40);
    assert!(answer["round"].is_u64() && answer["digest"] == slot(&site)["active"]["digest"], "{answer}");

    let before = slot(&site);
    assert_eq!(stage(&site, 40, &["--activate"]).get("round"), Some(&Value::Null));
    assert_eq!(slot(&site), before);

    stage(&site, 30, &["--activate", "--round", "90000", "--reason", "as announced"]);
    assert_eq!(slot(&site)["scheduled"]["round"], 90_000);
    assert!(site.run_ok(&["changes"]).contains("as announced"));
    stage(&site, 40, &["--activate", "--yes"]);
    wait_until_active(&site, 40);
}

#[test]
fn a_config_is_a_patch_without_a_component_and_whole_with_one() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) =
        start_super(folder.path(), "[policy.ban]\nconfig = { warn = 10, suspend = 60, ban = 1440 }\n");
    wait_until_active(&site, 1_440);

    for (component, config, expected) in [
        (None, r#"{"ban_rounds":600}"#, json!({ "warn": 10, "suspend": 60, "ban": 1_440, "ban_rounds": 600 })),
        (None, r#"{"warn":null,"ban":90}"#, json!({ "suspend": 60, "ban": 90, "ban_rounds": 600 })),
        (Some("builtin:ban-strikes"), r#"{"ban":40}"#, json!({ "ban": 40 })),
    ] {
        let command = [&["policy", "stage", "ban", "--policy-config", config, "--json"], component.as_slice()].concat();
        let digests = ["--dry-run", "--activate"].map(|option| {
            let answer = site.run_ok(&[&command[..], &[option]].concat());
            serde_json::from_str::<Value>(&answer).unwrap()["digest"].take()
        });
        assert_eq!(digests[0], digests[1]);
        until(&format!("the config {expected}"), || (slot(&site)["active"]["config"] == expected).then_some(()));
    }

    let with_null = ["policy", "stage", "ban", "builtin:ban-strikes", "--policy-config", r#"{"ban":null}"#];
    let (_, error) = run_err(&site.folder, &with_null);
    assert!(error.contains("`ban` is null") && error.contains("this is the whole config"), "{error}");
}

#[test]
fn a_patch_cancels_a_scheduled_change_only_after_a_confirmation() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) = start_super(folder.path(), "[policy.ban]\nconfig = { ban = 9 }\n");
    wait_until_active(&site, 9);
    let patch = |config| ["policy", "stage", "ban", "--policy-config", config, "--activate", "--in", "1d"];
    site.run_ok(&patch(r#"{"ban_rounds":600}"#));
    site.run_ok(&patch(r#"{"ban_rounds":600}"#));

    let (code, error) = run_err(&site.folder, &patch(r#"{"ban":40}"#));
    assert!(code == 2 && error.contains("despite the warning?"), "{error}");
    assert_eq!(slot(&site)["scheduled"]["policy"]["config"], json!({ "ban": 9, "ban_rounds": 600 }));

    site.run_ok(&[&patch(r#"{"ban":40}"#)[..], &["--yes"]].concat());
    assert_eq!(slot(&site)["scheduled"]["policy"]["config"], json!({ "ban": 40 }));
}

#[test]
fn a_name_means_the_policy_that_was_staged_last() {
    let folder = tempfile::tempdir().unwrap();
    let (site, _process) = start_super(folder.path(), "[policy.ban]\nconfig = { ban = 9 }\n");
    wait_for_round(&site.api, 1);
    let means = |command, policy: &Value| {
        let printed = site.run_ok(&["policy", command, "ban-strikes"]);
        assert!(printed.starts_with(policy["digest"].as_str().unwrap()), "{printed}");
    };
    means("activate", &slot(&site)["active"]);
    for ban in [40, 30, 40] {
        means("activate", &stage(&site, ban, &[]));
        wait_until_active(&site, ban);
    }
    let [.., last] = [20, 21, 20].map(|ban| stage(&site, ban, &[]));
    means("shadow", &last);
}

#[test]
fn a_super_that_is_down_does_not_prevent_a_swap() {
    let folder = tempfile::tempdir().unwrap();
    let ([site, ..], mut running) = start_group(folder.path(), "");
    wait_for_round(&site.api, 1);
    until("three supers with the policy", || slot(&site)["active"]["replicas"].get(2).cloned());
    running.pop().unwrap().stop();
    let command = ["policy", "stage", "ban", "--policy-config", r#"{"ban":40}"#, "--activate", "--emergency"];
    let done = run_with_leader(&site.folder, &command);
    let notes = String::from_utf8_lossy(&done.stderr);
    assert!(done.status.success() && notes.contains("super-3; see `pingward policy status`"), "{notes}");
    wait_until_active(&site, 40);
}
