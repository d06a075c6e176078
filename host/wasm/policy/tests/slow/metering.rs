//! A hostile guest that must be large to have an effect.

use guests::{Guest, engine, judge, valid_guest};
use kernel::model::policies::{LimitSettings, Slot};
use policy::admit;

/// A compiler may hoist pure code from a branch that is never taken to the head of the surrounding loop, where it costs
/// no fuel. The guest would then run for minutes until the timeout, but use hardly any fuel.
#[test]
fn unreachable_code_is_not_hoisted_out_of_fuel_metering() {
    let chain = "(f64.const 1.5) f64.add f64.sqrt ".repeat(10_000);
    let before = format!(
        "(local.set $i (i32.const 0))
         (loop $outer
           (loop $inner
             local.get $n
             i32.const 0x7ffffff1
             i32.eq
             if
               i32.const 512
               local.get $i
               f64.convert_i32_u
               {chain}
               f64.store
             end
             (br_if $inner (i32.eq (local.get $n) (i32.const 0x7ffffff2))))
           (local.set $i (i32.add (local.get $i) (i32.const 1)))
           (br_if $outer (i32.lt_u (local.get $i) (i32.const 2000000))))"
    );

    let guest = Guest { before, ..valid_guest() };
    let limits = LimitSettings { deadline_ms: 20_000, ..LimitSettings::default() };
    let admitted =
        admit(engine(), Slot::Ban, &guest.build(), "{}", &limits).unwrap_or_else(|findings| panic!("{findings}"));
    assert_eq!(judge(&admitted.policy, "{}").map(|judgement| judgement.standing.len()), Ok(15));
}
