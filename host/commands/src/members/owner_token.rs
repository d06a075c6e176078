//! `owner token`: prints a token with which a key reads about itself.

use std::path::PathBuf;

use api::key_token::Scope;
use clap::Args;
use kernel::base::limits::SIGNED_EXPIRY_MS;
use serde_json::json;

use crate::access::signed::load_key;
use crate::client::{SigningContext, key_token};
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::duration::duration_ms;
use crate::text::check_output_keeps_token;

/// Print a token that reads about your own nodes and records
///
/// You need it where reads are private or payout addresses hidden: to sign in to the console, or for --token-file. It
/// changes nothing. It cannot be revoked, and ends with its time or with a restore of the cluster.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward owner token --config node.toml
  pingward owner token owner.key --valid-for 8h --api https://ward.example.org")]
pub struct PrintToken {
    /// The key file of an owner or node; the default is that of the follower of --config
    #[arg(value_name = "KEY")]
    key: Option<PathBuf>,
    /// How long the token is valid, at most 24h
    #[arg(long, value_name = "DURATION", value_parser = validity_ms, default_value = "1h")]
    valid_for: u64,
    #[command(flatten)]
    source: ConnectionOptions,
}

fn validity_ms(text: &str) -> Result<u64, &'static str> {
    let ms = duration_ms(text)?;
    if !(1_000..=SIGNED_EXPIRY_MS).contains(&ms) {
        return Err("a token is valid for 1s to 24h");
    }
    Ok(ms)
}

impl PrintToken {
    pub(super) async fn execute(self) -> Result<(), Failure> {
        let source = self.source.or_own_folder();
        let file = match self.key {
            Some(file) => file,
            None => source.own_key_file()?.ok_or_else(|| {
                Failure::usage("no key is named", "name a key file, or add your follower's config with --config FILE")
            })?,
        };
        let key = load_key(&file)?;
        check_output_keeps_token()?;

        let SigningContext { cluster, now_ms, .. } = SigningContext::fetch(&source.api_for_key(&file)?).await?;
        let expires_ms = now_ms.saturating_add(self.valid_for);
        let token = key_token(&key, &cluster.to_string(), Scope::Everything, expires_ms);

        let facts = json!({ "token": token, "key": key.id().to_string(), "expires_ms": expires_ms });
        source.output.print_new_key(&facts, |_| format!("{token}\n"))
    }
}
