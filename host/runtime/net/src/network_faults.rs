//! Simulates network faults inside one process, for the demo's console and for tests.
//!
//! Each connection that a node of the process opens passes through here, where it can be delayed or cut in both
//! directions. A cut delays data in flight until the cut heals, as a network that drops packets does. Connections stay
//! open, and nodes notice the cut by their timeouts. If the simulation is not enabled, the node uses the socket
//! directly.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kernel::NodeId;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf, duplex};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use wire::Io;

/// Chunks that may be in flight in one direction of a connection.
const MAX_CHUNKS: usize = 256;
/// Size of one chunk, and of the buffer on the node's side, bytes.
const CHUNK_BYTES: usize = 16 << 10;

/// The network of a process. Clones share its faults. The default network never has faults.
#[derive(Clone, Debug, Default)]
pub struct NetworkFaults {
    faults: Option<Arc<watch::Sender<Faults>>>,
    carried: Arc<AtomicUsize>,
}

/// The current faults.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Faults {
    /// The delay of everything that a node sends or receives.
    lag: BTreeMap<NodeId, Duration>,
    /// The sides of a cut: nodes on different sides cannot reach each other. A node that is on no side reaches all
    /// others, unless there is only one side: that side is cut off from all other nodes.
    sides: Vec<BTreeSet<NodeId>>,
}

impl Faults {
    fn is_cut(&self, a: NodeId, b: NodeId) -> bool {
        let side = |node| self.sides.iter().position(|side| side.contains(&node));
        match (side(a), side(b)) {
            (Some(a), Some(b)) => a != b,
            (None, None) => false,
            (Some(_), None) | (None, Some(_)) => self.sides.len() == 1,
        }
    }

    fn lag(&self, a: NodeId, b: NodeId) -> Duration {
        let lag = |node| self.lag.get(&node).copied().unwrap_or_default();
        lag(a) + lag(b)
    }
}

impl NetworkFaults {
    /// A network that can have faults.
    pub fn enabled() -> Self {
        Self { faults: Some(Arc::default()), carried: Arc::default() }
    }

    /// The bytes that have entered the simulated network, in both directions.
    #[cfg(feature = "testing")]
    pub fn carried_bytes(&self) -> usize {
        self.carried.load(Ordering::Relaxed)
    }

    /// Delays everything that a node sends or receives; zero removes the delay.
    pub fn set_delay(&self, node: NodeId, delay: Duration) {
        self.change(|faults| {
            if delay.is_zero() {
                faults.lag.remove(&node);
            } else {
                faults.lag.insert(node, delay);
            }
        });
    }

    /// Cuts the network between these sides, and replaces an earlier cut. A node that is on no side reaches all others,
    /// unless there is only one side: that side is cut off from all other nodes.
    pub fn partition(&self, sides: Vec<BTreeSet<NodeId>>) {
        self.change(|faults| faults.sides = sides);
    }

    /// Removes all faults. Returns whether there were any.
    pub fn heal(&self) -> bool {
        let mut had_faults = false;
        self.change(|faults| had_faults = std::mem::take(faults) != Faults::default());
        had_faults
    }

    fn change(&self, change: impl FnOnce(&mut Faults)) {
        if let Some(faults) = &self.faults {
            faults.send_modify(change);
        }
    }

    /// Puts the simulated network between a socket and the node that opened it. `to` is the expected key of the other
    /// side, if known.
    pub fn wrap(&self, socket: impl Io, from: NodeId, to: Option<NodeId>) -> Box<dyn Io> {
        let Some(faults) = &self.faults else { return Box::new(socket) };
        let Some(to) = to else { return Box::new(socket) };

        let (ours, theirs) = duplex(CHUNK_BYTES);
        let (from_node, to_node) = tokio::io::split(theirs);
        let (from_socket, to_socket) = tokio::io::split(socket);

        let direction = |faults: &Arc<watch::Sender<Faults>>| Direction { faults: faults.subscribe(), a: from, b: to };
        relay(from_node, to_socket, direction(faults), Arc::clone(&self.carried), false);
        relay(from_socket, to_node, direction(faults), Arc::clone(&self.carried), true);
        Box::new(ours)
    }
}

/// One direction of a connection.
struct Direction {
    faults: watch::Receiver<Faults>,
    a: NodeId,
    b: NodeId,
}

