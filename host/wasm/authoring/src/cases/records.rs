//! Cases with records: compares the verdict on each record of a batch with the expected one. The policy is called as on
//! a validator: if it fails with the whole batch, it evaluates each record alone.

use std::collections::BTreeMap;

use kernel::base::limits::{FORWARD_RECORDS, RECORD_BODY};
use kernel::model::policies::{Fault, LogLine, Policy};
use kernel::model::records::review::{evaluate_batch, verdicts};
use kernel::model::records::{AuthorFacts, BatchContext, Review, ReviewedRecord, Usage, Verdict};
use kernel::{Digest, NodeId, Standing};
use policy::samples::NOW_MS;

use super::file::{self, BatchKeys, Expect, RecordRow, body_bytes, unhex};
use super::invalid::InvalidValue;
use super::{Case, CaseError, CaseResult, messages, row_label};

/// Valid values of `expect.verdict`.
const VERDICTS: [&str; 2] = ["sign", "refuse"];
/// Default time from ordering to expiry of a record, ms.
const EXPIRES_MS: u64 = 60_000;

impl Case {
    pub(super) fn check_records(&self) -> Result<(), CaseError> {
        let keys = &self.keys;
        if self.records().is_empty() || self.records().len() > FORWARD_RECORDS {
            return Err(
                self.error(format!("`records` must have 1 to {FORWARD_RECORDS} rows, one for each record of a batch"))
            );
        }
        if keys.slot.as_deref().is_some_and(|slot| slot != "signing") {
            return Err(
                self.error("`records` are only for the slot signing; for other slots use `rounds` or `members`")
            );
        }
        if self.is_call() || !keys.rounds.is_empty() {
            return Err(self.error("a case has only one of `records`, `rounds` and `members`"));
        }
        if keys.start != file::Start::default() || keys.interval_ms.is_some() || keys.round.is_some() {
            let message = "`start`, `interval_ms` and `round` are only for members; with `records`, use `batch`";
            return Err(self.error(message));
        }

        let mut authors = Authors::default();
        for spanned in self.records() {
            let wrong = |invalid: InvalidValue| self.error_at(spanned.span().start, invalid.to_string());
            let body = body(spanned.get_ref()).map_err(wrong)?;
            authors.next(spanned.get_ref(), &body).map_err(wrong)?;
            key_or_name("digest", &spanned.get_ref().digest).map_err(wrong)?;
        }
        Ok(())
    }

    pub(super) fn check_records_expect(&self) -> Result<(), CaseError> {
        let expect = &self.keys.expect;
        let of_records = Expect {
            verdict: expect.verdict.clone(),
            reason: expect.reason.clone(),
            fault: expect.fault.clone(),
            ..Expect::default()
        };
        if *expect != of_records {
            return Err(self.error("`expect`: for records use only verdict, reason and fault"));
        }

        match expect.verdict.iter().flatten().find(|verdict| !VERDICTS.contains(&verdict.as_str())) {
            Some(other) => Err(self.error(file::unknown_word_text(other, "verdict", &VERDICTS))),
            None => Ok(()),
        }
    }

    pub(super) fn run_records(&self, config: &str, policy: &dyn Policy) -> CaseResult {
        let context = context(self.keys.batch.as_ref());
        let bodies: Vec<Vec<u8>> = self.records().iter().map(|row| body(row.get_ref()).unwrap_or_default()).collect();
        let rows = self.records().iter().zip(&bodies).enumerate();
        let mut authors = Authors::default();
        let records: Vec<ReviewedRecord<'_>> =
            rows.map(|(at, (row, body))| record_input(at, row.get_ref(), body, &context, &mut authors)).collect();

        let batch = Review { config, context, records: &records };
        let BatchEvaluation { faults, log, fuel, codes } = BatchEvaluation::of(policy, &batch);

        let mut differences: Vec<String> = Vec::new();
        match &codes {
            Ok(codes) => {
                differences.extend(self.batch_fault_differences(&faults));
                let actual =
                    verdicts(codes, &policy.description().reasons).expect("`evaluate_batch` has checked the codes");
                differences.extend(self.record_differences(&actual));
            }
            Err(fault) => differences.push(format!("a validator would abstain: {fault}")),
        }

        CaseResult {
            name: self.name().into(),
            differences,
            faults: faults.iter().map(|(input, fault)| format!("{input}: {fault}")).collect(),
            log: messages(log),
            omitted_log_lines: 0,
            fuel: Some(fuel),
            // The search for the smallest failed call supports members only.
            failed_call: None,
        }
    }

