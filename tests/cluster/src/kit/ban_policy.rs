//! Sets the ban policy of a super, reads which one is active, and checks that a failing one is replaced.

use rustix::process::Signal;
use serde_json::Value;

use super::{
    Process, Site, assert_accounts_balance, assert_good_standing, get, last_round, repository_file, slot_of_round,
    start_followers, until,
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

/// Path of the component of `tests/misbehave`.
pub fn misbehave() -> String {
    repository_file("tests/misbehave/misbehave.wasm")
}

/// Changes the config file, reloads it, and waits until the new policy is active.
pub fn swap_policy(site: &Site, process: &Process, policy: &str) -> Value {
    let before = active_digest(&site.api);
    set_policy(site, policy);
    process.signal(Signal::HUP);
    until("the new policy to be active", || Some(active_digest(&site.api)).filter(|digest| *digest != before))
}

/// Activates failing policies, each of which the previous policy must replace. A case has an act of [`misbehave`], the kind
/// of its fault, and words of the fault's message.
pub fn check_replacements(cases: &[(&str, &str, &str)]) {
    let folder = tempfile::tempdir().unwrap();
    let good = policy_config("builtin:ban-strikes", "{ warn = 2, suspend = 3, ban = 4, ban_rounds = 6 }");
    let site = Site::of_super(folder.path(), "super-1", 1_000, &good);
    let process = site.start();
    let _followers = start_followers(&site, folder.path(), 2);
    let last_good = active_digest(&site.api);
    for (act, kind, words) in cases {
        let from = last_round(&site.api) + 1;
        let bad = swap_policy(&site, &process, &policy_config(&misbehave(), &format!("{{ act = \"{act}\" }}")));
        // After three faults in ten rounds, the previous policy becomes active automatically.
        until(&format!("the previous policy to be active after {act}"), || {
            (active_digest(&site.api) == last_good).then_some(())
        });

        let slot = (from..=last_round(&site.api))
            .map(|number| slot_of_round(&site.api, number, "ban"))
            .find(|slot| slot["policy"] == bad && slot["fault"]["kind"] == *kind)
            .unwrap_or_else(|| panic!("no round names the fault {kind} of {bad}"));
        assert!(slot["fault"]["message"].as_str().unwrap().contains(words), "{slot}");
    }
    for name in ["f-1", "f-2"] {
        assert_good_standing(&site.api, name);
    }
    assert_accounts_balance(&site.api);
}
