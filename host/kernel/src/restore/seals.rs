//! Delivers the seals that were in flight when an incarnation ended.
//!
//! A validator stores a batch before it signs, but serves the records only after it has received the seal. The supers can stop
//! in between, and their files do not show whether a client was told of the seal. So a restore keeps the latest seals, and the
//! leader sends them again. A record then counts as lost only if no validator has its contents.

use std::collections::BTreeSet;

use crate::base::limits::OPEN_BATCHES;
use crate::model::access::Attachment;
use crate::model::records::{Batch, RecordSet, SealedBatch};
use crate::model::restore::Recovery;
use crate::{ClusterId, State};

/// Seals that are kept for each batch that validators work on at a time. Batches and seals share one stream, so only about one
/// can be in flight.
const SEALS_PER_OPEN_BATCH: usize = 4;
/// The most seals that a state keeps from all earlier incarnations.
const KEPT_SEALS: usize = 2 * OPEN_BATCHES;

/// The step that keeps the latest seals of these states. The first state has priority.
pub(super) fn keep_latest(sources: &[&State]) -> Vec<Recovery> {
    let latest = sources.iter().flat_map(|state| state.latest_seals());
    // A restore may follow another one before any validator has connected.
    let earlier = sources.iter().flat_map(|state| state.kept_seals()).cloned();
    let mut seals: Vec<SealedBatch> = latest.chain(earlier).collect();

    let mut seen = BTreeSet::new();
    seals.retain(|seal| seen.insert((seal.genesis(), seal.number())));
    seals.truncate(KEPT_SEALS);
    seals.sort_by_key(|seal| seal.log_index);

    if seals.is_empty() {
        return Vec::new();
    }
    Vec::from([Recovery::Seals(seals)])
}

fn without_records(batch: &Batch, cluster: &ClusterId) -> Option<SealedBatch> {
    let seal = batch.sealed.as_ref()?;
    Some(SealedBatch {
        log_index: seal.log_index,
        previous: seal.previous,
        ordered_ms: batch.ordered_ms,
        certificate: batch.certificate(cluster)?,
        verdicts: seal.verdicts(),
        records: Vec::new(),
    })
}

impl State {
    /// The newest first.
    fn latest_seals(&self) -> impl Iterator<Item = SealedBatch> {
        let count = self.settings.active.handed_out as usize * SEALS_PER_OPEN_BATCH;
        let numbers = self.records.index.seals.values().rev().take(count);
        numbers.filter_map(|number| without_records(self.records.batches.get(number)?, &self.group.cluster))
    }

    fn kept_seals(&self) -> impl Iterator<Item = &SealedBatch> {
        let rows = self.attachments.values();
        rows.flat_map(|row| if let Attachment::Seals(seals) = &**row { seals.as_slice() } else { &[] })
    }

    /// The kept seals whose records no validator stores. `stored` has an item for each validator that has reported.
    ///
    /// `None` until a quorum has reported: the other side of a fork may have sealed the same batch at another log index.
    pub fn undelivered_seals(&self, stored: &[RecordSet]) -> Option<Vec<&SealedBatch>> {
        let mut seals: Vec<&SealedBatch> = self.kept_seals().collect();
        if !seals.is_empty() && stored.len() < self.quorum() {
            return None;
        }

        seals.retain(|seal| {
            let first = seal.certificate.attestation.first_sequence;
            stored.iter().all(|records| RecordSet::of(seal.genesis(), first..=first).intersection(records).is_empty())
        });
        Some(seals)
    }
}
