//! The check of these tests allows an age or an offset of 30.

use crate::FeatureLevel;
use crate::model::checks::OldCause;
use crate::observe::checks::tests::{OFFSET, measured};
use crate::transcripts::world::World;

#[test]
fn a_mirror_that_misses_the_updates_of_a_cyclic_origin_fails_alone() {
    for (level, expected) in [(FeatureLevel::SEVEN, true), (FeatureLevel::EIGHT, false)] {
        let mut world = World::with_checks_at(level, "observe", "ABCDE");
        world.measure_times();
        let mut was_old = false;
        for now in 15..75 {
            // The origin publishes every 15 s. A has only its first update.
            let age = |lag: i64| (now - lag) % 15 + lag;
            world.struck_by_ages([now, age(3), age(5), age(6), age(7)]);
            was_old |= world.state.old_pool().is_some();
        }
        assert_eq!((was_old, world.pooled().as_str()), (expected, "BCDE"), "{level:?}");
    }
}

#[test]
fn fresh_mirrors_show_that_the_origin_works_although_most_are_old() {
    let mut world = World::with_pool("enforce", "ABCDEFGH");
    world.struck_by_ages([31, 31, 31, 31, 31, 31, 2, 9]);
    assert_eq!(world.pool_state(), ("GH".into(), None));
}

#[test]
fn one_fresh_mirror_does_not_hide_a_stopped_origin() {
    let mut world = World::with_pool("enforce", "ABCDE");
    for _ in 0..5 {
        assert_eq!(world.struck_by_ages([31, 31, 29, 29, 0]), "");
        assert_eq!(world.pool_state(), ("ABCDE".into(), Some(OldCause::AllFailed)));
    }
}

#[test]
fn a_mirror_that_first_fails_just_after_the_origin_returned_has_a_limited_time_to_catch_up() {
    let mut world = World::with_pool("enforce", "ABCDEF");
    let first_strike = (0..60).find(|_| world.struck_by_ages([31, 29, 29, 29, 0, 0]) == "A");
    assert!(matches!(first_strike, Some(31..=33)), "{first_strike:?}");
    assert_eq!(world.pool_state(), ("BCDEF".into(), None));
}

#[test]
fn time_servers_that_share_the_error_of_a_supers_clock_do_not_prove_it_right() {
    let mut world = World::with_pool("enforce", "ABCDEF");
    for _ in 0..5 {
        assert_eq!(world.struck([31, 17, 17, 17, 0, 0].map(|offset| measured(OFFSET, offset))), "");
        assert_eq!(world.pooled(), "ABCDEF");
    }
}
