//! Counts the copies of sealed records from the validators' reports.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use super::*;
use crate::LogIndex;
use crate::model::records::{RecordSet, SetId};
use crate::rules::records::copies::{Copies, Holdings, StorageReport, ValidatorCounts};

const NONE: RangeInclusive<u64> = RangeInclusive::new(1, 0);

fn set(sequences: RangeInclusive<u64>) -> RecordSet {
    RecordSet::of(cluster().genesis, sequences)
}

/// Validators 1 to 4, which have all connected, and six records that the first three have sealed.
fn sealed_world() -> World {
    let mut world = world(4, Settings::default());
    world.state.records.for_test().validators.set.iter_mut().for_each(|validator| validator.has_connected = true);
    let validators = RowWrite::Validators(Box::new(world.state.records.validators.clone()));
    world.restore([validators]);
    order_bodies(&mut world, &["a", "b", "c", "d", "e", "f"]);
    seal(&mut world, 1, &[0; 6], &[1, 2, 3]).unwrap();
    world
}

/// The report of a connected validator that has seen all seals.
fn report(stored: RangeInclusive<u64>, deleted: RangeInclusive<u64>) -> StorageReport {
    let holdings = Holdings { stored: set(stored), deleted: set(deleted), as_of: LogIndex(u64::MAX), withdrawn: None };
    StorageReport { holdings, is_connected: true, ..StorageReport::default() }
}

fn stores(stored: RangeInclusive<u64>) -> StorageReport {
    report(stored, NONE)
}

/// The reports are those of the first validators.
fn count(world: &World, reports: &[StorageReport]) -> Copies {
    let reports: BTreeMap<_, _> = (1..).map(|number| id(&key(number))).zip(reports.iter().cloned()).collect();
    Copies::count(&world.state, &reports, world.now_ms)
}

#[test]
fn records_are_scarce_below_a_quorum_of_copies_and_lost_without_any() {
    let copies = count(&sealed_world(), &[stores(1..=5), stores(1..=4), stores(1..=2), stores(NONE)]);
    assert_eq!((copies.sealed(), copies.wanted(), copies.scarce(), copies.lost()), (6, 3, set(3..=5), set(6..=6)));
    assert_eq!(copies.counts_of(&id(&key(3))), Some(ValidatorCounts { stored: 2, missing: 4 }));
    assert_eq!([1, 2, 4].map(|number| copies.last_copies(&id(&key(number)))), [set(5..=5), set(NONE), set(NONE)]);
}

/// The report of a validator that keeps the first records for a withdrawn set, and stores the rest up to 6.
fn withholds(last: u64) -> StorageReport {
    let mut report = stores(last + 1..=6);
    report.holdings.withdrawn = Some(set(1..=last));
    report
}

#[test]
fn the_records_of_a_withdrawn_set_are_given_up_even_if_some_validators_cannot_tell() {
    let mut world = sealed_world();
    add_validator(&mut world, 5).unwrap();
    let absent = StorageReport { is_connected: false, ..withholds(0) };
    let reports = [withholds(2), stores(1..=6), absent, withholds(2), stores(3..=6)];
    assert!(count(&world, &reports).facts().past.given_up.is_empty(), "no set is withdrawn yet");

    world.operate("", Operation::WithdrawSets(vec![SetId { genesis: cluster().genesis, version: 4 }])).reply.unwrap();
    let copies = count(&world, &reports);
    assert_eq!((copies.facts().past.given_up, copies.lost(), copies.scarce()), (set(1..=2), set(NONE), set(NONE)));
    assert_eq!(copies.counts_of(&id(&key(5))), Some(ValidatorCounts { stored: 4, missing: 0 }));

    // One validator's word does not outweigh the copies of the others.
    assert!(count(&world, &[withholds(2), stores(1..=6)]).facts().past.given_up.is_empty());

    // Another validator has valid records with these numbers, so those of the first one are forged.
    let copies = count(&world, &[withholds(2), withholds(0)]);
    assert!(copies.facts().past.given_up.is_empty());
    assert_eq!(copies.counts_of(&id(&key(1))), Some(ValidatorCounts { stored: 4, missing: 2 }));
}

