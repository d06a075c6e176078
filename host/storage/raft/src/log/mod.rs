//! The log of a replica, for openraft: entries, the replica's vote, and how far the log is committed.
//!
//! Entries can be read as soon as they are appended; openraft is notified when they are on disk. One thread writes all
//! waiting changes in one transaction, so a thousand concurrent appends cost one flush.
//!
//! After a failed write, all waiting calls fail, nothing more is written, and the replica stops.

mod flusher;
mod live;
mod tail;

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use parking_lot::{Mutex, MutexGuard};
use store::{Exclusion, LogChange, LogFile, LogHead, LogPosition, Store};
use tokio::sync::{mpsc, oneshot, watch};
use tokio_stream::Stream;

use crate::blocking::BlockingMode;
use crate::progress::ProgressTable;
use crate::types::{RaftEntry, RaftPlace, RaftVote, Types, log_entry, place, raft_entry, raft_place, raft_vote, vote};
use flusher::{Flusher, Job};
use live::LiveEntries;
use tail::Tail;

pub(crate) use flusher::error_chain;

/// Entries are read in pieces of about this size, in bytes, so that messages and batches stay small.
const PIECE_BYTES: usize = 1 << 20;

/// The log. Clones are the same log.
#[derive(Clone, Debug)]
pub struct Log {
    shared: Arc<Shared>,
    jobs: Jobs,
}

#[derive(Debug)]
struct Shared {
    file: LogFile,
    /// The state that follows from this log. Entries are needed until it has stored their results.
    store: Arc<Store>,
    tail: Mutex<Tail>,
    live_entries: Mutex<LiveEntries>,
    /// The id of this replica; `None` if the log belongs to no replica yet.
    own_id: Option<u64>,
    blocking: BlockingMode,
    /// How far each replica has stored the log. This table is stored in the log's file too.
    progress: Arc<ProgressTable>,
    /// Entries before this index are in the state.
    applied_end: AtomicU64,
    /// Whether a write has failed. After that, nothing more is written.
    failed: AtomicBool,
    /// Number of changes that were requested.
    requested: AtomicU64,
    /// Number of these changes that were written to the file, or failed.
    finished_changes: watch::Sender<u64>,
    /// Dropping it ends [`LogEnd::wait`]. It is the last field, so it is dropped after the file is closed.
    _open: mpsc::Sender<()>,
}

impl Shared {
    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock()
    }

    fn live_entries(&self) -> MutexGuard<'_, LiveEntries> {
        self.live_entries.lock()
    }
}

#[derive(Clone)]
enum Jobs {
    Thread(mpsc::Sender<Job>),
    Inline(Arc<Mutex<Flusher>>),
}

impl Debug for Jobs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Thread(_) => "Thread",
            Self::Inline(_) => "Inline",
        })
    }
}

/// Waits until a log is closed.
#[derive(Debug)]
pub struct LogEnd(mpsc::Receiver<()>);

impl LogEnd {
    /// Waits until the log is no longer in use and its file is closed.
    pub async fn wait(mut self) {
        while self.0.recv().await.is_some() {}
    }
}

impl Log {
    /// Starts a log on an open file.
    pub fn start(
        file: LogFile,
        store: Arc<Store>,
        head: &LogHead,
        blocking: BlockingMode,
        progress: Arc<ProgressTable>,
    ) -> io::Result<(Self, LogEnd)> {
        let (open, end) = mpsc::channel(1);
        let failed = AtomicBool::new(false);
        let requested = AtomicU64::new(0);
        let finished_changes = watch::Sender::new(0);
        let tail = Mutex::new(Tail::new(head));
        let live_entries = Mutex::default();
        let own_id = head.identity.as_ref().map(|identity| identity.replica);
        let applied_end = AtomicU64::new(0);
        let shared = Arc::new(Shared {
            file,
            store,
            tail,
            live_entries,
            own_id,
            blocking,
            progress,
            applied_end,
            failed,
            requested,
            finished_changes,
            _open: open,
        });

        let flusher = Flusher::new(Arc::clone(&shared));
        let jobs = match blocking {
            BlockingMode::Inline => Jobs::Inline(Arc::new(Mutex::new(flusher))),
            BlockingMode::OnThreads => {
                let (jobs, waiting) = mpsc::channel(flusher::WAITING);
                std::thread::Builder::new().name("raft-log".into()).spawn(move || flusher.run(waiting))?;
                Jobs::Thread(jobs)
            }
        };
        Ok((Self { shared, jobs }, LogEnd(end)))
    }

