//! The peer of the benchmarks of commits and records: three members of etcd on loopback, with default settings
//! apart from a higher quota.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Result;
use prost::Message;
use tempfile::TempDir;
use test_cluster::kit::{Process, free_address, until_async};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};

use crate::clients::{Throughput, random_bytes, run_clients};
use crate::process::Usage;

pub(crate) const VALUE_BYTES: usize = 256;
/// etcd stores every revision, so large values could fill its default quota of 2 GiB within seconds.
const QUOTA_BYTES: u64 = 8 << 30;
const KEYS: usize = 10_000;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Message)]
struct PutRequest {
    #[prost(string, tag = 1)]
    key: String,
    #[prost(bytes, tag = 2)]
    value: Vec<u8>,
}

#[derive(Message)]
struct StatusResponse {
    #[prost(message, tag = 1)]
    header: Option<ResponseHeader>,
    #[prost(string, tag = 2)]
    version: String,
    #[prost(uint64, tag = 4)]
    leader: u64,
}

#[derive(Message)]
struct ResponseHeader {
    #[prost(uint64, tag = 2)]
    member: u64,
}

struct Leader {
    channel: Channel,
    version: String,
    pid: u32,
}

/// A running cluster. Dropping it kills its members.
pub(crate) struct Etcd {
    members: Vec<(Process, Channel)>,
    folder: TempDir,
}

impl Etcd {
    /// `None` if etcd is not installed.
    pub(crate) async fn start() -> Result<Option<Self>> {
        if Command::new("etcd").arg("--version").output().is_err() {
            println!("etcd is not installed (Debian: etcd-server), so there is no comparison with it");
            return Ok(None);
        }
        let url = || format!("http://{}", free_address());
        let peers = [("a", url()), ("b", url()), ("c", url())];
        let cluster = peers.each_ref().map(|(name, url)| format!("{name}={url}")).join(",");
        let mut etcd = Self { members: Vec::new(), folder: tempfile::tempdir()? };
        for (name, peer) in &peers {
            let client = url();
            let mut command = Command::new("etcd");
            command.current_dir(etcd.folder.path()).args(["--name", name, "--initial-cluster", &cluster]);
            command.args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]);
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.arg(format!("--quota-backend-bytes={QUOTA_BYTES}"));
            let channel = Endpoint::from_shared(client)?.timeout(ANSWER_TIMEOUT).connect_lazy();
            let process = Process::try_spawn("etcd", command.stdout(Stdio::null()).stderr(Stdio::null()))?;
            etcd.members.push((process, channel));
        }
        println!("etcd {}: three processes, puts of random values over gRPC", etcd.leader().await?.version);
        Ok(Some(etcd))
    }

    /// Measures puts of small values at the leader.
    pub(crate) async fn load(&self, clients: usize, time: Duration) -> Result<Throughput> {
        let (puts, _) = self.load_values(clients, time, VALUE_BYTES).await?;
        Ok(puts)
    }

    /// Measures puts at the leader. Also returns the leader's processor time for all of them, seconds.
    pub(crate) async fn load_values(&self, clients: usize, time: Duration, bytes: usize) -> Result<(Throughput, f64)> {
        let Leader { channel, pid, .. } = self.leader().await?;
        let put = move |number: usize| {
            let request = PutRequest { key: format!("key-{}", number % KEYS), value: random_bytes(number, bytes) };
            call(channel.clone(), "/etcdserverpb.KV/Put", request)
        };

        let before = Usage::of(pid)?.cpu_seconds();
        let puts = run_clients(clients, time, put).await?;
        Ok((puts, Usage::of(pid)?.cpu_seconds() - before))
    }

    async fn leader(&self) -> Result<Leader> {
        until_async("a leader of etcd", async || {
            for (process, channel) in &self.members {
                if let Ok(StatusResponse { header: Some(header), version, leader }) =
                    call(channel.clone(), "/etcdserverpb.Maintenance/Status", ()).await
                    && header.member == leader
                {
                    return Some(Leader { channel: channel.clone(), version, pid: process.id() });
                }
            }
            None
        })
        .await
    }
}

async fn call<T: Message + Default + 'static>(
    channel: Channel,
    path: &'static str,
    request: impl Message + 'static,
) -> Result<T> {
    let mut client = Grpc::new(channel);
    client.ready().await?;
    let (request, path) = (tonic::Request::new(request), PathAndQuery::from_static(path));
    Ok(client.unary(request, path, tonic_prost::ProstCodec::default()).await?.into_inner())
}
