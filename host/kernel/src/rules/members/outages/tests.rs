//! Outages as settlements record them.

use super::*;
use crate::model::members::OwnerAction;
use crate::model::rounds::{cause, fact};
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, FeatureLevel, Leave, Operation, RowWrite, Settings};

/// A cluster without policies and with rounds of 10 s, in which A has served.
fn cluster(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &[]);
    world.apply(Command::Join(world.join("A"))).reply.unwrap();
    play(&mut world, "++");
    world
}

/// Settles rounds in which A is up (`+`), down (`-`), down in a suspect round (`?`) or unobserved (`.`).
fn play(world: &mut World, rounds: &str) -> Vec<OutageRow> {
    let mut rows = Vec::new();
    for mark in rounds.chars() {
        let only_if = |marks: &str| marks.contains(mark).then(|| node("A")).into_iter().collect();
        let causes = if mark == '?' { cause::LAG } else { 0 };
        let round = SimulatedRound { down: only_if("-?"), unknown: only_if("."), causes, ..SimulatedRound::default() };
        rows.extend(rows_of(world.settle(&round).writes));
    }
    rows
}

fn rows_of(writes: Vec<RowWrite>) -> Vec<OutageRow> {
    writes.into_iter().filter_map(|write| if let RowWrite::Outage(row) = write { Some(*row) } else { None }).collect()
}

fn kinds_and_seconds(rows: &[OutageRow]) -> Vec<(OutageKind, u64)> {
    rows.iter().map(|row| (row.outage.kind, row.outage.duration_ms(0) / 1_000)).collect()
}

fn member(world: &World) -> &Member {
    &world.state.members[&node("A")]
}

#[test]
fn outages_follow_the_facts_without_any_policy() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let start_ms = world.state.rounds.settled_ms;
    let rows = play(&mut world, "-+..+-..-+??+?-+");
    let down = OutageKind::Down;
    let doubtful = OutageKind::Doubtful;
    assert_eq!(kinds_and_seconds(&rows), [(down, 10), (down, 40), (doubtful, 20), (down, 20)]);
    assert_eq!((rows[0].outage.from_ms, rows[0].previous, rows[1].previous), (start_ms, None, Some(rows[0].index)));
}

#[test]
fn the_second_failed_round_confirms_an_outage_and_later_ones_write_nothing() {
    let mut world = cluster(FeatureLevel::NEWEST);
    play(&mut world, "-+-.");
    assert!(member(&world).lasting_outage().is_some() && member(&world).confirmed_outage().is_none());

    play(&mut world, "-");
    let confirmed = member(&world).profile.clone();
    assert!(member(&world).confirmed_outage().is_some());

    play(&mut world, "--?");
    assert_eq!(member(&world).profile, confirmed);
    assert_eq!(world.state.facts_of(member(&world)).condition, Condition::Down, "a doubt does not revive it");
}

#[test]
fn an_outage_beyond_its_window_is_no_maintenance() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let window = OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: 100_000 };
    world.apply(world.owner_request(node("A"), window)).reply.unwrap();
    play(&mut world, "++-----");
    assert!(member(&world).confirmed_outage().is_none());
    let rows = play(&mut world, "--------+");
    assert_eq!(kinds_and_seconds(&rows), [(OutageKind::Maintenance, 100), (OutageKind::Down, 30)]);
    assert_eq!(rows[0].outage.until_ms, Some(rows[1].outage.from_ms));
}

#[test]
fn a_ban_keeps_the_cause_of_a_lasting_outage() {
    for (before, cause) in [("+", OutageCause::Banned), ("-", OutageCause::NoConnection)] {
        let mut world = cluster(FeatureLevel::NEWEST);
        play(&mut world, before);
        world.operate("abuse", Operation::Ban { node: node("A"), rounds: 20 }).reply.unwrap();
        assert_eq!(play(&mut world, "---"), []);
        assert_eq!(member(&world).lasting_outage().unwrap().cause, cause);
    }
}

#[test]
fn the_outage_of_a_stopped_follower_ends_with_its_removal() {
    let mut world = cluster(FeatureLevel::NEWEST);
    world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms })).reply.unwrap();
    play(&mut world, &"-".repeat(20));
    let rows = rows_of(world.operate("gone", Operation::RemoveMember(node("A"))).writes);
    assert_eq!(
        (kinds_and_seconds(&rows), &rows[0].outage.cause),
        ([(OutageKind::Down, 200)].into(), &OutageCause::Stopped)
    );
}

