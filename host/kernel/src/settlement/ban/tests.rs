use alloc::vec::Vec;

use super::LastBan;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{ChangeSubject, ClusterEvent, Command, Operation, Rejection, Reply, RowWrite, Settings};

const NAMES: [&str; 3] = ["A", "B", "C"];

fn cluster() -> World {
    let mut world = World::create(Settings::default(), &["strikes"]);
    for name in NAMES {
        let join = world.join(name);
        world.apply(Command::Join(join)).reply.unwrap();
    }
    world
}

fn ban(names: &[&str]) -> Operation {
    Operation::BanNodes { nodes: names.iter().map(|name| node(name)).collect(), rounds: 5 }
}

fn banned(world: &World) -> [bool; 3] {
    NAMES.map(|name| world.state.members.get(&node(name)).unwrap().is_banned(world.state.meta.settled))
}

#[test]
fn several_members_are_banned_with_one_line_in_the_change_log() {
    let mut world = cluster();
    let outcome = world.operate("abuse", ban(&["A", "B", "A"]));
    assert_eq!(outcome.reply, Ok(Reply::Changed { count: 2 }));
    assert_eq!(banned(&world), [true, true, false]);

    let subject = |write: &RowWrite| if let RowWrite::Change(change) = write { change.about() } else { None };
    let subjects: Vec<_> = outcome.writes.iter().filter_map(subject).collect();
    assert_eq!(subjects, [ChangeSubject::BanSeveral { members: 2, until: world.state.meta.settled.plus(5) }]);
    assert_eq!(outcome.writes.iter().filter(|write| matches!(write, RowWrite::Ban(_))).count(), 2);
    assert!(outcome.events.iter().any(|event| matches!(event, ClusterEvent::Disconnect(nodes) if nodes.len() == 2)));
}

#[test]
fn an_unknown_node_prevents_all_bans() {
    let mut world = cluster();
    assert_eq!(world.operate("abuse", ban(&["A", "stranger", "C"])).reply, Err(Rejection::UnknownNode));
    assert!(matches!(world.operate("abuse", ban(&[])).reply, Err(Rejection::OutOfBounds { .. })));
    assert_eq!(banned(&world), [false; 3]);
}

fn last_ban(world: &World) -> Option<LastBan> {
    world.state.members[&node("A")].profile.last_ban
}

/// Lets A's ban run out, and A return.
fn serve(world: &mut World) {
    assert!(banned(world)[0]);
    while banned(world)[0] {
        world.settle(&SimulatedRound::default());
    }
    world.apply(Command::Join(world.join("A"))).reply.unwrap();
}

#[test]
fn only_a_served_ban_of_a_policy_is_remembered_and_a_lift_forgets_it() {
    let mut world = World::create(Settings::default(), &["strikes:1,2,3,4"]);
    for name in NAMES {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }
    while !banned(&world)[0] {
        world.settle(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
    }
    assert_eq!(last_ban(&world), None);

    serve(&mut world);
    let served = Some(LastBan { length_ms: 4 * world.state.meta.settings.interval_ms, end_ms: world.now_ms });
    assert_eq!(last_ban(&world), served);

    world.operate("abuse", ban(&["A"])).reply.unwrap();
    serve(&mut world);
    assert_eq!(last_ban(&world), served);

    world.operate("our fault", Operation::LiftNodes(Vec::from([node("A")]))).reply.unwrap();
    assert_eq!(last_ban(&world), None);
}
