//! Chooses the config of a component that is staged without one.
//!
//! A new build of the active policy keeps that policy's config. Its defaults could ban nodes that the operator has chosen to keep.

use api::view::{PoliciesView, PolicyView};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::text::{field, note};
use config::json::canonical;
use kernel::policies::decide::{FaultKind, Slot};
use kernel::{Digest, Settings};
use policy::DescribeError;

use crate::commands::author::component::{create_engine, rejected};

pub const DEFAULT_CONFIG: &str = "{}";

/// The active config if the component has the active policy's name, or else the default config.
pub async fn config_for(api: &ApiClient, slot: Slot, component: &[u8]) -> Result<String, Failure> {
    let policies: PoliciesView = api.read("/v1/policies").await?;
    let Some(active) = policies.slots.get(slot).active.clone() else { return Ok(DEFAULT_CONFIG.into()) };
    let config = canonical(&active.config.to_string())
        .map_err(|error| Failure::plain(format!("the active config cannot be read: {error}")))?;
    if config == DEFAULT_CONFIG {
        return Ok(config);
    }

    let component = component.to_vec();
    let choice = tokio::task::spawn_blocking(move || {
        if !is_build_of(&active, &component, &config)? {
            return Ok(DEFAULT_CONFIG.into());
        }
        let name = field(&active.name);
        note(&format!(
            "note: keeping the active config of {name}: {}; --policy-config '{{}}' resets it",
            field(&config)
        ));
        Ok(config)
    });
    choice.await.map_err(|error| Failure::plain(format!("the component cannot be examined: {error}")))?
}

/// Whether a component has the name of the active policy. Fails if it has, but rejects that policy's `config`.
fn is_build_of(active: &PolicyView, component: &[u8], config: &str) -> Result<bool, Failure> {
    if Digest::of(component).to_string() == active.component {
        return Ok(true);
    }

    // A component says its name only together with a config that it accepts.
    let engine = create_engine()?;
    let has_name_with = |config: &str| {
        let inspection = policy::inspect(&engine, component, config, &Settings::default().policy_limits())
            .map_err(|findings| rejected("nodes would reject this component", &findings))?;
        Ok::<_, Failure>(inspection.describe_result.map(|description| Some(description.name) == active.name))
    };

    let refusal = match has_name_with(config)? {
        Ok(has_name) => return Ok(has_name),
        Err(refusal) => refusal,
    };
    match has_name_with(DEFAULT_CONFIG)? {
        Ok(true) => Err(Failure::new(
            format!(
                "this build of {} rejects the active config {}: {refusal}",
                field(&active.name),
                field(&config.to_owned())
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
