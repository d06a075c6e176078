//! The options with which the owner of a node signs a request.

use std::path::PathBuf;

use api::view::{NodeDetail, to_json};
use clap::Args;
use net::keys::NodeKey;
use serde::Serialize;
use serde_json::Value;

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
    pub node: NodeDetail,
}

impl OwnerOptions {
    /// Loads the key, and reads the details of its node.
    pub(crate) async fn connect(&self) -> Result<Owner, Failure> {
        let key = NodeKey::load(&self.key).map_err(|error| {
            Failure::new(error_chain(&error), "use the file of `node.key_file` in the node's config")
        })?;
        let api = self.source.api()?;
        let node = api.read(&format!("/v1/nodes/{}", key.id())).await?;
        Ok(Owner { api, key, node })
    }
}

/// The fields that prevent the replay of an owner's request.
pub(crate) struct Validity {
    pub cluster: String,
    pub sequence: u64,
    pub expires_ms: u64,
}

impl Owner {
    /// The cluster's time, ms since 1970.
    pub(crate) async fn cluster_time_ms(&self) -> Result<u64, Failure> {
        Ok(SigningContext::fetch(&self.api).await?.now_ms)
    }

    /// Signs a payload and sends it. `payload` gets the fields that every payload has.
    pub(crate) async fn send<P: Serialize>(
        &self,
        route: &str,
        payload_type: &str,
        payload: impl Fn(Validity) -> P,
    ) -> Result<Value, Failure> {
        let signing = SigningContext::fetch(&self.api).await?;
        let sequence = signing.sequence(self.node.next_owner_sequence);
        let payload = |expires_ms| {
            to_json(&payload(Validity { cluster: signing.cluster.to_string(), sequence, expires_ms })).to_string()
        };
        signing.send(&self.api, &self.key, (route, payload_type), payload).await
    }
}