    /// A view of the log that does not keep it open.
    pub fn view(&self) -> LogView {
        LogView(Arc::downgrade(&self.shared))
    }

    async fn send(&self, job: Job) -> io::Result<()> {
        self.shared.requested.fetch_add(1, Ordering::AcqRel);
        match &self.jobs {
            Jobs::Thread(jobs) => jobs.send(job).await.map_err(|_| io::Error::other("the log's thread has ended")),
            Jobs::Inline(flusher) => {
                flusher.lock().write([job]);
                Ok(())
            }
        }
    }
}

impl Shared {
    /// Existing entries from `first` up to but not including `end`. With a limit, it may return only the first of them:
    /// it stops after the entry with which they reach `max_bytes`, or at the end of those in the file.
    fn read(&self, first: u64, end: u64, max_bytes: usize) -> io::Result<Vec<RaftEntry>> {
        loop {
            let found = self.tail().find(first, end, max_bytes);
            let (from, to) = found.in_file;
            if from >= to {
                return Ok(found.in_memory);
            }

            let stored = self.file.read(from, to, max_bytes).map_err(|error| io::Error::other(error_chain(&error)))?;
            if self.tail().removals != found.removals {
                // Entries were removed while the file was read, so `stored` may be outdated.
                continue;
            }

            let rows = stored.into_iter().map(|entry| raft_entry(entry).map_err(io::Error::other));
            let mut entries: Vec<_> = rows.collect::<Result<_, _>>()?;
            let next = entries.last().map(|entry: &RaftEntry| entry.log_id.index.saturating_add(1));
            let is_complete = next == Some(to);
            let in_order = entries.iter().zip(from..).all(|(entry, index)| entry.log_id.index == index);
            if next.is_none() || !in_order || (!is_complete && max_bytes == usize::MAX) {
                return Err(io::Error::other(format!("entries between {from} and {to} are missing from the log")));
            }

            if is_complete && max_bytes == usize::MAX {
                entries.extend(found.in_memory);
            }
            return Ok(entries);
        }
    }
}

/// A view of the log that does not keep it open.
#[derive(Clone, Debug, Default)]
pub struct LogView(Weak<Shared>);

