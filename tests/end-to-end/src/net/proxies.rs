//! Proxies in this process: other nodes connect to a super through its proxy. The proxy identifies the caller's
//! process, and stops forwarding data while the two are partitioned. Connections stay open, as with a broken switch.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{SUPERS, SuperAddresses};
use crate::kit::free_address;

/// Size of the buffer for forwarded data.
const PIECE_BYTES: usize = 64 << 10;

/// The proxies of all supers.
#[derive(Debug)]
pub struct Proxies {
    addresses: Vec<SuperAddresses>,
    shared: Arc<Shared>,
    // Dropping this stops the proxies.
    _tasks: JoinSet<()>,
}

#[derive(Debug)]
struct Shared {
    pids: Mutex<BTreeMap<u32, usize>>,
    cuts: watch::Sender<Cuts>,
}

/// The current partitions: pairs of sender and receiver, and isolated supers.
#[derive(Clone, Debug, Default)]
struct Cuts {
    pairs: Vec<(usize, usize)>,
    isolated: Vec<usize>,
}

/// An end of a connection: the number of a super, or `None` for any other process.
type End = Option<usize>;

impl Cuts {
    fn blocks(&self, from: End, to: End) -> bool {
        let is_isolated = |end: End| end.is_some_and(|end| self.isolated.contains(&end));
        is_isolated(from) || is_isolated(to) || self.pairs.iter().any(|(a, b)| from == Some(*a) && to == Some(*b))
    }
}

impl Proxies {
    pub(super) async fn new() -> Result<Self> {
        let shared = Arc::new(Shared { pids: Mutex::default(), cuts: watch::Sender::default() });
        let (mut all_addresses, mut tasks) = (Vec::new(), JoinSet::new());
        for at in 0..SUPERS {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.context("no free port for a proxy")?;
            let addresses =
                SuperAddresses { grpc: free_address(), rest: free_address(), advertised: listener.local_addr()? };
            all_addresses.push(addresses);
            tasks.spawn(serve(listener, at, addresses.grpc, Arc::clone(&shared)));
        }
        Ok(Self { addresses: all_addresses, shared, _tasks: tasks })
    }

    pub(super) fn addresses(&self, at: usize) -> Result<SuperAddresses> {
        self.addresses.get(at).copied().with_context(|| format!("there is no super {at}"))
    }

    pub(super) fn register_process(&self, at: usize, pid: u32) {
        let mut pids = self.shared.pids.lock();
        pids.retain(|_, number| *number != at);
        pids.insert(pid, at);
    }

    pub(super) fn cut(&self, from: usize, to: usize) {
        self.shared.cuts.send_modify(|cuts| cuts.pairs.push((from, to)));
    }

    pub(super) fn isolate(&self, at: usize) {
        self.shared.cuts.send_modify(|cuts| cuts.isolated.push(at));
    }

    pub(super) fn heal(&self) {
        self.shared.cuts.send_modify(|cuts| *cuts = Cuts::default());
    }
}

async fn serve(listener: TcpListener, at: usize, to: SocketAddr, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    while let Ok((stream, peer)) = listener.accept().await {
        connections.spawn(forward(stream, peer, at, to, Arc::clone(&shared)));
        while connections.try_join_next().is_some() {}
    }
}

async fn forward(caller: TcpStream, peer: SocketAddr, at: usize, to: SocketAddr, shared: Arc<Shared>) {
    let pids = shared.pids.lock().clone();
    let lookup = tokio::task::spawn_blocking(move || caller_of(peer, &pids));
    let Ok(from) = lookup.await else { return };
    // During a partition, a new connection waits, as if its packets were lost.
    let mut cuts = shared.cuts.subscribe();
    if cuts.wait_for(|cuts| !cuts.blocks(from, Some(at)) && !cuts.blocks(Some(at), from)).await.is_err() {
        return;
    }
    let Ok(super_stream) = TcpStream::connect(to).await else { return };
    let _ = caller.set_nodelay(true);
    let _ = super_stream.set_nodelay(true);
    let ((caller_in, caller_out), (super_in, super_out)) = (caller.into_split(), super_stream.into_split());
    // If one side closes, close both, like a reset.
    tokio::select! {
        () = pump(caller_in, super_out, from, Some(at), shared.cuts.subscribe()) => {}
        () = pump(super_in, caller_out, Some(at), from, shared.cuts.subscribe()) => {}
    }
}

