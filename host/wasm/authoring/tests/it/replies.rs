//! Cases for a check that fails on one reply.

use authoring::cases;
use guests::checker::{Checker, TRAP_ON_THREE_BYTES};
use guests::engine;
use kernel::model::policies::Slot;

#[test]
fn a_case_names_the_reply_that_causes_a_trap() {
    let checker = Checker { each_reply: TRAP_ON_THREE_BYTES, ..Checker::default() };
    let run = |expect: &str| {
        let text = format!("[[case]]\nname = 'c'\nreplies = [{{}}, {{ name = 'odd', body = 'bad' }}]\n{expect}");
        cases(&text).unwrap()[0].run(engine(), Slot::Check, &checker.build()).unwrap().differences
    };
    assert!(run("expect.outcome = ['passed', 'unknown']")[0].starts_with("the policy failed with reply 2 (odd): trap"));
    assert_eq!(run("expect.outcome = ['passed', 'unknown']\nexpect.fault = 'trap'"), [""; 0]);
}
