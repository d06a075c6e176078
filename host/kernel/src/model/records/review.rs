//! Evaluates batches: the signing policy runs on all records at once, and its answer for each is the record's verdict.
//!
//! Invariant: the verdicts depend only on the batch and the policy, so that all honest validators get the same ones. If
//! a result depends on this machine (the policy hit the deadline, or is not compiled here), the validator abstains.
//! The depth of the stack is the exception: see [`disagreement`](crate::rules::records::disagreement).

use core::fmt;

use super::certificate::Verdict;
use super::order::{Batch, BatchContents};
use super::usage::AuthorFacts;
use crate::model::policies::interface::{check_lengths, check_reason_codes};
use crate::model::policies::{Description, Evaluation, Fault, LogLine, Policy};
use crate::{Digest, NodeId};

/// The code of a record on which the policy fails: the host refuses the record. No policy may return this code.
pub const POLICY_FAULT: u16 = u16::MAX;
/// The reason of [`POLICY_FAULT`].
pub const POLICY_FAULT_REASON: &str = "policy_fault";
/// Maximum number of log lines from the calls with single records of one batch.
const MAX_LOG_LINES: usize = 1_024;

/// A record as the signing policy sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReviewedRecord<'a> {
    /// Its sequence number.
    pub sequence: u64,
    pub author: NodeId,
    pub digest: Digest,
    /// Latest time to order it, as set by its author, ms since 1970.
    pub expires_ms: u64,
    /// The body to evaluate.
    pub body: &'a [u8],
    /// May be `None` unless the policy [reads them](Description::reads_authors).
    pub facts: Option<AuthorFacts>,
}

/// Further input of the signing policy, all of it from the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct BatchContext {
    pub batch: u64,
    /// The last settled round when it was ordered.
    pub round: u64,
    /// When it was ordered, by the leader's time, ms since 1970.
    pub ordered_ms: u64,
    /// Number of validators when it was ordered.
    pub set_size: u32,
}

/// The input of a signing policy.
#[derive(Clone, Copy, Debug)]
pub struct Review<'a> {
    /// Config: JSON, keys sorted, no spaces, as it was hashed.
    pub config: &'a str,
    pub context: BatchContext,
    /// Its records, in order.
    pub records: &'a [ReviewedRecord<'a>],
}

impl Review<'_> {
    /// Bytes of all bodies.
    pub fn bytes(&self) -> usize {
        self.records.iter().map(|record| record.body.len()).sum()
    }
}

impl Batch {
    /// The batch as the signing policy sees it.
    pub const fn context(&self) -> BatchContext {
        BatchContext { batch: self.number, round: self.round.0, ordered_ms: self.ordered_ms, set_size: self.set_size }
    }
}

impl BatchContents {
    /// The records as the signing policy sees them. They must be those of `batch`, whose digests are used.
    pub fn reviewed(&self, batch: &Batch) -> Vec<ReviewedRecord<'_>> {
        let mut facts = self.authors.iter().flatten().copied();
        (batch.first_sequence..)
            .zip(self.records.iter().zip(&batch.records))
            .map(|(sequence, (submitted, entry))| ReviewedRecord {
                sequence,
                author: submitted.record.author,
                digest: entry.digest,
                expires_ms: submitted.expires_ms,
                body: submitted.record.body(),
                facts: facts.next(),
            })
            .collect()
    }
}

/// Checks the shape of an answer: one code per record, each 0 or the code of a reason that `describe` lists.
pub fn check_verdicts(codes: &[u16], records: usize, description: &Description) -> Result<(), Fault> {
    check_lengths(&[("verdicts", codes.len())], records)?;
    check_reason_codes(codes, description)
}

/// The fault of a policy that was called with one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordFault {
    /// The record's index among those that were evaluated.
    pub index: usize,
    pub digest: Digest,
    pub fault: Fault,
}

impl fmt::Display for RecordFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record {}: {}", self.digest, self.fault)
    }
}