    fn record_differences(&self, actual: &[Verdict]) -> Vec<String> {
        let expect = &self.keys.expect;
        let mut out = Vec::new();
        for (at, (row, verdict)) in self.records().iter().zip(actual).enumerate() {
            let label = row_label("record", at, &row.get_ref().name);
            let (word, reason) = match verdict {
                Verdict::Signed => ("sign", ""),
                Verdict::Refused(reason) => ("refuse", reason.as_str()),
            };

            if let Some(expected) =
                expect.verdict.as_ref().and_then(|all| all.get(at)).filter(|expected| *expected != word)
            {
                let why = if reason.is_empty() { String::new() } else { format!(": \"{reason}\"") };
                out.push(format!("{label}: verdict should be {expected}, but is {word}{why}"));
            }
            if let Some(expected) =
                expect.reason.as_ref().and_then(|all| all.get(at)).filter(|expected| *expected != reason)
            {
                out.push(format!("{label}: reason should be \"{expected}\", but is \"{reason}\""));
            }
        }
        out
    }
}

/// A validator's evaluation of a batch.
struct BatchEvaluation {
    /// Faults of the policy, each with its input: the whole batch, or a single record.
    faults: Vec<(String, Fault)>,
    log: Vec<LogLine>,
    fuel: u64,
    /// A code for each record, or the fault because of which a validator abstains.
    codes: Result<Vec<u16>, Fault>,
}

impl BatchEvaluation {
    fn of(policy: &dyn Policy, batch: &Review<'_>) -> Self {
        let evaluated = evaluate_batch(policy, batch);
        let mut faults = Vec::from_iter(evaluated.batch_fault.map(|fault| ("the batch".to_owned(), fault)));
        for failed in evaluated.record_faults {
            faults.push((format!("record {} alone", failed.index + 1), failed.fault));
        }
        Self { faults, log: evaluated.log, fuel: evaluated.fuel, codes: evaluated.codes }
    }
}

fn context(keys: Option<&BatchKeys>) -> BatchContext {
    let keys = keys.cloned().unwrap_or_default();
    BatchContext {
        batch: keys.number.unwrap_or(1),
        round: keys.round.unwrap_or(1),
        ordered_ms: keys.ordered_ms.unwrap_or(NOW_MS),
        set_size: keys.set_size.unwrap_or(4),
    }
}

fn record_input<'a>(
    at: usize,
    row: &RecordRow,
    body: &'a [u8],
    context: &BatchContext,
    authors: &mut Authors,
) -> ReviewedRecord<'a> {
    let author = key_or_name("author", &row.author).unwrap_or_default();
    // The digest of a real record also covers its header, which a case does not contain. Here the digests only have to
    // differ from each other.
    let default_digest = || Digest::of(&[&author, body, &(at as u64).to_le_bytes()].concat()).0;
    let digest =
        if row.digest.is_empty() { default_digest() } else { key_or_name("digest", &row.digest).unwrap_or_default() };

    ReviewedRecord {
        sequence: row.sequence.unwrap_or(at as u64 + 1),
        author: NodeId(author),
        digest: Digest(digest),
        expires_ms: row.expires_ms.unwrap_or(context.ordered_ms.saturating_add(EXPIRES_MS)),
        body,
        facts: authors.next(row, body).ok(),
    }
}

/// The facts that each author's next row starts from.
#[derive(Default)]
struct Authors(BTreeMap<[u8; 32], AuthorFacts>);

impl Authors {
    /// Returns the facts of a row, and counts its record.
    fn next(&mut self, row: &RecordRow, body: &[u8]) -> Result<AuthorFacts, InvalidValue> {
        let known = self.0.entry(key_or_name("author", &row.author)?).or_default();
        known.is_member = row.is_member.unwrap_or(known.is_member);
        known.is_owner = row.is_owner.unwrap_or(known.is_owner);
        known.standing = match (&row.standing, known.is_stranger()) {
            (None, true) => None,
            (None, false) => Some(known.standing.unwrap_or_default()),
            (Some(_), true) => return Err(InvalidValue::StandingOfStranger),
            (Some(word), false) => Some(Standing::parse(word).ok_or_else(|| InvalidValue::UnknownWord {
                word: word.clone(),
                what: "standing",
                known: Standing::ALL.map(Standing::name).into(),
            })?),
        };

        let today = Usage {
            records: row.records_today.unwrap_or(known.today.records),
            bytes: row.bytes_today.unwrap_or(known.today.bytes),
        };
        known.today = today.plus(Usage::of_body(body));
        Ok(AuthorFacts { today, ..*known })
    }
}

/// The record's body in bytes.
fn body(row: &RecordRow) -> Result<Vec<u8>, InvalidValue> {
    if row.body.is_none() && row.hex.is_none() {
        return Err(InvalidValue::NoBody);
    }
    body_bytes(row.body.as_deref(), row.hex.as_deref(), row.times, RECORD_BODY)
}

/// 32 bytes: decoded from 64 hex digits, or derived from a name. Only `author` can be a name.
fn key_or_name(key: &'static str, text: &str) -> Result<[u8; 32], InvalidValue> {
    match unhex(text).filter(|bytes| bytes.len() == 32).and_then(|bytes| bytes.try_into().ok()) {
        Some(bytes) => Ok(bytes),
        None if key == "author" || text.is_empty() => Ok(Digest::of(text.as_bytes()).0),
        None => Err(InvalidValue::NotDigest { key, text: text.into() }),
    }
}
