//! Tries signing policies on the records in a cluster's history.
//!
//! Replaying the log gives each sealed batch as a [`PastBatch`]. A [`SigningScore`] then compares a policy's verdicts
//! on it with those of a baseline.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::policies::{Fault, FaultKind, Policy, Tariff};
use crate::model::records::review::{evaluate_batch, verdicts};
use crate::model::records::{Batch, BatchContents, RecordFault, Review, Verdict};
use crate::{Command, Digest, Effects, LogIndex, Mode, NodeId, RoundId, State};

/// Maximum number of changed records that a score lists.
const MAX_EXAMPLES: usize = 1_000;

/// A sealed batch with its records.
#[derive(Clone, Debug)]
pub struct PastBatch {
    batch: Arc<Batch>,
    contents: Arc<BatchContents>,
    /// The verdicts that the validators signed.
    pub verdicts: Vec<Verdict>,
}

/// History cannot be followed without settling its members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeedsMembers;

impl PastBatch {
    /// Like [`PastBatch::replay`], but settles no members, for policies that do not read the facts about authors.
    ///
    /// This assumes that each settlement was accepted, and that each author could pay the fee. A wrong assumption
    /// shows: the round is settled again or comes after `last_round`, or the validators' signatures do not fit the batch.
    pub fn replay_without_members(
        state: &mut State,
        last_round: RoundId,
        index: LogIndex,
        command: &Command,
    ) -> Result<Option<Self>, NeedsMembers> {
        if let Command::Settle(settle) = command {
            if settle.round != state.rounds.settled.next() || settle.round > last_round {
                return Err(NeedsMembers);
            }
            state.settle_without_members(settle, &mut Effects::new(index, Mode::Replayed));
            return Ok(None);
        }

        let free = Tariff { record_fee: 0, record_fee_kib: 0, ..state.policies.tariff };
        state.policies.set_tariff(free, state.policies.tariff_policy);
        let (batch, is_accepted) = Self::apply(state, index, command);
        if matches!(command, Command::Seal(_)) && !is_accepted { Err(NeedsMembers) } else { Ok(batch) }
    }

    /// Applies an entry of history. Returns the batch that it sealed, if any.
    pub fn replay(state: &mut State, index: LogIndex, command: &Command) -> Option<Self> {
        Self::apply(state, index, command).0
    }

    /// Also returns whether the command was accepted.
    fn apply(state: &mut State, index: LogIndex, command: &Command) -> (Option<Self>, bool) {
        // History from below feature level 8 has no facts about authors, so the backtest derives them.
        for batch in state.records.index.pending.clone() {
            state.complete_author_facts(batch);
        }

        // A seal removes its records from the state, so they are copied first.
        let sealed_number = if let Command::Seal(seal) = command { Some(seal.batch) } else { None };
        let contents = sealed_number.and_then(|number| state.records.contents.get(&number).cloned());
        let outcome = state.replay(index, command);

        let batch = sealed_number.and_then(|number| state.records.batches.get(&number)).cloned();
        let past = batch
            .zip(contents)
            .and_then(|(batch, contents)| Some(Self { verdicts: batch.sealed.as_ref()?.verdicts(), batch, contents }));
        (past, outcome.reply.is_ok())
    }

    /// The verdicts of a policy, as a validator derives them, and its first fault.
    pub fn evaluate(&self, policy: &dyn Policy, config: &str) -> Result<(Vec<Verdict>, Option<RecordFault>), Fault> {
        let records = self.contents.reviewed(&self.batch);
        let evaluated = evaluate_batch(policy, &Review { config, context: self.batch.context(), records: &records });
        let verdicts = verdicts(&evaluated.codes?, &policy.description().reasons)
            .ok_or_else(|| Fault::new(FaultKind::Code, "a code has no reason"))?;
        Ok((verdicts, evaluated.record_faults.into_iter().next()))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct VerdictCounts {
    /// Records that the policy signs.
    pub signed: u64,
    /// Records that the policy refuses.
    pub refused: u64,
    /// Records that only the baseline refuses.
    pub newly_signed: u64,
    /// Records that only the baseline signs.
    pub newly_refused: u64,
}

/// A record that the policy signs and the baseline refuses, or the reverse.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedRecord {
    /// Its sequence number.
    pub sequence: u64,
    pub digest: Digest,
    pub author: NodeId,
    /// The policy's verdict.
    pub verdict: Verdict,
}

/// The result of a signing policy.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct SigningScore {
    /// Counts of all records.
    pub total: VerdictCounts,
    /// Counts for each author.
    pub authors: BTreeMap<NodeId, VerdictCounts>,
    /// Refused records by reason.
    pub reasons: BTreeMap<String, u64>,
    /// The first 1,000 changed records.
    pub changed: Vec<ChangedRecord>,
    pub first_fault: Option<RecordFault>,
}

impl SigningScore {
    /// Adds the verdicts of the policy and of the baseline on a batch.
    pub fn add(&mut self, past: &PastBatch, verdicts: &[Verdict], baseline: &[Verdict]) {
        let records = (past.batch.first_sequence..).zip(&past.contents.records);
        for ((sequence, submitted), (verdict, baseline)) in records.zip(verdicts.iter().zip(baseline)) {
            let is_signed = *verdict == Verdict::Signed;
            let was_signed = *baseline == Verdict::Signed;
            let author = submitted.record.author;
            for counts in [&mut self.total, self.authors.entry(author).or_default()] {
                counts.signed += u64::from(is_signed);
                counts.refused += u64::from(!is_signed);
                counts.newly_signed += u64::from(is_signed && !was_signed);
                counts.newly_refused += u64::from(!is_signed && was_signed);
            }

            if let Verdict::Refused(reason) = verdict {
                *self.reasons.entry(reason.clone()).or_default() += 1;
            }
            if is_signed != was_signed && self.changed.len() < MAX_EXAMPLES {
                let digest = submitted.record.digest();
                let verdict = verdict.clone();
                self.changed.push(ChangedRecord { sequence, digest, author, verdict });
            }
        }
    }
}
