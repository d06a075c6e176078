//! Stores the result of several commands, and the last applied log index, in one durable transaction.

use std::collections::BTreeMap;

use kernel::model::policies::{MemoryPlace, Slot};
use kernel::model::records::UsageKey;
use kernel::{ClusterId, Command, Digest, Entry, Feature, FeatureLevel, LogIndex, Meta, NodeId, RowWrite};
use redb::WriteTransaction;

use crate::Store;
use crate::disk::begin;
use crate::disk::file_format::{self, HistoryBytes};
use crate::disk::tables::LAST_APPLIED;
use crate::error::{StoreError, disk_error};
use crate::state::rows::last_applied::{self, LastApplied};
use crate::state::rows::pack::Packer;
use crate::state::rows::{
    answered, attachment, ban, batch, change, component, contents, entry, hot, line, memory, meta, moved, outage,
    past_component, past_owner, pasts, payout, policy, presence, profile, replaced_key, restore, round, slot, subtotal,
    upload, usage, validators, wallet,
};
use crate::state::{deleted, history};

/// The row of the state that a write changes. Several commands may write the same row; only the last write is encoded
/// and stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Row {
    Meta,
    Profile(NodeId),
    Hot(u32),
    Pasts(u32),
    Wallet(NodeId),
    Slot(Slot),
    Policy(Digest),
    Component(Digest),
    Upload(Digest, u32),
    Memory(Slot, MemoryPlace, u32),
    Validators,
    Batch(u64),
    Contents(u64),
    Usage(UsageKey),
    Answered(LogIndex),
    Attachment(LogIndex),
    Payout(u32),
}

/// A command that history stores.
pub(crate) struct AppliedCommand<'a> {
    pub(crate) index: LogIndex,
    pub(crate) command: &'a Command,
    /// Its CBOR, if the caller has it from the log.
    pub(crate) bytes: Option<&'a [u8]>,
}

impl<'a> AppliedCommand<'a> {
    pub(crate) const fn new(index: LogIndex, command: &'a Command) -> Self {
        Self { index, command, bytes: None }
    }
}

impl Store {
    /// Stores commands that were applied without a log. `entries` are stored as history; `writes` are all rows that
    /// `apply` returned for them, in order. On success, everything is on disk. On failure, nothing takes effect.
    ///
    /// # Errors
    /// [`StoreError::AlreadyApplied`] and [`StoreError::Mismatch`] change nothing, and the store remains usable. After
    /// [`StoreError::MustReopen`] it must be reopened.
    pub fn commit(&self, entries: &[Entry], writes: &[RowWrite]) -> Result<(), StoreError> {
        let entries: Vec<_> = entries.iter().map(|entry| AppliedCommand::new(entry.index, &entry.command)).collect();
        let last_applied = metas(writes).next().and_then(LastApplied::without_log);
        self.commit_rows(
            begin(&self.database)?,
            &entries,
            writes,
            last_applied.map(|last_applied| (last_applied, true)),
        )
    }

    /// Stores the result of log entries: their commands as history, and `writes` as in [`Store::commit`]. Also stores
    /// the position of the last applied entry, even if no entry had a command. On success, everything is on disk. On
    /// failure, nothing takes effect.
    pub fn commit_log(
        &self,
        commands: &[(LogIndex, &Command)],
        writes: &[RowWrite],
        last_applied: &LastApplied,
    ) -> Result<(), StoreError> {
        self.checkpoint()?;

        let entries: Vec<_> = commands.iter().map(|(index, command)| AppliedCommand::new(*index, command)).collect();
        self.commit_rows(begin(&self.database)?, &entries, writes, Some((last_applied.clone(), false)))
    }

