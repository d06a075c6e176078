//! `key`: creates and shows a node's key.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use net::keys::NodeKey;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::options::output::OutputOptions;
use crate::text::note;

/// Create or show a node's key
#[derive(Debug, Subcommand)]
pub enum Key {
    New(NewKey),
    Show(ShowKey),
}

impl Key {
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::New(NewKey { file, output }) => {
                let key = NodeKey::generate().map_err(anyhow::Error::new)?;
                key.save(&file).map_err(anyhow::Error::new)?;
                note(&format!(
                    "wrote {}; keep it secret: anyone with this file can sign with this key",
                    file.display()
                ));
                output.print_new_key(&key_json(&key, &file), |_| format!("{}\n", key.id()))
            }
            Self::Show(ShowKey { file, output }) => {
                let key = NodeKey::load(&file).map_err(anyhow::Error::new)?;
                output.print(&key_json(&key, &file), |_| format!("{}\n", key.id()))
            }
        }
    }
}

fn key_json(key: &NodeKey, file: &Path) -> Value {
    json!({ "node": key.id().to_string(), "file": file.display().to_string() })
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
