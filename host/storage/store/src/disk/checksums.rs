//! Keeps a checksum of each page of an open database file, and a *copy* of these checksums in a second file.
//!
//! With a valid copy, a start need not read the whole database. The copy is written after each flush of the database,
//! and is not flushed itself. It begins with a checksum over the database's header and all its own entries. So a start
//! ignores a copy that is torn or damaged, or whose database another release has changed.
//!
//! redb never overwrites a page that the commit in the header uses. The checksums of those pages are therefore right
//! after any crash, and redb reads no other pages.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;

use redb::StorageBackend;

use super::HEADER_BYTES;

/// redb reads and writes whole pages, except for the header in the first one.
pub(super) const PAGE_BYTES: usize = 4_096;
/// Bytes per read while the checksums are computed. Reading in order also fills the system's cache, so that
/// redb's check does not wait for the disk at every page.
const SCAN_BYTES: usize = 256 * PAGE_BYTES;
/// The copy is written in blocks of this many checksums.
const BLOCK: usize = 1_024;

type Checksum = [u8; 4];

/// The CRC-32 of each page: 1 MiB for a file of 1 GiB.
#[derive(Debug, Default)]
pub(super) struct Checksums {
    pages: Vec<Checksum>,
    copy: Option<File>,
    /// The blocks that the copy still lacks in their present form.
    changed: BTreeSet<usize>,
}

fn checksum(bytes: &[u8]) -> Checksum {
    crc32fast::hash(bytes).to_le_bytes()
}

fn page_at(offset: u64) -> usize {
    usize::try_from(offset / PAGE_BYTES as u64).unwrap_or(usize::MAX)
}

impl Checksums {
    /// Has no checksums yet. Without a copy, a start only takes longer, so its errors are ignored.
    pub(super) fn new(copy: Option<&Path>) -> Self {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).mode(0o600);
        Self { copy: copy.and_then(|path| options.open(path).ok()), ..Self::default() }
    }

    /// Reads the copy. Returns whether it belongs to the database as it is now.
    pub(super) fn load(&mut self, disk: &dyn StorageBackend) -> io::Result<bool> {
        let Some(copy) = &self.copy else { return Ok(false) };
        let len = disk.len()?;
        let mut stored = Checksum::default();
        let count = (copy.metadata()?.len() as usize / stored.len()).saturating_sub(1);
        if count == 0 || count > page_at(len) {
            return Ok(false);
        }

        self.pages = vec![Checksum::default(); count];
        copy.read_exact_at(&mut stored, 0)?;
        copy.read_exact_at(self.pages.as_flattened_mut(), stored.len() as u64)?;
        let belongs = stored == self.checksum_of_copy(disk)?;
        self.resize(len);
        Ok(belongs)
    }

    /// Computes all checksums, which reads the whole database.
    pub(super) fn compute(&mut self, disk: &dyn StorageBackend) -> io::Result<()> {
        let len = disk.len()?;
        let mut piece = vec![0; SCAN_BYTES];
        self.pages.clear();
        for offset in (0..len).step_by(SCAN_BYTES) {
            piece.truncate(usize::try_from(len - offset).unwrap_or(SCAN_BYTES));
            disk.read(offset, &mut piece)?;
            self.pages.extend(piece.chunks(PAGE_BYTES).map(checksum));
        }

        self.changed = (0..=self.pages.len() / BLOCK).collect();
        Ok(())
    }

    /// Updates the copy. Call this after a flush, and only if the database's pages are verified.
    pub(super) fn save(&mut self, disk: &dyn StorageBackend) -> io::Result<()> {
        let Some(copy) = &self.copy else { return Ok(()) };
        let offset = |page: usize| ((page + 1) * size_of::<Checksum>()) as u64;
        for &number in &self.changed {
            let block = self.pages.chunks(BLOCK).nth(number).unwrap_or_default();
            copy.write_all_at(block.as_flattened(), offset(number * BLOCK))?;
        }

        self.changed.clear();
        copy.set_len(offset(self.pages.len()))?;
        copy.write_all_at(&self.checksum_of_copy(disk)?, 0)
    }

    /// The checksum that begins the copy, and ties it to the database's header.
    fn checksum_of_copy(&self, disk: &dyn StorageBackend) -> io::Result<Checksum> {
        let mut header = [0; HEADER_BYTES];
        let mut hasher = crc32fast::Hasher::new();
        disk.read(0, &mut header)?;
        hasher.update(&header);
        hasher.update(self.pages.as_flattened());
        Ok(hasher.finalize().to_le_bytes())
    }

    /// The offset of the first of these pages that is not as it was written.
    pub(super) fn first_wrong(&self, offset: u64, bytes: &[u8]) -> Option<usize> {
        let mut pages = (page_at(offset)..).zip(bytes.chunks(PAGE_BYTES));
        pages.find(|(page, bytes)| self.pages.get(*page) != Some(&checksum(bytes))).map(|(page, _)| page * PAGE_BYTES)
    }

    pub(super) fn update(&mut self, offset: u64, bytes: &[u8]) {
        for (page, bytes) in (page_at(offset)..).zip(bytes.chunks(PAGE_BYTES)) {
            if let Some(entry) = self.pages.get_mut(page) {
                *entry = checksum(bytes);
                self.changed.insert(page / BLOCK);
            }
        }
    }

    pub(super) fn resize(&mut self, len: u64) {
        self.changed.extend(self.pages.len() / BLOCK..=page_at(len) / BLOCK);
        self.pages.resize(page_at(len), checksum(&[0; PAGE_BYTES]));
    }
}
