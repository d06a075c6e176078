//! Signing policies: additional admission checks, limits, and the results of the default policy.

use guests::{ALLOCATOR, BAN_STRIKES, SIGN_BASIC, WIT, assert_rejected, component, engine, limits};
use kernel::model::policies::interface::sample;
use kernel::model::policies::{Call, FaultKind, LimitSettings, Policy, Slot};
use kernel::model::records::review::{self, POLICY_FAULT};
use kernel::model::records::{BatchContext, Review, ReviewedRecord};
use policy::{Admitted, Findings, PreparedPolicy, admit, inspect};
use proptest::prelude::*;
use test_support::seeds;
use wit_component::StringEncoding;
use wit_parser::Resolve;

const SIGN_QUOTA: &[u8] = include_bytes!("../../../../../plugins/prebuilt/sign-quota.wasm");

/// Parts of a signing policy in WebAssembly text. `describe` is as in `guests`; `review` gets each argument as a
/// parameter of its own. A record has 40 bytes, with these offsets: sequence 0, author 8, digest 16, expires-ms 24,
/// body 32.
#[derive(Default)]
struct Signer {
    /// Runs in `describe` before it returns; `$out` points to the result.
    describe: String,
    /// Runs for each record; `$at` points to it.
    each: String,
    /// Changes the default result at `$out`, which signs all records.
    after: String,
}

impl Signer {
    fn build(&self) -> Vec<u8> {
        let Self { describe, each, after } = self;
        let text = format!(
            r#"(module
              (memory (export "memory") 2)
              (data (i32.const 16) "guest") (data (i32.const 32) "1") (data (i32.const 48) "s")
              {ALLOCATOR}
              (func (export "pingward:policy/signing@1.0.0#describe") (param i32 i32) (result i32)
                (local $out i32)
                (local.set $out (call $alloc (i32.const 64)))
                (call $list (i32.add (local.get $out) (i32.const 4)) (i32.const 16) (i32.const 5))
                (call $list (i32.add (local.get $out) (i32.const 12)) (i32.const 32) (i32.const 1))
                {describe}
                (local.get $out))
              (func (export "pingward:policy/signing@1.0.0#review")
                (param i32 i32) (param $records i32) (param $n i32) (param i64 i64 i64 i32) (result i32)
                (local $out i32) (local $i i32) (local $at i32)
                (block $done (loop $l
                  (br_if $done (i32.ge_u (local.get $i) (local.get $n)))
                  (local.set $at (i32.add (local.get $records) (i32.mul (local.get $i) (i32.const 40))))
                  {each}
                  (local.set $i (i32.add (local.get $i) (i32.const 1)))
                  (br $l)))
                (local.set $out (call $alloc (i32.const 16)))
                (call $list (i32.add (local.get $out) (i32.const 4))
                  (call $alloc (i32.mul (local.get $n) (i32.const 2))) (local.get $n))
                {after}
                (local.get $out)))"#
        );

        let mut module = wat::parse_str(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
        let mut resolve = Resolve::default();
        let package = resolve.push_str("policy.wit", WIT).unwrap();
        let world = resolve.select_world(&[package], Some("signing-policy")).unwrap();
        wit_component::embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8, false).unwrap();
        component(&module)
    }

    fn admit(&self) -> Result<Admitted, Findings> {
        admit(engine(), Slot::Signing, &self.build(), "{}", &limits())
    }
}

fn prepared(config: &str) -> PreparedPolicy {
    admit(engine(), Slot::Signing, SIGN_BASIC, config, &limits()).unwrap_or_else(|findings| panic!("{findings}")).policy
}

fn records<'a>(bodies: &'a [&'a [u8]]) -> (BatchContext, Vec<ReviewedRecord<'a>>) {
    let (context, sample) = review::sample();
    (context, bodies.iter().map(|body| ReviewedRecord { body, ..sample[0] }).collect())
}

#[test]
fn default_policy_signs_and_refuses_with_reasons() {
    let config = r#"{"allow_empty":false,"json":true,"max_bytes":20}"#;
    let policy = prepared(config);
    let (context, records) = records(&[b"{\"temperature\":21}", b"", b"21 degrees", &[b'1'; 21]]);
    let codes = policy.review(&Review { config, context, records: &records }).result.unwrap();
    let reasons = &policy.description().reasons;
    assert_eq!(codes, [0, 2, 3, 1], "{reasons:?}");
    assert!(reasons[0].starts_with("the body has more than 20 bytes"), "{reasons:?}");
}

