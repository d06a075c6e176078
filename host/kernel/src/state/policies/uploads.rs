//! Components, from their first piece until no policy needs them.

use std::sync::Arc;

use super::Policies;
use crate::base::limits::SMALL_COMPONENT_BYTES;
use crate::state::Part;
use crate::{Chunk, Digest, RoundId};

/// Bytes in a row of a large upload. With its key, such a row fits into 256 KiB of a file.
const ROW_BYTES: usize = 255 << 10;

/// A small upload has one row, as every release expects. For a large one, each piece would then copy megabytes.
const fn row_bytes(size: u32) -> usize {
    if size as usize > SMALL_COMPONENT_BYTES { ROW_BYTES } else { SMALL_COMPONENT_BYTES }
}

impl Policies {
    /// Number of bytes of a component that have arrived.
    pub fn uploaded_bytes(&self, component: &Digest) -> usize {
        match self.components.get(component) {
            Some(bytes) => bytes.len(),
            None => self.uploads.get(component).map_or(0, |(_, bytes)| bytes.len()),
        }
    }

    pub(super) fn upload_row(&self, component: &Digest, offset: u32) -> Option<(u32, Vec<u8>)> {
        let (size, bytes) = self.uploads.get(component)?;
        let row = bytes.get(offset as usize..)?.chunks(row_bytes(*size)).next()?;
        Some((*size, row.to_vec()))
    }
}

impl Part<Policies> {
    /// Appends a piece to its upload, and returns the number of bytes so far.
    pub(crate) fn add_piece(&mut self, chunk: &Chunk) -> usize {
        let (_, bytes) = self.0.uploads.entry(chunk.component).or_insert_with(|| (chunk.size, Vec::new()));
        let before = bytes.len();
        bytes.extend_from_slice(&chunk.bytes);

        let after = bytes.len();
        self.mark_upload(chunk.component, chunk.size, before..after);
        after
    }

    /// Deletes an upload, and returns its bytes.
    pub(crate) fn remove_upload(&mut self, component: Digest) -> Option<Vec<u8>> {
        let (size, bytes) = self.0.uploads.remove(&component)?;
        self.mark_upload(component, size, 0..bytes.len());
        Some(bytes)
    }

    fn mark_upload(&mut self, component: Digest, size: u32, changed: core::ops::Range<usize>) {
        let first = changed.start - changed.start % row_bytes(size);
        let offsets = (first..changed.end).step_by(row_bytes(size));
        self.0.changes.0.upload_rows.extend(offsets.map(|offset| (component, offset as u32)));
    }

    /// Deletes the uploads whose senders a restore has cut off.
    pub(crate) fn remove_all_uploads(&mut self) {
        for component in self.uploads.keys().copied().collect::<Vec<_>>() {
            self.forget_unused(component);
            self.remove_upload(component);
        }
    }

    pub(crate) fn add_component(&mut self, component: Digest, bytes: Arc<[u8]>) {
        self.0.components.insert(component, bytes);
    }

    pub(crate) fn remove_component(&mut self, component: &Digest) {
        self.0.components.remove(component);
    }

    /// Makes a component the latest of those that no policy uses yet.
    pub(crate) fn touch_unused(&mut self, component: Digest, settled: RoundId) {
        self.forget_unused(component);
        self.0.unused_components.insert(0, (component, settled));
    }

    /// Takes a component off that list.
    pub(crate) fn forget_unused(&mut self, component: Digest) {
        self.0.unused_components.retain(|(unused, _)| *unused != component);
    }
}
