//! Commands from clients that come over the network: three supers as processes of their own, and their REST API.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use http_body_util::BodyExt as _;
use hyper::body::{Body, Bytes};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use net::keys::NodeKey;
use serde_json::json;
use test_cluster::kit::try_until;
use tokio::net::TcpStream;
use tokio::sync::Mutex;

use crate::clients::{Throughput, run_clients};
use crate::followers::{ATTACH_TIMEOUT, FollowerProcess};
use crate::group::SUPERS;
use crate::process::SuperProcess;

/// Length of a round, ms.
const ROUND_MS: u64 = 10_000;
/// Length of the reason in a command. With it, a log entry has about 256 bytes, like a write to a key-value store.
pub(crate) const REASON_BYTES: usize = 184;

/// A group of supers with some members. Dropping it kills the supers.
pub(crate) struct ApiGroup {
    pub(crate) supers: Vec<SuperProcess>,
    pub(crate) members: Vec<NodeKey>,
}

impl ApiGroup {
    /// Uses the given binary, or this program as a node.
    pub(crate) fn start(binary: Option<&Path>, folder: &Path, count: u32) -> Result<Self> {
        let supers = SuperProcess::group(binary, folder, ROUND_MS, SUPERS.into())?;
        let first = supers.first().context("no super")?;
        // The followers only join. Their keys stay members when they are gone.
        let followers = FollowerProcess::start(count.into(), &supers)?;
        try_until(ATTACH_TIMEOUT, "all followers to be members", || Ok(first.members()? >= u64::from(count)))?;
        Ok(Self { supers, members: (0..count).map(|number| followers.key(number)).collect() })
    }

    /// Requests for the current leader.
    pub(crate) fn requests(&self) -> Result<Requests> {
        let leader = self.leader()?;
        let members = self.members.iter().map(|key| key.id().to_string()).collect();
        Ok(Requests { server: leader.rest, bearer: format!("Bearer {}", leader.token()?), members })
    }

    pub(crate) fn leader(&self) -> Result<&SuperProcess> {
        find_leader(&self.supers)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    /// Reads one member, without a token. As by default, a majority first confirms that the state is current.
    Read,
    /// Changes a member's class.
    Command,
}

/// What clients send, and to which server.
#[derive(Clone)]
pub(crate) struct Requests {
    pub(crate) server: SocketAddr,
    bearer: String,
    members: Arc<[String]>,
}

impl Requests {
    /// Each client has a connection of its own.
    pub(crate) async fn load(self, kind: Kind, clients: usize, time: Duration) -> Result<Throughput> {
        let mut connections = Vec::new();
        for _ in 0..clients {
            connections.push(Mutex::new(connect(self.server).await?));
        }

        let connections = Arc::new(connections);
        let send_one = move |number: usize| {
            let request = self.build(kind, number);
            let connections = Arc::clone(&connections);
            async move {
                let connection = connections.get(number % clients).context("no connection")?;
                send(&mut *connection.lock().await, request?).await
            }
        };
        run_clients(clients, time, send_one).await
    }

    fn build(&self, kind: Kind, number: usize) -> Result<Request<String>> {
        let node = self.members.get(number % self.members.len()).context("no member")?;
        let request = Request::builder().header(HOST, self.server.to_string());
        Ok(match kind {
            Kind::Read => request.uri(format!("/v1/nodes/{node}")).body(String::new())?,
            Kind::Command => request
                .method(Method::PUT)
                .uri(format!("/v1/nodes/{node}/class"))
                .header(AUTHORIZATION, &self.bearer)
                .header(CONTENT_TYPE, "application/json")
                .body(json!({ "class": number, "reason": "x".repeat(REASON_BYTES) }).to_string())?,
        })
    }
}

pub(crate) fn find_leader(supers: &[SuperProcess]) -> Result<&SuperProcess> {
    let leads = |process: &&SuperProcess| {
        process.json("/v1/status").is_ok_and(|status| status.get("leader") == status.get("node"))
    };
    supers.iter().find(leads).context("the supers have no leader")
}

pub(crate) async fn connect<B>(address: SocketAddr) -> Result<SendRequest<B>>
where
    B: Body<Data = Bytes, Error = Infallible> + Send + 'static,
{
    handshake(TcpStream::connect(address).await?).await
}

/// Starts HTTP/1.1 on a connected socket.
pub(crate) async fn handshake<B>(socket: TcpStream) -> Result<SendRequest<B>>
where
    B: Body<Data = Bytes, Error = Infallible> + Send + 'static,
{
    socket.set_nodelay(true)?;
    let (sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

pub(crate) async fn send(connection: &mut SendRequest<String>, request: Request<String>) -> Result<()> {
    connection.ready().await?;
    let response = connection.send_request(request).await?;
    let status = response.status();
    let body = response.into_body().collect().await?.to_bytes();
    ensure!(status.is_success(), "a super answered {status}: {}", String::from_utf8_lossy(&body));
    Ok(())
}
