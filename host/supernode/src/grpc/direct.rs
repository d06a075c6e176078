//! Serves a follower's stream on a [direct connection](net::frames), in one task.

use futures_util::StreamExt as _;
use net::frames;
use net::frames::FrameReader;
use net::grpc::Peer;
use net::listen::CLOSE_WITHIN;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use wire::pb;

use super::stream::{AttachService, Inbound};

/// After the end of its stream, a follower may send this many bytes before its connection is reset.
const LATE_BYTES: u64 = 64 << 10;

impl<R: AsyncRead + Send + Unpin> Inbound for FrameReader<R, pb::FollowerFrame> {
    async fn receive(&mut self) -> Option<pb::FromFollower> {
        self.next().await.ok()??.message
    }
}

/// Runs until the stream has ended and the follower has had time to read its last messages. The first message carries
/// the result of `time_ms`.
pub(super) async fn serve(
    connection: impl AsyncRead + AsyncWrite + Send,
    peer: Peer,
    service: AttachService,
    time_ms: impl FnOnce() -> Option<u64>,
    stop: CancellationToken,
) {
    let (reads, writes) = tokio::io::split(connection);
    let ((session, outbound), mut time_ms) = (service.open(peer.clone()), Some(time_ms));
    let outbound = outbound
        .map(move |message| pb::SuperFrame { message: Some(message), time_ms: time_ms.take().and_then(|now| now()) });
    let reading = async {
        let mut reader = FrameReader::new(reads);
        session.run(&mut reader).await;
        reader.discard_rest(LATE_BYTES).await;
    };
    let mut both = std::pin::pin!(futures_util::future::join(reading, frames::write_all(writes, outbound)));
    tokio::select! {
        biased;
        _ = &mut both => return,
        () = peer.wait_until_stream_ended() => {}
        () = stop.cancelled() => {}
    }
    tokio::select! {
        biased;
        _ = both => {}
        () = peer.wait_until_must_close() => {}
        () = sleep(CLOSE_WITHIN) => {}
    }
}
