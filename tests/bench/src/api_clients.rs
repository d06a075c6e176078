//! Commands from clients that come over the network: three supers as processes of their own, and their REST API.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use http_body_util::BodyExt as _;
use hyper::Request;
use hyper::body::{Body, Bytes};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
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

/// A group of supers with some members. Dropping it kills the supers.
pub(crate) struct ApiGroup {
    supers: Vec<SuperProcess>,
    pub(crate) members: Vec<NodeKey>,
}

impl ApiGroup {
    pub(crate) fn start(folder: &Path, count: u32) -> Result<Self> {
        let supers = SuperProcess::group(None, folder, ROUND_MS, SUPERS.into())?;
        let first = supers.first().context("no super")?;
        // The followers only join. Their keys stay members when they are gone.
        let followers = FollowerProcess::start(count.into(), &supers)?;
        try_until(ATTACH_TIMEOUT, "all followers to be members", || Ok(first.members()? >= u64::from(count)))?;
        Ok(Self { supers, members: (0..count).map(|number| followers.key(number)).collect() })
    }

    /// Measures changes of members' classes at the leader.
    pub(crate) async fn load(&self, clients: usize, time: Duration, reason: &str) -> Result<Throughput> {
        let leader = self.leader()?;
        let mut connections = Vec::new();
        for _ in 0..clients {
            connections.push(Mutex::new(connect(leader.rest).await?));
        }
        let connections = Arc::new(connections);
        let members: Arc<[String]> = self.members.iter().map(|key| key.id().to_string()).collect();
        let (host, bearer, reason) =
            (leader.rest.to_string(), format!("Bearer {}", leader.token()?), reason.to_owned());
        let set_class = move |number: usize| {
            let node = members.get(number % members.len()).map_or("", String::as_str);
            let request = Request::put(format!("/v1/nodes/{node}/class"))
                .header(HOST, &host)
                .header(AUTHORIZATION, &bearer)
                .header(CONTENT_TYPE, "application/json")
                .body(json!({ "class": number, "reason": reason }).to_string());
            let connections = Arc::clone(&connections);
            async move {
                let connection = connections.get(number % clients).context("no connection")?;
                send(&mut *connection.lock().await, request?).await
            }
        };
        run_clients(clients, time, set_class).await
    }

    pub(crate) fn leader(&self) -> Result<&SuperProcess> {
        find_leader(&self.supers)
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
