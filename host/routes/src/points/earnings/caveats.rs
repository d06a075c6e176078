//! Tells clients how far they can rely on the sums of periods.

use std::collections::{BTreeMap, BTreeSet};

use api::points::SumStatus;
use api::text::format_utc;
use store::Caveat;

/// The status of a period with these caveats.
pub fn status(caveats: &BTreeSet<Caveat>) -> SumStatus {
    caveats.iter().copied().map(status_of_caveat).max().unwrap_or_default()
}

fn status_of_caveat(caveat: Caveat) -> SumStatus {
    match caveat {
        Caveat::Open => SumStatus::Open,
        Caveat::DividedSum | Caveat::DividedByOwner | Caveat::Rewound => SumStatus::Approximate,
        Caveat::Deleted { .. } | Caveat::Restored { .. } => SumStatus::Incomplete,
    }
}

/// One note for each caveat, with the names of the periods that have it. An open period needs none.
pub fn notes<'a>(periods: impl IntoIterator<Item = (&'a str, &'a BTreeSet<Caveat>)>) -> Vec<String> {
    let mut names = BTreeMap::<Caveat, Vec<&str>>::new();
    for (name, caveats) in periods {
        for caveat in caveats {
            names.entry(*caveat).or_default().push(name);
        }
    }
    names.into_iter().filter_map(|(caveat, names)| note(caveat, &names)).collect()
}

fn note(caveat: Caveat, names: &[&str]) -> Option<String> {
    let subject = match names {
        [] => return None,
        [name] => format!("The sum of {name} is"),
        [first, last] => format!("The sums of {first} and {last} are"),
        [first, .., last] => format!("The sums of {} periods from {first} to {last} are", names.len()),
    };

    Some(match caveat {
        Caveat::Open => return None,
        Caveat::DividedSum => format!(
            "{subject} approximate: history has only the total of the rounds around a start or end. Whole days in UTC \
             are exact."
        ),
        Caveat::DividedByOwner => {
            format!("{subject} approximate: history has only the total of the rounds around a change of owner.")
        }
        Caveat::Rewound => {
            format!("{subject} approximate: the cluster's time was set back, and points with later dates count here.")
        }
        Caveat::Deleted { until_ms } => {
            format!("{subject} incomplete: history before {} is deleted.", format_utc(until_ms))
        }
        Caveat::Restored { from_ms, to_ms } => format!(
            "{subject} incomplete: a backup of {} was restored at {}, and the rounds in between are lost. \
             Points that the restore recovered count as compensations at its time.",
            format_utc(from_ms),
            format_utc(to_ms)
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_caveat_has_one_note_and_the_worst_one_gives_the_status() {
        let restored = Caveat::Restored { from_ms: 0, to_ms: 60_000 };
        let periods = [
            ("May", BTreeSet::from([restored, Caveat::DividedSum])),
            ("June", BTreeSet::from([Caveat::DividedSum])),
            ("July", BTreeSet::new()),
            ("August", BTreeSet::from([Caveat::Open])),
        ];

        let statuses = periods.each_ref().map(|(_, caveats)| status(caveats).name());
        assert_eq!(statuses, ["incomplete", "approximate", "exact", "open"]);

        let notes = notes(periods.iter().map(|(name, caveats)| (*name, caveats)));
        assert_eq!(notes.len(), 2);
        assert!(notes[0].starts_with("The sums of May and June are approximate: "), "{notes:?}");
        assert!(notes[1].starts_with("The sum of May is incomplete: a backup of 1970-01-01 00:00:00Z"), "{notes:?}");
    }
}
