//! What `verify` says about the valid records of a file: their number, time, authors, range and gaps.

use api::directory::Directory;
use api::json::to_json;
use api::kinds::RecordState;
use api::records::{RecordRange, RecordView};
use kernel::Genesis;
use kernel::model::records::{RecordSet, SetId};
use serde_json::Value;

use super::authors::{AuthorCounts, proven_author};
use super::reliance::Reliance;
use crate::records::record::{reason_of, signers, signers_label};
use crate::records::saved::file::SavedRecord;
use crate::records::saved::ranges::{sequences_text, span};
use crate::text::{pluralize, time};

/// Limits the memory for a file with very many gaps, such as the records of one author.
const MAX_RANGES: usize = 20_000;
const NO_TIME: &str = "the field `times` is missing, as if a release before 0.10.0 had sealed or stored";

/// What the certificate of a valid record proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProvenFacts {
    pub genesis: Genesis,
    pub set_version: u64,
    /// The time by which a quorum had seen the record, if it proves one.
    pub seen_by_ms: Option<u64>,
}

pub(super) struct Summary<'a> {
    keys: &'a Directory,
    reliance: Reliance,
    /// A record counts as often as the file has it.
    pub count: u64,
    /// The part of `count` that the validators have refused.
    pub refused: u64,
    /// The reason of the last refusal.
    pub refusal: String,
    first: Option<RecordView>,
    authors: AuthorCounts,
    timed: u64,
    seen_by_ms: Option<u64>,
    present: RecordSet,
    /// If so, `present` includes gaps.
    has_too_many_gaps: bool,
    /// Whether the records come from `record watch`, and may be meant as a backup.
    is_export: bool,
}

impl<'a> Summary<'a> {
    pub(super) fn new(keys: &'a Directory) -> Self {
        Self {
            keys,
            reliance: Reliance::default(),
            count: 0,
            refused: 0,
            refusal: String::new(),
            first: None,
            authors: AuthorCounts::default(),
            timed: 0,
            seen_by_ms: None,
            present: RecordSet::default(),
            has_too_many_gaps: false,
            is_export: false,
        }
    }

    /// Whether a sequence number may have occurred twice.
    pub(super) fn may_repeat(&self) -> bool {
        self.has_too_many_gaps || self.count > self.present.len()
    }

    /// Whether the record is known to have occurred before.
    pub(super) fn has(&self, genesis: Genesis, sequence: u64) -> bool {
        !self.has_too_many_gaps && self.present.contains(genesis, sequence)
    }

    pub(super) fn add(&mut self, saved: SavedRecord, facts: ProvenFacts) {
        self.count += 1;
        self.reliance.add(SetId { genesis: facts.genesis, version: facts.set_version });
        if saved.record.state != RecordState::Signed {
            self.refused += 1;
            self.refusal = reason_of(saved.record.certificate.as_ref()).into();
        }
        self.authors.add(&saved.record);
        self.timed += u64::from(facts.seen_by_ms.is_some());
        self.seen_by_ms = self.seen_by_ms.max(facts.seen_by_ms);
        self.is_export |= saved.place.is_some();

        self.present.insert(facts.genesis, saved.record.sequence..=saved.record.sequence);
        if self.present.ranges().len() > MAX_RANGES {
            self.present = span(&self.present);
            self.has_too_many_gaps = true;
        }
        self.first.get_or_insert(saved.record);
    }

    fn gaps(&self) -> Option<RecordSet> {
        if self.has_too_many_gaps { None } else { Some(span(&self.present).without(&self.present)) }
    }

    /// An export that was cut off between two lines has no gap. Only the keys show what it lacks.
    fn sealed_outside(&self) -> RecordSet {
        let sealed = RecordRange::to_set(&self.keys.validators.sealed);
        if self.is_export { sealed.without(&span(&self.present)) } else { RecordSet::default() }
    }

    /// The fields for programs. `gaps` is null if they are too many.
    pub(super) fn fields(&self) -> [(&'static str, Value); 6] {
        [
            ("signed", (self.count - self.refused).into()),
            ("refused", self.refused.into()),
            ("ranges", to_json(&RecordRange::all_of(&span(&self.present)))),
            ("gaps", to_json(&self.gaps().as_ref().map(RecordRange::all_of))),
            ("sealed_outside", to_json(&RecordRange::all_of(&self.sealed_outside()))),
            ("earlier_sets", self.reliance.to_json(self.keys)),
        ]
    }

    pub(super) fn text(&self) -> String {
        // The text has whole seconds, and must not claim an earlier time than the signatures prove.
        let seen = self.seen_by_ms.map(|ms| time(ms.saturating_add(999)));
        let mut lines = match &self.first {
            Some(record) if self.count == 1 => record_lines(record, seen),
            Some(_) | None => self.count_lines(seen),
        };

        lines.extend(self.reliance.lines(self.keys, "record", "records"));
        if self.count > 1 || self.is_export {
            lines.extend(self.range_lines());
        }
        lines.join("\n") + "\n"
    }

    fn count_lines(&self, seen: Option<String>) -> Vec<String> {
        let records = pluralize(&self.count, "record", "records");
        let mut lines =
            vec![format!("valid: {records}, {} signed and {} refused", self.count - self.refused, self.refused)];
        if let Some(seen) = seen {
            lines.push(format!("a quorum had seen {} of them by {seen}", self.timed));
        }
        if self.timed < self.count {
            let untimed = pluralize(&(self.count - self.timed), "record proves", "records prove");
            lines.push(format!("{untimed} no time: {NO_TIME} them"));
        }
        lines.extend(self.authors.lines());
        lines
    }

    pub(super) fn range_lines(&self) -> Vec<String> {
        let outside = self.sealed_outside();
        let all = span(&self.present).union(&outside);
        let counted =
            |set: &RecordSet| format!("{} ({})", sequences_text(set, &all), pluralize(&set.len(), "record", "records"));

        let mut lines = vec![format!("sequences: {}", sequences_text(&span(&self.present), &all))];
        lines.push(match self.gaps() {
            Some(gaps) if gaps.is_empty() => "gaps: none".into(),
            Some(gaps) => format!("gaps: {}", counted(&gaps)),
            None => format!("gaps: not listed, because the records come in more than {MAX_RANGES} separate ranges"),
        });

        if !outside.is_empty() {
            lines.push(format!("also sealed, but not in the file: {}", counted(&outside)));
        }
        if !self.has_too_many_gaps && self.count > self.present.len() {
            lines.push(format!("repeated: {}", pluralize(&(self.count - self.present.len()), "record", "records")));
        }
        lines
    }
}

fn record_lines(record: &RecordView, seen: Option<String>) -> Vec<String> {
    let certificate = record.certificate.as_ref().expect("a valid record has a certificate");
    let signers = signers(certificate);
    let mut lines = vec![format!("valid: {} by {signers}, sequence {}", record.state, record.sequence)];
    lines.push(match seen {
        Some(seen) => format!("a quorum had seen it by {seen}"),
        None => format!("it proves no time: {NO_TIME} it"),
    });
    lines.push(match proven_author(record) {
        Some(author) => format!("author {author}"),
        None => "without the body, it proves the refusal of this digest, but not the author".into(),
    });

    let label = signers_label(&record.state);
    lines.extend(certificate.signatures.iter().map(|signature| format!("{label} {}", signature.validator)));
    lines
}
