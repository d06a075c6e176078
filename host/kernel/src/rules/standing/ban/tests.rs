use crate::model::standing::{BanOrigin, LastBan};
use crate::transcripts::world::{SimulatedRound, World, node, policy};
use crate::{
    ChangeSubject, ClusterEvent, Command, FeatureLevel, Operation, Rejection, Reply, RoundId, RowWrite, Settings,
    Standing,
};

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
    NAMES.map(|name| world.state.members.get(&node(name)).unwrap().is_banned(world.state.rounds.settled))
}

#[test]
fn several_members_are_banned_with_one_line_in_the_change_log() {
    let mut world = cluster();
    let outcome = world.operate("abuse", ban(&["A", "B", "A"]));
    assert_eq!(outcome.reply, Ok(Reply::Changed { count: 2 }));
    assert_eq!(banned(&world), [true, true, false]);

    let subject = |write: &RowWrite| if let RowWrite::Change(change) = write { change.about() } else { None };
    let subjects: Vec<_> = outcome.writes.iter().filter_map(subject).collect();
    assert_eq!(subjects, [ChangeSubject::BanSeveral { members: 2, until: world.state.rounds.settled.plus(5) }]);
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

const BANNING: &str = "strikes:1,2,3,4";

/// A cluster in which `BANNING` has banned A in the last round.
fn cluster_with_ban(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &[BANNING]);
    for name in NAMES {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }
    miss_until_banned(&mut world);
    world
}

fn miss_until_banned(world: &mut World) {
    while !banned(world)[0] {
        world.settle(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
    }
}

fn end_probation(world: &mut World) {
    while world.state.members[&node("A")].hot.standing != Standing::Good {
        world.settle(&SimulatedRound::default());
    }
}

/// Lifts a policy's bans, and returns the number of changed members, which the preview must give too.
fn lift(world: &mut World, name: &str, since: RoundId) -> usize {
    let count = world.state.count_lifted(policy(name), since);
    let outcome = world.operate("wrong", Operation::LiftPolicy { policy: policy(name), since });
    assert_eq!(outcome.reply, Ok(Reply::Changed { count: count as u64 }));
    count
}

#[test]
fn a_lift_of_a_policy_clears_the_last_bans_that_it_gave_since_the_round() {
    let mut world = cluster_with_ban(FeatureLevel::NEWEST);
    let round = world.state.rounds.settled;
    serve(&mut world);
    end_probation(&mut world);
    world.settle(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });

    assert_eq!(lift(&mut world, "lenient", round), 0);
    assert_eq!(lift(&mut world, BANNING, round.next()), 0);
    assert!(last_ban(&world).is_some());

    assert_eq!(lift(&mut world, BANNING, round), 1);
    assert_eq!(last_ban(&world), None);
    assert_eq!(world.state.members[&node("A")].hot.strikes, 1, "the strike is from after the ban");
}

#[test]
fn a_lift_during_a_second_ban_also_clears_the_first() {
    let mut world = cluster_with_ban(FeatureLevel::NEWEST);
    serve(&mut world);
    miss_until_banned(&mut world);

    assert_eq!(lift(&mut world, BANNING, RoundId(1)), 1);
    assert_eq!((banned(&world)[0], last_ban(&world)), (false, None));
}

#[test]
fn a_last_ban_from_before_an_upgrade_is_found_only_during_its_probation() {
    for is_probation_over in [false, true] {
        let mut world = cluster_with_ban(FeatureLevel(14));
        serve(&mut world);
        world.raise_level(FeatureLevel::NEWEST);
        if is_probation_over {
            end_probation(&mut world);
        }

        lift(&mut world, BANNING, RoundId(1));
        assert_eq!(last_ban(&world).is_some(), is_probation_over);
    }
}

#[test]
fn at_level_14_a_lift_clears_an_older_last_ban_of_a_held_member_on_probation() {
    let mut world = cluster_with_ban(FeatureLevel(14));
    serve(&mut world);
    let since = world.state.rounds.settled;
    let hot = &mut world.state.members.get_mut(&node("A")).unwrap().hot;
    hot.held_by = Some(policy(BANNING));
    hot.held_at = since;

    let lift = Operation::LiftPolicy { policy: policy(BANNING), since };
    let reply = world.state.apply_next(&crate::testing::operate(lift, "wrong", world.now_ms)).reply;
    assert_eq!((reply, last_ban(&world)), (Ok(Reply::Changed { count: 1 }), None));
}

#[test]
fn only_a_served_ban_of_a_policy_is_remembered_and_a_lift_forgets_it() {
    let mut world = cluster_with_ban(FeatureLevel::NEWEST);
    let origin = Some(BanOrigin { policy: policy(BANNING), round: world.state.rounds.settled });
    assert_eq!(last_ban(&world), None);

    serve(&mut world);
    let served = Some(LastBan { length_ms: 4 * world.state.settings.active.interval_ms, end_ms: world.now_ms, origin });
    assert_eq!(last_ban(&world), served);

    world.operate("abuse", ban(&["A"])).reply.unwrap();
    serve(&mut world);
    assert_eq!(last_ban(&world), served);

    world.operate("our fault", Operation::LiftNodes(Vec::from([node("A")]))).reply.unwrap();
    assert_eq!(last_ban(&world), None);
}
