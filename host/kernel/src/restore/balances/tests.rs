use std::collections::BTreeMap;

use test_support::seeds;

use super::*;
use crate::base::envelope::{CLAIM_TYPE, PAYOUT_ADDRESS_TYPE};
use crate::base::random::Random;
use crate::model::access::signed::tests::id;
use crate::model::points::{CutOff, PayoutRequest};
use crate::rules::points::payout::tests::{close, close_with, return_rows, with_address};
use crate::transcripts::world::{World, node};
use crate::{
    Command, Compensation, Digest, FeatureLevel, Genesis, Operation, Restore, RoundId, SettingChange, Settings, Super,
};

/// A running cluster whose restore is confirmed.
fn restored(backup: &World, genesis: u8, files: Option<&World>) -> World {
    let mut world = backup.clone();
    world.restore_backup(genesis, files);
    world.now_ms = world.state.clock.stamp_ms;
    world.start_restored();
    world.operate("", Operation::ConfirmRestore).reply.unwrap();
    world
}

/// The two sides of a fork of [`with_address`].
fn fork() -> (World, World) {
    (with_address(), restored(&with_address(), 100, None))
}

fn give(world: &mut World, key: u8, points: i64) {
    if !world.state.members.contains_key(&id(key)) {
        world.join_key(key).unwrap();
    }
    let line = Compensation { node: id(key), points: Points(points), round: RoundId(0), reason: String::new() };
    world.operate("", Operation::Compensate(vec![line])).reply.unwrap();
}

fn earned(world: &World, key: u8) -> i64 {
    world.state.members.get(&id(key)).map_or(0, |member| member.hot.earned.0)
}

fn spent_twice(world: &World) -> i64 {
    let conflicts = world.state.restore_differences().filter(|it| it.subject == Subject::Conflicts);
    conflicts.filter_map(|it| it.points).map(|points| points.0).sum()
}

