//! The only follower is banned for its silence, unless a super has evidence of a lost network.

use super::*;
use crate::Ip;

/// A cluster whose follower runs on another machine, and has just fallen silent.
fn silenced(seats: u8, phase: u64, prepare: impl Fn(&mut Sim)) -> Sim {
    let mut sim = Sim::new(seats, seats.min(2), 1, 2 * phase + 77);
    sim.state.members.get_mut(&node(0)).unwrap().profile.ip = Ip::V4([192, 0, 2, 1]);
    sim.run(6 * I);
    prepare(&mut sim);

    sim.run(30 * I + 7 * I * phase / 10);
    sim.set_behaviour(0, if phase.is_multiple_of(2) { Behaviour::Mute } else { Behaviour::Dead });
    sim
}

fn standing_after(sim: &mut Sim, rounds: u64) -> Standing {
    sim.run(sim.now_us + rounds * I);
    sim.state.members[&node(0)].hot.standing
}

#[test]
fn a_lost_route_excuses_it_until_it_had_time_to_connect() {
    let mut sim = silenced(1, 0, |_| ());
    sim.cut = Some(Cut { from_us: sim.now_us, until_us: sim.now_us + 30 * I });

    assert_eq!(standing_after(&mut sim, 32), Standing::Good);
    assert!(sim.state.rounds.suspect);
    assert_eq!(standing_after(&mut sim, 9), Standing::Banned);
}

#[test]
fn a_validator_that_falls_silent_too_excuses_it_until_an_operator_accepts_the_loss() {
    for phase in 0..8 {
        let mut sim = silenced(1, phase, |_| ());
        sim.validators_until_us = vec![u64::MAX, sim.now_us - I / 2];
        assert_eq!(standing_after(&mut sim, 40), Standing::Good, "{phase}");

        sim.apply(testing::operate(Operation::AcceptRound, "both are gone", 0));
        assert_eq!(standing_after(&mut sim, 8), Standing::Banned, "{phase}");
    }
}

#[test]
fn a_super_that_falls_silent_too_excuses_it_even_after_a_first_strike() {
    for phase in 0..8 {
        let mut sim = silenced(3, phase, |_| ());
        sim.restart(2, 1_000 * I);
        assert!(!standing_after(&mut sim, 40).is_excluded(), "{phase}");
    }

    let mut sim = silenced(3, 0, |_| ());
    assert_eq!(standing_after(&mut sim, 1), Standing::Warned);
    sim.restart(2, 1_000 * I);
    assert_eq!(standing_after(&mut sim, 40), Standing::Warned);
}

#[test]
fn peers_that_work_or_were_gone_long_before_do_not_excuse_it() {
    for phase in 0..8 {
        let mut sim = silenced(3, phase, |sim| {
            sim.restart(2, 1_000 * I);
            sim.validators_until_us = vec![u64::MAX, sim.now_us];
        });
        assert_eq!(standing_after(&mut sim, 13), Standing::Banned, "{phase}");
    }
}
