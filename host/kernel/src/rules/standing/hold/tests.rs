//! What the manual promises of the guardrails, with the default settings.

use std::collections::BTreeSet;

use super::*;
use crate::model::members::QueueState;
use crate::transcripts::world::{SimulatedRound, World, name, node, policy};
use crate::{Command, Leave, Operation, RowWrite, Settings};

/// Longer than the period of the limit.
const TWO_HOURS: u64 = 720;

/// A cluster whose members are `A`, `B` and so on.
fn cluster_at(level: FeatureLevel, ban_policy: &str, members: usize) -> World {
    let mut world = World::at_level(level, Settings::default(), &[ban_policy]);
    for member in ('A'..).take(members) {
        world.apply(Command::Join(world.join(&member.to_string()))).reply.unwrap();
    }
    world.settle(&SimulatedRound::default());
    world
}

fn cluster(ban_policy: &str, members: usize) -> World {
    cluster_at(FeatureLevel::NEWEST, ban_policy, members)
}

fn nodes(names: &str) -> BTreeSet<NodeId> {
    names.chars().map(|member| node(&member.to_string())).collect()
}

impl World {
    fn pass_rounds(&mut self, rounds: u64, down: &str) {
        for _ in 0..rounds {
            self.settle(&SimulatedRound { down: nodes(down), ..SimulatedRound::default() });
        }
    }

    fn excluded(&self) -> String {
        let excluded = self.state.members.iter().filter(|(_, member)| member.hot.standing.is_excluded());
        excluded.map(|(node, _)| name(*node)).collect()
    }

    /// The held members; `None` without a hold.
    fn held(&self) -> Option<String> {
        let names = self.state.held_members().into_iter().map(|(node, _)| name(*node)).collect();
        if self.state.slot(Slot::Ban).row.has_held_moves { Some(names) } else { None }
    }
}

/// Five dead members have used up the limit, and `F` is held.
fn with_hold() -> World {
    let mut world = cluster("careful-streak:2,3,5,60", 12);
    world.pass_rounds(6, "ABCDEF");
    assert_eq!((world.excluded().as_str(), world.held().as_deref()), ("ABCDE", Some("F")));
    world
}

#[test]
fn a_mistaken_policy_bans_five_members_and_then_waits_for_an_operator() {
    for ban_policy in ["tyrant:2", "tyrant:100000"] {
        let mut world = cluster(ban_policy, 8);
        world.pass_rounds(TWO_HOURS, "");
        assert_eq!((world.excluded().as_str(), world.held().as_deref()), ("ABCDE", Some("FGH")));

        world.operate("", Operation::AcceptMoves(Slot::Ban)).reply.unwrap();
        world.pass_rounds(1, "");
        assert_eq!((world.excluded().as_str(), world.held()), ("ABCDEFGH", None));
    }
}

#[test]
fn a_hold_also_stops_the_exclusion_of_members_that_fail_later() {
    let mut world = with_hold();
    world.pass_rounds(TWO_HOURS, "F");
    world.pass_rounds(10, "FG");
    assert_eq!((world.excluded().as_str(), world.held().as_deref()), ("ABCDE", Some("FG")));
}

#[test]
fn a_hold_ends_when_its_members_are_seen_to_work_and_not_when_nobody_looks() {
    let mut world = with_hold();
    world.pass_rounds(TWO_HOURS, "F");
    for _ in 0..5 {
        world.settle(&SimulatedRound { down: nodes("G"), unknown: nodes("F"), ..SimulatedRound::default() });
    }
    assert_eq!((world.excluded().as_str(), world.held().as_deref()), ("ABCDE", Some("FG")));

    // `H` reaches its third strike in the round in which the others recover.
    world.pass_rounds(2, "FGH");
    world.pass_rounds(1, "H");
    assert_eq!((world.excluded().as_str(), world.held()), ("ABCDEH", None));
}

