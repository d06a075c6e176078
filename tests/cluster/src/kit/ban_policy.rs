//! Sets the ban policy of a super, and reads which one is active.

use serde_json::Value;

use super::{Site, get, get_round};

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
    let round = get_round(api, number);
    let slots = round["slots"].as_array().cloned().unwrap_or_default();
    slots.iter().find(|slot| slot["slot"] == "ban").map(|slot| slot["policy"].clone()).unwrap_or_default()
}
