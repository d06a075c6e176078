use crate::base::limits::BLOCK_MEMBERS;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, LogIndex, Operation, RowWrite, Settings, testing};

fn cluster(members: &[&str]) -> World {
    let mut world = World::create(Settings { joins_group_round: 1_000, ..Settings::default() }, &["flat:1"]);
    for name in members {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }
    world.settle(&SimulatedRound::default());
    world.settle(&SimulatedRound::default());
    world
}

#[test]
fn commands_that_are_stored_together_write_each_block_once() {
    let mut world = cluster(&[]);
    let mut writes = Vec::new();
    for number in 0..=BLOCK_MEMBERS {
        let join = world.join(&format!("n{number}"));
        let outcome = world.state.apply_together(LogIndex(100 + u64::from(number)), &Command::Join(join));
        outcome.reply.unwrap();
        writes.extend(outcome.writes);
    }

    world.state.write_shared(&mut writes);
    assert_eq!(writes.iter().filter(|write| matches!(write, RowWrite::Hot(..) | RowWrite::Meta(_))).count(), 3);
    world.stored_rows.store(&writes);
    assert!(world.stored_rows.load() == world.state);
}

#[test]
fn a_command_writes_only_the_rows_that_it_changes() {
    let mut world = cluster(&["A", "B"]);
    let quiet_round = world.settle(&SimulatedRound::default()).writes;
    assert!(matches!(quiet_round[..], [RowWrite::Round(_), RowWrite::Hot(..), RowWrite::Meta(_)]), "{quiet_round:?}");

    let class = world.operate("", Operation::SetClass { node: node("A"), class: 1 }).writes;
    assert!(matches!(class[..], [RowWrite::Change(_), RowWrite::Profile(..), RowWrite::Meta(_)]), "{class:?}");
}

#[test]
fn a_replay_writes_only_history_and_leaves_no_marks() {
    let world = cluster(&["A", "B"]);
    let ban = testing::operate(Operation::Ban { node: node("A"), rounds: 5 }, "test", world.now_ms);
    let mut stored = world.state.clone();
    stored.apply_together(LogIndex(100), &ban).reply.unwrap();

    let mut replayed = world.state.clone();
    let writes = replayed.replay(LogIndex(100), &ban).writes;
    assert!(matches!(writes[..], [RowWrite::Move(_), RowWrite::Ban(_), RowWrite::Change(_)]), "{writes:?}");
    assert!(replayed == stored, "only one of them has a marked block");

    let next = replayed.apply(LogIndex(101), &Command::BannedHello(node("B"))).writes;
    assert!(matches!(next[..], [RowWrite::Meta(_)]), "{next:?}");
}