#[test]
fn signing_policy_with_memory_or_extra_columns_is_rejected() {
    assert!(Signer::default().admit().is_ok());

    let with_memory = "(i32.store offset=20 (local.get $out) (i32.const 4))
        (call $list (i32.add (local.get $out) (i32.const 24)) (i32.const 48) (i32.const 1))";
    let with_memory = Signer { describe: with_memory.into(), ..Signer::default() };
    assert_rejected(with_memory.admit(), "description", &["`memory-bytes` is 4", "has no memory", "set it to 0"]);

    let extra = "(call $list (i32.const 1024) (i32.const 16) (i32.const 5))
        (call $list (i32.add (local.get $out) (i32.const 40)) (i32.const 1024) (i32.const 1))";
    let with_extra = Signer { describe: extra.into(), ..Signer::default() };
    assert_rejected(
        with_extra.admit(),
        "description",
        &["requests 1 extra columns", "gets no members", "leave `extra` empty"],
    );
}

#[test]
fn self_test_checks_the_verdicts() {
    let short = "(i32.store offset=8 (local.get $out) (i32.sub (local.get $n) (i32.const 1)))";
    let unknown = "(i32.store16 (i32.load offset=4 (local.get $out)) (i32.const 1))";
    for (after, words) in [
        (short, ["with a batch of 5 records", "`verdicts` has 4 entries"]),
        (unknown, ["with a batch of 5 records", "1"]),
        ("unreachable", ["with a batch of 5 records", "trap: "]),
    ] {
        assert_rejected(Signer { after: after.into(), ..Signer::default() }.admit(), "self-test", &words);
    }
}

#[test]
fn only_the_record_that_causes_a_trap_is_refused() {
    let each = "(if (i32.load offset=36 (local.get $at)) (then
        (if (i32.eq (i32.load8_u (i32.load offset=32 (local.get $at))) (i32.const 33)) (then unreachable))))";
    let policy = Signer { each: each.into(), ..Signer::default() }.admit().unwrap().policy;
    let (context, records) = records(&[b"a", b"!", b""]);
    let batch = Review { config: "{}", context, records: &records };
    assert_eq!(policy.review(&batch).result.unwrap_err().kind, FaultKind::Trap);
    assert_eq!(review::evaluate_batch(&policy, &batch).codes.unwrap(), [0, POLICY_FAULT, 0]);
}

#[test]
fn limits_grow_with_records_and_body_bytes() {
    let config = r#"{"json":true}"#;
    let policy = prepared(config);
    let long = format!("[{}1]", "1,".repeat(30_000)).into_bytes();
    let bodies = vec![long.as_slice(); 16];
    let (context, records) = records(&bodies);
    let batch = Review { config, context, records: &records };

    let run = policy.review(&batch);
    assert_eq!(run.result.unwrap(), [0; 16]);

    // `fuel_member` adds fuel for every 64 bytes of the bodies. Without it, this batch exceeds its fuel.
    let bounds = LimitSettings { fuel_base: 1_000_000, ..limits() };
    assert!(run.fuel > bounds.fuel_base, "{}", run.fuel);
    assert_eq!(policy.with_limits(bounds).review(&batch).result.unwrap(), [0; 16]);
    let bounds = LimitSettings { fuel_member: 0, ..bounds };
    assert_eq!(policy.with_limits(bounds).review(&batch).result.unwrap_err().kind, FaultKind::Fuel);
}

