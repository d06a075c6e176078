//! Cuts the power at random operations of the disk. No acknowledged data is lost, and no second root is signed.

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel::model::records::{BatchContents, SealedBatch};
use kernel::rules::records::attempts::LostAttempts;
use kernel::{Digest, LogIndex};
use test_support::seeds;

use super::{GENESIS, SMALL, contents, random_batches, root};
use crate::disk::lossy::{Failure, LossyDisk, Power};
use crate::records::Tuning;
use crate::tests::draw::Draw;
use crate::{Disk, KEEP_SIGNED_ROOTS, PendingBatch, Records, SealResult, SignPermission, StoreError};

const BATCHES: u64 = 90;

/// How a run of a validator ends.
#[derive(Clone, Copy)]
enum Ending {
    Always(Failure),
    /// A power cut, or a crash after which unsynced data is still in the system's cache.
    CutOrCrash,
    FullDisk,
}

/// The acknowledged data, which the file must have after every failure.
struct ExpectedRecords {
    all_batches: Vec<SealedBatch>,
    /// All roots that were ever signed.
    signed: BTreeMap<(u64, u32), Digest>,
    /// Batches that were to be sealed. `true`: the call succeeded, so the batch must be stored. `false`: it may be
    /// stored.
    sealed: BTreeMap<LogIndex, bool>,
    complete: LogIndex,
    abstain: Option<u64>,
}

impl ExpectedRecords {
    fn batch(&self, number: u64) -> &SealedBatch {
        self.all_batches.iter().find(|batch| batch.number() == number).unwrap()
    }

    /// Checks that the file has all acknowledged data. Writes nothing.
    fn check(&mut self, records: &Records) -> Result<(), String> {
        let describe = |error: StoreError| format!("{error:?}");
        let none = BatchContents::default();
        let with_other_root = |(batch, attempt): &(u64, u32)| PendingBatch {
            batch: *batch,
            attempt: *attempt,
            root: root(0xee),
            contents: &none,
        };

        let totals = records.totals().map_err(describe)?;
        let conflicting: Vec<_> = self.signed.keys().map(with_other_root).collect();
        for (answer, (key, root)) in
            records.persist_pending_many(&conflicting).map_err(describe)?.into_iter().zip(&self.signed)
        {
            if answer != SignPermission::ConflictingRoot(*root) {
                return Err(format!("{key:?} was signed with {root}, but the answer to another root is {answer:?}"));
            }

            let batch = self.batch(key.0);
            let stored = records.contents(key.0).map_err(describe)?;
            let pruned = batch.log_index <= totals.pruned_to;
            let may_be_sealed = self.sealed.contains_key(&batch.log_index);
            let sealed = records.by_batch(key.0).map_err(describe)?;
            if stored != Some(contents(batch)) && !(may_be_sealed && (pruned || sealed.as_ref() == Some(batch))) {
                return Err(format!("batch {} was signed, but is not stored", key.0));
            }
        }

        if totals.complete_to < self.complete {
            return Err(format!("`complete_to` has decreased from {} to {}", self.complete, totals.complete_to));
        }
        if records.lost_attempts().map_err(describe)?.map(|lost| lost.last_batch) < self.abstain {
            return Err("the last lost batch has decreased".into());
        }

        let mut batches = 0;
        let mut stored_records = 0;
        for batch in &self.all_batches {
            let stored_batch = records.sealed_at(batch.log_index).map_err(describe)?;
            if stored_batch.as_ref().is_some_and(|stored_batch| stored_batch != batch) {
                return Err(format!("batch {} has another content", batch.number()));
            }
            if stored_batch.is_none()
                && self.sealed.get(&batch.log_index) == Some(&true)
                && batch.log_index > totals.pruned_to
            {
                return Err(format!("batch {} was sealed, and is missing", batch.number()));
            }

            for (record, position) in stored_batch.iter().flat_map(|stored_batch| &stored_batch.records).zip(0..) {
                let by_digest = records.by_digest(&record.digest()).map_err(describe)?;
                if by_digest != Some((batch.clone(), position)) {
                    return Err(format!("a record of batch {} is not found", batch.number()));
                }
            }

            batches += u64::from(stored_batch.is_some());
            stored_records += stored_batch.map_or(0, |stored_batch| stored_batch.records.len() as u64);
        }

        if (totals.batches, totals.records) != (batches, stored_records) {
            return Err(format!("{totals:?}, expected {batches} batches with {stored_records} records"));
        }
        self.complete = totals.complete_to;
        Ok(())
    }

