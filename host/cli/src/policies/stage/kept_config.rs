//! Chooses the config of a component that is staged without one.
//!
//! A config belongs to its policy's name. A new build gets the config with which that name was active last, because
//! its defaults could ban nodes that the operator has chosen to keep.
//!
//! After a rollback within one name, that is the config of the earlier version. The later config may have been the
//! mistake, so the command only shows it.

use api::op;
use api::policies::{PoliciesView, PolicyView};
use api::status::ReplacedPolicy;
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::text::{field, note};
use config::builtin;
use kernel::model::policies::{FaultKind, Slot};
use kernel::rules::policies::NEUTRAL;
use kernel::{Digest, Settings};
use policy::DescribeError;
use serde_json::Value;

use crate::policies::author::component::{canonical_config, create_engine, rejected};
use crate::policies::switches::{PolicySwitch, Switches, read_switches};

const DEFAULT_CONFIG: &str = "{}";

/// The last policy that was active under a name.
#[derive(Debug)]
struct NamedConfig {
    name: String,
    component: String,
    /// Canonical JSON.
    config: String,
    is_active: bool,
    /// Another config of this name, which a rollback has replaced since the last activation.
    rolled_back: Option<String>,
}

/// The configs of a slot, one for each name, the latest first.
#[derive(Debug)]
struct KnownConfigs {
    configs: Vec<NamedConfig>,
    /// Whether the super still stores every policy that was active.
    is_complete: bool,
}

/// The config with which the component's name was active last, or else the default config.
pub async fn config_for(api: &ApiClient, slot: Slot, component: &[u8]) -> Result<String, Failure> {
    let policies: PoliciesView = api.read(op::Policies).await?;
    let Switches { newest_first, is_cut } = read_switches(api, slot, |_| false).await?;
    let KnownConfigs { configs, is_complete } = KnownConfigs::of(&policies, slot, &newest_first)?;

    let component = component.to_vec();
    let search = tokio::task::spawn_blocking(move || find_config(configs, &component));
    let found =
        search.await.map_err(|error| Failure::plain(format!("the component cannot be examined: {error}")))??;

    if !is_complete && !found.as_ref().is_some_and(|found| found.is_active) {
        note(
            "note: the super no longer stores the configs of all earlier policies; if this policy was active before, \
             give its config with --policy-config",
        );
    } else if is_cut && found.is_none() {
        note(
            "note: the change log is too long to search for all earlier policies; if this policy was active before, \
             give its config with --policy-config",
        );
    }

    if let Some(NamedConfig { name, rolled_back: Some(config), .. }) = &found {
        note(&format!(
            "note: the version of {} that was rolled back had the config {}; to use it, give it with --policy-config",
            field(name),
            field(config)
        ));
    }

    let Some(found) = found.filter(|found| found.config != DEFAULT_CONFIG) else { return Ok(DEFAULT_CONFIG.into()) };
    note(&format!(
        "note: keeping the {} config of {}: {}; --policy-config '{{}}' resets it",
        found.adjective(),
        field(&found.name),
        field(&found.config)
    ));
    Ok(found.config)
}

impl NamedConfig {
    /// Every cluster has run built-in policies, whose configs spell out their defaults.
    fn is_default(&self) -> bool {
        let is_builtin = builtin::find(&self.name).is_some_and(|builtin| builtin.config == self.config);
        self.rolled_back.is_none() && (self.config == DEFAULT_CONFIG || is_builtin && !self.is_active)
    }

    const fn adjective(&self) -> &'static str {
        if self.is_active { "active" } else { "last" }
    }
}

impl KnownConfigs {
    /// `switches` has the newest first.
    fn of(policies: &PoliciesView, slot: Slot, switches: &[PolicySwitch]) -> Result<Self, Failure> {
        let mut known = Self { configs: Vec::new(), is_complete: true };
        if let Some(PolicyView { name: Some(name), component, config, .. }) = &policies.slots.get(slot).active {
            known.add(name, component, config, true, false)?;
        }

        // Only `from` is sure to have been active, because a switch can be cancelled.
        let mut is_rolled_back = true;
        for switch in switches {
            is_rolled_back &= switch.is_rollback;
            if switch.from == NEUTRAL {
                continue;
            }

            match &switch.replaced {
                Some(ReplacedPolicy { name, component, config }) => {
                    known.add(name, component, config, false, is_rolled_back)?;
                }
                None => known.is_complete = false,
            }
        }
        Ok(known)
    }

    /// Adds a config, unless its name has a later one.
    fn add(
        &mut self,
        name: &str,
        component: &str,
        config: &Value,
        is_active: bool,
        is_rolled_back: bool,
    ) -> Result<(), Failure> {
        let config = canonical_config(config)?;
        match self.configs.iter_mut().find(|later| later.name == name) {
            Some(later) if is_rolled_back && later.config != config => _ = later.rolled_back.get_or_insert(config),
            Some(_) => {}
            None => self.configs.push(NamedConfig {
                name: name.into(),
                component: component.into(),
                config,
                is_active,
                rolled_back: None,
            }),
        }
        Ok(())
    }
}

