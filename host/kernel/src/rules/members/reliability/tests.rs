use test_support::seeds;

use super::*;
use crate::base::random::Random;
use crate::model::members::reliability::WEEK_HOURS;
use crate::model::members::reliability::forecast::MILLION;
use crate::model::members::reliability::past::KEPT_HOURS;
use crate::model::members::{FailureRate, Member, Prior};
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, Operation, RowWrite, SettingChange, Settings};

/// A cluster of the members A, B and C, without policies.
fn cluster() -> World {
    cluster_at(FeatureLevel::NEWEST)
}

fn cluster_at(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &[]);
    for name in ["A", "B", "C"] {
        world.apply(Command::Join(world.join(name)));
    }
    world.settle(&SimulatedRound::default());
    world
}

fn member<'a>(world: &'a World, name: &str) -> &'a Member {
    &world.state.members[&node(name)]
}

fn down(names: &[&str]) -> SimulatedRound {
    SimulatedRound { down: names.iter().map(|name| node(name)).collect(), ..SimulatedRound::default() }
}

fn settle_next_hour(world: &mut World, round: &SimulatedRound) {
    world.now_ms = (world.now_ms / HOUR_MS + 1) * HOUR_MS;
    world.settle(round);
}

#[test]
fn chances_follow_from_the_hours_up_and_down() {
    let cases = [
        ("u".to_owned(), [90_910, 255_003, 400_185]),
        ("u?".repeat(168), [1_408, 8_254, 30_555]),
        ("u".repeat(1_000), [694, 4_121, 15_840]),
        ("u".repeat(168) + "?du", [9_344, 53_738, 186_854]),
        ("uud".repeat(56) + "u", [330_881, 904_956, 999_832]),
    ];

    for (hours, expected) in cases {
        let mut rate = FailureRate::default();
        for hour in hours.chars() {
            rate.add_hour([Presence::Up, Presence::Down, Presence::Unknown]["ud?".find(hour).unwrap()]);
        }
        assert_eq!(rate.chances(Prior::of(&Settings::default())), expected, "{hours}");
    }
}

#[test]
fn the_summary_agrees_with_a_list_of_all_rounds() {
    let mut world = cluster();
    let mut random = Random::new(1);
    let mut rounds = Vec::new();
    let mut is_down = false;
    for step in 0..seeds(1_000, 4_000, 4_000) {
        let mut below = |limit: u64| random.next_u64() % limit;
        world.now_ms += match step {
            3_500 => 1_000 * HOUR_MS,
            _ if below(200) == 0 => below(60 * HOUR_MS),
            _ => below(HOUR_MS * 2 / 3),
        };

        is_down ^= below(if step % 1_000 < 500 { 6 } else { 150 }) == 0;
        let is_unknown = step % 1_000 < 500 && below(5) == 0;
        let is_suspect = below(8) == 0;
        let mut round = down(if is_down && !is_unknown { &["A"] } else { &[] });
        round.unknown.extend(is_unknown.then(|| node("A")));
        round.causes = is_suspect.into();
        world.settle(&round);

        if !is_unknown && !is_suspect {
            rounds.push((world.now_ms, if is_down { Presence::Down } else { Presence::Up }));
        }
        if step % 7 == 0 {
            compare(&world, &rounds);
        }
    }
}

/// Compares the figures of A with those that follow from its rounds.
fn compare(world: &World, rounds: &[(u64, Presence)]) {
    let expected = world.state.uptime_starts_ms().unwrap().map(|start_ms| {
        let rounds = rounds.iter().filter(|(ms, _)| *ms >= start_ms);
        rounds.fold(Uptime::default(), |sum, (_, presence)| sum.plus(Uptime::of(*presence, 10_000)))
    });
    assert_eq!(world.state.uptimes(member(world, "A")), expected);

    let now = world.now_ms / HOUR_MS;
    let mut rate = FailureRate::default();
    let mut failures = 0;
    let last_rounds = rounds.chunk_by(|a, b| a.0 / HOUR_MS == b.0 / HOUR_MS).filter_map(<[_]>::last);
    for (ms, presence) in last_rounds.filter(|(ms, _)| ms / HOUR_MS < now) {
        failures += u32::from(rate.is_up && *presence == Presence::Down && now - ms / HOUR_MS <= 168);
        rate.add_hour(*presence);
    }

    let past = world.state.past(member(world, "A")).cloned().unwrap_or_default();
    assert_eq!((past.rate, past.failures_in_week()), (rate, failures));
    let hours = past.hourly_presence().collect::<Vec<_>>();
    let mut replayed = past.oldest_rate;
    hours.iter().rev().for_each(|presence| replayed.add_hour(*presence));
    assert!(replayed == rate && hours.len() as u64 <= KEPT_HOURS);
}