/// The result of [`evaluate_batch`].
#[derive(Clone, Debug)]
pub struct EvaluatedBatch {
    /// For each record: 0 if it is signed, *i* if it is refused for reason *i*, or [`POLICY_FAULT`]. An error does not
    /// depend on the batch, so this validator abstains.
    pub codes: Result<Vec<u16>, Fault>,
    /// The fault of the call with all records.
    pub batch_fault: Option<Fault>,
    /// The cause of each [`POLICY_FAULT`].
    pub record_faults: Vec<RecordFault>,
    pub fuel: u64,
    /// The lines of the calls that gave the codes.
    pub log: Vec<LogLine>,
}

/// Evaluates a batch. If the policy fails on the batch, it runs again on each record, and the records on which it fails
/// are refused.
pub fn evaluate_batch(policy: &dyn Policy, review: &Review<'_>) -> EvaluatedBatch {
    let Evaluation { result, fuel, log } = review_checked(policy, review);
    let batch_fault = result.as_ref().err().cloned();
    let mut evaluated = EvaluatedBatch { codes: result, batch_fault, record_faults: Vec::new(), fuel, log };
    let Some(fault) = evaluated.batch_fault.clone().filter(|fault| fault.kind.is_deterministic()) else {
        return evaluated;
    };

    if let [record] = review.records {
        evaluated.record_faults.push(RecordFault { index: 0, digest: record.digest, fault });
        return EvaluatedBatch { codes: Ok(Vec::from([POLICY_FAULT])), ..evaluated };
    }

    evaluated.log.clear();
    let mut codes = Vec::with_capacity(review.records.len());
    for (index, record) in review.records.iter().enumerate() {
        let alone = review_checked(policy, &Review { records: core::slice::from_ref(record), ..*review });
        evaluated.fuel += alone.fuel;
        evaluated.log.extend(alone.log);
        evaluated.log.truncate(MAX_LOG_LINES);

        match alone.result {
            Ok(code) => codes.extend(code),
            Err(fault) if fault.kind.is_deterministic() => {
                codes.push(POLICY_FAULT);
                evaluated.record_faults.push(RecordFault { index, digest: record.digest, fault });
            }
            Err(fault) => return EvaluatedBatch { codes: Err(fault), ..evaluated },
        }
    }
    EvaluatedBatch { codes: Ok(codes), ..evaluated }
}

/// Calls the policy once, and checks the shape of its answer.
pub(crate) fn review_checked(policy: &dyn Policy, review: &Review<'_>) -> Evaluation<Vec<u16>> {
    let mut run = policy.review(review);
    run.result = run.result.and_then(|codes| {
        check_verdicts(&codes, review.records.len(), policy.description())?;
        Ok(codes)
    });
    run
}

/// Converts a batch's codes to verdicts. `reasons`: the policy's texts. `None` if a code has no text.
pub fn verdicts(codes: &[u16], reasons: &[String]) -> Option<Vec<Verdict>> {
    let verdict = |code: &u16| match *code {
        0 => Some(Verdict::Signed),
        POLICY_FAULT => Some(Verdict::Refused(POLICY_FAULT_REASON.to_string())),
        code => reasons.get(usize::from(code) - 1).cloned().map(Verdict::Refused),
    };
    codes.iter().map(verdict).collect()
}

/// The bodies of [`sample`].
const SAMPLE: [&[u8]; 5] = [
    b"",
    b"{\"temperature\":21}",
    b"a line of text",
    &[0, 1, 2, 0xff, 0xfe],
    &[b'x'; crate::base::limits::RECORD_BODY],
];

