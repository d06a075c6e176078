//! Compares a super's config file with the settings and policies of its cluster. Scheduled changes count as made.

use api::policies::{PoliciesView, PolicyView};
use api::settings::SettingsView;
use api::text::{set_command, stage_command};
use config::{Component, Config, PolicySource, builtin};
use kernel::base::limits::COMPONENT_BYTES;
use kernel::model::members::AdmissionMode;
use kernel::model::policies::Slot;
use kernel::{Digest, Settings};

use super::Finding;

const CHECK: &str = "config";

pub(super) fn check(config: &Config, settings: &SettingsView, policies: &PoliciesView) -> Vec<Finding> {
    let mut findings = compare_settings(config, settings);
    findings.extend(open_admission(config, settings));
    for slot in Slot::ALL {
        let view = policies.slots.get(slot);
        let policy = view.scheduled.as_ref().map_or(view.active.as_ref(), |scheduled| scheduled.policy.as_ref());
        findings.extend(compare_policy(config, slot, policy));
        findings.extend(policy.and_then(|policy| earlier_version(slot, policy)));
    }
    findings
}

fn compare_settings(config: &Config, view: &SettingsView) -> Vec<Finding> {
    let compare = |(key, in_file): (&str, String)| {
        let in_cluster = view.latest(key).filter(|value| *value != in_file)?;
        Some(if config.configured_settings.iter().any(|(named, _)| named == key) {
            differs(key, &in_file, &in_cluster, &set_command(key, &in_file))
        } else {
            left_out(key, &in_cluster)
        })
    };
    config.settings.entries().into_iter().filter_map(compare).collect()
}

/// Clusters of early releases are open without anybody's decision.
fn open_admission(config: &Config, view: &SettingsView) -> Option<Finding> {
    // The file's value is `open` only if the file says so.
    if view.latest(Settings::ADMISSION)? != "open" || config.settings.admission_mode() == AdmissionMode::Open {
        return None;
    }

    let hint = format!(
        "to close the network, run: {}. If it is meant to be open, write admission = \"open\" under [cluster]",
        set_command(Settings::ADMISSION, "local")
    );
    Some(Finding::warning("admission", "the network is open: anybody who reaches a super can join and earn", hint))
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
        Component::Builtin(name) => policy.is_builtin(name),
        Component::File(path) => config::input::read_bytes(path, COMPONENT_BYTES as u64)
            .is_ok_and(|bytes| policy.component == Digest::of(&bytes)),
    }
}

/// Reports a builtin of which this release has a newer version.
fn earlier_version(slot: Slot, policy: &PolicyView) -> Option<Finding> {
    let name = policy.name.as_ref()?;
    if !builtin::is_earlier_version(&policy.component.known()?) {
        return None;
    }

    let source = PolicySource { component: Component::Builtin(name.clone()), config: policy.config.to_string() };
    let detail = format!("the cluster runs an earlier version of builtin:{name}");
    let hint = format!("for this release's version, run: {}", stage_command(slot, &source));
    Some(Finding::warning("policy", detail, hint))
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
    fn an_earlier_version_of_a_builtin_is_reported_and_a_copy_with_its_name_is_a_difference() {
        let text = "node.role = 'super'\npolicy.reward.config = { points_per_round = 7 }";
        let config = config::parse("node.toml".as_ref(), text, &[]).unwrap();
        let policy = |component: Digest| PolicyView {
            name: Some(builtin::REWARD.name.into()),
            component: component.into(),
            config: serde_json::json!({ "points_per_round": 7 }),
            config_digest: Digest::of(br#"{"points_per_round":7}"#).into(),
            ..PolicyView::default()
        };
        let earlier =
            policy("sha256:73e6ccd3447d69052249c0d1ccafa9558cf1d2228b3a96fc2432c18ceea98eb8".parse().unwrap());
        let copy = policy(Digest::of(b"a copy"));

        assert!(earlier_version(Slot::Reward, &policy(Digest::of(builtin::REWARD.component))).is_none());
        assert!(compare_policy(&config, Slot::Reward, Some(&earlier)).is_none());
        let hint = earlier_version(Slot::Reward, &earlier).unwrap().hint.unwrap();
        assert!(hint.ends_with(r#"reward builtin:reward-flat --policy-config '{"points_per_round":7}' --activate"#));

        assert!(compare_policy(&config, Slot::Reward, Some(&copy)).is_some());
        assert!(earlier_version(Slot::Reward, &copy).is_none());
    }
}
