//! A change of the round's length costs an honest follower neither pay nor a strike.

use super::*;
use crate::base::limits::REFUSED_WAIT_MS;
use crate::observe::checks::tests::service;
use crate::rules::rounds::welcome::WelcomeContent;
use crate::{Join, SettingChange};

const MINUTE: u64 = 60 * I;
const HOUR: u64 = 60 * MINUTE;
/// The new interval in tests that run for minutes after the change. Rounds of a second would make them slow.
const SHORT: u64 = 20 * I;
const MEMBERS: u8 = 12;

impl Sim {
    /// Three supers and their followers, with rounds of a second.
    fn steady() -> Self {
        let mut sim = Self::new(3, 2, MEMBERS, 7);
        sim.run(10 * I);
        sim
    }

    /// The same, `since_us` after the operator has set rounds of an hour.
    fn with_long_rounds(since_us: u64) -> Self {
        let mut sim = Self::steady();
        sim.set_interval(HOUR);
        sim.run(sim.now_us + since_us);
        sim
    }

    fn operate(&mut self, operation: Operation) {
        self.apply(testing::operate(operation, "test", self.now_us / 1_000));
    }

    /// Changes a setting. The leader learns of that first, and the other supers one after the other.
    fn set(&mut self, key: &str, value: &str) {
        self.operate(Operation::ChangeSettings(vec![SettingChange { key: key.into(), value: value.into() }]));
        for seat in 0..self.supers.len() {
            self.observe(seat, |observer, machine| observer.handle_applied(machine));
            self.run_leader();
            self.run(self.now_us + I / 10);
        }
    }

    fn set_interval(&mut self, interval_us: u64) {
        self.set("round.interval_ms", &(interval_us / 1_000).to_string());
    }

    /// Gives each member a service that it must pass to be paid.
    fn enforce_checks(&mut self) {
        let upload = PolicyUpload::native("check");
        for command in upload.installation(&[0, 1, 2], self.now_us / 1_000) {
            self.apply(command);
        }
        for i in 0..MEMBERS {
            let join = testing::join(node(i), "", self.now_us / 1_000);
            self.apply(Command::Join(Join { service: service(8_000 + u16::from(i)), ..join }));
        }

        self.set("checks.mode", "enforce");
        self.run(self.now_us + 20 * I);
        assert!(self.state.check_plan(self.state.rounds.settled.next()).is_some());
    }

    fn run_until_settled(&mut self) {
        let settled = self.state.rounds.settled;
        while self.state.rounds.settled == settled {
            self.run(self.now_us + I / 100);
        }
    }

    fn has_missed(&self, i: u8) -> bool {
        self.presence_history(i).any(|(_, presence)| presence == Presence::Down)
    }

    fn standing(&self, i: u8) -> Standing {
        self.state.members[&node(i)].hot.standing
    }
}

#[test]
fn every_round_pays_every_member_from_a_second_to_an_hour_and_back() {
    for has_checks in [false, true] {
        let mut sim = Sim::steady();
        if has_checks {
            sim.enforce_checks();
        }

        let before = sim.rounds.len();
        for long_us in [10 * I, 20 * MINUTE, HOUR - 2 * I, HOUR + 10 * MINUTE] {
            sim.set_interval(HOUR);
            sim.run(sim.now_us + long_us);

            let settled = sim.state.rounds.settled;
            sim.set_interval(I);
            sim.run(sim.now_us + 10 * I);
            assert!(sim.state.rounds.settled.since(settled) >= 6, "the long round ends within seconds");
        }

        for record in &sim.rounds[before..] {
            assert_eq!(record.points, [10; MEMBERS as usize], "round {}, checks: {has_checks}", record.round);
        }
    }
}

#[test]
fn a_follower_that_waits_as_in_long_rounds_gets_no_strike() {
    for intervals in [&[SHORT][..], &[5 * MINUTE, MINUTE, SHORT]] {
        let mut sim = Sim::with_long_rounds(10 * I);
        sim.set_behaviour(0, Behaviour::Dead);
        let dials_us = sim.now_us + REFUSED_WAIT_MS * 1_000;

        for interval_us in intervals {
            sim.set_interval(*interval_us);
            while sim.state.settings.active.interval_ms * 1_000 != *interval_us {
                sim.run(sim.now_us + I);
            }
        }
        sim.run(dials_us);
        sim.set_behaviour(0, Behaviour::Steady);
        sim.run(sim.now_us + 3 * SHORT);

        assert!(!sim.has_missed(0), "{intervals:?}");
        assert_eq!(sim.presence_history(0).last().unwrap().1, Presence::Up);
    }
}

#[test]
fn shorter_rounds_delay_only_the_ban_of_a_follower_that_was_gone_before() {
    let mut sim = Sim::with_long_rounds(10 * I);
    sim.set_behaviour(0, Behaviour::Dead);
    sim.set_interval(SHORT);
    sim.run(sim.now_us + 4 * SHORT);

    sim.set_behaviour(1, Behaviour::Dead);
    sim.run(sim.now_us + 7 * SHORT);
    assert_eq!([sim.standing(0), sim.standing(1)], [Standing::Good, Standing::Banned]);

    sim.run(sim.now_us + 11 * MINUTE);
    assert_eq!(sim.standing(0), Standing::Banned);
}

#[test]
fn the_excuse_does_not_grow_when_the_rounds_become_long_again() {
    let mut sim = Sim::with_long_rounds(10 * I);
    sim.set_behaviour(0, Behaviour::Dead);
    sim.set_interval(I);
    sim.run(sim.now_us + 10 * I);

    sim.set_interval(HOUR);
    sim.run(sim.now_us + 2 * HOUR + MINUTE);
    assert!(sim.has_missed(0));
}

#[test]
fn welcomes_announce_a_shorter_interval_after_the_first_short_round_and_a_longer_one_at_once() {
    let intervals_ms =
        |sim: &Sim| (sim.state.settings.active.interval_ms, sim.state.welcome(1_000, 0, None).interval_ms);
    let mut sim = Sim::with_long_rounds(20 * MINUTE);

    // A follower of release 0.13.0 would close its streams, because its last ping was minutes ago.
    sim.set_interval(I);
    sim.run_until_settled();
    assert_eq!(intervals_ms(&sim), (1_000, 3_600_000));

    let content = WelcomeContent::of(&sim.state);
    sim.run_until_settled();
    assert_eq!(intervals_ms(&sim), (1_000, 1_000));
    assert_ne!(WelcomeContent::of(&sim.state), content, "attached followers get the new welcome");

    sim.set_interval(HOUR);
    sim.run(sim.now_us + 2 * I);
    assert_eq!(intervals_ms(&sim), (3_600_000, 3_600_000));
}

#[test]
fn before_its_feature_level_a_change_of_length_excuses_nothing() {
    let mut sim = Sim::with_long_rounds(10 * I);
    sim.state.settings.for_test().level = FeatureLevel(12);
    sim.set_behaviour(0, Behaviour::Dead);
    sim.set_interval(I);
    sim.run(sim.now_us + 7 * I);

    assert_eq!((sim.standing(0), sim.state.settings.shortening), (Standing::Banned, None));
}
