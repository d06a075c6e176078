//! Abstention after a lost disk, and further attempts.

use super::*;
use crate::FeatureLevel;
use crate::base::limits::OPEN_BATCHES;
use crate::model::records::{Batch, RenewAttempt};

const FIRST: RenewAttempt = RenewAttempt { batch: 1, attempt: 0, disputed: None };

/// A cluster with unsealed batches, to which validator 1 has connected.
fn waiting(level: FeatureLevel, validators: u8, batches: usize) -> World {
    let mut world = World::at_level(level, Settings::default(), &["sign"]);
    for number in 1..=validators {
        add_validator(&mut world, number).unwrap();
    }
    world.apply(Command::ValidatorConnected(ValidatorConnected { validator: id(&key(1)) })).reply.unwrap();

    for body in 0..batches {
        order_bodies(&mut world, &[&body.to_string()]);
    }
    world
}

fn welcome(world: &World, validator: u8, reported: Option<&LostAttempts>) -> LostAttempts {
    let validator = world.state.records.validators.get(&id(&key(validator))).unwrap();
    LostAttempts::after_welcome(reported, world.state.lost_attempts(validator, reported))
}

/// The seconds, of the first five, in which the leader renews the first attempt. Validator 1 has lost `lost`.
fn renewals(world: &World, connected: u8, lost: &LostAttempts) -> Vec<u64> {
    let mut attached = intact(&(2..=connected).map(|number| id(&key(number))).collect());
    attached.insert(id(&key(1)), lost);
    let mut collectors = Collectors::default();
    let mut tick = |second: u64| collectors.tick(second * 1_000_000, &world.state, &attached);
    (0..5).filter(|second| tick(*second).contains(&CollectorStep::Renew(FIRST))).collect()
}

#[test]
fn a_validator_abstains_from_exactly_the_attempts_before_each_loss() {
    let mut world = waiting(FeatureLevel::NEWEST, 3, 2);
    seal(&mut world, 2, &[0], &[1, 2, 3]).unwrap();
    let model = Batch::clone(&world.state.records.batches[&1]);
    let abstentions = |lost: &LostAttempts| {
        let attempts = [(1, 0), (1, 1), (1, 2), (2, 9), (3, 0)];
        attempts.map(|(number, attempt)| lost.contains(&Batch { number, attempt, ..model.clone() }))
    };

    let lost = welcome(&world, 1, None);
    assert_eq!(abstentions(&lost), [true, false, false, true, false]);
    world.apply(Command::RenewAttempt(FIRST)).reply.unwrap();
    assert_eq!(welcome(&world, 1, Some(&lost)), lost, "a restart");
    assert_eq!(abstentions(&welcome(&world, 1, None)), [true, true, false, true, false], "a second loss");
    assert_eq!(abstentions(&welcome(&world, 2, None)), [false; 5], "a first connection");
}

#[test]
fn batches_that_were_never_open_are_not_lost() {
    let lost = welcome(&waiting(FeatureLevel::NEWEST, 1, OPEN_BATCHES + 2), 1, None);
    assert_eq!((lost.last_batch, lost.open.unwrap().len()), (OPEN_BATCHES as u64, OPEN_BATCHES));
}

#[test]
fn the_abstention_of_an_earlier_release_is_narrowed_to_attempts() {
    let world = waiting(FeatureLevel::NEWEST, 3, 2);
    let whole = LostAttempts::up_to(1);
    let narrowed = welcome(&world, 1, Some(&whole));
    assert_eq!(narrowed, LostAttempts { last_batch: 1, open: Some([(1, 0)].into()) });
    assert_eq!([None, Some(&whole), Some(&narrowed)].map(LostAttempts::need_current_state), [true, true, false]);
    for known in [LostAttempts::default(), whole, narrowed] {
        assert_eq!(LostAttempts::after_welcome(Some(&known), LostAttempts::up_to(2)), known, "an older super");
    }
}

#[test]
fn the_leader_renews_an_attempt_only_if_that_helps() {
    let world = waiting(FeatureLevel::NEWEST, 4, 1);
    let lost = welcome(&world, 1, None);
    assert_eq!(renewals(&world, 3, &lost), [0, 2, 4]);
    assert_eq!(renewals(&world, 4, &lost), [2, 4], "the other three get a turn");
    assert!(renewals(&world, 2, &lost).is_empty(), "no quorum is connected");
    assert!(renewals(&world, 3, &LostAttempts::default()).is_empty());
    assert!(renewals(&world, 3, &LostAttempts::up_to(1)).is_empty());

    let mut earlier = waiting(FeatureLevel::SEVEN, 4, 1);
    assert!(earlier.apply(Command::RenewAttempt(FIRST)).reply.is_err());
    assert!(earlier.operate("", Operation::RetryBatches).reply.is_err());
}

#[test]
fn open_batches_keep_their_policy_after_a_joint_activation() {
    let mut world = waiting(FeatureLevel::NEWEST, 1, 2);
    let new = policy("sign-all");
    world.stage("sign-all", true);
    world.stage("flat:5", true);
    let activation = Operation::ActivateAll { policies: [policy("flat:5"), new].into(), round: None, emergency: false };
    assert!(matches!(world.operate("", activation.clone()).reply, Err(Rejection::ValidatorsNotReady { .. })));

    let readiness = PolicyReadiness { validator: id(&key(1)), policy: new, error: None };
    world.apply(Command::PolicyReadiness(readiness)).reply.unwrap();
    world.operate("", activation).reply.unwrap();
    for _ in 0..3 {
        world.settle(&SimulatedRound::default());
    }

    assert_eq!(world.state.slot(Slot::Signing).row.active, Some(new));
    let of_batches: Vec<_> = world.state.records.batches.values().map(|batch| batch.policy).collect();
    assert_eq!(of_batches, [policy("sign"); 2]);
}

#[test]
fn a_renewal_keeps_the_policy_and_a_retry_moves_the_whole_backlog_to_the_active_one() {
    let mut world = waiting(FeatureLevel::NEWEST, 1, 12);
    let old = policy("sign");
    let new = policy("sign-all");
    world.stage("sign-all", true);
    let readiness = PolicyReadiness { validator: id(&key(1)), policy: new, error: None };
    world.apply(Command::PolicyReadiness(readiness)).reply.unwrap();
    world.operate("", Operation::Activate { slot: Slot::Signing, policy: new, round: None }).reply.unwrap();
    for _ in 0..3 {
        world.settle(&SimulatedRound::default());
    }

    assert_eq!(world.apply(Command::RenewAttempt(FIRST)).reply, Ok(Reply::Done));
    assert_eq!(world.apply(Command::RenewAttempt(FIRST)).reply, Err(Rejection::StaleAttempt { attempt: 1 }));
    seal(&mut world, 1, &[0], &[1]).unwrap();
    assert_eq!(world.apply(Command::RenewAttempt(FIRST)).reply, Err(Rejection::UnknownBatch));

    assert_eq!(world.operate("", Operation::RetryBatches).reply, Ok(Reply::Changed { count: 11 }));
    for (number, batch) in &world.state.records.batches {
        assert_eq!((batch.attempt, batch.policy), (1, if *number == 1 { old } else { new }));
    }
}
