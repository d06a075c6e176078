//! Attempts: how a batch that gets too few signatures is tried again.
//!
//! A validator that signs two different roots for one batch looks dishonest. Yet a stuck batch may need new verdicts,
//! for example from a repaired policy. So each signature names an *attempt*, and the rule is one root per attempt.
//!
//! A validator remembers its roots on its disk. After losing the disk, it abstains from every attempt in which it may
//! have signed. If the batch gets no quorum, the leader starts the next attempt:
//!
//! ```text
//! batch 7, attempt n       a and b sign; c is down; d returns with an empty disk and abstains
//! RenewAttempt             the records and the policy stay the same
//! batch 7, attempt n + 1   a, b and d sign, which is a quorum
//! ```
//!
//! The leader also starts an attempt after a [disagreement](super::disagreement). For any other stuck batch, the leader
//! raises an alert. Only a retry by an operator switches a batch to the active signing policy.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::limits::OPEN_BATCHES;
use crate::model::policies::Slot;
use crate::model::records::{Batch, RenewAttempt, Validator};
use crate::{ChangeSubject, ClusterEvent, Decision, Digest, Effects, Feature, Rejection, Reply, State};

/// The attempts in which a validator may have signed a root that its disk does not have. The default is none.
///
/// A validator stores this before it signs anything, and reports it in each hello. With a new disk it reports `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostAttempts {
    /// No later batch had reached a validator.
    pub last_batch: u64,
    /// The attempt of each unsealed batch up to `last_batch`. The other batches are lost with all their attempts.
    /// `None` if a super of an earlier release named only the last batch.
    pub open: Option<BTreeMap<u64, u32>>,
}

impl LostAttempts {
    /// All attempts of the batches up to and including this one.
    pub const fn up_to(last_batch: u64) -> Self {
        Self { last_batch, open: None }
    }

    /// Whether the validator must abstain from the current attempt of a batch.
    pub fn contains(&self, batch: &Batch) -> bool {
        batch.number <= self.last_batch && self.last_attempt(batch).is_none_or(|last| batch.attempt <= last)
    }

    /// Whether the validator abstains from the current attempt of a batch, but not from the next one.
    pub(super) fn ends_with(&self, batch: &Batch) -> bool {
        self.last_attempt(batch) == Some(batch.attempt)
    }

    fn last_attempt(&self, batch: &Batch) -> Option<u32> {
        self.open.as_ref()?.get(&batch.number).copied()
    }

    const fn is_complete(&self) -> bool {
        self.last_batch == 0 || self.open.is_some()
    }

    /// Whether the answer to a hello needs a linearizable read. An older state would leave out attempts that were signed.
    pub fn need_current_state(reported: Option<&Self>) -> bool {
        !reported.is_some_and(Self::is_complete)
    }

    /// The attempts that a validator stores after a super's welcome. A super of an earlier release names its newest
    /// batch in every welcome, which counts only for a new disk.
    pub fn after_welcome(reported: Option<&Self>, welcome: Self) -> Self {
        match reported {
            Some(known) if known.is_complete() || welcome.open.is_none() => known.clone(),
            Some(_) | None => welcome,
        }
    }
}

impl Batch {
    /// Whether a validator evaluates this copy of a batch instead of the one that it has. A deposed leader may still send
    /// an earlier attempt, and the new leader sends the current one only once.
    pub const fn replaces(&self, known: &Self) -> bool {
        self.attempt > known.attempt
    }
}

impl State {
    /// The batches that the leader sends to the validators: the oldest unsealed ones.
    pub fn open_batches(&self) -> impl Iterator<Item = &Batch> {
        self.pending_batches().take(usize::try_from(self.settings.active.handed_out).unwrap_or(1))
    }

    pub(super) fn pending_batches(&self) -> impl Iterator<Item = &Batch> {
        self.records.index.pending.iter().filter_map(|number| self.records.batches.get(number)).map(|batch| &**batch)
    }

    /// The lost attempts for a validator's welcome. See [`LostAttempts::need_current_state`].
    pub fn lost_attempts(&self, validator: &Validator, reported: Option<&LostAttempts>) -> LostAttempts {
        match reported {
            Some(known) if known.is_complete() => known.clone(),
            Some(known) => self.attempts_up_to(known.last_batch),
            None if validator.has_connected => self.attempts_up_to(self.records.counters.batch),
            None => LostAttempts::default(),
        }
    }

    fn attempts_up_to(&self, last_batch: u64) -> LostAttempts {
        let mut pending = self.pending_batches().take_while(|batch| batch.number <= last_batch);
        let open = pending.by_ref().take(OPEN_BATCHES).map(|batch| (batch.number, batch.attempt)).collect();
        // The rest of the backlog has never been open, whatever the settings were.
        let last_batch = pending.next().map_or(last_batch, |unsent| unsent.number - 1);
        LostAttempts { last_batch, open: Some(open) }
    }

    pub(crate) fn renew_attempt(&mut self, renewal: &RenewAttempt, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.require(renewal.feature())?;
        let batch = self.unsealed_batch(renewal.batch)?;
        if batch.attempt != renewal.attempt {
            return Err(Rejection::StaleAttempt { attempt: batch.attempt });
        }

        let mut disputed = batch.disputed.clone();
        for index in renewal.disputed.iter().flatten() {
            if *index >= batch.count {
                return Err(Rejection::malformed("the disputed records: the batch has fewer"));
            }
            disputed.get_or_insert_default().insert(*index);
        }

        let policy = batch.policy;
        self.start_attempt(renewal.batch, policy, disputed, effects);
        Ok(Reply::Done)
    }

    /// Starts another attempt at a batch, under the active signing policy.
    pub(crate) fn retry_batch(
        &mut self,
        number: u64,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.check_record_numbers()?;
        let policy = self.slot(Slot::Signing).row.active.ok_or(Rejection::NoPolicy)?;
        let batch = self.unsealed_batch(number)?;
        let from = batch.policy.to_string();
        let subject = ChangeSubject::BatchRetried { batch: number, attempt: batch.attempt.saturating_add(1) };
        self.start_attempt(number, policy, None, effects);
        decision.log_change(subject, from, policy.to_string(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Retries every unsealed batch. Those behind the stuck ones usually have the same policy, and would be stuck next.
    pub(crate) fn retry_batches(&mut self, decision: Decision<'_>, effects: &mut Effects) -> Result<Reply, Rejection> {
        self.check_record_numbers()?;
        let policy = self.slot(Slot::Signing).row.active.ok_or(Rejection::NoPolicy)?;
        let pending = self.records.index.pending.clone();
        let count = pending.len() as u64;
        for number in pending {
            self.start_attempt(number, policy, None, effects);
        }

        if count > 0 {
            decision.log_change(ChangeSubject::BatchesRetried(count), String::new(), policy.to_string(), effects);
        }
        Ok(Reply::Changed { count })
    }

    fn unsealed_batch(&self, number: u64) -> Result<&Arc<Batch>, Rejection> {
        self.records.batches.get(&number).filter(|batch| batch.sealed.is_none()).ok_or(Rejection::UnknownBatch)
    }

    fn start_attempt(&mut self, number: u64, policy: Digest, disputed: Option<BTreeSet<u32>>, effects: &mut Effects) {
        let Some(batch) = self.records.start_attempt(number, policy, disputed) else { return };
        effects.events.push(ClusterEvent::Ordered(batch));
        if self.has(Feature::AuthorFacts) {
            self.complete_author_facts(number);
        }
    }
}
