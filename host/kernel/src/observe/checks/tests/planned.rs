//! Planned work is no failure.

use super::*;
use crate::model::members::{WindowChoice, WindowEnd, WindowRequest};

impl World {
    fn open_window(&mut self, members: &str) {
        let nodes = members.chars().map(|member| node(&member.to_string())).collect();
        let request = WindowRequest { nodes, start_ms: None, end: WindowEnd::After(3_600_000) };
        self.operate("work", Operation::AddMaintenance(request)).reply.unwrap();
        self.repeat_round(&"p".repeat(self.state.members.queue.len()), 3);
    }

    fn lift_window(&mut self, member: &str) {
        let choice = WindowChoice { start_ms: None, end_ms: None };
        self.operate("done", Operation::LiftMaintenance { nodes: vec![node(member)], choice }).reply.unwrap();
    }
}

fn world_at(level: FeatureLevel, members: &str) -> World {
    let mut world = World::with_checks_at(level, "enforce", members);
    world.measure_times();
    world.repeat_round(&"p".repeat(members.len()), 2);
    world
}

#[test]
fn restarts_in_a_window_cost_no_time_in_the_pool() {
    let waits = [FeatureLevel(13), FeatureLevel::NEWEST].map(|level| {
        let mut world = world_at(level, "ABC");
        world.open_window("A");
        world.flap(10);
        world.lift_window("A");
        world.rounds_to_return()
    });
    assert!(waits[0] > 30 && waits[1] <= 2, "{waits:?}");
}

#[test]
fn failures_before_and_after_a_window_count_and_are_forgotten_during_it() {
    let mut world = world_at(FeatureLevel::NEWEST, "ABC");
    world.flap(2);
    let return_round = world.state.pool_return_round(&world.state.members[&node("A")]).unwrap();
    world.open_window("A");
    world.flap(3);
    assert_eq!(world.state.pool_return_round(&world.state.members[&node("A")]), Some(return_round));

    world.lift_window("A");
    world.repeat_round("fpp", 3);
    world.check_round("ppp");
    assert!(world.state.pool_return_round(&world.state.members[&node("A")]) > Some(return_round));
}

/// Whether `J`, which has no window, loses its good standing in these rounds.
fn is_blamed(level: FeatureLevel, in_window: &str, letters: &str) -> bool {
    let mut world = world_at(level, "ABCDEFGHIJ");
    world.open_window(in_window);
    let by_key: String = world
        .state
        .members
        .queue
        .iter()
        .map(|key| letters.as_bytes()[usize::from(name(*key).as_bytes()[0] - b'A')] as char)
        .collect();
    (0..20).any(|_| {
        world.check_round(&by_key);
        world.state.members[&node("J")].hot.standing != Standing::Good
    })
}

#[test]
fn a_window_excuses_no_other_mirror() {
    assert!(is_blamed(FeatureLevel::NEWEST, "ABCDEF", "ffffffpppf"), "their failures are planned");
    assert!(!is_blamed(FeatureLevel(13), "ABCDEF", "ffffffpppf"));
    assert!(is_blamed(FeatureLevel::NEWEST, "ABCDEFG", "pppppppfff"), "their passes still count");
    assert!(!is_blamed(FeatureLevel::NEWEST, "AB", "ffffffffff"), "the others do share a cause");
}
