//! Results of log entries that are applied, but not stored yet.
//!
//! The log is durable before an entry is applied, so its result can wait: after a crash, the replica applies the
//! entries after the last checkpoint again. Rows that change several times in between are encoded and written once.
//!
//! Invariants: a read sees every result that was queued before it began. The file always has the state after a whole
//! entry, together with the position of that entry. After a failed write, the store accepts no more results.

use std::collections::BTreeMap;
use std::{io, mem};

use kernel::{LogIndex, RowWrite};
use parking_lot::{Mutex, MutexGuard};
use redb::{Durability, ReadTransaction, ReadableDatabase as _};

use crate::error::{StoreError, disk_error};
use crate::state::commit::{self, AppliedCommand, Row};
use crate::{EncodedCommand, LastApplied, Store};

/// The queue of a store.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// Never locked during a write, so a slow disk does not delay [`Store::queue`].
    queue: Mutex<Queue>,
    /// Locked during a write, so that results reach the file in order.
    writer: Mutex<()>,
}

#[derive(Debug, Default)]
struct Queue {
    results: Results,
    /// The log index of the last result that was queued, that readers of the file see, and that survives a crash.
    queued: Option<u64>,
    readable: Option<u64>,
    durable: Option<u64>,
    /// The cost of all results that do not survive a crash yet.
    backlog: u64,
    failure: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Results {
    commands: Vec<(LogIndex, EncodedCommand)>,
    pub(crate) writes: Vec<RowWrite>,
    /// The position in `writes` of each row that a later write can replace.
    positions: BTreeMap<Row, usize>,
    last_applied: Option<LastApplied>,
}

impl Results {
    pub(crate) fn add(&mut self, write: RowWrite) {
        let Some(row) = commit::row(&write) else { return self.writes.push(write) };
        // History needs these deletions, the rows that they delete, and their order among the other writes.
        if matches!(write, RowWrite::Profile(_, None) | RowWrite::Policy(_, None) | RowWrite::Component(_, None)) {
            self.positions.remove(&row);
            return self.writes.push(write);
        }

        // The daily sums need to know between which rounds the feature level changed.
        let earlier = self.positions.get(&row).and_then(|position| self.writes.get(*position));
        if matches!((earlier, &write), (Some(RowWrite::Meta(old)), RowWrite::Meta(new)) if old.level != new.level) {
            self.positions.remove(&row);
        }

        let position = *self.positions.entry(row).or_insert(self.writes.len());
        match self.writes.get_mut(position) {
            Some(earlier) => *earlier = write,
            None => self.writes.push(write),
        }
    }
}

impl Pending {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    fn lock_unless_failed(&self) -> Result<MutexGuard<'_, Queue>, StoreError> {
        let queue = self.lock();
        match &queue.failure {
            Some(why) => Err(disk_error(redb::Error::Io(io::Error::other(why.clone())))),
            None => Ok(queue),
        }
    }
}

impl Store {
    /// Like [`Store::commit_log`], but does not use the disk. The result survives a crash only after the next
    /// [`Store::checkpoint`]. `cost` adds to [`Store::backlog`], by which the caller limits the queue.
    ///
    /// # Errors
    /// [`StoreError::MustReopen`] if an earlier write has failed.
    pub fn queue(
        &self,
        commands: Vec<(LogIndex, EncodedCommand)>,
        writes: Vec<RowWrite>,
        last_applied: &LastApplied,
        cost: u64,
    ) -> Result<(), StoreError> {
        let mut queue = self.pending.lock_unless_failed()?;
        queue.results.commands.extend(commands);
        writes.into_iter().for_each(|write| queue.results.add(write));
        queue.results.last_applied = Some(last_applied.clone());
        queue.queued = last_applied.applied.map(|position| position.index);
        queue.backlog += cost;
        Ok(())
    }

    /// The sum of the costs of all results that a crash would lose.
    pub fn backlog(&self) -> u64 {
        self.pending.lock().backlog
    }

    /// Whether a crash would lose the result of an entry up to this log index.
    pub fn needs_checkpoint(&self, up_to: u64) -> bool {
        let queue = self.pending.lock();
        queue.durable < queue.queued.min(Some(up_to))
    }

    /// Makes all queued results durable, in one transaction.
    pub fn checkpoint(&self) -> Result<(), StoreError> {
        self.write_queue(true)
    }

    /// Begins a read that sees all queued results.
    pub(crate) fn reader(&self) -> Result<ReadTransaction, StoreError> {
        self.write_queue(false)?;
        self.database.begin_read().map_err(disk_error)
    }

    fn write_queue(&self, is_durable: bool) -> Result<(), StoreError> {
        let wanted = self.pending.lock().queued;
        let is_done = |queue: &Queue| wanted <= if is_durable { queue.durable } else { queue.readable };
        if is_done(&self.pending.lock()) {
            return Ok(());
        }

        let _writer = self.pending.writer.lock();
        let (results, last, cost) = {
            let mut queue = self.pending.lock_unless_failed()?;
            // The writer that this call has waited for may have done the work.
            if is_done(&queue) {
                return Ok(());
            }
            (mem::take(&mut queue.results), queue.queued, queue.backlog)
        };

        // A panic would lose these results, and later ones must not be stored after the gap.
        let written =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| self.write_results(results, is_durable)));
        let written = written.unwrap_or_else(|_| Err(StoreError::damaged("(pages)", "-", "the engine panicked")));

        let mut queue = self.pending.lock();
        match &written {
            Ok(()) if is_durable => {
                queue.readable = last;
                queue.durable = last;
                queue.backlog -= cost;
            }
            Ok(()) => queue.readable = last,
            Err(StoreError::MustReopen { source }) => queue.failure = Some(source.to_string()),
            Err(error) => queue.failure = Some(error.to_string()),
        }
        written
    }

    fn write_results(&self, results: Results, is_durable: bool) -> Result<(), StoreError> {
        let mut transaction = self.disk.begin(&self.database)?;
        if !is_durable {
            transaction.set_quick_repair(false);
            transaction.set_two_phase_commit(false);
            transaction.set_durability(Durability::None)?;
        }

        let entries: Vec<_> = results
            .commands
            .iter()
            .map(|(index, command)| AppliedCommand { index: *index, command, bytes: Some(command.bytes()) })
            .collect();
        self.commit_rows(transaction, &entries, &results.writes, results.last_applied.map(|applied| (applied, false)))
    }
}
