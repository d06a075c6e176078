//! Serves a follower's stream on a [direct connection](net::frames), in one task.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use net::frames::FrameConnection;
use net::grpc::{Connection, NodeServices, Peer};
use net::listen::CLOSE_WITHIN;
use tokio::time::timeout;
use wire::pb;

use super::stream::{AttachService, Transport};
use crate::mailbox::Outbox;

/// After the end of its stream, a follower may send this many bytes before its connection is reset.
const LATE_BYTES: u64 = 64 << 10;

struct Direct {
    connection: FrameConnection<Connection, pb::FollowerFrame>,
    outbox: Outbox,
    /// Knows the cluster's time, which the first frame carries.
    nodes: Arc<NodeServices>,
}

impl Transport for Direct {
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Option<pb::FromFollower>> {
        self.connection.poll_next(cx, &mut self.outbox).map(|frame| frame.ok()??.message)
    }

    fn answer(&mut self, message: pb::ToFollower) {
        if self.connection.put(&pb::SuperFrame { message: Some(message), time_ms: self.nodes.time_ms() }).is_err() {
            self.outbox.close();
        }
    }
}

impl Direct {
    async fn close(&mut self) {
        poll_fn(|cx| self.connection.poll_send(cx, &mut self.outbox)).await;
        self.connection.discard_rest(LATE_BYTES).await;
    }
}

/// Runs until the stream has ended and the follower has had time to read its last messages. When the super stops, its
/// main loop ends all streams.
pub(super) fn serve(
    tls: Connection,
    peer: &Peer,
    service: &AttachService,
    nodes: Arc<NodeServices>,
) -> BoxFuture<'static, ()> {
    let (session, out) = service.open(peer);
    let mut direct = Direct { connection: FrameConnection::new(tls), outbox: session.outbox.clone(), nodes };
    Box::pin(async move {
        session.run(out, &mut direct).await;
        if !session.outbox.has_overflowed() {
            let _is_late = Box::pin(timeout(CLOSE_WITHIN, direct.close())).await;
        }
    })
}
