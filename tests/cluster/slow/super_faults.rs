//! Faults of supers with rounds of the default length.

use cluster::kit::strikes::check_paused_super;

#[test]
fn paused_super_causes_no_strikes_with_ten_second_rounds() {
    check_paused_super(10_000);
}
