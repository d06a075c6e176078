//! One stream of sealed batches from a validator.

use std::time::Duration;

use config::PeerAddress;
use futures_util::FutureExt as _;
use kernel::records::sealed_batch::SealedBatch;
use net::call::CallError;
use net::pace::{Interruption, Window};
use store::SealResult;
use tokio::time::timeout;
use wire::pb::keeper_client::KeeperClient;
use wire::records::{self, SealedPart, Wanted};

use super::{AcceptError, REFUSAL, RecordSync, SyncMode};

/// A stream without any data for this time is treated as broken. A validator lets a node wait less long for its turn.
const STREAM_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of sealed batches in one transaction.
const MAX_BATCHES_PER_WRITE: usize = 16;
/// A stream has caught up if a batch arrives within this time after its order, ms. A busy validator of an earlier
/// release gives no other sign of that.
const RECENT_MS: u64 = 1_000;

/// Why a stream of sealed batches failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum StreamError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("no message for too long")]
    Idle,
    #[error(transparent)]
    Rejected(#[from] AcceptError),
}

/// How a stream ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamEnd {
    /// The validator has sent all that was wanted, or this node's turn is over.
    Finished,
    /// The window has changed, which takes a new connection.
    Resized,
    /// The validator is at its stream limit.
    AtLimit,
    Failed,
}

/// What lasts from one stream to the next.
pub(super) struct StreamReader<'a> {
    sync: &'a RecordSync,
    window: Window,
    /// Whether the last stream had a batch that was not stored before.
    pub(super) has_new: bool,
}

impl<'a> StreamReader<'a> {
    pub(super) const fn new(sync: &'a RecordSync) -> Self {
        Self { sync, window: sync.first_window(), has_new: false }
    }

    /// Stores the batches of one stream, and logs why it failed.
    pub(super) async fn read(&mut self, to: &PeerAddress, wanted: &Wanted) -> StreamEnd {
        self.has_new = false;
        let error = match self.read_to_end(to, wanted).await {
            Ok(end) => return end,
            Err(error) => error,
        };
        match &error {
            StreamError::Rejected(why) => {
                tracing::warn!(validator = %to, why = why.to_string(), "sealed batch rejected")
            }
            StreamError::Call(error) if error.is_denied() => {
                if !std::mem::replace(&mut self.sync.state.lock().is_refused, true) {
                    tracing::warn!(validator = %to, why = REFUSAL, "validator refuses to send records");
                }
            }
            StreamError::Call(_) | StreamError::Idle => {
                tracing::debug!(validator = %to, why = error.to_string(), "stream of sealed records ended");
            }
        }
        StreamEnd::Failed
    }

    async fn read_to_end(&mut self, to: &PeerAddress, wanted: &Wanted) -> Result<StreamEnd, StreamError> {
        let sync = self.sync;
        let (channel, mut download) = sync.dialer.connect_paced(to, self.window).await?;
        if sync.mode == SyncMode::Validator {
            download = download.unpaced();
        }
        let mut client = KeeperClient::new(channel).max_decoding_message_size(records::MESSAGE_BYTES);
        let request = records::write_follow_request(&sync.cluster.to_string(), wanted);
        let answer = timeout(STREAM_TIMEOUT, client.follow(request)).await.map_err(|_| StreamError::Idle)?;
        let mut parts = answer.map_err(CallError::Status)?.into_inner();
        sync.state.lock().is_refused = false;
        loop {
            let mut next = match download.receive(STREAM_TIMEOUT, parts.message()).await {
                Ok(message) => Some(message),
                Err(Interruption::Idle) => return Err(StreamError::Idle),
                Err(Interruption::Resize(window)) => return Ok(self.resize(window)),
            };
            // Batches that arrived during the last write go into one transaction.
            let (mut batches, mut end, mut has_caught_up) = (Vec::new(), None, false);
            while let Some(message) = next.take() {
                let part = message
                    .map_err(CallError::Status)
                    .and_then(|part| Ok(part.map(records::read_sealed_part).transpose()?));
                match part {
                    Ok(Some(SealedPart::Batch(batch))) => batches.push(*batch),
                    Ok(Some(SealedPart::SentUpTo(_))) => has_caught_up = true,
                    Ok(Some(SealedPart::TooManyStreams)) => end = Some(Ok(StreamEnd::AtLimit)),
                    Ok(None) => end = Some(Ok(StreamEnd::Finished)),
                    Err(error) => end = Some(Err(error.into())),
                }
                if end.is_none() && batches.len() < MAX_BATCHES_PER_WRITE {
                    next = parts.message().now_or_never();
                }
            }
            let is_done = match wanted {
                Wanted::After(_) => self.store_ordered(batches, has_caught_up).await?,
                // Older batches would be beyond the limits too.
                Wanted::Only(_) => self.store(batches).await?.contains(&SealResult::Pruned),
            };
            if let Some(end) = end {
                return end;
            }
            if is_done {
                return Ok(StreamEnd::Finished);
            }
            if let Some(window) = download.larger_window().filter(|_| self.has_new) {
                return Ok(self.resize(window));
            }
        }
    }

    const fn resize(&mut self, window: Window) -> StreamEnd {
        self.window = window;
        StreamEnd::Resized
    }

    async fn store(&mut self, batches: Vec<SealedBatch>) -> Result<Vec<SealResult>, AcceptError> {
        if batches.is_empty() {
            return Ok(Vec::new());
        }
        let results = self.sync.accept(batches).await?;
        self.has_new |= results.contains(&SealResult::New);
        Ok(results)
    }

    /// Stores batches that came in the order of their seals. Returns whether the stream has done its job, as that of a
    /// validator has once it has caught up.
    async fn store_ordered(&mut self, batches: Vec<SealedBatch>, has_caught_up: bool) -> Result<bool, AcceptError> {
        let sync = self.sync;
        let newest = batches.last().map(|batch| (batch.log_index, batch.ordered_ms));
        self.store(batches).await?;
        let now_ms = sync.dialer.known.time().now_ms();
        let is_current = has_caught_up || newest.is_some_and(|(_, ordered_ms)| now_ms.abs_diff(ordered_ms) < RECENT_MS);
        if sync.mode == SyncMode::Validator {
            return Ok(is_current);
        }
        if newest.is_some_and(|(at, _)| *sync.feed.complete_to().borrow() < at) {
            sync.report_gap();
        }
        let mut state = sync.state.lock();
        let until_ms = if has_caught_up { Some(now_ms) } else { newest.map(|(_, ordered_ms)| ordered_ms) };
        state.current_until_ms = state.current_until_ms.max(until_ms);
        state.is_current |= is_current;
        Ok(false)
    }
}
