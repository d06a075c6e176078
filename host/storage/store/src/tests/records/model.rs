//! Compares the results of random calls with those of a simple model in memory.

use std::collections::{BTreeMap, BTreeSet};

use kernel::model::records::{BatchContents, RecordSet, SealedBatch};
use kernel::rules::records::filter::RecordFilter;
use kernel::{Digest, LogIndex};
use proptest::prelude::{ProptestConfig, any};
use proptest::proptest;
use test_support::seeds;

use super::{GENESIS, contents, found, random_batches, root};
use crate::records::Tuning;
use crate::records::rows::batch_space;
use crate::tests::draw::Draw;
use crate::{Disk, PendingBatch, RecordTotals, Records, SealResult, Seek, SignPermission};

/// The argument `keep_batches` of every call to [`Records::seal`].
const KEEP_BATCHES: u64 = 6;
const BATCHES: u64 = 40;

#[derive(Default)]
struct Model {
    signed: BTreeMap<(u64, u32), Digest>,
    pending_contents: BTreeMap<u64, BatchContents>,
    sealed: BTreeMap<LogIndex, SealedBatch>,
    /// The size of each sealed batch in its segments.
    stored_bytes: BTreeMap<LogIndex, u64>,
    expiring_roots: BTreeSet<u64>,
    complete: LogIndex,
    pruned: LogIndex,
    newest: u64,
}

/// A batch that was pending keeps its contents, and its records are not stored again.
fn stored_bytes(batch: &SealedBatch, pending: Option<&BatchContents>) -> u64 {
    let rest = if pending.is_some() { SealedBatch { records: Vec::new(), ..batch.clone() } } else { batch.clone() };
    let contents = pending.map_or(0, |contents| minicbor::to_vec(contents).unwrap().len());
    (minicbor::to_vec(rest).unwrap().len() + contents) as u64
}

impl Model {
    fn persist_pending(&mut self, batch: u64, attempt: u32, root: Digest, contents: &BatchContents) -> SignPermission {
        let signed = self.signed.get(&(batch, attempt)).copied();
        let sealed =
            self.expiring_roots.contains(&batch) || self.sealed.values().any(|sealed| sealed.number() == batch);
        match signed {
            Some(signed) if signed != root => return SignPermission::ConflictingRoot(signed),
            None if sealed => return SignPermission::AlreadySealed,
            Some(_) | None => {}
        }

        if !sealed {
            self.signed.insert((batch, attempt), root);
            self.pending_contents.entry(batch).or_insert_with(|| contents.clone());
        }
        SignPermission::Sign
    }

    fn mark_sealed(&mut self, batch: u64) {
        self.pending_contents.remove(&batch);
        if self.signed.keys().any(|(signed, _)| *signed == batch) {
            self.expiring_roots.insert(batch);
        }
    }

    fn seal(&mut self, batches: &[SealedBatch]) -> Vec<SealResult> {
        let mut results = Vec::new();
        let before = (self.pending_contents.len(), self.expiring_roots.len());
        for batch in batches {
            if self.sealed.contains_key(&batch.log_index) {
                results.push(SealResult::AlreadyStored);
                continue;
            }

            self.stored_bytes.insert(batch.log_index, stored_bytes(batch, self.pending_contents.get(&batch.number())));
            self.mark_sealed(batch.number());
            if batch.log_index <= self.pruned {
                results.push(SealResult::Pruned);
                continue;
            }

            self.newest = self.newest.max(batch.number());
            self.sealed.insert(batch.log_index, batch.clone());
            results.push(SealResult::New);
        }

        self.advance();
        if results.contains(&SealResult::New) || before != (self.pending_contents.len(), self.expiring_roots.len()) {
            let below = self.newest.saturating_sub(KEEP_BATCHES);
            let (expired, left): (BTreeSet<u64>, BTreeSet<u64>) =
                self.expiring_roots.iter().partition(|batch| **batch < below);
            self.expiring_roots = left;
            self.signed.retain(|(batch, _), _| !expired.contains(batch));
        }
        results
    }

    fn advance(&mut self) {
        for (at, batch) in &self.sealed {
            if *at > self.complete && batch.previous <= self.complete {
                self.complete = *at;
            }
        }
    }

    fn bytes(&self) -> u64 {
        let space = |(at, batch): (_, &SealedBatch)| {
            batch_space(self.stored_bytes[at] - batch.refused_bytes(), batch.records.len() as u32)
        };
        self.sealed.iter().map(space).sum()
    }

    fn prune(&mut self, keep_bytes: Option<u64>, older_than_ms: Option<u64>) {
        while self.sealed.len() > 1 {
            let (at, oldest) = self.sealed.first_key_value().unwrap();
            let at = *at;
            let large = keep_bytes.is_some_and(|keep| self.bytes() > keep);
            if !large && older_than_ms.is_none_or(|limit| oldest.ordered_ms >= limit) {
                break;
            }
            self.sealed.remove(&at);
            self.pruned = at;
        }

        self.complete = self.complete.max(self.pruned);
        self.advance();
    }

