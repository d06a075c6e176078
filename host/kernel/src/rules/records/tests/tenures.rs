//! Tenures and withdrawals, through upgrades and restores. The tests of `verify` check what they mean for proofs.

use super::*;
use crate::model::records::{EarlierSets, RecordFacts, SetId, SetLimits, Span, Tenure, Withdrawal};
use crate::{Feature, FeatureLevel, Genesis};

const BEFORE_TENURES: FeatureLevel = FeatureLevel(Feature::Tenures.level().0 - 1);

fn set_id(version: u64) -> SetId {
    SetId { genesis: cluster().genesis, version }
}

/// The limits of the first incarnation's sets, also after a restore.
fn limits(world: &World) -> SetLimits {
    let validators = &world.state.records.validators;
    validators.earlier_of(cluster().genesis).map_or(&validators.limits, |it| &it.limits).clone().unwrap_or_default()
}

fn records_of(world: &World, version: u64) -> Option<(u64, u64)> {
    limits(world).tenures[&version].records.map(|span| (span.first, span.last))
}

/// Set 1 seals two records, set 2 none, and set 3 one. Set 3 is the present one.
fn three_sets(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &["sign"]);
    add_validator(&mut world, 1).unwrap();
    order_bodies(&mut world, &["a", "b"]);
    seal(&mut world, 1, &[0, 0], &[1]).unwrap();

    add_validator(&mut world, 2).unwrap();
    add_validator(&mut world, 3).unwrap();
    order_bodies(&mut world, &["c"]);
    seal(&mut world, 2, &[0], &[1, 2, 3]).unwrap();
    world
}

fn withdraw(world: &mut World, versions: &[u64]) -> Result<Reply, Rejection> {
    world.operate("", Operation::WithdrawSets(versions.iter().copied().map(set_id).collect())).reply
}

fn reinstate(world: &mut World, version: u64) -> Result<Reply, Rejection> {
    world.operate("", Operation::ReinstateSets(vec![set_id(version)])).reply
}

fn add_facts(world: &mut World, facts: RecordFacts) {
    world.apply(Command::AddRecordFacts(Box::new(facts))).reply.unwrap();
}

#[test]
fn a_set_gets_its_tenure_when_it_ends() {
    let mut world = three_sets(FeatureLevel::NEWEST);
    assert_eq!([1, 2].map(|version| records_of(&world, version)), [Some((1, 2)), None]);
    assert_eq!([1, 2, 3].map(|version| limits(&world).hides_keys(version)), [false, true, false]);
    assert!(!limits(&world).tenures.contains_key(&3));

    world.operate("", Operation::RemoveValidator(id(&key(1)))).reply.unwrap();
    assert_eq!(records_of(&world, 3), Some((3, 3)));
}

#[test]
fn the_upgrade_limits_all_sets_to_what_is_sealed() {
    let mut world = three_sets(BEFORE_TENURES);
    order_bodies(&mut world, &["still open"]);
    assert_eq!((world.state.records.tenure, &world.state.records.validators.limits), (None, &None));
    assert!(withdraw(&mut world, &[1]).is_err());

    world.raise_level(FeatureLevel::NEWEST);
    let unknown = Tenure::unknown(3, 2, 0);
    assert_eq!(limits(&world).published_tenures(), [(Span { first: 1, last: 2 }, unknown)]);

    // The present set may have sealed before the upgrade, at any time.
    seal(&mut world, 3, &[0], &[1, 2, 3]).unwrap();
    add_validator(&mut world, 4).unwrap();
    assert_eq!(limits(&world).tenures[&3], Tenure::unknown(4, 3, 0));
}

#[test]
fn sets_of_a_cluster_that_sealed_nothing_before_the_upgrade_lose_their_keys() {
    let mut world = World::at_level(BEFORE_TENURES, Settings::default(), &["sign"]);
    (1..=3).for_each(|number| drop(add_validator(&mut world, number)));
    world.raise_level(FeatureLevel::NEWEST);
    assert_eq!([1, 2, 3].map(|version| limits(&world).hides_keys(version)), [true, true, false]);
}

#[test]
fn any_set_but_the_present_one_can_be_withdrawn_and_reinstated() {
    let mut world = three_sets(FeatureLevel::NEWEST);
    for refused in [3, 4, 0] {
        assert!(matches!(withdraw(&mut world, &[1, refused]), Err(Rejection::Malformed { .. })));
        assert!(limits(&world).withdrawals.is_empty());
    }

    assert_eq!(withdraw(&mut world, &[1, 1]), Ok(Reply::Changed { count: 1 }));
    assert_eq!(withdraw(&mut world, &[1]), Ok(Reply::Changed { count: 0 }));
    assert!(limits(&world).hides_keys(1) && world.state.is_withdrawn(&world.state.records.batches[&1]));
    assert!(!world.state.is_withdrawn(&world.state.records.batches[&2]));

    assert_eq!(reinstate(&mut world, 1), Ok(Reply::Changed { count: 1 }));
    assert_eq!(reinstate(&mut world, 1), Ok(Reply::Changed { count: 0 }));
    assert_eq!((limits(&world).hides_keys(1), records_of(&world, 1)), (false, Some((1, 2))));
}

