//! Which stored records were sealed by a withdrawn set of validators. Their batches stay, because an admin can undo that.
//!
//! Only a batch's certificate names its set. Finding the records therefore reads the batches once, and stores the result.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use kernel::model::records::{RecordSet, SealedBatch};
use minicbor::{Decode, Encode};

use super::change::RecordsTransaction;
use super::view::View;
use super::{Records, rows};
use crate::error::StoreError;

/// The limits of one step of the search.
const STEP_BYTES: usize = 4 << 20;
const STEP_BATCHES: usize = 1_000;

/// The withdrawn sets of the store's incarnation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct WithdrawnSets {
    /// The records that were found, by the version of their set.
    #[n(0)]
    records: BTreeMap<u64, RecordSet>,
    /// The sequence numbers that are still to be searched.
    #[n(1)]
    unsearched: RecordSet,
}

impl WithdrawnSets {
    pub(super) fn records(&self) -> RecordSet {
        self.records.values().fold(RecordSet::default(), RecordSet::union)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.unsearched.is_empty()
    }

    /// Notes the set of a stored batch. It can have the numbers of a withdrawn batch that was pruned.
    fn note(&mut self, batch: &SealedBatch) {
        for (version, records) in &mut self.records {
            if *version == batch.certificate.attestation.set_version {
                records.insert(batch.genesis(), batch.sequences());
            } else {
                records.remove(batch.genesis(), batch.sequences());
            }
        }
    }
}

impl Records {
    /// Stores which sets are withdrawn, each with the sequence numbers that it can have sealed. [`Records::holdings`]
    /// leaves their records out once [`Records::find_withdrawn`] has found them.
    pub fn set_withdrawn(&self, sets: &BTreeMap<u64, RangeInclusive<u64>>) -> Result<(), StoreError> {
        if self.read(View::withdrawn_sets)?.records.keys().eq(sets.keys()) {
            return Ok(());
        }

        self.change(|change| {
            change.edit_withdrawn(|stored| {
                stored.records.retain(|version, _| sets.contains_key(version));
                for (version, sequences) in sets {
                    if !stored.records.contains_key(version) {
                        stored.records.insert(*version, RecordSet::default());
                        stored.unsearched.insert(self.genesis, sequences.clone());
                    }
                }
                if sets.is_empty() {
                    stored.unsearched = RecordSet::default();
                }
            })
        })
    }

    /// Searches some batches for those of withdrawn sets. Returns whether more are due. Calls must not overlap with those
    /// of [`Records::set_withdrawn`].
    pub fn find_withdrawn(&self) -> Result<bool, StoreError> {
        let Some((_, range)) = self.read(View::withdrawn_sets)?.unsearched.ranges().next_back() else {
            return Ok(false);
        };

        let batches = self.newest_within(range.clone(), STEP_BYTES, STEP_BATCHES)?;
        let searched_from = batches.last().map_or(*range.start(), SealedBatch::first_sequence);
        self.change(|change| {
            change.edit_withdrawn(|stored| {
                batches.iter().for_each(|batch| stored.note(batch));
                stored.unsearched.remove(self.genesis, searched_from..=*range.end());
            })
        })?;
        Ok(true)
    }
}

impl View {
    pub(super) fn withdrawn_sets(&self) -> Result<WithdrawnSets, StoreError> {
        Ok(self.value(rows::WITHDRAWN)?.unwrap_or_default())
    }
}

impl RecordsTransaction<'_> {
    /// A batch can arrive after the search has passed its numbers, such as a late seal from the leader.
    pub(super) fn note_if_withdrawn(&mut self, batch: &SealedBatch) -> Result<(), StoreError> {
        self.edit_withdrawn(|stored| stored.note(batch))
    }

    fn edit_withdrawn(&mut self, edit: impl FnOnce(&mut WithdrawnSets)) -> Result<(), StoreError> {
        let before = self.view.withdrawn_sets()?;
        let mut after = before.clone();
        edit(&mut after);
        if after == before { Ok(()) } else { self.put(rows::WITHDRAWN, &after) }
    }
}
