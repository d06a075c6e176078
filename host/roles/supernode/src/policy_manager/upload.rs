//! Sends a component through the log. Only one piece is in flight, so heartbeats and settlements never wait for more.

use std::time::Duration;

use kernel::base::limits::CHUNK_BYTES;
use kernel::rules::policies::upload::is_large;
use kernel::{Chunk, Command, Digest, Rejection, Reply};

use super::staging::unexpected_reply;
use super::{PolicyError, PolicyManager};
use crate::group::GroupError;

/// With its command, a piece stays below a power of two, to which the log's file rounds its rows up.
const PIECE_BYTES: usize = CHUNK_BYTES - (1 << 10);
/// How often an upload continues after a piece was lost or out of order.
const RETRIES: u32 = 5;
/// Another super's upload counts as abandoned after this time without a piece.
const IDLE_TIME: Duration = Duration::from_secs(3);

impl PolicyManager {
    /// Whether a policy of the cluster has this component, so that it needs no upload.
    pub(super) fn is_in_use(&self, component: Digest) -> bool {
        self.inner.group.read(|state| state.policies.values().any(|row| row.component == component))
    }

    /// Uploads the part of a component that the cluster lacks.
    pub(super) async fn upload(&self, component: Digest, bytes: &[u8]) -> Result<(), PolicyError> {
        if self.is_in_use(component) {
            return Ok(());
        }

        let size = u32::try_from(bytes.len()).expect("admission limits the size");
        let mut offset = 0;
        let mut retries = RETRIES;

        // History looks for a large component after each first piece, so that piece is not repeated. The last byte is
        // always sent, because a piece keeps an unused component from being dropped.
        let received = self.inner.group.read(|state| state.policies.uploaded_bytes(&component));
        if received > 0 && is_large(bytes.len()) {
            offset = self.follow_other_upload(component, received, bytes.len()).await.min(bytes.len() - 1);
        }

        while let Some(piece) = bytes.get(offset..).and_then(|rest| rest.chunks(PIECE_BYTES).next()) {
            let chunk = Chunk { component, size, offset: offset as u32, bytes: piece.to_vec() };
            let end = offset + piece.len();

            match self.propose("uploading", Command::Chunk(chunk)).await {
                Ok(Reply::Received { bytes: received }) => offset = received as usize,
                Ok(other) => return Err(unexpected_reply("uploading", &other)),
                Err(PolicyError::Rejected { reject: Rejection::BadChunk { received, .. }, .. }) if retries > 0 => {
                    retries -= 1;
                    offset = received as usize;
                }
                // A repeated piece changes nothing, so an election need not end a long upload.
                Err(PolicyError::Group(GroupError::Unknown)) if retries > 0 => retries -= 1,
                Err(error) => return Err(error),
            }

            if offset > end && is_large(bytes.len()) {
                offset = self.follow_other_upload(component, offset, bytes.len()).await;
            }
        }
        Ok(())
    }

    /// Waits while another super uploads the same component, as when all config files name it. Each super would
    /// otherwise add a copy to the log. Returns the offset at which to continue.
    async fn follow_other_upload(&self, component: Digest, mut offset: usize, size: usize) -> usize {
        while offset < size {
            tokio::time::sleep(IDLE_TIME).await;
            let received = self.inner.group.read(|state| state.policies.uploaded_bytes(&component));
            if received <= offset {
                break;
            }
            offset = received;
        }
        offset
    }
}