#[test]
fn a_restore_keeps_the_limits_and_leaves_the_newest_set_open() {
    for level in [BEFORE_TENURES, FeatureLevel::NEWEST] {
        let mut backup = three_sets(level);
        let mut later = backup.clone();
        order_bodies(&mut later, &["d"]);
        seal(&mut later, 3, &[0], &[1, 2, 3]).unwrap();
        add_validator(&mut later, 4).unwrap();

        let mut alone = backup.clone();
        alone.restore_backup(21, None);
        assert_eq!(Vec::from_iter(limits(&alone).tenures.into_keys()), [1, 2]);
        assert!(!limits(&alone).hides_keys(3));

        backup.restore_backup(21, Some(&later));
        assert_eq!(Vec::from_iter(limits(&backup).tenures.into_keys()), [1, 2, 3]);
        assert_eq!(records_of(&backup, 3).unwrap().1, 4);
    }
}

#[test]
fn a_restore_applies_the_decisions_in_the_surviving_files() {
    let mut backup = three_sets(FeatureLevel::NEWEST);
    withdraw(&mut backup, &[1]).unwrap();
    let mut later = backup.clone();
    reinstate(&mut later, 1).unwrap();
    withdraw(&mut later, &[2]).unwrap();

    let mut alone = backup.clone();
    alone.restore_backup(21, None);
    backup.restore_backup(21, Some(&later));
    for (world, expected) in [(alone, [true, false]), (backup, [false, true])] {
        assert_eq!([1, 2].map(|version| limits(&world).withdrawn_ms(version).is_some()), expected);
    }
}

#[test]
fn later_facts_reopen_nothing_and_end_no_set_without_a_later_one() {
    let mut world = three_sets(FeatureLevel::NEWEST);
    let early = world.state.record_facts();
    withdraw(&mut world, &[1]).unwrap();
    let withdrawn = world.state.record_facts();
    world.restore_backup(21, None);
    world.start_restored();
    let before = limits(&world);

    let mut wider = early;
    let tenures = &mut wider.sets[0].limits.as_mut().unwrap().tenures;
    tenures.extend([(1, Tenure::UNLIMITED), (2, Tenure::UNLIMITED), (3, Tenure::default())]);
    add_facts(&mut world, wider);
    assert_eq!(limits(&world), before);

    // Validators send their old directories again with each connection.
    reinstate(&mut world, 1).unwrap();
    add_facts(&mut world, withdrawn);
    assert!(!limits(&world).hides_keys(1));
}

#[test]
fn a_set_that_is_known_only_as_withdrawn_needs_its_keys_to_be_reinstated() {
    let mut later = three_sets(FeatureLevel::NEWEST);
    let with_keys = later.state.record_facts();
    withdraw(&mut later, &[1]).unwrap();
    let mut published = later.state.record_facts();
    published.sets[0].sets[0].1.clear();

    let mut world = world(0, Settings::default());
    world.restore_backup(21, None);
    world.start_restored();
    add_facts(&mut world, published);
    assert!(matches!(
        reinstate(&mut world, 1),
        Err(Rejection::Malformed { cure: Some(crate::Cure::ImportEarlierKeys), .. })
    ));

    add_facts(&mut world, with_keys);
    assert!(limits(&world).hides_keys(1));
    reinstate(&mut world, 1).unwrap();
    assert_eq!(world.state.records.validators.earlier_of(cluster().genesis).unwrap().sets[0], (1, vec![id(&key(1))]));
}

#[test]
fn an_import_limits_no_known_set_and_logs_the_withdrawals_that_it_brings() {
    let mut world = world(1, Settings::default());
    let genesis = Genesis([9; 16]);
    let mut sets = EarlierSets::new(genesis, vec![(1, vec![id(&key(8))]), (2, vec![id(&key(9))])]);
    world.operate("", Operation::ImportSets(vec![sets.clone()])).reply.unwrap();

    let withdrawals = [(2, Withdrawal { is_withdrawn: true, decided_ms: 1 })].into();
    sets.limits = Some(SetLimits { tenures: [(1, Tenure::default())].into(), withdrawals });
    let outcome = world.operate("", Operation::ImportSets(vec![sets]));

    let limits = world.state.records.validators.earlier_of(genesis).unwrap().limits.as_ref().unwrap();
    assert_eq!([1, 2].map(|version| limits.hides_keys(version)), [false, true]);
    assert!(format!("{:?}", outcome.writes).contains("SetWithdrawal"));
}

#[test]
fn an_imported_set_can_be_withdrawn() {
    let mut world = world(1, Settings::default());
    let genesis = Genesis([9; 16]);
    world
        .operate("", Operation::ImportSets(vec![EarlierSets::new(genesis, vec![(1, vec![id(&key(9))])])]))
        .reply
        .unwrap();
    world.operate("", Operation::WithdrawSets(vec![SetId { genesis, version: 1 }])).reply.unwrap();
    assert!(world.state.records.validators.earlier_of(genesis).unwrap().limits.as_ref().unwrap().hides_keys(1));
}
