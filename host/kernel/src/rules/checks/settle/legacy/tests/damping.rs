//! The wait for the pool at feature level 11, and its upgrade.

use super::*;

fn world_at_level_11() -> World {
    let mut world = World::with_checks_at(FeatureLevel(11), "observe", "ABC");
    world.measure_times();
    world.check_round("ppp");
    world
}

#[test]
fn a_member_waits_four_times_as_long_after_each_failure() {
    let mut world = world_at_level_11();
    assert_eq!([(); 4].map(|()| world.wait_after_failure()), [1, 4, 16, 64]);
    world.check_round("ppp");
    assert_eq!(world.wait_after_failure(), 1, "old failures are forgotten");
}

#[test]
fn long_rounds_shorten_the_wait_to_an_hour_and_the_memory_to_six() {
    for (passes, wait) in [(24, 4), (25, 1)] {
        let mut world = world_at_level_11();
        world.change_meta(|meta| meta.settings.interval_ms = 900_000);
        world.flap(2);
        world.check_round("fpp");
        world.repeat_round("ppp", passes);
        assert_eq!(world.wait_after_failure(), wait);
    }
}

#[test]
fn a_wait_outlasts_the_upgrade() {
    // The first pass comes before the upgrade. No wait is longer than 60 rounds after it.
    for (failures, further_passes) in [(2, 3), (3, 15), (4, 59)] {
        let mut world = world_at_level_11();
        world.flap(failures);
        world.raise_level(FeatureLevel::NEWEST);
        world.check_consistency();
        assert_eq!(world.rounds_to_return(), further_passes, "{failures}");
    }
}

#[test]
fn a_failure_that_spans_the_upgrade_counts_with_the_earlier_ones() {
    for (earlier_failures, wait) in [(0, 1), (1, 14)] {
        let mut world = world_at_level_11();
        world.flap(earlier_failures);
        world.check_round("fpp");
        world.raise_level(FeatureLevel::NEWEST);
        assert_eq!(world.rounds_to_return(), wait, "{earlier_failures}");
    }
}
