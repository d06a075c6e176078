//! Commands for setup: config files, keys and shell completions.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use clap_complete::Shell;
use config::{self, Role};
use net::keys::NodeKey;
use serde_json::{Map, Value, json};

use super::author::check_configured_policy;
use super::output::OutputOptions;
use crate::failure::Failure;
use crate::text::{Columns, note, print};

/// Create or show a node's key
#[derive(Debug, Subcommand)]
pub enum Key {
    New(NewKey),
    Show(ShowKey),
}

/// Create a key file (ed25519, PKCS#8 PEM, mode 0600); existing files are never overwritten
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward key new wallet.key")]
pub struct NewKey {
    /// The key file to write
    #[arg(default_value = "node.key")]
    file: PathBuf,
    #[command(flatten)]
    output: OutputOptions,
}

/// Show the public key of a key file, which identifies the node
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward key show follower-1/node.key")]
pub struct ShowKey {
    /// The key file
    #[arg(default_value = "node.key")]
    file: PathBuf,
    #[command(flatten)]
    output: OutputOptions,
}

impl Key {
    pub fn run(self) -> Result<(), Failure> {
        let (key, file, output) = match self {
            Self::New(NewKey { file, output }) => {
                let key = NodeKey::generate().map_err(anyhow::Error::new)?;
                key.save(&file).map_err(anyhow::Error::new)?;
                note(&format!("wrote {}; keep it secret: anyone with this file can act as the node", file.display()));
                (key, file, output)
            }
            Self::Show(ShowKey { file, output }) => (NodeKey::load(&file).map_err(anyhow::Error::new)?, file, output),
        };
        let answer = json!({ "node": key.id().to_string(), "file": file.display().to_string() });
        output.print(&answer, |_| format!("{}\n", key.id()))
    }
}

/// Check a config file, or show its effective values
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    Check(CheckConfig),
    Show(ShowConfig),
}

/// Check a config without starting a node: prints `ok`, or every problem with its line and a fix
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward config check node.toml")]
pub struct CheckConfig {
    /// The config file
    #[arg(default_value = "node.toml")]
    file: PathBuf,
    #[command(flatten)]
    output: OutputOptions,
}

/// Show every config key with its value and origin: the file, the environment or the default
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward config show --config super-1/node.toml --output json")]
pub struct ShowConfig {
    /// The config file
    #[arg(long, value_name = "FILE", default_value = "node.toml")]
    config: PathBuf,
    #[command(flatten)]
    output: OutputOptions,
}

impl ConfigCommand {
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::Check(CheckConfig { file, output }) => {
                let config = config::load_complete(&file, &config::environment())?;
                for remark in &config.warnings {
                    note(&format!("note: {remark}"));
                }
                if config.role == Role::Super {
                    for (slot, source) in &config.policies {
                        check_configured_policy(*slot, source, &config.settings)
                            .map_err(|failure| failure.at(format!("{}, [policy.{slot}]", file.display())))?;
                    }
                }
                let answer = json!({
                    "file": file.display().to_string(), "role": config.role.name(), "name": config.name,
                    "warnings": config.warnings,
                });
                output.print(&answer, |_| "ok\n".into())
            }
            Self::Show(ShowConfig { config, output }) => {
                let values = config::explain(&config, &config::environment())?;
                let answer: Map<String, Value> = values
                    .iter()
                    .map(|value| {
                        let json = config_value(&value.text);
                        (value.key.into(), json!({ "value": value.text, "json": json, "from": value.source }))
                    })
                    .collect();
                output.print(&answer.into(), |_| {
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

/// Print completions for a shell
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward completions bash > /etc/bash_completion.d/pingward
  pingward completions zsh > ~/.zfunc/_pingward
  pingward completions fish > ~/.config/fish/completions/pingward.fish")]
pub struct Completions {
    /// The shell
    #[arg(value_enum)]
    shell: Shell,
}

impl Completions {
    pub fn run(self, command: &mut clap::Command) -> Result<(), Failure> {
        let mut text = Vec::new();
        clap_complete::generate(self.shell, command, "pingward", &mut text);
        print(&String::from_utf8_lossy(&text))
    }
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

    #[test]
    fn completions_include_every_command() {
        let mut command = <super::super::Cli as clap::CommandFactory>::command();
        let mut text = Vec::new();
        clap_complete::generate(Shell::Bash, &mut command, "pingward", &mut text);
        let text = String::from_utf8(text).unwrap();
        for word in ["demo", "claim", "rounds", "compensate"] {
            assert!(text.contains(word), "{word}");
        }
    }
}
