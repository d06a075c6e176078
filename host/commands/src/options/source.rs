//! Options of commands that read: the node to ask, and the read level.

use api::operation::Read;
use clap::{Args, ValueEnum};
use futures_util::future::BoxFuture;
use kernel::NodeId;
use serde::de::DeserializeOwned;

use super::connection::{ConnectionOptions, HEADING};
use super::output::OutputOptions;
use super::resolve;
use crate::client::ApiClient;
use crate::failure::Failure;

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReadLevel {
    /// Read this super's own copy, which may be stale; works without a leader
    Local,
    /// Never older than an earlier answer; needs a leader
    Linearizable,
}

impl ReadLevel {
    /// The API's word for this level.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Local => "local",
            Self::Linearizable => "linearizable",
        }
    }
}

/// The node to read cluster state from, and the read level.
#[derive(Clone, Debug, Args)]
pub struct ReadOptions {
    #[command(flatten)]
    pub connection: ConnectionOptions,
    /// How fresh the answer must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL", help_heading = HEADING)]
    read: Option<ReadLevel>,
}

impl ReadOptions {
    /// [`ConnectionOptions::api`] with the read level.
    pub fn api(&self) -> Result<ApiClient, Failure> {
        Ok(self.with_level(self.connection.api()?))
    }

    /// Adds the read level to a client.
    pub fn with_level(&self, api: ApiClient) -> ApiClient {
        api.with_read_level(self.read.map(ReadLevel::name))
    }

    /// [`ConnectionOptions::locate`] with the read level.
    pub fn locate<'a>(&'a self, node: Option<&'a str>) -> BoxFuture<'a, Result<(ApiClient, NodeId), Failure>> {
        Box::pin(async move {
            let Some(node) = node else {
                return self.connection.locate(None).await.map(|(api, node)| (self.with_level(api), node));
            };
            let api = self.api()?;
            let node = resolve::node(&api, node).await?;
            Ok((api, node))
        })
    }

    /// The named node, or else the key of the follower of the config; for commands that list all nodes without one.
    /// In a node's folder, later reads go to its cluster.
    pub fn named_or_own(&mut self, node: Option<String>) -> Result<Option<String>, Failure> {
        self.use_own_folder();
        if node.is_some() { Ok(node) } else { Ok(self.connection.own_node()?.map(|node| node.to_string())) }
    }

    /// Asks the node of `./node.toml` if no address is given.
    pub fn use_own_folder(&mut self) {
        self.connection = self.connection.or_own_folder();
    }

    /// The read level as a parameter of a query; empty for the node's default.
    pub fn parameter(&self) -> String {
        self.read.map(|level| format!("&read={}", level.name())).unwrap_or_default()
    }

    pub const fn output(&self) -> OutputOptions {
        self.connection.output
    }

    /// Reads an answer and prints it.
    pub async fn show<T: DeserializeOwned>(
        &self,
        call: impl Into<Read<T>>,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        self.show_from(&self.api()?, call, table).await
    }

    /// Like [`Self::show`], with a client that the command has already.
    pub async fn show_from<T: DeserializeOwned>(
        &self,
        api: &ApiClient,
        call: impl Into<Read<T>>,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), Failure> {
        self.output().show(&api.get(call).await?, table)
    }
}
