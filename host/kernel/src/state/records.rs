//! The validators, and the batches of records that are still needed.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Part;
use super::table::Table;
use crate::base::limits::BATCHES_DROPPED;
use crate::base::marks::Marks;
use crate::model::records::{
    Batch, BatchContents, Counters, EarlierSets, IncarnationEnd, ProofScope, RecordFacts, RecordIndex, StoredSeal,
    Tenure, Usage, UsageKey, UsageTable, Validators,
};
use crate::{Digest, Effects, FeatureLevel, LogIndex, RowWrite};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Records {
    /// The validators, which sign records.
    pub validators: Validators,
    /// What the present set of validators has sealed; `None` if that is nothing, and always before `Feature::Tenures`.
    pub tenure: Option<Tenure>,
    /// Log index of the last change of tenures or withdrawals that starts no new set. An older directory is outdated.
    pub keys_changed_at: Option<LogIndex>,
    /// Batches of records that are still needed.
    pub batches: Table<u64, Arc<Batch>>,
    /// The records of unsealed batches.
    pub contents: Table<u64, Arc<BatchContents>>,
    /// Indexes that are derived from the batches.
    pub index: RecordIndex,
    /// The last numbers of records and batches, and totals of sealed batches and evaluated records.
    pub counters: Counters,
    /// The records of each author in a day; empty before [`Feature::AuthorFacts`](crate::Feature::AuthorFacts).
    pub usage: UsageTable,
    pub(crate) changes: Marks<Changes>,
}

/// What has changed beside the tables.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes {
    validators_before: Option<Validators>,
    usage: BTreeSet<UsageKey>,
}

impl Part<Records> {
    pub(crate) fn validators_mut(&mut self) -> &mut Validators {
        self.0.changes.0.validators_before.get_or_insert_with(|| self.0.validators.clone());
        &mut self.0.validators
    }

    pub(crate) fn extend_tenure(&mut self, proof: &ProofScope<'_>) {
        self.0.tenure.get_or_insert_default().add(proof);
    }

    /// Returns the tenure so far.
    pub(crate) const fn replace_tenure(&mut self, tenure: Option<Tenure>) -> Option<Tenure> {
        core::mem::replace(&mut self.0.tenure, tenure)
    }

    pub(crate) const fn note_changed_keys(&mut self, index: LogIndex) {
        self.0.keys_changed_at = Some(index);
    }

    pub(crate) fn add_batch(&mut self, batch: Arc<Batch>, contents: BatchContents) {
        self.0.counters.batch = batch.number;
        self.0.counters.sequence += u64::from(batch.count);
        self.0.index.add(&batch);
        self.replace_contents(batch.number, contents);
        self.0.batches.insert(batch.number, batch);
    }

    pub(crate) fn replace_contents(&mut self, batch: u64, contents: BatchContents) {
        self.0.contents.insert(batch, Arc::new(contents));
    }

    /// Returns the batch; `None` if it is unknown.
    pub(crate) fn start_attempt(
        &mut self,
        number: u64,
        policy: Digest,
        disputed: Option<BTreeSet<u32>>,
    ) -> Option<Arc<Batch>> {
        let row = self.0.batches.get_mut(&number)?;
        let batch = Arc::make_mut(row);
        batch.policy = policy;
        batch.disputed = disputed;
        batch.attempt = batch.attempt.saturating_add(1);
        Some(Arc::clone(row))
    }

    /// Returns the sealed batch; `None` if it is unknown.
    pub(crate) fn seal(&mut self, number: u64, seal: StoredSeal) -> Option<Arc<Batch>> {
        let batch = self.0.batches.get_mut(&number)?;
        let refused = seal.codes.iter().filter(|code| **code != 0).count() as u64;
        let counters = &mut self.0.counters;
        counters.sealed += 1;
        counters.sealed_at = seal.log_index;
        counters.refused += refused;
        counters.signed += u64::from(batch.count).saturating_sub(refused);

        Arc::make_mut(batch).sealed = Some(Box::new(seal));
        self.0.contents.remove(&number);
        self.0.index.seal(batch);
        Some(Arc::clone(batch))
    }

    /// Drops the digests of some sealed batches whose records have all expired by this time.
    pub(crate) fn drop_expired_digests(&mut self, now_ms: u64) {
        let Records { batches, index, .. } = &mut self.0;
        for _ in 0..BATCHES_DROPPED {
            let Some(&(expires_ms, number)) = index.expiring.first().filter(|(ms, _)| *ms <= now_ms) else { break };
            index.expiring.remove(&(expires_ms, number));

            let Some(batch) = batches.get_mut(&number) else { continue };
            for entry in core::mem::take(&mut Arc::make_mut(batch).records) {
                index.digests.remove(&entry.digest);
            }
            index.expired.insert(number);
        }
    }

    /// Drops some batches without digests that are not among the last `kept` ones.
    pub(crate) fn drop_old_certificates(&mut self, kept: u64) {
        let Records { batches, index, counters, .. } = &mut self.0;
        for _ in 0..BATCHES_DROPPED {
            let oldest = index.expired.first().filter(|number| counters.batch.saturating_sub(**number) >= kept);
            let Some(&number) = oldest else { break };

            index.expired.remove(&number);
            if let Some(sealed) = batches.remove(&number).and_then(|batch| batch.sealed.clone()) {
                index.seals.remove(&sealed.log_index);
            }
        }
    }

    /// `None` drops the counter.
    pub(crate) fn set_usage(&mut self, key: UsageKey, usage: Option<Usage>) {
        self.0.changes.0.usage.insert(key);
        self.0.usage.set(key, usage);
    }

    /// Raises a counter, and returns its earlier value.
    pub(crate) fn add_usage(&mut self, key: UsageKey, more: Usage) -> Usage {
        let before = self.usage.get(key).unwrap_or_default();
        self.set_usage(key, Some(before.plus(more)));
        before
    }

    /// Begins an incarnation, which numbers its records from the start and has no validators yet. The authors keep their counts.
    pub(crate) fn reset(&mut self) {
        self.0.batches.remove_if(|_, _| true);
        self.0.contents.remove_if(|_, _| true);
        self.0.index = RecordIndex::default();
        self.0.counters = Counters::default();
        self.0.tenure = None;
        self.0.keys_changed_at = None;
        *self.validators_mut() = Validators::default();
    }

    /// Keeps what the earlier incarnations have left, after a [`Self::reset`].
    pub(crate) fn recover_facts(&mut self, facts: RecordFacts, end: Option<IncarnationEnd>, level: FeatureLevel) {
        let validators = self.validators_mut();
        validators.add_facts(facts.for_level(level), level);
        validators.restore_end = end;
    }

    /// The same before [`Feature::KeptRecords`](crate::Feature::KeptRecords).
    pub(crate) fn recover_sets(&mut self, earlier: Option<Vec<EarlierSets>>) {
        self.validators_mut().earlier = earlier;
    }

    pub(super) fn store_changes(&mut self, effects: &mut Effects) {
        let Changes { validators_before, usage } = core::mem::take(&mut self.0.changes.0);
        if validators_before.is_some_and(|before| before != self.validators) {
            effects.store(|| RowWrite::Validators(Box::new(self.validators.clone())));
        }
        for key in usage {
            effects.store(|| RowWrite::Usage(key, self.usage.get(key)));
        }
        self.0.batches.store_changes(effects, RowWrite::Batch);
        self.0.contents.store_changes(effects, RowWrite::Contents);
    }
}
