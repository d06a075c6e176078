//! Ends of incarnations, reopened sets, and imports with other keys. The tests of `verify` check what they mean for proofs.

use super::*;
use crate::model::records::{EarlierSets, IncarnationEnd, RecordFacts, SetId, Tenure};
use crate::model::restore::Recovery;
use crate::rules::records::set_import::KeyConflict;
use crate::transcripts::world::node;
use crate::{Feature, FeatureLevel, Genesis, Restore, Super};

const DAY_MS: u64 = 86_400_000;
const BEFORE_ENDS: FeatureLevel = FeatureLevel(Feature::IncarnationEnds.level().0 - 1);

fn set_id(version: u64) -> SetId {
    SetId { genesis: cluster().genesis, version }
}

fn first_incarnation(world: &World) -> &EarlierSets {
    world.state.records.validators.earlier_of(cluster().genesis).unwrap()
}

fn end_ms(world: &World) -> Option<u64> {
    first_incarnation(world).end.map(|end| end.time_ms)
}

fn tenure(world: &World, version: u64) -> Option<Tenure> {
    first_incarnation(world).limits.as_ref()?.tenures.get(&version).copied()
}

fn restore_at(world: &mut World, genesis: u8, now_ms: u64, level: FeatureLevel) {
    let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
    let restore = Restore { genesis: Genesis([genesis; 16]), founder, now_ms, level };
    world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
}

/// The first incarnation had three sets, which have sealed nothing.
fn restored() -> World {
    let mut world = world(3, Settings::default());
    world.restore_backup(21, None);
    world.start_restored();
    world
}

fn reopen(world: &mut World, version: u64, until_ms: Option<u64>) -> Result<Reply, Rejection> {
    world.operate("", Operation::ReopenSet { set: set_id(version), until_ms }).reply
}

fn add_facts(world: &mut World, facts: RecordFacts) {
    world.apply(Command::AddRecordFacts(Box::new(facts))).reply.unwrap();
}

#[test]
fn the_end_is_a_day_after_the_later_of_the_clock_and_the_state() {
    let backup = world(1, Settings::default());
    let state_ms = backup.state.clock.stamp_ms;
    for (clock_ms, later_ms) in [(0, state_ms), (state_ms + 9 * DAY_MS, state_ms + 9 * DAY_MS)] {
        let mut world = backup.clone();
        restore_at(&mut world, 21, clock_ms, FeatureLevel::NEWEST);
        assert_eq!((end_ms(&world), tenure(&world, 1)), (Some(later_ms + DAY_MS), None));
    }
}

#[test]
fn the_time_of_the_surviving_files_counts_too() {
    let mut backup = world(1, Settings::default());
    let mut later = backup.clone();
    add_validator(&mut later, 2).unwrap();
    later.state.clock.for_test().stamp_ms += 9 * DAY_MS;

    backup.restore_backup(21, Some(&later));
    assert_eq!(end_ms(&backup), Some(later.state.clock.stamp_ms + DAY_MS));
}

#[test]
fn sets_that_the_backup_lacks_get_the_end_too() {
    let mut backup = world(0, Settings::default());
    backup.restore_backup(21, None);
    backup.start_restored();
    assert_eq!(backup.state.records.validators.earlier, None);

    add_facts(&mut backup, world(1, Settings::default()).state.record_facts());
    assert_eq!(end_ms(&backup), Some(backup.state.records.validators.restore_end.unwrap().time_ms));
}

#[test]
fn a_past_restore_gets_an_end_only_from_an_admin() {
    let mut world = World::at_level(BEFORE_ENDS, Settings::default(), &["sign"]);
    (1..=2).for_each(|number| drop(add_validator(&mut world, number)));
    let now_ms = world.now_ms;
    restore_at(&mut world, 21, now_ms, BEFORE_ENDS);
    assert_eq!((end_ms(&world), world.state.records.validators.restore_end), (None, None));
    assert!(reopen(&mut world, 1, Some(now_ms)).is_err());

    restore_at(&mut world, 22, now_ms, FeatureLevel::NEWEST);
    world.start_restored();
    assert_eq!(end_ms(&world), None);
    assert!(matches!(reopen(&mut world, 1, None), Err(Rejection::Malformed { what, .. }) if what.contains("no end")));

    reopen(&mut world, 1, Some(now_ms)).unwrap();
    assert_eq!((end_ms(&world), tenure(&world, 1)), (Some(now_ms), Some(Tenure::UNLIMITED)));
}

