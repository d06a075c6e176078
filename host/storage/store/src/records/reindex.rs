//! Fills the tables that format 3 has added, for the batches that an earlier release has stored.
//!
//! Opening the file reads the heads of all batches. Authors and bodies need the batches themselves, which can take
//! minutes, so the node indexes those while it runs. Each step stores where the next one begins.

use kernel::LogIndex;

use super::change::RecordsTransaction;
use super::rows::{self, Head, SealedLocation};
use super::view::{ALL, Table};
use super::{OpenFiles, Records};
use crate::error::StoreError;

/// Maximum number of heads in one step.
const HEADS: usize = 4_096;
/// A step ends after this number of batches or of bytes, because other writes wait for it.
const BATCHES: usize = 256;
const BYTES: u64 = 2 << 20;

/// Reads the remaining heads.
pub(super) fn cover_all(open: &OpenFiles) -> Result<(), StoreError> {
    while open.view().contains(rows::COVERED_TO)? {
        open.change(|change| change.cover_more())?;
    }
    Ok(())
}

impl Records {
    /// Indexes the authors and bodies of some batches of an earlier release. Returns whether more are left.
    pub fn index_more(&self) -> Result<bool, StoreError> {
        if !self.read(|view| view.contains(rows::INDEXED_TO))? {
            return Ok(false);
        }
        self.change(|change| change.index_more())
    }
}

impl RecordsTransaction<'_> {
    fn cover_more(&mut self) -> Result<(), StoreError> {
        let mut covered_to: LogIndex = self.view.required(rows::COVERED_TO)?;
        for _ in 0..HEADS {
            let Some((at, head)) = self.view.head_after(covered_to)? else {
                self.remove(rows::COVERED_TO);
                return self.note_pruned();
            };
            self.cover(head.sequences())?;
            self.note_rewinds(&head)?;
            covered_to = at;
        }
        self.put(rows::COVERED_TO, &covered_to)
    }

    /// Earlier releases did not store the sequence numbers of the batches that they pruned.
    fn note_pruned(&mut self) -> Result<(), StoreError> {
        match self.view.first(Table::Sequences, ALL)? {
            Some((first, _)) if self.tally.pruned > LogIndex(0) => {
                // A pruned batch can have a higher number than a stored one that was sealed later.
                let next: Option<Head> = self.view.head_after(self.tally.pruned)?.map(|(_, head)| head);
                let first = next.map_or(first.number, |next| next.first_sequence.max(first.number));
                self.put(rows::DELETED_UP_TO, &first.saturating_sub(1))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn index_more(&mut self) -> Result<bool, StoreError> {
        let Some(mut indexed_to) = self.view.value::<LogIndex>(rows::INDEXED_TO)? else { return Ok(false) };
        let mut batches = 0;
        let mut bytes = 0;
        while batches < BATCHES && bytes < BYTES {
            let Some((at, _)) = self.view.head_after(indexed_to)? else {
                self.remove(rows::INDEXED_TO);
                return Ok(false);
            };

            let location: SealedLocation = self.view.required(Table::SealedLocations.key(at.0))?;
            self.index_for_search(&location.read(at, |part| self.read(part))?);
            self.count_space(at, location)?;
            batches += 1;
            bytes += location.bytes();
            indexed_to = at;
        }

        self.put(rows::INDEXED_TO, &indexed_to)?;
        Ok(true)
    }
}
