//! Starts supers as processes, adds them to the group, and kills, pauses or removes them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use api::operation::{Call, Read};
use commands::client::ApiClient;
use config::PeerAddress;
use http::Method;
use kernel::NodeId;
use net::keys::NodeKey;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::kit::{Process, TIMEOUT, program, until_async};
use crate::net::{Net, SuperAddresses};

mod machine;

pub use machine::FAKETIME;

/// Timeout for an answer. The super may be paused or disconnected.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
const CLUSTER: &str = "faults";

/// Reads from a super's API. `None` after an error or a timeout.
pub async fn read(api: &ApiClient, route: &str) -> Option<Value> {
    tokio::time::timeout(ANSWER_TIMEOUT, api.get(Read::<Value>::unchecked(Method::GET, route))).await.ok()?.ok()
}

/// Reads from a super's API.
pub async fn get(api: &ApiClient, route: &str) -> Result<Value> {
    api.get(Read::<Value>::unchecked(Method::GET, route)).await.map_err(|failure| anyhow!("{failure}"))
}

/// All supers, running or not.
#[derive(Debug)]
pub struct Supers {
    /// The network between them.
    pub net: Net,
    dir: PathBuf,
    round_ms: u64,
    supers: Vec<Super>,
}

/// One super.
#[derive(Debug)]
pub struct Super {
    pub key: NodeId,
    /// The super's current addresses.
    pub addresses: SuperAddresses,
    /// Whether it is a voter in the group.
    pub is_member: bool,
    folder: PathBuf,
    process: Process,
    /// Number of moves to a new address.
    moves: u16,
}

impl Super {
    pub fn api(&self) -> Result<ApiClient> {
        ApiClient::url(&format!("http://{}", self.addresses.rest)).map_err(|failure| anyhow!("{failure}"))
    }

    /// A client for the super's API with operator rights.
    pub fn admin(&self) -> ApiClient {
        ApiClient::socket(&self.folder.join("data/admin.sock"))
    }
}

impl Drop for Super {
    fn drop(&mut self) {
        self.process.end();
        machine::unmount_disk(&self.folder);
    }
}

impl Supers {
    /// Creates an empty group. The files of its supers will be in `dir`.
    pub const fn new(net: Net, dir: PathBuf, round_ms: u64) -> Self {
        Self { net, dir, round_ms, supers: Vec::new() }
    }

    pub fn all(&self) -> &[Super] {
        &self.supers
    }

    /// The super with this number.
    pub fn super_at(&self, at: usize) -> Result<&Super> {
        self.supers.get(at).with_context(|| format!("there is no super {at}"))
    }

    fn super_at_mut(&mut self, at: usize) -> Result<&mut Super> {
        self.supers.get_mut(at).with_context(|| format!("there is no super {at}"))
    }

    /// Numbers of the voters.
    pub fn members(&self) -> Vec<usize> {
        self.supers.iter().enumerate().filter(|(_, node)| node.is_member).map(|(at, _)| at).collect()
    }

    /// Addresses and keys of the voters.
    pub fn addresses(&self) -> Vec<PeerAddress> {
        let members = self.supers.iter().filter(|node| node.is_member);
        members
            .map(|node| PeerAddress {
                key: Some(node.key),
                host: node.addresses.advertised.ip().to_string(),
                port: node.addresses.advertised.port(),
            })
            .collect()
    }

