//! One write that is being prepared: batches for the active segment, and changed rows of the index.

use std::collections::BTreeSet;

use kernel::LogIndex;
use minicbor::Encode;

use super::frame::{Frame, RowChange};
use super::rows::{self, Head, Location, SealedLocation, Tally};
use super::segments::{ActiveSegment, Segments};
use super::view::{Key, Table, View};
use crate::disk::encoding::encode;
use crate::error::StoreError;

/// Nothing is visible to readers or written to the disk until the change is complete.
pub(crate) struct RecordsTransaction<'s> {
    /// The index with the changes so far. Change it only through this type, so that the frame gets each row.
    pub(crate) view: View,
    pub(super) tally: Tally,
    /// The number of the active segment.
    pub(super) active: u64,
    segments: &'s Segments,
    frame: Frame,
    keys: BTreeSet<Key>,
    frees_segment: bool,
}

/// A complete change.
pub(super) struct Prepared {
    pub(super) view: View,
    pub(super) rows: Vec<RowChange>,
    pub(super) frame: Vec<u8>,
    /// Whether an earlier segment has lost its last batch.
    pub(super) frees_segment: bool,
}

impl<'s> RecordsTransaction<'s> {
    pub(super) fn new(view: View, segments: &'s Segments, active: &ActiveSegment) -> Result<Self, StoreError> {
        let tally = view.tally()?;
        let frame = Frame::at(active.end);
        Ok(Self { view, tally, active: active.number, segments, frame, keys: BTreeSet::new(), frees_segment: false })
    }

    /// `None` if nothing has changed.
    pub(super) fn finish(mut self) -> Result<Option<Prepared>, StoreError> {
        if self.tally != self.view.tally()? {
            self.put(rows::TALLY, &self.tally.clone())?;
        }
        if self.keys.is_empty() {
            return Ok(None);
        }

        let row_change = |key: &Key| Ok(RowChange { key: *key, row: self.view.get(*key)?.map(|row| row.to_vec()) });
        let rows = self.keys.iter().map(row_change).collect::<Result<Vec<_>, StoreError>>()?;
        let frame = self.frame.finish(&rows)?;
        Ok(Some(Prepared { view: self.view, rows, frame, frees_segment: self.frees_segment }))
    }

    pub(crate) fn insert(&mut self, key: Key, row: &[u8]) {
        self.view.set(key, Some(row));
        self.keys.insert(key);
    }

    /// Encodes and inserts a row.
    pub(crate) fn put(&mut self, key: Key, value: &impl Encode<()>) -> Result<(), StoreError> {
        self.insert(key, &encode(key.table.name(), value)?);
        Ok(())
    }

    pub(crate) fn remove(&mut self, key: Key) {
        self.view.set(key, None);
        self.keys.insert(key);
    }

    /// Sets the space that a stored batch takes, after its location or its rows have changed.
    pub(super) fn count_space(&mut self, at: LogIndex, location: SealedLocation) -> Result<(), StoreError> {
        let key = Table::Heads.key(at.0);
        let head: Head = self.view.required(key)?;
        let refused_bytes = self.view.value(Table::RefusedBodies.key(at.0))?.unwrap_or(0);
        let bytes = rows::batch_space(location.bytes().saturating_sub(refused_bytes), head.count);
        self.tally.bytes = self.tally.bytes.saturating_sub(head.bytes) + bytes;
        self.put(key, &Head { bytes, ..head })
    }

    /// Adds an encoded batch to the active segment. The segment is kept until the location is [released](Self::release).
    pub(crate) fn append(&mut self, batch: &[u8]) -> Result<Location, StoreError> {
        let len = u32::try_from(batch.len()).map_err(|error| StoreError::damaged("sealed", "(new)", error))?;
        let key = Table::SegmentUse.key(self.active);
        let used: u64 = self.view.value(key)?.unwrap_or(0);
        self.put(key, &(used + u64::from(len)))?;
        Ok(Location { segment: self.active, offset: self.frame.push(batch), len, checksum: crc32fast::hash(batch) })
    }

    /// The total length of the batches that were appended.
    pub(super) const fn appended_bytes(&self) -> u64 {
        self.frame.batch_bytes()
    }

    /// Reads a batch, even one that this change has appended.
    pub(super) fn read(&self, location: Location) -> Result<Vec<u8>, StoreError> {
        match self.frame.get(location.offset, location.len.into()).filter(|_| location.segment == self.active) {
            Some(bytes) => Ok(bytes.to_vec()),
            None => self.segments.read(location),
        }
    }

    /// Stores that no row refers to a location any more.
    pub(super) fn release(&mut self, location: Location) -> Result<(), StoreError> {
        let key = Table::SegmentUse.key(location.segment);
        let used: u64 = self.view.value(key)?.unwrap_or(0);
        let wrong = || StoreError::damaged(key.table.name(), key.number, "it counts too few bytes");
        let left = used.checked_sub(location.len.into()).ok_or_else(wrong)?;
        if left > 0 {
            return self.put(key, &left);
        }

        self.remove(key);
        self.frees_segment |= location.segment != self.active;
        Ok(())
    }

    /// Advances [`Tally::complete`] over consecutive seals, up to the first gap.
    pub(super) fn advance(&mut self) -> Result<(), StoreError> {
        while let Some((at, head)) = self.view.head_after(self.tally.complete)? {
            if head.previous > self.tally.complete {
                break;
            }
            self.tally.complete = at;
        }
        Ok(())
    }
}
