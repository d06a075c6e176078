//! How long a member waits for the pool after its failures.

use super::*;
use crate::base::random::Random;
use crate::checks::damping::{FORGET_ROUNDS, RecentFailures};
use crate::checks::finding::Finding;
use crate::checks::service::ServiceData;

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

/// The percentage of rounds of a minute in which a member passes and need not wait, if it fails in the rounds that `fails`
/// chooses. This applies only the rule, because 100,000 whole settlements would take minutes.
fn percent_in_pool(mut fails: impl FnMut(u32) -> bool) -> f64 {
    let mut meta = crate::Meta { level: FeatureLevel::NEWEST, ..crate::Meta::default() };
    meta.settings.interval_ms = 60_000;

    let mut failures = RecentFailures::of(&ServiceData::default());
    let mut pooled_rounds = 0_u32;
    for number in 0..MEASURED_ROUNDS {
        let round = RoundId(u64::from(number));
        let has_failed = fails(number);
        let finding = if has_failed { Finding::Failed { has_reply: false } } else { Finding::Passed(None) };
        failures = failures.after(finding, round, &meta);
        pooled_rounds += u32::from(!has_failed && failures.is_steady(&meta.settings, round));
    }
    100.0 * f64::from(pooled_rounds) / f64::from(MEASURED_ROUNDS)
}

/// The same, if each check fails with a chance of one in `checks`.
fn percent_at_random(checks: u64) -> f64 {
    let mut random = Random::new(1);
    percent_in_pool(|_| random.below(checks) == 0)
}

#[test]
fn a_mirror_with_rare_failures_is_in_the_pool_most_of_the_time() {
    for (checks, least_percent) in [(100, 95.0), (50, 90.0), (33, 75.0), (20, 40.0)] {
        let percent = percent_at_random(checks);
        assert!(percent >= least_percent, "one failure in {checks} checks: {percent} %");
    }
}

#[test]
fn a_partial_mirror_stays_out() {
    for files in [8, 3] {
        let percent = percent_at_random(files);
        assert!(percent < 2.0, "one of {files} files is missing: {percent} %");
    }
}

#[test]
fn a_flapping_port_stays_out() {
    for (open, closed) in [(1, 1), (10, 10), (1, 20)] {
        let percent = percent_in_pool(|round| round % (open + closed) >= open);
        assert!(percent < 1.0, "open for {open} rounds and closed for {closed}: {percent} %");
    }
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
    assert_eq!((round, announced(&world)), (Some(world.state.meta.settled), None));
}

#[test]
fn forgetting_a_failure_writes_the_member_once() {
    let mut world = World::with_pool("observe", "ABC");
    world.flap(1);

    let writes = (0..2 * FORGET_ROUNDS).flat_map(|_| world.check_round("ppp").writes);
    assert_eq!(writes.filter(|write| matches!(write, RowWrite::Profile(..))).count(), 1);
    assert_eq!(world.state.members[&node("A")].profile.service.as_ref().unwrap().damping, None);
}