    /// Creates and starts another super. The first one creates the cluster; the others wait to be added.
    pub async fn start_another(&mut self) -> Result<usize> {
        let at = self.supers.len();
        let addresses = self.net.addresses(at)?;
        let folder = self.dir.join(format!("super-{}", at + 1));
        std::fs::create_dir_all(&folder)?;
        let key = NodeKey::load_or_create(&folder.join("node.key"))?.0.id();
        let others = self.supers.iter().filter(|node| node.is_member);
        let others = others.map(|node| format!("\"{}@{}\"", node.key, node.addresses.advertised));
        let supers: Vec<String> =
            std::iter::once(format!("\"{key}@{}\"", addresses.advertised)).chain(others).collect();
        let (name, round_ms) = (format!("super-{}", at + 1), self.round_ms);
        // The ban policy warns after the first missed ping, so that every ping that is wrongly counted as missed is detected. All followers have
        // addresses in the same network, so the limits per network group are raised.
        let text = format!(
            "[node]\nrole = \"super\"\nname = \"{name}\"\n\n[listen]\ngrpc = \"{}\"\nrest = \"{}\"\n\n[cluster]\n\
             id = \"{CLUSTER}\"\nsupers = [{}]\nadmission = \"open\"\n\n[round]\ninterval_ms = {round_ms}\nping_timeout_ms = {}\n\
             require_declared_port = {}\n\n[guardrails]\njoins_group_round = 1000000\ngroup_members = 1000000\nwallet_fee = 0\n\n\
             [policy.reward]\ncomponent = \"builtin:reward-flat\"\nconfig = {{ points_per_round = 100 }}\n\n\
             [policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
             config = {{ warn = 1, suspend = 2, ban = 3, ban_rounds = 10 }}\n",
            addresses.grpc,
            addresses.rest,
            supers.join(", "),
            round_ms / 2,
            self.net.preserves_ports(),
        );
        std::fs::write(folder.join("node.toml"), text)?;
        machine::mount_disk(&folder)?;
        let process = self.run_process(at, &folder)?;
        self.supers.push(Super { key, addresses, is_member: at == 0, folder, process, moves: 0 });
        self.wait_for_api(at).await?;
        Ok(at)
    }

    /// Starts a super's process and waits until it responds.
    pub async fn start(&mut self, at: usize) -> Result<()> {
        self.super_at_mut(at)?.process = self.run_process(at, &self.super_at(at)?.folder)?;
        self.wait_for_api(at).await
    }

    fn run_process(&self, at: usize, folder: &Path) -> Result<Process> {
        let mut command = self.net.command(at, &program());
        machine::with_clock(&mut command, folder);
        let process = Process::run_node(folder, &mut command)?;
        self.net.register_process(at, process.id());
        Ok(process)
    }

    async fn wait_for_api(&self, at: usize) -> Result<()> {
        let node = self.super_at(at)?;
        let api = node.api()?;
        let alive = until_async("a super to respond", async || {
            read(&api, "/v1/problems").await.or(read(&api, "/v1/status").await)
        });
        alive.await.map(drop).with_context(|| node.process.last_lines())
    }

    /// Runs `pingward audit` on the leader's history. Returns its output if it fails, which no fault may cause.
    pub async fn audit_history(&self) -> Result<Option<String>> {
        let mut command = std::process::Command::new(program());
        command.arg("audit").current_dir(&self.super_at(self.leader().await?)?.folder);
        let output = tokio::task::spawn_blocking(move || command.output()).await??;
        let printed = [output.stdout, output.stderr].concat();
        Ok((!output.status.success()).then(|| format!("the audit failed:\n{}", String::from_utf8_lossy(&printed))))
    }

    /// Kills a super's process without a shutdown.
    pub fn kill(&mut self, at: usize) -> Result<()> {
        self.super_at_mut(at).map(|node| node.process.end())
    }

    /// Pauses a super's process.
    pub fn pause(&self, at: usize) -> Result<()> {
        self.super_at(at).map(|node| node.process.signal(Signal::STOP))
    }

    /// Continues a paused process.
    pub fn resume(&self, at: usize) -> Result<()> {
        self.super_at(at).map(|node| node.process.signal(Signal::CONT))
    }

    /// The super that reports itself as the leader.
    pub async fn leader(&self) -> Result<usize> {
        until_async("a leader", async || {
            for at in self.members() {
                let node = self.supers.get(at)?;
                let status = read(&node.api().ok()?, "/v1/status").await;
                if status.is_some_and(|status| status["leader"] == node.key.to_string()) {
                    return Some(at);
                }
            }
            None
        })
        .await
    }

    /// Adds a waiting super to the group and promotes it to a voter.
    pub async fn add(&mut self, at: usize) -> Result<()> {
        let (key, address) = (self.super_at(at)?.key, self.super_at(at)?.addresses.advertised.to_string());
        let body = json!({ "node": key.to_string(), "address": address });
        self.change(Method::POST, "/v1/cluster/members", &body, "already_member").await?;
        let route = format!("/v1/cluster/members/{key}/promote");
        self.change(Method::POST, &route, &json!({}), "already_member").await?;
        self.super_at_mut(at)?.is_member = true;
        Ok(())
    }

