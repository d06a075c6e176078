use super::*;
use crate::testing::PolicyUpload;
use crate::transcripts::world::{World, node};
use crate::{Command, FeatureLevel, Operation, RoundId, Settings};

/// A cluster whose member A has answered in three rounds.
fn with_policy(level: FeatureLevel, policy: &str) -> World {
    let mut world = World::at_level(level, Settings::default(), &[policy]);
    join(&mut world, "A");
    world.settle_rounds(3);
    world
}

/// The member is in the queue afterwards.
fn join(world: &mut World, name: &str) {
    world.apply(Command::Join(world.join(name))).reply.unwrap();
    world.settle_rounds(1);
}

/// The policy decides two rounds.
fn activate(world: &mut World, policy: &str) {
    world.stage(policy, true);
    world.operate("", PolicyUpload::native(policy).activation()).reply.unwrap();
    world.settle_rounds(3);
}

fn restored(backup: &World, genesis: u8, files: Option<&World>) -> World {
    let mut world = backup.clone();
    world.restore_backup(genesis, files);
    world.now_ms = world.state.clock.stamp_ms;
    world.start_restored();
    world
}

/// A member's points, and its row in the present memory.
fn account(world: &World, name: &str) -> (i64, Vec<u8>) {
    let member = &world.state.members[&node(name)];
    let mut row = Vec::new();
    world.state.slot(Slot::Reward).memory.read(member.profile.number, &mut row);
    (member.hot.earned.0, row)
}

fn reported(world: &World, is_applied: bool) -> Vec<&str> {
    let lines = world.state.restore_differences().filter(|it| it.subject == Subject::RewardMemory);
    lines.filter(|it| it.is_applied == is_applied).map(|it| it.name.as_str()).collect()
}

fn saved_names(world: &World) -> Vec<String> {
    world.state.memories(Slot::Reward).saved.iter().filter_map(|saved| name_of(&saved.layout)).collect()
}

#[test]
fn each_member_has_the_points_and_the_credit_of_the_files() {
    for level in [FeatureLevel(0), FeatureLevel(12), FeatureLevel::NEWEST] {
        let backup = with_policy(level, "credit:7");
        let mut files = backup.clone();

        // The restore numbers new members in the order of their keys.
        join(&mut files, "C");
        files.settle_rounds(3);
        join(&mut files, "B");
        files.settle_rounds(1);
        assert_eq!(["A", "B", "C"].map(|name| account(&files, name)), [(6, vec![3]), (0, vec![1]), (2, vec![3])]);

        let first = restored(&backup, 100, Some(&files));
        let second = restored(&backup, 101, Some(&first));
        for world in [&first, &second] {
            for name in ["A", "B", "C"] {
                assert_eq!(account(world, name), account(&files, name), "{name} at level {level}");
            }
            assert_eq!((reported(world, true), reported(world, false)), (vec!["credit"], vec![]));
        }
    }
}

#[test]
fn credit_that_was_paid_to_the_last_point_does_not_return() {
    let backup = with_policy(FeatureLevel::NEWEST, "credit:7");
    let mut files = backup.clone();
    files.settle_rounds(3);
    assert_eq!(account(&restored(&backup, 100, Some(&files)), "A"), (6, vec![0]));
}

#[test]
fn the_memory_stays_if_the_points_do() {
    let backup = with_policy(FeatureLevel::NEWEST, "credit:7");
    for files in [None, Some(&backup)] {
        let world = restored(&backup, 100, files);
        assert_eq!(account(&world, "A"), (0, vec![3]));
        assert!(reported(&world, true).is_empty() && reported(&world, false).is_empty());
    }
}

#[test]
fn the_backups_policy_shares_the_memory_of_a_version_that_adds_to_it() {
    let backup = with_policy(FeatureLevel::NEWEST, "credit:7");
    let mut files = backup.clone();
    activate(&mut files, "credit2:7");
    files.settle_rounds(1);

    let world = restored(&backup, 100, Some(&files));
    assert_eq!(account(&world, "A"), (6, vec![1, 3]));
    assert!(reported(&world, false).is_empty());
}

#[test]
fn the_original_of_a_copy_is_listed_until_a_restore_is_confirmed() {
    for level in [FeatureLevel(12), FeatureLevel::NEWEST] {
        let backup = with_policy(level, "count");
        let mut files = backup.clone();
        activate(&mut files, "count2");

        let mut world = restored(&backup, 100, Some(&files));
        assert_eq!(account(&world, "A").1, [4, 0, 0, 0]);
        assert_eq!((reported(&world, false), saved_names(&world)), (vec!["count"], vec!["count2".into()]));
        assert_eq!(reported(&restored(&backup, 101, Some(&world)), false), ["count"]);

        world.operate("", Operation::ConfirmRestore).reply.unwrap();
        assert!(reported(&restored(&backup, 101, Some(&world)), false).is_empty());
    }
}

#[test]
fn a_saved_memory_of_the_files_is_older_than_the_next_round() {
    let backup = with_policy(FeatureLevel::NEWEST, "count");
    let mut files = backup.clone();
    activate(&mut files, "count2");
    files.settle_rounds(20);

    let mut world = restored(&backup, 100, Some(&files));
    join(&mut world, "A");
    activate(&mut world, "tally");
    let rounds: Vec<RoundId> = world.state.memories(Slot::Reward).saved.iter().map(|it| it.updated_round).collect();
    assert_eq!(saved_names(&world), ["count", "count2"]);
    assert!(rounds[0] > rounds[1], "{rounds:?}");
}

#[test]
fn the_oldest_memory_makes_room_for_rollbacks() {
    let backup = with_policy(FeatureLevel::NEWEST, "flat");
    let mut files = backup.clone();
    for policy in ["tally", "credit:99", "count", "count2"] {
        activate(&mut files, policy);
    }

    let world = restored(&backup, 100, Some(&files));
    assert_eq!(saved_names(&world), ["count2", "count", "credit"]);
    assert_eq!(reported(&world, false), ["tally"]);
}

#[test]
fn after_a_fork_the_backups_memory_stays_and_is_listed() {
    let mut backup = with_policy(FeatureLevel::NEWEST, "credit:7");
    let mut files = restored(&backup, 100, None);
    backup.settle_rounds(1);
    join(&mut files, "A");
    files.settle_rounds(2);

    let world = restored(&backup, 101, Some(&files));
    assert_eq!((account(&world, "A"), reported(&world, false)), ((5, vec![4]), vec!["credit"]));
}

#[test]
fn a_step_that_does_not_fit_changes_nothing() {
    let mut world = with_policy(FeatureLevel::NEWEST, "credit:7");
    world.restore_backup(100, None);
    let before = world.state.slot(Slot::Reward).clone();

    let other = with_policy(FeatureLevel::NEWEST, "count");
    let block = |place, bytes| Recovery::MemoryBlock(MemoryBlock { place, block: 0, bytes });
    for step in [
        Recovery::MemoryLayouts(MemoryLayouts::of(&other.state).into()),
        block(MemoryPlace::PRESENT, vec![1; 255]),
        block(MemoryPlace::PRESENT, vec![0; 256]),
        block(MemoryPlace::FIRST_SAVED, vec![1; 256]),
    ] {
        world.operate("", Operation::Recover(step.into())).reply.unwrap();
        assert_eq!(*world.state.slot(Slot::Reward), before);
    }
}