/// The entry with the component's name. A default config may be missed: finding it is not worth a compilation.
fn find_config(configs: Vec<NamedConfig>, component: &[u8]) -> Result<Option<NamedConfig>, Failure> {
    let digest = Digest::of(component).to_string();
    let is_same = |known: &NamedConfig| known.component == digest;
    if configs.iter().any(is_same) {
        return Ok(configs.into_iter().find(is_same));
    }

    let mut candidates = configs.into_iter().filter(|known| !known.is_default()).peekable();
    if candidates.peek().is_none() {
        return Ok(None);
    }

    let engine = create_engine()?;
    for known in candidates {
        if is_build_of(&engine, &known, component)? {
            return Ok(Some(known));
        }
    }
    Ok(None)
}

/// Whether a component has the name of a known policy. Fails if it has, but rejects that policy's config.
fn is_build_of(engine: &policy::Engine, known: &NamedConfig, component: &[u8]) -> Result<bool, Failure> {
    // A component says its name only together with a config that it accepts.
    let has_name_with = |config: &str| {
        let inspection = policy::inspect(engine, component, config, &Settings::default().policy_limits())
            .map_err(|findings| rejected("nodes would reject this component", &findings))?;
        Ok::<_, Failure>(inspection.describe_result.map(|description| description.name == known.name))
    };

    let refusal = match has_name_with(&known.config)? {
        Ok(has_name) => return Ok(has_name),
        Err(refusal) => refusal,
    };
    match has_name_with(DEFAULT_CONFIG)? {
        Ok(true) => Err(Failure::new(
            format!(
                "this build of {} rejects the {} config {}: {refusal}",
                field(&known.name),
                known.adjective(),
                field(&known.config)
            ),
            "give its whole config with --policy-config; '{}' chooses the defaults",
        )),
        // The cluster may allow higher limits, so the super could accept what has failed here.
        Err(DescribeError::Fault(fault)) if fault.kind != FaultKind::Refused => {
            Err(Failure::new(format!("the component did not say its name: {fault}"), "add --policy-config"))
        }
        // If the component rejects the default config too, the super refuses it and says why.
        Ok(false) | Err(_) => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use kernel::RoundId;
    use serde_json::json;

    use super::*;

    fn stored(name: &str, number: u32) -> PolicyView {
        let digest = format!("{name}-{number}").into();
        PolicyView { digest, name: Some(name.into()), config: json!({ "n": number }), ..PolicyView::default() }
    }

    /// A switch away from a policy, which the super describes unless it no longer stores it.
    fn switch_from(name: &str, number: u32, is_described: bool) -> PolicySwitch {
        let PolicyView { digest, component, config, .. } = stored(name, number);
        let replaced = is_described.then(|| ReplacedPolicy { name: name.into(), component, config });
        PolicySwitch { from: digest.into(), to: "any".into(), round: RoundId(1), is_rollback: false, replaced }
    }

    fn known(switches: &[PolicySwitch]) -> (String, bool) {
        let mut policies = PoliciesView::default();
        policies.slots.ban.active = Some(stored("a", 3));
        policies.slots.ban.staged = vec![stored("b", 2), stored("never-active", 1)];

        let known = KnownConfigs::of(&policies, Slot::Ban, switches).unwrap();
        (known.configs.iter().map(|one| format!("{}{}", one.name, one.config)).collect(), known.is_complete)
    }

    #[test]
    fn a_name_has_the_config_with_which_it_was_active_last() {
        let switches = [("b", 2), ("a", 2), ("b", 1), ("c", 1)].map(|(name, number)| switch_from(name, number, true));
        assert_eq!(known(&switches), (r#"a{"n":3}b{"n":2}c{"n":1}"#.into(), true));
    }

    #[test]
    fn a_rolled_back_config_is_named_until_the_next_activation() {
        let mut policies = PoliciesView::default();
        policies.slots.ban.active = Some(stored("a", 1));
        let rollback = PolicySwitch { is_rollback: true, ..switch_from("a", 2, true) };

        let known = KnownConfigs::of(&policies, Slot::Ban, std::slice::from_ref(&rollback)).unwrap().configs;
        assert_eq!((&*known[0].config, known[0].rolled_back.as_deref()), (r#"{"n":1}"#, Some(r#"{"n":2}"#)));

        let known = KnownConfigs::of(&policies, Slot::Ban, &[switch_from("a", 3, true), rollback]).unwrap();
        assert_eq!(known.configs[0].rolled_back, None);
    }

    #[test]
    fn a_policy_that_is_no_longer_stored_leaves_the_configs_incomplete() {
        let switches = [switch_from("b", 2, true), switch_from("c", 1, false)];
        assert_eq!(known(&switches), (r#"a{"n":3}b{"n":2}"#.into(), false));
    }
}
