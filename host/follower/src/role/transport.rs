//! Carries a follower's stream: on a direct connection, or as a gRPC call if the super offers only that.

use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, Fuse, FutureExt as _};
use net::cluster_time::ClusterTime;
use net::dial::{SuperConnection, TlsConnection};
use net::frames;
use net::frames::FrameReader;
use tokio::io::ReadHalf;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use wire::codec::MESSAGE_BYTES;
use wire::pb;
use wire::pb::node_client::NodeClient;

/// An open stream. Its errors are messages for users.
pub enum Transport {
    Direct {
        reader: FrameReader<ReadHalf<Box<TlsConnection>>, pb::SuperFrame>,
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
    ) -> Result<Self, String> {
        let outbound = ReceiverStream::new(outbound);
        match connection {
            SuperConnection::Direct(tls) => {
                let (reads, writes) = tokio::io::split(tls);
                let outbound = outbound.map(|message| pb::FollowerFrame { message: Some(message) });
                let writing = frames::write_all(writes, outbound).boxed().fuse();
                Ok(Self::Direct { reader: FrameReader::new(reads), writing, time: time.clone() })
            }
            SuperConnection::Grpc(channel) => {
                let mut client = NodeClient::new(channel)
                    .max_decoding_message_size(MESSAGE_BYTES)
                    .max_encoding_message_size(MESSAGE_BYTES);
                let answer = client.attach(outbound).await.map_err(|status| status_text(&status))?;
                time.update_from(answer.metadata());
                Ok(Self::Grpc(Box::new(answer.into_inner())))
            }
        }
    }

    /// The next message; `None` if the super has ended the stream. Cancelling the call loses nothing.
    pub async fn message(&mut self) -> Result<Option<pb::ToFollower>, String> {
        match self {
            Self::Grpc(inbound) => inbound.message().await.map_err(|status| status_text(&status)),
            Self::Direct { reader, writing, time } => loop {
                let frame = tokio::select! {
                    biased;
                    // After a failed write, a refusal may still wait to be read. The reader reports the failure too.
                    _ = &mut *writing => continue,
                    frame = reader.next() => frame.map_err(|error| broken(&error))?,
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

/// The reason why a stream broke: the super's own message, unless the connection failed.
fn status_text(status: &tonic::Status) -> String {
    if let Some(cause) = std::error::Error::source(status) {
        return broken(cause);
    }
    if status.message().is_empty() { status.code().description().to_owned() } else { status.message().to_owned() }
}

fn broken(cause: &(dyn std::error::Error + 'static)) -> String {
    tracing::debug!(cause, "the connection broke");
    "the connection broke: the super or the network failed".into()
}
