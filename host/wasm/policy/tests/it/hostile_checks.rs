//! Checks that break the contract: admission rejects them, or their calls end in a fault.

use guests::checker::{Checker, TRAP_ON_THREE_BYTES};
use guests::{BAN_STRIKES, assert_rejected, engine, limits};
use kernel::model::checks::exchange::{self, BATCH_CHECKS, REQUEST_BYTES};
use kernel::model::checks::{CheckOutcome, HostReason, Reply};
use kernel::model::policies::{FaultKind, LimitSettings, Policy as _, Slot};
use policy::admit;

const ENDLESS_LOOP: &str = "(loop $forever (br $forever))";
const ONE_TOO_FEW: &str = "(i32.store offset=8 (local.get $out) (i32.sub (local.get $n) (i32.const 1)))";

#[test]
fn description_needs_a_known_transport_and_known_placeholders() {
    let describe = "(i32.store8 offset=20 (local.get $out) (i32.const 5))";
    assert_rejected(
        Checker { describe, ..Checker::default() }.admit(),
        "description",
        &["the transport is 5", "4 UDP"],
    );

    let misspelt = Checker { reason: "{number} of {secs}", ..Checker::default() };
    assert_rejected(misspelt.admit(), "description", &["reason 1 has the unknown placeholder `{secs}`", "`{seconds}`"]);
    Checker { reason: "{number} {seconds} {micros}, but not {} or {a:1} or {", ..Checker::default() }.admit().unwrap();
}

#[test]
fn self_test_rejects_invalid_requests() {
    let huge =
        "(call $list (i32.add (local.get $at) (i32.const 24)) (call $alloc (i32.const 8000000)) (i32.const 8000000))";
    for (each_seed, after_prepare, words) in [
        (ENDLESS_LOOP, "", "fuel: "),
        (huge, "", "output: "),
        ("", ONE_TOO_FEW, "the number of requests is 2, and must be 3"),
        ("(i32.store offset=32 (local.get $at) (i32.const 65537))", "", "reply-bytes is above 65536"),
        ("(call $list (local.get $at) (i32.const 16) (i32.const 5))", "", "only HTTP and HTTPS have a method"),
    ] {
        let checker = Checker { each_seed, after_prepare, ..Checker::default() };
        assert_rejected(checker.admit(), "self-test", &["with 3 seeds: ", words]);
    }
}

#[test]
fn self_test_rejects_invalid_verdicts() {
    let huge =
        "(call $list (i32.add (local.get $out) (i32.const 4)) (call $alloc (i32.const 8000000)) (i32.const 500000))";
    for (each_reply, after_judge, words) in [
        (ENDLESS_LOOP, "", "fuel: "),
        ("", huge, "output: "),
        ("", ONE_TOO_FEW, "the number of verdicts is 2, and must be 3"),
        ("(i32.store8 (local.get $at) (i32.const 3))", "", "code: a verdict has the outcome 3"),
        ("(i32.store16 offset=2 (local.get $at) (i32.const 2))", "", "the reason 2, but the description lists 1"),
        // A check must not pass its verdict off as one of the host.
        ("(i32.store16 offset=2 (local.get $at) (i32.const 2105))", "", "the reason 2105"),
    ] {
        let checker = Checker { each_reply, after_judge, ..Checker::default() };
        assert_rejected(checker.admit(), "self-test", &["with 3 replies: ", words]);
    }
}

#[test]
fn self_test_names_the_reply_that_a_check_fails_on() {
    for (each_reply, words) in [
        ("(if (i32.eqz (i32.load offset=24 (local.get $reply))) (then unreachable))", "with an empty reply: trap"),
        ("(if (i32.load8_u offset=28 (local.get $reply)) (then unreachable))", "with a reply that is too long"),
    ] {
        let checker = Checker { each_reply, ..Checker::default() };
        assert_rejected(checker.admit(), "self-test", &[words, "members choose their replies"]);
    }
}

#[test]
fn only_the_reply_that_causes_a_trap_is_void() {
    let checker = Checker { each_reply: TRAP_ON_THREE_BYTES, ..Checker::default() };
    let replies = ["a", "bad", ""].map(|body| Reply { body: body.into(), ..Reply::default() });
    let graded = exchange::grade_each(&checker.admit().unwrap().policy, "{}", &replies, || true);
    let outcomes: Vec<_> = graded.verdicts.iter().map(|verdict| verdict.outcome).collect();
    assert_eq!(outcomes, [CheckOutcome::Passed, CheckOutcome::Unknown, CheckOutcome::Passed]);
    assert_eq!((graded.verdicts[1], graded.fault.unwrap().kind), (HostReason::Fault.into(), FaultKind::Trap));
}

#[test]
fn a_full_batch_of_the_largest_requests_fits_the_lowest_output_limit() {
    let each_seed = "(call $list (i32.add (local.get $at) (i32.const 24)) (i32.const 0) (i32.const 4096))";
    let check = Checker { each_seed, ..Checker::default() }.admit().unwrap().policy;
    let check = check.with_limits(LimitSettings { output_base_bytes: 65_536, ..limits() });
    let requests = exchange::prepare(&check, "{}", 0, &[[0; 32]; BATCH_CHECKS]).result.unwrap();
    assert!(requests.iter().all(|request| request.body.len() == REQUEST_BYTES));
    exchange::grade(&check, "{}", &vec![Reply::default(); BATCH_CHECKS]).result.unwrap();
}

#[test]
fn checks_and_policies_do_not_fit_each_others_slots() {
    let check = Checker::default().build();
    assert_rejected(admit(engine(), Slot::Signing, &check, "{}", &limits()), "world", &["into the slot `check`"]);
    assert_rejected(admit(engine(), Slot::Check, BAN_STRIKES, "{}", &limits()), "world", &["needs `check-policy`"]);
    let empty = wat::parse_str("(component)").unwrap();
    let words = ["`pingward:check/check`", "wit/check/check.wit"];
    assert_rejected(admit(engine(), Slot::Check, &empty, "{}", &limits()), "world", &words);
    let ban = admit(engine(), Slot::Ban, BAN_STRIKES, "{}", &limits()).unwrap().policy;
    assert_eq!(ban.prepare_checks("{}", 0, &[[0; 32]]).result.unwrap_err().kind, FaultKind::NotPrepared);
}
