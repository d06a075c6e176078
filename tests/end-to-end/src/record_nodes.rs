//! Starts, kills and restarts validators and followers as processes, to test records.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, anyhow};
use commands::client::ApiClient;
use config::PeerAddress;
use kernel::NodeId;
use net::keys::NodeKey;

use crate::kit::{Process, Site, program, until_async};
use crate::supers::read;

/// A validator or a follower that stores records.
#[derive(Debug)]
pub struct RecordNode {
    pub site: Site,
    pub key: NodeId,
    pub process: Process,
}

impl RecordNode {
    /// Creates and starts a node. `role` is `validator` or `follower`.
    pub async fn start(dir: &Path, role: &str, number: usize, cluster: &str, supers: &[PeerAddress]) -> Result<Self> {
        let site = Site::new(dir, &format!("{role}-{number}"));
        let key = NodeKey::load_or_create(&site.folder.join("node.key"))?.0.id();
        site.configure(role, &supers.iter().map(ToString::to_string).collect::<Vec<_>>());
        site.edit_config("[cluster]\n", &format!("[cluster]\nid = {cluster:?}\n"));
        let process = Process::run_node(&site.folder, &mut Command::new(program()))?;
        let node = Self { site, key, process };
        node.wait_for_api().await?;
        Ok(node)
    }

    /// Starts the node again after a kill.
    pub async fn restart(&mut self) -> Result<()> {
        self.process = Process::run_node(&self.site.folder, &mut Command::new(program()))?;
        self.wait_for_api().await
    }

    async fn wait_for_api(&self) -> Result<()> {
        let api = self.api()?;
        let alive = until_async("a node to respond", async || read(&api, "/v1/status").await).await;
        alive.map(drop).with_context(|| self.process.last_lines())
    }

    pub fn api(&self) -> Result<ApiClient> {
        ApiClient::url(&self.site.api).map_err(|failure| anyhow!("{failure}"))
    }
}