/// Copies bytes until either side is closed. If `delays_close` is set, a cut also delays the end of the connection. The
/// flag must not be set for data from the node that opened the connection: if that node closes it, its port would stay
/// in use during the cut.
fn relay<R, W>(
    mut from: ReadHalf<R>,
    mut to: WriteHalf<W>,
    mut direction: Direction,
    carried: Arc<AtomicUsize>,
    delays_close: bool,
) where
    R: AsyncRead + Send + 'static,
    W: AsyncWrite + Send + 'static,
{
    let (sender, mut chunks) = mpsc::channel::<(Instant, Vec<u8>)>(MAX_CHUNKS);
    let faults = direction.faults.clone();
    let a = direction.a;
    let b = direction.b;
    let ended = CancellationToken::new();
    let guard = ended.clone().drop_guard();

    tokio::spawn(async move {
        let _guard = guard;
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(count @ 1..) = tokio::select! {
            read = from.read(&mut buffer) => read,
            () = sender.closed() => Err(io::ErrorKind::BrokenPipe.into()),
        } {
            carried.fetch_add(count, Ordering::Relaxed);
            let due = Instant::now() + faults.borrow().lag(a, b);
            let chunk = buffer.get(..count).unwrap_or_default().to_vec();
            if sender.send((due, chunk)).await.is_err() {
                return;
            }
        }
    });

    tokio::spawn(async move {
        while let Some((due, chunk)) = chunks.recv().await {
            sleep_until(due).await;
            let open = tokio::select! {
                open = direction.faults.wait_for(|faults| !faults.is_cut(a, b)) => open.is_ok(),
                () = ended.cancelled(), if !delays_close => false,
            };
            if !open || to.write_all(&chunk).await.is_err() {
                break;
            }
        }

        if delays_close {
            let _is_healed = direction.faults.wait_for(|faults| !faults.is_cut(a, b)).await.is_ok();
        }
        let _gone = to.shutdown().await;
    });
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;

    const A: NodeId = NodeId([1; 32]);
    const B: NodeId = NodeId([2; 32]);
    const C: NodeId = NodeId([3; 32]);
    const HANG: Duration = Duration::from_secs(30);

    async fn connected(network_faults: &NetworkFaults) -> (Box<dyn Io>, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (other, _) = listener.accept().await.unwrap();
        (network_faults.wrap(socket, A, Some(B)), other)
    }

    #[tokio::test]
    async fn a_cut_delays_data_in_both_directions_until_it_heals() {
        let network_faults = NetworkFaults::enabled();
        let (mut near, mut far) = connected(&network_faults).await;
        near.write_all(b"1").await.unwrap();
        assert_eq!(timeout(HANG, far.read_u8()).await.unwrap().unwrap(), b'1');

        network_faults.partition(vec![BTreeSet::from([A, C])]);
        near.write_all(b"2").await.unwrap();
        far.write_all(b"3").await.unwrap();
        let mut byte = [0];
        assert!(timeout(Duration::from_millis(100), far.read(&mut byte)).await.is_err());
        assert!(timeout(Duration::from_millis(100), near.read(&mut byte)).await.is_err());

        assert!(network_faults.heal() && !network_faults.heal());
        assert_eq!(timeout(HANG, far.read_u8()).await.unwrap().unwrap(), b'2');
        assert_eq!(timeout(HANG, near.read_u8()).await.unwrap().unwrap(), b'3');

        drop(near);
        assert_eq!(timeout(HANG, far.read(&mut byte)).await.unwrap().unwrap(), 0, "the end of the connection arrives");
    }

    #[test]
    fn a_cut_separates_its_sides_and_a_single_side_from_all_others() {
        let faults = Faults { sides: vec![BTreeSet::from([A])], lag: BTreeMap::from([(A, HANG), (B, HANG)]) };
        assert!(faults.is_cut(A, B) && faults.is_cut(C, A) && !faults.is_cut(B, C) && !faults.is_cut(A, A));
        let two = Faults { sides: vec![BTreeSet::from([A]), BTreeSet::from([B])], ..Faults::default() };
        assert!(two.is_cut(A, B) && two.is_cut(B, A) && !two.is_cut(A, C) && !two.is_cut(C, B));
        assert_eq!((faults.lag(A, B), faults.lag(C, B), faults.lag(C, C)), (2 * HANG, HANG, Duration::ZERO));
    }

    #[tokio::test]
    async fn the_default_network_has_no_faults() {
        let network_faults = NetworkFaults::default();
        network_faults.partition(vec![BTreeSet::from([A])]);
        let (mut near, mut far) = connected(&network_faults).await;
        near.write_all(b"1").await.unwrap();
        assert_eq!(timeout(HANG, far.read_u8()).await.unwrap().unwrap(), b'1');
        assert!(!network_faults.heal());
    }
}
