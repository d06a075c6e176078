use guests::{BAN_STRIKES, Guest, engine, judge, logging_guest, valid_guest};
use kernel::model::policies::interface::{check_judgement, sample};
use kernel::model::policies::{Call, Fault, FaultKind, Judgement, LimitSettings, Policy, Slot};
use policy::{PreparedPolicy, admit};

/// A guest that passes admission and misbehaves later: only with 3 members, which the self-test never uses.
fn misbehaving_later(mut guest: Guest) -> PreparedPolicy {
    let when = "(i32.eq (local.get $n) (i32.const 3))";
    guest.before = format!("(if {when} (then {}))", guest.before);
    guest.after = format!("(if {when} (then {}))", guest.after);
    guest.admit().unwrap_or_else(|findings| panic!("{findings}")).policy
}

fn judge_three(policy: &PreparedPolicy) -> Result<Judgement, Fault> {
    let (mut round, mut members, _) = sample(policy.description());
    round.population = 3;
    for column in [&mut members.presence, &mut members.standing] {
        column.truncate(3);
    }
    for column in [&mut members.facts, &mut members.observers, &mut members.strikes] {
        column.truncate(3);
    }
    for column in [&mut members.rtt_us, &mut members.age, &mut members.class, &mut members.group, &mut members.flags] {
        column.truncate(3);
    }
    members.earned.truncate(3);
    members.data.truncate(3);

    let run = policy.judge(&Call { config: "{}", round: &round, members: &members, memory: &[] });
    run.result.and_then(|judgement| check_judgement(&judgement, 3, policy.description()).map(|()| judgement))
}

/// Asserts that the guest causes a fault with this kind and message, both in a round and at admission. Afterwards
/// another policy must still run.
#[track_caller]
fn assert_fault(guest: &Guest, kind: FaultKind, words: &str) {
    let findings = guest.admit().expect_err("it was admitted");
    assert_eq!(findings.0[0].check, "self-test", "{findings}");
    assert!(findings.to_string().contains(words), "{findings}\nlacks: {words}");

    let policy = misbehaving_later(guest.clone());
    let fault = judge_three(&policy).expect_err("no fault");
    assert_eq!(fault.kind, kind, "{fault}");
    assert!(fault.message.contains(words), "{fault}\nlacks: {words}");

    let limits = guests::limits();
    let next = admit(engine(), Slot::Ban, BAN_STRIKES, "{}", &limits).unwrap();
    assert!(judge(&next.policy, "{}").is_ok());
}

fn before(text: &str) -> Guest {
    Guest { before: text.into(), ..valid_guest() }
}

fn after(text: &str) -> Guest {
    Guest { after: text.into(), ..valid_guest() }
}

#[test]
fn endless_loop_runs_out_of_fuel() {
    assert_fault(&before("(loop $l (br $l))"), FaultKind::Fuel, "it used up its ");
}

#[test]
fn endless_loop_at_start_or_in_describe_runs_out_of_fuel() {
    let endless = "(loop $l (br $l))";
    let start = Guest { more: format!("(func $start {endless}) (start $start)"), ..valid_guest() };
    let findings = start.admit().unwrap_err();
    assert_eq!(findings.0[0].check, "start");
    assert!(findings.to_string().contains("fuel: it used up its 200000000 units of fuel"), "{findings}");

    let describe = Guest { describe: endless.into(), ..valid_guest() };
    let findings = describe.admit().unwrap_err();
    assert_eq!(findings.0[0].check, "config");
    assert!(findings.to_string().contains("`describe` failed: fuel"), "{findings}");
}

#[test]
fn timeout_applies_if_fuel_is_left() {
    let policy = misbehaving_later(before("(loop $l (br $l))"));
    let limits = LimitSettings { fuel_base: u64::MAX / 2, deadline_ms: 30, ..guests::limits() };
    let fault = judge_three(&policy.with_limits(limits)).unwrap_err();
    assert_eq!(fault.kind, FaultKind::Deadline);
    assert!(fault.message.starts_with("it took longer than 30 ms"), "{fault}");
}

