//! Applies committed entries in batches, and answers their proposers.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Instant;

use kernel::model::operation_properties::Size;
use kernel::{Command, LogIndex, Outcome, Rejection, Reply, RowWrite, State};
use openraft::EntryPayload;
use openraft::storage::{ApplyResponder, EntryResponder};
use store::{EncodedCommand, Exclusion};

use super::{MAX_BACKLOG_BYTES, MAX_BATCH, Shared};
use crate::keyframes;
use crate::log::error_chain;
use crate::state_lock::StateUpdate;
use crate::types::{RaftEntry, Types, membership, place};

/// The backlog counts each entry with its size in the log, and with this estimate for the rows that it changes.
const ENTRY_BYTES: u64 = 1 << 10;
/// A batch up to this size is applied on openraft's task. Waking another thread would take longer than most of them.
const SMALL_BATCH_BYTES: u64 = 128 << 10;

/// The log index of an entry, the responder if a proposer waits for the result here, and the result.
type PendingReply = (u64, Option<ApplyResponder<Types>>, Result<Reply, Rejection>);

/// Committed entries that are applied together.
pub(super) struct EntryBatch {
    entries: Vec<EntryResponder<Types>>,
    /// How many of them openraft has passed.
    requested: usize,
    /// What they add to the backlog.
    bytes: u64,
    /// Whether their answers wait for a checkpoint.
    needs_checkpoint: bool,
}

impl EntryBatch {
    fn has_large_operation(&self) -> bool {
        self.entries.iter().any(|(entry, _)| {
            let EntryPayload::Normal(command) = &entry.payload else { return false };
            command.operation().is_some_and(|operation| operation.properties().size == Size::Large)
        })
    }

    fn has_settlement(&self) -> bool {
        self.entries.iter().any(|(entry, _)| {
            matches!(&entry.payload, EntryPayload::Normal(command) if matches!(**command, Command::Settle(_)))
        })
    }
}

fn needs_keyframe(entries: &[EntryResponder<Types>]) -> bool {
    entries.last().is_some_and(|(entry, _)| keyframes::is_due_after(entry))
}

/// Whether a start depends on this entry before it has applied the log: it decides on the cluster, the group or the
/// storage format.
fn is_read_at_start(entry: &RaftEntry) -> bool {
    match &entry.payload {
        EntryPayload::Blank => false,
        EntryPayload::Membership(_) => true,
        EntryPayload::Normal(command) => {
            matches!(**command, Command::CreateCluster(_) | Command::RaiseLevel(_))
        }
    }
}

