use alloc::format;

use super::*;
use crate::members::owner::OwnerAction;
use crate::scripts::world::{SimulatedRound, World, node};
use crate::{Command, FeatureLevel, Operation, Settings};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

fn cluster(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &["strikes", "flat"]);
    for name in ["A", "B"] {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }
    settle(&mut world, 2);
    world
}

fn settle(world: &mut World, rounds: u64) {
    (0..rounds).for_each(|_| drop(world.settle(&SimulatedRound::default())));
}

/// Returns the number of changed members.
fn add(world: &mut World, names: &[&str], start_ms: Option<u64>, ms: u64, reason: &str) -> Result<u64, Rejection> {
    let nodes = names.iter().map(|name| node(name)).collect();
    let request = WindowRequest { nodes, start_ms, end: WindowEnd::After(ms) };
    let reply = world.operate(reason, Operation::AddMaintenance(request)).reply?;
    let Reply::Maintenance { count, .. } = reply else { panic!("{reply:?}") };
    Ok(count)
}

fn lift(world: &mut World, start_ms: Option<u64>) -> Result<Reply, Rejection> {
    world.operate("done", Operation::LiftMaintenance { nodes: [node("A")].into(), start_ms }).reply
}

fn as_owner(world: &mut World, action: OwnerAction) -> Result<Reply, Rejection> {
    world.apply(world.owner_request(node("A"), action)).reply
}

fn member(world: &World) -> &Member {
    &world.state.members[&node("A")]
}

fn has_maintenance(world: &World) -> bool {
    world.state.expects_maintenance(member(world), 1)
}

#[test]
fn the_windows_of_owners_and_operators_are_independent() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let end = || OwnerAction::EndMaintenance { start_ms: None };
    assert_eq!(add(&mut world, &["A"], None, 2 * DAY, "moves"), Ok(1));
    settle(&mut world, 2);
    assert_eq!(as_owner(&mut world, end()), Err(Rejection::Maintenance(MaintenanceError::NoWindow)));

    let whole_quota = || OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: 8 * HOUR };
    as_owner(&mut world, whole_quota()).unwrap();
    as_owner(&mut world, end()).unwrap();
    settle(&mut world, 3);
    assert!(has_maintenance(&world));

    as_owner(&mut world, whole_quota()).unwrap();
    lift(&mut world, None).unwrap();
    settle(&mut world, 3);
    assert!(has_maintenance(&world));

    as_owner(&mut world, end()).unwrap();
    settle(&mut world, 3);
    assert!(!has_maintenance(&world));
}

#[test]
fn a_repeated_command_adds_no_window_and_cancels_no_later_one() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let next_week = Some(world.now_ms + 7 * DAY);
    assert_eq!(add(&mut world, &["A"], next_week, HOUR, "reboot"), Ok(1));
    assert_eq!(add(&mut world, &["A", "B"], next_week, HOUR, "reboot"), Ok(1));
    assert!(!has_maintenance(&world));

    for _ in 0..3 {
        add(&mut world, &["A"], None, HOUR, "reboot").unwrap();
        settle(&mut world, 1);
    }
    assert_eq!(member(&world).operator_windows().len(), 2);

    lift(&mut world, None).unwrap();
    assert_eq!(lift(&mut world, None), Err(Rejection::Maintenance(MaintenanceError::NoOperatorWindow)));
    settle(&mut world, 3);
    lift(&mut world, next_week).unwrap();
    assert_eq!(member(&world).profile.operator_windows, None);
}

#[test]
fn past_windows_make_room_for_new_ones() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let interval_ms = world.state.meta.settings.interval_ms;
    for _ in 0..2 * OPERATOR_WINDOWS {
        add(&mut world, &["A"], None, interval_ms, "reboot").unwrap();
        settle(&mut world, 5);
        assert_eq!(member(&world).operator_windows().len(), 1);
    }
}

#[test]
fn a_member_with_too_many_windows_prevents_the_change_for_all() {
    let mut world = cluster(FeatureLevel::NEWEST);
    for number in 0..OPERATOR_WINDOWS {
        add(&mut world, &["A"], None, HOUR, &format!("work {number}")).unwrap();
    }

    let refusal = Rejection::Maintenance(MaintenanceError::TooManyOfOperators(node("A")));
    assert_eq!(add(&mut world, &["A", "B"], None, HOUR, "more"), Err(refusal));
    assert_eq!(world.state.members[&node("B")].operator_windows(), []);
}

#[test]
fn a_cluster_with_older_supers_refuses_a_window() {
    let mut world = cluster(FeatureLevel(12));
    assert!(add(&mut world, &["A"], None, HOUR, "reboot").is_err());
    assert_eq!(member(&world).operator_windows(), []);
}
