//! The answers of WASI, their limits, and policies that get none.

use guests::checker::Checker;
use guests::{Guest, assert_rejected, engine, limits, lottery_guest, valid_guest};
use kernel::model::policies::interface::sample;
use kernel::model::policies::{Call, Evaluation, FaultKind, Judgement, LimitSettings, Policy, Slot, WasiAnswers};
use kernel::{Digest, Feature};
use policy::{Environment, Loader, PreparedPolicy, Purpose, admit_for_cluster, prepare};

/// A guest that runs `code` in `judge`. `$print` prints the start of a panic's report, which has 40 bytes.
fn guest(code: &str) -> Guest {
    Guest {
        imports: "import wasi:clocks/monotonic-clock@0.2.6; import wasi:clocks/wall-clock@0.2.6;
            import wasi:cli/stderr@0.2.6; import wasi:cli/exit@0.2.6; import wasi:random/random@0.2.6;
            import wasi:random/insecure-seed@0.2.6; import wasi:sockets/instance-network@0.2.6;",
        head: r#"
            (import "wasi:clocks/monotonic-clock@0.2.6" "now" (func $now (result i64)))
            (import "wasi:clocks/monotonic-clock@0.2.6" "subscribe-duration" (func $timer (param i64) (result i32)))
            (import "wasi:clocks/wall-clock@0.2.6" "now" (func $date (param i32)))
            (import "wasi:io/poll@0.2.6" "[method]pollable.block" (func $block (param i32)))
            (import "wasi:io/streams@0.2.6" "[method]output-stream.write" (func $write (param i32 i32 i32 i32)))
            (import "wasi:cli/stderr@0.2.6" "get-stderr" (func $stderr (result i32)))
            (import "wasi:cli/exit@0.2.6" "exit" (func $exit (param i32)))
            (import "wasi:random/random@0.2.6" "get-random-bytes" (func $random (param i64 i32)))
            (import "wasi:sockets/instance-network@0.2.6" "instance-network" (func $network (result i32)))"#
            .into(),
        more: r#"
            (data (i32.const 512) "thread 'a' panicked at a.rs:7:9:\nno rate")
            (func $print (param $bytes i32)
              (call $write (call $stderr) (i32.const 512) (local.get $bytes) (i32.const 256)))
            (func $expect (param i64 i64) (if (i64.ne (local.get 0) (local.get 1)) (then unreachable)))
            (func $runtime.gcMarkTermination (call $date (i32.const 256)))"#
            .into(),
        before: code.into(),
        ..valid_guest()
    }
}

fn prepared(guest: &Guest) -> PreparedPolicy {
    staged_with(guest, WasiAnswers::NEWEST)
}

fn staged_with(guest: &Guest, wasi_answers: WasiAnswers) -> PreparedPolicy {
    let limits = LimitSettings { fuel_base: 1_000_000, ..limits() };
    prepare(engine(), Slot::Ban, &guest.build(), "{}", Purpose::Live, Environment { wasi_answers, limits }).unwrap()
}

fn run(policy: &PreparedPolicy) -> Evaluation<Judgement> {
    let (round, members, memory) = sample(policy.description());
    policy.judge(&Call { config: "{}", round: &round, members: &members, memory: &memory })
}

#[test]
fn without_a_seed_every_call_gets_the_same_time_and_random_bytes_and_its_output_is_logged() {
    let guest = guest(
        "(call $expect (call $now) (i64.const 1000))
         (call $block (call $timer (i64.const 3600_000_000_000)))
         (call $expect (call $now) (i64.const 3600_000_002_000))
         (call $random (i64.const 8) (i32.const 256))
         (call $expect (i64.load (i32.load (i32.const 256))) (i64.const 0xa63f41d436a19f7c))
         (call $print (i32.const 6))",
    );
    let policy = staged_with(&guest, WasiAnswers::Clock);

    let first = run(&policy);
    let second = run(&policy);

    assert_eq!(first.result.unwrap(), second.result.unwrap());
    assert_eq!(first.fuel, second.fuel);
    assert_eq!((first.log.len(), first.log[0].message.as_str()), (1, "thread"));
}

/// The number that [`lottery_guest`] draws in a round whose seed repeats one byte.
fn draw(policy: &PreparedPolicy, seed: u8) -> u16 {
    let (mut round, members, memory) = sample(policy.description());
    round.seed = Digest([seed; 32]);
    policy.judge(&Call { config: "{}", round: &round, members: &members, memory: &memory }).result.unwrap().strikes[0]
}

/// Stored decisions depend on these numbers.
#[test]
fn random_bytes_follow_from_the_seed_unless_the_policy_was_staged_before_they_did() {
    let policy = prepared(&lottery_guest());
    assert_eq!(policy.description().feature(), Feature::SafeDefaults);
    assert_eq!([1, 2, 1].map(|seed| draw(&policy, seed)), [6_642, 4_239, 6_642]);

    for earlier in [WasiAnswers::Runtime, WasiAnswers::Clock] {
        let policy = staged_with(&lottery_guest(), earlier);
        assert_eq!([1, 2].map(|seed| draw(&policy, seed)), [40_828; 2]);
    }
}

