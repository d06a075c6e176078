//! The console on a real group of three supers.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;

use cluster::kit::strikes::LENIENT;
use cluster::kit::{
    Process, Site, find_leader, get, program, seal_record, start_followers, start_group, start_group_with, stretched,
    try_get, until, wait_until_paid,
};
use cluster::supers::FAKETIME;
use serde_json::json;

use super::conflicts::{confirm_and_hold, stage_reward};
use super::tab::Tab;
use super::{admin_token, wait_for_points};

const DAY_S: u64 = 86_400;

#[test]
fn a_proof_names_its_signers_and_a_policy_is_switched_during_a_change_of_leader() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (supers, mut running) = start_group(folder.path(), "[statements]\nrounds = 2\n");
    let _followers = start_followers(&supers[0], folder.path(), 1);
    let [first, second] = ["v-1", "v-2"].map(|name| Site::of_validator(folder.path(), name, &supers[0]));
    let _validators = [first.start(), second.start()];

    a_proof_names_its_signers(&mut tab, &supers[0], &first);
    a_statement_of_a_withdrawn_set_is_invalid(&mut tab, &supers[0], &second);
    tab.assert_no_problems(&[]);

    let leader = find_leader(&supers);
    let site = &supers[(leader + 1) % 3];
    stage_reward(site, 20, "--wait");
    tab.open(&site.api, "policies/reward");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));
    tab.click("button", "Activate…");
    tab.see(".preview", "It replaces");
    tab.wait_for("(document.querySelector('[name=despite]')?.click(), true)");
    confirm_and_hold(&mut tab);
    running.remove(leader).kill();
    tab.wait_for("(release(), true)");

    // As the dialog advises, the operator confirms again until a leader answers.
    tab.wait_for(
        "document.querySelector('dialog').textContent.includes('decides from round')
            || (document.querySelector('dialog form:has(.preview):has(> [role=alert])')?.requestSubmit(), false)",
    );
    wait_for_points(&site.api, 20);
    tab.close_dialog();
    tab.open(&site.api, "changes?q=activation+a+test");
    tab.wait_for("[...document.querySelectorAll('[data-label=Reason]')].map(e => e.textContent).join() === 'a test'");
}

fn a_proof_names_its_signers(tab: &mut Tab, site: &Site, validator: &Site) {
    let old_keys = site.folder.join("old-keys.json");
    std::fs::write(&old_keys, get(&site.api, "/v1/validators/keys").to_string()).unwrap();
    site.add_validator(validator);
    let record = format!("records/{}", seal_record(validator, "a note"));
    let signer = format!("Signed by{} v-1", validator.run_ok(&["key", "show", "node.key"]).trim());

    for (api, verdict) in [(&site.api, "only partly checked"), (&validator.api, "The proof is valid")] {
        tab.open(api, &record);
        tab.see(".notice", verdict);
        tab.see(".facts", &signer);
    }
    let note = site.folder.join("note.json");
    std::fs::write(&note, "{}").unwrap();
    tab.choose_file("[type=file]", &note);
    tab.see(".notice", "note.json has no keys of validators");
    tab.wait_for("!document.querySelector('main').textContent.includes('this node lacks')");

    tab.choose_file("[type=file]", &old_keys);
    tab.see(".notice", "Get newer keys");
}

fn a_statement_of_a_withdrawn_set_is_invalid(tab: &mut Tab, site: &Site, next_validator: &Site) {
    tab.open(&site.api, "statements");
    tab.see(".facts", "Save your proof");
    site.run_ok(&["cluster", "set", "statements.rounds", "0", "--yes"]);
    tab.see(".notice", "This cluster makes no statements");

    let set = get(&site.api, "/v1/statements")["latest"]["set_version"].to_string();
    site.add_validator(next_validator);
    site.run_ok(&["validators", "withdraw", &set, "--reason", "a trial", "--yes"]);
    tab.see(".notice.bad", &format!("An admin has withdrawn the set {set}"));
    tab.wait_for("!document.querySelector('main').textContent.includes('Save your proof')");
}

