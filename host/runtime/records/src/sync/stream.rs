//! One stream of sealed batches from a validator.

use std::collections::BTreeMap;
use std::time::Duration;

use config::PeerAddress;
use futures_util::FutureExt as _;
use kernel::model::records::SealedBatch;
use kernel::rules::records::budget::WRITE_BYTES;
use kernel::{LogIndex, NodeId};
use local::retry::RetryDelay;
use net::call::CallError;
use net::pace::{Interruption, Window};
use prost::Message as _;
use store::SealResult;
use tokio::time::{Instant, timeout};
use wire::pb::keeper_client::KeeperClient;
use wire::records::{self, SealedPart, Wanted};

use super::{AcceptError, REFUSAL, RecordSync, SyncMode};

/// A stream without any data for this time is treated as broken. A validator lets a node wait less long for its turn.
const STREAM_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of sealed batches in one transaction.
const MAX_BATCHES_PER_WRITE: usize = 16;
/// A stream has caught up if a batch arrives within this time after its order, ms. A busy validator sends no
/// heartbeat that would show it.
const RECENT_MS: u64 = 1_000;
/// A follower that is behind checks its backlog whenever it has downloaded its budget divided by this.
const BACKLOG_DIVISOR: u64 = 8;
/// How long a follower avoids a validator whose batches it has rejected. Each attempt downloads them again.
const REJECTION_DELAY: RetryDelay = RetryDelay::new(Duration::from_millis(250), Duration::from_secs(3_600));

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
    /// The follower has skipped its backlog up to this seal.
    Skipped(LogIndex),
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
    /// Bytes received since the node was current or has checked its backlog; `None` before the first check.
    late_bytes: Option<u64>,
    /// The validators whose last batches were rejected, and when each may be asked again.
    avoided: BTreeMap<Option<NodeId>, (RetryDelay, Instant)>,
}

impl<'a> StreamReader<'a> {
    pub(super) const fn new(sync: &'a RecordSync) -> Self {
        Self { sync, window: sync.first_window(), has_new: false, late_bytes: None, avoided: BTreeMap::new() }
    }

    /// Stores the batches of one stream, and logs why it failed.
    pub(super) async fn read(&mut self, to: &PeerAddress, wanted: &Wanted) -> StreamEnd {
        self.has_new = false;
        if self.avoided.get(&to.key).is_some_and(|(_, until)| Instant::now() < *until) {
            return StreamEnd::Failed;
        }

        let result = Box::pin(self.read_to_end(to, wanted)).await;
        if self.has_new {
            self.avoided.remove(&to.key);
        }

        let error = match result {
            Ok(end) => return end,
            Err(error) => error,
        };
        match &error {
            // The fault is this node's own, and is logged where it occurs.
            StreamError::Rejected(AcceptError::Store(_)) => {}
            StreamError::Rejected(why) => {
                tracing::warn!(validator = %to, why = why.to_string(), "sealed batch rejected");
                self.avoid(to);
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

    fn avoid(&mut self, to: &PeerAddress) {
        // A validator's other gaps must not wait.
        if self.sync.mode == SyncMode::Follower {
            let (delay, until) = self.avoided.entry(to.key).or_insert((REJECTION_DELAY, Instant::now()));
            *until = Instant::now() + delay.after_failure();
        }
    }

    /// The seal up to which a follower skips its backlog. A check costs a connection, so most calls make none.
    async fn check_backlog(&mut self, to: &PeerAddress, wanted: &Wanted) -> Result<Option<LogIndex>, StreamError> {
        let budget = self.sync.stores.retention().budget_bytes().unwrap_or(u64::MAX);
        let is_due = self.late_bytes.is_none_or(|bytes| bytes >= (budget / BACKLOG_DIVISOR).max(WRITE_BYTES));
        if !is_due || matches!(wanted, Wanted::Only(_)) {
            return Ok(None);
        }

        let skipped_to = self.sync.skip_backlog(to).await?;
        self.late_bytes = Some(0);
        Ok(skipped_to)
    }

    async fn read_to_end(&mut self, to: &PeerAddress, wanted: &Wanted) -> Result<StreamEnd, StreamError> {
        if let Some(seal) = self.check_backlog(to, wanted).await? {
            return Ok(StreamEnd::Skipped(seal));
        }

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
            if !sync.stores.retention().has_budget() {
                return Ok(StreamEnd::Failed);
            }

            // Batches that arrived during the last write go into one transaction.
            let mut batches = Vec::new();
            let mut end = None;
            let mut has_caught_up = false;
            let mut bytes = 0;
            while let Some(message) = next.take() {
                if let Ok(Some(part)) = &message {
                    bytes += part.encoded_len() as u64;
                }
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

                let is_large = sync.mode == SyncMode::Follower && bytes >= WRITE_BYTES;
                if end.is_none() && batches.len() < MAX_BATCHES_PER_WRITE && !is_large {
                    next = parts.message().now_or_never();
                }
            }
            self.late_bytes = self.late_bytes.map(|late| late.saturating_add(bytes));

            let is_done = match wanted {
                Wanted::After(_) => {
                    self.store_ordered(batches, has_caught_up).await?;
                    false
                }
                // Older batches would be beyond the limits too.
                Wanted::Only(_) => self.store(batches).await?.contains(&SealResult::Pruned),
            };

            if let Some(end) = end {
                return end;
            }
            if is_done {
                return Ok(StreamEnd::Finished);
            }
            if let Some(seal) = self.check_backlog(to, wanted).await? {
                return Ok(StreamEnd::Skipped(seal));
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

    /// Stores the batches of a follower's stream, which come in the order of their seals.
    async fn store_ordered(&mut self, batches: Vec<SealedBatch>, has_caught_up: bool) -> Result<(), AcceptError> {
        let sync = self.sync;
        let newest = batches.last().map(|batch| (batch.log_index, batch.ordered_ms));
        self.store(batches).await?;

        let now_ms = sync.dialer.known.time().now_ms();
        let is_current = has_caught_up || newest.is_some_and(|(_, ordered_ms)| now_ms.abs_diff(ordered_ms) < RECENT_MS);
        if is_current {
            self.late_bytes = Some(0);
        }
        if !sync.is_copying_backlog() && newest.is_some_and(|(at, _)| *sync.feed.complete_to().borrow() < at) {
            sync.report_gap();
        }

        let mut state = sync.state.lock();
        let until_ms = if has_caught_up { Some(now_ms) } else { newest.map(|(_, ordered_ms)| ordered_ms) };
        state.current_until_ms = state.current_until_ms.max(until_ms);
        state.is_current |= is_current;
        Ok(())
    }
}
