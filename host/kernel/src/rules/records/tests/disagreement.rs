//! Validators that get different verdicts.

use super::*;
use crate::model::records::RenewAttempt;
use crate::{Feature, FeatureLevel};

const SIGNED: &[u16] = &[0, 0, 0];
const SECOND_FAILS: &[u16] = &[0, POLICY_FAULT, 0];

fn waiting(level: FeatureLevel, validators: u8) -> World {
    let mut world = World::at_level(level, Settings::default(), &["sign"]);
    for number in 1..=validators {
        add_validator(&mut world, number).unwrap();
    }
    order_bodies(&mut world, &["a", "b", "c"]);
    world
}

/// The second in which the leader disputes records, and their indexes. The first validators report these codes for
/// attempt 0 when they become collectors, and the others are silent.
fn dispute(world: &World, reports: &[&[u16]]) -> Option<(u64, Vec<u32>)> {
    dispute_among(world, &intact(&world.state.records.validators.keys()), reports)
}

fn dispute_among(world: &World, attached: &Attached<'_>, reports: &[&[u16]]) -> Option<(u64, Vec<u32>)> {
    let mut collectors = Collectors::default();
    for tenths in 0..600 {
        for step in collectors.tick(tenths * 100_000, &world.state, attached) {
            match step {
                CollectorStep::Assign { batch, validator } => {
                    if let Some((_, codes)) = (1..).zip(reports).find(|(number, _)| id(&key(*number)) == validator) {
                        collectors.report_codes(&world.state, validator, batch, 0, codes.to_vec());
                    }
                }
                CollectorStep::Renew(renewal) => return Some((tenths / 10, Vec::from_iter(renewal.disputed.unwrap()))),
                CollectorStep::Stuck { .. } => {}
            }
        }
    }
    None
}

fn renew(world: &mut World, attempt: u32, disputed: Option<u32>) -> Result<Reply, Rejection> {
    let disputed = disputed.map(|index| BTreeSet::from([index]));
    world.apply(Command::RenewAttempt(RenewAttempt { batch: 1, attempt, disputed })).reply
}

#[test]
fn only_the_records_that_prevent_a_quorum_are_disputed() {
    assert_eq!(dispute(&waiting(FeatureLevel::NEWEST, 2), &[SIGNED, SECOND_FAILS]), Some((0, vec![1])));

    let world = waiting(FeatureLevel::NEWEST, 4);
    assert_eq!(dispute(&world, &[SIGNED, SIGNED, SECOND_FAILS, SECOND_FAILS]), Some((0, vec![1])));
    assert_eq!(dispute(&world, &[SIGNED, SIGNED, SECOND_FAILS, &[1, 1, 1]]), Some((0, vec![1])));
    assert_eq!(dispute(&world, &[SIGNED, SIGNED, SECOND_FAILS, &[1, 0, 1]]), Some((0, vec![1])));
    assert_eq!(dispute(&world, &[SIGNED, SIGNED, SIGNED, SECOND_FAILS]), None);
}

#[test]
fn a_silent_validator_is_no_disagreement() {
    assert_eq!(dispute(&waiting(FeatureLevel::NEWEST, 2), &[SIGNED]), None);

    let world = waiting(FeatureLevel::NEWEST, 4);
    assert_eq!(dispute(&world, &[SIGNED; 3]), None);
    assert_eq!(dispute(&world, &[SIGNED, SECOND_FAILS]), None);
    assert_eq!(dispute(&world, &[SIGNED, SIGNED, &[1]]), None, "a malformed report");
    assert_eq!(dispute(&world, &[SIGNED, SIGNED, SECOND_FAILS]), Some((24, vec![1])), "once the batch is stuck");
}

#[test]
fn a_validator_that_is_down_delays_no_dispute() {
    let world = waiting(FeatureLevel::NEWEST, 4);
    let mut attached = intact(&world.state.records.validators.keys());
    attached.remove(&id(&key(4)));

    assert_eq!(dispute_among(&world, &attached, &[SIGNED, SIGNED, SECOND_FAILS]), Some((0, vec![1])));
    assert_eq!(dispute_among(&world, &attached, &[SIGNED; 3]), None);
}

#[test]
fn disputed_records_need_a_new_attempt_and_a_quorum_and_stay_until_a_retry() {
    let mut world = waiting(FeatureLevel::NEWEST, 2);
    assert!(renew(&mut world, 0, Some(3)).is_err());
    for (attempt, disputed) in (0..).zip([Some(0), None, Some(2)]) {
        renew(&mut world, attempt, disputed).unwrap();
    }
    assert_eq!(dispute(&world, &[SIGNED, SECOND_FAILS]), None, "reports of an earlier attempt");

    let mut codes = [0; 3];
    world.state.records.batches[&1].refuse_disputed(&mut codes);
    assert_eq!(codes, [POLICY_FAULT, 0, POLICY_FAULT]);
    assert!(seal(&mut world, 1, &codes, &[1]).is_err());

    world.operate("", Operation::RetryBatches).reply.unwrap();
    assert_eq!(world.state.records.batches[&1].disputed, None);
}

#[test]
fn an_earlier_level_disputes_nothing() {
    let mut world = waiting(Feature::SignedTimes.level(), 2);
    assert!(renew(&mut world, 0, Some(1)).is_err());
}
