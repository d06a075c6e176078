//! Carries a follower's stream: on a direct connection, or as a gRPC call if the super offers only that.

use std::error::Error;

use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, Fuse, FutureExt as _};
use net::cluster_time::ClusterTime;
use net::dial::SuperConnection;
use net::frames;
use net::frames::FrameReader;
use tokio::io::ReadHalf;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use wire::codec::MESSAGE_BYTES;
use wire::pb::node_client::NodeClient;
use wire::{Io, pb};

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

/// An open stream.
pub enum Transport {
    Direct {
        reader: FrameReader<ReadHalf<Box<dyn Io>>, pb::SuperFrame>,
        /// Runs only while the follower waits for a message. So dropping the stream frees its port at once.
        writing: Fuse<BoxFuture<'static, std::io::Result<()>>>,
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
        let outbound = ReceiverStream::new(outbound);
        match connection {
            SuperConnection::Direct(io) => {
                let (reads, writes) = tokio::io::split(io);
                let outbound = outbound.map(|message| pb::FollowerFrame { message: Some(message) });
                let writing = frames::write_all(writes, outbound).boxed().fuse();
                Ok(Self::Direct { reader: FrameReader::new(reads), writing, time: time.clone() })
            }
            SuperConnection::Grpc(channel) => {
                let mut client = NodeClient::new(channel)
                    .max_decoding_message_size(MESSAGE_BYTES)
                    .max_encoding_message_size(MESSAGE_BYTES);
                let answer = client.attach(outbound).await.map_err(TransportError::of_status)?;
                time.update_from(answer.metadata());
                Ok(Self::Grpc(Box::new(answer.into_inner())))
            }
        }
    }

    /// The next message; `None` if the super has ended the stream. Cancelling the call loses nothing.
    pub async fn message(&mut self) -> Result<Option<pb::ToFollower>, TransportError> {
        match self {
            Self::Grpc(inbound) => inbound.message().await.map_err(TransportError::of_status),
            Self::Direct { reader, writing, time } => loop {
                let frame = tokio::select! {
                    biased;
                    // After a failed write, a refusal may still wait to be read. The reader reports the failure too.
                    _ = &mut *writing => continue,
                    frame = reader.next() => frame.map_err(TransportError::broken)?,
                };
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
