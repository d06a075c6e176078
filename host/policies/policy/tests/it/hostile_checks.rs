//! Checks that break the contract: admission rejects them, or their calls end in a fault.

use kernel::checks::exchange::{self, BATCH_CHECKS, REQUEST_BYTES, Reply};
use kernel::checks::result::{CheckOutcome, HostReason};
use kernel::policies::decide::{FaultKind, Policy as _, Slot};
use policy::{Admitted, Findings, Label, admit, cases, pack};
use wit_component::StringEncoding;
use wit_parser::Resolve;

use crate::guests::{ALLOCATOR, BAN_STRIKES, CHECK_WIT, WIT, assert_rejected, engine, limits};

/// Parts of a check over TCP in WebAssembly text. In each part `$out` points to the result, whose list has its pointer
/// at offset 4 and its length at 8. A request has 44 bytes, with its body at offset 24 and reply-bytes at 32. A reply has
/// 48 bytes, with its body at offset 20. A verdict has 16 bytes, with its reason at offset 2.
#[derive(Default)]
struct Checker {
    /// The check's only reason.
    reason: &'static str,
    /// Changes the description, whose transport is at offset 20.
    describe: &'static str,
    /// Runs for each seed; `$at` points to its request, which reads 100 bytes.
    each_seed: &'static str,
    after_prepare: &'static str,
    /// Runs for each reply; `$reply` points to it, and `$at` to its verdict, which is "passed".
    each_reply: &'static str,
    after_judge: &'static str,
}

impl Checker {
    fn build(&self) -> Vec<u8> {
        let Self { reason, describe, each_seed, after_prepare, each_reply, after_judge } = self;
        let list_of = |size: u32, each: String| {
            format!(
                "(local $out i32) (local $i i32) (local $at i32) (local $reply i32)
                 (local.set $out (call $alloc (i32.const 16)))
                 (local.set $at (call $alloc (i32.mul (local.get $n) (i32.const {size}))))
                 (call $list (i32.add (local.get $out) (i32.const 4)) (local.get $at) (local.get $n))
                 (loop $next
                   (local.set $reply (i32.add (local.get $input) (i32.mul (local.get $i) (i32.const 48))))
                   {each}
                   (local.set $at (i32.add (local.get $at) (i32.const {size})))
                   (local.set $i (i32.add (local.get $i) (i32.const 1)))
                   (br_if $next (i32.lt_u (local.get $i) (local.get $n))))"
            )
        };
        let requests = list_of(44, format!("(i32.store offset=32 (local.get $at) (i32.const 100)) {each_seed}"));
        let verdicts = list_of(16, format!("(i32.store8 (local.get $at) (i32.const 1)) {each_reply}"));
        let reason_bytes = reason.len();
        let text = format!(
            r#"(module
              (memory (export "memory") 2)
              (data (i32.const 16) "guest") (data (i32.const 32) "1") (data (i32.const 64) "{reason}")
              {ALLOCATOR}
              (func (export "pingward:check/check@1.0.0#describe") (param i32 i32) (result i32)
                (local $out i32)
                (local.set $out (call $alloc (i32.const 32)))
                (call $list (i32.add (local.get $out) (i32.const 4)) (i32.const 16) (i32.const 5))
                (call $list (i32.add (local.get $out) (i32.const 12)) (i32.const 32) (i32.const 1))
                (i32.store8 offset=20 (local.get $out) (i32.const 2))
                (call $list (i32.const 48) (i32.const 64) (i32.const {reason_bytes}))
                (call $list (i32.add (local.get $out) (i32.const 24)) (i32.const 48) (i32.const 1))
                {describe}
                (local.get $out))
              (func (export "pingward:check/check@1.0.0#prepare")
                (param i32 i32 i64) (param $input i32) (param $n i32) (result i32)
                {requests} {after_prepare} (local.get $out))
              (func (export "pingward:check/check@1.0.0#judge")
                (param i32 i32) (param $input i32) (param $n i32) (result i32)
                {verdicts} {after_judge} (local.get $out)))"#
        );
        let mut module = wat::parse_str(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
        let mut resolve = Resolve::default();
        resolve.push_str("policy.wit", WIT).unwrap();
        let package = resolve.push_str("check.wit", CHECK_WIT).unwrap();
        let world = resolve.select_world(&[package], Some("check-policy")).unwrap();
        wit_component::embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8).unwrap();
        pack(&module, &Label { name: "checker".into(), version: "1".into(), description: String::new() }).unwrap()
    }

    fn admit(&self) -> Result<Admitted, Findings> {
        admit(engine(), Slot::Check, &self.build(), "{}", &limits())
    }
}

const ENDLESS_LOOP: &str = "(loop $forever (br $forever))";
const ONE_TOO_FEW: &str = "(i32.store offset=8 (local.get $out) (i32.sub (local.get $n) (i32.const 1)))";
/// The self-test has no reply of this length.
const TRAP_ON_THREE_BYTES: &str =
    "(if (i32.eq (i32.load offset=24 (local.get $reply)) (i32.const 3)) (then unreachable))";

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
    let judged = exchange::judge_each(&checker.admit().unwrap().policy, "{}", &replies, || true);
    let outcomes: Vec<_> = judged.verdicts.iter().map(|verdict| verdict.outcome).collect();
    assert_eq!(outcomes, [CheckOutcome::Passed, CheckOutcome::Unknown, CheckOutcome::Passed]);
    assert_eq!((judged.verdicts[1], judged.fault.unwrap().kind), (HostReason::Fault.into(), FaultKind::Trap));

    let run = |expect: &str| {
        let text = format!("[[case]]\nname = 'c'\nreplies = [{{}}, {{ name = 'odd', body = 'bad' }}]\n{expect}");
        cases(&text).unwrap()[0].run(engine(), Slot::Check, &checker.build()).unwrap().differences
    };
    assert!(run("expect.outcome = ['passed', 'unknown']")[0].starts_with("the policy failed with reply 2 (odd): trap"));
    assert_eq!(run("expect.outcome = ['passed', 'unknown']\nexpect.fault = 'trap'"), [""; 0]);
}

#[test]
fn a_full_batch_of_the_largest_requests_fits_the_lowest_output_limit() {
    let each_seed = "(call $list (i32.add (local.get $at) (i32.const 24)) (i32.const 0) (i32.const 4096))";
    let check = Checker { each_seed, ..Checker::default() }.admit().unwrap().policy;
    let check = check.with_limits(kernel::policies::decide::LimitSettings { output_base_bytes: 65_536, ..limits() });
    let requests = exchange::prepare(&check, "{}", 0, &[[0; 32]; BATCH_CHECKS]).result.unwrap();
    assert!(requests.iter().all(|request| request.body.len() == REQUEST_BYTES));
    exchange::judge(&check, "{}", &vec![Reply::default(); BATCH_CHECKS]).result.unwrap();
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
