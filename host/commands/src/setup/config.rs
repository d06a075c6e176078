//! `config`: checks a config file, or shows its effective values.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use config;
use config::{Config, PolicySource, Role};
use kernel::Settings;
use kernel::model::policies::Slot;
use net::listen::certificate::Certificate;
use serde_json::{Map, Value, json};

use crate::block_on;
use crate::failure::Failure;
use crate::options::output::OutputOptions;
use crate::program::Program;
use crate::text::{Columns, note};

/// Check a config file, or show its effective values
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    Check(CheckConfig),
    Show(ShowConfig),
}

/// Check a config without starting a node: prints `ok`, or every problem with its line and a fix
///
/// It also refuses what the node's next start would refuse, such as another cluster.id, role or key than its data has.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward config check node.toml")]
pub struct CheckConfig {
    /// The config file; the default is node.toml
    file: Option<PathBuf>,
    /// The same as FILE
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    config: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOptions,
}

/// Show every config key with its value and origin: the file, the environment or the default
///
/// A running cluster may use other values than its supers' files: `doctor` lists the differences.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward config show --config super-1/node.toml --output json")]
pub struct ShowConfig {
    /// The config file; the default is node.toml
    file: Option<PathBuf>,
    /// The same as FILE
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    config: Option<PathBuf>,
    #[command(flatten)]
    output: OutputOptions,
}

impl ConfigCommand {
    pub fn run(self, program: &Program) -> Result<(), Failure> {
        match self {
            Self::Check(CheckConfig { file, config, output }) => {
                let file = file.or(config).unwrap_or_else(|| "node.toml".into());
                let config = config::load_complete(&file, &config::environment())?;
                check_node(program, &config)?;
                if config.role == Role::Super {
                    for (slot, source) in &config.policies {
                        check_policy(program, &config, *slot, source)?;
                    }
                }

                let answer = json!({
                    "file": file.display().to_string(), "role": config.role.name(), "name": config.name,
                    "warnings": config.warnings,
                });
                output.print(&answer, |_| "ok\n".into())
            }
            Self::Show(ShowConfig { file, config, output }) => {
                let config = file.or(config).unwrap_or_else(|| "node.toml".into());
                let values = config::explain(&config, &config::environment())?;
                let answer: Map<String, Value> = values
                    .iter()
                    .map(|value| {
                        let json = config_value(&value.text);
                        (value.key.into(), json!({ "value": value.text, "json": json, "from": value.source }))
                    })
                    .collect();

                output.print(&answer.into(), |_| {
                    if values.iter().any(|value| value.key == Settings::ADMISSION) {
                        note(
                            "note: a running cluster may have other settings; `pingward cluster settings` shows those",
                        );
                    }

                    let mut columns = Columns::new(&["key", "value", "from"]);
                    for value in values {
                        columns.row([value.key.into(), value.text, value.source]);
                    }
                    columns.text("no keys")
                })
            }
        }
    }
}

/// Fails if the node's start would, for another reason than a policy or a taken port. Prints what is merely odd.
pub(super) fn check_node(program: &Program, config: &Config) -> Result<(), Failure> {
    let at_file = |failure: Failure| failure.at(config.file.display().to_string());
    program.require_role(config.role).map_err(at_file)?;
    block_on(async { Ok(server::check_start(config).await?) }).map_err(at_file)?;

    for warning in &config.warnings {
        note(&format!("warning: {warning}"));
    }

    if let Some(files) = &config.tls {
        let certificate = Certificate::load(files).map_err(|error| at_file(Failure::plain(error.to_string())))?;
        if let Some(expired) = certificate.expired {
            note(&format!("note: {expired}"));
        }
    }

    if config.role == Role::Super
        && let Some(Err(error)) = config.check_secret_file.as_deref().map(config::read_secret)
    {
        note(&format!("note: {error}"));
    }
    Ok(())
}

/// Fails if nodes would reject a policy of a super's config.
pub(super) fn check_policy(
    program: &Program,
    config: &Config,
    slot: Slot,
    source: &PolicySource,
) -> Result<(), Failure> {
    let check = program.check_policy.ok_or_else(|| program.unsupported_role(config.role))?;
    check(slot, source, &config.settings)
        .map_err(|failure| failure.at(format!("{}, [policy.{slot}]", config.file.display())))
}

/// A config value as JSON; null if it is empty, as for a key without a default. Policies' configs are JSON already, and
/// their defaults are TOML.
fn config_value(text: &str) -> Value {
    serde_json::from_str(text)
        .ok()
        .or_else(|| {
            let mut document: Value = toml::from_str(&format!("value = {text}")).ok()?;
            document.get_mut("value").map(Value::take)
        })
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_values_are_real_json() {
        for (text, value) in [
            ("\"lab\"", json!("lab")),
            ("1_000", json!(1_000)),
            ("true", json!(true)),
            ("[\"10.0.0.1:7001\"]", json!(["10.0.0.1:7001"])),
            ("{ warn = 1 }", json!({ "warn": 1 })),
            ("{\"warn\":1}", json!({ "warn": 1 })),
            ("", Value::Null),
        ] {
            assert_eq!(config_value(text), value, "{text}");
        }
    }
}
