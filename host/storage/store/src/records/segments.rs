//! The segment files. Each is a note, followed by [frames](super::frame). Only the last segment, the active one, grows.
//! A commit in redb costs far more than an append, and the libraries for logs lack the index or would add C code to the
//! follower.
//!
//! The index has the length and the CRC-32 of each segment at the last checkpoint, and the CRC-32 of each batch. The
//! frames after the checkpoint are the tail. A bad frame there is either damage, or a write that a crash has torn. The
//! note tells them apart: after each flush, it gets the segment's length. A bad frame before that length is damage. The
//! note becomes durable with the next flush, so it is a lower bound, like that of [`crate::disk::last_commit`].

use std::collections::BTreeMap;
use std::io;

use kernel::Genesis;
use parking_lot::{RwLock, RwLockReadGuard};
use redb::{BackendError, StorageBackend};

use super::frame::{self, RowChange};
use super::rows::{End, Location};
use crate::Disk;
use crate::disk::folder::{Access, Folder};
use crate::error::{StoreError, disk_error};

/// The note is a length, followed by its complement as a checksum.
const NOTE_BYTES: u64 = 16;
/// Bytes per read while a segment is verified.
const SCAN_BYTES: u64 = 1 << 20;

/// The segments of a cluster incarnation. Only the active one stays open; a read opens its file.
pub(super) struct Segments {
    pub(super) disk: Disk,
    folder: Box<dyn Folder>,
    genesis: Genesis,
    readers: RwLock<()>,
}

pub(super) struct ActiveSegment {
    pub(super) number: u64,
    pub(super) end: End,
    file: Box<dyn StorageBackend>,
}

/// The complete frames after the last checkpoint.
pub(super) struct Tail {
    number: u64,
    pub(super) rows: Vec<RowChange>,
    pub(super) bytes: u64,
    /// The frames after the length in the note. They may be only in the system's cache.
    unconfirmed: Vec<u8>,
    end: End,
}

impl Segments {
    pub(super) fn of(disk: &Disk, genesis: Genesis) -> Self {
        Self { disk: disk.clone(), folder: disk.folder(genesis), genesis, readers: RwLock::default() }
    }

    /// Creates an empty segment durably. The index must list it before it gets a frame.
    pub(super) fn create(&self, number: u64) -> Result<ActiveSegment, StoreError> {
        let file = self.folder.open(number, Access::Create).map_err(disk_error)?;
        let segment = ActiveSegment { number, end: self.start(number), file };
        segment.write_note().and_then(|()| segment.file.sync_data()).map_err(disk_error)?;
        self.folder.sync().map_err(disk_error)?;
        Ok(segment)
    }

    /// The end of an empty segment. Its checksum differs for each segment, so that no file can pass for another one.
    fn start(&self, number: u64) -> End {
        End { len: NOTE_BYTES, checksum: crc32fast::hash(&[self.genesis.0.as_slice(), &number.to_le_bytes()].concat()) }
    }

    /// Checks that no segment after this number has a frame. Otherwise the index was lost or replaced by an older one,
    /// and lacks signed roots.
    pub(super) fn check_none_after(&self, last: u64) -> Result<(), StoreError> {
        for number in self.folder.list().map_err(disk_error)? {
            if number > last && self.len(number)? > NOTE_BYTES {
                return Err(self.damaged(number, "its index is missing, or older than this file".into()));
            }
        }
        Ok(())
    }

    /// Verifies all segments that the index lists, and returns the tail. Writes nothing. If the index was opened
    /// without being read, their frames before the tail are left to [`Segments::verify_rest`].
    pub(super) fn verify(&self, listed: &BTreeMap<u64, End>) -> Result<Tail, StoreError> {
        let none = || StoreError::damaged("segments", "-", "the table is empty");
        let (&active, &checkpoint) = listed.last_key_value().ok_or_else(none)?;
        self.check_none_after(active)?;

        let mut noted = 0;
        for (&number, &end) in listed {
            let file = self.open(number, Access::Read)?;
            noted = self.read_note(&*file, number)?;
            if self.disk.is_quick() {
                // A file that has lost its end is found at once.
                self.read_at(&*file, number, end.len.saturating_sub(1), 1)?;
            } else {
                self.verify_up_to(&*file, number, end)?;
            }
        }

        let file = self.open(active, Access::Read)?;
        let len = file.len().map_err(disk_error)?;
        let bytes = self.read_at(&*file, active, checkpoint.len, len.saturating_sub(checkpoint.len))?;

        let mut tail = Tail { number: active, rows: Vec::new(), bytes: 0, unconfirmed: Vec::new(), end: checkpoint };
        let mut rest = bytes.as_slice();
        while let Some((frame, rows)) = frame::parse(tail.end, rest) {
            tail.rows.extend(frame::decode_rows(tail.end, rows)?);
            tail.bytes += frame.len() as u64;
            tail.end = tail.end.after(frame);
            if tail.end.len > noted {
                tail.unconfirmed.extend_from_slice(frame);
            }
            rest = rest.get(frame.len()..).unwrap_or_default();
        }

        if tail.end.len < noted {
            return Err(self.damaged(active, format!("the write at byte {} cannot be read", tail.end.len)));
        }
        Ok(tail)
    }

    /// Verifies the frames that [`Segments::verify`] has not read, as long as the index is open.
    pub(super) fn verify_rest(&self, listed: BTreeMap<u64, End>) -> Result<(), StoreError> {
        for (number, end) in listed.into_iter().take_while(|_| self.disk.is_quick()) {
            match self.folder.open(number, Access::Read) {
                // It was pruned meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                file => self.verify_up_to(&*file.map_err(disk_error)?, number, end)?,
            }
        }
        Ok(())
    }