#[test]
fn memory_growth_stops_at_the_limit() {
    let bomb = "(loop $l (drop (memory.grow (i32.const 16))) (br $l))";
    assert_fault(&before(bomb), FaultKind::Memory, "bytes of memory; the limit is 671");
}

#[test]
fn table_growth_stops_at_the_limit() {
    let bomb = Guest {
        more: "(table $t 1 funcref)".into(),
        ..before("(loop $l (drop (table.grow $t (ref.null func) (i32.const 4000))) (br $l))")
    };
    assert_fault(&bomb, FaultKind::Memory, "table elements; the limit is 10000");
}

#[test]
fn deep_recursion_runs_out_of_stack() {
    let deep = Guest {
        more: "(func $deep (param i64 i64 i64 i64) (result i64)
                 (i64.add (i64.const 1)
                   (call $deep (local.get 1) (local.get 2) (local.get 3) (i64.add (local.get 0) (i64.const 1)))))"
            .into(),
        ..before("(drop (call $deep (i64.const 0) (i64.const 0) (i64.const 0) (i64.const 0)))")
    };
    assert_fault(&deep, FaultKind::Stack, "512 KiB of stack");
}

#[test]
fn huge_result_is_not_copied() {
    let huge = after(
        "(drop (memory.grow (i32.const 512)))
         (i32.store offset=36 (local.get $out) (i32.const 0)) (i32.store offset=40 (local.get $out) (i32.const 33554432))",
    );
    assert_fault(&huge, FaultKind::Output, "it passed more than ");
}

#[test]
fn aliased_strings_count_towards_the_output_limit() {
    // A million reasons that all point to the same 64 KiB of guest memory: copied to the host, they need 64 GiB.
    let aliased = Guest {
        pages: 16,
        describe: "(local.set $at (call $zeros (i32.const 8000000)))
            (loop $l
              (call $list (i32.add (local.get $at) (i32.shl (local.get $i) (i32.const 3))) (i32.const 0) (i32.const 65536))
              (local.set $i (i32.add (local.get $i) (i32.const 1)))
              (br_if $l (i32.lt_u (local.get $i) (i32.const 1000000))))
            (call $list (i32.add (local.get $out) (i32.const 32)) (local.get $at) (i32.const 1000000))"
            .into(),
        ..valid_guest()
    };

    let findings = aliased.admit().unwrap_err();
    assert!(
        findings.to_string().contains("`describe` failed: output: it passed more than 1048576 bytes"),
        "{findings}"
    );
}

#[test]
fn lists_outside_of_memory_are_a_trap() {
    let outside = after("(i32.store offset=4 (local.get $out) (i32.const 0x7fffff00))");
    assert_fault(&outside, FaultKind::Trap, "out of bounds");
    let bad_text = after(
        "(i32.store8 (i32.const 300) (i32.const 255)) (i32.store8 (local.get $out) (i32.const 1))
         (call $list (i32.add (local.get $out) (i32.const 4)) (i32.const 300) (i32.const 1))",
    );
    assert_fault(&bad_text, FaultKind::Trap, "invalid utf-8");
}

#[test]
fn invalid_result_discriminant_is_a_trap() {
    assert_fault(
        &after("(i32.store8 (local.get $out) (i32.const 2))"),
        FaultKind::Trap,
        "invalid expected discriminant",
    );
    assert_fault(
        &after("(i32.store8 (local.get $out) (i32.const 255))"),
        FaultKind::Trap,
        "invalid expected discriminant",
    );
}

#[test]
fn invalid_realloc_result_is_a_trap() {
    // The host allocates guest memory for the config, a string, and for the columns, which must be aligned.
    for (body, check, words) in [
        ("(i32.const 0x7fffff00)", "config", "`describe` failed: trap: realloc return: beyond end of memory"),
        ("(i32.const -1)", "config", "`describe` failed: trap: realloc return: beyond end of memory"),
        ("(i32.const 1)", "self-test", "trap: realloc return: result not aligned"),
        ("(loop $l (br $l)) (i32.const 0)", "config", "`describe` failed: fuel: it used up its"),
        ("unreachable", "config", "`describe` failed: trap: it stopped itself"),
    ] {
        let findings = Guest { realloc: body.into(), ..valid_guest() }.admit().expect_err(body);
        assert_eq!(findings.0[0].check, check, "{body}: {findings}");
        assert!(findings.to_string().contains(words), "{body}: {findings}");
    }
}

