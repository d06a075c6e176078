//! Sets of validators outlast any number of changes, and restores.

use super::*;
use crate::base::limits::VALIDATOR_SETS;
use crate::model::records::{EarlierSets, RecordFacts, RecordSet};
use crate::{FeatureLevel, Genesis, Restore, Super};

fn restore(world: &mut World, genesis: u8) {
    let founder = Super { node: id(&key(200 + genesis)), name: "new".into(), address: "b:1".into() };
    let restore = Restore { genesis: Genesis([genesis; 16]), founder, now_ms: 0, level: FeatureLevel::NEWEST };
    world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
}

fn earlier(world: &World) -> &[EarlierSets] {
    world.state.records.validators.earlier.as_deref().unwrap_or_default()
}

#[test]
fn no_set_is_dropped() {
    let mut world = world(1, Settings::default());
    for _ in 0..VALIDATOR_SETS / 2 + 1 {
        add_validator(&mut world, 2).unwrap();
        world.operate("", Operation::RemoveValidator(id(&key(2)))).reply.unwrap();
    }
    let sets = world.state.records.validators.sets.clone();
    assert_eq!(sets.len(), VALIDATOR_SETS + 3);

    restore(&mut world, 1);
    add_validator(&mut world, 3).unwrap();
    restore(&mut world, 2);
    assert_eq!(earlier(&world).iter().map(|it| it.sets.len()).collect::<Vec<_>>(), [sets.len(), 1]);
    assert_eq!(earlier(&world)[0].sets, sets);
}

#[test]
fn what_followed_the_backup_is_added_and_replaces_no_known_set() {
    let [mut backup, mut later] = [1, 2].map(|validators| world(validators, Settings::default()));
    order_bodies(&mut later, &["a", "b"]);
    order_bodies(&mut later, &["never sealed"]);
    seal(&mut later, 1, &[0, 0], &[1, 2]).unwrap();

    let old_super = backup.state.group.seats[0].holder.node;
    restore(&mut backup, 1);
    assert!(backup.state.vouches_for_sets(old_super) && !backup.state.vouches_for_sets(id(&key(1))));

    let facts = later.state.record_facts();
    let mut forged = facts.clone();
    forged.sets[0].sets[0].1 = vec![id(&key(9))];
    backup.apply(Command::AddRecordFacts(Box::new(forged))).reply.unwrap();
    let has_tenure = earlier(&backup)[0].limits.as_ref().is_some_and(|limits| limits.tenures.contains_key(&1));
    assert!(!has_tenure, "the tenure is that of other keys");

    backup.apply(Command::AddRecordFacts(Box::new(facts.clone()))).reply.unwrap();
    assert_eq!(
        earlier(&backup),
        facts.clone().with_end(cluster().genesis, backup.state.records.validators.restore_end).sets
    );
    assert_eq!(backup.state.sealed_records(), RecordSet::of(cluster().genesis, 1..=2));
    assert_eq!(backup.state.new_record_facts(facts), None);

    let own = EarlierSets::new(Genesis([1; 16]), vec![(7, vec![id(&key(9))])]);
    assert_eq!(backup.state.new_record_facts(RecordFacts { sets: vec![own], ..RecordFacts::default() }), None);
}
