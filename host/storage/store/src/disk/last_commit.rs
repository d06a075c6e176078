//! Prevents the engine from returning to an earlier commit than the last durable one.
//!
//! The engine cannot distinguish a damaged commit from one that a power cut has interrupted, so it uses the commit
//! before it. It does the same if the bit that selects the current commit is flipped. A replica would then forget an
//! acknowledged entry, and a validator a signed root.
//!
//! After each flush, the number of the current commit is therefore written to an unused part of the first page. This
//! note is not flushed: it is a lower bound, so an older note is still true. That also holds after a release that does
//! not know the note has used the file.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use redb::StorageBackend;

/// The layout of the engine's header, which is part of its file format. The lowest bit of the flags selects one of two
/// slots, and each slot describes a commit.
pub(crate) const FLAGS_OFFSET: usize = 9;
const SLOT_OFFSETS: [usize; 2] = [64, 192];
const NUMBER_IN_SLOT: usize = 104;
/// The note is the number, followed by its complement as a checksum.
const NOTE_OFFSET: u64 = 2_048;

#[derive(Debug)]
pub(super) struct LastCommit {
    /// The number in the note; 0 if the file has none.
    durable: AtomicU64,
    /// The number of the current commit in the header that was written last.
    written: AtomicU64,
}

impl LastCommit {
    /// Reads the note. A damaged note is ignored, because no data depends on it.
    pub(super) fn read(disk: &dyn StorageBackend) -> io::Result<Self> {
        let mut note = [[0; 8]; 2];
        if disk.len()? >= NOTE_OFFSET + size_of_val(&note) as u64 {
            disk.read(NOTE_OFFSET, note.as_flattened_mut())?;
        }
        let [number, complement] = note.map(u64::from_le_bytes);
        let durable = if number == !complement { number } else { 0 };
        Ok(Self { durable: durable.into(), written: durable.into() })
    }

    /// Whether the engine may write this header. Call this before every such write.
    pub(super) fn accepts(&self, header: &[u8]) -> bool {
        let number = current_commit(header).unwrap_or(0);
        self.written.store(number, Ordering::Relaxed);
        number >= self.durable.load(Ordering::Relaxed)
    }

    /// Writes the note. Call this after a flush.
    pub(super) fn store(&self, disk: &dyn StorageBackend) {
        let number = self.written.load(Ordering::Relaxed);
        if self.durable.fetch_max(number, Ordering::Relaxed) < number {
            // The commit is durable, so it must not be reported as failed.
            let _best_effort = disk.write(NOTE_OFFSET, [number, !number].map(u64::to_le_bytes).as_flattened());
        }
    }
}

fn current_commit(header: &[u8]) -> Option<u64> {
    let slot = SLOT_OFFSETS.get(usize::from(header.get(FLAGS_OFFSET)? & 1))?;
    header.get(slot + NUMBER_IN_SLOT..)?.first_chunk().copied().map(u64::from_le_bytes)
}
