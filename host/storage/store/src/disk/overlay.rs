//! A file whose changes stay in memory. The engine writes to a file when it opens it, even if only to check it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};

use super::checksums::PAGE_BYTES;

#[derive(Debug)]
pub(super) struct Overlay(Mutex<Layers>);

#[derive(Debug)]
struct Layers {
    file: File,
    /// The length of the part of the file that is still visible. Zeros follow it.
    file_len: u64,
    len: u64,
    /// The changed pages, by their offsets.
    changed: BTreeMap<u64, Vec<u8>>,
}

impl Overlay {
    pub(super) fn new(file: File) -> io::Result<Self> {
        let len = file.metadata()?.len();
        Ok(Self(Mutex::new(Layers { file, file_len: len, len, changed: BTreeMap::new() })))
    }
}

fn read_or_zeros(file: &File, file_len: u64, offset: u64, out: &mut [u8]) -> io::Result<()> {
    let stored = usize::try_from(file_len.saturating_sub(offset)).unwrap_or(usize::MAX).min(out.len());
    let (stored, rest) = out.split_at_mut(stored);
    rest.fill(0);
    file.read_exact_at(stored, offset)
}

/// Copies the bytes that two ranges of the file have in common. Each range is given by its offset and its bytes.
fn copy_overlap((from_offset, from): (u64, &[u8]), (to_offset, to): (u64, &mut [u8])) {
    let from = from.get(to_offset.saturating_sub(from_offset) as usize..).unwrap_or_default();
    let to = to.get_mut(from_offset.saturating_sub(to_offset) as usize..).unwrap_or_default();
    to.iter_mut().zip(from).for_each(|(to, from)| *to = *from);
}

const fn page_start(offset: u64) -> u64 {
    offset - offset % PAGE_BYTES as u64
}

impl StorageBackend for Overlay {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.lock().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let layers = self.0.lock();
        let end = offset.saturating_add(out.len() as u64);
        if end > layers.len {
            return Err(BackendError::Io(io::ErrorKind::UnexpectedEof.into()));
        }

        read_or_zeros(&layers.file, layers.file_len, offset, out)?;
        for (start, page) in layers.changed.range(page_start(offset)..end) {
            copy_overlap((*start, page), (offset, out));
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let mut layers = self.0.lock();
        (layers.len, layers.file_len) = (len, layers.file_len.min(len));
        layers.changed.retain(|start, _| *start < len);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let Layers { file, file_len, changed, .. } = &mut *self.0.lock();
        for start in (page_start(offset)..offset + data.len() as u64).step_by(PAGE_BYTES) {
            let page = match changed.entry(start) {
                Entry::Occupied(page) => page.into_mut(),
                Entry::Vacant(page) => {
                    let page = page.insert(vec![0; PAGE_BYTES]);
                    read_or_zeros(file, *file_len, start, page)?;
                    page
                }
            };
            copy_overlap((offset, data), (start, page));
        }
        Ok(())
    }
}