#[test]
fn a_hold_ends_when_its_members_leave_but_not_when_they_restart() {
    let mut world = cluster("tyrant:100000", 6);
    world.pass_rounds(TWO_HOURS, "");
    let say_goodbye = |world: &mut World| world.apply(Command::Leave(Leave { node: node("F"), now_ms: world.now_ms }));

    say_goodbye(&mut world).reply.unwrap();
    world.pass_rounds(2, "");
    world.apply(Command::Join(world.join("F"))).reply.unwrap();
    world.pass_rounds(5, "");
    assert_eq!((world.excluded().as_str(), world.held().as_deref()), ("ABCDE", Some("F")));

    say_goodbye(&mut world).reply.unwrap();
    world.pass_rounds(5, "");
    assert_eq!(world.held(), None);
}

#[test]
fn a_hold_ends_when_an_operator_decides() {
    let ends: [fn(&mut World); 3] = [
        |world| drop(world.operate("", Operation::Ban { node: node("F"), rounds: 100 })),
        |world| drop(world.operate("", Operation::LiftNodes(vec![node("F")]))),
        |world| {
            world.stage("lenient", true).reply.unwrap();
            let activate = Operation::Activate { slot: Slot::Ban, policy: policy("lenient"), round: None };
            world.operate("", activate).reply.unwrap();
        },
    ];
    for (case, end) in ends.into_iter().enumerate() {
        let mut world = with_hold();
        end(&mut world);
        world.pass_rounds(2, "F");
        assert_eq!(world.held(), None, "case {case}");
        assert!(world.state.members.values().all(|member| !member.hot.is_held), "case {case}");
    }
}

#[test]
fn an_outage_of_the_supers_ends_no_hold() {
    let mut world = with_hold();
    let mut rows: Vec<_> = world.state.members.values().map(|it| (it.profile.number, (*it.hot).clone())).collect();
    let (_, hot) = rows.iter_mut().find(|(_, hot)| hot.is_held).unwrap();
    hot.queue_state = QueueState::Out;
    hot.absence = Absence::RemovedBySupers;
    world.restore([RowWrite::Hot(0, rows)]);

    world.pass_rounds(TWO_HOURS, "");
    world.pass_rounds(5, "G");
    assert_eq!((world.excluded().as_str(), world.held().as_deref()), ("ABCDE", Some("FG")));
}

#[test]
fn members_that_die_one_by_one_need_no_approval() {
    let mut world = cluster("careful-streak:2,3,5,100000", 12);
    for dead in 1..=10 {
        world.pass_rounds(100, &"ABCDEFGHIJ"[..dead]);
    }
    assert_eq!((world.excluded().as_str(), world.held()), ("ABCDEFGHIJ", None));
}

#[test]
fn followers_that_return_with_a_dead_service_need_no_approval() {
    let mut world = cluster("careful-streak:2,3,5,60", 12);
    for dead in 1..=10 {
        for _ in 0..100 {
            let settled = world.state.rounds.settled;
            let served = world.state.members.iter().filter(|(_, it)| it.ban(settled).is_some_and(|ban| ban.is_over));
            for member in served.map(|(node, _)| name(*node)).collect::<Vec<_>>() {
                world.apply(Command::Join(world.join(&member))).reply.unwrap();
            }
            world.pass_rounds(1, &"ABCDEFGHIJ"[..dead]);
            assert_eq!(world.held(), None, "{dead} are dead");
        }
    }
}

#[test]
fn suspensions_that_have_ended_use_none_of_the_limit() {
    let mut world = cluster("careful-streak:2,3,50,60", 10);
    world.pass_rounds(3, "ABCDE");
    world.pass_rounds(2, "ABCDEF");
    world.pass_rounds(1, "F");
    assert_eq!((world.excluded().as_str(), world.held()), ("F", None));
}

#[test]
fn a_hold_from_before_an_upgrade_lasts() {
    let mut world = cluster_at(FeatureLevel(12), "tyrant:2", 8);
    world.pass_rounds(10, "");
    assert_eq!(world.held().as_deref(), Some("FGH"));

    world.raise_level(FeatureLevel::NEWEST);
    world.pass_rounds(TWO_HOURS, "");
    assert_eq!((world.excluded().as_str(), world.held().as_deref()), ("ABCDE", Some("FGH")));
}
