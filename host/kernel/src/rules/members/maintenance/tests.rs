use super::*;
use crate::model::members::OwnerAction;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, FeatureLevel, Ip, Operation, Settings};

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
    lift_chosen(world, WindowChoice { start_ms, end_ms: None })
}

fn lift_chosen(world: &mut World, choice: WindowChoice) -> Result<Reply, Rejection> {
    world.operate("done", Operation::LiftMaintenance { nodes: [node("A")].into(), choice }).reply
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
fn a_repeated_command_does_no_harm_and_cancels_no_later_window() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let next_week = Some(world.now_ms + 7 * DAY);
    assert_eq!(add(&mut world, &["A"], next_week, HOUR, "reboot"), Ok(1));
    assert_eq!(add(&mut world, &["A", "B"], next_week, HOUR, "reboot"), Ok(1));
    assert!(!has_maintenance(&world));

    for _ in 0..3 {
        add(&mut world, &["A"], None, HOUR, "reboot").unwrap();
        settle(&mut world, 1);
    }
    assert_eq!(member(&world).operator_windows().len(), 4);

    lift(&mut world, None).unwrap();
    assert_eq!(lift(&mut world, None), Err(Rejection::Maintenance(MaintenanceError::NoOperatorWindow)));
    settle(&mut world, 3);
    lift(&mut world, next_week).unwrap();
    assert_eq!(member(&world).profile.operator_windows, None);
}

#[test]
fn the_end_of_a_reboot_leaves_the_window_of_a_repair() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let start_ms = world.now_ms + HOUR;
    add(&mut world, &["A"], Some(start_ms), 7 * DAY, "new disks").unwrap();
    add(&mut world, &["A"], Some(start_ms), HOUR, "reboot").unwrap();

    let unclear = Rejection::Maintenance(MaintenanceError::SeveralOperatorWindows(node("A")));
    assert_eq!(lift(&mut world, Some(start_ms)), Err(unclear));
    assert_eq!(member(&world).operator_windows().len(), 2);

    lift_chosen(&mut world, WindowChoice { start_ms: None, end_ms: Some(start_ms + HOUR) }).unwrap();
    let reasons: Vec<_> = member(&world).operator_windows().iter().map(|it| it.reason.as_str()).collect();
    assert_eq!(reasons, ["new disks"]);
}

#[test]
fn overlapping_windows_with_one_reason_stay_apart() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let [soon, tonight] = [1, 10].map(|hours| Some(world.now_ms + hours * HOUR));
    for (start_ms, hours) in [(None, 20), (None, 2), (soon, 2), (tonight, 12)] {
        assert_eq!(add(&mut world, &["A"], start_ms, hours * HOUR, "reboot"), Ok(1));
    }

    lift(&mut world, soon).unwrap();
    lift(&mut world, None).unwrap();
    let starts: Vec<_> = member(&world).operator_windows().iter().map(|it| Some(it.window.start_ms)).collect();
    assert_eq!(starts, [tonight]);
}

#[test]
fn the_active_window_that_ends_last_is_shown() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let tomorrow = Some(world.now_ms + DAY);
    add(&mut world, &["A"], tomorrow, DAY, "later").unwrap();
    as_owner(&mut world, OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: HOUR }).unwrap();
    settle(&mut world, 2);
    add(&mut world, &["A"], None, 3 * HOUR, "long").unwrap();
    let shown = |world: &World| member(world).next_window(&world.state, world.now_ms).unwrap().1.map(String::from);
    assert_eq!(shown(&world), None);

    settle(&mut world, 2);
    add(&mut world, &["A"], None, 2 * HOUR, "short").unwrap();
    settle(&mut world, 2);
    assert_eq!(shown(&world).as_deref(), Some("long"));
    let told = world.state.follower_status(&node("A")).unwrap().maintenance.unwrap();
    assert_eq!(told.end_ms - told.start_ms, 3 * HOUR);
}

#[test]
fn a_large_selection_causes_only_the_event_of_the_change_log() {
    let settings = Settings { joins_round: 2_000, ..Settings::default() };
    let mut world = World::at_level(FeatureLevel::NEWEST, settings, &["strikes", "flat"]);
    let names: Vec<_> = (0..=MAINTENANCE_EVENTS).map(|number| format!("n{number}")).collect();
    for (number, name) in (0_u16..).zip(&names) {
        let mut join = world.join(name);
        let [high, low] = number.to_be_bytes();
        join.ip = Ip::V4([11, high, low, 1]);
        world.apply(Command::Join(join)).reply.unwrap();
    }
    let all: Vec<_> = names.iter().map(|name| node(name)).collect();

    for (nodes, expected) in [(&all[1..], 1 + MAINTENANCE_EVENTS), (&all[..], 1)] {
        let request = WindowRequest { nodes: nodes.into(), start_ms: None, end: WindowEnd::After(HOUR) };
        let lift = Operation::LiftMaintenance { nodes: nodes.into(), choice: WindowChoice::default() };
        for operation in [Operation::AddMaintenance(request), lift] {
            let outcome = world.operate("power work", operation);
            assert_eq!(outcome.events.len(), expected);
            assert!(matches!(outcome.events[0], ClusterEvent::Changed(_)));
        }
    }
}

#[test]
fn past_windows_make_room_for_new_ones() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let interval_ms = world.state.settings.active.interval_ms;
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

    let first = member(&world).operator_windows()[0].window;
    assert_eq!(add(&mut world, &["A"], Some(first.start_ms), HOUR, "work 0"), Ok(0));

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
