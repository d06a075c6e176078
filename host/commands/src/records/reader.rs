//! The key with which an author reads in a private network.

use std::path::PathBuf;

use api::key_token::Scope;
use api::operation::Read;
use api::problem::Code;
use clap::Args;
use serde_json::Value;

use crate::access::signed::{Signer, load_key};
use crate::client::ApiClient;
use crate::failure::Failure;

#[derive(Debug, Args)]
pub(super) struct ReaderOptions {
    /// Sign the read with the key in this file; where reads are private, a key gets its own records and the validators' keys
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
}

impl ReaderOptions {
    pub(super) fn signer(&self) -> Result<Option<Signer>, Failure> {
        let Some(file) = &self.key else { return Ok(None) };
        Ok(Some(load_key(file)?.into()))
    }

    /// A client that reads with the key, which takes the place of any token.
    pub(super) fn client(&self, api: &ApiClient) -> Result<ApiClient, Failure> {
        Ok(match self.signer()? {
            Some(signer) => api.clone().authorized(None).reading_within(Scope::Records, &signer),
            None => api.clone(),
        })
    }

    /// Says who may read, if a read was refused.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        let hint = match self.key {
            Some(_) => "use the author's key, and ask a node that is connected to its cluster",
            None => "authors and owners add --key FILE; the node's operator adds --config FILE or --token-file FILE",
        };
        if failure.has_code(Code::NoToken) { Failure { hint: Some(hint.into()), ..failure } } else { failure }
    }

    pub(super) async fn get<A>(&self, api: &ApiClient, call: impl Into<Read<A>>) -> Result<Value, Failure> {
        self.client(api)?.get(call).await.map_err(|failure| self.explain(failure))
    }
}
