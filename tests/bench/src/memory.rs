//! Compares the peak memory of a real super with its documented ceiling, while clients of its API and other nodes
//! misbehave.

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context as _, Result};
use clap::Args;
use config::PeerAddress;
use http_body_util::StreamBody;
use http_body_util::combinators::BoxBody;
use hyper::Request;
use hyper::body::{Bytes, Frame};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use net::dial::{LocalEndpoint, dial};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::network_faults::NetworkFaults;
use test_cluster::kit::try_until;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tonic::codegen::Service as _;

use crate::figures::print_target;
use crate::followers::{ATTACH_TIMEOUT, FollowerProcess};
use crate::process::SuperProcess;

/// The parts of the ceiling, as in the manual: the fixed one, the one for each follower, and the one for
/// clients that misbehave.
const FIXED_MIB: f64 = 200.0;
const FOLLOWER_KIB: f64 = 25.0;
const CLIENTS_MIB: f64 = 800.0;

const ROUND_MS: u64 = 2_000;
/// The number of requests that a node accepts on one HTTP/2 connection.
const CALLS: usize = 100;
/// The size of a body that a node just accepts.
const BODY_BYTES: usize = 96 << 10;
/// The size of a large message that a super accepts from another node.
const MESSAGE_BYTES: u32 = 8 << 20;

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of followers.
    #[arg(long, default_value_t = 1_000)]
    count: u64,
    /// Number of clients that misbehave; the API accepts 1,000 connections.
    #[arg(long, default_value_t = 950)]
    connections: u16,
    /// Duration of each kind of misbehaviour, seconds.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Path of the pingward binary to measure. Default: the version that this command was built with.
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// What a client does with its connection.
#[derive(Clone, Copy, Debug)]
enum Misbehaviour {
    /// Asks for this path over HTTP/2, and reads no response.
    NeverReads(&'static str),
    /// Sends bodies over HTTP/2, and finishes none.
    NeverFinishes,
    /// Sends a body over HTTP/1, one byte at a time.
    SendsSingleBytes,
    /// Connects as a node, and sends large messages that it never finishes.
    NeverFinishesAsNode,
}

const MISBEHAVIOURS: [(&str, Misbehaviour); 7] = [
    ("unread small pages", Misbehaviour::NeverReads("/v1/nodes?limit=80")),
    ("unread large pages", Misbehaviour::NeverReads("/v1/nodes?limit=1000")),
    ("unread metrics", Misbehaviour::NeverReads("/metrics")),
    ("unread event streams", Misbehaviour::NeverReads("/v1/events")),
    ("unfinished bodies", Misbehaviour::NeverFinishes),
    ("bodies in single bytes", Misbehaviour::SendsSingleBytes),
    ("unfinished messages of nodes", Misbehaviour::NeverFinishesAsNode),
];

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let dir = tempfile::tempdir()?;
    let group = SuperProcess::group(options.binary.as_deref(), dir.path(), ROUND_MS, 1)?;
    let node = group.first().context("no super")?;
    let _followers = FollowerProcess::start(options.count, &group)?;
    try_until(ATTACH_TIMEOUT, "all followers to be members", || Ok(node.members()? >= options.count))?;
    // A flood may leave no connection for these requests until the node has closed the others.
    let wait_for_round = || {
        let mut first = None;
        try_until(ATTACH_TIMEOUT, "a settled round", || {
            Ok(node.settled().is_ok_and(|round| round > *first.get_or_insert(round)))
        })
    };
    wait_for_round()?;
    let quiet = node.peak_mib()?;
    println!("peak memory of a super with {} followers and {} clients, MiB", options.count, options.connections);
    println!("  {:<46} {quiet:>8.0}", "without clients");
    net::listen::raise_descriptor_limit().checked_sub(options.connections.into()).context("raise `ulimit -n`")?;
    let runtime = tokio::runtime::Runtime::new()?;
    for (name, misbehaviour) in MISBEHAVIOURS {
        runtime.block_on(flood(options, node, misbehaviour));
        wait_for_round()?;
        println!("  {:<46} {:>8.0}", format!("after {name}"), node.peak_mib()?);
    }
    let ceiling = (FIXED_MIB + FOLLOWER_KIB * options.count as f64 / 1_024.0).ceil();
    println!("\ntargets");
    let is_met = print_target("peak memory without clients", quiet, ceiling, "MiB");
    Ok(is_met & print_target("peak memory with misbehaving clients", node.peak_mib()?, ceiling + CLIENTS_MIB, "MiB"))
}

