use super::*;
use crate::model::policies::Slot;
use crate::transcripts::world::{SimulatedRound, World, policy};
use crate::{ClusterEvent, Feature, FeatureLevel, Operation, Settings};

const PAY: &str = "flat:5";
const BAN: &str = "row:3,5";

/// Round 1 is settled, a change needs 10 rounds of notice, and `PAY` and `BAN` are staged.
fn world(active: &[&str]) -> World {
    let mut world = World::create(Settings { notice_rounds: 10, ..Settings::default() }, active);
    settle(&mut world, 1);
    world.stage(PAY, true).reply.unwrap();
    world.stage(BAN, true).reply.unwrap();
    world
}

fn settle(world: &mut World, rounds: usize) {
    for _ in 0..rounds {
        world.settle(&SimulatedRound::default()).reply.unwrap();
    }
}

fn activation(names: &[&str], round: Option<u64>, emergency: bool) -> Operation {
    let policies = names.iter().map(|name| policy(name)).collect();
    Operation::ActivateAll { policies, round: round.map(RoundId), emergency }
}

fn scheduled_rounds(world: &World) -> [Option<u64>; 2] {
    [Slot::Reward, Slot::Ban].map(|slot| world.state.slot(slot).row.scheduled.map(|scheduled| scheduled.round.0))
}

fn active(world: &World) -> [Option<Digest>; 2] {
    [Slot::Reward, Slot::Ban].map(|slot| world.state.slot(slot).row.active)
}

#[test]
fn all_policies_switch_in_the_latest_of_their_earliest_rounds() {
    // The empty ban slot alone would need no notice.
    let mut world = world(&["flat"]);
    assert_eq!(world.state.activation_round(&[policy(BAN)], None, false), Ok(RoundId(3)));
    assert_eq!(world.state.activation_round(&[policy(BAN), policy(PAY)], None, false), Ok(RoundId(11)));

    let outcome = world.operate("", activation(&[BAN, PAY], None, false));
    assert!(matches!(outcome.reply, Ok(Reply::From { round: RoundId(11), .. })));
    assert_eq!(outcome.events.iter().filter(|event| matches!(event, ClusterEvent::Policy { .. })).count(), 2);

    settle(&mut world, 8);
    assert_eq!(active(&world), [Some(policy("flat")), None]);
    settle(&mut world, 1);
    assert_eq!(active(&world), [Some(policy(PAY)), Some(policy(BAN))]);
}

#[test]
fn one_rejected_policy_leaves_every_slot_as_it_is() {
    let mut world = world(&["flat"]);
    world.stage("flat:6", false).reply.unwrap();
    let mut reject = |names: &[&str], round| {
        let rejection = world.operate("", activation(names, round, false)).reply.unwrap_err();
        assert_eq!(scheduled_rounds(&world), [None, None]);
        rejection
    };

    assert!(matches!(reject(&[BAN, "flat:6"], None), Rejection::NotReady { .. }));
    assert_eq!(reject(&[BAN, "flat:7"], None), Rejection::UnknownPolicy);
    assert_eq!(reject(&[BAN, PAY], Some(5)), Rejection::TooEarly { earliest: RoundId(11) });
    assert!(matches!(reject(&[BAN, PAY, "flat"], None), Rejection::Malformed { .. }));
    assert!(matches!(reject(&[], None), Rejection::Malformed { .. }));
}

#[test]
fn a_repeat_does_not_start_the_notice_again_and_an_emergency_skips_it() {
    let mut world = world(&["flat", "strikes"]);
    world.operate("", activation(&[PAY, BAN], None, false)).reply.unwrap();
    settle(&mut world, 2);

    let repeated = world.operate("", activation(&[PAY, BAN], None, false));
    assert!(matches!(repeated.reply, Ok(Reply::From { round: RoundId(11), .. })));
    assert_eq!(scheduled_rounds(&world), [Some(11), Some(11)]);

    world.operate("", activation(&[PAY, BAN], None, true)).reply.unwrap();
    assert_eq!(scheduled_rounds(&world), [Some(5), Some(5)]);
    assert!(world.state.slot(Slot::Ban).row.scheduled.unwrap().emergency);
}

#[test]
fn the_tag_of_the_policies_is_its_condition() {
    let mut world = world(&["flat", "strikes"]);
    let tag = world.state.policies_tag();
    let mut send = |tag| world.operate_once(Digest::of(b"key"), Some(tag), activation(&[PAY, BAN], None, false)).reply;

    assert_eq!(send(Digest::of(b"old")), Err(Rejection::Changed { tag }));
    let first = send(tag);
    assert!(first.is_ok());
    assert_eq!(send(tag), first, "a repeat gets the first reply");
}

#[test]
fn an_earlier_level_rejects_it() {
    let level = FeatureLevel(Feature::JointActivation.level().0 - 1);
    let mut world = World::at_level(level, Settings::default(), &["flat"]);
    world.stage(PAY, true).reply.unwrap();
    assert!(world.operate("", activation(&[PAY], None, false)).reply.is_err());
    assert_eq!(scheduled_rounds(&world), [None, None]);
}