#[test]
fn a_ban_is_not_downtime_but_staying_away_after_it_is() {
    let mut world = cluster();
    world.operate("", Operation::Ban { node: node("A"), rounds: 5 }).reply.unwrap();
    let last_excused = member(&world, "A").hot.until.plus(world.state.settings.active.grace_rounds);
    while world.state.rounds.settled < last_excused {
        world.settle(&down(&[]));
    }
    assert_eq!(world.state.uptimes(member(&world, "A")), [Uptime { up: 10_000, down: 0 }; 3]);

    world.settle(&down(&[]));
    settle_next_hour(&mut world, &down(&[]));
    assert_eq!(world.state.uptimes(member(&world, "A")), [Uptime { up: 10_000, down: 20_000 }; 3]);

    world.operate("", Operation::RemoveMember(node("A"))).reply.unwrap();
    settle_next_hour(&mut world, &down(&[]));
    let hours: Vec<_> = world.state.members.pasts[&0].iter().map(|(_, past)| past.hourly_presence().count()).collect();
    assert_eq!(hours, [2, 2], "only the past of A is dropped");
}

/// Settles rounds that fill this time.
fn run_for(world: &mut World, ms: u64, round: &SimulatedRound) {
    let interval_ms = world.state.settings.active.interval_ms;
    for _ in 0..ms / interval_ms {
        world.now_ms = world.state.rounds.settled_ms + interval_ms;
        world.settle(round);
    }
}

#[test]
fn a_round_weighs_its_length() {
    for (level, expected) in [(FeatureLevel(14), 857_142), (FeatureLevel::NEWEST, 500_000)] {
        let mut world = cluster_at(level);
        run_for(&mut world, 110_000, &down(&[]));
        let longer = SettingChange { key: "round.interval_ms".into(), value: "60000".into() };
        world.operate("", Operation::ChangeSettings(vec![longer])).reply.unwrap();
        run_for(&mut world, 10_000, &down(&[]));
        run_for(&mut world, 120_000, &down(&["A"]));
        assert_eq!(world.state.uptimes(member(&world, "A")).map(Uptime::millionths), [Some(expected); 3]);
    }
}

#[test]
fn an_upgrade_keeps_the_uptimes_of_all_periods() {
    let mut world = cluster_at(FeatureLevel(14));
    for hour in 0..60 {
        settle_next_hour(&mut world, &down(&["A"]));
        world.settle(&down(if hour % 7 == 0 { &["A", "B"] } else { &[] }));
    }
    let before = ["A", "B", "C"].map(|name| world.state.uptimes(member(&world, name)));

    world.raise_level(FeatureLevel::NEWEST);
    world.settle(&down(&[]));
    world.check_consistency();
    for (name, counts) in ["A", "B", "C"].into_iter().zip(before) {
        let expected = counts.map(|Uptime { up, down }| Uptime { up: (up + 1) * 10_000, down: down * 10_000 });
        assert_eq!(world.state.uptimes(member(&world, name)), expected, "{name}");
    }
}

#[test]
fn rounds_before_the_upgrade_do_not_outweigh_their_period() {
    assert_eq!(assumed_length_ms(100, HOUR_MS, 10_000), 10_000);
    assert_eq!(assumed_length_ms(3_600, HOUR_MS, 10_000), 1_000);
}

#[test]
fn the_median_leaves_out_members_without_rounds() {
    let mut world = cluster();
    assert_eq!(world.state.median_uptimes(), [None; 3]);
    world.settle(&SimulatedRound { unknown: [node("C")].into(), ..down(&["A"]) });
    assert_eq!(world.state.median_uptimes(), [Some(500_000); 3]);
    world.settle(&down(&["A"]));
    assert_eq!(world.state.median_uptimes(), [Some(MILLION); 3]);
}

#[test]
fn forecasts_begin_after_a_week_and_are_for_members_that_are_up() {
    let mut world = cluster();
    for _ in 0..WEEK_HOURS {
        settle_next_hour(&mut world, &down(&["C"]));
    }
    assert_eq!(world.state.forecast(member(&world, "A")), Err(NoForecast::FirstWeek));

    settle_next_hour(&mut world, &down(&["B"]));
    let forecasts = ["A", "B", "C"].map(|name| world.state.forecast(member(&world, name)));
    let chances = Chances { hour: 1_408, six_hours: 8_254, day: 30_555 };
    assert_eq!(forecasts, [Ok(chances), Err(NoForecast::NotUp), Err(NoForecast::New)]);
    assert!(minicbor::to_vec(world.state.past(member(&world, "A"))).unwrap().len() < 48);

    let outcome = world.settle(&down(&["A"]));
    assert!(!outcome.writes.iter().any(|write| matches!(write, RowWrite::Pasts(..))), "stored once an hour");
}

#[test]
fn nothing_is_counted_below_level_3() {
    let mut world = cluster_at(FeatureLevel::TWO);
    settle_next_hour(&mut world, &down(&["A"]));
    settle_next_hour(&mut world, &down(&["A"]));
    assert!(world.state.members.calendar.is_none() && world.state.members.pasts.is_empty());
    assert_eq!(member(&world, "A").hot.tally, None);
}

#[test]
fn the_stored_encoding_of_level_3_does_not_change() {
    let mut world = cluster_at(FeatureLevel::THREE);
    for _ in 0..30 {
        settle_next_hour(&mut world, &down(&["A", "B"]));
        world.settle(&down(&["A"]));
    }
    let rows = (&*world.state.members.pasts[&0], &world.state.members.calendar, member(&world, "B").hot.tally);
    let digest = crate::Digest::of(&minicbor::to_vec(rows).unwrap()).to_string();
    assert_eq!(&digest[7..23], "f314fd9510be949d");
}