    /// Makes one random call. The outer `Err` is an error of the store. The inner `Err` describes a broken guarantee.
    fn step(&mut self, records: &Records, draw: &mut Draw) -> Result<Result<(), String>, StoreError> {
        // Choose batches close to the latest seals.
        let near = self.sealed.len() as u64;
        let nearby_batch =
            |draw: &mut Draw| near.saturating_sub(4).saturating_add(draw.below(9)).min(BATCHES - 1) as usize;

        match draw.below(10) {
            0..5 => {
                let drawn =
                    |draw: &mut Draw| (nearby_batch(draw), draw.below(40) as u32, root(1 + draw.below(2) as u8));
                let chosen: Vec<_> = (0..1 + draw.below(3)).map(|_| drawn(draw)).collect();
                let batch_contents: Vec<_> =
                    chosen.iter().map(|(batch, ..)| contents(&self.all_batches[*batch])).collect();
                let pending: Vec<_> = chosen
                    .iter()
                    .zip(&batch_contents)
                    .map(|((batch, attempt, root), contents)| PendingBatch {
                        batch: self.all_batches[*batch].number(),
                        attempt: *attempt,
                        root: *root,
                        contents,
                    })
                    .collect();

                let answers = records.persist_pending_many(&pending)?;
                for (answer, request) in answers.into_iter().zip(&pending) {
                    let known = self.signed.get(&(request.batch, request.attempt)).copied();
                    match answer {
                        SignPermission::Sign if known.is_some_and(|known| known != request.root) => {
                            return Ok(Err(format!("two roots for {:?}", (request.batch, request.attempt))));
                        }
                        SignPermission::Sign => {
                            self.signed.insert((request.batch, request.attempt), request.root);
                        }
                        SignPermission::ConflictingRoot(other) if known.is_some_and(|known| known != other) => {
                            return Ok(Err(format!(
                                "the file has another root than was signed for {:?}",
                                (request.batch, request.attempt)
                            )));
                        }
                        SignPermission::ConflictingRoot(_) => {}
                        SignPermission::AlreadySealed if known.is_some() => {
                            return Ok(Err("a signed root is missing".into()));
                        }
                        SignPermission::AlreadySealed | SignPermission::NumbersTaken => {}
                    }
                }
            }
            5..8 => {
                let batches: Vec<_> =
                    (0..1 + draw.below(2)).map(|_| self.all_batches[nearby_batch(draw)].clone()).collect();
                for batch in &batches {
                    self.sealed.entry(batch.log_index).or_insert(false);
                }

                for (result, batch) in records.seal(&batches, KEEP_SIGNED_ROOTS)?.into_iter().zip(&batches) {
                    if result == SealResult::Conflict {
                        return Ok(Err(format!("batch {} was rejected as contradicting", batch.number())));
                    }
                    self.sealed.insert(batch.log_index, true);
                }
                self.complete = records.complete_to()?;
            }
            8 => {
                records.prune(Some(6_000), None)?;
            }
            _ => {
                let batch = self.abstain.unwrap_or(0) + 1;
                records.set_lost_attempts(&LostAttempts::up_to(batch))?;
                self.abstain = Some(batch);
            }
        }
        Ok(Ok(()))
    }
}