#[test]
fn a_policy_without_a_round_needs_no_feature_for_its_random_bytes() {
    let checker = Checker {
        imports: "import wasi:random/random@0.2.6;",
        head: r#"(import "wasi:random/random@0.2.6" "get-random-bytes" (func $random (param i64 i32)))"#,
        ..Checker::default()
    };
    assert_eq!(checker.admit().unwrap().description.feature(), Feature::WasiAnswers);
}

#[test]
fn a_fault_names_its_cause() {
    for (code, kind, message) in [
        ("(call $print (i32.const 40)) unreachable", FaultKind::Trap, "panicked at a.rs:7:9: no rate"),
        ("(call $print (i32.const 6)) (call $exit (i32.const 0))", FaultKind::Trap, "it printed: thread"),
        ("(drop (call $network))", FaultKind::Trap, "`wasi:sockets/instance-network@0.2.6#instance-network`"),
        ("(call $random (i64.const -1) (i32.const 256))", FaultKind::Trap, "the limit is 1048576"),
        ("(call $random (i64.const 1048576) (i32.const 256))", FaultKind::Fuel, "fuel"),
        ("(loop (call $print (i32.const 6)) (br 0))", FaultKind::Fuel, "fuel"),
        ("(loop (call $block (call $timer (i64.const -1))) (br 0))", FaultKind::Fuel, "fuel"),
    ] {
        let fault = run(&prepared(&guest(code))).result.unwrap_err();
        assert!(fault.kind == kind && fault.message.contains(message), "{code}: {fault}");
    }
}

#[test]
fn open_resources_are_limited() {
    let policy = prepared(&guest("(loop (drop (call $timer (i64.const 1))) (br 0))")).with_limits(limits());
    let fault = run(&policy).result.unwrap_err();
    assert!(fault.kind.is_deterministic() && fault.message.contains("handle"), "{fault}");
}

#[test]
fn a_policy_that_was_staged_without_answers_fails_at_every_call_of_wasi() {
    let guest = guest("(drop (call $now))");
    let component = guest.build();
    let digest = Digest::of_policy(Digest::of(&component), Digest::of(b"{}"));
    let loader = Loader::new(engine().clone());
    loader.load(digest, Slot::Ban, &component, "{}").unwrap();

    for purpose in [Purpose::Live, Purpose::Outlook { time_ms: 60_000 }, Purpose::Simulation, Purpose::Replay] {
        let get = |wasi_answers| loader.get(&digest, purpose, Environment { wasi_answers, limits: limits() }).unwrap();
        assert_eq!(get(WasiAnswers::Runtime).description().feature(), Feature::WasiAnswers);
        assert_eq!(get(WasiAnswers::None).description().feature(), Feature::Original);
        assert_eq!(run(&get(WasiAnswers::None)).result.unwrap_err().kind, FaultKind::Trap);
        assert!(run(&get(WasiAnswers::NEWEST)).result.is_ok());
    }

    let admitted = admit_for_cluster(engine(), Slot::Ban, &guest.build(), "{}", &limits(), WasiAnswers::None);
    assert_rejected(admitted, "self-test", &["monotonic-clock@0.2.6#now", "Upgrade all supers"]);
}

#[test]
fn the_wall_clock_shows_the_time_of_the_round_unless_the_policy_was_staged_before_it_did() {
    let now_ms = sample(prepared(&valid_guest()).description()).0.now_ms;
    let reader = guest(&format!(
        "(call $date (i32.const 256))
         (call $date (i32.const 256))
         (call $expect (i64.load (i32.const 256)) (i64.const {}))
         (call $expect (i64.load32_u (i32.const 264)) (i64.const {}))",
        now_ms / 1_000,
        now_ms % 1_000 * 1_000_000
    ));
    let policy = staged_with(&reader, WasiAnswers::Clock);
    assert_eq!(policy.description().feature(), Feature::WallClock);
    run(&policy).result.unwrap();
    run(&prepared(&reader)).result.unwrap();

    let fault = run(&staged_with(&reader, WasiAnswers::Runtime)).result.unwrap_err();
    assert!(fault.kind == FaultKind::Trap && fault.message.contains("has no wall clock"), "{fault}");

    let collector = guest("(call $runtime.gcMarkTermination)");
    run(&staged_with(&collector, WasiAnswers::Runtime)).result.unwrap();
}

#[test]
fn a_policy_without_wasi_needs_no_feature() {
    assert_eq!(prepared(&valid_guest()).description().feature(), Feature::Original);
}

#[test]
fn an_import_of_the_wrong_type_fails_only_when_wasi_is_called() {
    let mut guest = guest("(call $seed)");
    guest.head.push_str(r#"(import "wasi:random/insecure-seed@0.2.6" "insecure-seed" (func $seed))"#);
    assert_rejected(guest.admit(), "self-test", &["its imports differ from WASI 0.2"]);
}
