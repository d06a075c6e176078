use super::RollbackObstacle::{NoPrevious, OldMemory, Untried};
use super::*;
use crate::base::limits::CANDIDATE_ROUNDS;
use crate::model::policies::FaultKind;
use crate::testing::PolicyUpload;
use crate::transcripts::world::{SimulatedRound, World, node, policy};
use crate::{Command, FeatureLevel, Operation, Settings};

const BEFORE: FeatureLevel = FeatureLevel(14);
/// The last level with automatic rollbacks.
const LAST: FeatureLevel = FeatureLevel(15);

/// A cluster with one member, in which `first` has decided two rounds.
fn cluster(level: FeatureLevel, first: &str) -> World {
    let mut world = World::at_level(level, Settings::default(), &[first]);
    world.apply(Command::Join(world.join("A"))).reply.unwrap();
    settle(&mut world, 3, None);
    world
}

fn settle(world: &mut World, rounds: u64, fault: Option<FaultKind>) {
    for _ in 0..rounds {
        world.settle(&SimulatedRound { reward_fault: fault, ban_fault: fault, ..Default::default() }).reply.unwrap();
    }
}

/// Settles enough rounds with faults for a rollback to take effect.
fn fail(world: &mut World) {
    settle(world, 4, Some(FaultKind::Trap));
}

/// Afterwards the policy is active, and has decided no round.
fn activate(world: &mut World, name: &str) {
    world.stage(name, true);
    world.operate("", PolicyUpload::native(name).activation()).reply.unwrap();
    settle(world, 1, None);
}

fn assert_active(world: &World, slot: Slot, name: &str) {
    let row = &world.state.slot(slot).row;
    assert_eq!((row.active, row.scheduled), (Some(policy(name)), None), "{name}");
}

fn assert_stays(world: &World, slot: Slot, name: &str, obstacle: RollbackObstacle) {
    assert_active(world, slot, name);
    assert_eq!(world.state.rollback_obstacle(slot), Some(obstacle), "{name}");
    assert!(!world.state.recent_failure(slot).unwrap().caused_rollback);
}

fn set_last_resort(world: &mut World, name: &str) {
    world.stage(name, true);
    world.operate("", Operation::SetBuiltin { slot: Slot::Reward, policy: policy(name) }).reply.unwrap();
}

#[test]
fn an_only_policy_stays_after_traps_and_after_timeouts() {
    for (slot, name) in [(Slot::Reward, "flat"), (Slot::Ban, "strikes")] {
        for fault in [FaultKind::Trap, FaultKind::Deadline] {
            let mut world = cluster(LAST, name);
            let issued = world.state.ledger.issued;
            settle(&mut world, 30, Some(fault));
            assert_stays(&world, slot, name, NoPrevious);
            assert_eq!(world.state.ledger.issued, issued);
        }
    }
}

#[test]
fn a_reward_policy_returns_only_to_a_memory_that_knows_all_pay() {
    // Both policies, and whether the first returns after the second has paid. It always returns before that.
    for (first, second, returns) in [
        ("flat", "credit:1", true),
        ("credit:99", "credit:1", true),
        ("credit:99", "credit2:1", true),
        ("credit2:99", "credit:1", true),
        ("credit:99", "credit-copy:1", false),
        ("credit:99", "flat", false),
        ("credit:99", "count", false),
        // Its memory is all zeros, which may mean that a bonus is not paid yet.
        ("credit:1", "credit-copy:1", false),
    ] {
        for paid_rounds in [0, 2] {
            let mut world = cluster(LAST, first);
            activate(&mut world, second);
            settle(&mut world, paid_rounds, None);
            fail(&mut world);

            if returns || paid_rounds == 0 {
                assert_active(&world, Slot::Reward, first);
            } else {
                assert_stays(&world, Slot::Reward, second, OldMemory);
            }
        }
    }
}

#[test]
fn a_reward_policy_whose_added_fields_were_deleted_does_not_return() {
    let mut world = cluster(LAST, "credit:99");
    activate(&mut world, "credit2:99");
    settle(&mut world, 2, None);
    activate(&mut world, "credit2b:99");
    fail(&mut world);
    assert_stays(&world, Slot::Reward, "credit2b:99", OldMemory);
}

#[test]
fn a_ban_policy_returns_with_its_old_memory() {
    let mut world = cluster(LAST, "strikes");
    activate(&mut world, "strikes2");
    settle(&mut world, 2, None);
    fail(&mut world);
    assert_active(&world, Slot::Ban, "strikes");
}