/// Keeps a log open.
#[derive(Debug)]
pub(crate) struct LogGuard(#[allow(dead_code, reason = "it is held, not used")] Option<Arc<Shared>>);

impl LogView {
    /// Keeps the log open until the guard is dropped. If the log is closed already, it stays closed.
    pub(crate) fn keep_open(&self) -> LogGuard {
        LogGuard(self.0.upgrade())
    }

    /// Waits until an entry is on disk, if the log is still writing it. An entry must reach the log's file before the
    /// state. Otherwise a power cut could leave another entry at that index in the log.
    pub(crate) async fn wait_until_flushed(&self, at: LogPosition) -> io::Result<()> {
        let Some(shared) = self.0.upgrade() else { return Ok(()) };
        let mut finished_changes = shared.finished_changes.subscribe();
        while !shared.tail().is_flushed(at) {
            if shared.failed.load(Ordering::Acquire) {
                return Err(io::Error::other("the log cannot be written"));
            }
            finished_changes.changed().await.map_err(io::Error::other)?;
        }
        Ok(())
    }

    /// Waits until all earlier changes of the log are on disk, before a snapshot is installed. Otherwise a power cut
    /// could leave old entries in the log that contradict the installed snapshot.
    pub(crate) async fn wait_until_all_flushed(&self) -> io::Result<()> {
        let Some(shared) = self.0.upgrade() else { return Ok(()) };
        let requested = shared.requested.load(Ordering::Acquire);
        let mut finished_changes = shared.finished_changes.subscribe();
        finished_changes.wait_for(|finished| *finished >= requested).await.map_err(io::Error::other)?;
        if shared.failed.load(Ordering::Acquire) {
            return Err(io::Error::other("the log cannot be written"));
        }
        Ok(())
    }

    /// Records how far the leader of a term has committed the log.
    pub(crate) fn observe_leader(&self, term: u64, committed: Option<LogPosition>) {
        if let Some(shared) = self.0.upgrade() {
            shared.live_entries().observe_leader(term, committed);
        }
    }

    /// Whether the events of this entry are reported: see [`LiveEntries`].
    pub(crate) fn is_live(&self, at: LogPosition) -> bool {
        self.0.upgrade().is_some_and(|shared| shared.live_entries().contains(at))
    }

    /// Index of the last entry to purge so that the rest has at most `bytes` bytes; `None` if nothing has to be purged.
    pub(crate) fn last_to_purge(&self, bytes: u64) -> Option<u64> {
        self.0.upgrade().and_then(|shared| shared.tail().last_to_purge(bytes))
    }

    /// Size of all entries, bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.0.upgrade().map_or(0, |shared| shared.tail().total_bytes())
    }

    /// Size of `count` entries from an index on, bytes.
    pub(crate) fn bytes_from(&self, first: u64, count: usize) -> u64 {
        self.0.upgrade().map_or(0, |shared| shared.tail().bytes_from(first, count))
    }

    /// Records that the state contains all entries up to this one.
    pub(crate) fn set_applied(&self, at: Option<LogPosition>) {
        if let (Some(shared), Some(at)) = (self.0.upgrade(), at) {
            shared.applied_end.fetch_max(at.index.saturating_add(1), Ordering::AcqRel);
        }
    }

    /// The position up to which this replica never truncates its log in its current term: see
    /// [`Tail::durable_position`].
    pub(crate) fn durable_position(&self) -> LogPosition {
        self.0.upgrade().map_or_else(LogPosition::default, |shared| shared.tail().durable_position(shared.own_id))
    }

    /// Changes of the log's file: how many have finished, and how many wait for the disk.
    pub(crate) fn writes(&self) -> (u64, u64) {
        self.0.upgrade().map_or((0, 0), |shared| {
            let finished = *shared.finished_changes.borrow();
            (finished, shared.requested.load(Ordering::Acquire).saturating_sub(finished))
        })
    }

    /// Excludes this replica from the group, at once.
    pub(crate) fn exclude_replica(&self, why: Exclusion) {
        if let Some(shared) = self.0.upgrade() {
            shared.progress.exclude(why);
        }
    }

    /// Stores in the file that this replica is excluded from the group.
    pub(crate) async fn store_exclusion(&self, why: Exclusion) -> io::Result<()> {
        let Some(shared) = self.0.upgrade() else { return Ok(()) };
        let blocking = shared.blocking;
        blocking.run(move || shared.file.exclude(&why).map_err(|error| io::Error::other(error_chain(&error)))).await
    }

    /// Stores in the file that this replica is [fenced](crate::fence).
    pub(crate) async fn store_fence(&self) -> io::Result<()> {
        let shared = self.0.upgrade().ok_or_else(|| io::Error::other("the log is closed"))?;
        let blocking = shared.blocking;
        blocking.run(move || shared.file.fence().map_err(|error| io::Error::other(error_chain(&error)))).await
    }

    /// Committed entries after an index that are in memory and on disk, at most `max`.
    pub(crate) fn committed_after(&self, index: u64, max: usize) -> Vec<RaftEntry> {
        let Some(shared) = self.0.upgrade() else { return Vec::new() };
        let tail = shared.tail();
        let mut entries = tail.committed_after(index, max, PIECE_BYTES);
        entries.retain(|entry| tail.is_flushed(place(&entry.log_id)));
        entries
    }
}

/// Reads a log.
#[derive(Clone, Debug)]
pub struct LogReader(Arc<Shared>);

impl LogReader {
    async fn read(&self, first: u64, end: u64, max_bytes: usize) -> io::Result<Vec<RaftEntry>> {
        let found = self.0.tail().find(first, end, max_bytes);
        if found.in_file.0 >= found.in_file.1 {
            return Ok(found.in_memory);
        }
        let shared = Arc::clone(&self.0);
        self.0.blocking.run(move || shared.read(first, end, max_bytes)).await
    }
}

/// The first index of a range, and the index after its last one.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let first = match range.start_bound() {
        Bound::Included(first) => *first,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    (first, end)
}

/// Reads entries in pieces. After a long absence a replica has many entries to apply, and they need not be in memory
/// all at once.
#[derive(Debug)]
struct EntryStream {
    shared: Arc<Shared>,
    next: u64,
    end: u64,
    piece: VecDeque<RaftEntry>,
    failed: bool,
}