    /// Removes a super from the group and kills its process.
    pub async fn remove(&mut self, at: usize) -> Result<()> {
        let route = format!("/v1/cluster/members/{}", self.super_at(at)?.key);
        self.super_at_mut(at)?.is_member = false;
        self.change(Method::DELETE, &route, &json!({}), "unknown_member").await?;
        self.kill(at)
    }

    /// Requests a membership change from members until it succeeds. `done` is the error code that a retry gets if an
    /// earlier attempt without an answer has succeeded.
    async fn change(&self, method: Method, route: &str, body: &Value, done: &str) -> Result<()> {
        let mut last_error = String::new();
        let what = format!("{method} {route}");
        let changed = until_async(&what, async || {
            for at in self.members() {
                let admin = self.supers.get(at)?.admin();
                match tokio::time::timeout(
                    TIMEOUT,
                    admin.send(Call::<_, Value>::unchecked(method.clone(), route), body),
                )
                .await
                {
                    Ok(Ok(_)) => return Some(()),
                    Ok(Err(failure)) if failure.code.as_deref() == Some(done) => return Some(()),
                    Ok(Err(failure)) => last_error = failure.to_string(),
                    Err(_) => "no answer".clone_into(&mut last_error),
                }
            }
            None
        });
        changed.await.with_context(|| last_error.clone())
    }

    /// Waits until all members vote, respond to the leader and have its whole log, and until two more rounds are
    /// settled.
    pub async fn wait_until_healthy(&self) -> Result<()> {
        let mut problem = String::new();
        let healthy = until_async("all members to be healthy", async || match self.find_problem().await {
            Ok(None) => Some(()),
            Ok(Some(found)) => {
                problem = found;
                None
            }
            Err(error) => {
                problem = format!("{error:#}");
                None
            }
        });
        let healthy = healthy.await;
        healthy.with_context(|| format!("{problem}\n{}", self.all_last_log_lines()))?;
        let now = self.last_settled_round().await?;
        let settled =
            until_async("two more rounds", async || (self.last_settled_round().await.ok()? >= now + 2).then_some(()));
        settled.await.with_context(|| self.all_last_log_lines())
    }

    /// The first problem found; `None` if the group is healthy.
    async fn find_problem(&self) -> Result<Option<String>> {
        // A super that hangs or has ended is reported first, because CI's summary shows only the start of an error.
        let members = self.members();
        for &at in &members {
            let node = self.super_at(at)?;
            if read(&node.api()?, "/v1/status").await.is_none() {
                return Ok(Some(format!("super-{} does not return its status\n{}", at + 1, node.process.tail(10))));
            }
        }

        let leader = self.super_at(self.leader().await?)?;
        let Some(list) = read(&leader.admin(), "/v1/cluster/members?read=local").await else {
            return Ok(Some("the leader does not return the list of members".into()));
        };
        let rows = list["members"].as_array().context("no `members` in /v1/cluster/members")?;
        let is_healthy = |row: &Value| {
            row["state"] == "voter"
                && row["seat"].is_u64()
                && (row["leader"] == true || row["reachable"] == true && row["lag"].as_u64() < Some(64))
        };
        if rows.len() != members.len() || !rows.iter().all(is_healthy) {
            return Ok(Some(format!("the leader reports unhealthy members: {list}")));
        }
        Ok(None)
    }

    /// The last log lines of each super.
    pub fn all_last_log_lines(&self) -> String {
        self.supers.iter().map(|node| node.process.last_lines()).collect::<Vec<_>>().join("\n")
    }

    /// The last round that any member has settled.
    pub async fn last_settled_round(&self) -> Result<u64> {
        until_async("a member to report the last settled round", async || {
            let mut latest = None;
            for at in self.members() {
                let status = read(&self.supers.get(at)?.api().ok()?, "/v1/status").await;
                latest = latest.max(status.and_then(|status| status["round"].as_u64()));
            }
            latest
        })
        .await
    }
}