#[test]
fn a_policy_that_ran_without_members_has_decided_nothing() {
    let mut world = World::at_level(LAST, Settings::default(), &["flat"]);
    settle(&mut world, 3, None);
    activate(&mut world, "all:1");
    world.apply(Command::Join(world.join("A"))).reply.unwrap();
    fail(&mut world);
    assert_stays(&world, Slot::Reward, "all:1", Untried);
}

#[test]
fn a_rollback_that_an_operator_has_also_asked_for_is_not_cancelled() {
    let mut world = cluster(LAST, "credit:99");
    activate(&mut world, "credit-copy:1");
    settle(&mut world, 3, Some(FaultKind::Trap));
    world.operate("", Operation::Rollback(Slot::Reward)).reply.unwrap();
    settle(&mut world, 1, None);
    assert_active(&world, Slot::Reward, "credit:99");
}

#[test]
fn memory_from_the_files_of_a_restore_prevents_the_rollback() {
    let mut backup = cluster(LAST, "credit:99");
    activate(&mut backup, "credit-copy:1");
    let mut files = backup.clone();
    settle(&mut files, 2, None);

    let mut world = backup;
    world.restore_backup(100, Some(&files));
    let earned = |world: &World| world.state.members[&node("A")].hot.earned;
    assert_eq!(earned(&world), earned(&files));
    assert!(world.state.rollback_obstacle(Slot::Reward).is_some());
}

#[test]
fn an_upgrade_cancels_a_scheduled_rollback_to_the_last_resort_or_to_no_policy() {
    for has_last_resort in [true, false] {
        let mut world = cluster(BEFORE, "all:1");
        if has_last_resort {
            set_last_resort(&mut world, "flat");
        }
        settle(&mut world, 3, Some(FaultKind::Trap));
        world.raise_level(LAST);
        fail(&mut world);
        assert_stays(&world, Slot::Reward, "all:1", NoPrevious);
    }
}

#[test]
fn after_an_upgrade_the_last_resort_expires_as_any_candidate() {
    let mut world = cluster(BEFORE, "all:1");
    set_last_resort(&mut world, "flat");
    settle(&mut world, CANDIDATE_ROUNDS + 1, None);
    assert!(world.state.policies.contains_key(&policy("flat")));

    world.raise_level(LAST);
    settle(&mut world, 1, None);
    assert!(!world.state.policies.contains_key(&policy("flat")));
}

#[test]
fn after_an_upgrade_only_a_policy_that_has_decided_since_returns() {
    let mut world = cluster(BEFORE, "flat");
    set_last_resort(&mut world, "flat");
    activate(&mut world, "all:1");
    world.raise_level(LAST);
    fail(&mut world);
    assert_stays(&world, Slot::Reward, "all:1", Untried);

    // Once an operator has chosen it, the former last resort returns as often as any other policy.
    activate(&mut world, "flat");
    for _ in 0..2 {
        settle(&mut world, 1, None);
        activate(&mut world, "all:2");
        fail(&mut world);
        assert_active(&world, Slot::Reward, "flat");
    }
}

#[test]
fn a_last_resort_that_is_active_at_the_upgrade_stays_but_never_returns() {
    let mut world = cluster(BEFORE, "all:1");
    set_last_resort(&mut world, "flat");
    fail(&mut world);
    world.raise_level(LAST);
    settle(&mut world, 2, None);
    assert_active(&world, Slot::Reward, "flat");

    activate(&mut world, "all:2");
    fail(&mut world);
    assert_stays(&world, Slot::Reward, "all:2", Untried);
}

#[test]
fn a_slot_that_is_neutral_at_the_upgrade_does_not_become_neutral_again() {
    let mut world = cluster(BEFORE, "all:1");
    fail(&mut world);
    world.raise_level(LAST);
    assert_eq!(world.state.slot(Slot::Reward).row.active, None);

    activate(&mut world, "all:2");
    fail(&mut world);
    assert_stays(&world, Slot::Reward, "all:2", NoPrevious);
}

#[test]
fn an_upgrade_cancels_a_scheduled_rollback_and_no_other_follows() {
    for (slot, first, second) in [(Slot::Reward, "flat", "all:1"), (Slot::Ban, "strikes", "strikes2")] {
        let mut world = cluster(LAST, first);
        activate(&mut world, second);
        settle(&mut world, 3, Some(FaultKind::Trap));
        assert!(world.state.slot(slot).row.scheduled.unwrap().is_rollback);

        world.raise_level(FeatureLevel::NEWEST);
        settle(&mut world, 30, Some(FaultKind::Trap));
        assert_active(&world, slot, second);
        assert!(!world.state.recent_failure(slot).unwrap().caused_rollback);
    }
}
