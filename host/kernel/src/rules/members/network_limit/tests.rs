use super::*;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, Join, Leave, Operation, Points, Reply, Settings};

const HOME: Ip = Ip::V4([10, 0, 0, 1]);

/// A cluster that makes payouts, with one place in each network and 24 rounds a day. A has the place at `ip`.
fn cluster(ip: Ip) -> World {
    let settings = Settings {
        group_members: 1,
        rows_factor: 2,
        interval_ms: 3_600_000,
        forget_days: 1,
        payout_addresses: 1,
        ..Settings::default()
    };
    let mut world = World::create(settings, &["flat"]);

    join(&mut world, "A", ip).unwrap();
    settle(&mut world, 3);
    world
}

fn join(world: &mut World, name: &str, ip: Ip) -> Result<Reply, Rejection> {
    let join = Join { ip, ..world.join(name) };
    world.apply(Command::Join(join)).reply
}

fn is_full(world: &mut World, name: &str, ip: Ip) -> bool {
    matches!(join(world, name, ip), Err(Rejection::Full { .. }))
}

fn settle(world: &mut World, rounds: u64) {
    for _ in 0..rounds {
        world.settle(&SimulatedRound::default());
    }
}

fn leave(world: &mut World, name: &str, rounds_absent: u64) {
    world.apply(Command::Leave(Leave { node: node(name), now_ms: world.now_ms })).reply.unwrap();
    settle(world, 1 + rounds_absent);
}

#[test]
fn a_departed_member_frees_its_place_and_returns_to_a_free_one_with_its_points() {
    let subnet = |number| Ip::V6(core::net::Ipv6Addr::new(0x2a00, 1, 7, number, 0, 0, 0, 1).octets());
    for (first, second) in [(HOME, HOME), (subnet(1), subnet(2))] {
        let mut world = cluster(first);
        leave(&mut world, "A", MIN_ROUNDS_ABSENT - 1);
        let earned = world.state.members[&node("A")].hot.earned;
        assert!(earned > Points::ZERO);
        assert!(is_full(&mut world, "B", second), "A may only be restarting");

        settle(&mut world, 1);
        join(&mut world, "B", second).unwrap();
        assert!(is_full(&mut world, "A", first));

        leave(&mut world, "B", MIN_ROUNDS_ABSENT);
        assert_eq!(join(&mut world, "A", first), Ok(Reply::Joined { new: false }));
        assert_eq!(world.state.members[&node("A")].hot.earned, earned);
    }
}

#[test]
fn a_banned_member_holds_its_place_until_it_could_have_returned() {
    let mut world = cluster(HOME);
    world.operate("abuse", Operation::Ban { node: node("A"), rounds: 10 }).reply.unwrap();
    settle(&mut world, 10);
    assert!(is_full(&mut world, "B", HOME));

    settle(&mut world, MIN_ROUNDS_ABSENT);
    join(&mut world, "B", HOME).unwrap();
}

#[test]
fn a_member_that_the_supers_took_out_holds_its_place_for_a_day() {
    let mut world = cluster(HOME);
    leave(&mut world, "A", 24);
    let mut member = world.state.members[&node("A")].clone();
    member.hot.absence = Absence::RemovedBySupers;
    assert!(world.state.holds_place(&member));

    settle(&mut world, 1);
    assert!(!world.state.holds_place(&member));
}

#[test]
fn the_recent_keys_of_a_network_are_limited_but_not_those_that_wait_for_a_payout() {
    let mut world = cluster(HOME);
    leave(&mut world, "A", MIN_ROUNDS_ABSENT);
    join(&mut world, "B", HOME).unwrap();
    settle(&mut world, 3);
    leave(&mut world, "B", MIN_ROUNDS_ABSENT);

    let what = "the network group: 2 keys within guardrails.forget_days".into();
    assert_eq!(join(&mut world, "C", HOME), Err(Rejection::Full { what }));

    settle(&mut world, 24);
    join(&mut world, "C", HOME).unwrap();
    assert_eq!(world.state.members.len(), 3);
}