impl Shared {
    /// Removes the entries that are already applied from the front of a batch, and answers their proposers.
    pub(super) fn answer_applied(&self, batch: &mut VecDeque<EntryResponder<Types>>) -> io::Result<()> {
        let applied = self.last_applied().applied.map(|place| place.index);
        let mut early_replies = self.early_replies();
        while let Some((entry, responder)) = batch.pop_front_if(|(entry, _)| Some(entry.log_id.index) <= applied) {
            let index = entry.log_id.index;
            while early_replies.pop_front_if(|(at, _)| *at < index).is_some() {}
            let Some((_, reply)) = early_replies.pop_front_if(|(at, _)| *at == index) else {
                return Err(io::Error::other(format!("entry {index} was applied and answered before")));
            };
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }

    /// Adds later entries that are already committed to a batch.
    pub(super) fn complete_batch(&self, batch: VecDeque<EntryResponder<Types>>) -> EntryBatch {
        let requested = batch.len();
        let mut entries = Vec::from(batch);
        let index = |entry: Option<&EntryResponder<Types>>| entry.map_or(0, |(entry, _)| entry.log_id.index);
        let more = self.log.committed_after(index(entries.last()), MAX_BATCH.saturating_sub(requested));
        for entry in more {
            if needs_keyframe(&entries) {
                break;
            }
            entries.push((entry, None));
        }

        let bytes = self.log.bytes_from(index(entries.first()), entries.len()) + entries.len() as u64 * ENTRY_BYTES;
        let needs_checkpoint = self.store.backlog() + bytes >= MAX_BACKLOG_BYTES
            || entries.iter().any(|(entry, _)| is_read_at_start(entry));
        EntryBatch { entries, requested, bytes, needs_checkpoint }
    }

    /// Applies a batch here if that neither waits nor takes long. Otherwise returns it.
    pub(super) fn try_apply(&self, batch: EntryBatch) -> io::Result<Option<EntryBatch>> {
        if batch.bytes <= SMALL_BATCH_BYTES
            && !batch.needs_checkpoint
            && !batch.has_settlement()
            && !batch.has_large_operation()
            && let Some(update) = self.state.try_update()
        {
            return self.apply(batch, update).map(|()| None);
        }
        Ok(Some(batch))
    }

    /// Applies a batch on a thread that may wait for the state and the disk.
    pub(super) fn apply_blocking(&self, batch: EntryBatch) -> io::Result<()> {
        if needs_keyframe(&batch.entries) {
            self.keyframes.wait();
        }

        let update = if batch.has_large_operation() {
            self.state.update_copy()
        } else if batch.has_settlement() {
            self.state.update_all_members()
        } else {
            self.state.update()
        };
        self.apply(batch, update)
    }

    /// Applies one command. The reports in a settlement show whether a majority has another state than this replica.
    fn apply_command(&self, state: &mut State, index: LogIndex, command: &Command) -> Outcome {
        let Command::Settle(settle) = command else { return state.apply_together(index, command) };
        let outvoted_after = self.state_check.lock().outvoted_after(state, &settle.partials);
        if let Some(round) = outvoted_after {
            self.log.exclude_replica(Exclusion::WrongState { round: round.0 });
        }
        let outcome = state.apply_together(index, command);
        self.state_check.lock().note_settlement(state);
        if outcome.reply.is_ok() {
            self.statement_states.lock().note_settlement(state);
        }
        outcome
    }

    /// Applies entries, and answers their proposers.
    fn apply(&self, batch: EntryBatch, mut update: StateUpdate<'_>) -> io::Result<()> {
        let began = Instant::now();
        let mut last_applied = self.last_applied();
        let EntryBatch { entries: batch, requested, bytes, needs_checkpoint } = batch;
        let is_keyframe_due = needs_keyframe(&batch);

        let mut commands: Vec<(LogIndex, EncodedCommand)> = Vec::new();
        let mut waiting: VecDeque<PendingReply> = VecDeque::with_capacity(batch.len());
        let mut writes: Vec<RowWrite> = Vec::new();
        let mut events = Vec::new();

        for (entry, responder) in batch {
            let at = place(&entry.log_id);
            last_applied.applied = Some(at);
            let reply = match entry.payload {
                EntryPayload::Blank => Ok(Reply::Done),
                EntryPayload::Membership(members) => {
                    last_applied.membership = membership(&members);
                    last_applied.membership_at = Some(at);
                    Ok(Reply::Done)
                }
                EntryPayload::Normal(command) => {
                    // History depends on the level of each command, so the store gets the rows on both sides of a change.
                    let raises_level = matches!(*command, Command::RaiseLevel(_));
                    if raises_level {
                        update.state().write_shared(&mut writes);
                    }
                    let outcome = self.apply_command(update.state(), LogIndex(at.index), &command);
                    writes.extend(outcome.writes);
                    if raises_level {
                        update.state().write_shared(&mut writes);
                    }

                    if !outcome.events.is_empty() && self.log.is_live(at) {
                        events.extend(outcome.events);
                    }
                    commands.push((LogIndex(at.index), command));
                    outcome.reply
                }
            };
            waiting.push_back((at.index, responder, reply));
        }

        let count = commands.len();
        if count > 0 {
            update.state().write_shared(&mut writes);
        }

        // The state is still locked, so a reader that sees these entries also finds them in history.
        let applied = update.finish(|state| {
            let queued = self.store.queue(commands, writes, &last_applied, bytes);
            queued.map(|()| self.applied_batch(state, last_applied, count, began, false))
        });
        let applied = applied.map_err(|error| io::Error::other(error_chain(&error)))?;

        if needs_checkpoint {
            self.checkpoint()?;
        } else if self.store.backlog() >= self.awaited_backlog.load(Ordering::SeqCst) {
            self.backlog_reached.notify_one();
        }

        self.publish(&applied);
        // Events are published before the answers, so that a proposer that has its answer also finds the events.
        if !events.is_empty() {
            self.watcher.on_events(events);
        }
        if is_keyframe_due {
            self.keyframes.start(&self.store, &self.log, self.blocking);
        }

        // openraft has not passed these entries yet. Their results wait until it does.
        let early = waiting.split_off(requested).into_iter().map(|(index, _, reply)| (index, reply));
        self.early_replies().extend(early);
        for (_, responder, reply) in waiting {
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }
}
