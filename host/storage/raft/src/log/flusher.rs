//! The only writer of the log's file: writes all waiting changes in one transaction, then notifies their senders.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::storage::IOFlushed;
use store::{LogChange, LogPosition, StoreError, Vote};
use tokio::sync::{mpsc, oneshot};

use super::Shared;
use crate::types::Types;

/// Maximum number of changes in one transaction, and of waiting changes. When this many wait, further senders are
/// delayed.
pub(super) const WAITING: usize = 4_096;

/// A change to write.
pub(super) enum Job {
    /// Appends entries, given as index and encoded entry. The position is that of the last one.
    Append(Vec<(u64, Vec<u8>)>, LogPosition, IOFlushed<Types>),
    /// Stores this replica's vote, and sends the result.
    Vote(Vote, oneshot::Sender<io::Result<()>>),
    /// Removes entries; the position is that of the last remaining one. No result is sent: changes are written in
    /// order, so later ones are on disk only if this one is.
    Remove(LogChange, Option<LogPosition>),
}

/// The sender of a change, which is notified after the write.
enum Waiter {
    Appended(LogPosition, IOFlushed<Types>),
    Voted(Vote, oneshot::Sender<io::Result<()>>),
}

/// Writes the log's file.
pub(super) struct Flusher {
    shared: Arc<Shared>,
    /// The committed position in the file.
    committed: Option<LogPosition>,
    /// The last entry in the file.
    last: Option<LogPosition>,
    /// The error after which nothing is written any more.
    failed: Option<String>,
}

impl Flusher {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let (committed, last) = {
            let tail = shared.tail();
            (tail.committed, tail.last)
        };
        Self { shared, committed, last, failed: None }
    }

    /// Runs until all senders are gone.
    pub(super) fn run(mut self, mut jobs: mpsc::Receiver<Job>) {
        let mut batch = Vec::new();
        while let Some(job) = jobs.blocking_recv() {
            batch.push(job);
            while batch.len() < WAITING
                && let Ok(job) = jobs.try_recv()
            {
                batch.push(job);
            }
            self.write(batch.drain(..));
        }
    }

    /// Writes changes in order, in one transaction, and notifies their senders.
    pub(super) fn write(&mut self, jobs: impl IntoIterator<Item = Job>) {
        let mut changes = Vec::new();
        let mut waiters = Vec::new();
        let mut count = 0;
        for job in jobs {
            count += 1;
            match job {
                Job::Append(entries, last, notify) => {
                    changes.push(LogChange::Append(entries));
                    self.last = Some(last);
                    waiters.push(Waiter::Appended(last, notify));
                }
                Job::Vote(vote, notify) => {
                    changes.push(LogChange::Vote(vote));
                    waiters.push(Waiter::Voted(vote, notify));
                }
                Job::Remove(change, last) => {
                    changes.push(change);
                    self.last = last;
                }
            }
        }

        if let Some(progress) = self.shared.progress.take_changes() {
            changes.push(LogChange::Progress(progress));
        }

        // The last committed entry may not be in the file yet. A replica cannot start from a file that names a missing
        // entry as committed, so the position is written only if the file's last entry is that one or a later one.
        let committed = self.shared.tail().committed.filter(|committed| Some(*committed) <= self.last);
        let new_committed = if committed > self.committed { committed } else { None };

        let result = match &self.failed {
            Some(why) => Err(why.clone()),
            None => self.shared.file.write(&changes, new_committed, self.last).map_err(|error| error_chain(&error)),
        };
        match result {
            Ok(()) => {
                self.committed = committed.max(self.committed);
                let mut tail = self.shared.tail();
                for waiter in &waiters {
                    match waiter {
                        Waiter::Appended(last, _) => tail.mark_flushed(*last),
                        Waiter::Voted(vote, _) => tail.vote = Some(*vote),
                    }
                }
            }
            Err(ref why) => {
                if self.failed.is_none() {
                    tracing::error!(error = why, "writing the log failed; this node must be restarted");
                }
                self.failed = Some(why.clone());
                self.shared.failed.store(true, Ordering::Release);
            }
        }

        self.shared.finished_changes.send_modify(|finished| *finished += count);
        for waiter in waiters {
            let result = result.clone().map_err(io::Error::other);
            match waiter {
                Waiter::Appended(_, notify) => notify.io_completed(result),
                // The receiver may be gone.
                Waiter::Voted(_, notify) => drop(notify.send(result)),
            }
        }
    }
}

/// An error with its causes.
pub(crate) fn error_chain(error: &StoreError) -> String {
    let mut text = error.to_string();
    let mut cause = std::error::Error::source(error);
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}
