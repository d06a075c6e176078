//! Finds two different records with one sequence number. Both have a quorum, so they prove that one is forged.
//!
//! A file can have any size. Its records are therefore spread over parts by their numbers, and compared part by part.

use std::collections::BTreeMap;

use api::records::RecordView;
use kernel::Genesis;

use super::spool::Spool;
use crate::failure::Failure;

/// A hundred million records give parts of about 100 MB.
const PARTS: u64 = 128;
/// Most conflicts that the failure names.
const NAMED: usize = 10;

#[derive(Default)]
pub(super) struct RecordNumbers {
    /// Each line has a genesis and a sequence number, a tab, and the record's digest and verdict.
    parts: BTreeMap<u64, Spool>,
}

#[derive(Default)]
struct Conflicts {
    count: u64,
    lines: Vec<String>,
}

impl RecordNumbers {
    pub(super) fn add(&mut self, genesis: Genesis, record: &RecordView) -> Result<(), Failure> {
        let RecordView { sequence, digest, state, .. } = record;
        let part = self.parts.entry(sequence % PARTS).or_insert_with(|| Spool::new("\n"));
        part.push(&format!("{sequence} of {genesis}\t{digest} ({state})"))
    }

    pub(super) fn check(self) -> Result<(), Failure> {
        let mut conflicts = Conflicts::default();
        for part in self.parts.into_values() {
            let mut text = String::new();
            part.write_to(|piece| {
                text.push_str(piece);
                Ok(())
            })?;
            conflicts.find_in(&text);
        }
        if conflicts.count == 0 { Ok(()) } else { Err(conflicts.failure()) }
    }
}

impl Conflicts {
    fn find_in(&mut self, part: &str) {
        let mut records: Vec<(&str, &str)> = part.lines().filter_map(|line| line.split_once('\t')).collect();
        records.sort_unstable();
        records.dedup();

        for same_number in records.chunk_by(|one, next| one.0 == next.0) {
            let [(number, one), (_, other), ..] = same_number else { continue };
            self.count += 1;
            if self.lines.len() < NAMED {
                self.lines.push(format!("sequence {number}: {one} and {other}"));
            }
        }
    }

    fn failure(mut self) -> Failure {
        if self.count > NAMED as u64 {
            self.lines.push(format!("and {} more", self.count - NAMED as u64));
        }

        let message =
            format!("INVALID: different records have one number, so one is forged\n  {}", self.lines.join("\n  "));
        let hint =
            "trust neither, and give this file to the cluster's operator; verify each alone to see who has signed it";
        Failure::new(message, hint).with("cause", "conflict").with("conflicts", self.count)
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::records::Verdict;

    use super::super::tests::sample_at;
    use super::*;

    #[test]
    fn a_conflict_is_found_among_many_repeats_but_not_across_incarnations() {
        let (sample, _) = sample_at(Verdict::Signed, 0, 1);
        let check = |last_genesis| {
            let mut numbers = RecordNumbers::default();
            let mut record = sample.clone();
            for sequence in (1..=40_000).chain(1..=40_000) {
                record.sequence = sequence;
                numbers.add(Genesis([1; 16]), &record).unwrap();
            }

            let other = RecordView { sequence: 5, digest: "sha256:other".into(), ..record };
            numbers.add(Genesis([last_genesis; 16]), &other).unwrap();
            numbers.check()
        };

        check(2).unwrap();
        let message = check(1).unwrap_err().message;
        assert!(
            message.contains("sequence 5 ") && message.contains(&sample.digest) && message.contains("sha256:other")
        );
    }
}
