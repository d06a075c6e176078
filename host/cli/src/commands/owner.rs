//! Signs the requests of a node's owner, and defines `pingward retire`.

use std::path::PathBuf;

use clap::Args;
use http::Method;
use kernel::base::envelope::RETIREMENT_TYPE;
use net::keys::NodeKey;
use serde_json::{Value, json};

use super::operate::reason;
use super::sign::error_chain;
use super::source::ApiOptions;
use crate::client::{ApiClient, SigningContext};
use crate::failure::Failure;
use crate::text::{field, pluralize, short};

/// The key of a node, and the super that gets its owner's request.
#[derive(Debug, Args)]
pub struct OwnerOptions {
    /// The node's key file
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    #[command(flatten)]
    pub source: ApiOptions,
}

/// An owner's connection to a super.
pub struct Owner {
    api: ApiClient,
    key: NodeKey,
    /// The details of the node, from the API.
    node: Value,
}

impl OwnerOptions {
    /// Loads the key, and reads the details of its node.
    pub async fn connect(&self) -> Result<Owner, Failure> {
        let key = NodeKey::load(&self.key).map_err(|error| {
            Failure::new(error_chain(&error), "use the file of `node.key_file` in the node's config")
        })?;
        let api = self.source.api()?;
        let node = api.get(&format!("/v1/nodes/{}", key.id())).await?;
        Ok(Owner { api, key, node })
    }
}

impl Owner {
    /// Adds cluster, sequence and expiry to a payload, signs it, and sends it.
    pub async fn send(&self, route: &str, payload_type: &str, mut payload: Value) -> Result<Value, Failure> {
        let signing = SigningContext::fetch(&self.api).await?;
        let sequence = signing.sequence(self.node.get("next_owner_sequence").and_then(Value::as_u64));
        if let Some(payload) = payload.as_object_mut() {
            payload.insert("cluster".into(), signing.cluster.to_string().into());
            payload.insert("sequence".into(), sequence.into());
            payload.insert("expires_ms".into(), signing.expires_ms().into());
        }
        let envelope = self.key.envelope(payload_type, payload.to_string().as_bytes());
        self.api.send(Method::POST, route, &json!(envelope)).await
    }
}

/// Take your node out of the network for good
///
/// The node leaves without a strike, and its earned points go to its wallet. The supers then refuse its key, and the
/// node stops if it still runs. You cannot undo this. Keep the key file: it owns the wallet.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward retire --key follower-1/node.key --reason \"the machine was sold\" --yes")]
pub struct Retire {
    /// Why you retire the node; anybody can read this
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    reason: Option<String>,
    /// Confirm the retirement; without this option, the command only names the node
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    owner: OwnerOptions,
}

impl Retire {
    pub async fn run(self) -> Result<(), Failure> {
        let owner = self.owner.connect().await?;
        let name = format!("{} ({})", field(&owner.node, "name"), short(&owner.node, "node"));
        if !self.yes {
            let message = format!("this would retire {name}, and you cannot undo that: nothing was done");
            return Err(Failure::usage(message, "add --yes to retire it; for a pause, use `pingward maintenance`"));
        }
        let payload = json!({ "reason": self.reason.unwrap_or_default() });
        let answer = owner.send("/v1/retirements", RETIREMENT_TYPE, payload).await?;
        self.owner.source.output.print(&answer, |answer| {
            let points = pluralize(&field(answer, "paid"), "point", "points");
            format!("retired {name}; {points} went to its wallet\nkeep the key file: `pingward transfer` needs it\n")
        })
    }
}
