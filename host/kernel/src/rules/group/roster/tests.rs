use super::*;
use crate::model::members::Absence;
use crate::model::rounds::{OpenRound, SeatReport, fact};
use crate::transcripts::world::{SimulatedRound, World, node, policy};
use crate::{Command, NodeId, Outcome, RowWrite, Settings, testing};

fn cluster() -> World {
    let mut world = World::create(Settings::default(), &["flat", "strikes"]);
    for name in ["A", "B"] {
        let join = world.join(name);
        world.apply(Command::Join(join));
    }
    world.settle(&SimulatedRound::default());
    world
}

fn update_supers(world: &mut World, membership_index: u64, names: &[&str]) -> Outcome {
    let supers =
        names.iter().map(|name| Super { node: node(name), name: (*name).into(), address: "a:1".into() }).collect();
    world.apply(testing::update_supers(membership_index, supers, world.now_ms))
}

fn seats(world: &World) -> String {
    let row = |row: &SeatRow| format!("{}:{}", row.seat, row.holder.name);
    let rows: Vec<String> = world.state.group.seats.iter().map(row).collect();
    rows.join(" ")
}

/// Settles a round with this change to its seat reports.
fn settle(world: &mut World, change: impl Fn(&mut SeatReport)) {
    let mut settle = world.settlement(&SimulatedRound::default());
    let rows = world.state.group.seats.iter().chain(&world.state.group.removed_seats);
    let mut seats: Vec<SeatReport> = rows
        .map(|row| SeatReport { seat: row.seat, grace_until: row.grace_until, ..settle.report.seats[0].clone() })
        .collect();
    seats.iter_mut().for_each(change);
    settle.report.seats = seats;
    assert!(world.apply(Command::Settle(Box::new(settle))).reply.is_ok());
}

#[test]
fn a_super_gets_the_lowest_free_seat_and_keeps_it_until_it_is_removed() {
    let mut world = cluster();
    assert!(update_supers(&mut world, 9, &["c", "b", "super"]).reply.is_ok());
    assert_eq!(seats(&world), "0:super 1:b 2:c", "in order of key, not in the order of the command");

    update_supers(&mut world, 10, &["super", "c", "d"]);
    assert_eq!(seats(&world), "0:super 2:c 3:d", "the seat of a removed super is not free at once");

    settle(&mut world, |seat| seat.reported = seat.seat != Seat(1));
    update_supers(&mut world, 11, &["super", "c", "d", "e"]);
    assert_eq!(seats(&world), "0:super 1:e 2:c 3:d", "it is free after the grace period");

    update_supers(&mut world, 12, &["d"]);
    assert_eq!(seats(&world), "3:d");
    let row = &world.state.group.seats[0];
    assert_eq!((row.first_base, row.reported), (RoundId(2), true));
}

#[test]
fn a_repeated_roster_changes_nothing_and_an_earlier_one_is_rejected() {
    let mut world = cluster();
    update_supers(&mut world, 9, &["super", "b"]);
    let before = world.state.meta();
    update_supers(&mut world, 9, &["b", "super"]);
    assert_eq!((&world.state.group.seats, &world.state.group.removed_seats), (&before.seats, &before.removed_seats));

    let late = update_supers(&mut world, 8, &["super"]);
    assert_eq!(
        late.reply,
        Err(Rejection::OutOfBounds { what: "the change of the group".into(), min: 9, max: u64::MAX })
    );
    assert_eq!(world.state.group.seats, before.seats);
}

#[test]
fn invalid_rosters_are_rejected() {
    let mut world = cluster();
    let nine = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];
    for (names, reply) in [
        (&[][..], Rejection::OutOfBounds { what: "the number of supers".into(), min: 1, max: 8 }),
        (&nine[..], Rejection::OutOfBounds { what: "the number of supers".into(), min: 1, max: 8 }),
        (&["super", "b", "b"][..], Rejection::malformed("a super that is named twice")),
        (&["super", "A"][..], Rejection::WrongRole),
    ] {
        assert_eq!(update_supers(&mut world, 9, names).reply, Err(reply), "{names:?}");
    }
    assert_eq!(seats(&world), "0:s0");
}

#[test]
fn a_new_address_is_stored_and_acknowledgements_of_a_removed_super_are_deleted() {
    let mut world = cluster();
    update_supers(&mut world, 9, &["super"]);
    assert_eq!(world.state.group.seats[0].holder.address, "a:1");
    assert_eq!(world.state.policies[&policy("flat")].ready_seats, [Seat(0)]);

    let outcome = update_supers(&mut world, 10, &["b"]);
    assert!(world.state.policies.values().all(|row| row.ready_seats.is_empty()));
    let changes: Vec<String> = outcome
        .writes
        .iter()
        .filter_map(|write| if let RowWrite::Change(change) = write { Some(change) } else { None })
        .map(|change| format!("{} {}>{}", change.subject, change.from, change.to))
        .collect();
    assert_eq!(changes, ["super super removed seat 0>", "super b promoted >seat 1"]);
}

