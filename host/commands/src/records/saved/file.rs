//! The one reader of `verify` and `record import`. It continues past bad entries, and remembers their lines.

use std::io::Read;
use std::ops::RangeInclusive;
use std::path::Path;

use api::records::{RecordView, Submitted};
use kernel::base::plain;
use serde_json::{Value, json};

use super::entries::{Entries, Entry};
use crate::client::printable;
use crate::failure::Failure;
use crate::files::{self, read_failure};
use crate::text::pluralize;

/// A pipe or device may never end, so it is given up after this many bytes without an entry.
const SKIPPED_PIPE_BYTES: u64 = 64 << 20;
/// Further faults are only counted.
const LISTED_FAULTS: usize = 100;

pub struct SavedFile {
    /// The file's name in messages.
    pub name: String,
    /// Says which file the command expects.
    hint: &'static str,
    entries: Entries<Box<dyn Read + Send>>,
    /// The lines of the latest entry.
    lines: RangeInclusive<u64>,
    faults: Vec<(RangeInclusive<u64>, Failure)>,
    unlisted_faults: u64,
}

impl SavedFile {
    /// `-` is standard input.
    pub fn open(path: &Path, hint: &'static str) -> Result<Self, Failure> {
        let name = files::input_name(path);
        let file = files::open(path).map_err(|error| read_failure(&error, "the file", hint).at(&name))?;
        let is_file = file.metadata().is_ok_and(|file| file.is_file());
        Ok(Self::of_source(name, Box::new(file), is_file, hint))
    }

    /// `is_file` is false for a pipe or a device.
    pub fn of_source(name: String, source: Box<dyn Read + Send>, is_file: bool, hint: &'static str) -> Self {
        let max_skipped = if is_file { u64::MAX } else { SKIPPED_PIPE_BYTES };
        let entries = Entries::new(source, max_skipped);
        Self { name, hint, entries, lines: 1..=1, faults: Vec::new(), unlisted_faults: 0 }
    }

    /// The next intact entry; `None` at the end. Fails only if the rest of the file cannot be read.
    pub fn next_value(&mut self) -> Result<Option<Value>, Failure> {
        loop {
            let entry = self.entries.next_entry();
            let entry = entry.map_err(|error| read_failure(&error, "the file", self.hint).at(&self.name))?;
            let Some(Entry { lines, value }) = entry else { return Ok(None) };

            self.lines = lines;
            match value {
                Ok(value) => return Ok(Some(value)),
                Err(damage) => self.reject(Failure::new(damage.to_string(), self.hint)),
            }
        }
    }

    /// The line on which the latest entry begins.
    pub const fn line(&self) -> u64 {
        *self.lines.start()
    }

    /// Notes a fault of the latest entry.
    pub fn reject(&mut self, why: Failure) {
        if let Some((lines, last)) = self.faults.last_mut()
            && *last == why
            && lines.end() + 1 >= *self.lines.start()
        {
            *lines = *lines.start()..=*self.lines.end();
        } else if self.faults.len() < LISTED_FAULTS {
            self.faults.push((self.lines.clone(), why));
        } else {
            self.unlisted_faults += 1;
        }
    }

    pub fn first_fault(&self) -> Option<&Failure> {
        self.faults.first().map(|(_, why)| why)
    }

    /// One line of text for each fault.
    pub fn fault_lines(&self) -> Vec<String> {
        let mut texts = Vec::new();
        for (lines, why) in &self.faults {
            let noun = if lines.start() == lines.end() { "line" } else { "lines" };
            texts.push(format!(
                "{noun} {}: {}",
                super::ranges::range_text(lines),
                plain::line(&printable(&why.message))
            ));
        }

        if self.unlisted_faults > 0 {
            texts.push(format!("and {}", pluralize(&self.unlisted_faults, "more bad entry", "more bad entries")));
        }
        texts
    }

    /// Adds the faults to a failure, for programs.
    pub fn with_faults(&self, failure: Failure) -> Failure {
        let rows = self.faults.iter().map(
            |(lines, why)| json!({ "first": lines.start(), "last": lines.end(), "detail": printable(&why.message) }),
        );
        failure.with("bad_lines", rows.collect::<Value>()).with("unlisted_bad_entries", self.unlisted_faults)
    }

    /// An empty file must not count as a success.
    pub fn no_records(&self) -> Failure {
        Failure::new(format!("{}: the file has no records", self.name), self.hint)
    }
}

/// A record, a receipt, or a line of `record watch`.
pub struct SavedRecord {
    pub record: RecordView,
    /// Only the lines of `record watch` have one.
    pub place: Option<String>,
}

impl SavedRecord {
    pub fn parse(mut value: Value) -> Result<Self, String> {
        let place = value.get("place").and_then(Value::as_str).map(str::to_owned);
        if let Some(inner) = value.get_mut("record") {
            value = inner.take();
        }

        let no_record = |error| format!("this is not a record: {error}");
        let record = if value.get("expires_ms").is_some() {
            receipt_as_record(serde_json::from_value(value).map_err(no_record)?)?
        } else {
            serde_json::from_value(value).map_err(no_record)?
        };
        Ok(Self { record, place })
    }
}

fn receipt_as_record(receipt: Submitted) -> Result<RecordView, String> {
    let Submitted { digest, sequence, state, certificate, author, header, signature, ordered_ms, .. } = receipt;
    let Some((author, ordered_ms)) = author.zip(ordered_ms) else {
        let why = if certificate.is_some() { "is from a release before 0.10.0" } else { "is not sealed" };
        return Err(format!("this receipt {why}; get the record by its digest"));
    };

    Ok(RecordView {
        digest,
        author,
        sequence,
        state,
        batch: None,
        unsealed_reason: None,
        ordered_ms,
        header,
        body: None,
        signature,
        certificate,
    })
}
