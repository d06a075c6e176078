//! How long a member waits for the pool after its failures.

use super::*;
use crate::base::random::Random;
use crate::model::checks::damping::{FORGET_ROUNDS, FailedShare, RecentFailures};
use crate::model::checks::finding::Finding;
use crate::model::members::service::ServiceData;

/// About ten weeks of rounds of a minute.
const MEASURED_ROUNDS: u32 = 100_000;

impl World {
    /// Lets `A` fail once, and returns the number of passes after which it is in the pool.
    pub(crate) fn wait_after_failure(&mut self) -> u64 {
        self.check_round("fpp");
        self.rounds_to_return()
    }

    pub(crate) fn repeat_round(&mut self, letters: &str, rounds: u64) {
        for _ in 0..rounds {
            self.check_round(letters);
        }
    }

    /// Lets `A` fail and pass in turn. The last round is a pass.
    pub(crate) fn flap(&mut self, failures: u64) {
        for _ in 0..failures {
            self.check_round("fpp");
            self.check_round("ppp");
        }
    }
}

/// The percentage of rounds of a minute in which a member is in the pool, if each check of each super gets a wrong reply
/// with a chance of one in `checks`. This applies only the rule, because 100,000 whole settlements would take minutes.
fn percent_at_random(supers: usize, checks: u64) -> f64 {
    let settings = Settings { interval_ms: 60_000, ..Settings::default() };

    let mut random = Random::new(1);
    let mut failures = RecentFailures::of(&ServiceData::default());
    let mut pooled_rounds = 0_u32;
    for number in 0..MEASURED_ROUNDS {
        let round = RoundId(u64::from(number));
        let wrong = (0..supers).filter(|_| random.below(checks) == 0).count();
        let failed = FailedShare::of(wrong, supers - wrong);
        let finding = if wrong > 0 {
            Finding::Failed { has_reply: true, has_wrong_content: false, failed }
        } else {
            Finding::Passed { ip: None, failed }
        };
        failures = failures.after(finding, round, FeatureLevel::NEWEST, &settings);
        pooled_rounds += u32::from(wrong == 0 && failures.may_return(&settings, round));
    }
    100.0 * f64::from(pooled_rounds) / f64::from(MEASURED_ROUNDS)
}

#[test]
fn the_table_of_the_manual_holds() {
    let percents = |supers| [100, 50, 33, 20, 8].map(|checks| percent_at_random(supers, checks).round());
    assert_eq!([percents(1), percents(3)], [[98.0, 93.0, 85.0, 57.0, 0.0], [97.0, 94.0, 90.0, 51.0, 0.0]]);
}

/// The percentage of settled rounds in which `A` is in the pool. `fails` gets the round, and decides each check of `A`.
fn percent_with(supers: u8, failure: Verdict, rounds: u64, mut fails: impl FnMut(u64) -> bool) -> u64 {
    const WARM_UP_ROUNDS: u64 = 100;
    // Checks that are only observed cause no ban, so only the pool's own rule keeps the member out.
    let mut world = World::with_pool("observe", "ABC");

    let mut pooled_rounds = 0;
    for round in 0..WARM_UP_ROUNDS + rounds {
        let verdicts = (0..supers).map(|_| [if fails(round) { failure } else { PASSED }, PASSED, PASSED]);
        world.settle_verdicts(&verdicts.collect::<Vec<_>>());
        pooled_rounds += u64::from(round >= WARM_UP_ROUNDS && world.pooled().contains('A'));
    }
    100 * pooled_rounds / rounds
}

#[test]
fn more_supers_do_not_shrink_the_pool() {
    for supers in [1, 3, 5] {
        let mut random = Random::new(supers.into());
        let percent = percent_with(supers, NOT_FOUND, 3_000, |_| random.below(50) == 0);
        assert!(percent >= 85, "{supers} supers: {percent} %");
    }
}

#[test]
fn a_partial_mirror_stays_out() {
    for supers in [1, 3, 5] {
        let mut random = Random::new(supers.into());
        let percent = percent_with(supers, NOT_FOUND, 1_000, |_| random.below(8) == 0);
        assert!(percent <= 2, "{supers} supers: {percent} %");
    }
}

