//! `key`: creates and shows a node's key.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use net::keys::NodeKey;
use serde_json::json;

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
        let (key, file, output) = match self {
            Self::New(NewKey { file, output }) => {
                let key = NodeKey::generate().map_err(anyhow::Error::new)?;
                key.save(&file).map_err(anyhow::Error::new)?;
                note(&format!(
                    "wrote {}; keep it secret: anyone with this file can sign with this key",
                    file.display()
                ));
                (key, file, output)
            }
            Self::Show(ShowKey { file, output }) => (NodeKey::load(&file).map_err(anyhow::Error::new)?, file, output),
        };

        let answer = json!({ "node": key.id().to_string(), "file": file.display().to_string() });
        output.print(&answer, |_| format!("{}\n", key.id()))
    }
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
