//! The peer of the benchmarks of commits and records: three members of etcd on loopback, with default settings.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Result;
use prost::Message;
use tempfile::TempDir;
use test_cluster::kit::{Process, free_address, until_async};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};

use crate::clients::{Throughput, run_clients};
use crate::process::cpu_seconds;

const VALUE_BYTES: usize = 256;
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
            let channel = Endpoint::from_shared(client)?.timeout(ANSWER_TIMEOUT).connect_lazy();
            let process = Process::try_spawn("etcd", command.stdout(Stdio::null()).stderr(Stdio::null()))?;
            etcd.members.push((process, channel));
        }
        println!("etcd {}: three processes, puts of {VALUE_BYTES} bytes over gRPC", etcd.leader().await?.1);
        Ok(Some(etcd))
    }

    /// Measures puts at the leader.
    pub(crate) async fn load(&self, clients: usize, time: Duration) -> Result<Throughput> {
        let (channel, _) = self.leader().await?;
        let put = move |number: usize| {
            let request = PutRequest { key: format!("key-{}", number % KEYS), value: vec![b'x'; VALUE_BYTES] };
            call(channel.clone(), "/etcdserverpb.KV/Put", request)
        };
        run_clients(clients, time, put).await
    }

    /// The processor time of each member so far, seconds.
    pub(crate) fn cpu_seconds(&self) -> Result<BTreeMap<String, f64>> {
        let pids = self.members.iter().map(|(child, _)| child.id().to_string());
        pids.map(|pid| cpu_seconds(&Path::new("/proc").join(&pid)).map(|seconds| (pid, seconds))).collect()
    }

    /// The connection to the leader, and its version.
    async fn leader(&self) -> Result<(Channel, String)> {
        until_async("a leader of etcd", async || {
            for (_, channel) in &self.members {
                if let Ok(StatusResponse { header: Some(header), version, leader }) =
                    call(channel.clone(), "/etcdserverpb.Maintenance/Status", ()).await
                    && header.member == leader
                {
                    return Some((channel.clone(), version));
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
