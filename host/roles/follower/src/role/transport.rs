//! Carries a follower's stream: on a direct connection, or as a gRPC call if the super offers only that.

use std::error::Error;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::task::{Context, Poll};

use net::cluster_time::ClusterTime;
use net::dial::SuperConnection;
use net::frames::{FrameConnection, FrameSource};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use wire::codec::MESSAGE_BYTES;
use wire::pb::node_client::NodeClient;
use wire::{Io, frames, pb};

/// Why a stream failed. The causes are boxed, so that they do not enlarge the futures of the stream.
#[derive(Debug, thiserror::Error)]
pub enum TransportError {
    #[error("the connection broke: the super or the network failed")]
    Broken(#[source] Box<dyn Error + Send + Sync>),
    /// The super ended the gRPC call with its own message.
    #[error("{}", status_text(.0))]
    Ended(Box<Status>),
}

impl TransportError {
    fn broken(cause: std::io::Error) -> Self {
        tracing::debug!(cause = &cause as &dyn Error, "the connection broke");
        Self::Broken(cause.into())
    }

    fn of_status(status: Status) -> Self {
        let Some(cause) = status.source() else { return Self::Ended(Box::new(status)) };
        tracing::debug!(cause, "the connection broke");
        Self::Broken(status.into())
    }
}

/// The messages that wait for a direct connection.
pub struct Outbound(mpsc::Receiver<pb::FromFollower>);

impl FrameSource for Outbound {
    fn take_frames(&mut self, cx: &mut Context<'_>, bytes: &mut Vec<u8>) -> ControlFlow<()> {
        while let Poll::Ready(message) = self.0.poll_recv(cx) {
            if message.is_none() || frames::put(&pb::FollowerFrame { message }, bytes).is_err() {
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }
}

/// An open stream.
pub enum Transport {
    Direct {
        /// Has no task of its own, so dropping the stream frees its port at once.
        connection: FrameConnection<Box<dyn Io>, pb::SuperFrame>,
        outbound: Outbound,
        time: ClusterTime,
    },
    Grpc(Box<Streaming<pb::ToFollower>>),
}

impl Transport {
    /// Opens the stream, which sends `outbound`. The super's answer updates `time`.
    pub async fn open(
        connection: SuperConnection,
        outbound: mpsc::Receiver<pb::FromFollower>,
        time: &ClusterTime,
    ) -> Result<Self, TransportError> {
        match connection {
            SuperConnection::Direct(io) => Ok(Self::Direct {
                connection: FrameConnection::new(io),
                outbound: Outbound(outbound),
                time: time.clone(),
            }),
            SuperConnection::Grpc(channel) => {
                let mut client = NodeClient::new(channel)
                    .max_decoding_message_size(MESSAGE_BYTES)
                    .max_encoding_message_size(MESSAGE_BYTES);
                let answer = client.attach(ReceiverStream::new(outbound)).await.map_err(TransportError::of_status)?;
                time.update_from(answer.metadata());
                Ok(Self::Grpc(Box::new(answer.into_inner())))
            }
        }
    }

    /// The next message; `None` if the super has ended the stream. Cancelling the call loses nothing.
    pub async fn message(&mut self) -> Result<Option<pb::ToFollower>, TransportError> {
        match self {
            Self::Grpc(inbound) => inbound.message().await.map_err(TransportError::of_status),
            Self::Direct { connection, outbound, time } => loop {
                let frame = poll_fn(|cx| connection.poll_next(cx, outbound)).await.map_err(TransportError::broken)?;
                let Some(frame) = frame else { return Ok(None) };
                time.update(frame.time_ms);
                if frame.message.is_some() {
                    return Ok(frame.message);
                }
            },
        }
    }
}

fn status_text(status: &Status) -> &str {
    if status.message().is_empty() { status.code().description() } else { status.message() }
}
