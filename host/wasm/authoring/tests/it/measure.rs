//! Measurements of policies whose rounds differ in cost.

use std::time::Duration;

use authoring::measure;
use guests::{Guest, valid_guest};
use kernel::model::policies::Slot;

const TURNS: u64 = 100_000;

/// The measured fuel of a policy that runs a long loop if a number of the round is a multiple of `period`.
fn fuel(field_offset: u32, period: u64) -> u64 {
    let before = format!(
        "(if (i64.eqz (i64.rem_u (i64.load offset={field_offset} (local.get $a)) (i64.const {period})))
           (then (loop $next
             (local.set $i (i32.add (local.get $i) (i32.const 1)))
             (br_if $next (i32.lt_u (local.get $i) (i32.const {TURNS}))))))"
    );
    let admitted = Guest { before, ..valid_guest() }.admit().unwrap();
    measure(&admitted.policy, Slot::Ban, "{}", 10, Duration::ZERO).unwrap().fuel
}

#[test]
fn the_fuel_is_that_of_the_most_expensive_round() {
    const NUMBER: u32 = 8;
    const NOW_MS: u32 = 16;

    assert!(fuel(NOW_MS, 86_400_000) > TURNS, "midnight");
    assert!(fuel(NUMBER, 8_640) > TURNS, "a day in rounds");
    assert!(fuel(NUMBER, 4) > TURNS, "an early round");
    assert!(fuel(NUMBER, 1 << 40) < TURNS, "no round");
}
