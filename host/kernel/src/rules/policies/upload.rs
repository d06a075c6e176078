//! How the size of a component affects its upload.

use crate::base::limits::SMALL_COMPONENT_BYTES;
use crate::{Digest, Effects, RowWrite, State};

/// Bytes in a row of a large upload. With its key, such a row fits into 256 KiB of a file.
const ROW_BYTES: usize = 255 << 10;

/// Whether a component of this size needs [`LargeComponents`](crate::Feature::LargeComponents).
pub const fn is_large(size: usize) -> bool {
    size > SMALL_COMPONENT_BYTES
}

/// A small upload has one row, as every release expects. For a large one, each piece would then copy megabytes.
const fn row_bytes(size: u32) -> usize {
    if is_large(size as usize) { ROW_BYTES } else { SMALL_COMPONENT_BYTES }
}

impl State {
    /// Number of bytes of a component that have arrived.
    pub fn uploaded_bytes(&self, component: &Digest) -> usize {
        match self.components.get(component) {
            Some(bytes) => bytes.len(),
            None => self.uploads.get(component).map_or(0, |(_, bytes)| bytes.len()),
        }
    }

    /// Writes the rows of an incomplete upload that contain the bytes from `offset` on.
    pub(super) fn write_upload(&self, component: Digest, offset: usize, effects: &mut Effects) {
        let Some((size, bytes)) = self.uploads.get(&component) else { return };
        let row_bytes = row_bytes(*size);

        for (number, row) in bytes.chunks(row_bytes).enumerate().skip(offset / row_bytes) {
            effects.writes.push(RowWrite::Upload(component, (number * row_bytes) as u32, Some((*size, row.to_vec()))));
        }
    }

    /// Deletes an upload with its rows, and returns its bytes.
    pub(crate) fn remove_upload(&mut self, component: Digest, effects: &mut Effects) -> Option<Vec<u8>> {
        let (size, bytes) = self.uploads.remove(&component)?;
        for offset in (0..bytes.len()).step_by(row_bytes(size)) {
            effects.writes.push(RowWrite::Upload(component, offset as u32, None));
        }
        Some(bytes)
    }

    /// Uploads in progress belong to the original cluster.
    pub(crate) fn drop_uploads_in_progress(&mut self, effects: &mut Effects) {
        let uploads: Vec<Digest> = self.uploads.keys().copied().collect();
        self.meta.unused_components.retain(|(component, _)| !uploads.contains(component));
        for component in uploads {
            self.remove_upload(component, effects);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::limits::COMPONENT_BYTES;
    use crate::transcripts::world::World;
    use crate::{Chunk, Command, FeatureLevel, Settings};

    #[test]
    fn the_largest_component_depends_on_the_feature_level() {
        for (level, limit) in [(FeatureLevel(9), SMALL_COMPONENT_BYTES), (FeatureLevel::NEWEST, COMPONENT_BYTES)] {
            let mut world = World::at_level(level, Settings::default(), &[]);
            let mut begin = |size: usize| {
                let chunk = Chunk { component: Digest::of(b"a"), size: size as u32, offset: 0, bytes: vec![1] };
                world.apply(Command::Chunk(chunk)).reply
            };

            assert!(begin(limit + 1).is_err());
            assert!(begin(limit).is_ok());
        }
    }
}
