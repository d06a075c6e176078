//! The other end of an accepted connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kernel::NodeId;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// One connection: its node and the state of its stream. Clones share the state.
#[derive(Clone, Debug)]
pub struct Peer {
    node: NodeId,
    from: SocketAddr,
    has_stream: Arc<AtomicBool>,
    /// Cancelled at the first use of the connection.
    opened: CancellationToken,
    stream_ended: CancellationToken,
    must_close: CancellationToken,
}

impl Peer {
    /// A connection that has no stream yet.
    pub fn new(node: NodeId, from: SocketAddr) -> Self {
        let token = CancellationToken::new;
        Self { node, from, has_stream: Arc::default(), opened: token(), stream_ended: token(), must_close: token() }
    }

    /// The key of the node, proven by TLS.
    pub const fn node(&self) -> NodeId {
        self.node
    }

    /// The address from which the node has connected.
    pub const fn address(&self) -> SocketAddr {
        self.from
    }

    /// Reports that the stream has ended, so that the connection closes after its last messages.
    pub fn end_stream(&self) {
        self.stream_ended.cancel();
    }

    /// Waits until the stream has ended.
    pub async fn wait_until_stream_ended(&self) {
        self.stream_ended.cancelled().await;
    }

    /// Closes the connection at once, with all its calls.
    pub fn close(&self) {
        self.must_close.cancel();
    }

    /// Waits until the connection must be closed, because its node does not read or uses too much memory.
    pub async fn wait_until_must_close(&self) {
        self.must_close.cancelled().await;
    }

    /// Returns if the connection was not used `within` this time; otherwise waits forever.
    pub async fn wait_until_idle(&self, within: Duration) {
        if timeout(within, self.opened.cancelled()).await.is_ok() {
            std::future::pending().await
        }
    }

    /// Marks the connection as used by other calls, so that it may stay open without a stream.
    pub fn mark_used(&self) {
        self.opened.cancel();
    }

    /// Claims the connection's only stream; `false` if it is already taken.
    pub fn claim_stream(&self) -> bool {
        self.opened.cancel();
        !self.has_stream.swap(true, Ordering::Relaxed)
    }
}
