use alloc::vec::Vec;

use crate::scripts::world::{World, node};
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
