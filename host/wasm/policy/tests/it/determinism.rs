//! The engine's settings that give a policy the same result on every processor.

use guests::{Guest, admit_ban, assert_rejected, judge, valid_guest};

/// x86 makes a NaN with the sign bit, and ARM one without. The operands come from memory, so no compiler folds them.
#[test]
fn every_nan_has_the_same_bits() {
    let zero = "(i32.const 4096)";
    for bits in [
        format!("(i32.reinterpret_f32 (f32.div (f32.load {zero}) (f32.load {zero})))"),
        format!("(i32x4.extract_lane 3 (f32x4.div (v128.load {zero}) (v128.load {zero})))"),
    ] {
        let before = format!("(if (i32.ne {bits} (i32.const 0x7fc00000)) (then unreachable))");
        judge(&Guest { before, ..valid_guest() }.admit().unwrap().policy, "{}").unwrap();
    }
}

#[test]
fn instructions_whose_results_depend_on_the_machine_are_rejected() {
    let zero = "(v128.const i64x2 0 0)";
    for (definition, feature) in [
        (format!("(func (drop (f32x4.relaxed_madd {zero} {zero} {zero})))"), "relaxed SIMD"),
        ("(memory 1 1 shared)".into(), "threads"),
    ] {
        let component = wat::parse_str(format!("(component (core module {definition}))")).unwrap();
        assert_rejected(admit_ban(&component), "decode", &[feature]);
    }
}