/// Copies data from `from` to `to`, except while a partition separates sender and receiver.
async fn pump(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    sender: End,
    receiver: End,
    mut cuts: watch::Receiver<Cuts>,
) {
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let Ok(read) = from.read(&mut piece).await else { return };
        // Forward data, and the end of the stream, only after the partition has ended.
        if cuts.wait_for(|cuts| !cuts.blocks(sender, receiver)).await.is_err() || read == 0 {
            return;
        }
        let Some(bytes) = piece.get(..read) else { return };
        if to.write_all(bytes).await.is_err() {
            return;
        }
    }
}

/// The super whose process opened a loopback connection, if any.
fn caller_of(peer: SocketAddr, pids: &BTreeMap<u32, usize>) -> End {
    let SocketAddr::V4(peer) = peer else { return None };
    let local = format!("{:08X}:{:04X}", u32::from_le_bytes(peer.ip().octets()), peer.port());
    let table = std::fs::read_to_string("/proc/net/tcp").ok()?;
    let fields = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let row = fields.into_iter().find(|fields| fields.get(1) == Some(&local.as_str()))?;
    let socket = format!("socket:[{}]", row.get(9)?);
    let has = |pid: u32| {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        files
            .into_iter()
            .any(|file| std::fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == socket.as_str()))
    };
    pids.iter().find(|(pid, _)| has(**pid)).map(|(_, at)| *at)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    async fn echo() -> SocketAddr {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (mut from, mut to) = stream.into_split();
                tokio::spawn(async move { tokio::io::copy(&mut from, &mut to).await });
            }
        });
        address
    }

    async fn send_byte(stream: &mut TcpStream, byte: u8) {
        stream.write_all(&[byte]).await.unwrap();
    }

    /// Waits for a byte, with a timeout for slow machines.
    async fn expect_byte(stream: &mut TcpStream, byte: u8) {
        let mut piece = [0];
        let read = tokio::time::timeout(Duration::from_secs(60), stream.read_exact(&mut piece)).await;
        assert!(read.is_ok_and(|read| read.is_ok()) && piece == [byte], "byte {byte} did not arrive");
    }

    /// Asserts that no byte arrives for a short time.
    async fn expect_no_data(stream: &mut TcpStream) {
        let mut piece = [0];
        let read = tokio::time::timeout(Duration::from_millis(200), stream.read_exact(&mut piece)).await;
        assert!(read.is_err(), "unexpected data: {piece:?}");
    }

    #[tokio::test]
    async fn data_waits_during_a_partition() {
        let shared = Arc::new(Shared { pids: Mutex::default(), cuts: watch::Sender::default() });
        // Register this process as super 3.
        shared.pids.lock().insert(std::process::id(), 3);
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, 1, echo().await, Arc::clone(&shared)));
        let mut stream = TcpStream::connect(address).await.unwrap();
        send_byte(&mut stream, 1).await;
        expect_byte(&mut stream, 1).await;
        shared.cuts.send_modify(|cuts| cuts.pairs.push((2, 1)));
        // This partition affects another super.
        send_byte(&mut stream, 2).await;
        expect_byte(&mut stream, 2).await;
        for pair in [(3, 1), (1, 3)] {
            shared.cuts.send_modify(|cuts| cuts.pairs = vec![pair]);
            send_byte(&mut stream, 3).await;
            expect_no_data(&mut stream).await;
            shared.cuts.send_modify(|cuts| *cuts = Cuts::default());
            expect_byte(&mut stream, 3).await;
        }
        shared.cuts.send_modify(|cuts| cuts.isolated.push(1));
        let mut another = TcpStream::connect(address).await.unwrap();
        send_byte(&mut another, 4).await;
        expect_no_data(&mut another).await;
        shared.cuts.send_modify(|cuts| *cuts = Cuts::default());
        expect_byte(&mut another, 4).await;
    }
}
