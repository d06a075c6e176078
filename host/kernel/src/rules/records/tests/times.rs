//! The signed times in a seal.

use super::*;
use crate::FeatureLevel;
use crate::base::envelope::TIME_TYPE;
use crate::model::records::{SignedTime, SignedTimes};

/// A seal of batch 1 by validators 1 to 3. `seen` has the number and the clock of each validator that signs the times.
fn timed_seal(world: &World, ordered_ms: u64, seen: &[(u8, u64)]) -> Seal {
    let attestation = world.state.attestation(&world.state.records.batches[&1], &[0]).unwrap();
    let signed = |&(number, seen_ms): &(u8, u64)| {
        let signature = sign(&key(number), TIME_TYPE, &SignedTime::payload(&attestation, ordered_ms, seen_ms));
        SignedTime { validator: id(&key(number)), seen_ms, signature }
    };
    let mut signers: Vec<_> = seen.iter().map(signed).collect();
    signers.sort_unstable_by_key(|time| time.validator);
    Seal { times: Some(SignedTimes { ordered_ms, signers }), ..create_seal(world, 1, &[0], &[1, 2, 3]) }
}

#[test]
fn a_seal_needs_a_quorum_for_its_times_and_the_batchs_own_time() {
    let mut world = world(4, Settings::default());
    order_bodies(&mut world, &["a"]);
    let ordered_ms = world.state.records.batches[&1].ordered_ms;

    // One clock is far behind, and cannot make the record look older.
    let seen = [(1, 5), (2, ordered_ms + 30), (4, ordered_ms + 20)];
    let mut changed = timed_seal(&world, ordered_ms, &seen);
    changed.times.as_mut().unwrap().signers[0].seen_ms += 1;
    for (case, seal) in [
        ("another time of the order", timed_seal(&world, ordered_ms - 1, &seen)),
        ("too few", timed_seal(&world, ordered_ms, &seen[..2])),
        ("a stranger", timed_seal(&world, ordered_ms, &[seen[0], seen[1], (9, 1)])),
        ("one of them twice", timed_seal(&world, ordered_ms, &[seen[0], seen[1], seen[1]])),
        ("a changed clock", changed),
    ] {
        assert!(world.apply(Command::Seal(Box::new(seal))).reply.is_err(), "{case}");
    }

    let seal = timed_seal(&world, ordered_ms, &seen);
    world.apply(Command::Seal(Box::new(seal))).reply.unwrap();
    let times = world.state.records.batches[&1].certificate(&cluster()).unwrap().times.unwrap();
    assert_eq!((times.ordered_ms, times.seen_by_ms(3)), (ordered_ms, Some(ordered_ms + 30)));
}

#[test]
fn an_earlier_level_stores_the_seal_as_earlier_releases_do() {
    let mut world = World::at_level(FeatureLevel(8), Settings::default(), &["sign"]);
    (1..=3).for_each(|number| drop(add_validator(&mut world, number)));
    order_bodies(&mut world, &["a"]);
    let seal = timed_seal(&world, 1, &[(9, 1)]);
    world.apply(Command::Seal(Box::new(seal))).reply.unwrap();
    assert_eq!(world.state.records.batches[&1].certificate(&cluster()).unwrap().times, None);
}
