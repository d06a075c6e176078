//! The log lines that a case shows.

use authoring::cases;
use guests::{Guest, engine, logging_guest};
use kernel::model::policies::Slot;

/// Runs a case with a policy that logs a line for each member. Returns the numbers of shown and of omitted lines.
fn count_lines(inputs: &str) -> (usize, usize) {
    let before = "(block $done (loop $next
                    (br_if $done (i32.ge_u (local.get $i) (local.get $n)))
                    (call $log (i32.const 2) (i32.const 16) (i32.const 5))
                    (local.set $i (i32.add (local.get $i) (i32.const 1)))
                    (br $next)))";
    let component = Guest { before: before.into(), ..logging_guest() }.build();

    let text = format!("[[case]]\nname = 'logs'\n{inputs}\nexpect.fault = 'none'");
    let result = cases(&text).unwrap()[0].run(engine(), Slot::Ban, &component).unwrap();
    assert!(result.passed(), "{result:?}");
    (result.log.len(), result.omitted_log_lines)
}

#[test]
fn a_single_call_shows_all_lines() {
    assert_eq!(count_lines(&format!("members = [{}]", "{},".repeat(100))), (100, 0));
}

#[test]
fn rounds_show_the_whole_last_round_and_count_the_omitted_lines() {
    assert_eq!(count_lines(&format!("rounds = ['{} x 3']", "+".repeat(30))), (30, 60));
    assert_eq!(count_lines("rounds = ['++ x 15']"), (20, 10));
    assert_eq!(count_lines("rounds = ['++ x 3']"), (6, 0));
}
