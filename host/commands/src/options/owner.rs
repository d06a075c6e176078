//! The options with which the owner of a node signs a request.

use std::path::PathBuf;

use clap::Args;
use http::Method;
use net::keys::NodeKey;
use serde_json::{Value, json};

use super::source::ApiOptions;
use crate::client::{ApiClient, SigningContext};
use crate::failure::{Failure, error_chain};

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
    pub node: Value,
}

impl OwnerOptions {
    /// Loads the key, and reads the details of its node.
    pub(crate) async fn connect(&self) -> Result<Owner, Failure> {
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
    pub(crate) async fn send(&self, route: &str, payload_type: &str, mut payload: Value) -> Result<Value, Failure> {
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
