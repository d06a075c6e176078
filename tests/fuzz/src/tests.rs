//! Faulty parsers are found, the report has their input, and every run tries the same inputs.

use std::hint::black_box;

use proptest::test_runner::{Config, RngSeed};

use crate::isolate::{Guard, run_in_child};

fn report(read: impl Fn(&[u8]) -> bool) -> String {
    if let Some(guard) = Guard::of_child() {
        crate::search(&guard, vec![b"\0\0\0\0ab".to_vec()], read);
        std::process::exit(0);
    }
    run_in_child().unwrap_err()
}

#[test]
fn a_panic_is_reported_with_its_input_and_seed() {
    let report = report(|bytes| bytes[5] == b'b');
    assert!(report.contains("index out of bounds") && report.contains("input: b\""), "{report}");
    assert!(report.contains("FUZZ_SEED="), "{report}");
}

#[cfg(target_os = "linux")]
#[test]
fn a_parser_that_trusts_a_length_is_reported() {
    let report = report(|bytes| {
        let length = bytes.first_chunk().copied().map_or(0, u32::from_be_bytes);
        black_box(Vec::<u32>::with_capacity(length as usize)).is_empty()
    });
    assert!(report.contains("memory allocation of") && report.contains("input: b\""), "{report}");
}

#[test]
fn a_sample_that_is_refused_is_reported() {
    assert!(report(|_| false).contains("a sample is not valid"));
}

/// Without a fixed seed, a property test can fail for a change that has nothing to do with it.
#[test]
fn property_tests_have_a_fixed_seed_by_default() {
    let seed = Config::default().rng_seed;
    assert!(matches!(seed, RngSeed::Fixed(_)), "set PROPTEST_RNG_SEED, as .cargo/config.toml does for `cargo test`");
}