#[test]
fn a_reopening_lifts_one_tenure_or_moves_the_end_and_is_logged() {
    let mut world = restored();
    let first_end_ms = end_ms(&world);
    let outcome = world.operate("", Operation::ReopenSet { set: set_id(1), until_ms: None });
    assert!(format!("{:?}", outcome.writes).contains("SetReopened"));
    assert_eq!([1, 2].map(|version| tenure(&world, version)), [Some(Tenure::UNLIMITED), Some(Tenure::default())]);
    assert_eq!(end_ms(&world), first_end_ms);
    assert_eq!(reopen(&mut world, 1, first_end_ms), Ok(Reply::Changed { count: 0 }));

    let outcome = world.operate("", Operation::ReopenSet { set: set_id(3), until_ms: Some(7) });
    assert!(format!("{:?}", outcome.writes).contains("end of the incarnation"));
    assert_eq!((end_ms(&world), tenure(&world, 3)), (Some(7), None));
}

#[test]
fn only_a_trusted_set_of_an_earlier_incarnation_is_reopened() {
    assert!(matches!(reopen(&mut world(2, Settings::default()), 1, Some(7)), Err(Rejection::Malformed { .. })));

    let mut world = restored();
    world.operate("", Operation::WithdrawSets(vec![set_id(2)])).reply.unwrap();
    let before = world.state.records.validators.clone();
    for (version, until_ms) in [(4, None), (2, None), (1, Some(u64::MAX))] {
        assert!(matches!(reopen(&mut world, version, until_ms), Err(Rejection::Malformed { .. })));
    }
    assert_eq!(world.state.records.validators, before);
}

#[test]
fn a_reopening_outlives_older_directories_and_the_restore_of_an_older_backup() {
    let mut backup = restored();
    let mut later = backup.clone();
    reopen(&mut later, 1, Some(7)).unwrap();
    add_facts(&mut later, backup.state.record_facts());
    backup.restore_backup(22, Some(&later));

    for world in [later, backup] {
        assert_eq!((end_ms(&world), tenure(&world, 1)), (Some(7), Some(Tenure::UNLIMITED)));
    }
}

#[test]
fn a_change_that_may_be_uncommitted_ends_no_set_until_a_directory_confirms_it() {
    let mut world = world(2, Settings::default());
    let confirmed = world.state.record_facts();
    world.restore_backup(21, None);
    world.operate("", Operation::Recover(Box::new(Recovery::OpenSets(vec![set_id(1)])))).reply.unwrap();
    assert_eq!(tenure(&world, 1), None);

    world.start_restored();
    add_facts(&mut world, confirmed);
    assert_eq!(tenure(&world, 1), Some(Tenure::default()));
}

#[test]
fn other_keys_replace_a_set_and_its_tenure_only_on_request() {
    let mut world = restored();
    let known = first_incarnation(&world).clone();
    let saved = vec![EarlierSets::new(cluster().genesis, vec![(1, Vec::new()), (2, vec![id(&key(9))])])];
    let conflicts = KeyConflict::between(world.state.records.validators.earlier_sets(), &saved);
    assert_eq!(Vec::from_iter(conflicts.iter().map(|conflict| conflict.set)), [set_id(2)]);

    world.operate("", Operation::ImportSets(saved.clone())).reply.unwrap();
    assert_eq!(*first_incarnation(&world), known);

    let outcome = world.operate("", Operation::ReplaceSets(saved));
    assert!(format!("{:?}", outcome.writes).contains("SetKeys"));
    assert_eq!(first_incarnation(&world).keys_of(2), Some([id(&key(9))].as_slice()));
    assert_eq!(first_incarnation(&world).keys_of(1), known.keys_of(1));
    assert_eq!([1, 2].map(|version| tenure(&world, version)), [Some(Tenure::default()), None]);
}

#[test]
fn a_set_that_was_published_without_keys_needs_them_to_be_reopened() {
    let with_keys = world(2, Settings::default()).state.record_facts();
    let mut published = with_keys.clone();
    published.sets[0].sets[0].1.clear();

    let mut world = world(0, Settings::default());
    world.restore_backup(21, None);
    world.start_restored();
    add_facts(&mut world, published);
    assert!(matches!(
        reopen(&mut world, 1, None),
        Err(Rejection::Malformed { cure: Some(crate::Cure::ImportKeys), .. })
    ));

    world.operate("", Operation::ImportSets(with_keys.sets)).reply.unwrap();
    assert_eq!(reopen(&mut world, 1, None), Ok(Reply::Changed { count: 1 }));
}

#[test]
fn facts_for_an_earlier_level_have_no_end() {
    let facts = world(1, Settings::default()).state.record_facts();
    let ended = facts.clone().with_end(cluster().genesis, Some(IncarnationEnd::of_restore(0)));
    assert_eq!(ended.for_level(BEFORE_ENDS), facts);
}

#[test]
fn only_a_new_or_a_removed_validator_may_end_the_set() {
    let world = world(1, Settings::default());
    let known = world.state.records.validators.set[0].clone();
    let new = Validator { node: id(&key(2)), ..known.clone() };
    let operations =
        [Operation::RemoveValidator(known.node), Operation::AddValidator(new), Operation::AddValidator(known)];
    assert_eq!(operations.map(|operation| world.state.may_end_set(&operation)), [true, true, false]);
}
