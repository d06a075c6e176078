//! A group of supers in this process: replicas with their own files, connected by gRPC over loopback without TLS.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use anyhow::{Result, anyhow};
use kernel::{Command, FeatureLevel, NodeId, Reply, testing};
use raft::testing::{SuperSetup, group_options};
pub(crate) use raft::testing::{key as super_key, member};
use raft::{BlockingMode, Caller, Connecting, Connector, Group, GroupOptions, Io, Lane, Timing};
use store::{Disk, Replica, SpoolLocation, Store};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::transport::Server;
use tonic::transport::server::Connected;

/// Number of supers in a group.
pub(crate) const SUPERS: u8 = 3;
/// Timestamp of all commands.
pub(crate) const NOW_MS: u64 = 1_767_225_600_000;

pub(crate) struct RunningSuper {
    pub(crate) group: Group,
    pub(crate) store: Arc<Store>,
    identity: SuperIdentity,
    server: ServerHandle,
}

/// The identity, address and folder of a super, which survive restarts.
#[derive(Clone)]
pub(crate) struct SuperIdentity {
    number: u8,
    folder: PathBuf,
    address: SocketAddr,
}

/// A super's server. `stop` breaks its connections.
struct ServerHandle {
    stop: CancellationToken,
    accepting: JoinHandle<()>,
}

/// Forms a group: the first super creates the cluster and proposes `initial_commands`; then the others are added and
/// promoted.
pub(crate) async fn form_group(folder: &Path, initial_commands: Vec<Command>) -> Result<Vec<RunningSuper>> {
    let mut supers: Vec<RunningSuper> = Vec::new();
    for number in 0..SUPERS {
        let super_folder = folder.join(format!("super-{number}"));
        std::fs::create_dir(&super_folder)?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let identity = SuperIdentity { number, folder: super_folder, address: listener.local_addr()? };
        let (key, address) = (super_key(number), identity.address.to_string());
        let running_super = open(identity, listener).await?;
        match supers.first() {
            None => {
                propose(&running_super.group, testing::raise_level(FeatureLevel::NEWEST, NOW_MS)).await?;
                for command in &initial_commands {
                    propose(&running_super.group, command.clone()).await?;
                }
            }
            Some(leader) => {
                leader.group.add(key, address).await?;
                running_super.group.wait_until_joined().await?;
                // Promotion is rejected until the new super has caught up.
                while let Err(error) = leader.group.promote(key).await {
                    tracing::debug!(%error, "not yet promoted");
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            }
        }
        supers.push(running_super);
    }
    Ok(supers)
}

/// Adds `members` members to the cluster.
pub(crate) async fn populate(group: &Group, members: u16) -> Result<()> {
    for answer in group.propose_many((0..members).map(join).collect()).await {
        answer?.map_err(|reject| anyhow!("the kernel rejected a member: {reject:?}"))?;
    }
    Ok(())
}

/// Proposes a command that the kernel must accept.
pub(crate) async fn propose(group: &Group, command: Command) -> Result<Reply> {
    group
        .propose(command)
        .await?
        .map_err(|reject| anyhow!("the kernel rejected a command of the benchmark: {reject:?}"))
}

impl RunningSuper {
    /// What is needed to restart the super.
    pub(crate) const fn identity(&self) -> &SuperIdentity {
        &self.identity
    }

    /// Stops the super abruptly, as if its machine had failed. Its files stay.
    pub(crate) async fn kill(self) -> Result<SuperIdentity> {
        self.group.kill().await;
        self.group.stopped().cancelled().await;
        self.server.stop.cancel();
        self.server.accepting.await?;
        Ok(self.identity)
    }
}

impl SuperIdentity {
    /// Restarts the super from its files.
    pub(crate) async fn start(self) -> Result<RunningSuper> {
        let listener = TcpListener::bind(self.address).await?;
        open(self, listener).await
    }

    /// Size of its log file in bytes.
    pub(crate) fn log_bytes(&self) -> io::Result<u64> {
        Ok(std::fs::metadata(self.folder.join("raft.redb"))?.len())
    }
}

async fn open(identity: SuperIdentity, listener: TcpListener) -> Result<RunningSuper> {
    let setup = SuperSetup {
        n: identity.number,
        host: identity.address.to_string(),
        log: Disk::file(identity.folder.join("raft.redb")),
        state: Disk::file(identity.folder.join("state.redb")),
    };
    let mut options = GroupOptions {
        spool_location: SpoolLocation::folder(&identity.folder),
        timing: Timing::default(),
        blocking: BlockingMode::OnThreads,
        ..group_options(&setup, Arc::new(PlainConnector(setup.key())), identity.number == 0)
    };
    // The default limit of joins in a round is too low for the benchmarks.
    options.create_cluster.settings.joins_round = 1_000_000;
    options.create_cluster.now_ms = NOW_MS;

    let store = Arc::clone(&options.store);
    let group = Group::open(options).await?;
    let server = serve(&group, listener);
    Ok(RunningSuper { group, store, identity, server })
}

fn serve(group: &Group, listener: TcpListener) -> ServerHandle {
    let stop = CancellationToken::new();
    let (sender, connections) = mpsc::channel(64);
    let accept_stop = stop.clone();
    let accepting = tokio::spawn(async move {
        while let Some(Ok((socket, _))) = accept_stop.run_until_cancelled(listener.accept()).await {
            match IdentifiedConnection::accept(socket, &accept_stop).await {
                Ok(connection) => {
                    if sender.send(connection).await.is_err() {
                        return;
                    }
                }
                Err(error) => tracing::debug!(%error, "rejecting a connection without a key"),
            }
        }
    });
    let incoming = ReceiverStream::new(connections).map(Ok::<_, io::Error>);
    let server = Server::builder().add_service(group.server());
    tokio::spawn(server.serve_with_incoming(incoming));
    ServerHandle { stop, accepting }
}

fn join(number: u16) -> Command {
    Command::Join(testing::join(member(number), &format!("node-{number}"), NOW_MS))
}

/// Connects without TLS and sends the key first. All peers are trusted here.
#[derive(Debug)]
struct PlainConnector(NodeId);

impl Connector for PlainConnector {
    fn connect(&self, to: &Replica, _: Lane) -> Connecting {
        let (own_key, address) = (self.0, to.address.clone());
        Box::pin(async move {
            let mut socket = TcpStream::connect(address).await?;
            socket.set_nodelay(true)?;
            socket.write_all(&own_key.0).await?;
            Ok(Box::new(socket) as Box<dyn Io>)
        })
    }
}

/// The server's end of a connection, with the caller's key. It breaks when the server stops.
struct IdentifiedConnection {
    caller: Caller,
    socket: TcpStream,
    broken: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl IdentifiedConnection {
    async fn accept(mut socket: TcpStream, stop: &CancellationToken) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        let mut key = [0; 32];
        socket.read_exact(&mut key).await?;
        Ok(Self { caller: Caller(NodeId(key)), socket, broken: Box::pin(stop.clone().cancelled_owned()) })
    }
}

impl Connected for IdentifiedConnection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller
    }
}

impl AsyncRead for IdentifiedConnection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.broken.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Pin::new(&mut self.socket).poll_read(cx, to)
    }
}

impl AsyncWrite for IdentifiedConnection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, from: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, from)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