#[test]
fn result_columns_with_a_wrong_length_are_named() {
    assert_fault(
        &after("(i32.store offset=8 (local.get $out) (i32.const 2))"),
        FaultKind::Length,
        "`strikes` has 2 entries",
    );
    assert_fault(
        &after("(i32.store offset=16 (local.get $out) (i32.const 4))"),
        FaultKind::Length,
        "`standing` has 4 entries",
    );
    assert_fault(
        &after("(i32.store offset=40 (local.get $out) (i32.const 1))"),
        FaultKind::Length,
        "`memory` has 1 bytes",
    );
}

#[test]
fn invalid_codes_are_named() {
    let standing = |code| {
        after(&format!("(i32.store8 (i32.const 300) (i32.const {code})) (i32.store8 (i32.const 301) (i32.const 0))
            (i32.store offset=12 (local.get $out) (i32.const 300)) (i32.store offset=16 (local.get $out) (local.get $n))"))
    };
    assert_fault(&standing(4), FaultKind::Code, "standing[0] is 4 (probation)");
    assert_fault(&standing(9), FaultKind::Code, "standing[0] is 9");

    let reason =
        after("(i32.store16 (i32.const 302) (i32.const 1)) (i32.store offset=28 (local.get $out) (i32.const 300))");
    assert_fault(&reason, FaultKind::Code, "reasons[1] is 1, but `describe` lists 0 reasons");
}

#[test]
fn fault_contains_panic_message_and_function() {
    let guest = Guest {
        more: format!("{} (func $my_rule (call $log_panic) unreachable)", logging_guest().more),
        before: "(call $my_rule)".into(),
        ..logging_guest()
    };
    assert_fault(&guest, FaultKind::Trap, "panicked at src/lib.rs:7:9: too late (in my_rule");
    assert_fault(&before("unreachable"), FaultKind::Trap, "it stopped itself (`unreachable`) and logged no reason");
    assert_fault(&before("(drop (i32.div_u (i32.const 1) (i32.const 0)))"), FaultKind::Trap, "integer divide by zero");
}

#[test]
fn fault_contains_the_policys_error() {
    let refusal = after(
        "(i32.store8 (local.get $out) (i32.const 1))
         (call $list (i32.add (local.get $out) (i32.const 4)) (i32.const 64) (i32.const 12))",
    );
    assert_fault(&refusal, FaultKind::Refused, "no such luck");
}

#[test]
fn log_output_is_limited() {
    let flood = |text: &str| Guest { before: format!("(loop $l {text} (br $l))"), ..logging_guest() };
    assert_fault(
        &flood("(call $log_panic)"),
        FaultKind::Log,
        "more than 65536 bytes to `log`; its last error message: panicked at",
    );
    assert_fault(
        &flood("(call $log (i32.const 0) (i32.const 0) (i32.const 0))"),
        FaultKind::Log,
        "more than 65536 bytes",
    );
}

#[test]
fn log_lines_are_escaped_and_have_their_level() {
    let guest = Guest {
        more: format!(r#"(data (i32.const 320) "a\1b[2Jb") {}"#, logging_guest().more),
        before: "(call $log (i32.const 3) (i32.const 320) (i32.const 6)) (call $log (i32.const 9) (i32.const 16) (i32.const 5))".into(),
        ..logging_guest()
    };
    let policy = guest.admit().unwrap().policy;

    let (round, members, memory) = sample(policy.description());
    let run = policy.judge(&Call { config: "{}", round: &round, members: &members, memory: &memory });
    let lines: Vec<(u8, &str)> = run.log.iter().map(|line| (line.level, line.message.as_str())).collect();
    assert_eq!(lines, [(3, "a\\u001b[2Jb"), (4, "guest")]);
    assert!(run.result.is_ok() && run.fuel > 0);
}
