//! Names sets of records in texts.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use kernel::Genesis;
use kernel::model::records::RecordSet;

use crate::text::short;

/// A text names at most this many ranges; JSON has all.
const LISTED_RANGES: usize = 20;

pub fn range_text(range: &RangeInclusive<u64>) -> String {
    if range.start() == range.end() {
        range.start().to_string()
    } else {
        format!("{} to {}", range.start(), range.end())
    }
}

pub fn incarnations(records: &RecordSet) -> BTreeSet<Genesis> {
    records.ranges().map(|(genesis, _)| genesis).collect()
}

/// Such as `1 to 5, 9`. Each incarnation counts from 1, so they are named if the two sets together have several.
pub fn sequences_text(records: &RecordSet, among: &RecordSet) -> String {
    let has_several = incarnations(records).union(&incarnations(among)).count() > 1;
    let listed: Vec<_> = records.ranges().take(LISTED_RANGES).collect();

    let mut parts = Vec::new();
    for ranges in listed.chunk_by(|(one, _), (next, _)| one == next) {
        let mut part = ranges.iter().map(|(_, range)| range_text(range)).collect::<Vec<_>>().join(", ");
        if has_several && let Some((genesis, _)) = ranges.first() {
            part.push_str(&format!(" of incarnation {}", short(&genesis.to_string())));
        }
        parts.push(part);
    }

    if records.ranges().len() > listed.len() {
        parts.push(format!("--json lists all {} ranges", records.ranges().len()));
    }
    parts.join("; ")
}

/// The range from the first to the last record of each incarnation.
pub fn span(records: &RecordSet) -> RecordSet {
    let mut span = records.clone();
    for ((genesis, one), (next_genesis, next)) in records.ranges().zip(records.ranges().skip(1)) {
        if genesis == next_genesis {
            span.insert(genesis, *one.end()..=*next.start());
        }
    }
    span
}
