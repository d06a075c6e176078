//! The policies of the demo, and their configs.

use std::collections::BTreeMap;
use std::path::Path;

use config::{Component, PolicySource, builtin, json};
use kernel::model::policies::Slot;
use supernode::policy_manager::ProposalResult;

use crate::demo::Options;
use crate::failure::Failure;

/// Config of the ban policy. Four misses lead to a ban of five rounds, so fifteen rounds show the whole script of a
/// flaky follower.
const BAN_CONFIG: &str = r#"{"ban":4,"ban_rounds":5,"suspend":3,"warn":2}"#;
/// The check, and its config: a mirror must have been updated within six hours.
const CHECK: &str = "check-http";
const CHECK_CONFIG: &str = r#"{"max_age":"6h","path":"/lastsync"}"#;

/// The default policies with the demo's config, replaced by those in the options.
pub(super) fn policies(options: &Options) -> BTreeMap<Slot, PolicySource> {
    let default = Slot::ALL.into_iter().map(|slot| (slot, default_source(slot)));
    default.chain(options.policies.iter().cloned()).collect()
}

/// The policy of a slot that the options do not name.
pub fn default_source(slot: Slot) -> PolicySource {
    let name = builtin::for_slot(slot).map_or(CHECK, |builtin| builtin.name);
    PolicySource { component: Component::Builtin(name.into()), config: default_config(slot, name).into() }
}

fn default_config(slot: Slot, name: &str) -> &'static str {
    let is_default = builtin::for_slot(slot).map_or(CHECK, |builtin| builtin.name) == name;
    match slot {
        Slot::Ban if is_default => BAN_CONFIG,
        Slot::Check if is_default => CHECK_CONFIG,
        Slot::Reward | Slot::Ban | Slot::Signing | Slot::Check => {
            builtin::find(name).map_or("{}", |found| found.config)
        }
    }
}

/// Parses a policy from `builtin:NAME` or a path, with an optional config.
pub fn source(slot: Slot, component: &str, config: Option<&str>) -> Result<PolicySource, json::JsonError> {
    let (component, default) = match component.strip_prefix("builtin:") {
        Some(name) => (Component::Builtin(name.into()), default_config(slot, name)),
        None => (Component::File(Path::new(component).into()), "{}"),
    };
    Ok(PolicySource { component, config: config.map_or_else(|| Ok(default.into()), json::canonical)? })
}

/// Describes the result of a swap.
pub(super) fn swap_text(slot: Slot, component: &str, outcome: ProposalResult) -> Result<String, Failure> {
    Ok(match outcome {
        ProposalResult::Unchanged { policy } => {
            format!("the {slot} policy {component} is active or scheduled already ({policy}): nothing changes")
        }
        ProposalResult::OverriddenByCluster { .. } => {
            format!("the {slot} policy does not change: the cluster's policy applies")
        }
        ProposalResult::Waiting(waiting) => waiting.to_string(),
        ProposalResult::Scheduled(new) => format!(
            "the {slot} policy {} decides from round {} on ({}){}. No ping is lost, and no stream is closed{}",
            new.name,
            new.first_round,
            new.policy,
            new.handover.summary().map(|text| format!("; {text}")).unwrap_or_default(),
            new.handover.warnings().iter().map(|warning| format!("\nwarning: {warning}")).collect::<String>()
        ),
        ProposalResult::Refused { component, findings } => {
            let message =
                format!("{component} is rejected, and the {slot} policy does not change:\n  {}", findings.join("\n  "));
            return Err(Failure::plain(message));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_builtin_policy_without_config_gets_the_demos_config() {
        let ban = source(Slot::Ban, "builtin:ban-strikes", None).unwrap();
        assert_eq!(ban.config, BAN_CONFIG);
        assert_eq!(source(Slot::Check, "builtin:check-http", None).unwrap().config, CHECK_CONFIG);
        assert_ne!(source(Slot::Check, "builtin:check-tcp", None).unwrap().config, CHECK_CONFIG);
        let file = source(Slot::Ban, "my.wasm", Some("{ \"b\": 1, \"a\": 2 }")).unwrap();
        assert_eq!((file.component.to_string().as_str(), file.config.as_str()), ("my.wasm", r#"{"a":2,"b":1}"#));
        assert_eq!(source(Slot::Ban, "my.wasm", None).unwrap().config, "{}");
        assert!(source(Slot::Ban, "my.wasm", Some("{")).is_err());
    }
}
