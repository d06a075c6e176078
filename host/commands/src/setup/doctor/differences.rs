//! Compares a super's config file with the settings and policies of its cluster. Scheduled changes count as made.

use api::text::{set_command, stage_command};
use api::view::{PoliciesView, PolicyView, SettingsView};
use config::{Component, Config, PolicySource, builtin};
use kernel::base::limits::COMPONENT_BYTES;
use kernel::policies::interface::Slot;
use kernel::{Digest, Settings};

use super::Finding;
use crate::text::unquoted;

const CHECK: &str = "config";

pub(super) fn check(config: &Config, settings: &SettingsView, policies: &PoliciesView) -> Vec<Finding> {
    let mut findings = compare_settings(config, settings);
    for slot in Slot::ALL {
        let view = policies.slots.get(slot);
        let policy = view.scheduled.as_ref().map_or(view.active.as_ref(), |scheduled| scheduled.policy.as_ref());
        findings.extend(compare_policy(config, slot, policy));
        findings.extend(policy.and_then(|policy| other_version(config, slot, policy)));
    }
    findings
}

fn compare_settings(config: &Config, view: &SettingsView) -> Vec<Finding> {
    let compare = |(key, in_file): (&str, String)| {
        let in_cluster = latest_value(view, key).filter(|value| *value != in_file)?;
        Some(if config.configured_settings.iter().any(|(named, _)| named == key) {
            differs(key, &in_file, &in_cluster, &set_command(key, &in_file))
        } else {
            left_out(key, &in_cluster)
        })
    };
    config.settings.entries().into_iter().filter_map(compare).collect()
}

fn latest_value(view: &SettingsView, key: &str) -> Option<String> {
    if let Some(next) = view.next_versions.as_ref().filter(|_| key == Settings::ACCEPT_VERSIONS) {
        return Some(next.accept_versions.clone());
    }
    let value = view.next.as_ref().and_then(|next| next.settings.get(key)).or_else(|| view.settings.get(key))?;
    Some(unquoted(value))
}

fn compare_policy(config: &Config, slot: Slot, policy: Option<&PolicyView>) -> Option<Finding> {
    let is_same = match (config.policies.get(&slot), policy) {
        (Some(source), Some(policy)) => {
            names_component(source, policy) && policy.config_digest == Digest::of(source.config.as_bytes())
        }
        (source, policy) => source.is_none() && policy.is_none(),
    };
    if is_same {
        return None;
    }

    let key = format!("[policy.{slot}]");
    let describe =
        |policy: &PolicyView| format!("{} {}", policy.name.as_deref().unwrap_or(&policy.digest), policy.config);
    let in_cluster = policy.map_or_else(|| "none".into(), describe);
    Some(match config.named_policy(slot) {
        Some(source) => {
            let in_file = format!("{} {}", source.component, source.config);
            differs(&key, &in_file, &in_cluster, &stage_command(slot, source))
        }
        None => left_out(&key, &in_cluster),
    })
}

fn names_component(source: &PolicySource, policy: &PolicyView) -> bool {
    match &source.component {
        Component::Builtin(name) => policy.name.as_ref() == Some(name),
        Component::File(path) => config::input::read_bytes(path, COMPONENT_BYTES as u64)
            .is_ok_and(|bytes| policy.component == Digest::of(&bytes)),
    }
}

/// Reports a component with the name of a builtin and other bytes, unless the file asks for exactly these.
fn other_version(config: &Config, slot: Slot, policy: &PolicyView) -> Option<Finding> {
    let name = builtin::find(policy.name.as_ref()?)?.name;
    let is_own =
        |source: &PolicySource| matches!(source.component, Component::File(_)) && names_component(source, policy);
    if builtin::is_builtin(name, &policy.component.known()?) || config.policies.get(&slot).is_some_and(is_own) {
        return None;
    }

    let source = PolicySource { component: Component::Builtin(name.into()), config: policy.config.to_string() };
    let detail = format!("the cluster runs an earlier version of builtin:{name}, or another build of it");
    Some(Finding::warning(
        "policy",
        detail,
        format!("for this release's version, run: {}", stage_command(slot, &source)),
    ))
}

fn differs(key: &str, in_file: &str, in_cluster: &str, command: &str) -> Finding {
    let detail = format!("{key} differs: the file has {in_file}, the cluster has {in_cluster}");
    Finding::warning(
        CHECK,
        detail,
        format!("reload a new edit, write the cluster's value into the file, or run: {command}"),
    )
}

/// A file need not name what commands or other supers' files have decided, so this is no warning.
fn left_out(key: &str, in_cluster: &str) -> Finding {
    Finding::ok(CHECK, format!("{key} is not in the file; the cluster has {in_cluster}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_version_of_a_builtin_is_reported_but_is_no_difference() {
        let config = config::parse("node.toml".as_ref(), "node.role = \"super\"", &[]).unwrap();
        let policy = |component: &[u8]| PolicyView {
            name: Some(builtin::REWARD.name.into()),
            component: Digest::of(component).into(),
            config: serde_json::from_str(builtin::REWARD.config).unwrap(),
            config_digest: Digest::of(builtin::REWARD.config.as_bytes()).into(),
            ..PolicyView::default()
        };

        assert!(other_version(&config, Slot::Reward, &policy(builtin::REWARD.component)).is_none());
        assert!(compare_policy(&config, Slot::Reward, Some(&policy(b"earlier"))).is_none());
        let hint = other_version(&config, Slot::Reward, &policy(b"earlier")).unwrap().hint.unwrap();
        assert!(hint.ends_with(r#"reward builtin:reward-flat --policy-config '{"points_per_round":10}' --activate"#));
    }
}