impl Stream for EntryStream {
    type Item = io::Result<RaftEntry>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.piece.is_empty() && self.next < self.end && !self.failed {
            match self.shared.read(self.next, self.end, PIECE_BYTES) {
                Ok(piece) => {
                    self.next = piece.last().map_or(self.end, |last| last.log_id.index.saturating_add(1));
                    self.piece = piece.into();
                }
                Err(error) => {
                    self.failed = true;
                    return Poll::Ready(Some(Err(error)));
                }
            }
        }
        Poll::Ready(self.piece.pop_front().map(Ok))
    }
}

impl RaftLogReader<Types> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<RaftEntry>, io::Error> {
        let (first, end) = bounds(&range);
        self.read(first, end, usize::MAX).await
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<RaftEntry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (next, end) = bounds(&range);
        EntryStream { shared: Arc::clone(&self.0), next, end, piece: VecDeque::new(), failed: false }
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<RaftEntry>, io::Error> {
        self.read(start, end, PIECE_BYTES).await
    }

    async fn read_vote(&mut self) -> Result<Option<RaftVote>, io::Error> {
        Ok(self.0.tail().vote.map(raft_vote))
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, io::Error> {
        let tail = self.shared.tail();
        Ok(LogState { last_purged_log_id: tail.purged.map(raft_place), last_log_id: tail.last.map(raft_place) })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader(Arc::clone(&self.shared))
    }

    async fn save_vote(&mut self, saved: &RaftVote) -> Result<(), io::Error> {
        let (sender, done) = oneshot::channel();
        let saved = vote(saved);
        if saved.committed && Some(saved.replica) == self.shared.own_id {
            self.shared.live_entries().start_term(saved.term);
        }
        self.send(Job::Vote(saved, sender)).await?;
        done.await.map_err(|_| io::Error::other("the log's thread has ended"))?
    }

    async fn save_committed(&mut self, committed: Option<RaftPlace>) -> Result<(), io::Error> {
        // The committed position is written with the next change. Losing it in a crash is harmless: Raft does not need
        // it after a restart.
        self.shared.tail().committed = committed.as_ref().map(place);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<RaftPlace>, io::Error> {
        Ok(self.shared.tail().committed.map(raft_place))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut rows = Vec::new();
        let mut last = None;
        {
            let mut tail = self.shared.tail();
            for entry in entries {
                let at = place(&entry.log_id);
                let bytes = log_entry(&entry).to_bytes().map_err(io::Error::other)?;
                tail.push(entry, bytes.len())?;
                rows.push((at.index, bytes));
                last = Some(at);
            }
        }

        match last {
            Some(last) => self.send(Job::Append(rows, last, callback)).await,
            None => {
                callback.io_completed(Ok(()));
                Ok(())
            }
        }
    }

    async fn truncate_after(&mut self, last: Option<RaftPlace>) -> Result<(), io::Error> {
        let after = last.as_ref().map(place);
        let applied_end = self.shared.applied_end.load(Ordering::Acquire);
        if self.shared.tail().would_remove_before(after, applied_end) {
            // A committed entry must never be truncated. If the leader lacks one, another super lost it and a majority
            // continued without it.
            let common = after.map_or(0, |after| after.index);
            let why = Exclusion::Diverged { common, committed: applied_end.saturating_sub(1) };
            let error = io::Error::other(why.to_string());
            self.shared.progress.exclude(why);
            return Err(error);
        }

        let last = {
            let mut tail = self.shared.tail();
            tail.truncate(after);
            tail.last
        };
        self.send(Job::Remove(LogChange::Truncate(after.map(|after| after.index)), last)).await
    }

    async fn purge(&mut self, to: RaftPlace) -> Result<(), io::Error> {
        let to = place(&to);
        if self.shared.store.needs_checkpoint(to.index) {
            let shared = Arc::clone(&self.shared);
            let checkpoint = move || shared.store.checkpoint().map_err(|error| io::Error::other(error_chain(&error)));
            self.shared.blocking.run(checkpoint).await?;
        }

        let last = {
            let mut tail = self.shared.tail();
            tail.purge(to);
            tail.last
        };
        self.send(Job::Remove(LogChange::Purge(to), last)).await
    }
}