    /// Returns the length in the segment's note.
    fn read_note(&self, file: &dyn StorageBackend, number: u64) -> Result<u64, StoreError> {
        let note = self.read_at(file, number, 0, NOTE_BYTES)?;
        let noted = note.first_chunk().copied().map_or(0, u64::from_le_bytes);
        if note != encode_note(noted).as_flattened() {
            return Err(self.damaged(number, "its header has a wrong checksum".into()));
        }
        Ok(noted)
    }

    fn verify_up_to(&self, file: &dyn StorageBackend, number: u64, end: End) -> Result<(), StoreError> {
        let mut found = self.start(number);
        while found.len < end.len {
            found = found.after(&self.read_at(file, number, found.len, SCAN_BYTES.min(end.len - found.len))?);
        }
        if found != end {
            return Err(self.damaged(number, format!("its first {} bytes have a wrong checksum", end.len)));
        }
        Ok(())
    }

    /// Opens the active segment for more frames. Cuts off a torn frame, and makes the complete ones durable.
    pub(super) fn resume(&self, tail: &Tail) -> Result<ActiveSegment, StoreError> {
        let segment =
            ActiveSegment { number: tail.number, end: tail.end, file: self.open(tail.number, Access::Write)? };
        let repair = || -> io::Result<()> {
            if tail.unconfirmed.is_empty() && segment.file.len()? == tail.end.len {
                return Ok(());
            }

            segment.file.set_len(tail.end.len)?;
            // After a failed flush, the system may take these bytes for written. Only a new write makes it try again.
            segment.file.write(tail.end.len - tail.unconfirmed.len() as u64, &tail.unconfirmed)?;
            segment.flush()
        };
        repair().map_err(disk_error)?;
        Ok(segment)
    }

    /// Keeps segments from being deleted. A reader calls this before it gets its view.
    pub(super) fn pin(&self) -> RwLockReadGuard<'_, ()> {
        self.readers.read()
    }

    /// Deletes the files that the index does not list. The folder is not flushed: if a power cut brings a file back,
    /// the next start deletes it.
    pub(super) fn remove_unlisted(&self, listed: &BTreeMap<u64, End>) -> Result<(), StoreError> {
        // Wait for the readers whose views are older than the list.
        drop(self.readers.write());
        let mut unlisted = self.folder.list().map_err(disk_error)?;
        unlisted.retain(|number| !listed.contains_key(number));
        unlisted.into_iter().try_for_each(|number| self.folder.remove(number)).map_err(disk_error)
    }

    /// Reads a batch, and verifies its checksum.
    pub(super) fn read(&self, location: Location) -> Result<Vec<u8>, StoreError> {
        let Location { segment, offset, len, checksum } = location;
        let bytes = self.read_at(&*self.open(segment, Access::Read)?, segment, offset, u64::from(len))?;
        if crc32fast::hash(&bytes) != checksum {
            return Err(self.damaged(segment, format!("the batch at byte {offset} has a wrong checksum")));
        }
        Ok(bytes)
    }

    /// Fails if damage was found in the index or in a segment.
    pub(super) fn check_intact(&self) -> Result<(), StoreError> {
        self.disk.damage().map_or(Ok(()), |damage| Err(damage.into()))
    }

    /// The total length of the files.
    pub(super) fn occupied_bytes(&self) -> Result<u64, StoreError> {
        self.folder.list().map_err(disk_error)?.into_iter().map(|number| self.len(number)).sum()
    }

    fn len(&self, number: u64) -> Result<u64, StoreError> {
        self.open(number, Access::Read)?.len().map_err(disk_error)
    }

    fn open(&self, number: u64, access: Access) -> Result<Box<dyn StorageBackend>, StoreError> {
        match self.folder.open(number, access) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(self.damaged(number, "it is missing".into())),
            opened => opened.map_err(disk_error),
        }
    }

    fn read_at(&self, file: &dyn StorageBackend, number: u64, offset: u64, len: u64) -> Result<Vec<u8>, StoreError> {
        let mut bytes = vec![0; len as usize];
        match file.read(offset, &mut bytes) {
            Ok(()) => Ok(bytes),
            Err(BackendError::Io(error)) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(self.damaged(number, "the end of the file is missing".into()))
            }
            Err(error) => Err(disk_error(error)),
        }
    }

    fn damaged(&self, number: u64, what: String) -> StoreError {
        self.disk.report_segment(&self.folder.path(number), what).into()
    }
}

impl ActiveSegment {
    /// Appends a frame durably. After an error, the segment must be verified and resumed.
    pub(super) fn append(&mut self, frame: &[u8]) -> Result<(), StoreError> {
        self.file.write(self.end.len, frame).map_err(disk_error)?;
        self.end = self.end.after(frame);
        self.flush().map_err(disk_error)
    }

    fn flush(&self) -> io::Result<()> {
        self.file.sync_data()?;
        // The frames are durable, so they must not be reported as failed.
        let _best_effort = self.write_note();
        Ok(())
    }

    fn write_note(&self) -> Result<(), BackendError> {
        self.file.write(0, encode_note(self.end.len).as_flattened())
    }
}

fn encode_note(len: u64) -> [[u8; 8]; 2] {
    [len, !len].map(u64::to_le_bytes)
}