    fn assert_matches_store(&self, records: &Records, all_batches: &[SealedBatch], draw: &mut Draw) {
        assert_eq!(records.pending().unwrap(), self.pending_contents.keys().copied().collect::<Vec<_>>());
        let all: BTreeSet<u64> = self.sealed.values().flat_map(SealedBatch::sequences).collect();
        let stored: RecordSet = self.sealed.values().map(|batch| (GENESIS, batch.sequences())).collect();
        assert_eq!(records.holdings().unwrap().stored, stored);

        let totals = RecordTotals {
            records: all.len() as u64,
            batches: self.sealed.len() as u64,
            bytes: self.bytes(),
            first_sequence: all.first().copied(),
            last_sequence: all.last().copied(),
            pruned_to: self.pruned,
            complete_to: self.complete,
        };
        assert_eq!(records.totals().unwrap(), totals);
        assert_eq!(records.complete_to().unwrap(), self.complete);

        let batch = &all_batches[draw.below(BATCHES) as usize];
        assert_eq!(records.contents(batch.number()).unwrap().as_ref(), self.pending_contents.get(&batch.number()));
        let sealed = self.sealed.get(&batch.log_index);
        assert_eq!(records.sealed_at(batch.log_index).unwrap().as_ref(), sealed);
        assert_eq!(records.by_batch(batch.number()).unwrap().as_ref(), sealed);
        let position = draw.below(batch.records.len() as u64) as usize;
        let by_digest = records.by_digest(&batch.records[position].digest()).unwrap();
        assert_eq!(by_digest, sealed.map(|batch| (batch.clone(), position as u32)));

        let after = draw.below(90);
        let limit = 1 + draw.below(9) as usize;
        let expected: Vec<_> = all.range(after + 1..).take(limit).copied().collect();
        assert_eq!(found(records, &RecordFilter::default(), Seek::After(after), limit).unwrap(), expected);
        let expected: Vec<_> = all.range(..after).rev().take(limit).copied().collect();
        assert_eq!(found(records, &RecordFilter::default(), Seek::Before(after), limit).unwrap(), expected);
        let first = self.sealed.values().min_by_key(|batch| batch.first_sequence());
        assert_eq!(records.oldest_ms().unwrap(), first.map(|batch| batch.ordered_ms));

        let after = LogIndex(draw.below(batch.log_index.0 + 2));
        let max_bytes = draw.below(4_000) as usize;
        let mut expected = Vec::new();
        let mut took = 0;
        for (_, batch) in self.sealed.range(LogIndex(after.0 + 1)..).filter(|(at, _)| **at <= self.complete) {
            took += self.stored_bytes[&batch.log_index] as usize;
            if expected.len() == limit || took > max_bytes && !expected.is_empty() {
                break;
            }
            expected.push(batch.clone());
        }
        assert_eq!(records.after(after, max_bytes, limit).unwrap(), expected);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(1, 24, 24)))]

    #[test]
    fn a_file_of_records_behaves_like_the_model(
        seed in any::<u64>(),
        buffer_records in 1..200_usize,
        checkpoint_rows in 1..200_usize,
        segment_bytes in 500..10_000_u64,
    ) {
        let all_batches = random_batches(seed, BATCHES);
        let draw = &mut Draw::new(seed);
        let disk = Disk::memory();
        let mut model = Model::default();
        let open = || Records::open_with(&disk, GENESIS, Tuning { buffer_records, checkpoint_rows, segment_bytes }).unwrap();
        let mut records = open();

        for step in 0..120 {
            // Most steps use batches that are close to each other.
            let nearby_batch = |draw: &mut Draw| ((step / 4 + draw.below(12)).min(BATCHES - 1)) as usize;
            match draw.below(16) {
                0..6 => {
                    let batches: Vec<_> = (0..1 + draw.below(3)).map(|_| &all_batches[nearby_batch(draw)]).collect();
                    let batch_contents: Vec<_> = batches.iter().map(|batch| contents(batch)).collect();
                    let mut pending = Vec::new();
                    for (batch, contents) in batches.iter().zip(&batch_contents) {
                        let attempt = draw.below(2) as u32;
                        let root = if draw.below(5) == 0 { root(9) } else { root(1 + attempt as u8) };
                        pending.push(PendingBatch { batch: batch.number(), attempt, root, contents });
                    }

                    let expected: Vec<_> = pending
                        .iter()
                        .map(|row| model.persist_pending(row.batch, row.attempt, row.root, row.contents))
                        .collect();
                    assert_eq!(records.persist_pending_many(&pending).unwrap(), expected);
                }
                6..12 => {
                    let batches: Vec<_> = (0..draw.below(5)).map(|_| all_batches[nearby_batch(draw)].clone()).collect();
                    assert_eq!(records.seal(&batches, KEEP_BATCHES).unwrap(), model.seal(&batches));
                }
                12 => {
                    let keep_bytes = draw.maybe(|draw| draw.below(10_000));
                    let older_than_ms = draw.maybe(|draw| draw.below(step * 200 + 1));
                    assert!(!records.prune(keep_bytes, older_than_ms).unwrap());
                    model.prune(keep_bytes, older_than_ms);
                }
                13 => {
                    let at = LogIndex(draw.below(step + 1));
                    records.skip_to(at).unwrap();
                    model.complete = model.complete.max(at);
                    model.advance();
                }
                _ => {
                    drop(records);
                    records = open();
                }
            }

            model.assert_matches_store(&records, &all_batches, draw);
        }
        assert!(!model.sealed.is_empty() && model.pruned > LogIndex(0) || model.sealed.len() > 10);
    }
}