#[test]
fn a_member_that_flaps_gets_a_bounded_number_of_rows_and_loses_no_time() {
    let mut world = cluster(FeatureLevel::NEWEST);
    assert_eq!(play(&mut world, &"-++".repeat(50)).len(), usize::from(OUTAGES_PER_DAY));
    world.now_ms += DAY_MS;
    let rows = play(&mut world, "+-+");
    assert_eq!(kinds_and_seconds(&rows), [(OutageKind::Down, 300), (OutageKind::Down, 10)]);
    assert_eq!(rows[0].outage.count, 30);
}

#[test]
fn an_outage_from_before_the_upgrade_begins_when_the_member_last_served() {
    let mut world = cluster(FeatureLevel::SEVEN);
    assert_eq!(play(&mut world, "-+---"), []);
    assert_eq!(member(&world).profile.outages, None);
    world.raise_level(FeatureLevel::NEWEST);
    assert_eq!(kinds_and_seconds(&play(&mut world, "-+")), [(OutageKind::Down, 40)]);
}

#[test]
fn a_rewind_of_the_time_leaves_no_outage_in_the_future() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let true_ms = world.now_ms;
    let jump = |world: &mut World, jump_ms: i64| {
        let after = world.state.clock.time_changed_at();
        let clocks = crate::model::time::ClockOffsets::default();
        let adjust = crate::model::time::AdjustTime { now_ms: world.now_ms, after, jump_ms, clocks };
        world.apply(Command::AdjustTime(adjust)).reply.unwrap();
        world.now_ms = world.state.clock.stamp_ms;
    };

    jump(&mut world, 7_200_000);
    play(&mut world, "--");
    jump(&mut world, -7_200_000);
    assert_eq!(member(&world).lasting_outage().unwrap().from_ms, true_ms + 20_000);
}

#[test]
fn time_without_observations_does_not_prolong_an_outage() {
    let mut world = cluster(FeatureLevel::NEWEST);
    let mut rows = play(&mut world, "-....+-");
    world.now_ms += 8 * 3_600_000;
    rows.extend(play(&mut world, "+"));
    assert_eq!(kinds_and_seconds(&rows), [(OutageKind::Down, 10); 2]);
}

/// A cluster in which A was down, and has just left the queue for a long ban.
fn banned_after(silence: u16) -> World {
    let miss = |world: &mut World| {
        let mut settle = world.settlement(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
        settle.report.pinged = vec![u8::from(silence == fact::MISSED)];
        settle.report.facts = vec![silence];
        world.apply(Command::Settle(Box::new(settle))).reply.unwrap();
    };

    let mut world = cluster(FeatureLevel::NEWEST);
    miss(&mut world);
    world.operate("silent", Operation::Ban { node: node("A"), rounds: 100 }).reply.unwrap();
    miss(&mut world);
    world
}

fn runs_again_after_hello(world: &mut World) -> bool {
    world.apply(Command::BannedHello(node("A"))).reply.unwrap();
    world.state.runs_again(member(world))
}

#[test]
fn a_banned_follower_runs_again_for_as_long_as_it_says_hello() {
    let mut world = banned_after(fact::ABSENT);
    assert!(!world.state.runs_again(member(&world)));
    assert!(runs_again_after_hello(&mut world));
    assert!(!world.state.should_log_banned_hello(&node("A")));

    play(&mut world, &".".repeat(10));
    assert!(world.state.should_log_banned_hello(&node("A")) && world.state.runs_again(member(&world)));

    play(&mut world, &".".repeat(11));
    assert!(!world.state.runs_again(member(&world)));
}

#[test]
fn a_follower_that_was_connected_at_its_ban_runs_again_only_after_a_pause() {
    let mut world = banned_after(fact::MISSED);
    for _ in 0..3 {
        assert!(!runs_again_after_hello(&mut world));
        play(&mut world, &".".repeat(10));
    }

    play(&mut world, &".".repeat(11));
    assert!(runs_again_after_hello(&mut world));
}