async fn flood(options: &Options, node: &SuperProcess, misbehaviour: Misbehaviour) {
    let mut clients = JoinSet::new();
    for number in 0..options.connections {
        // Several addresses, because one alone would only reach its own share of the limits.
        let from = IpAddr::from([127, 0, 0, (number % 50) as u8 + 2]);
        // A client ends with an error when the node closes its connection, which is a correct reaction.
        clients.spawn(misbehave(from, node.rest, node.grpc, misbehaviour));
    }
    tokio::time::sleep(Duration::from_secs(options.seconds)).await;
    clients.shutdown().await;
}

async fn misbehave(from: IpAddr, api: SocketAddr, grpc: SocketAddr, misbehaviour: Misbehaviour) -> Result<()> {
    let connect = async || {
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(from, 0))?;
        socket.set_nodelay(true)?;
        socket.connect(api).await
    };
    match misbehaviour {
        Misbehaviour::NeverReads(path) => {
            let request = || Request::get(format!("http://{api}{path}")).body(BoxBody::default());
            hold_requests(connect().await?, request).await
        }
        Misbehaviour::NeverFinishes => {
            let request = || {
                let body = unfinished([Bytes::from_static(&[b' '; BODY_BYTES])]);
                Request::post(format!("http://{api}/v1/claims")).body(body)
            };
            hold_requests(connect().await?, request).await
        }
        Misbehaviour::SendsSingleBytes => send_single_bytes(connect().await?, api).await,
        Misbehaviour::NeverFinishesAsNode => send_unfinished_message(from, grpc).await,
    }
}

/// A body with these pieces and no end.
fn unfinished<const N: usize>(pieces: [Bytes; N]) -> BoxBody<Bytes, Infallible> {
    let frames = tokio_stream::iter(pieces).map(|piece| Ok(Frame::data(piece)));
    BoxBody::new(StreamBody::new(frames.chain(tokio_stream::pending())))
}

async fn send_unfinished_message(from: IpAddr, grpc: SocketAddr) -> Result<()> {
    static CONTENT: LazyLock<Bytes> = LazyLock::new(|| vec![0; MESSAGE_BYTES as usize - 1].into());
    let to = PeerAddress { key: None, host: grpc.ip().to_string(), port: grpc.port() };
    let (key, known, faults) = (NodeKey::generate()?, KnownPeers::in_memory(), NetworkFaults::default());
    let from = LocalEndpoint { address: Some(from), port: 0 };
    let (mut channel, _) = dial(&key, &known, &faults, &to, from, ATTACH_TIMEOUT).await?;
    let prefix = [&[0], &MESSAGE_BYTES.to_be_bytes()[..]].concat();
    let request = Request::post("/pingward.v1.Intake/Forward").header("content-type", "application/grpc");
    let request = request.body(tonic::body::Body::new(unfinished([prefix.into(), CONTENT.clone()])))?;
    std::future::poll_fn(|context| channel.poll_ready(context)).await?;
    let _response = channel.call(request).await?;
    std::future::pending().await
}

/// Sends as many requests as the connection takes, and keeps their responses without reading them.
async fn hold_requests(
    socket: TcpStream,
    request: impl Fn() -> hyper::http::Result<Request<BoxBody<Bytes, Infallible>>>,
) -> Result<()> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    let (mut sender, connection) = builder.initial_stream_window_size(1).handshake(TokioIo::new(socket)).await?;
    let mut responses = Vec::new();
    for _ in 0..CALLS {
        responses.push(sender.send_request(request()?));
    }
    Ok(connection.await?)
}

async fn send_single_bytes(mut socket: TcpStream, api: SocketAddr) -> Result<()> {
    let head = format!("POST /v1/claims HTTP/1.1\r\nhost: {api}\r\ncontent-length: {BODY_BYTES}\r\n\r\n");
    socket.write_all(head.as_bytes()).await?;
    loop {
        socket.write_all(b" ").await?;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
