//! Tries a staged signing policy on the latest signed records, so that a mistake shows before the activation. Later is
//! too late: a refusal is final.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::State;
use crate::base::limits::AUTHOR_DAY_MS;
use crate::model::policies::{Fault, Policy};
use crate::model::records::review::review_checked;
use crate::model::records::{
    AuthorFacts, Batch, BatchContext, Order, RecordFault, Review, ReviewedRecord, SubmittedRecord, Usage,
};

/// The code of a signed record. Codes from 1 on number the reasons for which a policy refuses a record.
const SIGNED: u16 = 0;
const MAX_RECORDS: usize = 200;
/// Once the selected batches have this size, no further one is read from history.
const MAX_BYTES: u64 = 16 << 20;

/// The latest signed records, oldest first.
#[derive(Clone, Debug)]
pub struct SigningRehearsal(Vec<SignedRecord>);

/// A record from history that the validators have signed.
#[derive(Clone, Debug)]
pub struct SignedRecord {
    context: BatchContext,
    sequence: u64,
    submitted: SubmittedRecord,
    facts: Option<AuthorFacts>,
}

/// A result that the operator probably does not want.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SigningConcern {
    Fails {
        failed: usize,
        tried: usize,
        latest: RecordFault,
    },
    RefusesMost {
        refused: usize,
        tried: usize,
        commonest_reason: String,
    },
    /// A call had a fault that may come from this machine.
    NoVerdict(Fault),
    /// The cluster has signed records, but this super no longer has any of them.
    NoRecords,
}

impl SignedRecord {
    /// The signed records of a batch. `order` is the command at the batch's log index.
    pub fn of_batch(batch: &Batch, order: Order) -> Vec<Self> {
        // The command can also have repeated or rejected records. The batch lists the digests of the accepted ones.
        let mut records = order.records;
        if records.len() != batch.count as usize {
            let mut entries = batch.records.iter().peekable();
            records.retain(|submitted| entries.next_if(|entry| entry.digest == submitted.record.digest()).is_some());
        }

        let mut signed = Vec::new();
        for ((sequence, submitted), code) in batch.sequences().zip(records).zip(sealed_codes(batch)) {
            if *code == SIGNED {
                signed.push(Self { context: batch.context(), sequence, submitted, facts: None });
            }
        }
        signed
    }

    fn reviewed(&self) -> ReviewedRecord<'_> {
        let record = &self.submitted.record;
        ReviewedRecord {
            sequence: self.sequence,
            author: record.author,
            digest: record.digest(),
            expires_ms: self.submitted.expires_ms,
            body: record.body(),
            facts: self.facts,
        }
    }
}

fn sealed_codes(batch: &Batch) -> &[u16] {
    batch.sealed.as_ref().map_or(&[], |seal| &seal.codes)
}

impl SigningRehearsal {
    /// The batches with the latest signed records, oldest first. `None` if the cluster has never signed a record.
    pub fn batches(state: &State) -> Option<Vec<Arc<Batch>>> {
        if state.records.counters.signed == 0 {
            return None;
        }

        let mut batches = Vec::new();
        let mut records = 0;
        let mut bytes = 0;
        for batch in state.records.batches.values().rev().filter(|batch| sealed_codes(batch).contains(&SIGNED)) {
            batches.push(Arc::clone(batch));
            records += sealed_codes(batch).iter().filter(|code| **code == SIGNED).count();
            bytes += batch.bytes;
            if records >= MAX_RECORDS || bytes >= MAX_BYTES {
                break;
            }
        }

        batches.reverse();
        Some(batches)
    }

    /// Adds the facts about its author to each record. The role is the author's present one, and the usage of a day
    /// counts only the given records.
    pub fn gather(state: &State, mut records: Vec<SignedRecord>) -> Self {
        let mut counts: BTreeMap<_, Usage> = BTreeMap::new();
        for signed in &mut records {
            let record = &signed.submitted.record;
            let today = counts.entry((record.author, signed.context.ordered_ms / AUTHOR_DAY_MS)).or_default();
            signed.facts = Some(AuthorFacts { today: *today, ..state.role_of(&record.author) });
            *today = today.plus(Usage::of_body(record.body()));
        }
        Self(records)
    }

    /// Calls the policy with each record alone, the newest first, until `has_time` returns false.
    pub fn run(&self, policy: &dyn Policy, config: &str, mut has_time: impl FnMut() -> bool) -> Vec<SigningConcern> {
        let mut codes = Vec::new();
        let mut faults = Vec::new();
        let mut machine_fault = None;
        for (index, signed) in self.0.iter().rev().take(MAX_RECORDS).enumerate() {
            let record = signed.reviewed();
            match review_checked(policy, &Review { config, context: signed.context, records: &[record] }).result {
                Ok(code) => codes.extend(code),
                Err(fault) if fault.kind.is_deterministic() => {
                    faults.push(RecordFault { index, digest: record.digest, fault });
                }
                Err(fault) => machine_fault = Some(fault),
            }
            if !has_time() {
                break;
            }
        }

        let tried = codes.len() + faults.len();
        if tried == 0 && machine_fault.is_none() {
            return Vec::from([SigningConcern::NoRecords]);
        }

        // One record without a verdict holds up its batch.
        let mut concerns = Vec::from_iter(machine_fault.map(SigningConcern::NoVerdict));
        if let Some(latest) = faults.first() {
            concerns.push(SigningConcern::Fails { failed: faults.len(), tried, latest: latest.clone() });
        }

        concerns.extend(refuses_most(policy, &codes, tried));
        concerns
    }
}

/// A concern if the policy refused more than half of the `tried` records. `codes` are the verdicts that it gave.
fn refuses_most(policy: &dyn Policy, codes: &[u16], tried: usize) -> Option<SigningConcern> {
    let reasons = (1..=u16::MAX).zip(&policy.description().reasons);
    let (_, commonest) = reasons.max_by_key(|(code, _)| codes.iter().filter(|given| *given == code).count())?;
    let refused = codes.iter().filter(|code| **code != SIGNED).count();
    if refused * 2 <= tried {
        return None;
    }
    Some(SigningConcern::RefusesMost { refused, tried, commonest_reason: commonest.clone() })
}

#[cfg(test)]
mod tests;
