use super::*;
use crate::model::policies::FaultKind;
use crate::testing::PolicyUpload;
use crate::transcripts::world::{SimulatedRound, World, policy};
use crate::{Command, Operation, Settings};

/// A cluster with one member, in which `first` has decided two rounds.
fn cluster(first: &str) -> World {
    let mut world = World::create(Settings::default(), &[first]);
    world.apply(Command::Join(world.join("A"))).reply.unwrap();
    settle(&mut world, 3, None);
    world
}

fn settle(world: &mut World, rounds: u64, reward_fault: Option<FaultKind>) {
    for _ in 0..rounds {
        world.settle(&SimulatedRound { reward_fault, ..Default::default() }).reply.unwrap();
    }
}

fn schedule(world: &mut World, name: &str) {
    world.stage(name, true);
    world.operate("", PolicyUpload::native(name).activation()).reply.unwrap();
}

/// Afterwards the policy is active, and has decided no round.
fn activate(world: &mut World, name: &str) {
    schedule(world, name);
    settle(world, 1, None);
}

fn roll_back(world: &mut World) {
    world.operate("", Operation::Rollback(Slot::Reward)).reply.unwrap();
}

fn was_rolled_back(world: &World, name: &str) -> bool {
    world.state.slot(Slot::Reward).row.was_rolled_back(policy(name))
}

fn may_pay_again(world: &World, name: &str) -> bool {
    world.state.may_pay_credit_again(policy(name), &world.state.policies[&policy(name)].schema())
}

#[test]
fn a_policy_counts_as_rolled_back_until_it_is_activated_again() {
    let mut world = cluster("flat");
    activate(&mut world, "all:1");
    roll_back(&mut world);
    assert!(was_rolled_back(&world, "all:1") && !was_rolled_back(&world, "flat"));

    settle(&mut world, 2, None);
    activate(&mut world, "all:2");
    assert!(was_rolled_back(&world, "all:1"), "another policy changes nothing about it");

    activate(&mut world, "all:1");
    assert!(!was_rolled_back(&world, "all:1"));
}

#[test]
fn a_cancelled_activation_counts_as_rolled_back_until_a_rollback_returns_to_its_policy() {
    let mut world = cluster("flat");
    activate(&mut world, "all:1");
    for name in ["all:2", "flat"] {
        schedule(&mut world, name);
        roll_back(&mut world);
        assert!(was_rolled_back(&world, name), "{name}");
    }

    roll_back(&mut world);
    assert!(was_rolled_back(&world, "all:1") && !was_rolled_back(&world, "flat"));
}

#[test]
fn a_returning_policy_may_pay_again_unless_its_memory_has_every_paid_round() {
    for (first, second, may_pay) in [
        ("flat", "credit:1", false),
        ("credit:99", "credit:1", false),
        ("credit:99", "credit2:1", false),
        ("credit2:99", "credit:1", false),
        ("credit:99", "credit-copy:1", true),
        ("credit:99", "flat", true),
        // Its memory is all zeros, which may mean that a bonus is not paid yet.
        ("credit:1", "credit-copy:1", true),
    ] {
        let mut world = cluster(first);
        activate(&mut world, second);
        assert_eq!(may_pay_again(&world, first), may_pay, "{second} is about to pay");

        settle(&mut world, 3, Some(FaultKind::Trap));
        assert_eq!(may_pay_again(&world, first), may_pay, "{second} has only failed, but may recover");

        settle(&mut world, 1, None);
        settle(&mut world, 3, Some(FaultKind::Trap));
        assert_eq!(may_pay_again(&world, first), may_pay, "{second} has paid after {first}");
    }
}

#[test]
fn a_policy_from_before_the_previous_one_may_pay_again_and_a_new_one_may_not() {
    let mut world = cluster("credit:99");
    activate(&mut world, "credit-copy:1");
    settle(&mut world, 2, None);
    activate(&mut world, "flat");
    settle(&mut world, 1, Some(FaultKind::Trap));
    world.stage("count", true);
    assert!(may_pay_again(&world, "credit:99") && !may_pay_again(&world, "count"));
}
