//! Sets the ban policy of a super, reads which one is active, and checks that a failing one does no harm.

use rustix::process::Signal;
use serde_json::Value;

use super::strikes::assert_no_strike;
use super::{
    Process, Site, assert_accounts_balance, get, last_round, repository_file, run_err, slot_of_round, start_followers,
    stretched, until,
};

pub fn policy_config(component: &str, config: &str) -> String {
    format!("[policy.ban]\ncomponent = \"{component}\"\nconfig = {config}\n")
}

pub fn set_policy(site: &Site, policy: &str) {
    let text = site.config();
    let head = text.split("[policy.ban]").next().unwrap();
    site.write_config(&format!("{head}{policy}"));
}

pub fn active_digest(api: &str) -> Value {
    get(api, "/v1/policies")["slots"]["ban"]["active"]["digest"].clone()
}

/// The digest of the ban policy in a round.
pub fn policy_of_round(api: &str, number: u64) -> Value {
    slot_of_round(api, number, "ban")["policy"].clone()
}

/// Path of the component of `tests/support/misbehave`.
pub fn misbehave() -> String {
    repository_file("tests/support/misbehave/misbehave.wasm")
}

/// Changes the config file, reloads it, and waits until the new policy is active.
pub fn swap_policy(site: &Site, process: &Process, policy: &str) -> Value {
    let before = active_digest(&site.api);
    set_policy(site, policy);
    process.signal(Signal::HUP);
    until("the new policy to be active", || Some(active_digest(&site.api)).filter(|digest| *digest != before))
}

/// Changes the config file to a harmful policy, reloads it, and confirms the edit as the log says. Returns the digest.
pub fn confirm_policy(site: &Site, process: &Process, policy: &str) -> String {
    let from = process.printed().len();
    set_policy(site, policy);
    process.signal(Signal::HUP);

    let (line, _) = process.wait_for_line_after(from, "the edit to wait", |line| line.contains("needs a confirmation"));
    let digest = line.rsplit_once("policy activate ").unwrap().1.split(' ').next().unwrap();
    site.run_ok(&["policy", "activate", digest, "--accept-warnings"]);
    digest.to_owned()
}

/// Waits for a round from `from` on whose ban slot meets a condition. Returns its number and the slot.
fn wait_for_ban_slot(api: &str, from: u64, what: &str, is_wanted: impl Fn(&Value) -> bool) -> (u64, Value) {
    let mut number = from;
    until(&format!("a round with {what}"), || {
        while number <= last_round(api) {
            let slot = slot_of_round(api, number, "ban");
            if is_wanted(&slot) {
                return Some((number, slot));
            }
            number += 1;
        }
        None
    })
}

/// Activates failing policies, and rolls each of them back. A case has an act of [`misbehave`], the kind of its
/// fault, and words of the fault's message.
pub fn check_faults(cases: &[(&str, &str, &str)]) {
    let folder = tempfile::tempdir().unwrap();
    let good = policy_config("builtin:ban-strikes", "{ warn = 2, suspend = 3, ban = 4, ban_rounds = 6 }");
    let config = format!("ping_timeout_ms = {}\n{good}", stretched(500));
    let site = Site::of_super(folder.path(), "super-1", 1_000, &config);
    let process = site.start();
    let _followers = start_followers(&site, folder.path(), 2);
    let last_good = active_digest(&site.api);
    let first = last_round(&site.api) + 1;

    let mut replaced = String::new();
    for (act, kind, words) in cases {
        let from = last_round(&site.api) + 1;
        replaced = confirm_policy(&site, &process, &policy_config(&misbehave(), &format!("{{ act = \"{act}\" }}")));

        let (failed, slot) = wait_for_ban_slot(&site.api, from, &format!("the fault {kind} of {act}"), |slot| {
            slot["policy"] != last_good && slot["fault"]["kind"] == *kind
        });
        assert!(slot["fault"]["message"].as_str().unwrap().contains(words), "{slot}");
        site.run_ok(&["policy", "rollback", "ban", "--accept-warnings"]);
        wait_for_ban_slot(&site.api, failed, "the previous policy", |slot| slot["policy"] == last_good);
    }

    let (code, text) = run_err(&site.folder, &["policy", "activate", &replaced, "--yes"]);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(code == 1 && text.contains("has rolled this policy back"), "{text}");

    for name in ["f-1", "f-2"] {
        assert_no_strike(&site.api, name, first..);
    }
    assert_accounts_balance(&site.api);
}