#[test]
fn a_new_seat_takes_part_from_the_next_base_on() {
    let mut world = cluster();
    update_supers(&mut world, 9, &["super", "b"]);
    let [old, new] = &world.state.group.seats[..] else { panic!("two seats") };
    let open_on = |base| OpenRound { round: RoundId(base + 1), term: world.term, base: RoundId(base) };
    assert_eq!(
        (old.takes_part(&open_on(1)), new.takes_part(&open_on(1)), new.takes_part(&open_on(2))),
        (true, false, true)
    );
}

#[test]
fn bits_of_a_removed_seat_are_cleared_after_its_grace_or_when_the_seat_is_needed() {
    let mut world = cluster();
    update_supers(&mut world, 9, &["super", "b", "c", "d", "e", "f", "g", "h"]);
    let last_pinged_by = |world: &World| world.state.members.values().map(|m| m.hot.last_pinged_by).collect::<Vec<_>>();
    let mut last = world.settlement(&SimulatedRound::default());
    last.report.pinged = vec![0b0000_0011, 0b0000_0110];
    world.apply(Command::Settle(Box::new(last)));

    update_supers(&mut world, 10, &["super", "d", "e", "f", "g", "h"]);
    assert_eq!(last_pinged_by(&world), [0b011, 0b110], "the bits stay while followers reconnect");

    update_supers(&mut world, 11, &["super", "d", "e", "f", "g", "h", "i", "j"]);
    assert_eq!(last_pinged_by(&world), [0b001, 0], "no seat is free for the new supers");
    assert!(world.state.group.removed_seats.is_empty());
    assert_eq!(seats(&world), "0:super 1:i 2:j 3:d 4:e 5:f 6:g 7:h");
}

#[test]
fn excused_absences_are_counted_until_a_super_pings_the_member() {
    let mut world = cluster();
    let absences = |world: &World| world.state.members.values().map(|m| m.hot.absence).collect::<Vec<_>>();
    let round = |world: &mut World, observed: SimulatedRound, pinged: [u8; 2], facts: [u16; 2]| {
        let mut settle = world.settlement(&observed);
        (settle.report.pinged, settle.report.facts) = (pinged.to_vec(), facts.to_vec());
        world.apply(Command::Settle(Box::new(settle)));
        absences(world)
    };
    let both = || [node("A"), node("B")].into();
    let absent = [fact::ABSENT; 2];

    assert_eq!(
        round(&mut world, SimulatedRound { unknown: both(), ..SimulatedRound::default() }, [0, 0], absent),
        [1, 1].map(Absence::Excused)
    );

    // A suspect round does not count.
    assert_eq!(
        round(&mut world, SimulatedRound { unknown: both(), causes: 2, ..SimulatedRound::default() }, [0, 0], absent),
        [1, 1].map(Absence::Excused)
    );

    // Only B is absent. A is unknown for another reason.
    assert_eq!(
        round(&mut world, SimulatedRound { unknown: both(), ..SimulatedRound::default() }, [0, 0], [0, fact::ABSENT]),
        [1, 2].map(Absence::Excused)
    );

    // A is pinged again. The absence of B is no longer excused, so B stays marked until a super pings it.
    assert_eq!(
        round(&mut world, SimulatedRound { down: [node("B")].into(), ..SimulatedRound::default() }, [1, 0], absent),
        [Absence::NONE, Absence::Counted]
    );
    assert_eq!(
        round(&mut world, SimulatedRound { unknown: both(), ..SimulatedRound::default() }, [0, 0], absent),
        [Absence::Excused(1), Absence::Counted]
    );
    assert_eq!(
        round(&mut world, SimulatedRound { down: both(), ..SimulatedRound::default() }, [1, 1], [fact::MISSED; 2]),
        [0, 0].map(Absence::Excused)
    );
}

#[test]
fn a_member_that_returns_to_the_queue_has_not_been_pinged_yet() {
    let mut world = cluster();
    world.settle(&SimulatedRound::default());
    let now_ms = world.now_ms;
    assert_ne!(world.state.members[&node("A")].hot.last_pinged_by, 0);

    world.apply(Command::Leave(crate::Leave { node: node("A"), now_ms }));
    world.settle(&SimulatedRound::default());
    let join = world.join("A");
    world.apply(Command::Join(join));
    world.settle(&SimulatedRound::default());
    assert_eq!(world.state.members[&node("A")].hot.last_pinged_by, 0);
}

#[test]
fn a_super_of_the_latest_roster_cannot_join_as_a_member() {
    let mut world = cluster();
    update_supers(&mut world, 9, &["b"]);
    let join = world.join("b");
    let refused = world.apply(Command::Join(join)).reply;
    assert_eq!(refused, Err(Rejection::WrongRole));
    let node: NodeId = node("super");
    assert!(world.state.group.removed_seats.iter().any(|row| row.holder.node == node));
}
