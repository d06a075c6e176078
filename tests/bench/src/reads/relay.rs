//! Forwards connections to a node's API, and counts their requests and bytes. The node's own metrics have no bytes, and
//! reading them would fill its caches.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;

/// The end of a request's first line. Clients write a request's head at once, so no chunk ends within this text.
const VERSION: &[u8] = b" HTTP/1.";

#[derive(Clone, Copy, Default)]
pub(super) struct Traffic {
    pub(super) requests: u64,
    pub(super) request_bytes: u64,
    pub(super) response_bytes: u64,
}

/// It listens until this process ends.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    traffic: Arc<Mutex<Traffic>>,
}

impl Relay {
    pub(super) fn start(node: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let relay = Self { address: listener.local_addr()?, traffic: Arc::default() };

        let traffic = Arc::clone(&relay.traffic);
        std::thread::spawn(move || {
            for client in listener.incoming() {
                let traffic = Arc::clone(&traffic);
                std::thread::spawn(move || {
                    if let Err(error) = client.and_then(|client| serve(&client, node, &traffic)) {
                        eprintln!("cannot relay a connection to {node}: {error}");
                    }
                });
            }
        });
        Ok(relay)
    }

    /// The traffic since the last call.
    pub(super) fn take_traffic(&self) -> Traffic {
        std::mem::take(&mut *self.traffic.lock())
    }
}

fn serve(client: &TcpStream, node: SocketAddr, traffic: &Mutex<Traffic>) -> io::Result<()> {
    let node = TcpStream::connect(node)?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;

    std::thread::scope(|scope| {
        scope.spawn(|| forward(&node, client, |chunk| traffic.lock().response_bytes += chunk.len() as u64));
        forward(client, &node, |chunk| {
            let mut traffic = traffic.lock();
            traffic.request_bytes += chunk.len() as u64;
            traffic.requests += chunk.windows(VERSION.len()).filter(|window| *window == VERSION).count() as u64;
        });
    });
    Ok(())
}

/// Counts each chunk before it is forwarded, so the counts are complete when the client has its answer. A broken
/// connection ends like a closed one, and the client reports it if its answer is incomplete.
fn forward(mut from: &TcpStream, mut to: &TcpStream, count: impl Fn(&[u8])) {
    let mut buffer = vec![0; 1 << 16];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        let (chunk, _) = buffer.split_at(length);
        count(chunk);
        if to.write_all(chunk).is_err() {
            break;
        }
    }
    let _may_be_closed = to.shutdown(Shutdown::Write);
}