#[test]
fn policy_called_for_another_slot_names_its_own() {
    let (context, records) = review::sample();
    let ban = admit(engine(), Slot::Ban, BAN_STRIKES, "{}", &limits()).unwrap().policy;
    let fault = ban.review(&Review { config: "{}", context, records: &records }).result.unwrap_err();
    assert_eq!((fault.kind, fault.message.as_str()), (FaultKind::NotPrepared, "this policy is for the slot `ban`"));

    let signing = prepared("{}");
    let (round, members, memory) = sample(signing.description());
    let call = Call { config: "{}", round: &round, members: &members, memory: &memory };
    let fault = signing.judge(&call).result.unwrap_err();
    assert_eq!((fault.kind, fault.message.as_str()), (FaultKind::NotPrepared, "this policy is for the slot `signing`"));

    assert_rejected(
        admit(engine(), Slot::Ban, SIGN_BASIC, "{}", &limits()),
        "world",
        &["`signing-policy`", "the slot `ban` needs `ban-policy`", "load it into the slot `signing`"],
    );
}

#[test]
fn inspection_shows_the_world() {
    let inspection = inspect(engine(), SIGN_BASIC, "{}", &limits()).unwrap();
    assert_eq!((inspection.slot, inspection.world().as_deref()), (Some(Slot::Signing), Some("signing-policy")));
    assert_eq!(inspection.describe_result.unwrap().reasons.len(), 3);
}

#[test]
fn quota_gives_a_record_the_same_verdict_alone_and_none_without_facts() {
    let config = r#"{"members_only":true,"records_per_day":3}"#;
    let policy = admit(engine(), Slot::Signing, SIGN_QUOTA, config, &limits()).unwrap().policy;
    assert!(policy.description().reads_authors && !prepared("{}").description().reads_authors);

    let (context, records) = review::sample();
    let evaluate =
        |records: &[ReviewedRecord<'_>]| review::evaluate_batch(&policy, &Review { config, context, records }).codes;
    let codes = evaluate(&records).unwrap();
    assert_eq!(codes, [1, 0, 0, 3, 2]);
    assert_eq!(records.chunks(1).flat_map(|alone| evaluate(alone).unwrap()).collect::<Vec<_>>(), codes);
    assert_eq!(evaluate(&[ReviewedRecord { facts: None, ..records[1] }]).unwrap_err().kind, FaultKind::NotPrepared);
}

#[test]
fn an_older_release_finds_no_interface_to_call_in_a_policy_that_reads_authors() {
    assert_eq!(inspect(engine(), SIGN_QUOTA, "{}", &limits()).unwrap().exports, ["pingward:authors/signing@1.0.0"]);
    let both = r#"(component (instance $empty)
        (export "pingward:policy/signing@1.0.0" (instance $empty))
        (export "pingward:authors/signing@1.0.0" (instance $empty)))"#;
    let both = wat::parse_str(both).unwrap();
    assert_rejected(admit(engine(), Slot::Signing, &both, "{}", &limits()), "world", &["exports both"]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: seeds(4, 24, 24), ..ProptestConfig::default() })]

    #[test]
    fn sign_basic_matches_its_native_build(
        bodies in prop::collection::vec(
            prop_oneof![
                prop::collection::vec(any::<u8>(), 0..40),
                "[\\[\\]{}:,\"0-9a-f .eE+-]{0,12}".prop_map(String::into_bytes),
                "(\\[|\\{\"a\":)?(1|true|\"x\"|null)(\\]|\\})?".prop_map(String::into_bytes),
            ],
            1..30,
        ),
        max_bytes in 1..50_usize,
        allow_empty: bool,
        json: bool,
    ) {
        let config = format!(r#"{{"allow_empty":{allow_empty},"json":{json},"max_bytes":{max_bytes}}}"#);
        let policy = prepared(&config);
        let bodies: Vec<&[u8]> = bodies.iter().map(Vec::as_slice).collect();
        let (context, records) = records(&bodies);
        let batch = Review { config: &config, context, records: &records };

        let codes = policy.review(&batch).result.unwrap();
        review::check_verdicts(&codes, records.len(), policy.description()).unwrap();
        for (code, body) in codes.iter().zip(&bodies) {
            // The policy accepts the same JSON texts as serde_json, including objects that repeat a key.
            let is_json = serde_json::from_slice::<serde_json::Value>(body).is_ok();
            let is_signed = body.len() <= max_bytes && (allow_empty || !body.is_empty()) && (!json || is_json);
            prop_assert_eq!(*code == 0, is_signed, "{:?}", body);
        }
        prop_assert_eq!(codes, native::review::<sign_basic::Basic>(&batch).unwrap());
    }
}
