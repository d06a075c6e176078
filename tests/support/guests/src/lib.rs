//! Small components in WebAssembly text: a valid guest, in which a test replaces parts to make it misbehave.
//!
//! They use the canonical ABI directly. `describe` gets the config as pointer and length; `judge` and `settle` get one
//! pointer to all their arguments. Each returns a pointer to its result. Offsets follow from `wit/policy.wit`.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test that fails may panic")]
#![forbid(unsafe_code)]

pub mod bombs;
pub mod checker;
pub mod random_replies;
pub mod random_rounds;

use std::sync::OnceLock;

use kernel::model::policies::interface::sample;
use kernel::model::policies::{Call, Fault, Judgement, LimitSettings, Policy, Slot};
use policy::{Admitted, Engine, Findings, admit};
use wit_component::{ComponentEncoder, StringEncoding};
use wit_parser::Resolve;

pub const WIT: &str = include_str!("../../../../wit/policy.wit");
pub const CHECK_WIT: &str = include_str!("../../../../wit/check/check.wit");
const WASI_WIT: &str = include_str!("wasi.wit");
pub const REWARD_FLAT: &[u8] = include_bytes!("../../../../plugins/prebuilt/reward-flat.wasm");
pub const SIGN_BASIC: &[u8] = include_bytes!("../../../../plugins/prebuilt/sign-basic.wasm");
pub const BAN_STRIKES: &[u8] = include_bytes!("../../../../plugins/prebuilt/ban-strikes.wasm");

/// Functions for small guests: `$alloc` returns zeroed bytes, and `$list` stores a pointer and a length.
pub const ALLOCATOR: &str = r#"
    (global $heap (mut i32) (i32.const 4096))
    (func $alloc (param $size i32) (result i32)
      (local $at i32) (local $missing i32)
      (local.set $at (i32.and (i32.add (global.get $heap) (i32.const 7)) (i32.const -8)))
      (global.set $heap (i32.add (local.get $at) (local.get $size)))
      (local.set $missing
        (i32.sub (i32.add (i32.shr_u (global.get $heap) (i32.const 16)) (i32.const 1)) (memory.size)))
      (if (i32.gt_s (local.get $missing) (i32.const 0))
        (then (if (i32.eq (memory.grow (local.get $missing)) (i32.const -1)) (then unreachable))))
      (local.get $at))
    (func (export "cabi_realloc") (param i32 i32 i32) (param $size i32) (result i32)
      (call $alloc (local.get $size)))
    (func $list (param $at i32) (param $pointer i32) (param $length i32)
      (i32.store (local.get $at) (local.get $pointer))
      (i32.store offset=4 (local.get $at) (local.get $length)))"#;

/// The limits of a new cluster, but with a long timeout, so that tests also pass on a busy machine.
pub fn limits() -> LimitSettings {
    LimitSettings { deadline_ms: 60_000, ..LimitSettings::default() }
}

/// An engine that all tests share: if a hostile guest damages it, other tests fail.
pub fn engine() -> &'static Engine {
    static ENGINE: OnceLock<Engine> = OnceLock::new();
    ENGINE.get_or_init(|| Engine::new().unwrap())
}

/// Wraps a core module with an embedded world.
pub fn component(module: &[u8]) -> Vec<u8> {
    ComponentEncoder::default().validate(true).module(module).unwrap().encode().unwrap()
}

pub fn admitted(slot: Slot, component: &[u8], config: &str) -> Admitted {
    admit(engine(), slot, component, config, &limits()).unwrap()
}

pub fn admit_ban(bytes: &[u8]) -> Result<Admitted, Findings> {
    admit(engine(), Slot::Ban, bytes, "{}", &limits())
}

#[track_caller]
pub fn assert_rejected(result: Result<Admitted, Findings>, check: &str, words: &[&str]) {
    let findings = result.expect_err("it was admitted");
    assert_eq!((findings.0.len(), findings.0[0].check), (1, check), "{findings}");
    for word in words {
        assert!(findings.to_string().contains(word), "{findings}\nlacks: {word}");
    }
}

/// Parts of a ban policy. Its strings have fixed addresses: name at 16 (5 bytes), version at 32 (1), schema at 48 (1),
/// error at 64 (12), panic at 128 (36).
#[derive(Clone)]
pub struct Guest {
    /// The contract; some tests change it.
    pub wit: String,
    pub version: &'static str,
    /// Additional imports and exports of its world.
    pub imports: &'static str,
    /// The module's imports.
    pub head: String,
    /// Memory, in pages.
    pub pages: u32,
    /// Additional definitions in the module.
    pub more: String,
    /// Body of `cabi_realloc`: `(param $old i32) (param i32) (param $align i32) (param $size i32)`.
    pub realloc: String,
    /// Runs in `describe` before it returns; `$out` points to the result.
    pub describe: String,
    /// Runs in `judge` before it returns; `$a` points to the arguments, `$n` is the population, and `$i` and `$at` are
    /// unused variables.
    pub before: String,
    /// Changes the valid result at `$out`.
    pub after: String,
}

pub fn valid_guest() -> Guest {
    Guest {
        wit: WIT.into(),
        version: "1.0.0",
        imports: "",
        head: String::new(),
        pages: 2,
        more: String::new(),
        realloc: "(call $alloc (local.get $old) (i32.const 0) (local.get $align) (local.get $size))".into(),
        describe: String::new(),
        before: String::new(),
        after: String::new(),
    }
}

/// A guest that imports `log` and has a function `$log_panic`, which logs the panic's message.
pub fn logging_guest() -> Guest {
    Guest {
        head: r#"(import "pingward:policy/log@1.0.0" "write" (func $log (param i32 i32 i32)))"#.into(),
        more: "(func $log_panic (call $log (i32.const 4) (i32.const 128) (i32.const 36)))".into(),
        ..valid_guest()
    }
}