    pub(crate) fn commit_rows(
        &self,
        transaction: WriteTransaction,
        entries: &[AppliedCommand<'_>],
        writes: &[RowWrite],
        last_applied: Option<(LastApplied, bool)>,
    ) -> Result<(), StoreError> {
        check(entries, writes, meta::applied(&transaction)?)?;
        if let Some((last_applied, without_log)) = last_applied {
            last_applied::write(&transaction, last_applied, without_log)?;
        }

        let mut bytes = file_format::history_size(&transaction)?;
        let packer = &mut *self.packer.lock();
        let meta = metas(writes).next();
        let replacements = replaced_key::among(writes);
        if let Some(meta) = meta.filter(|meta| meta.level.has(Feature::DeletedRowsInHistory)) {
            bytes.statements.get_or_insert(0);
            deleted::move_to_history(
                &self.database,
                &transaction,
                writes,
                &replacements,
                meta.level,
                meta.applied,
                &mut bytes,
            )?;
        }

        let level = meta.map(|meta| meta.level).unwrap_or_default();
        if level.has(Feature::CompactHistory) && bytes.full_from.is_none() {
            bytes.full_from = entries.first().map(|entry| entry.index);
        }

        let mut rows = BTreeMap::new();
        let mut audit_rows = 0;
        for (at, write) in writes.iter().enumerate() {
            if let Some(replacement) = replacements.get(&at) {
                ban::move_all(&transaction, &replacement.old, &replacement.new)?;
            } else if let RowWrite::Profile(node, None) = write {
                ban::drop_all(&transaction, node)?;
            }
            match row(write) {
                Some(row) => {
                    rows.insert(row, write);
                }
                None => audit_rows += write_history_row(&transaction, packer, level, write, &mut bytes)?,
            }
        }

        if let Some(meta) = meta.filter(|meta| meta.level.has(Feature::EarningsHistory)) {
            restore::write_if_among(&transaction, entries, meta)?;
            past_owner::write_start_if_among(&transaction, entries, metas(writes))?;
            subtotal::catch_up(&transaction, packer, writes, &mut bytes.span)?;
        }
        presence::add_rounds(&transaction, packer, writes)?;
        outage::write_all(&transaction, writes)?;

        profile::write_all(&transaction, packer, level, writes)?;
        for write in rows.into_values() {
            write_state_row(&transaction, level, write)?;
        }

        let changes =
            writes.iter().filter_map(|write| if let RowWrite::Change(row) = write { Some(row) } else { None });
        bytes.audit += change::write_all(&transaction, changes)?;
        let lines = writes.iter().filter_map(|write| if let RowWrite::Line(row) = write { Some(row) } else { None });
        bytes.span += line::write_all(&transaction, &lines.collect::<Vec<_>>())?;
        bytes.span += entry::write_all(&transaction, packer, level, &bytes, entries)?;
        bytes.span += past_component::note_uploads(&transaction, level, entries)?;

        history::trim(
            &self.database,
            &transaction,
            packer,
            &mut bytes,
            self.history_max_bytes,
            entries.len() + audit_rows,
        )?;
        if let (Some(meta), Some(space)) = (meta, &mut bytes.statements) {
            self.statement_limits.trim(
                &transaction,
                space,
                meta.clock().confirmed_ms(),
                history::max_deletions(writes.len()),
            )?;
        }

        file_format::set_history(&transaction, bytes)?;
        transaction.commit().map_err(disk_error)
    }

    /// The position of the last applied log entry, and the members of the group at that point; all empty on a new disk.
    pub fn last_applied(&self) -> Result<LastApplied, StoreError> {
        let reader = self.reader()?;
        Ok(last_applied::read(&reader.open_table(LAST_APPLIED)?)?.map(|row| row.last_applied).unwrap_or_default())
    }

    /// The cluster that this state belongs to. Its id is empty before the cluster is created.
    pub fn cluster(&self) -> Result<ClusterId, StoreError> {
        let reader = self.reader()?;
        Ok(meta::read(&reader)?.map(|meta| meta.cluster).unwrap_or_default())
    }

    /// Whether the state was written without a log: by a restore, or by a release that had no log. The replica's first
    /// log then continues from this state.
    pub fn is_without_log(&self) -> Result<bool, StoreError> {
        let reader = self.reader()?;
        Ok(last_applied::read(&reader.open_table(LAST_APPLIED)?)?.is_some_and(|row| row.without_log))
    }
}

/// Checks that the log indexes of the entries ascend, begin after the stored ones, and end at the log index in the
/// rows.
fn check(entries: &[AppliedCommand<'_>], writes: &[RowWrite], applied: LogIndex) -> Result<(), StoreError> {
    let mut last = applied;
    for AppliedCommand { index, .. } in entries {
        if *index <= last {
            return Err(StoreError::AlreadyApplied { index: *index, applied: last });
        }
        last = *index;
    }

    let rows = metas(writes).map(|meta| meta.applied).next().unwrap_or(applied);
    if rows == last { Ok(()) } else { Err(StoreError::Mismatch { entries: last, rows }) }
}

/// The `Meta` rows, the last one first.
fn metas(writes: &[RowWrite]) -> impl Iterator<Item = &Meta> {
    writes.iter().rev().filter_map(|write| if let RowWrite::Meta(meta) = write { Some(&**meta) } else { None })
}

/// The row of the state that a write changes; `None` for history.
pub(crate) fn row(write: &RowWrite) -> Option<Row> {
    match write {
        RowWrite::Meta(_) => Some(Row::Meta),
        RowWrite::Profile(node, _) => Some(Row::Profile(*node)),
        RowWrite::Hot(block, _) => Some(Row::Hot(*block)),
        RowWrite::Pasts(block, _) => Some(Row::Pasts(*block)),
        RowWrite::Wallet(key, _) => Some(Row::Wallet(*key)),
        RowWrite::Slot(slot, _) => Some(Row::Slot(*slot)),
        RowWrite::Policy(digest, _) => Some(Row::Policy(*digest)),
        RowWrite::Component(digest, _) => Some(Row::Component(*digest)),
        RowWrite::Upload(digest, offset, _) => Some(Row::Upload(*digest, *offset)),
        RowWrite::Memory { slot, place, block, bytes: _ } => Some(Row::Memory(*slot, *place, *block)),
        RowWrite::Validators(_) => Some(Row::Validators),
        RowWrite::Batch(number, _) => Some(Row::Batch(*number)),
        RowWrite::Contents(number, _) => Some(Row::Contents(*number)),
        RowWrite::Usage(key, _) => Some(Row::Usage(*key)),
        RowWrite::Answered(index, _) => Some(Row::Answered(*index)),
        RowWrite::Attachment(index, _) => Some(Row::Attachment(*index)),
        RowWrite::Payout(row) => Some(Row::Payout(row.number)),
        RowWrite::Round(_)
        | RowWrite::Move(_)
        | RowWrite::Line(_)
        | RowWrite::Change(_)
        | RowWrite::Outage(_)
        | RowWrite::PastOwner(_)
        | RowWrite::Ban(_)
        | RowWrite::PayoutRows(..) => None,
    }
}

/// Stores a row of the state.
fn write_state_row(transaction: &WriteTransaction, level: FeatureLevel, write: &RowWrite) -> Result<(), StoreError> {
    match write {
        RowWrite::Meta(row) => meta::write(transaction, row),
        // The caller writes all profiles together.
        RowWrite::Profile(..) => Ok(()),
        RowWrite::Hot(block, rows) => hot::write(transaction, level, *block, rows),
        RowWrite::Pasts(block, rows) => pasts::write(transaction, *block, rows.as_deref()),
        RowWrite::Wallet(key, row) => wallet::write(transaction, key, row.as_ref()),
        RowWrite::Slot(slot, row) => slot::write(transaction, *slot, row),
        RowWrite::Policy(digest, row) => policy::write(transaction, digest, row.as_deref()),
        RowWrite::Component(digest, bytes) => component::write(transaction, digest, bytes.as_ref()),
        RowWrite::Upload(digest, offset, row) => upload::write(transaction, digest, *offset, row.as_ref()),
        RowWrite::Memory { slot, place, block, bytes } => {
            memory::write(transaction, *slot, *place, *block, bytes.as_deref())
        }
        RowWrite::Validators(row) => validators::write(transaction, row),
        RowWrite::Batch(number, row) => batch::write(transaction, *number, row.as_deref()),
        RowWrite::Contents(number, row) => contents::write(transaction, *number, row.as_deref()),
        RowWrite::Usage(key, row) => usage::write(transaction, key, row.as_ref()),
        RowWrite::Answered(index, row) => answered::write(transaction, *index, row.as_ref()),
        RowWrite::Attachment(index, row) => attachment::write(transaction, *index, row.as_deref()),
        RowWrite::Payout(row) => payout::write(transaction, row),
        RowWrite::Round(_)
        | RowWrite::Move(_)
        | RowWrite::Line(_)
        | RowWrite::Change(_)
        | RowWrite::Outage(_)
        | RowWrite::PastOwner(_)
        | RowWrite::Ban(_)
        | RowWrite::PayoutRows(..) => Ok(()),
    }
}

/// Stores a row of history. Returns 1 if the row belongs to the audit share (moves and changes), else 0.
fn write_history_row(
    transaction: &WriteTransaction,
    packer: &mut Packer,
    level: FeatureLevel,
    write: &RowWrite,
    bytes: &mut HistoryBytes,
) -> Result<usize, StoreError> {
    match write {
        RowWrite::Round(record) => bytes.span += round::write(transaction, packer, level, bytes, record)?,
        RowWrite::PayoutRows(number, rows) => payout::write_rows(transaction, packer, *number, rows)?,
        RowWrite::PastOwner(row) => *bytes.statements.get_or_insert(0) += past_owner::write(transaction, row)?,
        RowWrite::Ban(row) => ban::write(transaction, row)?,
        RowWrite::Move(row) => {
            bytes.audit += moved::write(transaction, row)?;
            return Ok(1);
        }
        // A commit can have thousands of changes, lines and outages, so the caller writes them together.
        RowWrite::Change(_) => return Ok(1),
        RowWrite::Line(_)
        | RowWrite::Outage(_)
        | RowWrite::Payout(_)
        | RowWrite::Meta(_)
        | RowWrite::Profile(..)
        | RowWrite::Hot(..)
        | RowWrite::Pasts(..)
        | RowWrite::Wallet(..)
        | RowWrite::Slot(..)
        | RowWrite::Policy(..)
        | RowWrite::Component(..)
        | RowWrite::Upload(..)
        | RowWrite::Memory { .. }
        | RowWrite::Validators(_)
        | RowWrite::Batch(..)
        | RowWrite::Contents(..)
        | RowWrite::Usage(..)
        | RowWrite::Attachment(..)
        | RowWrite::Answered(..) => {}
    }
    Ok(0)
}