#[test]
fn earnings_and_outages_continue_across_midnight() {
    if !Path::new(FAKETIME).exists() {
        return test_support::skip("midnight was not tested: run apt-get install faketime");
    }
    let Some(mut tab) = Tab::start() else { return };
    tab.call("Emulation.setTimezoneOverride", &json!({ "timezoneId": "UTC" }));

    // A busy machine needs a longer evening.
    let mut evening_s = stretched(20);
    while !cross_midnight(&mut tab, evening_s) {
        evening_s *= 2;
    }
}

/// Starts a cluster whose clocks are `evening_s` before a later midnight. Returns false if its set-up took longer.
fn cross_midnight(tab: &mut Tab, evening_s: u64) -> bool {
    let now_s = UNIX_EPOCH.elapsed().unwrap().as_secs();
    // The console omits today's date, and the browser's own day can end during the test.
    let midnight_s = (now_s / DAY_S + 3) * DAY_S;
    let start = |site: &Site| start_ahead(site, midnight_s - evening_s - now_s);
    let folder = tempfile::tempdir().unwrap();
    let (supers, _running) = start_group_with(folder.path(), LENIENT, start);
    let api = &supers[1].api;
    let [steady, failing] = ["steady", "failing"].map(|name| Site::of_follower(folder.path(), name, &supers[0]));
    let (_steady, process) = (start(&steady), start(&failing));
    wait_until_paid(api, "steady");
    wait_until_paid(api, "failing");

    process.kill();
    let read_outage = |field: &str| try_get(api, "/v1/outages?node=failing")?["outages"][0][field].as_u64();
    if until("an outage", || read_outage("from_ms")) >= midnight_s * 1_000 {
        return false;
    }
    until("midnight", || try_get(api, "/v1/status")?["settled_ms"].as_u64().filter(|ms| ms / 1_000 > midnight_s));
    let _returned = start(&failing);
    until("the end of the outage", || read_outage("until_ms"));

    let [evening, morning] = [midnight_s - 1, midnight_s].map(|second| {
        let date = tab.0.evaluate(&format!("new Date({second}e3).toISOString().slice(0, 10)")).unwrap();
        date.as_str().unwrap().to_owned()
    });
    an_outage_is_found_by_its_second_day(tab, api, &evening, &morning);
    each_day_has_its_earnings(tab, api, &evening, &morning);
    tab.assert_no_problems(&[]);
    true
}

fn start_ahead(site: &Site, ahead_s: u64) -> Process {
    let mut command = Command::new(program());
    command.arg("run").env("LD_PRELOAD", FAKETIME).env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    Process::spawn(&site.name, &site.folder, command.env("FAKETIME", format!("+{ahead_s}")), Stdio::piped())
}

fn an_outage_is_found_by_its_second_day(tab: &mut Tab, api: &str, evening: &str, morning: &str) {
    tab.open(api, "outages");
    tab.fill("[name=node]", "Failing");
    tab.press("Enter", "\r");
    tab.choose("[name=from]", morning);
    tab.choose("[name=to]", morning);
    tab.see("main p", "Only outages of the node failing, in this period");
    tab.see("[data-label=From]", &format!("{evening} 23:5"));
    tab.see("[data-label=Until]", &format!("{morning} 00:0"));
}

fn each_day_has_its_earnings(tab: &mut Tab, api: &str, evening: &str, morning: &str) {
    let earnings = get(api, &format!("/v1/earnings?keys=steady&from={evening}&to={evening}"));
    let points = earnings["total"]["points"].as_i64().unwrap();
    assert!(points > 0, "{earnings}");

    tab.open(api, &format!("my-nodes?keys=steady&tz=UTC&from={evening}&to={morning}"));
    tab.click("main summary", "The figures of each day");
    tab.see("details tr", &format!("{morning} not over yet+"));
    tab.wait_for(&format!(
        "[...document.querySelectorAll('details tr')].some(row => row.textContent.replace(/[, ]/g, '') === '{evening}+{points}')"
    ));
}
