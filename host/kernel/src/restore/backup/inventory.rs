//! Decides which of its due records a backup has.
//!
//! Numbers do not identify records: a cluster that returns to an old copy of its disks seals others under the same numbers.
//! A folder of backups may then have the batches of *another history*. Three things show that:
//!
//! - The backup's state has the roots of its newest batches.
//! - A run compares the folder's newest batch with the cluster's. No run mixes histories, so the older ones are then equal too.
//! - A complete backup stores a fingerprint of all its batches, so that a later reader needs no cluster.

#[cfg(test)]
mod tests;

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use crate::model::records::{RecordSet, SealedBatch};
use crate::{Digest, Genesis, State};

/// The most roots that are taken from a state, so that the memory does not follow the number of batches.
pub const KNOWN_ROOTS: usize = 1_024;

/// How the run that made a backup has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Outcome {
    /// It had all due records, with this [`Inventory::fingerprint`].
    #[n(0)]
    Complete(#[n(0)] Digest),
    /// It could not save some records.
    #[n(1)]
    Gap,
    /// No validator sent the batch that would show whether the folder has the cluster's history.
    #[n(2)]
    Uncompared,
    /// The folder has the records of another history.
    #[n(3)]
    OtherHistory,
    /// The state came from a local read, and lacks records that the folder has. It may be old, or of another history.
    #[n(4)]
    Behind,
}

/// What a state says about the records of its backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DueRecords {
    pub records: RecordSet,
    genesis: Genesis,
    /// All sealed records, including those that are given up.
    sealed: RecordSet,
    /// The sequences and the root of the newest sealed batches, oldest first.
    roots: Vec<(RangeInclusive<u64>, Digest)>,
}

impl State {
    /// The records that a backup of this state must have.
    pub fn records_to_back_up(&self) -> DueRecords {
        let all_roots =
            self.records.batches.values().filter_map(|batch| Some((batch.sequences(), batch.sealed.as_ref()?.root)));
        let mut roots: Vec<_> = all_roots.rev().take(KNOWN_ROOTS).collect();
        roots.reverse();

        let sealed = self.sealed_records();
        let records = sealed.clone().without(&self.given_up_records());
        DueRecords { records, genesis: self.group.cluster.genesis, sealed, roots }
    }
}

impl DueRecords {
    /// Whether the state has sealed this very batch; `None` if it has no root for its numbers.
    pub fn has_sealed(&self, batch: &SealedBatch) -> Option<bool> {
        let (first, last) = batch.sequences().into_inner();
        let position = self.roots.partition_point(|(sequences, _)| *sequences.end() < first);
        let (sequences, root) = self.roots.get(position).filter(|_| batch.genesis() == self.genesis)?;
        (*sequences.start() <= last).then(|| *root == batch.certificate.attestation.root)
    }
}

/// Where a batch was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// In the backup's own file, or in the answer of a validator.
    Own,
    /// In the file with this number, among those that the backups of a folder share.
    Shared(usize),
}

/// The newest due batch that a shared file has of one incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewestBatch {
    pub genesis: Genesis,
    pub sequences: RangeInclusive<u64>,
    pub root: Digest,
}

/// Counts the intact batches of a backup, in any order.
#[derive(Clone, Debug)]
pub struct Inventory {
    due: DueRecords,
    missing: RecordSet,
    /// The counted records of shared files for which the state has no root.
    unconfirmed: RecordSet,
    newest_shared: BTreeMap<(Genesis, usize), NewestBatch>,
    /// The incarnations of the batches that the state does not list as sealed.
    unlisted: BTreeSet<Genesis>,
    has_other_history: bool,
    fingerprint: [u8; 32],
}

impl Inventory {
    pub fn new(due: DueRecords) -> Self {
        Self {
            missing: due.records.clone(),
            due,
            unconfirmed: RecordSet::default(),
            newest_shared: BTreeMap::new(),
            unlisted: BTreeSet::new(),
            has_other_history: false,
            fingerprint: [0; 32],
        }
    }

