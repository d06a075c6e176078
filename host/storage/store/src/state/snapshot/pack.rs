//! Turns a view of a store into the bytes of a snapshot, one piece at a time. The first piece is ready at once, however
//! large the store is, and the sender needs no copy of its data.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use kernel::base::hasher::Hasher;
use redb::{OwnedRange, ReadTransaction};

use super::{END, Head, MAGIC, TABLE, TABLES, Table, WITHOUT_LEVELS};
use crate::disk::encoding::encode;
use crate::disk::file_format;
use crate::error::StoreError;
use crate::state::rows::{meta, updated_rows};
use crate::state::spool::PIECE_BYTES;
use crate::{Disk, LastApplied};

/// While a view is read, the file may grow by its own size, but at least by this many bytes.
const MIN_GROWTH_BYTES: u64 = 1 << 30;

/// The contents of a store at one moment. As long as a view exists, the file cannot reuse its free pages, so commits
/// make it larger.
#[derive(Debug)]
pub(crate) struct SnapshotView {
    reader: ReadTransaction,
    last_applied: LastApplied,
    disk: Disk,
    /// The size of the file at which reading fails, so that a slow receiver cannot fill the disk.
    max_file_bytes: u64,
}

impl SnapshotView {
    pub(super) fn new(reader: ReadTransaction, last_applied: LastApplied, disk: Disk) -> Self {
        let file_bytes = disk.occupied_bytes();
        let max_file_bytes = file_bytes.saturating_add(file_bytes.max(MIN_GROWTH_BYTES));
        Self { reader, last_applied, disk, max_file_bytes }
    }

    fn head(&self) -> Result<Head, StoreError> {
        let meta = meta::read(&self.reader)?.unwrap_or_default();
        Ok(Head {
            format: WITHOUT_LEVELS.saturating_add(u16::try_from(meta.level.0).unwrap_or(u16::MAX)),
            release: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: meta.cluster,
            last_applied: self.last_applied.clone(),
            history: file_format::read_history_size(&self.reader)?,
        })
    }
}

/// The part of a snapshot that is packed next. The number is the position of a table in [`TABLES`].
enum Part {
    Head,
    Table(u8),
    NumberedRows(u8, OwnedRange<u64, &'static [u8]>),
    /// With the [`updated_rows`] of the table.
    NamedRows(u8, OwnedRange<&'static [u8], &'static [u8]>, BTreeMap<Vec<u8>, Vec<u8>>),
    Digest,
    Done,
}

pub(crate) struct SnapshotPacker {
    next: Part,
    view: Arc<SnapshotView>,
    digest: Hasher,
    /// The packed bytes. A single row can fill many pieces.
    buffer: Vec<u8>,
    /// How many bytes of the buffer were returned.
    returned: usize,
}

impl SnapshotPacker {
    pub(crate) fn new(view: Arc<SnapshotView>) -> Self {
        Self { next: Part::Head, view, digest: Hasher::default(), buffer: Vec::new(), returned: 0 }
    }

    /// The next bytes, at most [`PIECE_BYTES`]; none at the end. Do not call this again after an error.
    pub(crate) fn next_piece(&mut self) -> io::Result<Vec<u8>> {
        if self.view.disk.occupied_bytes() > self.view.max_file_bytes {
            return Err(io::Error::other("the receiver is too slow: this super's file has doubled since the start"));
        }

        if self.buffer.len() - self.returned < PIECE_BYTES {
            self.refill().map_err(io::Error::other)?;
        }

        let end = self.buffer.len().min(self.returned + PIECE_BYTES);
        let piece = self.buffer.get(self.returned..end).expect("only bytes of the buffer are returned").to_vec();
        self.returned = end;
        Ok(piece)
    }

    fn refill(&mut self) -> Result<(), StoreError> {
        self.buffer.drain(..self.returned);
        self.returned = 0;

        let hashed = self.buffer.len();
        while self.buffer.len() < PIECE_BYTES && !matches!(self.next, Part::Digest | Part::Done) {
            self.pack_next()?;
        }
        self.digest.update(self.buffer.split_at(hashed).1);

        if matches!(self.next, Part::Digest) {
            self.buffer.extend_from_slice(&self.digest.clone().finish().0);
            self.next = Part::Done;
        }
        Ok(())
    }

    /// Packs the head or one row, or goes to the next table.
    fn pack_next(&mut self) -> Result<(), StoreError> {
        match &mut self.next {
            Part::Head => {
                let head = encode(TABLE, &self.view.head()?)?;
                self.buffer.extend_from_slice(MAGIC);
                self.buffer.extend_from_slice(&(head.len() as u32).to_be_bytes());
                self.buffer.extend_from_slice(&head);
                self.next = Part::Table(0);
            }
            Part::Table(number) => match TABLES.get(usize::from(*number)) {
                Some(table) => self.next = open_rows(&self.view.reader, *number, *table)?,
                None => {
                    self.buffer.push(END);
                    self.next = Part::Digest;
                }
            },
            Part::NumberedRows(number, rows) => match rows.next().transpose()? {
                Some((key, value)) => put_row(&mut self.buffer, *number, &key.value().to_be_bytes(), value.value()),
                None => self.next = Part::Table(*number + 1),
            },
            Part::NamedRows(number, rows, updates) => match rows.next().transpose()? {
                Some((key, value)) => {
                    let latest = updates.get(key.value()).map_or(value.value(), Vec::as_slice);
                    put_row(&mut self.buffer, *number, key.value(), latest);
                }
                None => self.next = Part::Table(*number + 1),
            },
            Part::Digest | Part::Done => {}
        }
        Ok(())
    }
}

fn open_rows(reader: &ReadTransaction, number: u8, table: Table) -> Result<Part, StoreError> {
    match table {
        Table::Numbered(table) => {
            let rows = reader.open_table(table)?.range_owned(..)?;
            Ok(Part::NumberedRows(number, rows))
        }
        Table::Named(table) => {
            let rows = reader.open_table(table)?.range_owned(..)?;
            Ok(Part::NamedRows(number, rows, updated_rows(reader, table)?))
        }
    }
}

fn put_row(buffer: &mut Vec<u8>, table: u8, key: &[u8], value: &[u8]) {
    buffer.push(table);
    buffer.extend_from_slice(&(key.len() as u32).to_be_bytes());
    buffer.extend_from_slice(&(value.len() as u32).to_be_bytes());
    buffer.extend_from_slice(key);
    buffer.extend_from_slice(value);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;

    #[test]
    fn reading_fails_when_the_file_has_grown_too_much() {
        let folder = tempfile::tempdir().unwrap();
        let disk = Disk::file(folder.path().join("super.redb"));
        let store = Store::open(&disk, u64::MAX).unwrap();

        let mut view = SnapshotView::new(store.reader().unwrap(), LastApplied::default(), disk);
        view.max_file_bytes -= MIN_GROWTH_BYTES + 1;

        let error = SnapshotPacker::new(Arc::new(view)).next_piece().unwrap_err();
        assert!(error.to_string().starts_with("the receiver is too slow"), "{error}");
    }
}
