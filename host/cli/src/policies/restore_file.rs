//! `policy restore-file`: writes the active component to the lost file that a super's config names.

use std::path::PathBuf;

use api::op;
use api::policies::PoliciesView;
use clap::Args;
use commands::failure::Failure;
use commands::files::{Destination, Existing, write_failure};
use commands::options::connection::ConnectionOptions;
use commands::options::values::slot;
use commands::text::{field, note};
use config::{Component, PolicySource};
use kernel::Digest;
use kernel::model::policies::Slot;
use serde_json::{Value, json};

use super::upload::download_component;

/// Write the active component to the lost .wasm file that a super's config names
///
/// The cluster stores its policies, so they work without their files, and a restore brings them back. Run this on each
/// super that lacks the file, and then reload its config. An existing file is never replaced.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy restore-file reward --config super-1/node.toml")]
pub struct RestoreFile {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: Slot,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl RestoreFile {
    pub async fn run(self) -> Result<(), Failure> {
        let slot = self.slot;
        let api = self.connection.operator_api()?;
        let policies: PoliciesView = api.read(op::Policies).await?;
        let Some(active) = &policies.slots.get(slot).active else {
            let hint = "build the component again, or remove its section from the config";
            return Err(Failure::new(format!("the cluster has no active {slot} policy"), hint));
        };

        let (file, file_config) = self.named_file()?;
        let destination = Destination::find(&file, Existing::Keep)?.shared();
        let component = download_component(&api, &active.component).await?;
        if active.component != Digest::of(&component) {
            return Err(Failure::new("the downloaded component has another digest", "retry, or ask another super"));
        }

        if let Some(folder) = file.parent() {
            std::fs::create_dir_all(folder).map_err(|error| write_failure(folder, &error))?;
        }
        destination.write(&component)?;

        if !serde_json::from_str::<Value>(&file_config).is_ok_and(|config| config == active.config) {
            note(&format!(
                "warning: [policy.{slot}] has another `config` than the active policy, so a reload may change the policy; \
                 `pingward policy list` shows the active one"
            ));
        }

        let location = file.display().to_string();
        self.connection.output.print(&json!({ "file": location, "component": active.component }), |_| {
            let name = field(&active.name);
            format!("wrote {location}, the component of {name}; reload this super's config, with SIGHUP or a restart\n")
        })
    }

    /// The file of the slot's component, and the policy's config, as the super's config has them.
    fn named_file(&self) -> Result<(PathBuf, String), Failure> {
        let config = self.connection.selected_config()?;
        match config.and_then(|config| config.policies.get(&self.slot).cloned()) {
            Some(PolicySource { component: Component::File(file), config }) => Ok((file, config)),
            Some(_) | None => Err(Failure::new(
                format!("no config names a file in [policy.{}]", self.slot),
                "run this in the super's folder, or add --config FILE",
            )),
        }
    }
}