/// Runs a validator several times on one disk. Each run ends with a failure of the disk. Returns the numbers of signed
/// roots and of sealed batches.
fn crash_repeatedly(seed: u64, ending: Ending, runs: u64) -> Result<(usize, usize), String> {
    let draw = &mut Draw::new(seed);
    let all_batches = random_batches(seed, BATCHES);
    let mut expected = ExpectedRecords {
        all_batches,
        signed: BTreeMap::new(),
        sealed: BTreeMap::new(),
        complete: LogIndex(0),
        abstain: None,
    };

    let power = Arc::new(Power::default());
    let lossy = LossyDisk::new(&power);
    let disk = Disk::lossy(&lossy);
    // With a small buffer, digests are written often and each seal makes a checkpoint. Otherwise tails are longer.
    let tuning = Tuning { buffer_records: if seed.is_multiple_of(3) { 5 } else { SMALL.buffer_records }, ..SMALL };

    for run in 0..runs {
        match ending {
            Ending::Always(failure) => power.fail_at(1 + draw.below(70), failure),
            Ending::CutOrCrash => {
                power.fail_at(1 + draw.below(70), draw.one_of(&[Failure::PowerCut, Failure::Refusal]))
            }
            Ending::FullDisk => {
                power.set_free_bytes(Some(draw.below(if run == 0 { 260_000 } else { 20_000 })));
                // Deleted segments may free enough space, so the run needs another end too.
                power.fail_at(300, Failure::PowerCut);
            }
        }

        let has_failed = || power.has_failed() || matches!(ending, Ending::FullDisk);
        match Records::open_with(&disk, GENESIS, tuning) {
            Ok(records) => {
                expected.check(&records).map_err(|what| format!("run {run}: {what}"))?;
                loop {
                    match expected.step(&records, draw) {
                        Ok(checked) => checked.map_err(|what| format!("run {run}: {what}"))?,
                        Err(StoreError::MustReopen { .. }) => break,
                        Err(error) => return Err(format!("run {run}: {error:?}")),
                    }
                }
            }
            Err(StoreError::MustReopen { .. }) if has_failed() => {}
            Err(error) => return Err(format!("run {run}: {error:?}")),
        }

        assert!(has_failed());
        power.set_free_bytes(None);
        power.restart(&[&lossy], &mut |end| draw.below(end));
    }

    let records = Records::open_with(&disk, GENESIS, tuning).map_err(|error| format!("{error:?}"))?;
    expected.check(&records)?;
    Ok((expected.signed.len(), expected.sealed.values().filter(|is_acknowledged| **is_acknowledged).count()))
}

#[test]
fn acknowledged_data_survives_every_power_cut() {
    let mut cuts = 0;
    let mut signed = 0;
    let mut sealed = 0;
    for seed in 0..seeds(2, 32, 160) {
        let runs = 12 + u64::from(seed % 2 == 0);
        let counts = crash_repeatedly(seed, Ending::Always(Failure::PowerCut), runs)
            .unwrap_or_else(|what| panic!("seed {seed}: {what}"));
        cuts += runs;
        signed += counts.0;
        sealed += counts.1;
    }
    assert!(signed as u64 > cuts * 4 / 5 && sealed as u64 > cuts / 3, "{cuts} cuts, {signed} signed, {sealed} sealed");
}

#[test]
fn a_disk_that_rejects_writes_loses_nothing() {
    for seed in 0..seeds(2, 20, 20) {
        let _counts = crash_repeatedly(seed, Ending::Always(Failure::Refusal), 5)
            .unwrap_or_else(|what| panic!("seed {seed}: {what}"));
    }
}

#[test]
fn data_that_a_start_finds_in_the_cache_survives_a_later_power_cut() {
    for seed in 0..seeds(2, 40, 40) {
        let _counts =
            crash_repeatedly(seed, Ending::CutOrCrash, 12).unwrap_or_else(|what| panic!("seed {seed}: {what}"));
    }
}

#[test]
fn a_full_disk_loses_nothing() {
    let run = |seed| crash_repeatedly(seed, Ending::FullDisk, 8).unwrap_or_else(|what| panic!("seed {seed}: {what}"));
    let disks = seeds(10, 20, 20);
    let signed: usize = (0..disks).map(|seed| run(seed).0).sum();
    assert!(signed as u64 > 10 * disks, "{signed} signed");
}

/// Shows that the checks detect lost data.
#[test]
fn a_disk_with_false_syncs_is_detected() {
    let disks = seeds(4, 20, 20);
    let detected =
        (0..disks).filter(|seed| crash_repeatedly(*seed, Ending::Always(Failure::LyingSync), 5).is_err()).count();
    assert!(detected as u64 >= disks * 3 / 4, "{detected} of {disks}");
}