/// A random credit, claim or payout. Returns the key, and the changes of its earned, claimed and paid points.
fn move_points(world: &mut World, random: &mut Random, number: usize) -> (u8, [i64; 3]) {
    let key = 1 + random.index(4) as u8;
    let points = 1 + random.index(1_000) as i64;
    let Some(member) = world.state.members.get(&id(key)).cloned() else {
        // This is more than all sides together spend.
        give(world, key, 100_000);
        world.sign_for(PAYOUT_ADDRESS_TYPE, &[key], key, 1, r#""address":"bank""#);
        return (key, [100_000, 0, 0]);
    };

    match random.index(3) {
        0 => {
            world.settle_rounds(1);
            let sequence = member.profile.claim.as_ref().map_or(1, |last| last.sequence + 1);
            world.sign_for(CLAIM_TYPE, &[key], key, sequence, &format!(r#""amount":{points}"#));
            (key, [-points, points, 0])
        }
        1 => {
            let until =
                CutOff::new(0, world.state.ledger.payouts.len() as u32, [(member.profile.number, Points(points))]);
            close_with(world, PayoutRequest { until: Some(until), ..PayoutRequest::new(&number.to_string(), 0) });
            (key, [-points, 0, points])
        }
        _ => {
            give(world, key, points);
            (key, [points, 0, 0])
        }
    }
}

#[test]
fn any_backup_with_any_files_has_each_point_of_both_once() {
    for seed in 0..seeds(1, 4, 4) {
        let mut random = Random::new(seed);
        let mut first = World::create(Settings::default(), &[]);
        first.checks_proofs = true;
        // Each copy of the cluster comes with the movements that it knows, by their numbers.
        let mut copies = vec![(first, BTreeMap::<usize, (u8, [i64; 3])>::new())];
        for genesis in 100..125 {
            let (backup, mut ledger) = copies[random.index(copies.len())].clone();
            let mut files = None;
            if random.index(4) > 0 {
                let (other, its_ledger) = &copies[random.index(copies.len())];
                ledger.extend(its_ledger);
                files = Some(other).filter(|other| other.state.complements(&backup.state));
            }

            let mut world = restored(&backup, genesis, files);
            for key in 1..=4 {
                let sum = |at: usize| ledger.values().filter(|it| it.0 == key).map(|it| it.1[at]).sum::<i64>();
                let found = [earned(&world, key), world.balance(key)];
                assert_eq!(found, [sum(0), sum(1)], "seed {seed}, restore {genesis}, key {key}");
            }
            assert_eq!(world.state.paid_points().0, ledger.values().map(|it| it.1[2]).sum::<i64>());

            for _ in 0..2 {
                ledger.insert(copies.len(), move_points(&mut world, &mut random, copies.len()));
                copies.push((world.clone(), ledger.clone()));
            }
        }
    }
}

#[test]
fn a_claim_a_payout_and_a_return_that_both_sides_made_count_once() {
    let (mut backup, mut files) = fork();
    for world in [&mut backup, &mut files] {
        world.sign_for(CLAIM_TYPE, &[2], 2, 1, r#""amount":20"#);
        let rows = (0..).zip(close(world, "march").1).collect();
        return_rows(world, "march", rows).unwrap();
        close(world, "april");
        give(world, 1, 3);
    }

    let world = restored(&backup, 101, Some(&files));
    assert_eq!([earned(&world, 1), world.state.paid_points().0], [6, 20]);
    assert_eq!([earned(&world, 2), world.balance(2), spent_twice(&world)], [0, 20, 0]);
}

#[test]
fn different_payouts_of_one_name_both_count_and_points_that_both_paid_are_reported() {
    let (mut backup, mut files) = fork();
    close(&mut backup, "march");
    give(&mut backup, 1, 7);
    give(&mut files, 1, 5);
    close(&mut files, "march");

    let world = restored(&backup, 101, Some(&files));
    assert!(world.state.ledger.payouts[&2].name.starts_with("march-"));
    assert_eq!([earned(&world, 1), world.state.paid_points().0, spent_twice(&world)], [0, 45, 13]);

    for side in [&backup, &files, &restored(&backup, 103, Some(&files))] {
        let again = restored(side, 102, Some(&world));
        assert_eq!([earned(&again, 1), again.state.paid_points().0, spent_twice(&again)], [0, 45, 0]);
    }
}

#[test]
fn after_a_fork_the_stricter_admission_applies() {
    for (in_backup, in_files, applies) in [
        ("invited", "local", "invited"),
        ("local", "invited", "invited"),
        ("open", "local", "local"),
        ("local", "open", "local"),
    ] {
        let (mut backup, mut files) = fork();
        for (world, value) in [(&mut backup, in_backup), (&mut files, in_files)] {
            let change = SettingChange { key: "cluster.admission".into(), value: value.into() };
            world.operate("", Operation::ChangeSettings(vec![change])).reply.unwrap();
        }

        let settings = restored(&backup, 101, Some(&files)).state.latest_settings();
        assert_eq!(settings.value("cluster.admission").unwrap(), applies, "{in_backup} and {in_files}");
    }
}

#[test]
fn after_a_fork_the_backups_decisions_stay_and_the_files_add_members_and_protections() {
    let (mut backup, mut files) = fork();
    backup.sign_for(PAYOUT_ADDRESS_TYPE, &[1], 1, 2, r#""address":"bank 2""#);
    give(&mut backup, 3, 30);
    give(&mut files, 4, 40);
    files.sign_for(PAYOUT_ADDRESS_TYPE, &[4], 4, 1, r#""address":"bank 4""#);
    for (world, key, value) in
        [(&mut backup, "cluster.admission", "invited"), (&mut files, "payouts.hide_addresses", "true")]
    {
        let change = SettingChange { key: key.into(), value: value.into() };
        world.operate("", Operation::ChangeSettings(vec![change])).reply.unwrap();
    }

    let world = restored(&backup, 101, Some(&files));
    let address = |key| world.state.members[&id(key)].payout_address().unwrap().as_str();
    assert_eq!((address(1), address(4), earned(&world, 3), earned(&world, 4)), ("bank 2", "bank 4", 30, 40));
    assert!(world.state.is_closed() && world.state.hides_payout_addresses());
    assert_eq!(world.findings(false), [(Subject::Owners, 1), (Subject::Settings, 1), (Subject::Conflicts, 1)]);
    assert_eq!(world.state.confirmed_restore().unwrap().recovered_until_ms, None);
}

#[test]
fn a_recovered_compensation_cannot_be_repeated_and_one_that_both_sides_paid_is_reported() {
    let (mut backup, mut files) = fork();
    let pay = |world: &mut World, key: &[u8]| {
        let line = Compensation { node: id(1), points: Points(5), round: RoundId(0), reason: String::new() };
        world.operate("", Operation::CompensateOnce { key: Digest::of(key), lines: vec![line] }).reply.is_ok()
    };

    files.now_ms += 1_000;
    assert!(pay(&mut backup, b"both") && pay(&mut files, b"both") && pay(&mut files, b"later"));

    let mut world = restored(&backup, 101, Some(&files));
    assert!(!pay(&mut world, b"later"));
    assert!(!pay(&mut restored(&backup, 102, None), b"both"));
    assert_eq!(world.findings(false), [(Subject::Conflicts, 2)], "the fork, and the compensation");
}

#[test]
fn points_that_a_restore_at_level_7_lost_come_back_with_the_newer_backup_once() {
    let mut newer = World::at_level(FeatureLevel::SEVEN, Settings::default(), &[]);
    give(&mut newer, 1, 10);
    let older = newer.clone();
    newer.settle_rounds(2);
    give(&mut newer, 1, 100);
    give(&mut newer, 2, 20);
    assert_eq!(earned(&restored(&older, 99, Some(&newer)), 1), 110);

    for compensated in [1, 100] {
        let mut files = older.clone();
        let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
        let restore = Restore { genesis: Genesis([99; 16]), founder, now_ms: newer.now_ms, level: FeatureLevel::SEVEN };
        files.now_ms = newer.now_ms;
        files.apply(Command::Restore(Box::new(restore))).reply.unwrap();
        give(&mut files, 1, compensated);

        let twin = restored(&newer, 97, Some(&files));
        files = restored(&older, 98, Some(&files));
        for (genesis, backup) in (100..).zip([&newer, &older, &newer, &twin]) {
            files = restored(backup, genesis, Some(&files));
            assert_eq!([earned(&files, 1), earned(&files, 2)], [110, 20], "restore {genesis}");
        }
    }
}
