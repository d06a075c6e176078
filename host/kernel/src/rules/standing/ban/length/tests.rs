use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, FeatureLevel, Move, Operation, RowWrite, SettingChange, Settings, Standing};

const DAY_MS: u64 = 86_400_000;

fn cluster(level: FeatureLevel, policy: &str) -> World {
    let mut world = World::at_level(level, Settings::default(), &[policy]);
    for name in ["A", "B", "C"] {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }
    world
}

fn ban(world: &mut World, days: u64) -> Move {
    let rounds = world.state.settings.active.rounds_in_days(days);
    let outcome = world.operate("abuse", Operation::Ban { node: node("A"), rounds });
    outcome
        .writes
        .into_iter()
        .find_map(|write| if let RowWrite::Move(moved) = write { Some(*moved) } else { None })
        .unwrap()
}

fn set(world: &mut World, key: &str, value: u64) {
    let change = SettingChange { key: key.into(), value: value.to_string() };
    world.operate("", Operation::ChangeSettings(vec![change])).reply.unwrap();
    while world.state.settings.next.is_some() {
        world.settle(&SimulatedRound::default());
    }
}

fn time_left_ms(world: &World) -> u64 {
    world.state.members[&node("A")].hot.until.since(world.state.rounds.settled)
        * world.state.settings.active.interval_ms
}

#[test]
fn a_ban_keeps_its_time_and_its_move_through_any_lengths_of_rounds() {
    for days in [1, 20, 30] {
        let mut world = cluster(FeatureLevel::NEWEST, "strikes");
        let moved = ban(&mut world, days);
        assert_eq!(moved.interval_ms, Some(10_000));

        for interval_ms in [300_000, 500, 30_000, 10_000] {
            set(&mut world, "round.interval_ms", interval_ms);
            // Two rounds of five minutes pass in between.
            assert!(time_left_ms(&world).abs_diff(days * DAY_MS) < 1_000_000, "{days} days, {interval_ms} ms");
            assert!(world.state.members[&node("A")].has_ban_of(&moved));
        }

        let next = ban(&mut world, 2);
        assert_eq!([&moved, &next].map(|moved| world.state.members[&node("A")].has_ban_of(moved)), [false, true]);
    }
}

#[test]
fn a_ban_that_a_lower_limit_cuts_is_still_that_of_its_move() {
    let mut world = cluster(FeatureLevel::NEWEST, "strikes");
    let moved = ban(&mut world, 1);
    set(&mut world, "guardrails.ban_rounds_max", 60);

    assert_eq!(time_left_ms(&world), 600_000);
    assert!(world.state.members[&node("A")].has_ban_of(&moved));
}

#[test]
fn the_last_ban_has_the_length_that_the_policy_gave_it() {
    let mut world = cluster(FeatureLevel::NEWEST, "strikes:1,2,3,60");
    while world.state.members[&node("A")].hot.standing != Standing::Banned {
        world.settle(&SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() });
    }
    set(&mut world, "round.interval_ms", 300_000);
    assert_eq!(time_left_ms(&world), 600_000);

    for _ in 0..2 {
        world.settle(&SimulatedRound::default());
    }
    world.apply(Command::Join(world.join("A"))).reply.unwrap();
    let profile = &world.state.members[&node("A")].profile;
    assert_eq!((profile.last_ban.unwrap().length_ms, profile.ban_terms), (600_000, None));
}

#[test]
fn at_level_15_a_ban_keeps_its_last_round() {
    let mut world = cluster(FeatureLevel(15), "strikes");
    let moved = ban(&mut world, 1);
    set(&mut world, "round.interval_ms", 30_000);

    let member = &world.state.members[&node("A")];
    assert_eq!((Some(member.hot.until), member.profile.ban_terms, moved.interval_ms), (moved.until, None, None));
}