/// A guest that draws from WASI, as a runtime does when it starts. The number becomes the first member's strikes, and an
/// odd one warns that member.
pub fn lottery_guest() -> Guest {
    Guest {
        imports: "import wasi:random/random@0.2.6;",
        head: r#"(import "wasi:random/random@0.2.6" "get-random-bytes" (func $random (param i64 i32)))"#.into(),
        more: r#"(func (export "_initialize") (call $random (i64.const 2) (i32.const 256)))"#.into(),
        after: "(if (local.get $n) (then
                  (local.set $at (call $zeros (i32.mul (local.get $n) (i32.const 2))))
                  (i32.store16 (local.get $at) (i32.load16_u (i32.load (i32.const 256))))
                  (call $list (i32.add (local.get $out) (i32.const 4)) (local.get $at) (local.get $n))
                  (local.set $i (call $zeros (local.get $n)))
                  (i32.store8 (local.get $i) (i32.and (i32.load8_u (local.get $at)) (i32.const 1)))
                  (call $list (i32.add (local.get $out) (i32.const 12)) (local.get $i) (local.get $n))))"
            .into(),
        ..valid_guest()
    }
}

impl Guest {
    fn text(&self) -> String {
        let Self { version, head, pages, more, realloc, describe, before, after, .. } = self;
        format!(
            r#"(module
              {head}
              (memory (export "memory") {pages})
              (data (i32.const 16) "guest") (data (i32.const 32) "1") (data (i32.const 48) "s")
              (data (i32.const 64) "no such luck") (data (i32.const 128) "panicked at src/lib.rs:7:9: too late")
              (global $heap (mut i32) (i32.const 65536))
              {more}
              (func (export "cabi_realloc") (param $old i32) (param i32) (param $align i32) (param $size i32) (result i32)
                {realloc})
              (func $alloc (param i32 i32 i32) (param $size i32) (result i32)
                (local $at i32) (local $missing i32)
                (local.set $at (i32.and (i32.add (global.get $heap) (i32.const 7)) (i32.const -8)))
                (global.set $heap (i32.add (local.get $at) (local.get $size)))
                (local.set $missing
                  (i32.sub (i32.add (i32.shr_u (global.get $heap) (i32.const 16)) (i32.const 1)) (memory.size)))
                (if (i32.gt_s (local.get $missing) (i32.const 0))
                  (then (if (i32.eq (memory.grow (local.get $missing)) (i32.const -1)) (then unreachable))))
                (local.get $at))
              (func $zeros (param $size i32) (result i32)
                (call $alloc (i32.const 0) (i32.const 0) (i32.const 8) (local.get $size)))
              (func $list (param $at i32) (param $pointer i32) (param $length i32)
                (i32.store (local.get $at) (local.get $pointer))
                (i32.store offset=4 (local.get $at) (local.get $length)))
              (func (export "pingward:policy/ban@{version}#describe") (param i32 i32) (result i32)
                (local $out i32) (local $i i32) (local $at i32)
                (local.set $out (call $zeros (i32.const 64)))
                (call $list (i32.add (local.get $out) (i32.const 4)) (i32.const 16) (i32.const 5))
                (call $list (i32.add (local.get $out) (i32.const 12)) (i32.const 32) (i32.const 1))
                {describe}
                (local.get $out))
              (func (export "pingward:policy/ban@{version}#judge") (param $a i32) (result i32)
                (local $out i32) (local $n i32) (local $zeros i32) (local $i i32) (local $at i32)
                (local.set $n (i32.load offset=40 (local.get $a)))
                {before}
                (local.set $out (call $zeros (i32.const 64)))
                (local.set $zeros (call $zeros (i32.mul (local.get $n) (i32.const 4))))
                (call $list (i32.add (local.get $out) (i32.const 4)) (local.get $zeros) (local.get $n))
                (call $list (i32.add (local.get $out) (i32.const 12)) (local.get $zeros) (local.get $n))
                (call $list (i32.add (local.get $out) (i32.const 20)) (local.get $zeros) (local.get $n))
                (call $list (i32.add (local.get $out) (i32.const 28)) (local.get $zeros) (local.get $n))
                (call $list (i32.add (local.get $out) (i32.const 36))
                  (i32.load offset=160 (local.get $a)) (i32.load offset=164 (local.get $a)))
                {after}
                (local.get $out)))"#
        )
    }

    /// The core module, with its embedded world.
    pub fn module(&self) -> Vec<u8> {
        let mut module = wat::parse_str(self.text()).unwrap_or_else(|error| panic!("{error}\n{}", self.text()));
        let mut resolve = Resolve::default();
        resolve.push_str("policy.wit", &self.wit).unwrap();
        let guest = format!(
            "package test:guest;
             world guest {{ include pingward:policy/ban-policy@{}; {} }}
             {WASI_WIT}",
            self.version, self.imports
        );
        let package = resolve.push_str("guest.wit", &guest).unwrap();
        let world = resolve.select_world(&[package], Some("guest")).unwrap();
        wit_component::embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8, false).unwrap();
        module
    }

    /// The component.
    pub fn build(&self) -> Vec<u8> {
        component(&self.module())
    }

    /// Admits the component with an empty config.
    pub fn admit(&self) -> Result<Admitted, Findings> {
        admit_ban(&self.build())
    }
}

/// Calls a ban policy with the sample of the self-test.
pub fn judge(policy: &dyn Policy, config: &str) -> Result<Judgement, Fault> {
    let (round, members, memory) = sample(policy.description());
    policy.judge(&Call { config, round: &round, members: &members, memory: &memory }).result
}
