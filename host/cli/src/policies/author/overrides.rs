//! The option `--set`, which changes cluster settings while a policy is checked or measured.

use clap::Args;
use commands::failure::Failure;
use commands::options::values::assignment;
use kernel::Settings;

/// The cluster settings that apply while a policy is checked or measured.
#[derive(Clone, Debug, Args)]
pub struct SettingOverrides {
    /// Change a cluster setting from its default, such as policy_limits.state_bytes=1262; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = assignment)]
    set: Vec<(String, String)>,
}

impl SettingOverrides {
    pub fn settings(&self) -> Result<Settings, Failure> {
        apply_settings(Settings::default(), &self.set)
    }
}

/// Applies the values of `--set`.
pub fn apply_settings(mut settings: Settings, changes: &[(String, String)]) -> Result<Settings, Failure> {
    for (key, value) in changes {
        settings.set(key, value).map_err(|error| {
            Failure::usage(format!("--set {key}={value}: {error}"), "`pingward config show` lists the keys")
        })?;
    }
    Ok(settings)
}