/// A small batch on which every signing policy runs before it may be staged. The bodies are empty, JSON, text, binary
/// data, and as long as the limit allows.
pub fn sample() -> (BatchContext, Vec<ReviewedRecord<'static>>) {
    let context = BatchContext { batch: 7, round: 100, ordered_ms: 1_767_225_600_000, set_size: 4 };
    let record = |(at, body): (usize, &'static &'static [u8])| ReviewedRecord {
        sequence: 1_000 + at as u64,
        author: NodeId(Digest::of(&[at as u8 % 2]).0),
        digest: Digest::of(body),
        expires_ms: context.ordered_ms + 60_000,
        body,
        facts: Some(AuthorFacts::sample(at as u64)),
    };
    (context, SAMPLE.iter().enumerate().map(record).collect())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::model::policies::{Call, FaultKind, Judgement, Reward};

    /// Refuses bodies that begin with `-`, and fails with the given fault on those that begin with `!`.
    pub struct Picky(pub Description, pub FaultKind);

    impl Policy for Picky {
        fn description(&self) -> &Description {
            &self.0
        }
        fn reward(&self, _: &Call<'_>) -> Evaluation<Reward> {
            unreachable!()
        }
        fn judge(&self, _: &Call<'_>) -> Evaluation<Judgement> {
            unreachable!()
        }
        fn review(&self, review: &Review<'_>) -> Evaluation<Vec<u16>> {
            let codes = review.records.iter().map(|record| match record.body {
                [b'!', ..] => Err(Fault::new(self.1, "a body with !")),
                [b'?', ..] => Ok(9),
                [b'-', ..] => Ok(1),
                _ => Ok(0),
            });
            let log = vec![LogLine { level: 2, message: review.records.len().to_string() }];
            Evaluation { fuel: 10, log, ..Evaluation::native(codes.collect()) }
        }
    }

    fn evaluated(bodies: &[&str], kind: FaultKind) -> (Result<Vec<u16>, FaultKind>, u64) {
        let policy = Picky(Description { reasons: vec!["negative".into()], ..Description::default() }, kind);
        let (context, sample) = sample();
        let records: Vec<_> = bodies.iter().map(|body| ReviewedRecord { body: body.as_bytes(), ..sample[0] }).collect();
        let evaluated = evaluate_batch(&policy, &Review { config: "{}", context, records: &records });
        (evaluated.codes.map_err(|fault| fault.kind), evaluated.fuel)
    }

    #[test]
    fn only_records_on_which_the_policy_fails_are_refused() {
        let trap = FaultKind::Trap;
        assert_eq!(evaluated(&["a", "-b"], trap), (Ok(vec![0, 1]), 10));
        assert_eq!(evaluated(&["a", "!", "-b"], trap), (Ok(vec![0, POLICY_FAULT, 1]), 40));
        assert_eq!(evaluated(&["!"], trap), (Ok(vec![POLICY_FAULT]), 10));
        // An unknown code is a fault of the policy as well.
        assert_eq!(evaluated(&["a", "?"], trap), (Ok(vec![0, POLICY_FAULT]), 30));
        assert_eq!(evaluated(&[], trap), (Ok(vec![]), 10));
    }

    #[test]
    fn each_fault_names_its_record_and_the_log_is_that_of_the_deciding_calls() {
        let (context, mut records) = sample();
        records[3].body = b"!";
        let policy = Picky(Description::default(), FaultKind::Trap);
        let evaluated = evaluate_batch(&policy, &Review { config: "{}", context, records: &records });

        let faults: Vec<String> = evaluated.record_faults.iter().map(ToString::to_string).collect();
        assert_eq!(faults, [format!("record {}: trap: a body with !", records[3].digest)]);
        assert_eq!(evaluated.log, vec![LogLine { level: 2, message: "1".into() }; 5]);
    }

    #[test]
    fn faults_of_the_machine_give_no_verdict() {
        for kind in [FaultKind::Deadline, FaultKind::NotPrepared] {
            assert_eq!(evaluated(&["a", "!"], kind).0, Err(kind));
        }
    }

    #[test]
    fn codes_get_the_texts_of_the_policy() {
        let reasons = ["too long".to_string()];
        let refused = |text: &str| Verdict::Refused(text.into());
        assert_eq!(
            verdicts(&[0, 1, POLICY_FAULT], &reasons),
            Some(vec![Verdict::Signed, refused("too long"), refused("policy_fault")])
        );
        assert_eq!(verdicts(&[2], &reasons), None);
    }
}
