//! Starts, kills and restarts validators and followers as processes, to test records.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, anyhow};
use config::PeerAddress;
use kernel::base::id::NodeId;
use net::keys::NodeKey;
use pingward::client::ApiClient;

use crate::process::Process;
use crate::supers::{read, until};

/// First port of nodes. It is below the range from which the system assigns ports to outgoing connections. Otherwise
/// such a connection could get a node's port while the node is down.
const FIRST_PORT: u16 = 12_000;

/// A validator or a follower that stores records.
#[derive(Debug)]
pub struct RecordNode {
    /// `validator-1` and so on.
    pub name: String,
    pub key: NodeId,
    /// The address for other nodes.
    pub grpc: SocketAddr,
    rest: SocketAddr,
    pub process: Process,
}

impl RecordNode {
    /// Creates and starts a node. `role` is `validator` or `follower`; `index` must be unique.
    ///
    /// # Errors
    /// The node cannot be started.
    pub async fn start_new(
        dir: &Path,
        (role, number, index): (&str, usize, usize),
        cluster: &str,
        supers: &[PeerAddress],
        program: &Path,
    ) -> Result<Self> {
        let name = format!("{role}-{number}");
        let folder = dir.join(&name);
        std::fs::create_dir_all(&folder)?;
        let key = NodeKey::load_or_create(&folder.join("node.key"))?.0.id();
        let mut ports = (FIRST_PORT..u16::MAX).map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        // `index` prevents conflicts with nodes that do not listen yet.
        let mut free =
            || ports.by_ref().skip(index * 10).find(|at| TcpListener::bind(at).is_ok()).context("no free port");
        let (grpc, rest) = (free()?, free()?);
        // All followers here connect from the same address, so each one needs its own port instead of the default.
        let follower_section = match role {
            "follower" => format!("\n[follower]\nconnect_port = {}\n", free()?.port()),
            _ => String::new(),
        };
        let supers: Vec<String> = supers.iter().map(|to| format!("\"{to}\"")).collect();
        let text = format!(
            "[node]\nrole = \"{role}\"\nname = \"{name}\"\n\n[listen]\ngrpc = \"{grpc}\"\nrest = \"{rest}\"\n\n[cluster]\n\
             id = \"{cluster}\"\nsupers = [{}]\n{follower_section}",
            supers.join(", ")
        );
        std::fs::write(folder.join("node.toml"), text)?;
        let mut node = Self { name, key, grpc, rest, process: Process::new(folder) };
        node.start(program).await?;
        Ok(node)
    }

    /// Starts the node's process and waits until its API responds.
    ///
    /// # Errors
    /// The process cannot be started, or does not respond.
    pub async fn start(&mut self, program: &Path) -> Result<()> {
        self.process.start(Command::new(program))?;
        let api = self.api()?;
        let alive = until("a node to respond", async || read(&api, "/v1/status").await).await.map(drop);
        alive.with_context(|| self.last_log_lines())
    }

    /// A client for the node's API.
    ///
    /// # Errors
    /// The address is invalid.
    pub fn api(&self) -> Result<ApiClient> {
        ApiClient::url(&format!("http://{}", self.rest)).map_err(|failure| anyhow!("{failure}"))
    }

    #[must_use]
    pub fn last_log_lines(&self) -> String {
        format!("--- last log lines of {}:\n{}", self.name, self.process.last_log_lines())
    }
}