    /// Takes an intact batch. Returns whether it counts: it has missing records, and the state does not contradict it.
    pub fn add(&mut self, batch: &SealedBatch, source: Source) -> bool {
        let has_sealed = self.due.has_sealed(batch);
        if has_sealed == Some(false) {
            self.has_other_history = true;
            return false;
        }

        let (genesis, sequences, root) = (batch.genesis(), batch.sequences(), batch.certificate.attestation.root);
        if !self.due.sealed.overlaps(genesis, &sequences) {
            self.unlisted.insert(genesis);
        }
        if !self.missing.overlaps(genesis, &sequences) {
            return false;
        }
        self.missing.remove(genesis, sequences.clone());
        self.fingerprint.iter_mut().zip(root.0).for_each(|(byte, of_root)| *byte ^= of_root);

        if let Source::Shared(file) = source {
            if has_sealed.is_none() {
                self.unconfirmed.insert(genesis, sequences.clone());
            }
            if self.newest_shared.get(&(genesis, file)).is_none_or(|newest| newest.sequences.end() < sequences.end()) {
                self.newest_shared.insert((genesis, file), NewestBatch { genesis, sequences, root });
            }
        }
        true
    }

    /// The due records that no counted batch has.
    pub const fn missing(&self) -> &RecordSet {
        &self.missing
    }

    pub fn intact(&self) -> RecordSet {
        self.due.records.clone().without(&self.missing)
    }

    /// The exclusive or of the counted roots, which does not depend on their order.
    pub const fn fingerprint(&self) -> Digest {
        Digest(self.fingerprint)
    }

    /// Whether any batch is known to be of another history.
    pub const fn has_other_history(&self) -> bool {
        self.has_other_history
    }

    /// Whether the files have records that the cluster has lost, if the state is its newest. A restore of an older backup
    /// gives records up on purpose, so those of other incarnations count only if the previous run `had_other_history`.
    pub fn has_lost_records(&self, had_other_history: bool) -> bool {
        self.unlisted.iter().any(|genesis| had_other_history || *genesis == self.due.genesis)
    }

    /// The batches that a run must compare with those of the validators, because the state has no roots for them.
    /// `was_complete` says whether a run since the cluster's last restore has found the folder complete.
    pub fn batches_to_compare(&self, was_complete: bool) -> Vec<NewestBatch> {
        // A folder of unknown origin may be mixed, but each of its files has one history. After that comparison, only the
        // present incarnation can seal other records.
        let mut newest: Vec<&NewestBatch> = self.newest_shared.values().collect();
        if was_complete {
            newest.retain(|batch| batch.genesis == self.due.genesis);
            newest = newest.into_iter().max_by_key(|batch| *batch.sequences.end()).into_iter().collect();
        }
        newest.into_iter().filter(|batch| self.unconfirmed.overlaps(batch.genesis, &batch.sequences)).cloned().collect()
    }

    /// Notes that the shared files have another history. Nothing shows where that begins, so only the batches with a
    /// root in the state still count.
    pub fn reject_shared(&mut self) {
        self.has_other_history = true;
        let rejected = core::mem::take(&mut self.unconfirmed).intersection(&self.due.records);
        self.missing = rejected.union(&self.missing);
    }

    /// Ends the count of a stored backup. `outcome` is that of its summary, which 0.16.0 did not write.
    pub fn conclude(&mut self, outcome: Option<Outcome>) {
        let is_mixed = match outcome {
            Some(Outcome::Complete(fingerprint)) if self.missing.is_empty() => fingerprint != self.fingerprint(),
            Some(Outcome::OtherHistory) => true,
            Some(Outcome::Complete(_) | Outcome::Gap | Outcome::Uncompared | Outcome::Behind) | None => {
                self.has_other_history
            }
        };
        if is_mixed {
            self.reject_shared();
        }
    }
}