#[test]
fn only_a_connected_validator_replaces_the_last_copy() {
    let dead = StorageReport { is_connected: false, ..stores(1..=6) };
    let copies = count(&sealed_world(), &[stores(1..=6), dead, stores(1..=2)]);
    let last_copies = |number| copies.last_copies(&id(&key(number)));
    assert_eq!(last_copies(1), set(3..=6));
    assert!(last_copies(2).is_empty() && last_copies(4).is_empty(), "dead validators whose records others have");
}

#[test]
fn a_validator_that_has_not_reported_may_have_everything() {
    let copies = count(&sealed_world(), &[stores(1..=2), stores(1..=2), stores(1..=2)]);
    assert_eq!((copies.lost(), copies.counts_of(&id(&key(4)))), (set(NONE), None));
    assert_eq!(copies.last_copies(&id(&key(4))), set(3..=6));
}

#[test]
fn a_signature_counts_as_a_copy_until_the_next_report() {
    let mut world = sealed_world();
    let stale = StorageReport { holdings: Holdings::default(), ..stores(NONE) };
    let missing = |world: &World, report: &StorageReport| {
        let copies = count(world, &vec![report.clone(); 4]);
        [1, 4].map(|number| copies.counts_of(&id(&key(number))).unwrap().missing)
    };

    assert_eq!(missing(&world, &stale), [0, 0]);
    world.now_ms += 60_000;
    assert_eq!(missing(&world, &stale), [0, 6]);

    let new_disk = StorageReport { connected_at: LogIndex(u64::MAX), ..stale };
    assert_eq!(missing(&world, &new_disk), [6, 6]);
}

#[test]
fn records_beyond_the_limits_stay_excused_when_their_validators_are_replaced() {
    let mut world = sealed_world();
    let limited = report(3..=6, 1..=2);
    let copies = count(&world, &vec![limited; 4]);
    assert_eq!((copies.lost(), copies.scarce()), (set(NONE), set(NONE)));

    let replaced = vec![stores(3..=6); 4];
    assert_eq!(count(&world, &replaced).lost(), set(1..=2));
    let outcome = world.apply(Command::AddRecordFacts(Box::new(copies.facts())));
    assert!(outcome.reply.is_ok() && outcome.events.is_empty(), "a deletion is no change of the set");
    assert_eq!(count(&world, &replaced).lost(), set(NONE));
}

#[test]
fn an_accepted_loss_ends_until_a_copy_returns() {
    let mut world = sealed_world();
    let mut reports = vec![stores(3..=6); 4];
    for count in [2, 0] {
        assert_eq!(world.operate("gone", Operation::AcceptLoss(set(1..=2))).reply, Ok(Reply::Changed { count }));
    }
    assert_eq!(count(&world, &reports).lost(), set(NONE));
    reports[0] = stores(1..=6);
    assert_eq!(count(&world, &reports).scarce(), set(1..=2));

    let tag = world.state.validators_tag();
    let returned = count(&world, &reports).returned();
    world.apply(Command::RecordsReturned(returned)).reply.unwrap();
    assert_eq!(world.state.validators_tag(), tag);
    reports[0] = stores(3..=6);
    assert_eq!(count(&world, &reports).lost(), set(1..=2), "a second loss");
}

#[test]
fn the_limit_of_one_validator_excuses_no_loss_of_another() {
    let world = sealed_world();
    let small = || report(5..=6, 1..=4);

    let intact = count(&world, &[small(), small(), small(), stores(1..=6)]);
    assert_eq!((intact.lost(), intact.scarce()), (set(NONE), set(NONE)));

    let one_left = count(&world, &[small(), small(), stores(5..=6), stores(1..=6)]);
    assert_eq!(one_left.scarce(), set(1..=4));

    let emptied = count(&world, &[small(), small(), small(), report(5..=6, 1..=1)]);
    assert_eq!((emptied.lost(), emptied.facts().past.given_up), (set(2..=4), set(1..=1)));

    let silent = count(&world, &[small(), small(), small()]);
    assert_eq!((silent.facts().past.given_up, silent.last_copies(&id(&key(4)))), (set(NONE), set(1..=4)));
}
