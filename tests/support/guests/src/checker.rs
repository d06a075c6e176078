//! A small check in WebAssembly text, in which a test replaces parts to make it misbehave.

use kernel::model::policies::Slot;
use policy::{Admitted, Findings, admit};
use wit_component::StringEncoding;
use wit_parser::Resolve;

use crate::{ALLOCATOR, CHECK_WIT, WASI_WIT, WIT, component, engine, limits};

/// The self-test has no reply of this length.
pub const TRAP_ON_THREE_BYTES: &str =
    "(if (i32.eq (i32.load offset=24 (local.get $reply)) (i32.const 3)) (then unreachable))";

/// Parts of a check over TCP in WebAssembly text. In each part `$out` points to the result, whose list has its pointer
/// at offset 4 and its length at 8. A request has 44 bytes, with its body at offset 24 and reply-bytes at 32. A reply has
/// 48 bytes, with its body at offset 20. A verdict has 16 bytes, with its reason at offset 2.
#[derive(Default)]
pub struct Checker {
    /// Additional imports of its world.
    pub imports: &'static str,
    /// The module's imports.
    pub head: &'static str,
    /// The check's only reason.
    pub reason: &'static str,
    /// Changes the description, whose transport is at offset 20.
    pub describe: &'static str,
    /// Runs for each seed; `$at` points to its request, which reads 100 bytes.
    pub each_seed: &'static str,
    pub after_prepare: &'static str,
    /// Runs for each reply; `$reply` points to it, and `$at` to its verdict, which is "passed".
    pub each_reply: &'static str,
    pub after_judge: &'static str,
}

impl Checker {
    pub fn build(&self) -> Vec<u8> {
        let Self { imports, head, reason, describe, each_seed, after_prepare, each_reply, after_judge } = self;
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
              {head}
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
        resolve.push_str("check.wit", CHECK_WIT).unwrap();
        let guest = format!(
            "package test:guest; world guest {{ include pingward:check/check-policy@1.0.0; {imports} }} {WASI_WIT}"
        );
        let package = resolve.push_str("guest.wit", &guest).unwrap();
        let world = resolve.select_world(&[package], Some("guest")).unwrap();
        wit_component::embed_component_metadata(&mut module, &resolve, world, StringEncoding::UTF8, false).unwrap();
        component(&module)
    }

    pub fn admit(&self) -> Result<Admitted, Findings> {
        admit(engine(), Slot::Check, &self.build(), "{}", &limits())
    }
}
