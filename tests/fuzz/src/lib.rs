//! Feeds damaged copies of valid samples to a parser. See `internals/contributing.md#fuzz-the-parsers`.
//!
//! A target is a test that calls [`check`]. Those of public parsers are in the module `targets`; those of private ones
//! are beside their parsers.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test that fails may panic")]
#![forbid(unsafe_code)]

mod edit;
mod isolate;
#[cfg(test)]
mod targets;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestError, TestRunner};

use crate::isolate::Guard;

/// Inputs for each seed.
const CASES: u32 = 300;

/// Checks that `read` accepts all samples, and that no input makes it panic, hang or use much memory. `read` returns
/// whether the input was valid, and asserts whatever else must hold.
///
/// The calling test runs again in a process of its own, because a failed allocation or a stack overflow cannot be caught.
///
/// # Panics
/// An input has failed. The message has the input and its seed.
pub fn check<S: AsRef<[u8]>>(samples: impl IntoIterator<Item = S>, read: impl Fn(&[u8]) -> bool) {
    match Guard::of_child() {
        Some(guard) => search(&guard, samples.into_iter().map(|sample| sample.as_ref().to_vec()).collect(), read),
        None => isolate::run_in_child().unwrap_or_else(|report| panic!("{report}")),
    }
}

/// Like [`check`], with the written values as samples. Whatever `read` accepts must be the same after another write and read.
pub fn round_trip<T: PartialEq + std::fmt::Debug>(
    values: impl IntoIterator<Item = T>,
    write: impl Fn(&T) -> Vec<u8>,
    read: impl Fn(&[u8]) -> Option<T>,
) {
    check(values.into_iter().map(|value| write(&value)), |bytes| {
        read(bytes).inspect(|value| assert_eq!(read(&write(value)).as_ref(), Some(value))).is_some()
    });
}

fn variable(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is `{text}`, but must be a whole number")))
}

#[allow(clippy::print_stdout, reason = "the parent process shows this line")]
fn search(guard: &Guard, samples: Vec<Vec<u8>>, read: impl Fn(&[u8]) -> bool) {
    let seconds = variable("FUZZ_SECONDS");
    let first = variable("FUZZ_SEED").unwrap_or_else(|| seconds.map_or(1, |_| RandomState::new().hash_one(0) >> 16));
    for sample in &samples {
        assert!(guard.run(first, sample, &read), "a sample is not valid");
    }
    let (inputs, valid, began) = (edit::damaged(samples), Cell::new(0_u64), Instant::now());
    for (seed, batches) in (first..).zip(1_u64..) {
        let config = ProptestConfig {
            cases: CASES,
            rng_seed: RngSeed::Fixed(seed),
            failure_persistence: None,
            ..ProptestConfig::default()
        };
        let result = TestRunner::new(config).run(&inputs, |input| {
            valid.set(valid.get() + u64::from(guard.run(seed, &input, &read)));
            Ok(())
        });
        match result {
            Ok(()) => {}
            Err(TestError::Fail(why, smallest)) => {
                guard.note(seed, &smallest);
                panic!("{why}");
            }
            Err(TestError::Abort(why)) => panic!("{why}"),
        }
        if began.elapsed() >= Duration::from_secs(seconds.unwrap_or(0)) {
            return println!("{} inputs, {} of them valid", batches * u64::from(CASES), valid.get());
        }
    }
}