#[test]
fn a_flapping_port_stays_out() {
    let refused = HostReason::Refused.with(80);
    for supers in [1, 3, 5] {
        for (open, closed) in [(1, 1), (10, 10), (1, 20)] {
            let percent = percent_with(supers, refused, 100, |round| round % (open + closed) >= open);
            assert_eq!(percent, 0, "{supers} supers, open for {open} rounds and closed for {closed}");
        }

        // A port that flaps faster than the rounds is open for half of the checks.
        let mut random = Random::new(supers.into());
        assert_eq!(percent_with(supers, refused, 300, |_| random.below(2) == 0), 0, "{supers} supers");
    }
}

#[test]
fn neither_a_bad_route_nor_one_restart_costs_a_wait() {
    let refused = HostReason::Refused.with(80);
    let timeout = HostReason::Timeout.with(1);
    let mut world = World::with_pool("enforce", "ABC");
    let mut settle = |first: [Verdict; 3]| {
        world.settle_verdicts(&first.map(|verdict| [verdict, PASSED, PASSED]));
        world.pooled()
    };

    // A firewall refuses one super, and another loses half of its packets.
    for round in 0..100 {
        assert_eq!(settle([PASSED, refused, if round % 2 == 0 { timeout } else { PASSED }]), "ABC");
    }

    // The service stops between the checks of one round, and starts between those of a later one.
    let restart = [[PASSED; 3], [PASSED, refused, refused], [refused; 3], [refused, PASSED, PASSED], [PASSED; 3]];
    assert_eq!(restart.map(settle), ["ABC", "ABC", "BC", "ABC", "ABC"]);
}

#[test]
fn a_member_waits_until_only_one_failure_is_remembered() {
    // Each pass between two failures shortens the wait by a round.
    for (earlier_failures, wait) in [(0, 1), (1, 14), (2, 28), (3, 42), (4, 56), (5, 60), (20, 60)] {
        let mut world = World::with_pool("observe", "ABC");
        world.flap(earlier_failures);
        assert_eq!(world.wait_after_failure(), wait, "{earlier_failures}");
    }
}

#[test]
fn failures_are_forgotten_gradually() {
    for (passes, wait) in [(1, 14), (10, 5), (FORGET_ROUNDS, 1)] {
        let mut world = World::with_pool("observe", "ABC");
        world.check_round("fpp");
        world.repeat_round("ppp", passes);
        assert_eq!(world.wait_after_failure(), wait, "{passes}");
    }
}

#[test]
fn a_long_failure_counts_once_and_nothing_is_forgotten_during_it() {
    let mut world = World::with_pool("observe", "ABC");
    let waits = [(); 2].map(|()| {
        world.repeat_round("fpp", 2 * FORGET_ROUNDS);
        world.rounds_to_return()
    });
    assert_eq!(waits, [1, 14]);
}

#[test]
fn a_wait_is_limited_in_time() {
    let mut world = World::with_pool("observe", "ABC");
    world.change_meta(|meta| meta.settings.interval_ms = 900_000);
    assert_eq!([(); 4].map(|()| world.wait_after_failure()), [1, 4, 4, 4]);
}

#[test]
fn the_announced_round_is_that_of_the_return() {
    let announced = |world: &World| world.state.pool_return_round(&world.state.members[&node("A")]);
    let mut world = World::with_pool("observe", "ABC");
    world.flap(2);
    world.check_round("fpp");
    assert_eq!(announced(&world), None, "nobody knows when a failure ends");

    world.check_round("ppp");
    let round = announced(&world);
    world.rounds_to_return();
    assert_eq!((round, announced(&world)), (Some(world.state.rounds.settled), None));
}

#[test]
fn forgetting_a_failure_writes_the_member_once() {
    let mut world = World::with_pool("observe", "ABC");
    world.flap(1);

    let writes = (0..2 * FORGET_ROUNDS).flat_map(|_| world.check_round("ppp").writes);
    assert_eq!(writes.filter(|write| matches!(write, RowWrite::Profile(..))).count(), 1);
    assert_eq!(world.state.members[&node("A")].profile.service.as_ref().unwrap().damping, None);
}
