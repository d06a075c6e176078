//! What the tests of several crates share: [`skip`] for tests that need a program, and [`openapi`] for responses.
#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "a test that fails may panic")]
#![forbid(unsafe_code)]

use std::io::Write;

pub mod openapi;

/// Reports that a check cannot run on this machine. `reason` says what was not checked, and what to install.
///
/// # Panics
/// The variable `CI` is set: a hosted build must run every check.
pub fn skip(reason: &str) {
    assert!(std::env::var_os("CI").is_none(), "{reason} (CI is set, so no check may be skipped)");
    // The test runner hides the output of `eprintln!` for a test that passes, but not a direct write.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {reason}");
}
