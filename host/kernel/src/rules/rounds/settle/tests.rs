use super::*;
use crate::model::policies::Tariff;
use crate::model::policies::memory::encode_delta;
use crate::model::rounds::{Indexed, Presence, cause};
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Answer, BanColumns, Command, Operation, RewardColumns, RowWrite, Seat, Settings, Standing};

fn cluster() -> World {
    let mut world = World::create(Settings::default(), &["flat", "strikes"]);
    for name in ["A", "B"] {
        let join = world.join(name);
        world.apply(Command::Join(join));
    }
    world.settle(&SimulatedRound::default());
    world
}

#[test]
fn observations_are_kept_until_new_ones_replace_them() {
    let mut world = cluster();
    let mut settle = world.settlement(&SimulatedRound::default());
    settle.report.pinged = vec![0b11, 0b10];
    settle.report.data = vec![5, 6];
    settle.report.seats[0].rtt = vec![900, 0];
    world.apply(Command::Settle(Box::new(settle)));

    let mut settle = world.settlement(&SimulatedRound { unknown: [node("B")].into(), ..SimulatedRound::default() });
    settle.report.pinged = vec![0b01, 0];
    settle.report.data = vec![7, 0];
    settle.report.seats[0].rtt = vec![800, 0];
    world.apply(Command::Settle(Box::new(settle)));

    let hot = |name| {
        let hot = &world.state.members[&node(name)].hot;
        (hot.last_pinged_by, hot.data, hot.rtt_us, hot.last_up, hot.presence, hot.trusted_up)
    };
    assert_eq!(hot("A"), (0b01, 7, 800, RoundId(3), Presence::Up, true));
    assert_eq!(hot("B"), (0b10, 6, 0, RoundId(2), Presence::Unknown, true));
}

#[test]
fn only_printable_addresses_of_members_in_the_queue_are_stored() {
    let mut world = cluster();
    let mut settle = world.settlement(&SimulatedRound::default());
    let address = |at, value: &str| Indexed { index: at, value: value.into() };
    settle.report.addresses = vec![
        address(0, "udp://a:1"),
        address(1, "tab\t"),
        address(1, &"x".repeat(65)),
        address(2, "b"),
        address(u32::MAX, "c"),
    ];
    world.apply(Command::Settle(Box::new(settle)));
    assert_eq!(world.state.members[&node("A")].profile.address.as_deref(), Some("udp://a:1"));
    assert_eq!(world.state.members[&node("B")].profile.address, None);

    let mut settle = world.settlement(&SimulatedRound::default());
    settle.report.addresses = vec![address(0, "")];
    world.apply(Command::Settle(Box::new(settle)));
    assert_eq!(world.state.members[&node("A")].profile.address, None);
}

#[test]
fn seats_are_updated_from_the_report_and_none_is_added() {
    let mut world = cluster();
    let mut settle = world.settlement(&SimulatedRound::default());
    let seat = &mut settle.report.seats[0];
    (seat.reported, seat.grace_until, seat.load_rounds, seat.open_since_ms) = (false, RoundId(9), 2, 77);
    let mut other = seat.clone();
    other.seat = Seat(3);
    settle.report.seats.push(other);
    world.apply(Command::Settle(Box::new(settle)));

    let rows = &world.state.group.seats;
    assert_eq!(rows.len(), 1);
    let row = &rows[0];
    assert_eq!((row.reported, row.grace_until, row.load_rounds, row.open_since_ms), (false, RoundId(9), 2, 77));
}

/// A settlement may come from a dishonest leader, so `apply` also enforces the limits of a suspect round.
#[test]
fn in_a_suspect_round_only_members_that_are_up_are_paid_and_nobody_is_judged() {
    let mut world = World::create(Settings::default(), &["count", "strikes"]);
    for name in ["A", "B", "C"] {
        let join = world.join(name);
        world.apply(Command::Join(join));
    }
    world.settle(&SimulatedRound::default());

    let observed =
        SimulatedRound { down: [node("B")].into(), unknown: [node("C")].into(), ..SimulatedRound::default() };
    let mut settle = world.settlement(&observed);
    settle.report.guard_result.causes = cause::LAG;
    settle.ban.answer = Answer::Columns(BanColumns {
        strikes: vec![9; 3],
        standing: vec![Standing::Banned.code(); 3],
        until: vec![5; 3],
        reasons: vec![1; 3],
        delta: encode_delta(&[0; 3], &[7; 3]),
    });
    settle.reward.answer = Answer::Columns(RewardColumns {
        points: vec![10, 20, -5],
        reasons: vec![1; 3],
        tariff: Tariff::default(),
        delta: encode_delta(&[0; 12], &[8; 12]),
    });

    let before = world.state.members.clone();
    let outcome = world.apply(Command::Settle(Box::new(settle)));
    for (name, paid, remembered) in [("A", 10, [8; 4]), ("B", 0, [0; 4]), ("C", 0, [0; 4])] {
        let earlier = &before[&node(name)].hot;
        let hot = &world.state.members[&node(name)].hot;
        assert_eq!(hot.earned.0, earlier.earned.0 + paid, "{name}");
        assert_eq!((hot.standing, hot.strikes), (Standing::Good, 0), "{name}");

        let number = world.state.members[&node(name)].profile.number;
        let mut reward = Vec::new();
        let mut ban = Vec::new();
        world.state.slot(Slot::Reward).memory.read(number, &mut reward);
        world.state.slot(Slot::Ban).memory.read(number, &mut ban);
        assert_eq!((reward, ban), (remembered.to_vec(), vec![0]), "{name}");
    }

    let record =
        outcome.writes.iter().find_map(|write| if let RowWrite::Round(record) = write { Some(record) } else { None });
    let called: Vec<bool> = record.unwrap().slots.iter().map(|slot| slot.called).collect();
    assert_eq!(called, [true, true], "the ban policy's answer is read, because it could end a suspension");
}

#[test]
fn the_seed_of_a_round_is_the_digest_of_the_previous_settlement() {
    let mut world = cluster();
    let settle = world.settlement(&SimulatedRound::default());
    let digest = settle.digest();
    world.apply(Command::Settle(Box::new(settle.clone())));
    assert_eq!(world.state.rounds.settled_digest, digest);
    assert_ne!(Settle { now_ms: settle.now_ms + 1, ..settle }.digest(), digest);
}

#[test]
fn a_round_counts_the_banned_members_outside_of_its_queue() {
    let mut world = World::create(Settings::default(), &[]);
    let banned = |world: &mut World| {
        let of_round = |write| if let RowWrite::Round(record) = write { Some(record.banned) } else { None };
        world.settle(&SimulatedRound::default()).writes.into_iter().find_map(of_round).unwrap()
    };

    for name in ["A", "B", "C"] {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }
    assert_eq!(banned(&mut world), None);

    for name in ["A", "B"] {
        world.operate("", Operation::Ban { node: node(name), rounds: 9 }).reply.unwrap();
    }
    assert_eq!([banned(&mut world), banned(&mut world)], [None, Some(2)], "they leave the queue after a round");

    world.operate("", Operation::Expel(node("B"))).reply.unwrap();
    assert_eq!(banned(&mut world), Some(1));
}
